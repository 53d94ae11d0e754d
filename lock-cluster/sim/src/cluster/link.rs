//! openraft's connections to other nodes, on the simulated network.
//!
//! Log entries are sent either over a stream, as between real nodes, or (in some of the runs) as
//! single requests. Those can be late, duplicated or reordered. That never happens within a TCP connection,
//! but safety must not depend on it. In both cases, a request without a response ends its connection, so the
//! next one needs another.

use std::collections::BTreeMap;
use std::time::Duration;

use futures::Stream;
use lock_node::raft::limits::RECONNECT_PAUSE;
use lock_node::raft::types::{PeerNode, Snapshot, Vote};
use lock_node::raft::{Cfg, without_lease};
use openraft::base::{BoxFuture, BoxStream};
use openraft::errors::{NetworkError, RPCError, RaftError, ReplicationClosed, StreamingError, Unreachable};
use openraft::network::{RPCOption, RaftNetworkFactory, RaftNetworkV2, stream_append_sequential};
use openraft::raft::{
    AppendEntriesRequest, AppendResult, SnapshotResponse, TransferLeaderRequest, TransferLeaderResponse,
    VoteRequest, VoteResponse,
};
use openraft::{AnyError, AsyncRuntime, OptionalSend};
use openraft_rt::Select2;

use super::Member;
use super::spares::{Connection, Purpose, Spares};
use super::stream::{AppendStream, Reply, encoded_len, unreachable};
use crate::network::MessageKind;
use crate::plan::Plant;
use crate::runtime::SimRt;
use crate::site::Endpoint;

/// openraft's type configuration, on the simulated runtime.
type C = Cfg<SimRt>;

/// For appends without a stream. Short, so that a retry often overtakes the delayed original.
const SINGLE_REQUEST_DEADLINE: Duration = Duration::from_millis(75);
const SNAPSHOT_DEADLINE: Duration = Duration::from_secs(2);
/// The deliberately short deadlines of the planted bug [`Plant::LoopbackDeadlines`].
const PLANTED_VOTE_DEADLINE: Duration = Duration::from_millis(225);
const PLANTED_HEARTBEAT_DEADLINE: Duration = Duration::from_millis(100);

/// Creates a node's [`Link`] to each peer.
pub(super) struct Links {
    /// The connection pool for each peer.
    pub(super) spares: BTreeMap<Endpoint, Spares>,
    pub(super) plant: Option<Plant>,
}

impl RaftNetworkFactory<C> for Links {
    type Network = Link;

    async fn new_client(&mut self, target: u64, _: &PeerNode) -> Link {
        let has_planted_deadlines = self.plant == Some(Plant::LoopbackDeadlines);
        Link { spares: self.spares[&target].clone(), idle: None, has_planted_deadlines }
    }
}

/// openraft's client for one peer.
pub(super) struct Link {
    spares: Spares,
    /// The last append connection, kept for reuse if all its requests got responses.
    idle: Option<Connection>,
    has_planted_deadlines: bool,
}

impl Link {
    /// Returns the idle connection, or else one from the pool. Pauses before it fails, to pace reconnects.
    async fn append_connection(&mut self) -> Result<Connection, RPCError<C>> {
        if self.idle.is_none() {
            self.idle = self.spares.take(Purpose::Append).await;
        }
        let Some(connection) = self.idle.take() else {
            SimRt::sleep(RECONNECT_PAUSE).await;
            return Err(unreachable("no connection"));
        };
        Ok(connection)
    }

    /// Runs `call` on a pooled connection, which returns to the pool only if the call succeeds.
    async fn with_connection<T>(
        &self,
        call: impl Future<Output = Result<T, RPCError<C>>> + Send,
    ) -> Result<T, RPCError<C>> {
        // The planted bug bypasses the pool, so its deadline must also cover a handshake.
        if self.has_planted_deadlines {
            let response = SimRt::timeout(PLANTED_VOTE_DEADLINE, self.with_new_connection(call)).await;
            return response.map_err(|_| unreachable("too late"))?;
        }

        let connection = self.spares.take_for_call().await.ok_or_else(|| unreachable("no connection"))?;
        let response = call.await?;
        self.spares.put(Purpose::Call, connection);
        Ok(response)
    }

    /// Runs `call` after the handshake of a new connection.
    async fn with_new_connection<T>(
        &self,
        call: impl Future<Output = Result<T, RPCError<C>>> + Send,
    ) -> Result<T, RPCError<C>> {
        self.spares.connect().await.ok_or_else(|| unreachable("no connection"))?;
        call.await
    }

    /// Runs `serve` on the peer, and maps a failure or timeout to openraft's errors.
    async fn call<T, E>(
        &self,
        kind: MessageKind,
        timeout: Duration,
        serve: impl Fn(&Member) -> BoxFuture<'static, Result<T, RaftError<C, E>>> + Send + 'static,
    ) -> Result<T, RPCError<C>>
    where
        T: Send + 'static,
        E: std::error::Error + Send + 'static,
    {
        match SimRt::timeout(timeout, self.spares.network.call(self.spares.path, kind, serve)).await {
            Ok(Ok(response)) => Ok(response),
            // A node that stops closes its connections.
            Ok(Err(error)) => Err(RPCError::Network(NetworkError::new(&AnyError::error(error)))),
            Err(elapsed) => Err(RPCError::Unreachable(Unreachable::new(&AnyError::error(elapsed)))),
        }
    }
}

