//! Membership changes and rolling restarts, with and without client load.

use std::time::Duration;

use lock_api::{ClusterStatus, Reason};
use lock_client::LockError;
use testkit::{DEADLINE, eventually};

use crate::cluster::Cluster;
use crate::load::Load;

const SESSIONS: usize = if thorough::enabled!() { 50 } else { 5 };
/// Grants between two changes: enough to know that each state of the cluster works.
const GRANTS_PER_STEP: u64 = if thorough::enabled!() { 50 } else { 10 };

#[thorough::only]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn growing_and_shrinking_under_load_loses_no_session_and_grants_nothing_twice() {
    let mut cluster = Cluster::start_with_guests(1, 5).await;
    let load = Load::start(&cluster, SESSIONS).await;
    load.wait_for_grants(GRANTS_PER_STEP).await;

    // 1 → 3, straight to voters; 3 → 5, as learners first.
    for at in [1, 2] {
        cluster.join(at, true).await;
        load.wait_for_grants(GRANTS_PER_STEP).await;
    }
    for at in [3, 4] {
        cluster.join(at, false).await;
        let id = at as u64 + 1;
        cluster.admin().promote_member(id).await.expect("it has caught up");
        load.wait_for_grants(GRANTS_PER_STEP).await;
    }
    assert_eq!(cluster.voters().await, [1, 2, 3, 4, 5]);

    // 5 → 4: the leader itself.
    let leader = cluster.leader().await;
    cluster.remove(leader).await;
    load.wait_for_grants(GRANTS_PER_STEP).await;
    assert!(!cluster.voters().await.contains(&(leader as u64 + 1)));

    // A node dies and its disk with it; another, under a new id and on an empty disk, takes its place.
    let dead = cluster.follower().await;
    cluster.stop(dead).await;
    cluster.join(5, true).await;
    cluster.remove(dead).await;
    load.wait_for_grants(GRANTS_PER_STEP).await;

    // 4 → 3.
    let one_more = cluster.follower().await;
    cluster.remove(one_more).await;
    load.wait_for_grants(GRANTS_PER_STEP).await;
    let voters = cluster.voters().await;
    assert_eq!(voters.len(), 3, "{voters:?}");
    assert!(voters.contains(&6), "{voters:?}");

    let grants = load.stop_and_verify().await;
    println!("{grants} grants while the members changed");
    cluster.nothing_is_left().await;
}

/// `cluster_tests::disks` tests the same without load.
#[thorough::only]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_member_that_loses_its_disk_under_load_is_rejected_until_it_is_added_again() {
    let mut cluster = Cluster::start(3).await;
    let load = Load::start(&cluster, SESSIONS).await;
    load.wait_for_grants(GRANTS_PER_STEP).await;
    // First a follower, then the leader.
    for leads in [false, true] {
        let lost = match leads {
            false => cluster.follower().await,
            true => cluster.leader().await,
        };
        cluster.stop(lost).await;
        cluster.lose_disk(lost);
        load.wait_for_grants(GRANTS_PER_STEP).await;

        // Restart it with its old configuration, including `--bootstrap`.
        cluster.launch(lost).await;
        let why = tokio::time::timeout(DEADLINE, cluster.node(lost).failed()).await;
        let why = why.expect("it notices in time");
        assert!(why.contains("disk id differs"), "{why}");
        cluster.stop(lost).await;
        load.wait_for_grants(GRANTS_PER_STEP).await;

        // Remove it and add it again. After the removal, the cluster no longer relies on its lost votes and
        // entries.
        cluster.remove(lost).await;
        load.wait_for_grants(GRANTS_PER_STEP).await;
        cluster.join(lost, true).await;
        load.wait_for_grants(GRANTS_PER_STEP).await;
        assert_eq!(cluster.voters().await, [1, 2, 3]);
    }
    let grants = load.stop_and_verify().await;
    println!("{grants} grants while disks were lost");
    cluster.nothing_is_left().await;
}

