//! The Rust client behind a load balancer, with no direct route to the members.
#![allow(clippy::unwrap_used, reason = "in a test a panic is a verdict")]

use std::sync::Mutex;
use std::time::Duration;

use lock_client::{ClientConfig, ClusterClient, Grant, LockClient};
use serde_json::json;
use testkit::{DEADLINE, LockCluster, eventually};
use tokio::net::TcpListener;

use crate::cluster::{TTL, WAIT};
use crate::proxy::Proxy;

/// Three members behind a round-robin proxy. A client that follows a redirect to the leader gets no response.
struct BalancedCluster {
    cluster: LockCluster,
    /// Where the members really listen.
    member_urls: Vec<String>,
    balancer: Proxy,
    /// The client address that the members advertise. It never responds.
    _unreachable: TcpListener,
}

impl BalancedCluster {
    async fn start() -> Self {
        let unreachable = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let member_urls = Mutex::new(Vec::new());
        let cluster = LockCluster::start_with(3, |config| {
            member_urls.lock().unwrap().push(format!("http://{}", config.client_addr));
            config.enable_faults = true;
            for member in &mut config.members {
                member.client_addr = unreachable.local_addr().unwrap().to_string();
            }
        })
        .await;

        let member_urls = member_urls.into_inner().unwrap();
        let balancer = Proxy::round_robin(&member_urls).await;
        Self { cluster, balancer, member_urls, _unreachable: unreachable }
    }

    fn config(&self, ttl: Duration) -> ClientConfig {
        ClientConfig { ttl, ..ClientConfig::new([self.balancer.url()]) }
    }

    /// Connects a new client through the load balancer, and acquires the lock `name`.
    async fn hold(&self, name: &str, ttl: Duration) -> (LockClient, Grant) {
        let client = LockClient::connect(self.config(ttl)).await.unwrap();
        let grant = client.acquire(&[name.to_owned()], WAIT).await.unwrap();
        (client, grant)
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow"]
async fn clients_find_the_leader_also_during_a_rolling_restart() {
    let mut balanced = BalancedCluster::start().await;

    // The first client stops at the leader, so round-robin sends the second one to a follower first.
    let holders = [balanced.hold("a", TTL).await, balanced.hold("b", TTL).await];

    for at in 0..3 {
        balanced.cluster.stop(at).await;
        for (client, _) in &holders {
            client.check(DEADLINE).await.unwrap();
        }
        balanced.cluster.launch(at).await;
    }

    // Both locks are still held.
    let cluster_client = ClusterClient::new(balanced.config(TTL)).unwrap();
    assert_eq!(cluster_client.locks("", 10).await.unwrap().locks.len(), 2);
}

/// A partitioned leader takes 10 seconds to fail a command, which is longer than this session has left.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow"]
async fn a_holder_keeps_its_lock_when_the_leader_is_cut_off_just_before_a_keep_alive() {
    let ttl = Duration::from_secs(14);
    let balanced = BalancedCluster::start().await;
    let (_client, grant) = balanced.hold("a", ttl).await;

    // Hold back the next keep-alive until it is due, after a third of the TTL.
    let pause = grant.pause_keep_alive();
    let old_deadline = grant.deadline();
    tokio::time::sleep(ttl / 3).await;

    // Partition the leader from its peers, and then resume the keep-alives.
    let leader_url = &balanced.member_urls[balanced.cluster.leader().await];
    for id in 1..=3 {
        let request = testkit::http_client().put(format!("{leader_url}/v1/faults/raft.peer/{id}"));
        request.json(&json!({ "effect": "error=503" })).send().await.unwrap().error_for_status().unwrap();
    }
    drop(pause);

    // Only a successful keep-alive moves the deadline.
    eventually(DEADLINE, "a keep-alive at the new leader", async || {
        assert!(!grant.is_lost());
        (grant.deadline() > old_deadline + ttl / 4).then_some(())
    })
    .await;
}
