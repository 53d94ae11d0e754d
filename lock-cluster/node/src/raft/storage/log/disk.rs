//! The on-disk log, built on the `raft-log` crate: a segmented write-ahead log with one writer thread.
//!
//! Its settings, and why:
//!
//! * `flush_batch_wait` is zero. The default waits a millisecond for more entries before each fsync, and the
//!   batcher has waited already. Flushes still share an fsync if the disk is busy (`group_commit.rs`).
//! * The files (4 MiB) and the cache are small. The crate removes purged entries by whole files, and keeps
//!   the entries of the open file in memory: with the default of 1 GiB, that much memory would hold purged
//!   entries.
//! * The replay buffer is small. The default allocates 64 MiB to open a log of three entries.
//! * An incomplete last record (a torn write) is truncated when the log is opened. A crash leaves such a
//!   record, and it was never acknowledged. A log that has lost its tail looks the same, so it opens too. A
//!   corrupt record stops the member at startup.
//!
//! A corrupt *length* could look like a torn write, and all later records would be truncated. So each value's
//! length is stored twice, the second time inverted.
//!
//! The directory is locked, so that a second process cannot use it. `raft-log`'s own lock is not enough: it
//! is an empty file, which a cleanup tool may delete.

use std::fs::{File, TryLockError};
use std::io;
use std::ops::Range;
use std::os::fd::IntoRawFd as _;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};
use std::time::Duration;

use lock_api::frame::decode;
use raft_log::api::raft_log_writer::RaftLogWriter;
use raft_log::codeq::{Decode, Encode};
use raft_log::{Callback, Config, RaftLog, Types};
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::device::{DeviceState, Flushed, LogDevice};
use super::group_commit::GroupCommit;
use crate::faults::NodeFaults;
use crate::latency_monitor::DiskMonitor;
use crate::raft::types::{LogEntry, Payload, Position, Vote, content_bytes};

/// The name of the log's directory, within the data directory.
pub(crate) const LOG: &str = "log";

/// The limits for one file of the log, which `raft-log` calls a chunk.
const CHUNK_BYTES_MAX: usize = 4 << 20;
const CHUNK_RECORDS_MAX: usize = 64 << 10;
const CACHE_BYTES_MAX: usize = 4 << 20;
const REPLAY_BUFFER_BYTES: usize = 1 << 20;
/// The largest entry; no larger one could be sent to a peer.
const ENTRY_BYTES_MAX: u32 = 4 << 20;

/// The size of a new log's first record. Later files begin with a longer one.
const FIRST_RECORD_BYTES: u64 = 18;

/// Whether this is a log file with at least one record. `raft-log` deletes files without records, and starts
/// a new log if none is left.
pub(crate) fn has_records(file: &Path) -> bool {
    let is_long_enough = file.metadata().is_ok_and(|metadata| metadata.len() >= FIRST_RECORD_BYTES);
    is_long_enough && file.extension().is_some_and(|extension| extension == "wal")
}

/// A log in a directory.
pub(crate) struct DiskLog {
    group_commit: GroupCommit,
    log: Arc<Mutex<RaftLog<DiskTypes>>>,
    /// Times each flush, so that a slow disk is reported.
    pub(crate) monitor: DiskMonitor,
    /// Last, so that it is dropped after the log.
    _lock: DirLock,
}

/// An exclusive advisory lock on a directory, held until it is dropped.
struct DirLock(File);

impl DirLock {
    fn acquire(dir: &Path) -> io::Result<Self> {
        std::fs::create_dir_all(dir)?;
        let handle = File::open(dir)?;
        if let Err(TryLockError::WouldBlock) = handle.try_lock() {
            let message = format!(
                "the log in {} is already locked by another process; stop that one first",
                dir.display()
            );
            return Err(io::Error::new(io::ErrorKind::WouldBlock, message));
        }
        // Ignore other errors, because NFS cannot lock a directory. Only `raft-log`'s own lock applies then.
        Ok(Self(handle))
    }
}

impl Drop for DirLock {
    fn drop(&mut self) {
        // Unlock explicitly: a child process that is just starting shares the descriptor, and would keep the
        // lock.
        let _ = self.0.unlock();
    }
}