/// `failover.rs` tests restarts without load.
#[thorough::only]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_rolling_restart_under_load_loses_no_session_and_grants_nothing_twice() {
    let mut cluster = Cluster::start(3).await;
    let load = Load::start(&cluster, SESSIONS).await;
    for at in [0, 1, 2] {
        cluster.stop(at).await;
        load.wait_for_grants(GRANTS_PER_STEP).await;
        cluster.start_all().await;
        // Let this member catch up before stopping the next.
        let target = cluster.node(cluster.leader().await).service().status().applied_index;
        eventually(DEADLINE, "the restarted node to catch up", async || {
            (cluster.node(at).service().status().applied_index >= target).then_some(())
        })
        .await;
        load.wait_for_grants(GRANTS_PER_STEP).await;
    }
    let grants = load.stop_and_verify().await;
    println!("{grants} grants while the nodes were restarted");
    cluster.nothing_is_left().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn two_administrators_at_once_do_not_undo_each_others_change() {
    let mut cluster = Cluster::start_with_guests(1, 4).await;
    for at in 1..5 {
        cluster.join(at, false).await;
    }
    let (one, other, third, fourth) = (cluster.admin(), cluster.admin(), cluster.admin(), cluster.admin());
    let (a, b, c, d) = tokio::join!(
        one.promote_member(2),
        other.promote_member(3),
        third.promote_member(4),
        fourth.promote_member(5)
    );
    for answer in [a, b, c, d] {
        answer.expect("each is promoted in its turn");
    }
    assert_eq!(cluster.voters().await, [1, 2, 3, 4, 5]);
}

/// Waits until the node has been unresponsive for so long that the leader counts it as down.
async fn until_unresponsive(cluster: &Cluster, at: usize) {
    let leader = cluster.node(cluster.leader().await).service().clone();
    eventually(DEADLINE, "a dead node to be noticed", async || {
        let replication = leader.status().replication;
        let dead = replication.iter().find(|member| member.id == at as u64 + 1)?;
        dead.silent_ms.is_none_or(|ms| ms > 3_000).then_some(())
    })
    .await;
}

#[track_caller]
fn refused(answer: Result<ClusterStatus, LockError>, expected: &str) -> String {
    match answer {
        Err(LockError::Invalid { slug, detail }) if slug == expected => detail,
        other => panic!("{expected} was expected, not {other:?}"),
    }
}

/// `cluster_tests::reconfiguration` tests the same for a member that has only just died.
#[thorough::only]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_change_that_would_stop_the_cluster_is_refused() {
    let mut cluster = Cluster::start(3).await;
    // One of three members is dead. The dead one can be removed, but not one of the other two: the cluster
    // would stop.
    let dead = cluster.follower().await;
    cluster.stop(dead).await;
    let alive = cluster.follower().await as u64 + 1;
    until_unresponsive(&cluster, dead).await;
    let detail = refused(cluster.admin().remove_member(alive).await, "membership-refused");
    assert!(detail.contains("would lose its quorum"), "{detail}");
    cluster.admin().remove_member(dead as u64 + 1).await.expect("the dead one can go");
    assert_eq!(cluster.voters().await.len(), 2);
}

/// Single-threaded, because tokio can pause its clock only on that runtime.
#[tokio::test]
async fn only_a_learner_that_answers_is_promoted_and_the_last_voter_stays() {
    let mut cluster = Cluster::start_with_guests(1, 1).await;
    let unknown = cluster.admin().promote_member(9).await;
    assert!(refused(unknown, "membership-refused").contains("add it first"));

    cluster.join(1, false).await;
    let leader = cluster.node(0).service().clone();
    eventually(DEADLINE, "the learner to answer the leader", async || {
        let status = leader.status();
        let learner = status.replication.iter().find(|member| member.id == 2)?;
        let is_recorded = status.members.iter().all(|member| member.disk_recorded);
        learner.silent_ms.and(learner.matched_index).filter(|_| is_recorded)
    })
    .await;
    cluster.stop(1).await;
    // The leader waits 15 seconds for the learner.
    let (absent, ()) = tokio::join!(biased; leader.promote(2), async {
        tokio::time::pause();
        tokio::time::advance(Duration::from_secs(16)).await;
        tokio::time::resume();
    });
    let absent = absent.expect_err("the learner has just died");
    assert_eq!(absent.reason, Reason::MembershipRefused, "{absent}");
    assert!(absent.detail.contains("is not responding"), "{absent}");

    cluster.admin().remove_member(2).await.expect("a learner can be removed");
    cluster.admin().remove_member(2).await.expect("removing it again succeeds");
    refused(cluster.admin().remove_member(1).await, "last-member");
}
