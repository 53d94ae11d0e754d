//! Connections that die silently, as behind a proxy after a failover, and servers that are only slow.

use std::time::{Duration, Instant};

use futures::future::join_all;
use guard::Guards;
use testkit::{Cut, DEADLINE, LockServer, Relay, StallWatch};
use ticketing_types::Strategy;

use crate::stalls::enter_retrying;
use crate::unavailable::{RIVALS, guards};

async fn behind_relay(server: &LockServer) -> (Relay, Guards) {
    let address = server.url().split_once("//").expect("a URL").1.parse().expect("an address");
    let relay = Relay::start("127.0.0.1:0", address).await.expect("a port");
    let guards = guards(&relay.address.to_string());
    (relay, guards)
}

fn name(number: usize) -> [String; 1] {
    [format!("event/{number}")]
}

/// Acquires many locks at once, which fills the connection pool.
async fn open_connections(guards: &Guards, strategy: Strategy) {
    let names = Vec::from_iter((0..20).map(name));
    let entering = names.iter().map(|names| enter_retrying(guards, strategy, names, DEADLINE));
    for entry in join_all(entering).await {
        drop(entry.expect("the lock"));
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn after_its_connections_have_died_silently_at_most_two_requests_fail() {
    join_all(RIVALS.map(async |strategy| {
        let Some(server) = LockServer::start(strategy.name()).await else { return };
        let (relay, guards) = behind_relay(&server).await;
        open_connections(&guards, strategy).await;
        relay.cut(Cut::Forget).await;

        // Each failure takes at most 3 seconds. A new name each time, because a lock may have to expire.
        let watch = StallWatch::start();
        let mut failures = 0;
        while let Err(error) = guards.enter(strategy, &name(100 + failures), DEADLINE).await {
            failures += 1;
            let failure = format!("{strategy} has failed {failures} times: {error}");
            assert!(failures <= 2 || (failures <= 5 && watch.excuses(&failure)), "{failure}");
        }
    }))
    .await;
}

#[thorough::only]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_slow_redis_gets_few_new_connections() {
    let Some(server) = LockServer::start("redis").await else { return };
    let (relay, guards) = behind_relay(&server).await;
    open_connections(&guards, Strategy::Redis).await;
    let before = relay.accepted();

    server.pause().await;
    let paused = Instant::now();
    join_all((0..50).map(async |number| {
        // Spread out, so that the failures do not come at the same moment.
        tokio::time::sleep(Duration::from_millis(40) * number as u32).await;
        for _ in 0..2 {
            guards.enter(Strategy::Redis, &name(number), DEADLINE).await.expect_err("Redis is paused");
        }
    }))
    .await;
    // One reconnect every 3 seconds, with two attempts.
    let opened = relay.accepted() - before;
    let allowed = 2 * (paused.elapsed().as_secs() as usize / 3 + 1);
    assert!((1..=allowed).contains(&opened), "{opened} new connections in {:?}", paused.elapsed());

    server.resume().await;
    open_connections(&guards, Strategy::Redis).await;
}
