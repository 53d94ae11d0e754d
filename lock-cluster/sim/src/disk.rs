//! A simulated disk, in place of the node's log folder.
//!
//! The node sees its writes at once. They are durable only after a flush, which takes time. A crash keeps a
//! random prefix of the unflushed writes. Lost flushes, torn records and bit flips are not simulated: the
//! checksums of the real log have their own tests.
//!
//! A snapshot is stored atomically, and only replaced by a newer one, as in the real store.

use std::collections::{BTreeMap, VecDeque};
use std::io;
use std::ops::Range;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use futures::future::BoxFuture;
use lock_node::raft::log::device::{DeviceState, Flushed, LogDevice};
use lock_node::raft::snapshot::SnapshotStore;
use lock_node::raft::types::{LogEntry, Position, Snapshot, Vote, content_bytes};
use openraft::AsyncRuntime;
use rand::rngs::SmallRng;
use rand::{RngExt, SeedableRng};
use tokio::sync::Notify;

use crate::plan::{self, Plant};
use crate::runtime::SimRt;
use crate::trace::Trace;

const FLUSH_US: Range<u64> = 300..6_000;
const OUTLIER_FLUSH_US: Range<u64> = 50_000..300_000;
const OUTLIERS_PER_MILLE: u32 = 10;
const SLOW_DISK_FLUSH_US: Range<u64> = 100_000..500_000;

// Arbitrary numbers that distinguish the disk's events in the trace hash.
const CRASH_TAG: u64 = 0xd15c;
const FLUSH_TAG: u64 = 0xf1;
const SNAPSHOT_TAG: u64 = 0x5afe;

/// The disk of one machine. Clones are the same disk.
#[derive(Clone)]
pub(crate) struct Disk(Arc<Mutex<Inner>>);

struct Inner {
    node: u64,
    rng: SmallRng,
    trace: Trace,
    plant: Option<Plant>,
    /// Whether a slow-disk fault is active.
    is_slow: bool,
    /// Latency added to every flush for the whole run.
    base_latency: Duration,
    /// What remains after a crash.
    durable: LogContents,
    snapshot: Option<Snapshot>,
    unflushed: VecDeque<Write>,
    writes_lost: u64,
}

#[derive(Clone, Default)]
struct LogContents {
    vote: Option<Vote>,
    entries: BTreeMap<u64, LogEntry>,
    committed: Option<Position>,
    purged: Option<Position>,
}

/// One change to the log. A crash keeps or loses it as a whole.
#[derive(Clone)]
enum Write {
    Vote(Vote),
    Append(LogEntry),
    /// Removes the entries from this index on.
    Truncate(u64),
    /// Removes the entries up to and including this position.
    Purge(Position),
    Committed(Position),
}

impl LogContents {
    fn apply(&mut self, write: Write) {
        match write {
            Write::Vote(vote) => self.vote = Some(vote),
            Write::Append(entry) => drop(self.entries.insert(entry.log_id.index, entry)),
            Write::Truncate(index) => drop(self.entries.split_off(&index)),
            Write::Purge(upto) => {
                self.entries = self.entries.split_off(&(upto.index + 1));
                self.purged = self.purged.max(Some(upto));
            }
            Write::Committed(position) => self.committed = Some(position),
        }
    }

    fn state(&self) -> DeviceState {
        let last = self.entries.last_key_value().map(|(_, entry)| entry.log_id);
        DeviceState {
            vote: self.vote,
            last: last.or(self.purged),
            committed: self.committed,
            purged: self.purged,
        }
    }
}

impl Disk {
    pub(crate) fn new(
        node: u64,
        seed: u64,
        base_latency: Duration,
        trace: Trace,
        plant: Option<Plant>,
    ) -> Self {
        Self(Arc::new(Mutex::new(Inner {
            node,
            rng: SmallRng::seed_from_u64(seed),
            trace,
            plant,
            is_slow: false,
            base_latency,
            durable: LogContents::default(),
            snapshot: None,
            unflushed: VecDeque::new(),
            writes_lost: 0,
        })))
    }

