//! Members on a network that carries small messages, but loses large ones or is very slow.
//!
//! A [`Fleet`] is a cluster of `lock-node` processes, which the tests address by zero-based index.
#![allow(clippy::unwrap_used, reason = "in a test a panic is a verdict")]

use testkit::{DEADLINE, eventually};

use super::Fleet;
use crate::cluster::WAIT;
use crate::proxy::Proxy;

/// The route by which the other members reach one member.
struct PeerLink {
    proxy: Proxy,
    /// The flags that make the member listen behind the proxy. It needs them at every start.
    flags: Vec<String>,
}

impl Fleet {
    /// Starts three members, each with a proxy in front of its peer port.
    async fn behind_proxies() -> (Self, Vec<PeerLink>) {
        let mut fleet = Self::new();
        let mut links = Vec::new();
        for member in &mut fleet.members {
            let proxy = Proxy::to(&format!("http://{}", member.peer_addr)).await;
            let proxy_addr = proxy.url().replace("http://", "");
            let listen_addr = std::mem::replace(&mut member.peer_addr, proxy_addr);
            links.push(PeerLink { proxy, flags: vec!["--peer-addr".to_owned(), listen_addr] });
        }

        for (at, link) in links.iter().enumerate() {
            fleet.start(at, &link.flags);
        }
        // All members are running, so this only waits until they are ready.
        fleet.start_all().await;
        (fleet, links)
    }
}

/// The names for one acquire of 4 kB.
fn long_names(number: usize) -> Vec<String> {
    (0..16).map(|name| format!("{number}/{name:0>250}")).collect()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_leader_whose_entries_are_lost_says_why_is_not_ready_and_recovers() {
    let (mut fleet, links) = Fleet::behind_proxies().await;
    let follower = (fleet.leader().await + 1) % 3;
    fleet.kill(follower).await;
    let client = fleet.client().await;
    client.check(DEADLINE).await.unwrap();

    // Heartbeats still arrive, but a large log entry does not. The leader's warning suggests a wrong MTU.
    for link in &links {
        link.proxy.drop_large_requests(true);
    }
    let acquire = tokio::spawn(async move { client.acquire(&long_names(0), WAIT).await });
    fleet.until_logged(&[0, 1, 2], "MTU").await;
    let leader = (0..3).find(|at| fleet.log(*at).contains("MTU")).unwrap();
    let readiness = testkit::http_client().get(fleet.url(leader) + "/readyz").send().await.unwrap();
    assert_eq!(readiness.status(), 503);

    // Repair the network.
    for link in &links {
        link.proxy.drop_large_requests(false);
    }
    acquire.abort();
    fleet.until_ready(leader).await;
    fleet.assert_grants().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow"]
async fn a_follower_catches_up_although_one_request_outlasts_the_stall_deadline() {
    let (mut fleet, links) = Fleet::behind_proxies().await;
    let follower = (fleet.leader().await + 1) % 3;
    fleet.kill(follower).await;
    let client = fleet.client().await;
    let mut grants = Vec::new();
    for number in 0..15 {
        grants.push(client.acquire(&long_names(number), WAIT).await.unwrap());
    }

    // The follower has missed 60 kB. At 20 kB per second, that takes longer than the two-second stall
    // deadline.
    links[follower].proxy.throttle_requests();
    fleet.start(follower, &links[follower].flags);
    eventually(DEADLINE, "the leader to know that the follower has all entries", async || {
        let status = fleet.status(fleet.leader().await).await;
        let all_caught_up = status.replication.iter().all(|peer| peer.lag == 0);
        (status.replication.len() == 2 && all_caught_up).then_some(())
    })
    .await;
}
