//! Log divergence and mismatched files, after restoring copies that were taken at different times.

use std::fs;
use std::sync::Arc;

use futures::FutureExt as _;
use openraft::network::{RPCOption, RaftNetworkFactory as _, RaftNetworkV2 as _};
use openraft::raft::AppendEntriesRequest;

use super::deployment::copy_dir;
use super::*;
use crate::NodeFaults;
use crate::raft::transport::{Key, PeerNetwork, Peers};
use crate::raft::types::{CommittedLeaderId, Position, Vote};
use crate::raft::{Identity, nodes};

/// The index of the member with the newest copy.
const NEWEST: usize = 2;
/// The number of entries that only the newest copy has. All logs stay too short for a snapshot, which would
/// replace its state.
const ENTRIES_AHEAD: u64 = 12;

/// Commits this many entries, and waits until all running members have applied them.
async fn replicate_entries(cluster: &Cluster, entries: u64) {
    for _ in 0..entries {
        cluster.propose(Command::Expire).await.unwrap();
    }
    cluster.wait_for_catch_up().await;
}

/// Rolls two of three members back to older copies of their data, and starts them. [`NEWEST`] stays stopped.
async fn restore_mismatched_copies() -> Cluster {
    let mut cluster = Cluster::start(3).await;
    cluster.pin_leader().await;
    cluster.wait_for_catch_up().await;
    let older = [0, 1].map(|index| copy_dir(&cluster.dirs[index]));
    replicate_entries(&cluster, ENTRIES_AHEAD).await;

    for index in 0..3 {
        cluster.stop(index).await;
    }
    for (index, copy) in older.into_iter().enumerate() {
        cluster.dirs[index] = copy;
        cluster.launch(index).await;
    }
    // Raise the fencing tokens, as an operator does after a restore.
    cluster.retry_at_leader(async |leader| leader.restore_tokens(0, 1 << 32).await).await.unwrap();
    cluster
}

