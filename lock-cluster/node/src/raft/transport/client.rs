//! The RPC client: implements openraft's network traits to reach another member.
//!
//! Entries and heartbeats use a replication stream, snapshots a connection of their own, and all other RPCs a
//! pooled connection.

use std::io;
use std::pin::pin;
use std::time::Duration;

use futures::{Stream, StreamExt};
use lock_api::frame::decode;
use openraft::OptionalSend;
use openraft::base::{BoxFuture, BoxStream};
use openraft::errors::{RPCError, ReplicationClosed, StreamingError, Unreachable};
use openraft::network::{RPCOption, RaftNetworkFactory, RaftNetworkV2};
use openraft::raft::{
    AppendEntriesRequest, AppendResult, SnapshotResponse, TransferLeaderRequest, TransferLeaderResponse,
    VoteRequest, VoteResponse,
};
use tokio::time::{Instant, sleep};

use super::channel::Channel;
use super::connection_pool::{Connection, Peer, PeerNetwork};
use super::errors::{broken, unreachable};
use super::handshake::Purpose;
use super::limits::{CALL_OVERDUE, RECONNECT_PAUSE, SNAPSHOT_STALL_DEADLINE};
use super::messages::{
    PeerRequest, PeerResponse, PeerStatus, SnapshotHeader, SnapshotResult, WireVoteRequest,
};
use super::replication_stream::{ReplicationStream, Reply};
use super::snapshot_transfer::send_state;
use crate::raft::ids::DiskId;
use crate::raft::integrity::divergence::LogClaim;
use crate::raft::integrity::stale_copy::ObservedProgress;
use crate::raft::types::{C, PeerNode, Position, Snapshot, Vote};

impl RaftNetworkFactory<C> for PeerNetwork {
    type Network = PeerLink;

    async fn new_client(&mut self, target: u64, node: &PeerNode) -> PeerLink {
        if node.disk.is_none() {
            // The member was just added. Its id may have belonged to a removed member with another disk, so
            // the disk id and the connections from that time must not be used.
            self.peers.forget_disk(target);
            self.close_spares(|handshake| handshake.to == target && handshake.purpose == Purpose::Append);
        }
        PeerLink { peer: self.peer(target, node), idle: None }
    }
}

impl PeerNetwork {
    /// Returns a member's disk id, and what that member knows about this one. Logs a failure.
    pub(in crate::raft) async fn query_status(
        &self,
        id: u64,
        node: &PeerNode,
        membership: Option<Position>,
    ) -> Option<(DiskId, PeerStatus)> {
        let peer = self.peer(id, node);
        let reply = peer.status(membership).await.inspect_err(|error| peer.log_unreachable(error)).ok()?;
        Some((reply.disk, reply.response))
    }
}

/// openraft's client for one member. openraft creates separate ones for entries, heartbeats, votes and
/// snapshots.
pub(crate) struct PeerLink {
    peer: Peer,
    /// An idle append connection. It is kept because openraft opens a new stream for each heartbeat.
    idle: Option<Channel>,
}

/// An RPC's response, with the responder's disk id and the round-trip time.
pub(super) struct RpcReply<T> {
    pub(super) response: T,
    pub(super) disk: DiskId,
    /// Excludes the time to open a connection.
    pub(super) round_trip: Duration,
}

impl Peer {
    /// Asks the peer whether this member still belongs to the cluster.
    pub(super) async fn status(&self, membership: Option<Position>) -> io::Result<RpcReply<PeerStatus>> {
        let RpcReply { response, disk, round_trip } = self.call(PeerRequest::Status(membership)).await?;
        match response {
            PeerResponse::Status(response) => Ok(RpcReply { response, disk, round_trip }),
            other => Err(unexpected_response(other)),
        }
    }

    /// Asks the peer to confirm a claim about its log, because a copy of the peer could have sent it.
    pub(super) async fn confirm(&self, claim: LogClaim) -> io::Result<RpcReply<bool>> {
        let RpcReply { response, disk, round_trip } = self.call(PeerRequest::Confirm(claim)).await?;
        match response {
            PeerResponse::Confirmed(response) => Ok(RpcReply { response, disk, round_trip }),
            other => Err(unexpected_response(other)),
        }
    }

