//! Bootstrap: it happens once, needs all configured members, and gives the cluster an id.
//!
//! Each member stores that id in its log, and in the `identity` file in its data directory.

use std::fs;

use futures::future::join_all;
use testkit::found_within;

use super::*;
use crate::raft::ClusterId;

/// Several times as long as a bootstrap takes.
fn observation_time() -> Duration {
    Duration::from_millis(if testkit::is_thorough() { 7_000 } else { 1_000 })
}

/// Asserts that no member bootstraps a cluster within [`observation_time`].
async fn assert_no_bootstrap(cluster: &Cluster) {
    let log_index = found_within(observation_time(), async || {
        cluster.running().find_map(|(_, node)| node.service().status().last_log_index)
    });
    assert_eq!(log_index.await, None, "a member has bootstrapped a cluster");
}

/// Waits until all running members report the same cluster id, and returns it.
async fn agreed_cluster_id(cluster: &Cluster) -> Uuid {
    eventually(DEADLINE, "all members to report one cluster id", async || {
        let mut ids = cluster.running().map(|(_, node)| node.service().status().cluster_id);
        let first = ids.next()??;
        ids.all(|id| id == Some(first)).then_some(first)
    })
    .await
}

fn read_identity(cluster: &Cluster, index: usize) -> String {
    fs::read_to_string(cluster.dirs[index].path().join("identity")).unwrap()
}

/// Returns a member's identity file once it contains the cluster id, which can reach the log first.
async fn wait_for_identity(cluster: &Cluster, index: usize, cluster_id: Uuid) -> String {
    let line = format!("cluster {cluster_id}\n");
    eventually(DEADLINE, "the identity file to name the cluster", async || {
        Some(read_identity(cluster, index)).filter(|text| text.ends_with(&line))
    })
    .await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn bootstrap_waits_for_all_members_and_each_stores_the_cluster_id() {
    let mut cluster = Cluster::stopped(3);
    for index in [0, 1] {
        cluster.launch(index).await;
    }
    assert_no_bootstrap(&cluster).await;

    cluster.launch(2).await;
    let leader = cluster.leader().await;
    cluster.wait_for_catch_up().await;
    let members = cluster.service(leader).status().members;
    assert!(members.iter().all(|member| member.disk_recorded), "all disk ids are recorded");
    let cluster_id = agreed_cluster_id(&cluster).await;
    for index in 0..3 {
        wait_for_identity(&cluster, index, cluster_id).await;
    }

    // A member that is added later belongs to it, too.
    let added = cluster.add_voter().await;
    assert_eq!(agreed_cluster_id(&cluster).await, cluster_id);
    wait_for_identity(&cluster, added, cluster_id).await;
}

/// Two of three have lost their disks, and the third, which has the only copy, is down. The two are a
/// majority, and must not bootstrap another cluster.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_majority_with_empty_disks_does_not_bootstrap_a_second_cluster() {
    let mut cluster = Cluster::start(3).await;
    let session_id = cluster.open_session(LONG_TTL_MS).await;
    cluster.acquire_now(session_id, 1, "gate").await;
    cluster.wait_for_catch_up().await;
    let last_index = cluster.service(1).status().last_log_index;
    let cluster_id = agreed_cluster_id(&cluster).await;

    for index in 0..3 {
        cluster.stop(index).await;
    }
    for index in [0, 2] {
        cluster.wipe_disk(index);
        cluster.launch(index).await;
    }
    assert_no_bootstrap(&cluster).await;

    // The third rejects both.
    cluster.launch(1).await;
    for index in [0, 2] {
        let reason = tokio::time::timeout(DEADLINE, cluster.node(index).failed()).await;
        let reason = reason.expect("the member fails in time");
        assert!(reason.contains("disk id differs"), "{reason}");
    }
    let survivor = cluster.service(1).status();
    assert_eq!(survivor.cluster_id, Some(cluster_id));
    assert!(survivor.last_log_index >= last_index, "the survivor's log is intact");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_founder_that_crashed_before_it_wrote_its_identity_does_so_at_its_next_start() {
    let mut cluster = Cluster::start(1).await;
    let cluster_id = agreed_cluster_id(&cluster).await;
    let original = wait_for_identity(&cluster, 0, cluster_id).await;
    cluster.stop(0).await;

    // Simulate the crash by removing the cluster id from the file.
    let file = cluster.dirs[0].path().join("identity");
    let without_cluster_id: String = original
        .lines()
        .filter(|line| !line.starts_with("cluster"))
        .map(|line| format!("{line}\n"))
        .collect();
    assert_ne!(original, without_cluster_id);
    fs::write(&file, &without_cluster_id).unwrap();

    cluster.launch(0).await;
    assert_eq!(read_identity(&cluster, 0), original);
    assert_eq!(agreed_cluster_id(&cluster).await, cluster_id);
    cluster.stop(0).await;

    // The member must not start if its log and its identity file name different clusters.
    let other = ClusterId::from_u128(7);
    fs::write(&file, format!("{without_cluster_id}cluster {other}\n")).unwrap();
    let result = start_node(cluster.config(0)).await;
    let error = format!("{:#}", result.err().expect("the node refuses to start"));
    assert!(error.contains("belongs to cluster"), "{error}");
}

/// This state arises if a member crashed while it was being added, or if its log was truncated.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_member_with_a_cluster_id_but_an_empty_log_prevents_a_bootstrap() {
    // Run once for the bootstrapping member, and once for the other one.
    join_all([0, 1].map(async |foreign_member| {
        let mut cluster = Cluster::stopped(2);
        cluster.launch(foreign_member).await;
        cluster.stop(foreign_member).await;

        let file = cluster.dirs[foreign_member].path().join("identity");
        let text = read_identity(&cluster, foreign_member);
        fs::write(&file, format!("{text}cluster {}\n", ClusterId::from_u128(7))).unwrap();
        for index in [0, 1] {
            cluster.launch(index).await;
        }
        assert_no_bootstrap(&cluster).await;
    }))
    .await;
}
