//! The sending end: what the consensus library calls to reach another member.

use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use futures::future::select_ok;
use futures::{FutureExt, Stream, StreamExt};
use lock_api::frame::decode;
use openraft::OptionalSend;
use openraft::base::{BoxFuture, BoxStream};
use openraft::errors::{RPCError, ReplicationClosed, StreamingError, Unreachable};
use openraft::network::{RPCOption, RaftNetworkFactory, RaftNetworkV2};
use openraft::raft::{
    AppendEntriesRequest, AppendEntriesResponse, SnapshotResponse, StreamAppendError, TransferLeaderRequest,
    TransferLeaderResponse, VoteRequest, VoteResponse,
};
use tokio::net::TcpStream;
use tokio::time::{sleep, timeout};
use tokio_util::task::AbortOnDropHandle;

use super::super::identity::Identity;
use super::super::ids::DiskId;
use super::super::types::{PeerNode, Position, Snapshot, Vote};
use super::channel::{Channel, Key};
use super::failure::{broken, late, unreachable};
use super::hello::{Hello, Purpose, has_lost_its_disk, introduce};
use super::messages::{Answer, C, CHUNK_BYTES, Call, PeerStatus, SnapshotAnswer, SnapshotHeader};
use super::pace::{CONNECT_DEADLINE, RECONNECT_PAUSE, STALL_DEADLINE};
use super::peers::Peers;
use super::pump::{AppendResult, Pump};
use crate::config::Addresses;
use crate::faults::NodeFaults;

/// Makes the links to the other members.
#[derive(Clone)]
pub(crate) struct PeerNetwork {
    key: Key,
    pub(super) identity: Arc<Identity>,
    peers: Arc<Peers>,
    faults: NodeFaults,
    /// The members from this node's configuration.
    configured: Arc<BTreeMap<u64, PeerNode>>,
    addresses: Addresses,
}

impl PeerNetwork {
    pub(crate) fn new(
        key: Key,
        identity: Arc<Identity>,
        peers: Arc<Peers>,
        faults: NodeFaults,
        configured: BTreeMap<u64, PeerNode>,
    ) -> Self {
        Self { key, identity, peers, faults, configured: Arc::new(configured), addresses: Addresses::Logged }
    }

    /// Sets at which addresses the members are called.
    pub(crate) fn with_addresses(self, addresses: Addresses) -> Self {
        Self { addresses, ..self }
    }

    pub(super) fn link(&self, target: u64, node: &PeerNode) -> PeerLink {
        let mut node = node.clone();
        if self.addresses == Addresses::Configured
            && let Some(configured) = self.configured.get(&target)
        {
            node.peer_addr.clone_from(&configured.peer_addr);
        }
        PeerLink { network: self.clone(), target, node, idle: None, connecting: None }
    }
}

impl RaftNetworkFactory<C> for PeerNetwork {
    type Network = PeerLink;

    async fn new_client(&mut self, target: u64, node: &PeerNode) -> PeerLink {
        if node.disk.is_none() {
            // It was added just now. The disk that it has shown before may not be recorded: the member may have been
            // removed since, and come back under its id with another disk.
            self.peers.forget_disk(target);
        }
        self.link(target, node)
    }
}

/// One link to one member. The library makes several: for entries, heartbeats, votes and snapshots.
pub(crate) struct PeerLink {
    network: PeerNetwork,
    target: u64,
    /// What the log said of the member when the link was made.
    node: PeerNode,
    /// An append connection without a request in progress. For the library each heartbeat is a new stream; without
    /// this, each would need a handshake.
    idle: Option<Channel>,
    /// An append connection that is being made.
    connecting: Option<AbortOnDropHandle<io::Result<Channel>>>,
}

impl PeerLink {
    async fn connect(&self, purpose: Purpose) -> io::Result<Channel> {
        let connecting = timeout(CONNECT_DEADLINE, self.connect_to_any(purpose));
        let connected = connecting.await.unwrap_or_else(|_| Err(late("connecting")));
        match &connected {
            Ok(_) => {}
            Err(error) if has_lost_its_disk(error) => self.network.peers.expel(error.to_string()),
            Err(error) if self.network.peers.problems.is_news(self.target, error) => {
                tracing::warn!(peer.id = self.target, peer.addr = %self.node.peer_addr, %error, "cannot connect to a member");
            }
            Err(_) => {}
        }
        connected
    }

