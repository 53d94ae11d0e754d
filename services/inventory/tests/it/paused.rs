//! Holders that are paused for longer than their lock lives, while another instance sells the last ticket. Only a checked write
//! prevents that the ticket is sold twice.

use std::time::Duration;

use futures::future::join_all;
use guard::RivalArgs;
use reqwest::Method;
use testkit::{LockCluster, LockServer, eventually};
use ticketing_types::Strategy;

use crate::shop::{Reply, Shop, cart};

const TRIES: u64 = 5;
const SOON: Duration = Duration::from_secs(60);

/// Pauses the holders of five events at the same time. Returns the answers to them, and how many tickets were sold twice.
async fn holders_are_paused(shop: Shop, strategy: Strategy, pause: &str) -> (Vec<Reply>, i64) {
    let fault = format!("inventory.critical-section=pause={pause}");
    let headers = [("lock-strategy", strategy.name()), ("fault", &fault)];
    let events: Vec<_> = (0..TRIES).map(|number| format!("{strategy}-{number}")).collect();
    for event in &events {
        shop.event(event, 1).await;
    }
    let before = shop.fired(0).await;
    let paused = join_all(events.iter().map(async |event| {
        let tickets = cart("ann", &[(event, 1)]);
        shop.send(0, Method::PUT, &format!("/v1/holds/{event}-paused"), &headers, Some(&tickets)).await
    }));
    let others = async {
        let inside = async || (shop.fired(0).await == before + TRIES).then_some(());
        eventually(SOON, "all holders are inside", inside).await;
        join_all(events.iter().map(async |event| {
            let id = format!("{event}-other");
            shop.place(1, &id, &cart("bob", &[(event, 1)]), strategy).await.is(201);
        }))
        .await;
    };
    let (replies, _) = tokio::join!(paused, others);
    let mut oversold = 0;
    for (event, reply) in events.iter().zip(&replies) {
        for (at, id) in ["other", "paused"].into_iter().enumerate() {
            if id == "other" || reply.status == 201 {
                shop.confirm(at, &format!("{event}-{id}")).await.is(200);
            }
        }
        oversold += shop.stock(event).await.oversold;
    }
    shop.close().await;
    (replies, oversold)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn after_a_long_pause_redis_and_raft_unfenced_oversell_and_raft_and_etcd_and_consul_never() {
    let Some(redis) = LockServer::start("redis").await else { return };
    let Some(etcd) = LockServer::start("etcd").await else { return };
    let Some(consul) = LockServer::start("consul").await else { return };
    let cluster = LockCluster::start(1).await;
    let db = testkit::sqlite();
    // Each strategy has its own instances, so that all pauses pass at the same time.
    let open = || {
        Shop::open_with(&db, 2, |config| {
            config.guard.cluster.lock_urls = cluster.urls();
            config.guard.session_ttl = Duration::from_secs(2);
            config.guard.rivals = RivalArgs {
                redis_url: Some(redis.url()),
                etcd_urls: vec![etcd.url()],
                consul_url: Some(consul.url()),
            };
        })
    };
    let unchecked = [Strategy::Redis, Strategy::RaftUnfenced].map(async |strategy| {
        let (_, oversold) = holders_are_paused(open().await, strategy, "12s").await;
        assert!(oversold >= 1, "{strategy} oversold in none of {TRIES} tries");
    });
    // A session of Consul lives for 10 to 20 seconds.
    let checked = [Strategy::Raft, Strategy::Etcd, Strategy::Consul].map(async |strategy| {
        let (replies, oversold) = holders_are_paused(open().await, strategy, "25s").await;
        assert_eq!(oversold, 0, "{strategy}");
        for reply in replies {
            reply.is_problem(409, "stale-fencing-token");
        }
    });
    tokio::join!(join_all(unchecked), join_all(checked));
    cluster.shutdown().await;
}
