//! Tests of members that are assembled from parts, on a log device whose flushes a test can hold back.

mod durability;
mod joining;

use std::io;
use std::ops::Range;
use std::path::Path;
use std::sync::{Arc, Mutex};

use tokio_util::sync::{CancellationToken, DropGuard};

use super::ids::ClusterId;
use super::log::LogStore;
use super::log::device::{DeviceState, Flushed, LogDevice};
use super::log::disk::DiskLog;
use super::snapshot::SnapshotDir;
use super::transport::{Key, PeerNetwork, PeerPort, Peers};
use super::types::{LogEntry, Position, Vote};
use super::{Consensus, Identity, StateMachine, nodes};
use crate::replica::{ClusterClock, Replica};
use crate::service::LockService;
use crate::{Member, NodeFaults, Timing};

/// The callbacks of the flushes that are held back. A test sets this to `Some` to begin holding them.
pub(crate) type HeldFlushes = Arc<Mutex<Option<Vec<Flushed>>>>;

/// A real on-disk log whose flushes a test can hold back.
struct GatedDevice {
    disk: DiskLog,
    held: HeldFlushes,
    /// Whether the next flush is for a vote, which is never held back.
    is_vote_flush: bool,
}

impl LogDevice for GatedDevice {
    fn state(&self) -> DeviceState {
        self.disk.state()
    }

    fn read(&self, range: Range<u64>, bytes_max: usize) -> io::Result<Vec<LogEntry>> {
        self.disk.read(range, bytes_max)
    }

    fn save_vote(&mut self, vote: Vote) -> io::Result<()> {
        self.is_vote_flush = true;
        self.disk.save_vote(vote)
    }

    fn append(&mut self, entries: Vec<LogEntry>) -> io::Result<()> {
        self.disk.append(entries)
    }

    fn truncate(&mut self, index: u64) -> io::Result<()> {
        self.disk.truncate(index)
    }

    fn purge(&mut self, upto: Position) -> io::Result<()> {
        self.disk.purge(upto)
    }

    fn save_committed(&mut self, committed: Position) -> io::Result<()> {
        self.disk.save_committed(committed)
    }

    fn syncs(&self) -> u64 {
        self.disk.syncs()
    }

    fn flush(&mut self, done: Flushed) -> io::Result<()> {
        let is_vote_flush = std::mem::take(&mut self.is_vote_flush);
        match self.held.lock().unwrap().as_mut() {
            Some(held) if !is_vote_flush => {
                held.push(done);
                Ok(())
            }
            _ => self.disk.flush(done),
        }
    }
}

/// Starts a cluster of one member, and bootstraps it unless `dir` already has its log.
pub(crate) async fn lone_node(dir: &Path, held: HeldFlushes) -> (Consensus<crate::Tokio>, LockService) {
    let members: Vec<Member> = vec!["1=127.0.0.1:1,127.0.0.1:2".parse().unwrap()];
    let (consensus, service) = start_member(&members, &identity(dir, 1), dir, held).await;
    if consensus.may_found().await.unwrap() {
        consensus.found(cluster_id(), &Default::default()).await.unwrap();
    }
    (consensus, service)
}

/// Returns the members 1 and 2, on free local ports.
fn two_members() -> Vec<Member> {
    let ports = testkit::free_ports(4);
    let addr = |index: usize| format!("127.0.0.1:{}", ports[index]);
    vec![
        Member { id: 1, peer_addr: addr(0), client_addr: addr(1) },
        Member { id: 2, peer_addr: addr(2), client_addr: addr(3) },
    ]
}

fn identity(dir: &Path, id: u64) -> Arc<Identity> {
    Arc::new(Identity::load_or_create(dir, id).unwrap())
}

fn cluster_id() -> ClusterId {
    ClusterId::from_u128(1)
}

/// Starts a member's Raft instance and lock service. Its peers cannot call it before [`listen`].
async fn start_member(
    members: &[Member],
    identity: &Arc<Identity>,
    dir: &Path,
    held: HeldFlushes,
) -> (Consensus<crate::Tokio>, LockService) {
    let faults = NodeFaults::new(false, &[]);
    let disk = DiskLog::open(&dir.join("log"), faults.clone()).unwrap();
    let log = LogStore::new(Box::new(GatedDevice { disk, held, is_vote_flush: false }));

    let replica = Arc::new(Replica::default());
    let clock = Arc::new(ClusterClock::default());
    let snapshots = Arc::new(SnapshotDir::open(&dir.join("snapshots")).unwrap());
    let machine = StateMachine::new(replica.clone(), clock.clone(), snapshots);
    let network = PeerNetwork::new(
        Key::new(None),
        identity.clone(),
        Arc::new(Peers::new(None)),
        faults.clone(),
        nodes(members),
    );

    let id = identity.peer_id().member;
    let snapshot_every = 1_000;
    let consensus = Consensus::start(id, members, log, machine, network, snapshot_every, Timing::default())
        .await
        .unwrap();
    let service = LockService::start(consensus.clone(), replica, clock, faults);
    (consensus, service)
}

/// Serves a member's peer port until the guard is dropped.
fn listen(member: &Member, identity: &Arc<Identity>, consensus: &Consensus<crate::Tokio>) -> DropGuard {
    let port = service_kit::server::bind(member.peer_addr.parse().unwrap()).unwrap();
    let closing = CancellationToken::new();
    let peers = Arc::new(Peers::new(None));
    let faults = NodeFaults::new(false, &[]);
    let network = PeerNetwork::new(Key::new(None), identity.clone(), peers, faults, [].into());
    tokio::spawn(PeerPort { network, consensus: consensus.clone() }.serve(port, closing.clone()));
    closing.drop_guard()
}
