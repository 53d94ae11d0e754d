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

/// Flush latencies: normal, the slowest 1 %, and during a slow-disk fault.
const FLUSH_US: Range<u64> = 300..6_000;
const SLOW_FLUSH_US: Range<u64> = 50_000..300_000;
const SLOW_FLUSH_PER_MILLE: u32 = 10;
const SLOW_DISK_FLUSH_US: Range<u64> = 100_000..500_000;

/// The disk of one machine. Clones are the same disk.
#[derive(Clone)]
pub(crate) struct Disk(Arc<Mutex<Inner>>);

struct Inner {
    node: u64,
    rng: SmallRng,
    trace: Trace,
    plant: Option<Plant>,
    is_slow: bool,
    /// Latency added to every flush for the whole run.
    base_latency: Duration,
    /// What remains after a crash.
    durable: Contents,
    snapshot: Option<Snapshot>,
    /// Unflushed writes, in order.
    dirty: VecDeque<Write>,
    /// Writes that were lost in crashes.
    lost: u64,
}

/// The contents of the log.
#[derive(Clone, Default)]
struct Contents {
    vote: Option<Vote>,
    entries: BTreeMap<u64, LogEntry>,
    committed: Option<Position>,
    purged: Option<Position>,
}

#[derive(Clone)]
enum Write {
    Vote(Vote),
    Append(LogEntry),
    Truncate(u64),
    Purge(Position),
    Committed(Position),
}

impl Contents {
    fn write(&mut self, write: Write) {
        match write {
            Write::Vote(vote) => self.vote = Some(vote),
            Write::Append(entry) => drop(self.entries.insert(entry.log_id.index, entry)),
            Write::Truncate(index) => drop(self.entries.split_off(&index)),
            Write::Purge(upto) => {
                self.entries = self.entries.split_off(&(upto.index + 1));
                self.purged = self.purged.max(Some(upto));
            }
            Write::Committed(at) => self.committed = Some(at),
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
            durable: Contents::default(),
            snapshot: None,
            dirty: VecDeque::new(),
            lost: 0,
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
        let written = inner.dirty.len();
        let kept = inner.rng.random_range(0..=written);
        for write in inner.dirty.drain(..).take(kept).collect::<Vec<_>>() {
            inner.durable.write(write);
        }
        inner.lost += (written - kept) as u64;
        let node = inner.node;
        inner.trace.record(&[node, 0xd15c, kept as u64, written as u64], || {
            format!("n{node} disk: {kept} of {written} unflushed writes survived the crash")
        });
    }

    pub(crate) fn set_slow(&self, is_slow: bool) {
        self.inner().is_slow = is_slow;
    }

    pub(crate) fn is_slow(&self) -> bool {
        self.inner().is_slow
    }

    /// Returns how many writes were lost in crashes.
    pub(crate) fn lost(&self) -> u64 {
        self.inner().lost
    }

    fn inner(&self) -> MutexGuard<'_, Inner> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Inner {
    fn flush_time(&mut self) -> Duration {
        let range = if self.is_slow {
            SLOW_DISK_FLUSH_US
        } else if self.rng.random_range(0..1_000) < SLOW_FLUSH_PER_MILLE {
            SLOW_FLUSH_US
        } else {
            FLUSH_US
        };
        self.base_latency + Duration::from_micros(self.rng.random_range(range))
    }
}

/// The flushes that a node has requested.
#[derive(Default)]
struct Flushes {
    /// For each pending flush: how many writes since startup it covers, and its callback.
    waiting: Mutex<VecDeque<(u64, Flushed)>>,
    asked: Notify,
    done: AtomicU64,
}

/// The write-back loop. Each flush covers all requests made before it began (group commit).
async fn write_back(disk: Disk, flushes: Arc<Flushes>) {
    let mut written = 0;
    loop {
        let batch: Vec<_> = {
            let mut waiting = flushes.waiting.lock().unwrap_or_else(PoisonError::into_inner);
            waiting.drain(..).collect()
        };
        let Some(&(upto, _)) = batch.last() else {
            flushes.asked.notified().await;
            continue;
        };
        let time = disk.inner().flush_time();
        SimRt::sleep(time).await;
        {
            let mut inner = disk.inner();
            for _ in written..upto {
                let write = inner.dirty.pop_front().expect("a flush covers earlier writes");
                inner.durable.write(write);
            }
            written = upto;
            let node = inner.node;
            inner.trace.record(&[node, 0xf1u64, upto], || format!("n{node} disk: flushed"));
        }
        flushes.done.fetch_add(1, Ordering::Relaxed);
        for (_, done) in batch {
            done(Ok(()));
        }
    }
}

/// The log as a running node sees it, with all its writes.
struct SimLog {
    disk: Disk,
    cache: Contents,
    /// Writes since the node started.
    written: u64,
    flushes: Arc<Flushes>,
}

impl SimLog {
    fn put(&mut self, write: Write) -> io::Result<()> {
        self.cache.write(write.clone());
        self.disk.inner().dirty.push_back(write);
        self.written += 1;
        Ok(())
    }
}

impl LogDevice for SimLog {
    fn state(&self) -> DeviceState {
        self.cache.state()
    }

