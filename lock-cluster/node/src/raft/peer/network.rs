//! Opens connections to the other members, and keeps those that are not in use.
//!
//! A new connection takes three round trips: TCP, the encryption and the greeting. An election must
//! not wait for that, so `standby.rs` opens *spare* connections beforehand. A connection whose
//! caller has stopped waiting is completed all the same, and becomes a spare for the next try.

use std::collections::BTreeMap;
use std::io;
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};

use futures::FutureExt as _;
use futures::future::select_ok;
use tokio::net::TcpStream;
use tokio::sync::{Notify, oneshot};
use tokio::time::{Instant, sleep, timeout};

use super::super::identity::Identity;
use super::super::ids::DiskId;
use super::super::moved::Moved;
use super::super::types::PeerNode;
use super::channel::{Channel, Key};
use super::failure::silent_for;
use super::hello::{Hello, Purpose, has_lost_its_disk, introduce};
use super::pace::{CONNECT_DEADLINE, RECONNECT_PAUSE, SIGN_OF_LIFE};
use super::peers::Peers;
use crate::config::{Addresses, is_unspecified};
use crate::faults::NodeFaults;
use crate::timing::Timing;

/// Spares for one member and one purpose. Further ones are closed.
const SPARES_MAX: usize = 4;

/// What a node needs to reach the other members. Clones share the spares.
#[derive(Clone)]
pub(crate) struct PeerNetwork {
    key: Key,
    pub(super) identity: Arc<Identity>,
    pub(super) peers: Arc<Peers>,
    pub(super) faults: NodeFaults,
    pub(super) timing: Timing,
    /// The members from this node's configuration.
    configured: Arc<BTreeMap<u64, PeerNode>>,
    addresses: Addresses,
    /// Set when the log was read, which needs the network first.
    moved: Arc<OnceLock<Moved>>,
    spares: Arc<Mutex<Vec<Connection>>>,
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
        Self {
            key,
            identity,
            peers,
            faults,
            timing: Timing::default(),
            configured: Arc::new(configured),
            addresses: Addresses::Logged,
            moved: Arc::default(),
            spares: Arc::default(),
            spare_added: Arc::default(),
        }
    }

    /// Sets at which addresses the members are called, and how long they may take.
    pub(crate) fn with(self, addresses: Addresses, timing: Timing) -> Self {
        Self { addresses, timing, ..self }
    }

    /// Stops calling the members at their addresses in the log, if all of them have moved.
    ///
    /// # Errors
    /// Those of [`Moved::of`].
    pub(crate) fn note_move(&self, logged: BTreeMap<u64, PeerNode>) -> anyhow::Result<()> {
        if self.addresses == Addresses::Logged {
            let moved = Moved::of(self.identity.peer_id().member, logged, &self.configured)?;
            self.moved.get_or_init(|| moved);
        }
        Ok(())
    }

    /// See [`Moved::renew`].
    pub(super) fn after_move(&self, id: u64, logged: &PeerNode) -> Option<PeerNode> {
        self.moved.get()?.renew(id, logged)
    }

    pub(super) fn peer(&self, id: u64, node: &PeerNode) -> Peer {
        let mut node = self.after_move(id, node).unwrap_or_else(|| node.clone());
        if (self.addresses == Addresses::Configured || is_unspecified(&node.peer_addr))
            && let Some(configured) = self.configured.get(&id)
        {
            node.peer_addr.clone_from(&configured.peer_addr);
        }
        Peer { network: self.clone(), id, node }
    }

    /// Closes the spares whose greeting meets the condition.
    pub(super) fn close_spares(&self, condition: impl Fn(&Hello) -> bool) {
        self.spares().retain(|spare| !condition(&spare.hello));
    }

    fn spares(&self) -> MutexGuard<'_, Vec<Connection>> {
        self.spares.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// A connection after the greeting, without a request in progress.
pub(super) struct Connection {
    pub(super) channel: Channel,
    /// The disk that the member has shown.
    pub(super) disk: DiskId,
    hello: Hello,
    peer_addr: String,
    used_at: Instant,
}

/// Another member, as the target of connections.
#[derive(Clone)]
pub(super) struct Peer {
    pub(super) network: PeerNetwork,
    pub(super) id: u64,
    /// What the log said of the member when this was made.
    pub(super) node: PeerNode,
}

impl Peer {
    /// Returns a spare or a new connection, whichever is there first.
    pub(super) async fn connection(&self, purpose: Purpose) -> io::Result<Connection> {
        let mut opening = None;
        loop {
            let spare_added = self.network.spare_added.notified();
            if let Some(spare) = self.take_spare(purpose) {
                return Ok(spare);
            }
            tokio::select! {
                biased;
                opened = opening.get_or_insert_with(|| self.open_in_background(purpose)) => {
                    return opened.map_err(io::Error::other)?;
                }
                () = spare_added => {}
            }
        }
    }

    /// Keeps a connection as a spare.
    pub(super) fn keep(&self, connection: Connection) {
        if self.count_spares(connection.hello.purpose) < SPARES_MAX {
            self.network.spares().push(Connection { used_at: Instant::now(), ..connection });
            self.network.spare_added.notify_waiters();
        }
    }

