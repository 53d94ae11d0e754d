//! Members on a network that carries small messages, but loses large ones or is very slow.
#![allow(clippy::unwrap_used, reason = "in a test a panic is a verdict")]

use super::*;
use crate::proxy::Proxy;

impl Fleet {
    /// Starts three members, each with a proxy in front of its peer port. Returns the flags of each, too.
    async fn behind_proxies() -> (Self, Vec<(Proxy, Vec<String>)>) {
        let (mut fleet, mut proxies) = (Self::new(), Vec::new());
        for member in &mut fleet.members {
            let proxy = Proxy::to(&format!("http://{}", member.peer_addr)).await;
            let own = std::mem::replace(&mut member.peer_addr, proxy.url().replace("http://", ""));
            proxies.push((proxy, vec!["--peer-addr".to_owned(), own]));
        }
        for (at, (_, flags)) in proxies.iter().enumerate() {
            fleet.start(at, flags);
        }
        fleet.start_all().await;
        (fleet, proxies)
    }
}

/// The names for one acquire of 4 kB.
fn long_names(number: usize) -> Vec<String> {
    (0..16).map(|name| format!("{number}/{name:0>250}")).collect()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_leader_whose_entries_are_lost_says_why_is_not_ready_and_recovers() {
    let (mut fleet, proxies) = Fleet::behind_proxies().await;
    fleet.kill((fleet.leader().await + 1) % 3).await;
    let client = fleet.client().await;
    client.check(DEADLINE).await.unwrap();
    proxies.iter().for_each(|(proxy, _)| proxy.drop_large(true));
    let acquire = tokio::spawn(async move { client.acquire(&long_names(0), WAIT).await });
    fleet.until_logged(&[0, 1, 2], "MTU").await;
    let leader = (0..3).find(|at| fleet.log(*at).contains("MTU")).unwrap();
    let ready = testkit::http_client().get(fleet.url(leader) + "/readyz").send().await.unwrap();
    assert_eq!(ready.status(), 503);

    proxies.iter().for_each(|(proxy, _)| proxy.drop_large(false));
    acquire.abort();
    fleet.ready(leader).await;
    fleet.assert_grants().await;
}

#[thorough::only]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_follower_catches_up_although_one_request_outlasts_the_stall_deadline() {
    let (mut fleet, proxies) = Fleet::behind_proxies().await;
    let away = (fleet.leader().await + 1) % 3;
    fleet.kill(away).await;
    let (client, mut grants) = (fleet.client().await, Vec::new());
    for number in 0..15 {
        grants.push(client.acquire(&long_names(number), WAIT).await.unwrap());
    }
    proxies[away].0.slow_down();
    fleet.start(away, &proxies[away].1);
    eventually(DEADLINE, "the leader to know that the follower has all entries", async || {
        let status = fleet.status(fleet.leader().await).await;
        (status.replication.len() == 2 && status.replication.iter().all(|it| it.lag == 0)).then_some(())
    })
    .await;
}
