//! Members that are far apart or have a slow disk, and what they report about it.

use std::time::{Duration, Instant};

use lock_client::LockClient;
use testkit::{DEADLINE, eventually};

use super::Cluster;
use crate::cluster::{BEFORE_EXPIRY, TTL, WAIT_MAX};

impl Cluster {
    /// Waits until a node reports at least this round trip to both others.
    async fn until_measured(&self, at: usize, round_trip_ms: f64) {
        let cluster_client = self.cluster_client();
        eventually(DEADLINE, "the round trips", async || {
            let measured = cluster_client.node_status_of(&self.url(at)).await.ok()?.round_trips;
            (measured.iter().filter(|it| it.round_trip_ms >= round_trip_ms).count() == 2).then_some(())
        })
        .await;
    }

    /// Waits until a node has logged these words, and returns the lines that have them.
    async fn until_logged(&self, at: usize, words: &str) -> Vec<String> {
        eventually(DEADLINE, words, async || {
            let log = std::fs::read_to_string(self.log(at)).unwrap();
            let lines = Vec::from_iter(log.lines().filter(|line| line.contains(words)).map(str::to_owned));
            (!lines.is_empty()).then_some(lines)
        })
        .await
    }
}

async fn assert_grants_and_fails_over(cluster: Cluster, round_trip_ms: u32) {
    for at in 0..3 {
        cluster.arm(at, "raft.round-trip", &format!("delay={round_trip_ms}ms")).await;
    }
    for at in 0..3 {
        cluster.until_measured(at, round_trip_ms.into()).await;
    }
    let mut config = cluster.client_config();
    config.ttl = TTL;
    let (client, began) = (LockClient::connect(config).await.unwrap(), Instant::now());
    let before = client.acquire(&["before".to_owned()], WAIT_MAX).await.unwrap();
    assert!(began.elapsed() >= Duration::from_millis(round_trip_ms.into()));

    cluster.signal(cluster.leader().await, "KILL");
    let after = client.acquire(&["after".to_owned()], WAIT_MAX).await.unwrap();
    assert!(after.fencing_token() > before.fencing_token());
    before.release().await.expect("the lock has survived the election");
}

#[thorough::only]
#[tokio::test]
async fn members_300_ms_apart_grant_locks_and_replace_their_leader() {
    assert_grants_and_fails_over(Cluster::start().await, 300).await;
}

#[thorough::only]
#[tokio::test]
async fn raising_max_round_trip_makes_a_slower_network_work() {
    let setting = |_| vec![("LOCK_NODE_MAX_ROUND_TRIP".to_owned(), "1100ms".to_owned())];
    assert_grants_and_fails_over(Cluster::start_with(setting).await, 1_100).await;
}

#[thorough::only]
#[tokio::test]
async fn the_log_names_a_slow_member_and_a_stalled_disk_with_the_setting() {
    let cluster = Cluster::start().await;
    let leader = cluster.leader().await;
    let follower = (leader + 1) % 3;
    // A follower whose disk stalls before its first entry does not know the other members.
    cluster.until_measured(follower, 0.0).await;
    cluster.arm(follower, "raft.round-trip", "delay=500ms").await;
    cluster.arm(follower, "raft.append", "delay=60s").await;
    let client = LockClient::connect(cluster.client_config()).await.unwrap();
    let _grant = client.acquire(&["gate".to_owned()], WAIT_MAX).await.unwrap();

    eventually(BEFORE_EXPIRY, "the follower not to be ready", async || {
        let answer = cluster.http.get(format!("{}/readyz", cluster.url(follower))).send().await.ok()?;
        (answer.status() == 503 && answer.text().await.ok()?.contains("ms for the disk")).then_some(())
    })
    .await;
    let slow_member = format!("member {} responds slowly: a round trip took ", leader + 1);
    for words in [slow_member, format!("the disk of member {} has stalled", follower + 1)] {
        let lines = cluster.until_logged(follower, &words).await;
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
    let deaf = cluster.leader().await;
    cluster.until_measured((deaf + 1) % 3, 0.0).await;
    for id in 1..=3 {
        cluster.arm(deaf, &format!("raft.peer/{id}"), "drop-reply").await;
    }
    eventually(DEADLINE, "another leader", async || (cluster.leader().await != deaf).then_some(())).await;
}
