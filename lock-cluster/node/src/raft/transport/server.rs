//! The RPC server: accepts connections on the peer port, and passes their requests to openraft.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use futures::{Stream, StreamExt};
use lock_api::frame::decode;
use openraft::async_runtime::WatchReceiver;
use openraft::raft::AppendEntriesRequest;
use serde::de::DeserializeOwned;
use service_kit::connection_slots::{Slot, Slots};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{Mutex, OwnedMutexGuard};
use tokio::task::JoinSet;
use tokio::time::{MissedTickBehavior, interval, sleep, timeout};
use tokio_util::sync::CancellationToken;

use super::channel::{Channel, Receiver, denied};
use super::connection_pool::PeerNetwork;
use super::handshake::{self, HandshakeRequest, Purpose};
use super::limits::{
    IDLE_DEADLINE, PROGRESS_PING_INTERVAL, RECONNECT_PAUSE, SNAPSHOT_STALL_DEADLINE, STALL_DEADLINE,
};
use super::messages::{
    AppendResponse, PeerRequest, PeerResponse, PeerStatus, SnapshotHeader, SnapshotResult, check_terms,
};
use super::snapshot_transfer::{receive_state, with_pings};
use crate::raft::LOST_DATA_HELP;
use crate::raft::consensus::Consensus;
use crate::raft::ids::ClusterId;
use crate::raft::integrity::divergence::{self, LogClaim};
use crate::raft::integrity::recovery::UnusableData;
use crate::raft::integrity::stale_copy::Progress;
use crate::raft::types::{C, Meta, Position, Snapshot};
use crate::runtime::Tokio;

/// The connection limit. Each peer uses about six. At the limit, a new connection evicts the oldest
/// unauthenticated one.
const CONNECTIONS_MAX: usize = 512;
/// The most responses in one system call.
const RESPONSES_PER_WRITE: usize = 64;
/// The delay after a failed `accept`.
const ACCEPT_RETRY_DELAY: Duration = Duration::from_millis(50);

/// The peer port's server. Each connection has a clone.
#[derive(Clone)]
pub(crate) struct PeerPort {
    pub(crate) network: PeerNetwork,
    pub(crate) consensus: Consensus<Tokio>,
}

impl PeerPort {
    /// Serves the other members until `closing` is cancelled; then closes all connections.
    pub(crate) async fn serve(self, listener: TcpListener, closing: CancellationToken) {
        let slots = Slots::new(CONNECTIONS_MAX);
        let mut connections = JoinSet::new();
        loop {
            tokio::select! {
                () = closing.cancelled() => break,
                // Reap the tasks of closed connections.
                Some(_) = connections.join_next() => {}
                accepted = listener.accept() => match accepted {
                    Ok((stream, from)) => match slots.take() {
                        Some(slot) => {
                            connections.spawn(self.clone().run_connection(stream, from, slot));
                        }
                        None => tracing::warn!(
                            peer.addr = %from,
                            "members have all connections of the peer port"
                        ),
                    },
                    Err(error) => {
                        // Usually the process is out of file descriptors, so an immediate retry would not
                        // help.
                        tracing::warn!(%error, "cannot accept a connection on the peer port");
                        sleep(ACCEPT_RETRY_DELAY).await;
                    }
                },
            }
        }
        connections.shutdown().await;
    }

    /// Serves one connection, and logs the error that ends it.
    async fn run_connection(self, stream: TcpStream, from: SocketAddr, slot: Slot) {
        match self.serve_connection(stream, slot).await {
            Err(error) if error.kind() == io::ErrorKind::PermissionDenied => {
                if self.network.peers.log_throttle.should_log(&error) {
                    tracing::warn!(peer.addr = %from, %error, "a connection to the peer port was rejected");
                }
            }
            Err(error) => tracing::debug!(peer.addr = %from, %error, "a connection of a member ended"),
            Ok(()) => {}
        }
    }

    /// Authenticates the peer, and serves the purpose that its handshake names. `slot` is the connection's
    /// share of [`CONNECTIONS_MAX`], and is lost if the connection is evicted.
    async fn serve_connection(&self, stream: TcpStream, slot: Slot) -> io::Result<()> {
        stream.set_nodelay(true)?;
        let handshaking = self.authenticate(stream);
        let (handshake, channel) = tokio::select! {
            result = timeout(self.stall_deadline(), handshaking) => result??,
            () = slot.lost() => return Ok(()),
        };
        // The peer is authenticated, so its connection can no longer be evicted.
        slot.work();

        match handshake.purpose {
            Purpose::Append => {
                // Record this before any entry arrives: if this member has lost its disk, the leader closes
                // the connection now.
                self.network.peers.note_leader_connected();
                self.serve_replication(handshake, channel).await
            }
            Purpose::Rpc => self.serve_rpcs(handshake, channel).await,
            Purpose::Snapshot => self.serve_snapshot(handshake, channel).await,
        }
    }

