//! Members that have lost their disks, and with them their votes and log entries.
//!
//! The log records each member's *disk id*. A member that returns with another one is rejected until it is
//! removed and added again. A *founder* is one of the members that bootstrapped the cluster.

use testkit::{found_within, repeat_until};
use tokio::net::TcpStream;
use tokio_util::sync::CancellationToken;

use super::*;
use crate::HostedNode;

/// Several times the half second that a sole configured member waits before it bootstraps.
fn observation_time() -> Duration {
    Duration::from_millis(if testkit::is_thorough() { 3_000 } else { 1_500 })
}

/// Waits until the member fails, and returns the reason.
async fn failure_reason(cluster: &Cluster, index: usize) -> String {
    tokio::time::timeout(DEADLINE, cluster.node(index).failed()).await.expect("the member fails in time")
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_member_that_lost_its_disk_is_rejected_with_recovery_advice() {
    let mut cluster = Cluster::start(3).await;
    let leader = cluster.leader().await;
    let lost = (leader + 1) % 3;
    cluster.wait_for_catch_up().await;

    cluster.stop(lost).await;
    cluster.wipe_disk(lost);
    cluster.launch(lost).await;

    let reason = failure_reason(&cluster, lost).await;
    assert!(reason.contains("add it again"), "{reason}");
    let status = cluster.service(lost).status();
    assert_eq!(status.applied_index, None, "the member that lost its disk has applied no entry");
    assert_eq!(status.term, 0, "the member that lost its disk has not voted");
    cluster.stop(lost).await;

    // A member with a new id can replace it, too.
    let added = cluster.add_voter().await;
    cluster.remove(lost).await.unwrap();
    cluster.wait_for_catch_up().await;
    assert_eq!(cluster.service(added).status().members.len(), 3);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_founder_that_lost_its_disk_does_not_bootstrap_again() {
    let mut cluster = Cluster::start(3).await;
    let session_id = cluster.open_session(LONG_TTL_MS).await;
    let grant = cluster.acquire_now(session_id, 1, "gate").await;
    cluster.wait_for_catch_up().await;

    for index in 0..3 {
        cluster.stop(index).await;
    }
    cluster.wipe_disk(0);
    // The other members are not running yet. This one must wait for them instead of bootstrapping alone.
    cluster.launch(0).await;
    cluster.launch(1).await;

    let reason = failure_reason(&cluster, 0).await;
    assert!(reason.contains("add it again"), "{reason}");
    assert_eq!(cluster.service(0).status().members, []);
    cluster.stop(0).await;

    cluster.launch(2).await;
    assert_eq!(cluster.acquire_now(session_id, 1, "gate").await, grant, "the other members keep the grant");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_disk_of_a_new_member_is_recorded_before_it_votes() {
    let mut cluster = Cluster::start(2).await;
    let added = cluster.add_voter().await;
    let members = cluster.leader_service().await.status().members;
    assert!(members.iter().all(|member| member.disk_recorded), "{members:?}");
    cluster.wait_for_catch_up().await;

    cluster.stop(added).await;
    cluster.wipe_disk(added);
    cluster.launch(added).await;

    let reason = failure_reason(&cluster, added).await;
    assert!(reason.contains("add it again"), "{reason}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_member_that_is_added_again_under_its_id_is_recorded_with_its_new_disk() {
    let mut cluster = Cluster::start(3).await;
    let leader = cluster.pin_leader().await;
    cluster.wait_for_catch_up().await;
    let service = cluster.service(leader).clone();
    let lost = (leader + 1) % 3;
    let id = member_id(lost);

    cluster.stop(lost).await;
    cluster.remove(lost).await.unwrap();
    cluster.add(lost).await.unwrap();
    let is_disk_recorded = || {
        let members = service.status().members;
        members.iter().any(|member| member.id == id && member.disk_recorded)
    };
    // The member is down, so the leader has only seen its disk id from before the removal.
    let recorded =
        found_within(Duration::from_millis(1_500), async || is_disk_recorded().then_some(())).await;
    assert!(recorded.is_none(), "the disk that is gone was recorded again");

    cluster.wipe_disk(lost);
    cluster.allow_elections();
    cluster.launch(lost).await;
    cluster.promote(lost).await.unwrap();
    eventually(DEADLINE, "the new disk to be recorded", async || is_disk_recorded().then_some(())).await;
    cluster.wait_for_catch_up().await;
}

/// Asserts that the member does not fail within 200 ms.
async fn assert_keeps_running(cluster: &Cluster, index: usize) {
    let failure = tokio::time::timeout(Duration::from_millis(200), cluster.node(index).failed()).await;
    assert!(failure.is_err(), "the member has failed: {failure:?}");
}

/// Removes a member, and adds it again under its id with an empty disk, as a voter.
async fn replace_disk(cluster: &mut Cluster, index: usize) {
    cluster.stop(index).await;
    cluster.remove(index).await.unwrap();
    cluster.wipe_disk(index);
    cluster.launch(index).await;
    cluster.add(index).await.unwrap();
    cluster.promote(index).await.unwrap();
    eventually(DEADLINE, "the new disk to be recorded", async || {
        let status = cluster.service(index).status();
        status.members.iter().all(|member| member.disk_recorded).then_some(())
    })
    .await;
}

/// The learner's log has the leader's old disk id. If the learner rejected the leader for that, it would
/// never receive the new one.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_learner_with_an_outdated_record_of_disks_follows_the_member_with_the_new_disk() {
    let mut cluster = Cluster::start(3).await;
    let leader = cluster.leader().await;
    let replaced = (leader + 1) % 3;
    let third = (leader + 2) % 3;
    let learner = cluster.add_learner().await;
    cluster.wait_for_catch_up().await;
    let index_at_stop = cluster.service(learner).status().last_log_index;

    // The learner is down while a disk is replaced.
    cluster.stop(learner).await;
    replace_disk(&mut cluster, replaced).await;
    // The others are removed, until the member with the new disk leads alone.
    for index in [third, leader] {
        cluster.remove(index).await.unwrap();
        cluster.stop(index).await;
    }
    assert_eq!(cluster.leader().await, replaced);

    cluster.launch(learner).await;
    cluster.wait_for_catch_up().await;
    assert!(cluster.service(learner).status().last_log_index > index_at_stop);
    assert_keeps_running(&cluster, replaced).await;
}

/// A removed member receives no more entries, so its recorded disk ids become stale.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_removed_member_does_not_reject_a_replaced_disk() {
    let mut cluster = Cluster::start(4).await;
    let leader = cluster.leader().await;
    let removed = (leader + 1) % 4;
    let replaced = (leader + 2) % 4;
    cluster.wait_for_catch_up().await;

    cluster.remove(removed).await.unwrap();
    eventually(DEADLINE, "the member to learn of its removal", async || {
        (cluster.service(removed).status().role == Role::Removed).then_some(())
    })
    .await;
    replace_disk(&mut cluster, replaced).await;
    assert_keeps_running(&cluster, replaced).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_sole_founder_of_a_grown_cluster_does_not_bootstrap_again_on_an_empty_disk() {
    let mut cluster = Cluster::start(1).await;
    for _ in 0..2 {
        cluster.add_voter().await;
    }
    cluster.wait_for_catch_up().await;

    // The founder waits half a second for a leader to connect, which a machine stall can prevent.
    repeat_until("the founder does not lead alone", async || {
        cluster.stop(0).await;
        cluster.wipe_disk(0);
        // Configured without the others, as when it bootstrapped the cluster.
        let lone_config = NodeConfig { members: vec![cluster.members[0].clone()], ..cluster.config(0) };
        assert_ne!(cluster.leader().await, 0);
        cluster.nodes[0] = Some(start_node(lone_config).await.unwrap());
        let leader = found_within(observation_time(), async || cluster.service(0).status().leader).await;
        leader.is_none().then_some(())
    })
    .await;
    assert_eq!(cluster.service(0).status().members, []);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_hosted_member_that_lost_its_disk_closes_its_ports_before_its_host_has_drained() {
    let mut cluster = Cluster::start(3).await;
    let lost = (cluster.leader().await + 1) % 3;
    cluster.wait_for_catch_up().await;

    cluster.stop(lost).await;
    cluster.wipe_disk(lost);
    let program_shutdown = CancellationToken::new();
    let hosted =
        HostedNode::start_from(NodeSetup::new(cluster.config(lost)), &program_shutdown).await.unwrap();

    tokio::time::timeout(DEADLINE, program_shutdown.cancelled()).await.expect("the program ends");
    for addr in [&cluster.members[lost].peer_addr, &cluster.members[lost].client_addr] {
        eventually(DEADLINE, "a port to be closed", async || TcpStream::connect(addr).await.err()).await;
    }
    hosted.stop().await.expect_err("the member has failed");
}