    /// Sends a vote or pre-vote request. Ignores openraft's RPC timeout, because a late vote still counts
    /// while the election lasts.
    async fn request_vote(&self, request: PeerRequest) -> Result<VoteResponse<C>, RPCError<C>> {
        let reply = match self.call(request).await {
            Ok(reply) => reply,
            Err(error) => {
                self.log_unreachable(&error);
                return Err(unreachable(error));
            }
        };
        match reply.response {
            PeerResponse::Vote(response) => Ok(response),
            other => Err(unreachable(unexpected_response(other))),
        }
    }

    /// Performs an RPC, and retries it once on another connection if the first one is broken or slow.
    async fn call(&self, request: PeerRequest) -> io::Result<RpcReply<PeerResponse>> {
        self.wait_out_partition().await?;
        let connection = self.connection(Purpose::Rpc).await?;
        let mut first_attempt = pin!(self.call_over(connection, &request));

        // Hedge the request. A firewall may have silently dropped the pooled connection. If a new connection
        // opens before the pooled one responds, the other pooled ones are probably dead too.
        let open_replacement = async {
            sleep(self.network.timing.scale(CALL_OVERDUE)).await;
            self.open(Purpose::Rpc).await
        };
        let replacement = tokio::select! {
            biased;
            reply = &mut first_attempt => match reply {
                // The peer's machine has restarted, or the peer has closed the pooled connection.
                Err(error) if error.kind() != io::ErrorKind::TimedOut => None,
                reply => return reply,
            },
            Ok(connection) = open_replacement => Some(connection),
        };

        self.close_spares();
        // All of these RPCs are safe to retry.
        match replacement {
            Some(connection) => tokio::select! {
                Ok(reply) = first_attempt => Ok(reply),
                reply = self.call_over(connection, &request) => reply,
            },
            None => {
                let connection = self.connection(Purpose::Rpc).await?;
                self.call_over(connection, &request).await
            }
        }
    }

    /// Performs an RPC on `connection`, and returns the connection to the pool if a response arrives.
    async fn call_over(
        &self,
        mut connection: Connection,
        request: &PeerRequest,
    ) -> io::Result<RpcReply<PeerResponse>> {
        let sent_at = Instant::now();
        connection.channel.sender.send(request).await?;
        let frame = self.with_deadline(connection.channel.receiver.expect_frame()).await??;

        let (response, progress) = decode(&frame)?;
        if let Some(progress) = progress {
            self.network.peers.progress.record(self.id, ObservedProgress { disk: connection.disk, progress });
        }
        let reply = RpcReply { response, disk: connection.disk, round_trip: sent_at.elapsed() };
        self.keep(connection);
        Ok(reply)
    }

    /// Blocks while the fault point `raft.peer/<id>` simulates a partition.
    async fn wait_out_partition(&self) -> io::Result<()> {
        let faults = &self.network.faults;
        let healed = async {
            while !faults.can_send_to(self.id) || !faults.can_receive_from(self.id) {
                sleep(RECONNECT_PAUSE).await;
            }
        };
        self.with_deadline(healed).await
    }

    /// Returns a connection for a replication stream.
    async fn append_channel(&self) -> Result<Channel, RPCError<C>> {
        match self.connection(Purpose::Append).await {
            Ok(Connection { channel, disk, .. }) => {
                self.network.peers.note_disk(self.id, disk);
                Ok(channel)
            }
            Err(error) => {
                self.log_unreachable(&error);
                // openraft backs off only after it has sent a request, and there has been none yet. Without
                // this pause, it would reconnect to a dead member thousands of times a second.
                sleep(RECONNECT_PAUSE).await;
                Err(unreachable(error))
            }
        }
    }

    async fn send_snapshot(&self, vote: Vote, snapshot: Snapshot) -> io::Result<SnapshotResult> {
        let stall_deadline = self.network.timing.scale(SNAPSHOT_STALL_DEADLINE);
        self.wait_out_partition().await?;
        let connection =
            self.open(Purpose::Snapshot).await.inspect_err(|error| self.log_unreachable(error))?;
        self.network.peers.note_disk(self.id, connection.disk);
        let mut channel = connection.channel;

        let Snapshot { meta, snapshot: state } = snapshot;
        tracing::info!(peer.id = self.id, bytes = state.len(), "sending a snapshot to a member");
        channel.sender.put(&SnapshotHeader {
            vote,
            last: meta.last_log_id,
            membership: meta.last_membership,
            state_bytes: state.len() as u64,
        })?;
        send_state(channel, &state, stall_deadline).await
    }
}