    /// Encrypts the connection, and performs the handshake. A rejected peer is an error.
    async fn authenticate(&self, stream: TcpStream) -> io::Result<(HandshakeRequest, Channel)> {
        let PeerNetwork { key, identity, peers, .. } = &self.network;
        let mut channel = Channel::accept(stream, key).await?;
        let recorded_disk = |member, membership| self.consensus.recorded_disk(member, membership);
        match handshake::receive(&mut channel, identity.peer_id(), recorded_disk, peers).await? {
            Ok(handshake) => Ok((handshake, channel)),
            Err(rejection) => Err(denied(rejection.to_string())),
        }
    }

    /// Joins the sender's cluster, if this member has none yet. This must precede handling an entry, a
    /// snapshot or a vote request.
    async fn join_cluster(&self, cluster: Option<ClusterId>) -> io::Result<()> {
        let cluster = cluster.ok_or_else(|| denied("it belongs to no cluster"))?;
        if self.network.identity.has_joined(cluster) {
            return Ok(());
        }
        if self.consensus.bootstraps_alone {
            return Err(denied(self.consensus.lone_bootstrap_error()));
        }
        let identity = self.network.identity.clone();
        tokio::task::spawn_blocking(move || identity.join(cluster)).await?
    }

    fn stall_deadline(&self) -> Duration {
        self.consensus.timing.scale(STALL_DEADLINE)
    }

    /// Whether the handshake would still be accepted. The peer may have been replaced since it opened this
    /// pooled connection.
    fn still_accepts(&self, handshake: &HandshakeRequest) -> bool {
        let recorded_disk = |member, membership| self.consensus.recorded_disk(member, membership);
        handshake::rejection(handshake, self.network.identity.peer_id(), recorded_disk).is_none()
    }

    /// Serves a replication stream: passes each request to openraft, and sends the responses in the same
    /// order.
    ///
    /// On a slow network, receiving one request can outlast the leader's stall deadline. So the follower
    /// pings the leader while bytes arrive.
    async fn serve_replication(&self, handshake: HandshakeRequest, channel: Channel) -> io::Result<()> {
        let Channel { mut sender, receiver } = channel;
        let partial_reads = receiver.partial_reads.clone();
        let mut reads_at_last_write = receiver.partial_reads.count();
        let mut ping_timer = interval(PROGRESS_PING_INTERVAL);
        ping_timer.set_missed_tick_behavior(MissedTickBehavior::Delay);
        let receiver = Arc::new(Mutex::new(receiver));

        // openraft ends its stream when it rejects a request. The leader then starts another.
        loop {
            // One of openraft's tasks reads the requests, and ends when `responses` does.
            let requests = self.clone().append_requests(handshake, receiver.clone().lock_owned().await);
            let responses = self.consensus.raft().stream_append(Box::pin(requests));
            let mut responses = Box::pin(responses).ready_chunks(RESPONSES_PER_WRITE);
            let mut is_rejected = false;
            while !is_rejected {
                let batch = tokio::select! {
                    biased;
                    batch = responses.next() => batch,
                    _ = ping_timer.tick() => {
                        if partial_reads.count() == reads_at_last_write {
                            continue;
                        }
                        sender.put_ping()?;
                        // An empty batch, so that the code below writes the ping.
                        Some(Vec::new())
                    }
                };
                reads_at_last_write = partial_reads.count();
                let Some(batch) = batch else { return Ok(()) };

                for response in batch {
                    let response = response.map_err(io::Error::other)?;
                    is_rejected |= response.is_err();
                    sender.put(&AppendResponse::new(response))?;
                }
                if is_rejected {
                    // Wait for openraft's reading task to end, or it could consume the next stream's first
                    // request.
                    drop(receiver.lock().await);
                }
                if !self.network.faults.can_send_to(handshake.from.member) {
                    return blackhole().await;
                }
                timeout(self.stall_deadline(), sender.write_all()).await??;
            }
        }
    }

