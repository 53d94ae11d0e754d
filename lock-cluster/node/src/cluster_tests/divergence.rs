//! Log divergence and mismatched files, after restoring copies that were taken at different times.

use std::fs;
use std::sync::Arc;

use futures::FutureExt as _;
use openraft::network::{RPCOption, RaftNetworkFactory as _, RaftNetworkV2 as _};
use openraft::raft::AppendEntriesRequest;

use super::deployment::copy_of;
use super::*;
use crate::NodeFaults;
use crate::raft::transport::{Key, PeerNetwork, Peers};
use crate::raft::types::{CommittedLeaderId, Position, Vote};
use crate::raft::{Identity, nodes};

/// The member with the newest copy.
const NEWEST: usize = 2;
/// The number of entries that only the newest copy has. All logs stay too short for a snapshot, which would
/// replace its state.
const AHEAD: u64 = 12;

async fn write(cluster: &Cluster, entries: u64) {
    for _ in 0..entries {
        cluster.propose(Command::Expire).await.unwrap();
    }
    cluster.wait_for_catch_up().await;
}

/// Restores copies of running members, and starts the two older ones.
async fn restored_from_two_moments() -> Cluster {
    let mut cluster = Cluster::start(3).await;
    cluster.pin_leader().await;
    cluster.wait_for_catch_up().await;
    let older = [0, 1].map(|at| copy_of(&cluster.dirs[at]));
    write(&cluster, AHEAD).await;
    for at in 0..3 {
        cluster.stop(at).await;
    }
    for (at, copy) in older.into_iter().enumerate() {
        cluster.dirs[at] = copy;
        cluster.launch(at).await;
    }
    cluster.retry_at_leader(async |leader| leader.restore_tokens(0, None).await).await.unwrap();
    cluster
}

async fn assert_newest_stops(cluster: &mut Cluster) {
    cluster.launch(NEWEST).await;
    let why = tokio::time::timeout(DEADLINE, cluster.node(NEWEST).failed()).await.expect("it stops");
    for words in ["its history differs from the cluster's", "lockctl members remove 3", "without --bootstrap"]
    {
        assert!(why.contains(words), "{why}");
    }
    assert!(!why.contains("older"), "{why}");
    assert!(!why.contains("put it back"), "{why}");
    cluster.stop(NEWEST).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_diverged_member_with_a_shorter_log_stops_and_the_printed_steps_recover_it() {
    let mut cluster = restored_from_two_moments().await;
    write(&cluster, AHEAD).await;
    assert_newest_stops(&mut cluster).await;

    let holder = cluster.open_session(300_000).await;
    let held = token(&cluster.acquire_now(holder, 1, "gate").await);
    cluster.remove(NEWEST).await.unwrap();
    cluster.dirs[NEWEST] = tempfile::tempdir().unwrap();
    cluster.launch(NEWEST).await;
    cluster.add(NEWEST).await.unwrap();
    cluster.promote(NEWEST).await.unwrap();
    for at in [0, 1] {
        cluster.remove(at).await.unwrap();
    }
    // A removed leader keeps leading until it has transferred leadership.
    eventually(DEADLINE, "it leads alone", async || (cluster.leader().await == NEWEST).then_some(())).await;
    assert_eq!(cluster.acquire_now(holder, 2, "gate").await, AcquireAnswer::Ended(EndReason::Held));
    assert!(token(&cluster.acquire_now(holder, 3, "yard").await) > held);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_diverged_member_with_a_longer_log_stops_and_is_never_reported_as_stale() {
    let mut cluster = restored_from_two_moments().await;
    assert_newest_stops(&mut cluster).await;
    write(&cluster, AHEAD).await;
    assert_newest_stops(&mut cluster).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_copy_of_the_leader_with_another_history_is_refused_and_stops_no_original() {
    let cluster = Cluster::start(3).await;
    let leader = cluster.pin_leader().await;
    write(&cluster, 3).await;
    let follower = cluster.node((leader + 1) % 3);
    let before = follower.service().status();
    let (id, members) = (cluster.members[leader].id, nodes(&cluster.members));
    let identity = Arc::new(Identity::load_or_create(cluster.dirs[leader].path(), id).unwrap());
    let (key, peers) = (Key::new(cluster.secret.as_ref()), Arc::new(Peers::new(None)));
    let mut copy = PeerNetwork::new(key, identity, peers, NodeFaults::new(false, &[]), members.clone());
    // The copy may lead in a later term than its original, or in the same one.
    for (term, entry_term, index) in [(before.term + 1, before.term + 1, 1), (before.term, 0, 100)] {
        let entry = Position { leader_id: CommittedLeaderId::new(entry_term), index };
        let vote = Vote::new_committed(term, id);
        let request =
            AppendEntriesRequest { vote, prev_log_id: Some(entry), entries: vec![], leader_commit: None };
        let mut link = copy.new_client(before.id, &members[&before.id]).await;
        link.append_entries(request, RPCOption::new(DEADLINE)).await.expect_err("it is refused");
    }
    assert_eq!(follower.failed().now_or_never(), None);
    write(&cluster, 1).await;
    assert_eq!(follower.service().status().term, before.term);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_mismatched_log_and_snapshot_are_rejected_with_recovery_advice() {
    let mut cluster = Cluster::start(1).await;
    cluster.leader().await;
    cluster.stop(0).await;
    let backup = copy_of(&cluster.dirs[0]);
    cluster.launch(0).await;
    eventually(DEADLINE, "a purged log", async || {
        write(&cluster, SNAPSHOT_EVERY).await;
        let metrics = cluster.node(0).consensus.raft().metrics();
        openraft::async_runtime::WatchReceiver::borrow_watched(&metrics).purged
    })
    .await;
    write(&cluster, 1).await;
    cluster.stop(0).await;

    let [newer, older] = [&cluster.dirs[0], &backup].map(|dir| dir.path().to_owned());
    fs::rename(newer.join("snapshots/snapshot"), older.join("snapshots/snapshot")).unwrap();
    for data_dir in [older, newer] {
        let refused = start_node(NodeConfig { data_dir, ..cluster.config(0) }).await;
        let why = format!("{:#}", refused.err().expect("it does not start"));
        assert!(why.contains("do not belong together"), "{why}");
        assert!(why.contains("put it back"), "{why}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_log_that_was_emptied_is_refused_and_one_without_entries_is_not() {
    let mut cluster = Cluster::stopped(2);
    for _ in 0..2 {
        cluster.launch(1).await;
        cluster.stop(1).await;
    }
    let log = cluster.dirs[1].path().join("log");
    let mut files = fs::read_dir(&log).unwrap().map(|file| file.unwrap().path());
    let file = files.find(|file| !file.ends_with("LOCK")).unwrap();
    fs::write(log.join(".DS_Store"), [0; 100]).unwrap();
    let whole = fs::read(&file).unwrap();
    for length in 0..whole.len() {
        fs::write(&file, &whole[..length]).unwrap();
        let why = start_node(cluster.config(1)).await.err().expect("it does not start");
        assert!(format!("{why:#}").contains("its log is gone"), "{length}: {why:#}");
    }
}