impl DiskLog {
    /// Opens the log in `dir`, or creates it.
    pub(crate) fn open(dir: &Path, faults: NodeFaults) -> io::Result<Self> {
        let dir_lock = DirLock::acquire(dir)?;
        let log = Arc::new(Mutex::new(open::<DiskTypes>(dir)?));
        let monitor = DiskMonitor::default();

        let flush_log = log.clone();
        let flush_monitor = monitor.clone();
        let group_commit = GroupCommit::start(Arc::new(move |done| {
            flush_monitor.begin_write();
            let on_flush = OnFlush { done, delay: faults.append_delay(), monitor: flush_monitor.clone() };
            let mut log = flush_log.lock().unwrap_or_else(PoisonError::into_inner);
            let with_fsync = true;
            // After an error, `done` is dropped. That fails its flushes, which stops the member.
            if let Err(error) = log.flush(with_fsync, Some(on_flush)) {
                tracing::error!(%error, "the log cannot be written");
            }
        }))?;

        Ok(Self { group_commit, log, monitor, _lock: dir_lock })
    }

    pub(crate) fn files(&self) -> LogFiles {
        LogFiles(Arc::downgrade(&self.log))
    }

    fn log(&self) -> MutexGuard<'_, RaftLog<DiskTypes>> {
        self.log.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Lists the files that a log needs. It does not keep the log open.
#[derive(Clone)]
pub(crate) struct LogFiles(Weak<Mutex<RaftLog<DiskTypes>>>);

/// One file of the log.
pub(crate) struct LogFile {
    /// Relative to the data directory.
    pub(crate) path: PathBuf,
    /// The file's final size; `None` while the log still appends to it.
    pub(crate) final_bytes: Option<u64>,
}

impl LogFiles {
    /// Returns the current files, or none once the log is closed.
    pub(crate) fn list(&self) -> Vec<LogFile> {
        let Some(log) = self.0.upgrade() else { return Vec::new() };
        let stat = log.lock().unwrap_or_else(PoisonError::into_inner).stat();
        let path_of =
            |chunk_id| Path::new(LOG).join(raft_log::chunked_wal::Config::chunk_file_name(chunk_id));

        let mut files = Vec::new();
        for chunk in &stat.closed_chunks {
            files.push(LogFile { path: path_of(chunk.chunk_id), final_bytes: Some(chunk.size) });
        }
        files.push(LogFile { path: path_of(stat.open_chunk.chunk_id), final_bytes: None });
        files
    }
}

/// Opens the files in `dir`, whose records have the types `T`.
pub(super) fn open<T: Types>(dir: &Path) -> io::Result<RaftLog<T>> {
    std::fs::create_dir_all(dir)?;

    let mut config = Config::new(utf8_path(dir)?);
    config.wal.flush_batch_wait = Some(Duration::ZERO);
    config.wal.chunk_max_size = Some(CHUNK_BYTES_MAX);
    config.wal.chunk_max_records = Some(CHUNK_RECORDS_MAX);
    config.wal.read_buffer_size = Some(REPLAY_BUFFER_BYTES);
    config.wal.truncate_incomplete_record = Some(true);
    config.log_cache_capacity = Some(CACHE_BYTES_MAX);

    RaftLog::open(Arc::new(config))
        .map_err(|error| io::Error::new(error.kind(), format!("the log in {}: {error}", dir.display())))
}

/// Returns a UTF-8 path to `dir`, which `raft-log` requires. Falls back to Linux's `/proc/self/fd`.
fn utf8_path(dir: &Path) -> io::Result<String> {
    if let Some(text) = dir.to_str() {
        return Ok(text.to_owned());
    }
    if !Path::new("/proc/self/fd").exists() {
        return Err(io::Error::new(io::ErrorKind::InvalidInput, "the data directory's name is not UTF-8"));
    }
    // Leak the descriptor: `raft-log`'s thread can outlive the log, and must not find the number reused.
    let descriptor = File::open(dir)?.into_raw_fd();
    Ok(format!("/proc/self/fd/{descriptor}"))
}

impl LogDevice for DiskLog {
    fn state(&self) -> DeviceState {
        let log = self.log();
        let state = log.log_state();
        DeviceState {
            vote: state.vote().map(|Record(vote)| *vote),
            last: state.last().map(|Record(position)| *position),
            committed: state.committed().map(|Record(position)| *position),
            purged: state.purged().map(|Record(position)| *position),
        }
    }

