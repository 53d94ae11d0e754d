//! Models the handshake cost of new connections, and the pool of spare connections that real nodes keep to
//! avoid it.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};
use std::time::Duration;

use futures::future::join_all;
use lock_node::ServiceRt as _;
use lock_node::raft::Consensus;
use lock_node::raft::limits::{CALL_OVERDUE, CONNECT_DEADLINE, MEASURE_EVERY, SPARES};
use openraft::AsyncRuntime;
use openraft_rt::Select2;
use tokio::sync::Notify;

use super::Member;
use crate::network::{Flow, MessageKind, Network, Path};
use crate::runtime::SimRt;

/// The round trips of a new connection.
const HANDSHAKE: [MessageKind; 3] = ["tcp", "encryption", "greeting"];
/// TCP's retransmission timeout during the handshake.
const RETRANSMIT_AFTER: Duration = Duration::from_secs(1);

/// What a connection is used for. Each purpose has its own spares.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Purpose {
    /// Single RPCs, such as votes.
    Call,
    /// Log replication and heartbeats.
    Append,
}

/// An open connection. It ends when the node at its other end crashes.
pub(super) struct Connection {
    member: Weak<Member>,
    pub(super) flow: Flow,
}

impl Connection {
    /// Returns the node at the other end, unless it has crashed.
    pub(super) fn member(&self) -> Option<Arc<Member>> {
        self.member.upgrade().filter(|member| member.scope().is_alive())
    }
}

struct Spare {
    purpose: Purpose,
    connection: Connection,
}

/// The spare connections from one node to another. Clones share them.
#[derive(Clone)]
pub(super) struct Spares {
    pub(super) network: Network,
    pub(super) path: Path,
    pool: Arc<Mutex<Vec<Spare>>>,
    /// Notified when a connection is put into the pool.
    added: Arc<Notify>,
}

impl Spares {
    pub(super) fn new(network: Network, path: Path) -> Self {
        Self { network, path, pool: Arc::default(), added: Arc::default() }
    }

    /// Takes a spare connection, or opens one. Opening continues even if the caller is cancelled.
    pub(super) async fn take(&self, purpose: Purpose) -> Option<Connection> {
        let mut connect_task = None;
        loop {
            let index = self.live_spares().iter().position(|spare| spare.purpose == purpose);
            if let Some(index) = index {
                return Some(self.live_spares().remove(index).connection);
            }

            // Wait for the new connection, or for any other that enters the pool first.
            let task =
                connect_task.get_or_insert_with(|| Box::pin(SimRt::spawn(self.clone().open_spare(purpose))));
            if let Select2::First(result) = SimRt::select2(task, self.added.notified()).await {
                // Give up if the task was killed, or could not connect.
                result.ok().flatten()?;
                // If another caller takes the new spare first, connect again.
                connect_task = None;
            }
        }
    }

    pub(super) fn put(&self, purpose: Purpose, connection: Connection) {
        self.live_spares().push(Spare { purpose, connection });
        self.added.notify_waiters();
    }

    /// Returns `None` if the handshake times out or the peer has crashed.
    pub(super) async fn connect(&self) -> Option<Connection> {
        let handshake = async {
            for step in HANDSHAKE {
                self.round_trip(step).await;
            }
        };
        SimRt::timeout(CONNECT_DEADLINE, handshake).await.ok()?;
        let member = Arc::downgrade(&self.network.member(self.path.to)?);
        Some(Connection { member, flow: self.network.flow(self.path) })
    }

    /// Returns a working connection for an RPC. As in a real node, a spare that the firewall has forgotten
    /// costs a timeout, after which all spares are discarded.
    pub(super) async fn take_for_call(&self) -> Option<Connection> {
        let spare = self.take(Purpose::Call).await?;
        if self.network.is_forgotten(spare.flow) { self.replace_dead_spares().await } else { Some(spare) }
    }

    /// Waits as long as it takes to notice a dead connection, then opens a new one and discards all spares.
    async fn replace_dead_spares(&self) -> Option<Connection> {
        SimRt::sleep(CALL_OVERDUE).await;
        let connection = self.connect().await?;
        self.live_spares().clear();
        Some(connection)
    }

    /// Measures the round trip and refills the pool, for as long as the node runs.
    pub(super) async fn maintain(self, consensus: Consensus<SimRt>) {
        loop {
            if self.live_spares().iter().any(|spare| self.network.is_forgotten(spare.connection.flow)) {
                self.replace_dead_spares().await;
            }

            let sent_at = SimRt::now();
            let is_reachable = SimRt::timeout(CONNECT_DEADLINE, self.round_trip("status")).await.is_ok();
            consensus.set_round_trip(self.path.to, is_reachable.then(|| SimRt::since(sent_at)));
            if is_reachable {
                self.refill().await;
            } else {
                self.live_spares().clear();
            }
            SimRt::sleep(MEASURE_EVERY).await;
        }
    }

    /// Opens connections concurrently, to have [`SPARES`] for each purpose.
    async fn refill(&self) {
        let mut handshakes = Vec::new();
        for purpose in [Purpose::Call, Purpose::Append] {
            let available = self.live_spares().iter().filter(|spare| spare.purpose == purpose).count();
            for _ in available..SPARES {
                handshakes.push(self.clone().open_spare(purpose));
            }
        }
        join_all(handshakes).await;
    }

    /// Opens a connection and puts it into the pool. Returns `None` if connecting fails.
    async fn open_spare(self, purpose: Purpose) -> Option<()> {
        self.connect().await.map(|connection| self.put(purpose, connection))
    }

    /// Exchanges one empty message with the peer, retransmitting until it responds.
    async fn round_trip(&self, kind: MessageKind) {
        let call = || self.network.call(self.path, kind, |_| Box::pin(async {}));
        while SimRt::timeout(RETRANSMIT_AFTER, call()).await.is_err() {}
    }

    /// Locks the pool, and removes the connections that a crash of the peer has ended.
    fn live_spares(&self) -> MutexGuard<'_, Vec<Spare>> {
        let mut pool = self.pool.lock().unwrap_or_else(PoisonError::into_inner);
        pool.retain(|spare| spare.connection.member().is_some());
        pool
    }
}