    /// Returns the leader's requests as a stream, which ends with the connection or at the first unsafe
    /// request.
    fn append_requests(
        self,
        handshake: HandshakeRequest,
        receiver: OwnedMutexGuard<Receiver>,
    ) -> impl Stream<Item = AppendEntriesRequest<C>> {
        let peer = handshake.from.member;
        futures::stream::unfold((receiver, self), move |(mut receiver, port)| async move {
            let request = next_request(&mut receiver).await?;
            if !port.network.faults.can_receive_from(peer) {
                let _ = blackhole().await;
                return None;
            }
            if let Err(error) = port.accept_entries(handshake, &request).await {
                if port.network.peers.log_throttle.should_log(&error) {
                    tracing::warn!(peer.id = peer, %error, "entries were rejected");
                }
                return None;
            }
            port.network.peers.note_leader_contact();
            Some((request, (receiver, port)))
        })
    }

    /// Joins the sender's cluster if necessary. Fails if the request comes from another cluster, has
    /// inconsistent terms, or contradicts what this member has committed.
    async fn accept_entries(
        &self,
        handshake: HandshakeRequest,
        request: &AppendEntriesRequest<C>,
    ) -> io::Result<()> {
        self.join_cluster(handshake.from.cluster).await?;
        check_terms(request)?;
        match divergence::find_proof(&self.consensus, LogClaim::all_in(request)) {
            // Boxed, because each request would otherwise carry the large future of this rare case.
            Some(proof) => Err(Box::pin(reject_diverged(&self.network, handshake.from.member, proof)).await),
            None => Ok(()),
        }
    }

    /// Blocks while the fault point `raft.peer/<id>` simulates a partition.
    async fn wait_out_partition(&self, member: u64) {
        while !self.network.faults.can_receive_from(member) {
            sleep(RECONNECT_PAUSE).await;
        }
    }

    /// Serves RPCs, one at a time.
    async fn serve_rpcs(
        &self,
        handshake: HandshakeRequest,
        Channel { mut sender, mut receiver }: Channel,
    ) -> io::Result<()> {
        while let Some(request) = next_request(&mut receiver).await
            && self.still_accepts(&handshake)
        {
            // As with TCP's retransmissions, a request arrives if the partition heals soon enough.
            tokio::select! {
                biased;
                () = self.wait_out_partition(handshake.from.member) => {}
                result = blackhole() => return result,
            }

            let response = self.handle_rpc(handshake, request).await?;
            let progress = Progress::durable(&self.consensus);
            if !self.network.faults.can_send_to(handshake.from.member) {
                return blackhole().await;
            }
            timeout(self.stall_deadline(), sender.send(&(response, progress))).await??;
        }
        Ok(())
    }

    async fn handle_rpc(
        &self,
        handshake: HandshakeRequest,
        request: PeerRequest,
    ) -> io::Result<PeerResponse> {
        let is_read_only = matches!(request, PeerRequest::Status(_) | PeerRequest::Confirm(_));
        if !is_read_only {
            self.join_cluster(handshake.from.cluster).await?;
        }

        let failed = |error: &dyn std::fmt::Display| PeerResponse::Failed(error.to_string());
        let raft = self.consensus.raft();
        let own_vote = raft.metrics().borrow_watched().vote;
        Ok(match request {
            PeerRequest::Vote(request) => match raft.vote(request.into_request(own_vote)).await {
                Ok(response) => PeerResponse::Vote(response),
                Err(error) => failed(&error),
            },
            PeerRequest::PreVote(request) => match raft.pre_vote(request.into_request(own_vote)).await {
                Ok(response) => PeerResponse::Vote(response),
                Err(error) => failed(&error),
            },
            PeerRequest::TransferLeader(request) => match raft.handle_transfer_leader(request).await {
                Ok(Ok(())) => PeerResponse::LeaderTransferred,
                Ok(Err(error)) => failed(&error),
                Err(error) => failed(&error),
            },
            PeerRequest::Confirm(claim) => PeerResponse::Confirmed(claim.is_true_of(&self.consensus)?),
            PeerRequest::Status(membership) => self.status_response(handshake.from.member, membership).await,
        })
    }

    /// Tells `peer` whether this member belongs to a cluster, and whether `peer` was removed from it.
    async fn status_response(&self, peer: u64, peer_membership: Option<Position>) -> PeerResponse {
        // Bypass openraft if possible: it may be waiting for the disk, and peers time this RPC to measure the
        // network.
        let has_cluster = match self.network.identity.cluster() {
            Some(_) => Ok(true),
            None => self.consensus.raft().is_initialized().await,
        };
        let removed = self.removal_position(peer, peer_membership);
        match has_cluster {
            Ok(has_cluster) => PeerResponse::Status(PeerStatus { has_cluster, removed }),
            Err(error) => PeerResponse::Failed(error.to_string()),
        }
    }

