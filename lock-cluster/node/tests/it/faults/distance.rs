//! Members that are far apart or have a slow disk, and what they report about it.
//!
//! The tests inject latency at the fault points that `src/faults.rs` lists: `raft.round-trip` delays the
//! network, and `raft.append` the disk. The node at index `at` has the id `at + 1`.

use std::time::{Duration, Instant};

use lock_client::{ClientConfig, LockClient};
use testkit::{DEADLINE, eventually};

use super::Cluster;
use crate::cluster::{BEFORE_EXPIRY, TTL, WAIT_MAX};

impl Cluster {
    /// Waits until a node reports at least this round trip to both others.
    async fn until_round_trips_reach(&self, at: usize, round_trip_ms: f64) {
        let cluster_client = self.cluster_client();
        eventually(DEADLINE, "the round trips", async || {
            let round_trips = cluster_client.status_of(&self.url(at)).await.ok()?.round_trips;
            let matching_peers =
                round_trips.iter().filter(|peer| peer.round_trip_ms >= round_trip_ms).count();
            (matching_peers == 2).then_some(())
        })
        .await;
    }

    /// Waits until a node has logged `message`, and returns the lines that contain it.
    async fn until_logged(&self, at: usize, message: &str) -> Vec<String> {
        eventually(DEADLINE, message, async || {
            let log = std::fs::read_to_string(self.log_file(at)).unwrap();
            let lines = Vec::from_iter(log.lines().filter(|line| line.contains(message)).map(str::to_owned));
            (!lines.is_empty()).then_some(lines)
        })
        .await
    }
}

/// Adds this latency between all members, and asserts that they grant locks before and after a failover.
async fn assert_grants_and_fails_over(cluster: Cluster, round_trip_ms: u32) {
    for at in 0..3 {
        cluster.arm(at, "raft.round-trip", &format!("delay={round_trip_ms}ms")).await;
    }
    for at in 0..3 {
        cluster.until_round_trips_reach(at, round_trip_ms.into()).await;
    }

    // A grant needs a quorum, so it takes at least one round trip.
    let mut config = cluster.client_config();
    config.ttl = TTL;
    let client = LockClient::connect(config).await.unwrap();
    let started = Instant::now();
    let grant_before = client.acquire(&["before".to_owned()], WAIT_MAX).await.unwrap();
    assert!(started.elapsed() >= Duration::from_millis(round_trip_ms.into()));

    cluster.signal(cluster.leader().await, "KILL");
    let grant_after = client.acquire(&["after".to_owned()], WAIT_MAX).await.unwrap();
    assert!(grant_after.fencing_token() > grant_before.fencing_token());
    grant_before.release().await.expect("the lock has survived the election");
}

#[tokio::test]
#[ignore = "slow"]
async fn members_300_ms_apart_grant_locks_and_replace_their_leader() {
    assert_grants_and_fails_over(Cluster::start().await, 300).await;
}

#[tokio::test]
#[ignore = "slow"]
async fn raising_max_round_trip_makes_a_slower_network_work() {
    let environment = |_| vec![("LOCK_NODE_MAX_ROUND_TRIP".to_owned(), "1100ms".to_owned())];
    assert_grants_and_fails_over(Cluster::start_with(environment).await, 1_100).await;
}

#[tokio::test]
#[ignore = "slow"]
async fn a_cluster_that_is_too_slow_for_the_ttl_is_named_as_the_cause() {
    let cluster = Cluster::start().await;
    for at in 0..3 {
        cluster.arm(at, "raft.round-trip", "delay=300ms").await;
    }
    for at in 0..3 {
        cluster.until_round_trips_reach(at, 300.0).await;
    }
    let connect = async |ttl| LockClient::connect(ClientConfig { ttl, ..cluster.client_config() }).await;
    let gate = ["gate".to_owned()];

    // The open and the first keep-alive take 600 ms together. During an election, no open succeeds, and the
    // error cannot give the time yet.
    let hasty = connect(Duration::from_millis(500)).await.unwrap();
    eventually(DEADLINE, "the advice to raise the TTL", async || {
        let error = hasty.acquire(&gate, Duration::ZERO).await.unwrap_err();
        error.to_string().contains("a TTL of 500ms; if that continues, raise the TTL").then_some(())
    })
    .await;

    // The advice works.
    drop(connect(TTL).await.unwrap().acquire(&gate, WAIT_MAX).await.unwrap());
}

#[tokio::test]
#[ignore = "slow"]
async fn the_log_names_a_slow_member_and_a_stalled_disk_with_the_setting() {
    let cluster = Cluster::start().await;
    let leader = cluster.leader().await;
    let follower = (leader + 1) % 3;

    // Wait for any measurement: a follower whose disk stalls before its first entry never learns its peers.
    cluster.until_round_trips_reach(follower, 0.0).await;
    cluster.arm(follower, "raft.round-trip", "delay=500ms").await;
    cluster.arm(follower, "raft.append", "delay=60s").await;
    let client = LockClient::connect(cluster.client_config()).await.unwrap();
    let _grant = client.acquire(&["gate".to_owned()], WAIT_MAX).await.unwrap();

    eventually(BEFORE_EXPIRY, "the follower not to be ready", async || {
        let response = cluster.http.get(format!("{}/readyz", cluster.url(follower))).send().await.ok()?;
        (response.status() == 503 && response.text().await.ok()?.contains("ms for the disk")).then_some(())
    })
    .await;

    // Each warning is logged once, and names the flag to change.
    let slow_member = format!("member {} responds slowly: a round trip took ", leader + 1);
    let stalled_disk = format!("the disk of member {} has stalled", follower + 1);
    for message in [slow_member, stalled_disk] {
        let lines = cluster.until_logged(follower, &message).await;
        assert_eq!(lines.len(), 1, "{lines:#?}");
        assert!(lines[0].contains("--max-round-trip"), "{lines:#?}");
    }
}

#[tokio::test]
async fn the_log_gives_the_time_of_a_slow_write() {
    let cluster = Cluster::start().await;
    let follower = (cluster.leader().await + 1) % 3;
    cluster.arm(follower, "raft.append", "delay=600ms").await;
    let client = LockClient::connect(cluster.client_config()).await.unwrap();
    let _grant = client.acquire(&["gate".to_owned()], WAIT_MAX).await.unwrap();

    let lines = cluster.until_logged(follower, &format!("the disk of member {} is slow", follower + 1)).await;
    assert!(lines[0].contains("a write took "), "{lines:#?}");
    assert!(lines[0].contains("--max-round-trip"), "{lines:#?}");
}

#[tokio::test]
async fn a_leader_that_can_send_but_not_receive_is_replaced() {
    let cluster = Cluster::start().await;
    let old_leader = cluster.leader().await;
    cluster.until_round_trips_reach((old_leader + 1) % 3, 0.0).await;

    // Create a one-way partition, in which the leader receives nothing.
    for id in 1..=3 {
        cluster.arm(old_leader, &format!("raft.peer/{id}"), "drop-reply").await;
    }

    eventually(DEADLINE, "another leader", async || (cluster.leader().await != old_leader).then_some(()))
        .await;
}
