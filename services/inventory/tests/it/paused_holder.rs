//! A lock holder is paused until its lock expires, while another instance sells the last ticket. The
//! ticket is sold twice unless the write is *checked* against a fencing token or the stock's version.

use std::time::Duration;

use futures::future::join_all;
use guard::LockServerArgs;
use testkit::{Breakpoint, LockCluster, LockServer, Reply};
use ticketing_types::Strategy;

use crate::shop::{SECTION, Shop, cart};

const EVENT_COUNT: u64 = 5;

struct Outcome {
    /// The responses to the paused holders.
    replies: Vec<Reply>,
    /// The oversold tickets of all events.
    oversold: i64,
}

/// Pauses the lock holder of each event until another instance has given its only seat to another buyer.
async fn sell_while_holders_are_paused(shop: Shop, strategy: Strategy) -> Outcome {
    let events: Vec<_> = (0..EVENT_COUNT).map(|number| format!("{strategy}-{number}")).collect();
    for event in &events {
        shop.create_event(event, 1).await;
    }

    // On instance 0, Ann takes each lock, reads the stock, and is paused.
    let breakpoint = Breakpoint::pausing_at(&shop.urls[..1], SECTION).await;
    let place_paused = |event: &String| {
        shop.place_paused(&breakpoint, 0, &format!("{event}-paused"), &cart("ann", &[(event, 1)]), strategy)
    };
    let paused: Vec<_> = events.iter().map(place_paused).collect();
    breakpoint.reached_by(EVENT_COUNT).await;

    // On instance 1, Bob gets each lock when it expires, and takes the seat.
    join_all(events.iter().map(async |event| {
        shop.place(1, &format!("{event}-other"), &cart("bob", &[(event, 1)]), strategy).await.is(201);
    }))
    .await;

    // Ann resumes, and tries to write.
    breakpoint.release().await;
    let replies: Vec<_> = join_all(paused).await.into_iter().map(|reply| reply.expect("no panic")).collect();

    // Turn every successful hold into a ticket.
    let mut oversold = 0;
    for (event, reply) in events.iter().zip(&replies) {
        shop.confirm(0, &format!("{event}-other")).await.is(200);
        if reply.status == 201 {
            shop.confirm(1, &format!("{event}-paused")).await.is(200);
        }
        oversold += shop.stock(event).await.oversold;
    }
    shop.close().await;
    Outcome { replies, oversold }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn after_a_long_pause_redis_and_raft_unfenced_oversell_and_the_checked_strategies_never() {
    let Some(redis) = LockServer::start("redis").await else { return };
    let Some(etcd) = LockServer::start("etcd").await else { return };
    let cluster = LockCluster::start(1).await;
    let db = testkit::sqlite();
    let lock_servers =
        LockServerArgs { redis_url: Some(redis.url()), etcd_urls: vec![etcd.url()], consul_url: None };

    // Each strategy has its own instances, so that the pauses run concurrently.
    let open_shop = || {
        Shop::open_with(&db, 2, |config| {
            config.guard.cluster.lock_urls = cluster.urls();
            // Only the sessions of the paused instance must expire.
            let is_paused = config.service.instance == "inventory-1";
            config.guard.session_ttl = Duration::from_secs(if is_paused { 2 } else { 60 });
            config.guard.lock_servers = lock_servers.clone();
        })
    };

    let unchecked = [Strategy::Redis, Strategy::RaftUnfenced].map(async |strategy| {
        let outcome = sell_while_holders_are_paused(open_shop().await, strategy).await;
        assert_eq!(outcome.oversold, EVENT_COUNT.cast_signed(), "{strategy}");
    });
    let checked = [Strategy::Raft, Strategy::Etcd, Strategy::RedisChecked]
        .map(async |strategy| assert_never_oversells(open_shop().await, strategy).await);
    tokio::join!(join_all(unchecked), join_all(checked));
    cluster.shutdown().await;
}

/// A Consul session lasts 10 to 20 seconds, even if its client wants a shorter TTL.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow"]
async fn after_a_long_pause_consul_never_oversells() {
    let Some(consul) = LockServer::start("consul").await else { return };
    let db = testkit::sqlite();
    let shop = Shop::open_with(&db, 2, |config| {
        config.guard.lock_servers.consul_url = Some(consul.url());
        config.guard.lock_wait = Duration::from_secs(60);
    });
    assert_never_oversells(shop.await, Strategy::Consul).await;
}

async fn assert_never_oversells(shop: Shop, strategy: Strategy) {
    let Outcome { replies, oversold } = sell_while_holders_are_paused(shop, strategy).await;
    assert_eq!(oversold, 0, "{strategy}");
    for reply in replies {
        reply.problem(409, "stale-fencing-token");
    }
}
