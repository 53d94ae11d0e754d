//! The connection pool: opens connections to the other members, and keeps idle ones as *spares*.
//!
//! A new connection takes three round trips: TCP, encryption and the handshake. An election should not wait
//! for these, so `prober.rs` opens spares in advance. If a caller stops waiting for a connection, it is still
//! completed, and becomes a spare.

use std::collections::BTreeMap;
use std::io;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use futures::FutureExt as _;
use futures::future::select_ok;
use tokio::net::TcpStream;
use tokio::sync::{Notify, oneshot};
use tokio::time::{Instant, sleep, timeout};

use super::channel::{Channel, Key};
use super::errors::no_response;
use super::handshake::{
    HandshakeRequest, Purpose, Rejection, initiate, is_lost_disk_rejection, rejection_in,
};
use super::limits::{CONNECT_DEADLINE, IDLE_PING_INTERVAL, RECONNECT_PAUSE};
use super::peers::Peers;
use crate::cluster_log::log_cluster;
use crate::config::Addresses;
use crate::faults::NodeFaults;
use crate::raft::address_book::AddressBook;
use crate::raft::ids::DiskId;
use crate::raft::integrity::recovery::UnusableData;
use crate::raft::storage::identity::Identity;
use crate::raft::types::PeerNode;
use crate::timing::Timing;

/// The most spares per peer and purpose. Any further ones are closed.
const SPARES_MAX: usize = 4;

/// The error for a peer that has no address that may be dialed: see `address_book.rs`.
const NOT_LISTED_ERROR: &str = "it is missing from --member, and all addresses in that list are new. So this \
    may be a copy of a cluster, which must not call the address in its log. Add the member to --member; in a \
    copy, do not give it the address of its original";

/// What a member needs to reach its peers. Clones share the pool.
#[derive(Clone)]
pub(crate) struct PeerNetwork {
    pub(super) key: Key,
    pub(super) identity: Arc<Identity>,
    pub(super) peers: Arc<Peers>,
    pub(super) faults: NodeFaults,
    pub(super) timing: Timing,
    addresses: Arc<AddressBook>,
    spares: Arc<Mutex<Vec<Connection>>>,
    /// Wakes the callers that are waiting for a connection.
    spare_added: Arc<Notify>,
}

impl PeerNetwork {
    pub(crate) fn new(
        key: Key,
        identity: Arc<Identity>,
        peers: Arc<Peers>,
        faults: NodeFaults,
        configured: BTreeMap<u64, PeerNode>,
    ) -> Self {
        let addresses = AddressBook::new(identity.peer_id().member, Addresses::Logged, configured);
        Self {
            key,
            identity,
            peers,
            faults,
            timing: Timing::default(),
            addresses: Arc::new(addresses),
            spares: Arc::default(),
            spare_added: Arc::default(),
        }
    }

    pub(crate) fn with_addresses(self, addresses: Arc<AddressBook>) -> Self {
        Self { addresses, ..self }
    }

    pub(crate) fn with_timing(self, timing: Timing) -> Self {
        Self { timing, ..self }
    }

    pub(super) fn peer(&self, id: u64, node: &PeerNode) -> Peer {
        Peer { network: self.clone(), id, node: node.clone() }
    }

    /// Whether the peer responds as a member of another cluster.
    pub(in crate::raft) async fn is_in_other_cluster(&self, id: u64, node: &PeerNode) -> bool {
        let error = self.peer(id, node).open(Purpose::Rpc).await.err();
        matches!(error.as_ref().and_then(rejection_in), Some(Rejection::OtherCluster { .. }))
    }

    pub(super) fn close_spares(&self, condition: impl Fn(&HandshakeRequest) -> bool) {
        self.spares().retain(|spare| !condition(&spare.handshake));
    }

