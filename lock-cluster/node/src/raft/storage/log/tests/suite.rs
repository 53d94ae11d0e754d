//! Runs openraft's storage test suite on the on-disk log, and tests what that suite does not cover.

use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant};

use openraft::StorageError;
use openraft::impls::{Entry, EntryPayload};
use openraft::storage::{IOFlushed, RaftLogReader, RaftLogStorage, RaftLogStorageExt};
use openraft::testing::log::{StoreBuilder, Suite};
use service_core::fault_syntax::Effect;
use service_core::faults::Rule;
use tempfile::TempDir;

use crate::faults::NodeFaults;
use crate::raft::StateMachine;
use crate::raft::storage::log::LogStore;
use crate::raft::storage::log::disk::DiskLog;
use crate::raft::storage::snapshot::SnapshotDir;
use crate::raft::types::{Batch, C, CommittedLeaderId, LogEntry, Position, Vote};
use crate::replica::{BatchContent, ClusterClock, Replica};
use crate::runtime::Tokio;

const KIB: usize = 1 << 10;
const MIB: usize = 1 << 20;

fn open(dir: &Path) -> LogStore<Tokio> {
    LogStore::new(Box::new(DiskLog::open(dir, NodeFaults::new(false, &[])).unwrap()))
}

/// Gives each test of openraft's suite an empty store in a temporary directory.
struct TempStoreBuilder;

impl StoreBuilder<C, LogStore<Tokio>, StateMachine<Tokio>, TempDir> for TempStoreBuilder {
    async fn build(&self) -> Result<(TempDir, LogStore<Tokio>, StateMachine<Tokio>), StorageError<C>> {
        let dir = tempfile::tempdir().unwrap();
        let snapshots = Arc::new(SnapshotDir::open(&dir.path().join("snapshots")).unwrap());
        let machine =
            StateMachine::new(Arc::new(Replica::default()), Arc::new(ClusterClock::default()), snapshots);
        let log = open(&dir.path().join("log"));
        Ok((dir, log, machine))
    }
}

/// The clock is paused, because the suite sleeps for a second after each purge, which this store does not
/// need.
#[tokio::test(start_paused = true)]
async fn the_store_passes_the_openraft_storage_suite() {
    Suite::test_all(TempStoreBuilder).await.unwrap();
}

pub(super) fn at(term: u64, index: u64) -> Position {
    Position { leader_id: CommittedLeaderId::new(term), index }
}

/// Returns an entry with about `bytes` bytes of commands.
pub(super) fn entry(term: u64, index: u64, bytes: usize) -> LogEntry {
    let commands = vec![lock_core::Command::Expire; bytes];
    let batch = Batch::encode(&BatchContent { at: lock_core::ClusterTime::ZERO, commands });
    Entry { log_id: at(term, index), payload: EntryPayload::Normal(batch) }
}

#[tokio::test]
async fn everything_flushed_is_there_after_a_restart() {
    let dir = tempfile::tempdir().unwrap();
    let mut log = open(dir.path());
    log.save_vote(&Vote::new_committed(3, 2)).await.unwrap();
    log.blocking_append((1..=20).map(|index| entry(3, index, 1))).await.unwrap();
    log.purge(at(3, 5)).await.unwrap();
    log.truncate_after(Some(at(3, 15))).await.unwrap();
    log.close();

    let mut log = open(dir.path());
    assert_eq!(log.read_vote().await.unwrap(), Some(Vote::new_committed(3, 2)));
    let state = log.get_log_state().await.unwrap();
    assert_eq!(state.last_purged_log_id.map(|id| id.index), Some(5));
    assert_eq!(state.last_log_id.map(|id| id.index), Some(15));
    let entries = log.try_get_log_entries(..).await.unwrap();
    assert_eq!(entries, (6..=15).map(|index| entry(3, index, 1)).collect::<Vec<_>>());
}

#[tokio::test]
async fn purging_frees_disk_space() {
    let dir = tempfile::tempdir().unwrap();
    let mut log = open(dir.path());
    let disk_usage = || -> u64 {
        let files = std::fs::read_dir(dir.path()).unwrap();
        files.map(|file| file.unwrap().metadata().unwrap().len()).sum()
    };

    // Append 100 entries of 1 MiB. After every tenth, purge all but the last five.
    let mut peak_bytes = 0;
    let large = entry(1, 1, MIB);
    for index in 1..=100 {
        let mut next = large.clone();
        next.log_id.index = index;
        log.blocking_append([next]).await.unwrap();
        peak_bytes = peak_bytes.max(disk_usage());
        if index % 10 == 0 {
            let upto = at(1, index - 5);
            log.purge(upto).await.unwrap();
        }
    }

    assert!(peak_bytes < 48 * MIB as u64, "of 100 MiB, {peak_bytes} bytes were on the disk at once");
    assert_eq!(log.try_get_log_entries(..).await.unwrap().len(), 5);
}

