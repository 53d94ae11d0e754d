//! Membership changes and rolling restarts, with and without client load.
//!
//! `Cluster` addresses a node by its zero-based index, and the admin API by its id. A *guest* is a node that
//! is configured but has not joined yet.

use std::time::Duration;

use lock_api::{ClusterStatus, Reason, Role};
use lock_client::LockError;
use testkit::{DEADLINE, eventually};

use crate::cluster::{Cluster, JoinAs};
use crate::load::Load;

/// Sessions that each hold a lock while the load runs.
fn sessions() -> usize {
    if testkit::is_thorough() { 50 } else { 5 }
}

/// Grants between two changes: enough to know that each state of the cluster works.
fn grants_per_step() -> u64 {
    if testkit::is_thorough() { 50 } else { 10 }
}

/// A silence long enough for the leader to count a member as down.
const UNRESPONSIVE_AFTER_MS: u64 = 3_000;

fn node_id(at: usize) -> u64 {
    at as u64 + 1
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow"]
async fn growing_and_shrinking_under_load_loses_no_session_and_grants_nothing_twice() {
    let mut cluster = Cluster::start_with_guests(1, 5).await;
    cluster.allow_growth().await;
    let load = Load::start(&cluster, sessions()).await;
    load.wait_for_grants(grants_per_step()).await;

    // Grow to three members by adding voters, and then to five by promoting learners.
    for at in [1, 2] {
        cluster.join(at, JoinAs::Voter).await;
        load.wait_for_grants(grants_per_step()).await;
    }
    for at in [3, 4] {
        cluster.join(at, JoinAs::Learner).await;
        let id = node_id(at);
        cluster.admin().promote_member(id).await.expect("the learner is promoted");
        load.wait_for_grants(grants_per_step()).await;
    }
    assert_eq!(cluster.voters().await, [1, 2, 3, 4, 5]);

    // Shrink to four by removing the leader.
    let leader = cluster.leader().await;
    cluster.remove(leader).await;
    load.wait_for_grants(grants_per_step()).await;
    assert!(!cluster.voters().await.contains(&node_id(leader)));

    // Replace a dead node with one that has a new id and an empty disk.
    let dead = cluster.follower().await;
    cluster.stop(dead).await;
    let replacement = 5;
    cluster.join(replacement, JoinAs::Voter).await;
    cluster.remove(dead).await;
    load.wait_for_grants(grants_per_step()).await;

    // Shrink to three.
    let follower = cluster.follower().await;
    cluster.remove(follower).await;
    load.wait_for_grants(grants_per_step()).await;
    let voters = cluster.voters().await;
    assert_eq!(voters.len(), 3, "{voters:?}");
    assert!(voters.contains(&node_id(replacement)), "{voters:?}");

    let grants = load.stop_and_verify().await;
    println!("{grants} grants while the members changed");
    cluster.until_all_locks_free().await;
}

/// `cluster_tests::disks` tests the same without load.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow"]
async fn a_member_that_loses_its_disk_under_load_is_rejected_until_it_is_added_again() {
    let mut cluster = Cluster::start(3).await;
    let load = Load::start(&cluster, sessions()).await;
    load.wait_for_grants(grants_per_step()).await;

    for role in [Role::Follower, Role::Leader] {
        let victim = if role == Role::Leader { cluster.leader().await } else { cluster.follower().await };
        cluster.stop(victim).await;
        cluster.lose_disk(victim);
        load.wait_for_grants(grants_per_step()).await;

        // Restart it with its old configuration, including `--bootstrap`.
        cluster.launch(victim).await;
        let failure = tokio::time::timeout(DEADLINE, cluster.node(victim).failed()).await;
        let failure = failure.expect("the node detects its lost disk in time");
        assert!(failure.contains("disk id differs"), "{failure}");
        cluster.stop(victim).await;
        load.wait_for_grants(grants_per_step()).await;

        // Remove it and add it again. After the removal, the cluster no longer relies on its lost votes and
        // entries.
        cluster.remove(victim).await;
        load.wait_for_grants(grants_per_step()).await;
        cluster.join(victim, JoinAs::Voter).await;
        load.wait_for_grants(grants_per_step()).await;
        assert_eq!(cluster.voters().await, [1, 2, 3]);
    }
    let grants = load.stop_and_verify().await;
    println!("{grants} grants while disks were lost");
    cluster.until_all_locks_free().await;
}

/// `failover.rs` tests restarts without load.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow"]
async fn a_rolling_restart_under_load_loses_no_session_and_grants_nothing_twice() {
    let mut cluster = Cluster::start(3).await;
    let load = Load::start(&cluster, sessions()).await;

    for at in [0, 1, 2] {
        cluster.stop(at).await;
        load.wait_for_grants(grants_per_step()).await;
        cluster.start_all().await;
        // Let this member catch up before stopping the next.
        let leader_applied = cluster.node(cluster.leader().await).service().status().applied_index;
        eventually(DEADLINE, "the restarted node to catch up", async || {
            (cluster.node(at).service().status().applied_index >= leader_applied).then_some(())
        })
        .await;
        load.wait_for_grants(grants_per_step()).await;
    }

    let grants = load.stop_and_verify().await;
    println!("{grants} grants while the nodes were restarted");
    cluster.until_all_locks_free().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn two_administrators_at_once_do_not_undo_each_others_change() {
    let mut cluster = Cluster::start_with_guests(1, 4).await;
    cluster.allow_growth().await;
    for at in 1..5 {
        cluster.join(at, JoinAs::Learner).await;
    }

    let admins = [cluster.admin(), cluster.admin(), cluster.admin(), cluster.admin()];
    let (first, second, third, fourth) = tokio::join!(
        admins[0].promote_member(2),
        admins[1].promote_member(3),
        admins[2].promote_member(4),
        admins[3].promote_member(5)
    );

    for result in [first, second, third, fourth] {
        result.expect("each is promoted in its turn");
    }
    assert_eq!(cluster.voters().await, [1, 2, 3, 4, 5]);
}

/// Waits until the node has been unresponsive for so long that the leader counts it as down.
async fn until_unresponsive(cluster: &Cluster, at: usize) {
    let leader = cluster.node(cluster.leader().await).service().clone();
    eventually(DEADLINE, "a dead node to be noticed", async || {
        let replication = leader.status().replication;
        let dead = replication.iter().find(|member| member.id == node_id(at))?;
        dead.silent_ms.is_none_or(|ms| ms > UNRESPONSIVE_AFTER_MS).then_some(())
    })
    .await;
}

/// Asserts that a change was rejected with the `expected` kind of error, and returns its detail text.
#[track_caller]
fn expect_rejection(result: Result<ClusterStatus, LockError>, expected: &str) -> String {
    match result {
        Err(LockError::Invalid { slug, detail }) if slug == expected => detail,
        other => panic!("{expected} was expected, not {other:?}"),
    }
}

/// `cluster_tests::reconfiguration` tests the same for a member that has only just died.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow"]
async fn a_change_that_would_stop_the_cluster_is_refused() {
    let mut cluster = Cluster::start(3).await;

    // One of three members is dead. The dead one can be removed, but not one of the other two: the cluster
    // would stop.
    let dead = cluster.follower().await;
    cluster.stop(dead).await;
    let live_id = node_id(cluster.follower().await);
    until_unresponsive(&cluster, dead).await;

    let detail = expect_rejection(cluster.admin().remove_member(live_id).await, "membership-refused");
    assert!(detail.contains("would lose its quorum"), "{detail}");
    cluster.admin().remove_member(node_id(dead)).await.expect("the dead member is removed");
    assert_eq!(cluster.voters().await.len(), 2);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_member_with_a_mistyped_address_is_not_added() {
    let cluster = Cluster::start(1).await;
    let (right, wrong) = ("127.0.0.1:1", "127.0.0.1:1;127.0.0.1:2");
    let cases = [
        (wrong, right, "peer_addr", "is not a host name"),
        (right, wrong, "client_addr", "is not a host name"),
        (right, "shop_lock.1:8501", "client_addr", "in a URL"),
    ];
    for (peer, client, field, cause) in cases {
        let member =
            lock_api::AddMember { id: 2, peer_addr: peer.into(), client_addr: client.into(), voter: false };
        let error = cluster.admin().add_member(&member).await.unwrap_err().to_string();
        assert!(error.contains(field) && error.contains(cause), "{error}");
    }
    assert_eq!(cluster.admin().status_of(&cluster.url(0)).await.unwrap().status.members.len(), 1);
}

/// Single-threaded, because tokio can pause its clock only on that runtime.
#[tokio::test]
async fn only_a_learner_that_responds_is_promoted_and_the_last_voter_stays() {
    let mut cluster = Cluster::start_with_guests(1, 1).await;
    cluster.allow_growth().await;
    let unknown = cluster.admin().promote_member(9).await;
    assert!(expect_rejection(unknown, "membership-refused").contains("add it first"));

    // Add a learner, and stop it once it has responded to the leader.
    cluster.join(1, JoinAs::Learner).await;
    let leader = cluster.node(0).service().clone();
    eventually(DEADLINE, "the learner to respond to the leader", async || {
        let status = leader.status();
        let learner = status.replication.iter().find(|member| member.id == 2)?;
        let all_disks_recorded = status.members.iter().all(|member| member.disk_recorded);
        let has_responded = learner.silent_ms.is_some() && learner.matched_index.is_some();
        (has_responded && all_disks_recorded).then_some(())
    })
    .await;
    cluster.stop(1).await;

    // The leader waits 15 seconds for the learner, so advance the clock past that.
    let (result, ()) = tokio::join!(biased; leader.promote(2), async {
        tokio::time::pause();
        tokio::time::advance(Duration::from_secs(16)).await;
        tokio::time::resume();
    });
    let error = result.expect_err("the learner has just died");
    assert_eq!(error.reason, Reason::MembershipRefused, "{error}");
    assert!(error.detail.contains("is not responding"), "{error}");

    cluster.admin().remove_member(2).await.expect("a learner can be removed");
    cluster.admin().remove_member(2).await.expect("removing it again succeeds");
    expect_rejection(cluster.admin().remove_member(1).await, "last-member");
}