impl RaftNetworkV2<C> for PeerLink {
    type SnapshotData = bytes::Bytes;

    fn stream_append<'s, S>(
        &'s mut self,
        input: S,
        _option: RPCOption,
    ) -> BoxFuture<'s, Result<BoxStream<'s, Reply>, RPCError<C>>>
    where
        S: Stream<Item = AppendEntriesRequest<C>> + OptionalSend + Unpin + 'static,
    {
        Box::pin(async move {
            let channel = match self.idle.take() {
                Some(channel) => channel,
                None => self.peer.append_channel().await?,
            };
            let PeerNetwork { faults, timing, .. } = &self.peer.network;
            let stream =
                ReplicationStream::new(input, channel, &mut self.idle, self.peer.id, faults.clone(), *timing);
            let responses = futures::stream::unfold(stream, |mut stream| async move {
                let response = stream.next().await?;
                Some((response, stream))
            });
            Ok(Box::pin(responses) as BoxStream<'s, _>)
        })
    }

    async fn append_entries(
        &mut self,
        request: AppendEntriesRequest<C>,
        option: RPCOption,
    ) -> Result<AppendResult<C>, RPCError<C>> {
        let mut responses = self.stream_append(futures::stream::iter([request]), option).await?;
        responses.next().await.unwrap_or_else(|| Err(broken(io::ErrorKind::UnexpectedEof.into())))
    }

    async fn vote(&mut self, request: VoteRequest<C>, _: RPCOption) -> Result<VoteResponse<C>, RPCError<C>> {
        self.peer.request_vote(PeerRequest::Vote(WireVoteRequest::new(request))).await
    }

    async fn pre_vote(
        &mut self,
        request: VoteRequest<C>,
        _: RPCOption,
    ) -> Result<VoteResponse<C>, RPCError<C>> {
        self.peer.request_vote(PeerRequest::PreVote(WireVoteRequest::new(request))).await
    }

    async fn transfer_leader(
        &mut self,
        request: TransferLeaderRequest<C>,
        _: RPCOption,
    ) -> Result<TransferLeaderResponse<C>, RPCError<C>> {
        let reply = self.peer.call(PeerRequest::TransferLeader(request)).await.map_err(unreachable)?;
        match reply.response {
            PeerResponse::LeaderTransferred => Ok(Ok(())),
            other => Err(unreachable(unexpected_response(other))),
        }
    }

    async fn full_snapshot(
        &mut self,
        vote: Vote,
        snapshot: Snapshot,
        cancel: impl Future<Output = ReplicationClosed> + OptionalSend + 'static,
        // The transfer has no overall deadline: a large snapshot may continue as long as it makes progress.
        _option: RPCOption,
    ) -> Result<SnapshotResponse<C>, StreamingError<C>> {
        let failed = |error: io::Error| StreamingError::Unreachable(Unreachable::new(&error));
        tokio::select! {
            closed = cancel => Err(StreamingError::Closed(closed)),
            result = self.peer.send_snapshot(vote, snapshot) => match result {
                Ok(SnapshotResult::Done(vote)) => Ok(SnapshotResponse::new(vote)),
                Ok(SnapshotResult::Failed(reason)) => Err(failed(io::Error::other(reason))),
                Err(error) => Err(failed(error)),
            },
        }
    }
}

/// Returns the error for a peer's failure, or for a response of the wrong kind.
fn unexpected_response(response: PeerResponse) -> io::Error {
    let reason = match response {
        PeerResponse::Failed(reason) => reason,
        PeerResponse::Vote(_)
        | PeerResponse::LeaderTransferred
        | PeerResponse::Status(_)
        | PeerResponse::Confirmed(_) => "the peer's response does not match the request".to_owned(),
    };
    io::Error::other(reason)
}
