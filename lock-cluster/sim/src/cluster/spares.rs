//! Models the handshake cost of new connections, and the pool of spare connections that real nodes keep to
//! avoid it.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};
use std::time::Duration;

use futures::future::join_all;
use lock_node::ServiceRt as _;
use lock_node::raft::Consensus;
use lock_node::raft::pace::{CALL_OVERDUE, CONNECT_DEADLINE, MEASURE_EVERY, SPARES};
use openraft::AsyncRuntime;
use openraft_rt::Select2;
use tokio::sync::Notify;

use super::Member;
use crate::network::{Flow, Kind, Network};
use crate::runtime::SimRt;
use crate::site::Endpoint;

/// The round trips of a new connection.
const HANDSHAKE: [Kind; 3] = ["tcp", "encryption", "greeting"];
/// TCP's retransmission timeout during the handshake.
const RETRANSMIT_AFTER: Duration = Duration::from_secs(1);

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Purpose {
    Call,
    Append,
}

/// An open connection. It ends when the node at its other end crashes.
pub(super) struct Connection {
    member: Weak<Member>,
    pub(super) flow: Flow,
}

impl Connection {
    pub(super) fn member(&self) -> Option<Arc<Member>> {
        self.member.upgrade().filter(|member| member.scope().is_alive())
    }
}

/// The spare connections from one node to another. Clones share them.
#[derive(Clone)]
pub(super) struct Spares {
    pub(super) network: Network,
    pub(super) path: (Endpoint, Endpoint),
    open: Arc<Mutex<Vec<(Purpose, Connection)>>>,
    added: Arc<Notify>,
}

impl Spares {
    pub(super) fn new(network: Network, path: (Endpoint, Endpoint)) -> Self {
        Self { network, path, open: Arc::default(), added: Arc::default() }
    }

    /// Takes a spare connection, or opens one. Opening continues even if the caller is cancelled.
    pub(super) async fn take(&self, purpose: Purpose) -> Option<Connection> {
        let mut opening = None;
        loop {
            let at = self.alive().iter().position(|(its, _)| *its == purpose);
            if let Some(at) = at {
                return Some(self.alive().remove(at).1);
            }
            let task = opening.get_or_insert_with(|| Box::pin(SimRt::spawn(self.clone().add(purpose))));
            if let Select2::First(added) = SimRt::select2(task, self.added.notified()).await {
                added.ok()??;
                opening = None;
            }
        }
    }

    pub(super) fn keep(&self, purpose: Purpose, connection: Connection) {
        self.alive().push((purpose, connection));
        self.added.notify_waiters();
    }

    /// Opens a new connection.
    pub(super) async fn connect(&self) -> Option<Connection> {
        let handshake = async {
            for step in HANDSHAKE {
                self.round_trip(step).await;
            }
        };
        SimRt::timeout(CONNECT_DEADLINE, handshake).await.ok()?;
        let member = Arc::downgrade(&self.network.member(self.path.1)?);
        Some(Connection { member, flow: self.network.flow(self.path) })
    }

    /// Returns a working connection for an RPC. As in a real node, a silently dead spare costs a timeout,
    /// after which all spares are discarded.
    pub(super) async fn take_for_call(&self) -> Option<Connection> {
        let spare = self.take(Purpose::Call).await?;
        if self.network.is_forgotten(spare.flow) { self.replace_silent().await } else { Some(spare) }
    }

    async fn replace_silent(&self) -> Option<Connection> {
        SimRt::sleep(CALL_OVERDUE).await;
        let connection = self.connect().await?;
        self.alive().clear();
        Some(connection)
    }

    /// Measures the round trip and refills the pool, for as long as the node runs.
    pub(super) async fn maintain(self, consensus: Consensus<SimRt>) {
        loop {
            if self.alive().iter().any(|(_, spare)| self.network.is_forgotten(spare.flow)) {
                self.replace_silent().await;
            }
            let began = SimRt::now();
            let answers = SimRt::timeout(CONNECT_DEADLINE, self.round_trip("status")).await.is_ok();
            consensus.set_round_trip(self.path.1, answers.then(|| SimRt::since(began)));
            if answers {
                let missing = [Purpose::Call, Purpose::Append].map(|purpose| {
                    let open = self.alive().iter().filter(|(its, _)| *its == purpose).count();
                    vec![purpose; SPARES.saturating_sub(open)]
                });
                join_all(missing.concat().into_iter().map(|purpose| self.clone().add(purpose))).await;
            } else {
                self.alive().clear();
            }
            SimRt::sleep(MEASURE_EVERY).await;
        }
    }

    async fn add(self, purpose: Purpose) -> Option<()> {
        self.connect().await.map(|connection| self.keep(purpose, connection))
    }

    async fn round_trip(&self, kind: Kind) {
        let call = || self.network.call(self.path, kind, |_| Box::pin(async {}));
        while SimRt::timeout(RETRANSMIT_AFTER, call()).await.is_err() {}
    }

    fn alive(&self) -> MutexGuard<'_, Vec<(Purpose, Connection)>> {
        let mut open = self.open.lock().unwrap_or_else(PoisonError::into_inner);
        open.retain(|(_, connection)| connection.member().is_some());
        open
    }
}