    fn spares(&self) -> MutexGuard<'_, Vec<Connection>> {
        self.spares.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// A connection that has completed its handshake.
pub(super) struct Connection {
    pub(super) channel: Channel,
    /// The peer's disk id.
    pub(super) disk: DiskId,
    handshake: HandshakeRequest,
    /// The address in the peer's record at the time, which may differ from the one dialed.
    peer_addr: String,
    used_at: Instant,
}

/// Another member, as the target of connections.
#[derive(Clone)]
pub(super) struct Peer {
    pub(super) network: PeerNetwork,
    pub(super) id: u64,
    /// The member's record in the log when this value was created.
    pub(super) node: PeerNode,
}

impl Peer {
    /// Returns a spare or a new connection, whichever is available first.
    pub(super) async fn connection(&self, purpose: Purpose) -> io::Result<Connection> {
        let mut opening = None;
        loop {
            // Subscribe before checking, so that a spare that is added in between is not missed.
            let spare_added = self.network.spare_added.notified();
            if let Some(spare) = self.take_spare(purpose) {
                return Ok(spare);
            }
            tokio::select! {
                biased;
                result = opening.get_or_insert_with(|| self.open_in_background(purpose)) => {
                    return result.map_err(io::Error::other)?;
                }
                () = spare_added => {}
            }
        }
    }

    /// Keeps a connection as a spare, or closes it if there are [`SPARES_MAX`] already.
    pub(super) fn keep(&self, connection: Connection) {
        if self.count_spares(connection.handshake.purpose) < SPARES_MAX {
            self.network.spares().push(Connection { used_at: Instant::now(), ..connection });
            self.network.spare_added.notify_waiters();
        }
    }

    pub(super) fn count_spares(&self, purpose: Purpose) -> usize {
        self.prune_spares().iter().filter(|spare| self.is_for(spare, purpose)).count()
    }

    pub(super) fn close_spares(&self) {
        self.network.close_spares(|handshake| handshake.to == self.id);
    }

    /// Pings each spare that the peer would soon close as idle.
    pub(super) fn send_pings(&self) {
        self.network.spares().retain_mut(|Connection { channel, handshake, used_at, .. }| {
            if handshake.to != self.id || used_at.elapsed() < IDLE_PING_INTERVAL {
                return true;
            }
            *used_at = Instant::now();
            // On a healthy idle connection, the write completes immediately.
            channel.sender.put_ping().is_ok()
                && matches!(channel.sender.write_all().now_or_never(), Some(Ok(())))
        });
    }

    fn take_spare(&self, purpose: Purpose) -> Option<Connection> {
        let mut spares = self.prune_spares();
        let newest = spares.iter().rposition(|spare| self.is_for(spare, purpose))?;
        Some(spares.remove(newest))
    }

    fn is_for(&self, spare: &Connection, purpose: Purpose) -> bool {
        spare.handshake.to == self.id && spare.handshake.purpose == purpose
    }

    /// Closes this peer's broken or stale spares, and returns the locked pool. A spare is stale if this
    /// member has joined a cluster since its handshake, or the peer has been replaced.
    fn prune_spares(&self) -> MutexGuard<'_, Vec<Connection>> {
        let me = self.network.identity.peer_id();
        let disk = self.recorded_disk();
        let mut spares = self.network.spares();
        spares.retain_mut(|spare| {
            if spare.handshake.to != self.id {
                return true;
            }
            let is_same_member =
                spare.peer_addr == self.node.peer_addr && disk.is_none_or(|disk| disk == spare.disk);
            spare.handshake.from == me && is_same_member && spare.channel.is_idle()
        });
        spares
    }

    /// The disk id that the peer must present, if it is known.
    fn recorded_disk(&self) -> Option<DiskId> {
        self.network.peers.recorded_disk(self.id).or(self.node.disk)
    }