    /// Returns the committed membership's position, if it excludes `peer` and is newer than the one `known`
    /// to that peer. A peer that knows no membership was not removed: it has yet to be added.
    fn removal_position(&self, peer: u64, known: Option<Position>) -> Option<Position> {
        let metrics = self.consensus.raft().metrics();
        let metrics = metrics.borrow_watched();
        let committed = &metrics.committed_membership_config;
        let is_removed = committed.membership().get_node(&peer).is_none();
        committed.log_id().filter(|newest| is_removed && known.is_some_and(|known| known < *newest))
    }

    /// Receives one snapshot, installs it, and sends the result.
    async fn serve_snapshot(
        &self,
        handshake: HandshakeRequest,
        Channel { mut sender, mut receiver }: Channel,
    ) -> io::Result<()> {
        if !self.network.faults.can_receive_from(handshake.from.member) {
            return blackhole().await;
        }

        let stall_deadline = self.consensus.timing.scale(SNAPSHOT_STALL_DEADLINE);
        let header: SnapshotHeader = timeout(stall_deadline, receiver.receive()).await??;
        self.join_cluster(handshake.from.cluster).await?;

        let claim = header.last.map(|entry| LogClaim { leader: header.vote, entry });
        if let Some(proof) = divergence::find_proof(&self.consensus, claim) {
            return Err(reject_diverged(&self.network, handshake.from.member, proof).await);
        }

        let installing = async {
            let state = receive_state(&mut receiver, header.state_bytes, stall_deadline).await?;
            tracing::info!(peer.id = handshake.from.member, bytes = state.len(), "received a snapshot");
            self.network.peers.progress.record_snapshot(header.last);
            let meta = Meta { last_log_id: header.last, last_membership: header.membership };
            let snapshot = Snapshot { meta, snapshot: state };
            Ok(match self.consensus.raft().install_full_snapshot(header.vote, snapshot).await {
                Ok(response) => SnapshotResult::Done(response.vote),
                Err(error) => SnapshotResult::Failed(error.to_string()),
            })
        };
        let response = with_pings(&mut sender, installing).await?;
        timeout(self.stall_deadline(), sender.send(&response)).await?
    }
}

/// Returns the error for a request that proves divergence. Halts this member if the sender confirms the
/// proof.
async fn reject_diverged(network: &PeerNetwork, sender: u64, proof: LogClaim) -> io::Error {
    if is_confirmed(network, sender, proof).await {
        network.peers.halt(UnusableData::Diverged { leader: sender });
    }
    // Throttle the sender, which retries as soon as its connection ends.
    sleep(RECONNECT_PAUSE).await;
    denied(format!(
        "a process that leads as member {sender} has other entries than this member has committed. If it is \
         a copy, stop it. If it is the cluster's leader, replace this member: see {LOST_DATA_HELP}"
    ))
}

/// Whether the process at the sender's recorded address confirms `proof`. The request itself could come from
/// a copy of that member, which has the same member id and disk id.
async fn is_confirmed(network: &PeerNetwork, sender: u64, proof: LogClaim) -> bool {
    let Some(record) = network.peers.logged_members().remove(&sender) else { return false };
    let reply = network.peer(sender, &record).confirm(proof).await;
    reply.is_ok_and(|reply| reply.response && record.disk == Some(reply.disk))
}

/// Returns the next request, or `None` once the connection is closed, broken or idle for too long.
async fn next_request<T: DeserializeOwned>(receiver: &mut Receiver) -> Option<T> {
    loop {
        let request = match receiver.next_with_idle_timeout(IDLE_DEADLINE).await {
            Ok(None) => return None,
            // A ping.
            Ok(Some(frame)) if frame.is_empty() => continue,
            Ok(Some(frame)) => decode(&frame),
            Err(error) => Err(error),
        };
        return request.inspect_err(|error| tracing::debug!(%error, "a connection of a member ended")).ok();
    }
}

/// Simulates a partition for the fault point `raft.peer/<id>`: sends nothing until the other end has given
/// up.
async fn blackhole() -> io::Result<()> {
    sleep(STALL_DEADLINE * 2).await;
    Ok(())
}