/// Starts the member with the newest copy, and asserts that it stops as diverged, not as a stale copy.
async fn assert_newest_stops(cluster: &mut Cluster) {
    cluster.launch(NEWEST).await;
    let reason =
        tokio::time::timeout(DEADLINE, cluster.node(NEWEST).failed()).await.expect("the member stops");
    for expected in
        ["its history differs from the cluster's", "lockctl members remove 3", "without --bootstrap"]
    {
        assert!(reason.contains(expected), "{reason}");
    }
    assert!(!reason.contains("older"), "{reason}");
    assert!(!reason.contains("put it back"), "{reason}");
    cluster.stop(NEWEST).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_diverged_member_with_a_shorter_log_stops_and_the_printed_steps_recover_it() {
    let mut cluster = restore_mismatched_copies().await;
    replicate_entries(&cluster, ENTRIES_AHEAD).await;
    assert_newest_stops(&mut cluster).await;

    let holder = cluster.open_session(LONG_TTL_MS).await;
    let first_token = token(&cluster.acquire_now(holder, 1, "gate").await);

    // Follow the printed steps: remove the member, and add it again with an empty disk.
    cluster.remove(NEWEST).await.unwrap();
    cluster.wipe_disk(NEWEST);
    cluster.launch(NEWEST).await;
    cluster.add(NEWEST).await.unwrap();
    cluster.promote(NEWEST).await.unwrap();

    // Make it the only member, to check that it has the cluster's state.
    for index in [0, 1] {
        cluster.remove(index).await.unwrap();
    }
    // A removed leader keeps leading until it has transferred leadership.
    eventually(DEADLINE, "the only voter to lead", async || (cluster.leader().await == NEWEST).then_some(()))
        .await;
    assert_eq!(cluster.acquire_now(holder, 2, "gate").await, AcquireStatus::Ended(EndReason::Held));
    assert!(token(&cluster.acquire_now(holder, 3, "yard").await) > first_token);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_diverged_member_with_a_longer_log_stops_and_is_never_reported_as_stale() {
    let mut cluster = restore_mismatched_copies().await;
    assert_newest_stops(&mut cluster).await;
    replicate_entries(&cluster, ENTRIES_AHEAD).await;
    assert_newest_stops(&mut cluster).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_copy_of_the_leader_with_another_history_is_refused_and_stops_no_original() {
    let cluster = Cluster::start(3).await;
    let leader = cluster.pin_leader().await;
    replicate_entries(&cluster, 3).await;
    let follower = cluster.node((leader + 1) % 3);
    let before = follower.service().status();

    // Simulate a copy of the leader: a network client with its identity and the cluster's secret.
    let id = cluster.members[leader].id;
    let members = nodes(&cluster.members);
    let identity = Arc::new(Identity::load_or_create(cluster.dirs[leader].path(), id).unwrap());
    let key = Key::new(cluster.secret.as_ref());
    let peers = Arc::new(Peers::new(None));
    let mut copy = PeerNetwork::new(key, identity, peers, NodeFaults::new(false, &[]), members.clone());

    // The copy may lead in a later term than its original, or in the same one.
    // Columns: the copy's term, and the term and index of an entry that the follower does not have.
    let cases = [(before.term + 1, before.term + 1, 1), (before.term, 0, 100)];
    for (term, entry_term, index) in cases {
        let entry = Position { leader_id: CommittedLeaderId::new(entry_term), index };
        let vote = Vote::new_committed(term, id);
        let request =
            AppendEntriesRequest { vote, prev_log_id: Some(entry), entries: vec![], leader_commit: None };
        let mut client = copy.new_client(before.id, &members[&before.id]).await;
        client.append_entries(request, RPCOption::new(DEADLINE)).await.expect_err("the append is refused");
    }

    assert_eq!(follower.failed().now_or_never(), None);
    replicate_entries(&cluster, 1).await;
    assert_eq!(follower.service().status().term, before.term);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_mismatched_log_and_snapshot_are_rejected_with_recovery_advice() {
    let mut cluster = Cluster::start(1).await;
    cluster.leader().await;
    cluster.stop(0).await;
    let backup = copy_dir(&cluster.dirs[0]);

    cluster.launch(0).await;
    eventually(DEADLINE, "a purged log", async || {
        replicate_entries(&cluster, SNAPSHOT_EVERY).await;
        let metrics = cluster.node(0).consensus.raft().metrics();
        openraft::async_runtime::WatchReceiver::borrow_watched(&metrics).purged
    })
    .await;
    replicate_entries(&cluster, 1).await;
    cluster.stop(0).await;

    // Moving the snapshot leaves one directory with a purged log but no snapshot, and the other with a
    // snapshot that is ahead of its log.
    let newer = cluster.dirs[0].path().to_owned();
    let older = backup.path().to_owned();
    fs::rename(newer.join("snapshots/snapshot"), older.join("snapshots/snapshot")).unwrap();
    for data_dir in [older, newer] {
        let result = start_node(NodeConfig { data_dir, ..cluster.config(0) }).await;
        let reason = format!("{:#}", result.err().expect("the node refuses to start"));
        assert!(reason.contains("do not belong together"), "{reason}");
        assert!(reason.contains("put it back"), "{reason}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_log_that_was_emptied_is_refused_and_one_without_entries_is_not() {
    let mut cluster = Cluster::stopped(2);
    // Alone, the member cannot bootstrap, so its log has no entries. It still restarts.
    for _ in 0..2 {
        cluster.launch(1).await;
        cluster.stop(1).await;
    }

    let log = cluster.dirs[1].path().join("log");
    let mut files = fs::read_dir(&log).unwrap().map(|file| file.unwrap().path());
    let file = files.find(|file| !file.ends_with("LOCK")).unwrap();
    // An unrelated file must not pass for a log.
    fs::write(log.join(".DS_Store"), [0; 100]).unwrap();

    // Truncate the log file to every shorter length.
    let contents = fs::read(&file).unwrap();
    for length in 0..contents.len() {
        fs::write(&file, &contents[..length]).unwrap();
        let reason = start_node(cluster.config(1)).await.err().expect("the node refuses to start");
        assert!(format!("{reason:#}").contains("its log is gone"), "{length}: {reason:#}");
    }
}