    fn read(&self, range: Range<u64>, bytes_max: usize) -> io::Result<Vec<LogEntry>> {
        let mut entries = Vec::new();
        let mut bytes = 0;
        for record in self.log().read(range.start, range.end) {
            let (Record(log_id), Record(payload)) = record?;
            bytes += content_bytes(&payload);
            if bytes > bytes_max && !entries.is_empty() {
                break;
            }
            entries.push(LogEntry { log_id, payload });
        }
        Ok(entries)
    }

    fn save_vote(&mut self, vote: Vote) -> io::Result<()> {
        self.log().save_vote(Record(vote)).map(drop)
    }

    fn append(&mut self, entries: Vec<LogEntry>) -> io::Result<()> {
        let records = entries.into_iter().map(|entry| (Record(entry.log_id), Record(entry.payload)));
        self.log().append(records).map(drop)
    }

    fn truncate(&mut self, index: u64) -> io::Result<()> {
        // Without this check, the crate would report the entry before `index` as missing.
        if self.log().log_state().last().is_none_or(|Record(last)| last.index < index) {
            return Ok(());
        }
        self.log().truncate(index).map(drop)
    }

    fn purge(&mut self, upto: Position) -> io::Result<()> {
        self.log().purge(Record(upto)).map(drop)
    }

    fn save_committed(&mut self, committed: Position) -> io::Result<()> {
        // Not flushed: the next append does that. If the position is lost, a restarted member learns it from
        // the leader. A separate flush would double the number of fsyncs.
        self.log().commit(Record(committed)).map(drop)
    }

    fn syncs(&self) -> u64 {
        self.log().stat().flush_metrics.sync_batch_count
    }

    fn flush(&mut self, done: Flushed) -> io::Result<()> {
        self.group_commit.flush(done);
        Ok(())
    }
}

/// `raft-log`'s type configuration.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
struct DiskTypes;

impl Types for DiskTypes {
    type LogId = Record<Position>;
    type LogPayload = Record<Payload>;
    type Vote = Record<Vote>;
    type Callback = OnFlush;
    type UserData = u8;

    fn log_index(log_id: &Self::LogId) -> u64 {
        log_id.0.index
    }

    fn payload_size(payload: &Self::LogPayload) -> u64 {
        content_bytes(&payload.0) as u64
    }
}

/// Called on the writer thread after the fsync.
pub(super) struct OnFlush {
    done: Flushed,
    /// The fault point `raft.append`: sleeping here delays this flush and all later ones, as a slow disk
    /// does.
    delay: Option<Duration>,
    monitor: DiskMonitor,
}

impl Callback for OnFlush {
    fn send(self, result: io::Result<()>) {
        if let Some(delay) = self.delay {
            std::thread::sleep(delay);
        }
        self.monitor.end_write();
        (self.done)(result);
    }
}

/// A value's on-disk encoding: its length, the inverted length, and the encoded value. The crate adds a
/// checksum to each record.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Record<T>(pub(super) T);

impl<T: Serialize> Encode for Record<T> {
    fn encode<W: io::Write>(&self, mut writer: W) -> io::Result<usize> {
        let bytes = postcard::to_vec(&self.0).map_err(io::Error::other)?;
        let len = match u32::try_from(bytes.len()) {
            Ok(len) if len <= ENTRY_BYTES_MAX => len,
            _ => return Err(io::Error::new(io::ErrorKind::InvalidInput, "a log entry above 4 MiB")),
        };

        let header_bytes = len.encode(&mut writer)? + (!len).encode(&mut writer)?;
        writer.write_all(&bytes)?;
        Ok(header_bytes + bytes.len())
    }
}

impl<T: DeserializeOwned> Decode for Record<T> {
    fn decode<R: io::Read>(mut reader: R) -> io::Result<Self> {
        let len = u32::decode(&mut reader)?;
        let inverted = u32::decode(&mut reader)?;
        if len != !inverted || len > ENTRY_BYTES_MAX {
            return Err(io::Error::new(io::ErrorKind::InvalidData, "the length of a record is damaged"));
        }

        let mut bytes = vec![0; len as usize];
        reader.read_exact(&mut bytes)?;
        decode(&bytes).map(Self)
    }
}