    /// Opens the log. Its write-back task runs in the calling node's scope.
    pub(crate) fn open_log(&self) -> Box<dyn LogDevice> {
        let flushes = Arc::new(Flushes::default());
        drop(SimRt::spawn(write_back(self.clone(), flushes.clone())));
        let cache = self.inner().durable.clone();
        Box::new(SimLog { disk: self.clone(), cache, written: 0, flushes })
    }

    pub(crate) fn snapshots(&self) -> Arc<dyn SnapshotStore> {
        Arc::new(SimSnapshots(self.clone()))
    }

    /// Simulates a crash: keeps a random prefix of the unflushed writes, and loses the rest.
    pub(crate) fn crash(&self) {
        let mut inner = self.inner();
        let unflushed = inner.unflushed.len();
        let kept = inner.rng.random_range(0..=unflushed);
        for write in inner.unflushed.drain(..).take(kept).collect::<Vec<_>>() {
            inner.durable.apply(write);
        }

        inner.writes_lost += (unflushed - kept) as u64;
        let node = inner.node;
        inner.trace.record(&[node, CRASH_TAG, kept as u64, unflushed as u64], || {
            format!("n{node} disk: {kept} of {unflushed} unflushed writes survived the crash")
        });
    }

    pub(crate) fn set_slow(&self, is_slow: bool) {
        self.inner().is_slow = is_slow;
    }

    pub(crate) fn is_slow(&self) -> bool {
        self.inner().is_slow
    }

    /// Returns how many writes were lost in crashes.
    pub(crate) fn writes_lost(&self) -> u64 {
        self.inner().writes_lost
    }

    fn inner(&self) -> MutexGuard<'_, Inner> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Inner {
    fn random_flush_latency(&mut self) -> Duration {
        let range = if self.is_slow {
            SLOW_DISK_FLUSH_US
        } else if self.rng.random_range(0..1_000) < OUTLIERS_PER_MILLE {
            OUTLIER_FLUSH_US
        } else {
            FLUSH_US
        };
        self.base_latency + Duration::from_micros(self.rng.random_range(range))
    }
}

/// The flushes that a node has requested.
#[derive(Default)]
struct Flushes {
    pending: Mutex<VecDeque<PendingFlush>>,
    /// Wakes the write-back loop.
    requested: Notify,
    /// How many flushes the disk has performed. One can serve several requests.
    completed: AtomicU64,
}

struct PendingFlush {
    /// How many writes since startup must be durable before the callback runs.
    covered_writes: u64,
    on_flushed: Flushed,
}

/// The write-back loop. Each flush covers all requests made before it began (group commit).
async fn write_back(disk: Disk, flushes: Arc<Flushes>) {
    let mut flushed_writes = 0;
    loop {
        let batch: Vec<PendingFlush> = {
            let mut pending = flushes.pending.lock().unwrap_or_else(PoisonError::into_inner);
            pending.drain(..).collect()
        };
        let Some(covered_writes) = batch.last().map(|flush| flush.covered_writes) else {
            flushes.requested.notified().await;
            continue;
        };

        let latency = disk.inner().random_flush_latency();
        SimRt::sleep(latency).await;
        {
            let mut inner = disk.inner();
            for _ in flushed_writes..covered_writes {
                let write = inner.unflushed.pop_front().expect("a flush covers earlier writes");
                inner.durable.apply(write);
            }
            flushed_writes = covered_writes;
            let node = inner.node;
            inner.trace.record(&[node, FLUSH_TAG, covered_writes], || format!("n{node} disk: flushed"));
        }

        flushes.completed.fetch_add(1, Ordering::Relaxed);
        for PendingFlush { on_flushed, .. } in batch {
            on_flushed(Ok(()));
        }
    }
}

/// The log as a running node sees it, with all its writes.
struct SimLog {
    disk: Disk,
    cache: LogContents,
    /// Writes since the node started.
    written: u64,
    flushes: Arc<Flushes>,
}

