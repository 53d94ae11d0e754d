//! The write-ahead log: implements openraft's `RaftLogStorage` on a [`LogDevice`].
//!
//! openraft requires three properties:
//!
//! 1. An entry is readable when `append` returns, but is reported as flushed only after its fsync, in log
//!    order. Until then, this member does not count towards the entry's quorum.
//! 2. A vote is durable before `save_vote` returns. A member that forgot its vote could vote twice, which
//!    would allow two leaders in one term.
//! 3. The log has no gaps.
//!
//! `disk` is the real device, on which concurrent flushes share one fsync (group commit).

pub mod device;
pub(crate) mod disk;
pub(super) mod format_2;
mod group_commit;
#[cfg(test)]
mod tests;

use std::fmt::Debug;
use std::io;
use std::marker::PhantomData;
use std::ops::{Bound, Range, RangeBounds};
use std::sync::{Arc, Mutex, PoisonError};

use openraft::OptionalSend;
use openraft::async_runtime::{Oneshot, OneshotSender};
use openraft::storage::{IOFlushed, LogState, RaftLogReader, RaftLogStorage};

use self::device::{DeviceState, LogDevice};
use crate::raft::types::{Cfg, LogEntry, Position, Vote};
use crate::runtime::ServiceRt;

/// The size limit for the entries in one request to a follower. Even one more entry of maximum size still
/// fits into a frame.
const READ_BYTES_MAX: usize = 1 << 20;

/// The log of one member. Clones share it.
pub struct LogStore<R> {
    /// `None` after [`LogStore::close`].
    device: Arc<Mutex<Option<Box<dyn LogDevice>>>>,
    runtime: PhantomData<fn() -> R>,
}

impl<R> Clone for LogStore<R> {
    fn clone(&self) -> Self {
        Self { device: self.device.clone(), runtime: PhantomData }
    }
}

impl<R: ServiceRt> LogStore<R> {
    /// Creates a log on `device`.
    pub fn new(device: Box<dyn LogDevice>) -> Self {
        Self { device: Arc::new(Mutex::new(Some(device))), runtime: PhantomData }
    }

    /// Closes the device for all clones, so that the directory can be opened again.
    pub fn close(&self) {
        drop(self.device.lock().unwrap_or_else(PoisonError::into_inner).take());
    }

    /// Returns the state, including writes that are not durable yet. Fails once the log is closed.
    pub(crate) fn state(&self) -> io::Result<DeviceState> {
        self.with_device(|device| Ok(device.state()))
    }

    /// How many times this log has called fdatasync; 0 once it is closed.
    pub(crate) fn syncs(&self) -> u64 {
        self.with_device(|device| Ok(device.syncs())).unwrap_or_default()
    }

    /// Runs `operation` with the device locked. Fails once the log is closed.
    fn with_device<T>(&self, operation: impl FnOnce(&mut dyn LogDevice) -> io::Result<T>) -> io::Result<T> {
        let mut device = self.device.lock().unwrap_or_else(PoisonError::into_inner);
        match device.as_mut() {
            Some(device) => operation(device.as_mut()),
            None => Err(io::Error::new(io::ErrorKind::BrokenPipe, "the log is closed")),
        }
    }

    /// Queues a write and waits until it is durable.
    async fn write_durably(
        &self,
        write: impl FnOnce(&mut dyn LogDevice) -> io::Result<()>,
    ) -> io::Result<()> {
        let (flushed_tx, flushed_rx) = R::Oneshot::channel();
        self.with_device(|device| {
            write(device)?;
            device.flush(Box::new(move |result| {
                // The caller may have stopped waiting.
                let _ = flushed_tx.send(result);
            }))
        })?;

        flushed_rx.await.unwrap_or_else(|_| {
            Err(io::Error::new(io::ErrorKind::BrokenPipe, "the log was closed before the write was durable"))
        })
    }

    /// Reads the entries in `range`, up to a total of `bytes_max`. The first is returned even if it is
    /// larger.
    pub(in crate::raft) fn entries(&self, range: Range<u64>, bytes_max: usize) -> io::Result<Vec<LogEntry>> {
        self.with_device(|device| device.read(range, bytes_max))
    }
}

impl<R: ServiceRt> RaftLogReader<Cfg<R>> for LogStore<R> {
    async fn try_get_log_entries<RB>(&mut self, range: RB) -> io::Result<Vec<LogEntry>>
    where
        RB: RangeBounds<u64> + Clone + Debug + OptionalSend,
    {
        self.entries(half_open(&range), usize::MAX)
    }

    async fn limited_get_log_entries(&mut self, start: u64, end: u64) -> io::Result<Vec<LogEntry>> {
        self.entries(start..end, READ_BYTES_MAX)
    }

    async fn read_vote(&mut self) -> io::Result<Option<Vote>> {
        Ok(self.state()?.vote)
    }
}

impl<R: ServiceRt> RaftLogStorage<Cfg<R>> for LogStore<R> {
    type LogReader = Self;

    async fn get_log_state(&mut self) -> io::Result<LogState<Cfg<R>>> {
        let DeviceState { last, purged, .. } = self.state()?;
        Ok(LogState { last_purged_log_id: purged, last_log_id: last })
    }

    async fn get_log_reader(&mut self) -> Self {
        self.clone()
    }

    async fn save_vote(&mut self, vote: &Vote) -> io::Result<()> {
        self.write_durably(|device| device.save_vote(*vote)).await
    }

    async fn save_committed(&mut self, committed: Option<Position>) -> io::Result<()> {
        self.with_device(|device| {
            // Save a commit index only if the log has that entry, and never move it backwards.
            let state = device.state();
            let is_in_log = state.last >= committed;
            let is_higher = state.committed < committed;
            match committed {
                Some(committed) if is_in_log && is_higher => device.save_committed(committed),
                _ => Ok(()),
            }
        })
    }

    async fn read_committed(&mut self) -> io::Result<Option<Position>> {
        Ok(self.state()?.committed)
    }

    async fn append<I>(&mut self, entries: I, callback: IOFlushed<Cfg<R>>) -> io::Result<()>
    where
        I: IntoIterator<Item = LogEntry> + OptionalSend,
        I::IntoIter: OptionalSend,
    {
        let entries = entries.into_iter().collect();
        self.with_device(|device| {
            device.append(entries)?;
            device.flush(Box::new(move |result| callback.io_completed(result)))
        })
    }

    async fn truncate_after(&mut self, last: Option<Position>) -> io::Result<()> {
        let first_removed = last.map_or(0, |last| last.index + 1);
        self.write_durably(|device| device.truncate(first_removed)).await
    }

    async fn purge(&mut self, upto: Position) -> io::Result<()> {
        // The flush deletes whole files. It is not awaited, because the next snapshot repeats a lost purge.
        self.with_device(|device| {
            device.purge(upto)?;
            device.flush(Box::new(|_| {}))
        })
    }
}

/// Converts any bounds to `start..end`. Reversed bounds give an empty range.
fn half_open(range: &impl RangeBounds<u64>) -> Range<u64> {
    let start = match range.start_bound() {
        Bound::Included(index) => *index,
        Bound::Excluded(index) => index.saturating_add(1),
        Bound::Unbounded => 0,
    };
    let end = match range.end_bound() {
        Bound::Included(index) => index.saturating_add(1),
        Bound::Excluded(index) => *index,
        Bound::Unbounded => u64::MAX,
    };
    start..end.max(start)
}
