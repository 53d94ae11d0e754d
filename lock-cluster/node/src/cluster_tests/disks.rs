//! Members that have lost their disks.

use testkit::{found_within, repeat_until};
use tokio::net::TcpStream;
use tokio_util::sync::CancellationToken;

use super::*;
use crate::HostedNode;

/// Several times the half second that a founder without others waits before it founds a cluster.
const LONG_ENOUGH: Duration = Duration::from_millis(if thorough::enabled!() { 3_000 } else { 1_500 });

/// The reason for which the node has to stop.
async fn stops(cluster: &Cluster, at: usize) -> String {
    tokio::time::timeout(DEADLINE, cluster.node(at).failed()).await.expect("it notices in time")
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_member_that_lost_its_disk_is_refused_with_what_to_do() {
    let mut cluster = Cluster::start(3).await;
    let leader = cluster.leader().await;
    let lost = (leader + 1) % 3;
    cluster.in_step().await;
    cluster.stop(lost).await;
    cluster.dirs[lost] = tempfile::tempdir().unwrap();
    cluster.launch(lost).await;
    let why = stops(&cluster, lost).await;
    assert!(why.contains("add it again"), "{why}");
    let status = cluster.service(lost).status();
    assert_eq!((status.applied_index, status.term), (None, 0), "it has received no entry and has not voted");
    cluster.stop(lost).await;

    // A member with a new id can replace it, too.
    let new = cluster.take_in().await;
    cluster.remove(lost).await.unwrap();
    cluster.in_step().await;
    assert_eq!(cluster.service(new).status().members.len(), 3);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_founder_that_lost_its_disk_founds_no_second_cluster() {
    let mut cluster = Cluster::start(3).await;
    let session_id = cluster.open_session(300_000).await;
    let held = cluster.acquire_now(session_id, 1, "gate").await;
    cluster.in_step().await;
    for at in 0..3 {
        cluster.stop(at).await;
    }
    cluster.dirs[0] = tempfile::tempdir().unwrap();
    // The other members do not run yet. It waits for them, and does not found a cluster alone.
    cluster.launch(0).await;
    cluster.launch(1).await;
    let why = stops(&cluster, 0).await;
    assert!(why.contains("add it again"), "{why}");
    assert_eq!(cluster.service(0).status().members, []);
    cluster.stop(0).await;

    cluster.launch(2).await;
    assert_eq!(cluster.acquire_now(session_id, 1, "gate").await, held, "the others remember");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_disk_of_a_new_member_is_recorded_before_it_votes() {
    let mut cluster = Cluster::start(2).await;
    let new = cluster.take_in().await;
    let members = cluster.lead().await.status().members;
    assert!(members.iter().all(|member| member.disk_recorded), "{members:?}");
    cluster.in_step().await;
    cluster.stop(new).await;
    cluster.dirs[new] = tempfile::tempdir().unwrap();
    cluster.launch(new).await;
    let why = stops(&cluster, new).await;
    assert!(why.contains("add it again"), "{why}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_member_that_is_added_again_under_its_id_is_recorded_with_its_new_disk() {
    let mut cluster = Cluster::start(3).await;
    let leader = cluster.pin_leader().await;
    cluster.in_step().await;
    let service = cluster.service(leader).clone();
    let lost = (leader + 1) % 3;
    let id = lost as u64 + 1;
    cluster.stop(lost).await;
    cluster.remove(lost).await.unwrap();
    cluster.add(lost).await.unwrap();
    let recorded = || {
        let members = service.status().members;
        members.iter().any(|member| member.id == id && member.disk_recorded)
    };
    // It does not run, so the leader knows only the disk that it has shown before the removal.
    let shown = found_within(Duration::from_millis(1_500), async || recorded().then_some(())).await;
    assert!(shown.is_none(), "the disk that is gone was recorded again");

    cluster.dirs[lost] = tempfile::tempdir().unwrap();
    cluster.allow_elections();
    cluster.launch(lost).await;
    cluster.promote(lost).await.unwrap();
    eventually(DEADLINE, "its disk to be recorded", async || recorded().then_some(())).await;
    cluster.in_step().await;
}

/// Asserts that no other member has made the node stop.
async fn keeps_running(cluster: &Cluster, at: usize) {
    let told = tokio::time::timeout(Duration::from_millis(200), cluster.node(at).failed()).await;
    assert!(told.is_err(), "it stops: {told:?}");
}

/// Removes a member, and adds it again under its id with an empty disk, as a voter.
async fn replace_disk(cluster: &mut Cluster, at: usize) {
    cluster.stop(at).await;
    cluster.remove(at).await.unwrap();
    cluster.dirs[at] = tempfile::tempdir().unwrap();
    cluster.launch(at).await;
    cluster.add(at).await.unwrap();
    cluster.promote(at).await.unwrap();
    eventually(DEADLINE, "its disk to be recorded", async || {
        let status = cluster.service(at).status();
        status.members.iter().all(|member| member.disk_recorded).then_some(())
    })
    .await;
}

/// Its record of disks is outdated, and only the member that it would refuse can send it the new one.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_learner_with_an_outdated_record_of_disks_follows_the_member_with_the_new_disk() {
    let mut cluster = Cluster::start(3).await;
    let leader = cluster.leader().await;
    let (renewed, third) = ((leader + 1) % 3, (leader + 2) % 3);
    let asleep = cluster.add_learner().await;
    cluster.in_step().await;
    let slept_from = cluster.service(asleep).status().last_log_index;
    cluster.stop(asleep).await;
    replace_disk(&mut cluster, renewed).await;
    // The others are removed, until the member with the new disk leads alone.
    for at in [third, leader] {
        cluster.remove(at).await.unwrap();
        cluster.stop(at).await;
    }
    assert_eq!(cluster.leader().await, renewed);

    cluster.launch(asleep).await;
    cluster.in_step().await;
    assert!(cluster.service(asleep).status().last_log_index > slept_from);
    keeps_running(&cluster, renewed).await;
}

/// A removed node receives no changes, so its record of disks becomes outdated.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_removed_node_refuses_no_new_disk() {
    let mut cluster = Cluster::start(4).await;
    let leader = cluster.leader().await;
    let (removed, renewed) = ((leader + 1) % 4, (leader + 2) % 4);
    cluster.in_step().await;
    cluster.remove(removed).await.unwrap();
    eventually(DEADLINE, "it to know that it was removed", async || {
        (cluster.service(removed).status().role == Role::Removed).then_some(())
    })
    .await;
    replace_disk(&mut cluster, renewed).await;
    keeps_running(&cluster, renewed).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_founder_of_a_cluster_that_grew_founds_no_second_one_on_an_empty_disk() {
    let mut cluster = Cluster::start(1).await;
    for _ in 0..2 {
        cluster.take_in().await;
    }
    cluster.in_step().await;
    // The founder waits half a second for a call of the leader. During a stall, the leader cannot call.
    repeat_until("the founder does not lead alone", async || {
        cluster.stop(0).await;
        cluster.dirs[0] = tempfile::tempdir().unwrap();
        // Configured without the others, as when it founded the cluster.
        let alone = NodeConfig { members: vec![cluster.members[0].clone()], ..cluster.config(0) };
        assert_ne!(cluster.leader().await, 0);
        cluster.nodes[0] = Some(start_node(alone).await.unwrap());
        let leader = found_within(LONG_ENOUGH, async || cluster.service(0).status().leader).await;
        leader.is_none().then_some(())
    })
    .await;
    assert_eq!(cluster.service(0).status().members, []);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_hosted_member_that_lost_its_disk_closes_its_ports_before_its_host_has_drained() {
    let mut cluster = Cluster::start(3).await;
    let lost = (cluster.leader().await + 1) % 3;
    cluster.in_step().await;
    cluster.stop(lost).await;
    cluster.dirs[lost] = tempfile::tempdir().unwrap();
    let program = CancellationToken::new();
    let hosted = HostedNode::start(cluster.config(lost), &program).await.unwrap();
    tokio::time::timeout(DEADLINE, program.cancelled()).await.expect("the program ends");
    for addr in [&cluster.members[lost].peer_addr, &cluster.members[lost].client_addr] {
        eventually(DEADLINE, "a port to be closed", async || TcpStream::connect(addr).await.err()).await;
    }
    hosted.leave().await;
}