    /// Connects to the address in the log. All members may have moved while none was running, so the configured address is
    /// tried, too; but only if the log records a disk. Without that record, a removed member that still runs at the
    /// configured address could be mistaken for this one.
    async fn connect_to_any(&self, purpose: Purpose) -> io::Result<Channel> {
        let logged = self.connect_to(&self.node.peer_addr, purpose);
        let configured = self.network.configured.get(&self.target).map(|node| &node.peer_addr);
        let Some(configured) =
            configured.filter(|addr| self.node.disk.is_some() && **addr != self.node.peer_addr)
        else {
            return logged.await;
        };
        let moved = async {
            sleep(RECONNECT_PAUSE).await;
            self.connect_to(configured, purpose).await
        };
        Ok(select_ok([logged.boxed(), moved.boxed()]).await?.0)
    }

    async fn connect_to(&self, addr: &str, purpose: Purpose) -> io::Result<Channel> {
        let PeerNetwork { key, identity, peers, .. } = &self.network;
        let stream = TcpStream::connect(addr).await?;
        stream.set_nodelay(true)?;
        let mut channel = Channel::open(stream, key).await?;
        let (disk, membership) = peers.recorded(self.target);
        let hello = Hello { from: identity.peer_id(), to: self.target, purpose, membership };
        let disk = introduce(&mut channel, &hello, disk.or(self.node.disk)).await?;
        peers.note_disk(self.target, disk);
        Ok(channel)
    }

    /// An append connection. A separate task makes it, because the library waits for one heartbeat only, and on a busy
    /// machine or a slow line the handshake takes longer.
    async fn append_channel(&mut self) -> io::Result<Channel> {
        let connecting = self.connecting.take().unwrap_or_else(|| {
            let link = self.network.link(self.target, &self.node);
            AbortOnDropHandle::new(tokio::spawn(async move { link.connect(Purpose::Append).await }))
        });
        // Kept in the link, because this future may be dropped.
        let connected = self.connecting.insert(connecting).await;
        self.connecting = None;
        connected.unwrap_or_else(|stopped| Err(io::Error::other(stopped)))
    }

    /// Makes one call on a new connection.
    async fn call(&self, call: Call, deadline: Duration) -> Result<Answer, RPCError<C>> {
        let calling = async {
            self.pass_faults().await;
            let mut channel = self.connect(Purpose::Call).await.map_err(unreachable)?;
            channel.sender.send(&call).await.map_err(broken)?;
            channel.receiver.receive().await.map_err(broken)
        };
        timeout(deadline, calling).await.unwrap_or_else(|_| Err(unreachable(late("an answer"))))
    }

    /// Asks the member whether this node belongs to the cluster. The connection also shows the member's disk.
    pub(super) async fn ask_status(
        &self,
        membership: Option<Position>,
    ) -> Result<(DiskId, PeerStatus), RPCError<C>> {
        let status = match self.call(Call::Status(membership), CONNECT_DEADLINE).await? {
            Answer::Status(status) => status,
            other => return Err(unexpected(other)),
        };
        let disk = self.network.peers.disks().get(&self.target).copied();
        Ok((disk.ok_or_else(|| broken(io::Error::other("no disk was shown")))?, status))
    }

    async fn vote_call(&self, call: Call, option: &RPCOption) -> Result<VoteResponse<C>, RPCError<C>> {
        match self.call(call, option.soft_ttl()).await? {
            Answer::Vote(response) => Ok(response),
            other => Err(unexpected(other)),
        }
    }

    /// With the fault point `raft.peer/<id>` armed, nothing happens until the caller has waited long enough.
    async fn pass_faults(&self) {
        if !self.network.faults.reaches(self.target) || !self.network.faults.hears(self.target) {
            std::future::pending::<()>().await;
        }
    }

    async fn send_snapshot(&self, vote: Vote, snapshot: Snapshot) -> io::Result<SnapshotAnswer> {
        timeout(CONNECT_DEADLINE, self.pass_faults()).await.map_err(|_| late("connecting"))?;
        let Channel { mut sender, mut receiver } = self.connect(Purpose::Snapshot).await?;
        let Snapshot { meta, snapshot: state } = snapshot;
        tracing::info!(peer.id = self.target, bytes = state.len(), "sending a snapshot to a member");
        sender.put(&SnapshotHeader {
            vote,
            last: meta.last_log_id,
            membership: meta.last_membership,
            state_bytes: state.len() as u64,
        })?;
        for chunk in state.chunks(CHUNK_BYTES) {
            sender.put_raw(chunk)?;
            timeout(STALL_DEADLINE, sender.write_all()).await.map_err(|_| late("sending a snapshot"))??;
        }
        sender.write_all().await?;
        loop {
            let frame = timeout(STALL_DEADLINE, receiver.expect()).await;
            let frame = frame.map_err(|_| late("installing a snapshot"))??;
            if !frame.is_empty() {
                return decode(&frame);
            }
        }
    }
}

