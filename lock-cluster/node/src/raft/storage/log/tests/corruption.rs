//! A truncated or corrupt log either opens with all its complete records, or fails to open.

use std::fs;
use std::path::{Path, PathBuf};

use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};

use super::suite::at;
use crate::faults::NodeFaults;
use crate::raft::storage::log::device::{DeviceState, LogDevice};
use crate::raft::storage::log::disk::DiskLog;
use crate::raft::types::{LogEntry, Vote};

/// Everything that can be read from a log.
#[derive(Debug, PartialEq)]
struct Contents {
    state: DeviceState,
    entries: Vec<LogEntry>,
}

/// The log after one write.
struct Checkpoint {
    file_len: usize,
    contents: Contents,
}

/// A log with all kinds of records, and its contents after each write.
struct SampleLog {
    dir: tempfile::TempDir,
    /// The empty log, and then one checkpoint per write.
    checkpoints: Vec<Checkpoint>,
    /// The only file, and its bytes.
    log_file: PathBuf,
    bytes: Vec<u8>,
}

impl SampleLog {
    /// Opens the log with these bytes in its file.
    fn open_with(&self, bytes: &[u8]) -> std::io::Result<DiskLog> {
        // Opening a truncated log can create a second file, so remove what the previous case has left.
        for file in log_files(self.dir.path()) {
            fs::remove_file(file).unwrap();
        }
        fs::write(&self.log_file, bytes).unwrap();
        open(self.dir.path())
    }
}

fn open(dir: &Path) -> std::io::Result<DiskLog> {
    DiskLog::open(dir, NodeFaults::new(false, &[]))
}

fn contents(log: &DiskLog) -> Contents {
    Contents { state: log.state(), entries: log.read(0..u64::MAX, usize::MAX).unwrap() }
}

fn log_files(dir: &Path) -> Vec<PathBuf> {
    let files = fs::read_dir(dir).unwrap().map(|file| file.unwrap().path());
    files.filter(|path| path.extension().is_some_and(|extension| extension == "wal")).collect()
}

/// Returns the log's only file. These tests write too little for a second one.
fn log_file(dir: &Path) -> PathBuf {
    let log_files = log_files(dir);
    assert_eq!(log_files.len(), 1);
    log_files.into_iter().next().unwrap()
}

fn flush(log: &mut DiskLog) {
    let (flushed_tx, flushed_rx) = std::sync::mpsc::channel();
    log.flush(Box::new(move |result| flushed_tx.send(result).unwrap())).unwrap();
    flushed_rx.recv().unwrap().unwrap();
}

/// Returns an entry whose size grows with its index.
fn entry(term: u64, index: u64) -> LogEntry {
    super::suite::entry(term, index, 4 * usize::try_from(index).unwrap())
}

fn write_sample_log() -> SampleLog {
    let dir = tempfile::tempdir().unwrap();
    let mut log = open(dir.path()).unwrap();
    let mut checkpoints = Vec::new();
    type Write = Box<dyn FnOnce(&mut DiskLog)>;
    let writes: Vec<Write> = vec![
        Box::new(|log| log.save_vote(Vote::new(1, 2)).unwrap()),
        Box::new(|log| log.save_vote(Vote::new_committed(1, 2)).unwrap()),
        Box::new(|log| log.append(vec![entry(1, 1)]).unwrap()),
        Box::new(|log| log.append(vec![entry(1, 2)]).unwrap()),
        Box::new(|log| log.save_committed(at(1, 2)).unwrap()),
        Box::new(|log| log.append(vec![entry(1, 3)]).unwrap()),
        Box::new(|log| log.append(vec![entry(1, 4)]).unwrap()),
        Box::new(|log| log.purge(at(1, 1)).unwrap()),
        Box::new(|log| log.truncate(4).unwrap()),
        Box::new(|log| log.save_vote(Vote::new_committed(2, 2)).unwrap()),
        Box::new(|log| log.append(vec![entry(2, 4)]).unwrap()),
    ];

    flush(&mut log);
    let mut add_checkpoint = |log: &mut DiskLog| {
        flush(log);
        let file_len = fs::read(log_file(dir.path())).unwrap().len();
        checkpoints.push(Checkpoint { file_len, contents: contents(log) });
    };
    add_checkpoint(&mut log);
    for write in writes {
        write(&mut log);
        add_checkpoint(&mut log);
    }
    drop(log);

    let log_file = log_file(dir.path());
    let bytes = fs::read(&log_file).unwrap();
    SampleLog { dir, checkpoints, log_file, bytes }
}

#[test]
fn a_log_truncated_at_any_byte_keeps_all_complete_records() {
    let sample = write_sample_log();
    let empty_len = sample.checkpoints[0].file_len;

    for len in empty_len..=sample.bytes.len() {
        let log = sample.open_with(&sample.bytes[..len]).unwrap();
        let last_complete = sample.checkpoints.iter().rfind(|checkpoint| checkpoint.file_len <= len).unwrap();
        assert_eq!(contents(&log), last_complete.contents, "cut off after {len} bytes");
    }
}

#[test]
fn a_damaged_log_is_refused() {
    let random_cases: u32 = if testkit::is_thorough() { 500 } else { 50 };
    let seed: u64 = if testkit::is_thorough() { rand::random() } else { 1 };
    println!("seed {seed}");
    let mut rng = StdRng::seed_from_u64(seed);
    let sample = write_sample_log();

    // Flip single bits.
    for offset in 0..sample.bytes.len() {
        // The quick run damages one bit of each byte.
        for bit in (0..8).filter(|bit| testkit::is_thorough() || *bit == offset % 8) {
            let mut damaged = sample.bytes.clone();
            damaged[offset] ^= 1 << bit;
            assert_refused_or_same(&sample, &damaged, &format!("bit {bit} of byte {offset}"));
        }
    }

    // Overwrite two to five random bytes.
    for _ in 0..random_cases {
        let mut damaged = sample.bytes.clone();
        for _ in 0..rng.random_range(2..6) {
            let offset = rng.random_range(0..damaged.len());
            damaged[offset] = rng.random();
        }
        assert_refused_or_same(&sample, &damaged, "several bytes");
    }
}

/// Asserts that the log fails to open, or has the same contents. Only the committed position may differ,
/// because a member can relearn it from the leader.
fn assert_refused_or_same(sample: &SampleLog, damaged: &[u8], case: &str) {
    match sample.open_with(damaged) {
        Err(error) => {
            let message = error.to_string();
            let dir = sample.dir.path().display().to_string();
            assert!(message.contains(&dir), "{case}: the error names the directory: {message}");
        }
        Ok(log) => {
            let expected = &sample.checkpoints.last().unwrap().contents;
            let mut actual = contents(&log);
            actual.state.committed = expected.state.committed;
            assert_eq!(&actual, expected, "{case}");
        }
    }
}