impl SimLog {
    /// Makes a write visible to the node, but not yet durable.
    fn buffer_write(&mut self, write: Write) -> io::Result<()> {
        self.cache.apply(write.clone());
        self.disk.inner().unflushed.push_back(write);
        self.written += 1;
        Ok(())
    }
}

impl LogDevice for SimLog {
    fn state(&self) -> DeviceState {
        self.cache.state()
    }

    fn read(&self, range: Range<u64>, bytes_max: usize) -> io::Result<Vec<LogEntry>> {
        let mut entries = Vec::new();
        let mut bytes = 0_usize;
        for (_, entry) in self.cache.entries.range(range) {
            bytes += content_bytes(&entry.payload);
            // The first entry is returned even if it exceeds the limit.
            if bytes > bytes_max && !entries.is_empty() {
                break;
            }
            entries.push(entry.clone());
        }
        Ok(entries)
    }

    fn save_vote(&mut self, vote: Vote) -> io::Result<()> {
        self.buffer_write(Write::Vote(vote))
    }

    fn append(&mut self, entries: Vec<LogEntry>) -> io::Result<()> {
        for entry in entries {
            let last = self.cache.state().last;
            if last.is_some_and(|last| last.index + 1 != entry.log_id.index) {
                return Err(io::Error::other(format!("a gap in the log: {:?} after {last:?}", entry.log_id)));
            }
            self.buffer_write(Write::Append(entry))?;
        }
        Ok(())
    }

    fn truncate(&mut self, index: u64) -> io::Result<()> {
        self.buffer_write(Write::Truncate(index))
    }

    fn purge(&mut self, upto: Position) -> io::Result<()> {
        self.buffer_write(Write::Purge(upto))
    }

    fn save_committed(&mut self, committed: Position) -> io::Result<()> {
        self.buffer_write(Write::Committed(committed))
    }

    fn syncs(&self) -> u64 {
        self.flushes.completed.load(Ordering::Relaxed)
    }

    fn flush(&mut self, on_flushed: Flushed) -> io::Result<()> {
        // The planted bug reports success now. The flush still happens later.
        let on_flushed = if self.disk.inner().plant == Some(Plant::AcknowledgeBeforeFlush) {
            on_flushed(Ok(()));
            Box::new(|_| {})
        } else {
            on_flushed
        };

        let mut pending = self.flushes.pending.lock().unwrap_or_else(PoisonError::into_inner);
        pending.push_back(PendingFlush { covered_writes: self.written, on_flushed });
        self.flushes.requested.notify_one();
        Ok(())
    }
}

/// The node's snapshot store. Saving a snapshot takes as long as a flush.
struct SimSnapshots(Disk);

impl SnapshotStore for SimSnapshots {
    fn save(&self, snapshot: Snapshot) -> BoxFuture<'static, io::Result<()>> {
        let disk = self.0.clone();
        Box::pin(async move {
            let latency = disk.inner().random_flush_latency();
            SimRt::sleep(latency).await;
            let mut inner = disk.inner();
            let stored = inner.snapshot.as_ref().and_then(|stored| stored.meta.last_log_id);
            if stored < snapshot.meta.last_log_id {
                let node = inner.node;
                let index = snapshot.meta.last_log_id.map_or(0, |last| last.index);
                inner.trace.record(&[node, SNAPSHOT_TAG, index], || {
                    format!("n{node} disk: snapshot of index {index}")
                });
                inner.snapshot = Some(snapshot);
            }
            Ok(())
        })
    }

    fn load(&self) -> BoxFuture<'static, io::Result<Option<Snapshot>>> {
        let inner = self.0.inner();
        let mut snapshot = inner.snapshot.clone();
        if inner.plant == Some(Plant::ForgetAnswersInSnapshots)
            && let Some(snapshot) = &mut snapshot
        {
            snapshot.snapshot = plan::without_responses(&snapshot.snapshot);
        }
        Box::pin(async move { Ok(snapshot) })
    }
}