#[tokio::test]
async fn a_record_cut_short_at_the_end_is_dropped_and_the_rest_kept() {
    let dir = tempfile::tempdir().unwrap();
    let mut log = open(dir.path());
    log.blocking_append((1..=9).map(|index| entry(1, index, 8))).await.unwrap();
    log.close();

    // Simulate a torn write: cut three bytes off entry 9.
    let mut files: Vec<_> = std::fs::read_dir(dir.path())
        .unwrap()
        .map(|file| file.unwrap().path())
        .filter(|path| path.extension().is_some())
        .collect();
    files.sort();
    let newest = std::fs::OpenOptions::new().write(true).open(files.last().unwrap()).unwrap();
    newest.set_len(newest.metadata().unwrap().len() - 3).unwrap();

    let mut log = open(dir.path());
    let state = log.get_log_state().await.unwrap();
    assert_eq!(state.last_log_id.map(|id| id.index), Some(8));
    log.blocking_append([entry(2, 9, 1)]).await.unwrap();
}

#[tokio::test]
async fn a_directory_has_one_user_at_a_time() {
    let dir = tempfile::tempdir().unwrap();
    let log = open(dir.path());
    assert!(DiskLog::open(dir.path(), NodeFaults::new(false, &[])).is_err());
    log.close();
    open(dir.path());
}

#[tokio::test]
async fn one_request_to_a_follower_is_bounded_by_size_and_never_empty() {
    let dir = tempfile::tempdir().unwrap();
    let mut log = open(dir.path());
    // The limit is 1 MiB: one of these entries fits, but two do not.
    let large = 700 * KIB;
    log.blocking_append([entry(1, 1, large), entry(1, 2, large), entry(1, 3, 2 * MIB)]).await.unwrap();

    assert_eq!(log.limited_get_log_entries(1, 4).await.unwrap().len(), 1);
    assert_eq!(
        log.limited_get_log_entries(3, 4).await.unwrap().len(),
        1,
        "an entry above the size limit is still returned"
    );
}

#[tokio::test]
async fn writes_to_a_closed_log_fail() {
    let dir = tempfile::tempdir().unwrap();
    let mut log = open(dir.path());
    log.close();

    assert!(log.save_vote(&Vote::new(1, 1)).await.is_err());
    assert!(log.append([entry(1, 1, 1)], IOFlushed::noop()).await.is_err());
}

/// The fault point delays the report of each flush, so only a call that waits for that report takes that
/// long.
#[tokio::test]
async fn a_vote_and_a_truncation_wait_for_their_flush() {
    const DELAY: Duration = Duration::from_millis(100);
    let dir = tempfile::tempdir().unwrap();
    let faults = NodeFaults::new(true, &[]);
    let mut log = LogStore::<Tokio>::new(Box::new(DiskLog::open(dir.path(), faults.clone()).unwrap()));
    log.blocking_append([entry(1, 1, 1), entry(1, 2, 1)]).await.unwrap();
    let slow_disk =
        Rule { effect: Effect::Delay(DELAY), percent: 100.try_into().unwrap(), seed: 0, scope: None };
    faults.switches().arm("raft.append", slow_disk).unwrap();

    let started_at = Instant::now();
    let syncs = log.syncs();
    log.save_vote(&Vote::new(2, 1)).await.unwrap();
    assert!(started_at.elapsed() >= DELAY, "the vote must wait for its flush");
    assert_eq!(log.syncs(), syncs + 1, "the vote needs one fsync");

    let started_at = Instant::now();
    log.truncate_after(Some(at(1, 1))).await.unwrap();
    assert!(started_at.elapsed() >= DELAY, "the truncation must wait for its flush");
    assert_eq!(log.syncs(), syncs + 2, "the truncation needs one fsync");
}

#[tokio::test]
async fn the_sync_counter_counts_appends_but_not_reads() {
    let dir = tempfile::tempdir().unwrap();
    let mut log = open(dir.path());
    let syncs_before = log.syncs();
    for index in 1..=3 {
        log.blocking_append([entry(1, index, 1)]).await.unwrap();
    }
    assert_eq!(log.syncs() - syncs_before, 3, "each append was waited for");

    log.try_get_log_entries(..).await.unwrap();
    assert_eq!(log.syncs() - syncs_before, 3);
}
