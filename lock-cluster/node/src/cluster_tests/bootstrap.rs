//! Bootstrap: it happens once, needs all configured members, and gives the cluster an id.

use std::fs;

use futures::future::join_all;
use testkit::found_within;

use super::*;
use crate::raft::ClusterId;

/// Several times as long as a bootstrap takes.
const OBSERVE_FOR: Duration = Duration::from_millis(if thorough::enabled!() { 7_000 } else { 1_000 });

/// Asserts that no member bootstraps a cluster within [`OBSERVE_FOR`].
async fn assert_no_bootstrap(cluster: &Cluster) {
    let founded = found_within(OBSERVE_FOR, async || {
        cluster.running().find_map(|(_, node)| node.service().status().last_log_index)
    });
    assert_eq!(founded.await, None, "a log was begun");
}

/// Waits until all running members report the same cluster id, and returns it.
async fn agreed_cluster_id(cluster: &Cluster) -> Uuid {
    eventually(DEADLINE, "all to be of one cluster", async || {
        let mut known = cluster.running().map(|(_, node)| node.service().status().cluster_id);
        let first = known.next()??;
        known.all(|known| known == Some(first)).then_some(first)
    })
    .await
}

fn identity(cluster: &Cluster, at: usize) -> String {
    fs::read_to_string(cluster.dirs[at].path().join("identity")).unwrap()
}

/// Returns a member's identity file once it contains the cluster id, which can reach the log first.
async fn identity_of(cluster: &Cluster, at: usize, name: Uuid) -> String {
    let line = format!("cluster {name}\n");
    eventually(DEADLINE, "its identity to name the cluster", async || {
        Some(identity(cluster, at)).filter(|text| text.ends_with(&line))
    })
    .await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn bootstrap_waits_for_all_members_and_each_stores_the_cluster_id() {
    let mut cluster = Cluster::stopped(3);
    for at in [0, 1] {
        cluster.launch(at).await;
    }
    assert_no_bootstrap(&cluster).await;
    cluster.launch(2).await;
    let leader = cluster.leader().await;
    cluster.wait_for_catch_up().await;
    let members = cluster.service(leader).status().members;
    assert!(members.iter().all(|member| member.disk_recorded), "the first entry has all disks");
    let name = agreed_cluster_id(&cluster).await;
    for at in 0..3 {
        identity_of(&cluster, at, name).await;
    }

    // A member that is added later belongs to it, too.
    let new = cluster.add_voter().await;
    assert_eq!(agreed_cluster_id(&cluster).await, name);
    identity_of(&cluster, new, name).await;
}

/// Two of three have lost their disks, and the third, which has the only copy, is down. The two are a
/// majority, and must not bootstrap another cluster.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_majority_with_empty_disks_does_not_bootstrap_a_second_cluster() {
    let mut cluster = Cluster::start(3).await;
    let session_id = cluster.open_session(300_000).await;
    cluster.acquire_now(session_id, 1, "gate").await;
    cluster.wait_for_catch_up().await;
    let kept = cluster.service(1).status().last_log_index;
    let name = agreed_cluster_id(&cluster).await;
    for at in 0..3 {
        cluster.stop(at).await;
    }
    for at in [0, 2] {
        cluster.dirs[at] = tempfile::tempdir().unwrap();
        cluster.launch(at).await;
    }
    assert_no_bootstrap(&cluster).await;

    // The third rejects both.
    cluster.launch(1).await;
    for at in [0, 2] {
        let why = tokio::time::timeout(DEADLINE, cluster.node(at).failed()).await;
        let why = why.expect("it notices in time");
        assert!(why.contains("disk id differs"), "{why}");
    }
    let rest = cluster.service(1).status();
    assert_eq!(rest.cluster_id, Some(name));
    assert!(rest.last_log_index >= kept, "all of it is still there");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_founder_that_crashed_before_it_wrote_its_identity_does_so_at_its_next_start() {
    let mut cluster = Cluster::start(1).await;
    let name = agreed_cluster_id(&cluster).await;
    let whole = identity_of(&cluster, 0, name).await;
    cluster.stop(0).await;
    let file = cluster.dirs[0].path().join("identity");
    let without: String =
        whole.lines().filter(|line| !line.starts_with("cluster")).map(|line| format!("{line}\n")).collect();
    assert_ne!(whole, without);
    fs::write(&file, &without).unwrap();
    cluster.launch(0).await;
    assert_eq!(identity(&cluster, 0), whole);
    assert_eq!(agreed_cluster_id(&cluster).await, name);
    cluster.stop(0).await;

    // The member must not start if its log and its identity file name different clusters.
    let other = ClusterId::from_u128(7);
    fs::write(&file, format!("{without}cluster {other}\n")).unwrap();
    let started = start_node(cluster.config(0)).await;
    let error = format!("{:#}", started.err().expect("it does not start"));
    assert!(error.contains("belongs to cluster"), "{error}");
}

/// This state arises if a member crashed while it was being added, or if its log was truncated.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_member_with_a_cluster_id_but_an_empty_log_prevents_a_bootstrap() {
    // Run once for the bootstrapping member, and once for the other one.
    join_all([0, 1].map(async |of_another| {
        let mut cluster = Cluster::stopped(2);
        cluster.launch(of_another).await;
        cluster.stop(of_another).await;
        let file = cluster.dirs[of_another].path().join("identity");
        let text = identity(&cluster, of_another);
        fs::write(&file, format!("{text}cluster {}\n", ClusterId::from_u128(7))).unwrap();
        for at in [0, 1] {
            cluster.launch(at).await;
        }
        assert_no_bootstrap(&cluster).await;
    }))
    .await;
}