impl RaftNetworkV2<C> for PeerLink {
    type SnapshotData = bytes::Bytes;

    fn stream_append<'s, S>(
        &'s mut self,
        input: S,
        _option: RPCOption,
    ) -> BoxFuture<'s, Result<BoxStream<'s, AppendResult>, RPCError<C>>>
    where
        S: Stream<Item = AppendEntriesRequest<C>> + OptionalSend + Unpin + 'static,
    {
        Box::pin(async move {
            let connected = match self.idle.take() {
                Some(channel) => Ok(channel),
                None => self.append_channel().await,
            };
            let channel = match connected {
                Ok(channel) => channel,
                Err(error) => {
                    // The library pauses only when it has taken a request from `input`, which it has not yet. Without this
                    // pause it would try thousands of times a second to reach a member that is down.
                    sleep(RECONNECT_PAUSE).await;
                    return Err(unreachable(error));
                }
            };
            let faults = self.network.faults.clone();
            let pump = Pump::new(input, channel, &mut self.idle, self.target, faults);
            let answers = futures::stream::unfold(pump, |mut pump| async move {
                let answer = pump.next().await?;
                Some((answer, pump))
            });
            Ok(Box::pin(answers) as BoxStream<'s, _>)
        })
    }

    async fn append_entries(
        &mut self,
        rpc: AppendEntriesRequest<C>,
        option: RPCOption,
    ) -> Result<AppendEntriesResponse<C>, RPCError<C>> {
        let mut answers = self.stream_append(futures::stream::iter([rpc]), option).await?;
        match answers.next().await {
            Some(answer) => Ok(match answer? {
                Ok(matching) => AppendEntriesResponse::PartialSuccess(matching),
                Err(StreamAppendError::Conflict(_)) => AppendEntriesResponse::Conflict,
                Err(StreamAppendError::HigherVote(vote)) => AppendEntriesResponse::HigherVote(vote),
            }),
            None => Err(broken(io::ErrorKind::UnexpectedEof.into())),
        }
    }

    async fn vote(&mut self, rpc: VoteRequest<C>, option: RPCOption) -> Result<VoteResponse<C>, RPCError<C>> {
        self.vote_call(Call::Vote(rpc), &option).await
    }

    async fn pre_vote(
        &mut self,
        rpc: VoteRequest<C>,
        option: RPCOption,
    ) -> Result<VoteResponse<C>, RPCError<C>> {
        self.vote_call(Call::PreVote(rpc), &option).await
    }

    async fn transfer_leader(
        &mut self,
        req: TransferLeaderRequest<C>,
        option: RPCOption,
    ) -> Result<TransferLeaderResponse<C>, RPCError<C>> {
        match self.call(Call::TransferLeader(req), option.soft_ttl()).await? {
            Answer::LeaderTransferred => Ok(Ok(())),
            other => Err(unexpected(other)),
        }
    }

    async fn full_snapshot(
        &mut self,
        vote: Vote,
        snapshot: Snapshot,
        cancel: impl Future<Output = ReplicationClosed> + OptionalSend + 'static,
        // There is no deadline for the whole: a large state may take as long as it makes progress.
        _option: RPCOption,
    ) -> Result<SnapshotResponse<C>, StreamingError<C>> {
        let failed = |error: io::Error| StreamingError::Unreachable(Unreachable::new(&error));
        tokio::select! {
            closed = cancel => Err(StreamingError::Closed(closed)),
            sent = self.send_snapshot(vote, snapshot) => match sent {
                Ok(SnapshotAnswer::Done(vote)) => Ok(SnapshotResponse::new(vote)),
                Ok(SnapshotAnswer::Failed(why)) => Err(failed(io::Error::other(why))),
                Err(error) => Err(failed(error)),
            },
        }
    }
}

fn unexpected(answer: Answer) -> RPCError<C> {
    let why = match answer {
        Answer::Failed(why) => why,
        Answer::Vote(_) | Answer::LeaderTransferred | Answer::Status(_) => {
            "the peer sent the answer to another call".to_owned()
        }
    };
    unreachable(io::Error::other(why))
}