impl RaftNetworkV2<C> for Link {
    type SnapshotData = bytes::Bytes;

    fn stream_append<'s, S>(
        &'s mut self,
        input: S,
        option: RPCOption,
    ) -> BoxFuture<'s, Result<BoxStream<'s, Reply>, RPCError<C>>>
    where
        S: Stream<Item = AppendEntriesRequest<C>> + OptionalSend + Unpin + 'static,
    {
        if !self.spares.network.has_streams() {
            return stream_append_sequential(self, input, option);
        }

        Box::pin(async move {
            let connection = self.append_connection().await?;
            // Recognize heartbeats by their size hint: only their stream has a known length.
            let use_planted_deadline = self.has_planted_deadlines && input.size_hint() == (1, Some(1));
            let Spares { network, path, .. } = &self.spares;
            let stream = AppendStream::new(network.clone(), *path, input, connection, &mut self.idle);
            let responses = futures::stream::unfold(stream, move |mut stream| async move {
                let response = if use_planted_deadline {
                    SimRt::timeout(PLANTED_HEARTBEAT_DEADLINE, stream.next()).await.ok().flatten()?
                } else {
                    stream.next().await?
                };
                Some((response, stream))
            });
            Ok(Box::pin(responses) as BoxStream<'s, _>)
        })
    }

    async fn append_entries(
        &mut self,
        rpc: AppendEntriesRequest<C>,
        _: RPCOption,
    ) -> Result<AppendResult<C>, RPCError<C>> {
        let connection = self.append_connection().await?;
        let Spares { network, path, .. } = &self.spares;
        if network.is_forgotten(connection.flow) || !network.fits(*path, || encoded_len(&rpc)) {
            // The request is dropped silently, so the sender only sees a timeout.
            SimRt::sleep(SINGLE_REQUEST_DEADLINE).await;
            return Err(unreachable("no response"));
        }

        let serve = move |member: &Member| -> BoxFuture<'static, _> {
            let raft = member.raft();
            let rpc = rpc.clone();
            Box::pin(async move { raft.append_entries(rpc).await })
        };
        let response = self.call("append", SINGLE_REQUEST_DEADLINE, serve).await?;
        self.idle = Some(connection);
        Ok(without_lease(response))
    }

    async fn vote(&mut self, rpc: VoteRequest<C>, option: RPCOption) -> Result<VoteResponse<C>, RPCError<C>> {
        let serve = move |member: &Member| -> BoxFuture<'static, _> {
            let raft = member.raft();
            let rpc = rpc.clone();
            Box::pin(async move { raft.vote(rpc).await })
        };
        self.with_connection(self.call("vote", option.hard_ttl(), serve)).await
    }

    async fn pre_vote(
        &mut self,
        rpc: VoteRequest<C>,
        option: RPCOption,
    ) -> Result<VoteResponse<C>, RPCError<C>> {
        let serve = move |member: &Member| -> BoxFuture<'static, _> {
            let raft = member.raft();
            let rpc = rpc.clone();
            Box::pin(async move { raft.pre_vote(rpc).await })
        };
        self.with_connection(self.call("pre-vote", option.hard_ttl(), serve)).await
    }

    async fn transfer_leader(
        &mut self,
        rpc: TransferLeaderRequest<C>,
        option: RPCOption,
    ) -> Result<TransferLeaderResponse<C>, RPCError<C>> {
        let serve = move |member: &Member| -> BoxFuture<'static, _> {
            let raft = member.raft();
            let rpc = rpc.clone();
            Box::pin(async move { raft.handle_transfer_leader(rpc).await.map_err(RaftError::<C>::Fatal) })
        };
        self.with_connection(self.call("transfer", option.hard_ttl(), serve)).await
    }

    async fn full_snapshot(
        &mut self,
        vote: Vote,
        snapshot: Snapshot,
        cancel: impl Future<Output = ReplicationClosed> + OptionalSend + 'static,
        _option: RPCOption,
    ) -> Result<SnapshotResponse<C>, StreamingError<C>> {
        let fits = self.spares.network.fits(self.spares.path, || snapshot.snapshot.len());
        let serve = move |member: &Member| -> BoxFuture<'static, _> {
            let raft = member.raft();
            let snapshot = snapshot.clone();
            Box::pin(async move {
                raft.install_full_snapshot(vote, snapshot).await.map_err(RaftError::<C>::Fatal)
            })
        };

        let transfer = self.with_new_connection(async {
            // The network silently drops a message above its size limit.
            if !fits {
                SimRt::sleep(SNAPSHOT_DEADLINE).await;
                return Err(unreachable("no response"));
            }
            self.call("snapshot", SNAPSHOT_DEADLINE, serve).await
        });
        match SimRt::select2(cancel, transfer).await {
            Select2::First(closed) => Err(StreamingError::Closed(closed)),
            Select2::Second(Ok(response)) => Ok(response),
            Select2::Second(Err(error)) => {
                Err(StreamingError::Unreachable(Unreachable::new(&AnyError::error(error))))
            }
        }
    }
}