    pub(super) fn count_spares(&self, purpose: Purpose) -> usize {
        self.checked_spares().iter().filter(|spare| self.is_for(spare, purpose)).count()
    }

    pub(super) fn close_spares(&self) {
        self.network.close_spares(|hello| hello.to == self.id);
    }

    /// Sends an empty frame over each spare that the member would soon close as idle.
    pub(super) fn send_signs_of_life(&self) {
        self.network.spares().retain_mut(|Connection { channel, hello, used_at, .. }| {
            if hello.to != self.id || used_at.elapsed() < SIGN_OF_LIFE {
                return true;
            }
            *used_at = Instant::now();
            // A healthy idle connection has room for it at once.
            channel.sender.put_raw(&[]).is_ok()
                && matches!(channel.sender.write_all().now_or_never(), Some(Ok(())))
        });
    }

    fn take_spare(&self, purpose: Purpose) -> Option<Connection> {
        let mut spares = self.checked_spares();
        let newest = spares.iter().rposition(|spare| self.is_for(spare, purpose))?;
        Some(spares.remove(newest))
    }

    fn is_for(&self, spare: &Connection, purpose: Purpose) -> bool {
        (spare.hello.to, spare.hello.purpose) == (self.id, purpose)
    }

    /// Returns all spares, after closing those to this member that have ended or are outdated: this
    /// node may have joined a cluster since the greeting, or the member may have been replaced.
    fn checked_spares(&self) -> MutexGuard<'_, Vec<Connection>> {
        let (me, disk) = (self.network.identity.peer_id(), self.recorded_disk());
        let mut spares = self.network.spares();
        spares.retain_mut(|spare| {
            let is_same_member =
                spare.peer_addr == self.node.peer_addr && disk.is_none_or(|disk| disk == spare.disk);
            spare.hello.to != self.id || (spare.hello.from == me && is_same_member && spare.channel.is_idle())
        });
        spares
    }

    fn recorded_disk(&self) -> Option<DiskId> {
        self.network.peers.recorded(self.id).0.or(self.node.disk)
    }

    /// The task ends by itself, within the deadline of [`Peer::open`].
    fn open_in_background(&self, purpose: Purpose) -> oneshot::Receiver<io::Result<Connection>> {
        let (peer, (caller, opened)) = (self.clone(), oneshot::channel());
        tokio::spawn(async move {
            if let Err(Ok(late)) = caller.send(peer.open(purpose).await) {
                peer.keep(late);
            }
        });
        opened
    }

    /// Opens a new connection.
    pub(super) async fn open(&self, purpose: Purpose) -> io::Result<Connection> {
        let opened = self.unless_silent(self.open_at_any_address(purpose)).await?;
        match &opened {
            Ok(_) => self.network.peers.problems.end(self.id),
            Err(error) if has_lost_its_disk(error) => self.network.peers.expel(error.to_string()),
            Err(_) => {}
        }
        opened
    }

    /// Waits much longer than the setting allows, so that the time of a slow member can be reported.
    pub(super) async fn unless_silent<T>(&self, answer: impl Future<Output = T>) -> io::Result<T> {
        let deadline = self.network.timing.scale(CONNECT_DEADLINE);
        timeout(deadline, answer).await.map_err(|_| silent_for(deadline))
    }

    /// Logs why a connection that was needed has failed, unless that is known.
    pub(super) fn report(&self, error: &io::Error) {
        if !has_lost_its_disk(error) && self.network.peers.problems.is_news(self.id, error) {
            tracing::warn!(peer.id = self.id, peer.addr = %self.node.peer_addr, %error, "cannot connect to a member");
        }
    }

    /// Connects to the address in the log. The member may have moved, so the configured address is
    /// tried, too; but only if the log records a disk. Without that record, a removed member that still runs at the
    /// configured address could be mistaken for this one.
    async fn open_at_any_address(&self, purpose: Purpose) -> io::Result<Connection> {
        let logged = self.open_at(&self.node.peer_addr, purpose);
        let configured = self.network.configured.get(&self.id).map(|node| &node.peer_addr);
        let Some(configured) =
            configured.filter(|addr| self.node.disk.is_some() && **addr != self.node.peer_addr)
        else {
            return logged.await;
        };
        let moved = async {
            sleep(RECONNECT_PAUSE).await;
            self.open_at(configured, purpose).await
        };
        Ok(select_ok([logged.boxed(), moved.boxed()]).await?.0)
    }

    async fn open_at(&self, addr: &str, purpose: Purpose) -> io::Result<Connection> {
        let PeerNetwork { key, identity, peers, faults, .. } = &self.network;
        let stream = TcpStream::connect(addr).await?;
        stream.set_nodelay(true)?;
        let mut channel = Channel::open(stream, key, faults).await?;
        let (_, membership) = peers.recorded(self.id);
        let hello = Hello { from: identity.peer_id(), to: self.id, purpose, membership };
        let disk = introduce(&mut channel, &hello, self.recorded_disk(), peers).await?;
        Ok(Connection {
            channel,
            disk,
            hello,
            peer_addr: self.node.peer_addr.clone(),
            used_at: Instant::now(),
        })
    }
}