    fn read(&self, range: Range<u64>, bytes_max: usize) -> io::Result<Vec<LogEntry>> {
        let mut read = Vec::new();
        let mut bytes = 0_usize;
        for (_, entry) in self.cache.entries.range(range) {
            bytes += content_bytes(&entry.payload);
            if bytes > bytes_max && !read.is_empty() {
                break;
            }
            read.push(entry.clone());
        }
        Ok(read)
    }

    fn save_vote(&mut self, vote: Vote) -> io::Result<()> {
        self.put(Write::Vote(vote))
    }

    fn append(&mut self, entries: Vec<LogEntry>) -> io::Result<()> {
        for entry in entries {
            let last = self.cache.state().last;
            if last.is_some_and(|last| last.index + 1 != entry.log_id.index) {
                return Err(io::Error::other(format!("a gap in the log: {:?} after {last:?}", entry.log_id)));
            }
            self.put(Write::Append(entry))?;
        }
        Ok(())
    }

    fn truncate(&mut self, index: u64) -> io::Result<()> {
        self.put(Write::Truncate(index))
    }

    fn purge(&mut self, upto: Position) -> io::Result<()> {
        self.put(Write::Purge(upto))
    }

    fn save_committed(&mut self, committed: Position) -> io::Result<()> {
        self.put(Write::Committed(committed))
    }

    fn syncs(&self) -> u64 {
        self.flushes.done.load(Ordering::Relaxed)
    }

    fn flush(&mut self, done: Flushed) -> io::Result<()> {
        let done = if self.disk.inner().plant == Some(Plant::AcknowledgeBeforeFlush) {
            done(Ok(()));
            Box::new(|_| {})
        } else {
            done
        };
        let mut waiting = self.flushes.waiting.lock().unwrap_or_else(PoisonError::into_inner);
        waiting.push_back((self.written, done));
        self.flushes.asked.notify_one();
        Ok(())
    }
}

struct SimSnapshots(Disk);

impl SnapshotStore for SimSnapshots {
    fn save(&self, snapshot: Snapshot) -> BoxFuture<'static, io::Result<()>> {
        let disk = self.0.clone();
        Box::pin(async move {
            let time = disk.inner().flush_time();
            SimRt::sleep(time).await;
            let mut inner = disk.inner();
            let stored = inner.snapshot.as_ref().and_then(|stored| stored.meta.last_log_id);
            if stored < snapshot.meta.last_log_id {
                let node = inner.node;
                let index = snapshot.meta.last_log_id.map_or(0, |last| last.index);
                inner
                    .trace
                    .record(&[node, 0x5afe, index], || format!("n{node} disk: snapshot of index {index}"));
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
            snapshot.snapshot = plan::without_answers(&snapshot.snapshot);
        }
        Box::pin(async move { Ok(snapshot) })
    }
}
