//! The device that a log is written to: a directory, or the simulation's model of a disk.
//!
//! Writes are visible to readers at once, and become durable in order, some time later; `flush` reports when.
//! A crash may lose any suffix of the unflushed writes.

use std::io;
use std::ops::Range;

use crate::raft::types::{LogEntry, Position, Vote};

/// A log's metadata: the vote and three positions.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct DeviceState {
    /// The last vote saved.
    pub vote: Option<Vote>,
    /// The last entry, or the last purged one if there is none.
    pub last: Option<Position>,
    /// The last entry that is known to be committed. It may be outdated.
    pub committed: Option<Position>,
    /// The last entry that was removed because a snapshot contains it.
    pub purged: Option<Position>,
}

/// A flush callback. It is called once all earlier writes are durable, or with the error that prevents it.
pub type Flushed = Box<dyn FnOnce(io::Result<()>) + Send>;

/// Stores a log. Calls come one at a time, and must not wait for the disk.
pub trait LogDevice: Send + 'static {
    /// The state, including writes that are not durable yet.
    fn state(&self) -> DeviceState;

    /// Reads the existing entries in `range`, up to a total of `bytes_max`. The first entry is returned even
    /// if it is larger.
    fn read(&self, range: Range<u64>, bytes_max: usize) -> io::Result<Vec<LogEntry>>;

    /// Queues a vote.
    fn save_vote(&mut self, vote: Vote) -> io::Result<()>;

    /// Queues entries that follow the last one.
    fn append(&mut self, entries: Vec<LogEntry>) -> io::Result<()>;

    /// Queues the removal of the entry at `index` and of all later ones.
    fn truncate(&mut self, index: u64) -> io::Result<()>;

    /// Queues the removal of all entries up to `upto`, which may lie beyond the last.
    fn purge(&mut self, upto: Position) -> io::Result<()>;

    /// Queues the last committed position.
    fn save_committed(&mut self, committed: Position) -> io::Result<()>;

    /// How many times fdatasync was called. One call may serve several flushes.
    fn syncs(&self) -> u64;

    /// Makes everything that was queued durable. `done` is called in the order of the flushes.
    fn flush(&mut self, done: Flushed) -> io::Result<()>;
}