    /// Opens a connection in a detached task, which ends within the deadline of [`Peer::open`].
    fn open_in_background(&self, purpose: Purpose) -> oneshot::Receiver<io::Result<Connection>> {
        let peer = self.clone();
        let (result_tx, result_rx) = oneshot::channel();
        tokio::spawn(async move {
            let result = peer.open(purpose).await;
            // If the caller has stopped waiting, `send` gives the result back.
            if let Err(Ok(unclaimed)) = result_tx.send(result) {
                peer.keep(unclaimed);
            }
        });
        result_rx
    }

    /// Opens a new connection. Halts this member if the peer rejects it for having lost its disk.
    pub(super) async fn open(&self, purpose: Purpose) -> io::Result<Connection> {
        let result = self.with_deadline(self.open_at_any_address(purpose)).await.flatten();
        match &result {
            Ok(_) => {}
            Err(error) if is_lost_disk_rejection(error) => {
                self.network.peers.halt(UnusableData::Lost(error.to_string()))
            }
            Err(_) => self.network.addresses.forget(self.id),
        }
        result
    }

    /// Applies a deadline far above the configured round trip, so that a slow peer's latency can still be
    /// measured.
    pub(super) async fn with_deadline<T>(&self, response: impl Future<Output = T>) -> io::Result<T> {
        let deadline = self.network.timing.scale(CONNECT_DEADLINE);
        timeout(deadline, response).await.map_err(|_| no_response(deadline))
    }

    /// Logs that the peer is unreachable, unless this outage and its cause are known.
    pub(super) fn log_unreachable(&self, error: &io::Error) {
        if !is_lost_disk_rejection(error) && self.network.peers.outages.note_failure(self.id, error) {
            let me = self.network.identity.peer_id().member;
            let id = self.id;
            let addr = self.addresses().join(" or ");
            // A timeout's advice is about latency, and would mislead here.
            let is_injected = error.kind() == io::ErrorKind::TimedOut && self.is_partitioned();
            let error =
                if is_injected { "an injected network partition".to_owned() } else { error.to_string() };
            log_cluster!(WARN, me, peer.id = id, peer.addr = addr, %error, "member {id} is unreachable");
        }
    }

    /// Whether an injected fault partitions this member or the peer.
    pub(super) fn is_partitioned(&self) -> bool {
        let me = self.network.identity.peer_id().member;
        [me, self.id].into_iter().any(|member| self.network.faults.is_partitioned(member))
    }

    /// Returns the addresses to dial. The log may have changed since `self` was created.
    fn addresses(&self) -> Vec<String> {
        let log = self.network.peers.logged_members();
        let record = log.get(&self.id).unwrap_or(&self.node);
        self.network.addresses.to_dial(self.id, record, &log)
    }

    /// Dials the peer. If it has two addresses, the first gets a head start, and the first success wins.
    async fn open_at_any_address(&self, purpose: Purpose) -> io::Result<Connection> {
        match self.addresses().as_slice() {
            [] => Err(io::Error::other(NOT_LISTED_ERROR)),
            [only] => self.open_at(only, purpose).await,
            [first, second, ..] => {
                let first_attempt = self.open_at(first, purpose);
                let second_attempt = async {
                    sleep(RECONNECT_PAUSE).await;
                    self.open_at(second, purpose).await
                };
                let (connection, _) = select_ok([first_attempt.boxed(), second_attempt.boxed()]).await?;
                Ok(connection)
            }
        }
    }

    async fn open_at(&self, addr: &str, purpose: Purpose) -> io::Result<Connection> {
        let PeerNetwork { key, identity, peers, faults, .. } = &self.network;
        let stream = TcpStream::connect(addr).await?;
        stream.set_nodelay(true)?;
        let mut channel = Channel::open(stream, key, faults).await?;

        let membership = peers.membership_position();
        let handshake = HandshakeRequest { from: identity.peer_id(), to: self.id, purpose, membership };
        let disk = initiate(&mut channel, &handshake, addr, self.recorded_disk(), peers).await?;
        Ok(Connection {
            channel,
            disk,
            handshake,
            peer_addr: self.node.peer_addr.clone(),
            used_at: Instant::now(),
        })
    }
}
