//! Connections that die silently, as behind a proxy after a failover, and servers that are slow or
//! return errors.
//!
//! The clients of Redis, etcd and Consul must reconnect, but not flood the server with connections. Most
//! tests connect through a [`Relay`], a TCP proxy that counts connections and can cut them.

use std::net::SocketAddr;
use std::time::{Duration, Instant};

use futures::future::join_all;
use guard::Guards;
use testkit::{Cut, DEADLINE, LockServer, Relay, StallWatch, eventually, free_ports};
use ticketing_types::Strategy;

use crate::logins::redis_command;
use crate::stalls::enter_retrying;
use crate::unavailable::{EXTERNAL_STRATEGIES, guards_at};

/// The documented minimum time between two reconnects.
const RECONNECT_INTERVAL: Duration = Duration::from_secs(3);
/// [`open_connections`] locks only events below this number.
const FIRST_UNUSED_EVENT: usize = 100;

fn address_of(server: &LockServer) -> SocketAddr {
    let url = server.url();
    let (_scheme, address) = url.split_once("//").expect("a URL");
    address.parse().expect("an address")
}

/// Returns how many connections the Redis client may have opened by now: up to two per reconnect.
fn connections_allowed(since: Instant) -> usize {
    let reconnects_max = since.elapsed().div_duration_f64(RECONNECT_INTERVAL) as usize + 1;
    2 * reconnects_max
}

async fn guards_behind_relay(server: &LockServer) -> (Relay, Guards) {
    let relay = Relay::start("127.0.0.1:0", address_of(server)).await.expect("a port");
    let guards = guards_at(&relay.address.to_string());
    (relay, guards)
}

fn event_lock(number: usize) -> [String; 1] {
    [format!("event/{number}")]
}

/// Acquires many locks at once, which fills the connection pool.
async fn open_connections(guards: &Guards, strategy: Strategy) {
    let names = Vec::from_iter((0..20).map(event_lock));
    let entering = names.iter().map(|names| enter_retrying(guards, strategy, names, DEADLINE));
    for entry in join_all(entering).await {
        drop(entry.expect("the lock"));
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn after_its_connections_have_died_silently_at_most_two_requests_fail() {
    join_all(EXTERNAL_STRATEGIES.map(async |strategy| {
        let Some(server) = LockServer::start(strategy.name()).await else { return };
        if strategy == Strategy::Redis {
            // Allow only the commands that locking needs: reconnecting must work without PING.
            redis_command(&server, "ACL SETUSER default -@all +evalsha +script|load +set +get +del +pexpire");
        }
        let (relay, guards) = guards_behind_relay(&server).await;
        open_connections(&guards, strategy).await;

        // Stop forwarding on the open connections, without closing them.
        relay.cut(Cut::Forget).await;

        // Use a new name for each request, because a failed one may leave its lock held until it expires.
        let stall_watch = StallWatch::start();
        let mut failures = 0;
        while let Err(error) =
            guards.enter(strategy, &event_lock(FIRST_UNUSED_EVENT + failures), DEADLINE).await
        {
            failures += 1;
            let failure = format!("{strategy} has failed {failures} times: {error}");
            // A few more failures are tolerated if the test machine stalled.
            assert!(failures <= 2 || (failures <= 5 && stall_watch.excuses(&failure)), "{failure}");
        }
    }))
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow"]
async fn a_slow_redis_gets_few_new_connections() {
    let Some(server) = LockServer::start("redis").await else { return };
    let (relay, guards) = guards_behind_relay(&server).await;
    open_connections(&guards, Strategy::Redis).await;
    let accepted_before = relay.accepted();

    server.pause().await;
    let paused_at = Instant::now();
    join_all((0..50).map(async |number| {
        // Spread out, so that the failures do not come at the same moment.
        tokio::time::sleep(Duration::from_millis(40) * number as u32).await;
        for _ in 0..2 {
            guards.enter(Strategy::Redis, &event_lock(number), DEADLINE).await.expect_err("Redis is paused");
        }
    }))
    .await;

    let opened = relay.accepted() - accepted_before;
    let allowed = connections_allowed(paused_at);
    assert!((1..=allowed).contains(&opened), "{opened} new connections in {:?}", paused_at.elapsed());

    server.resume().await;
    open_connections(&guards, Strategy::Redis).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_redis_that_returns_errors_gets_few_new_connections() {
    // Each of these commands makes Redis reject writes.
    let faults = ["CONFIG SET maxmemory 1", "CONFIG SET min-replicas-to-write 1", "ACL SETUSER default -set"];
    for fault in faults {
        let Some(server) = LockServer::start("redis").await else { return };
        let (relay, guards) = guards_behind_relay(&server).await;
        open_connections(&guards, Strategy::Redis).await;
        let accepted_before = relay.accepted();

        let started_at = Instant::now();
        redis_command(&server, fault);
        for number in FIRST_UNUSED_EVENT..FIRST_UNUSED_EVENT + 30 {
            guards.enter(Strategy::Redis, &event_lock(number), DEADLINE).await.expect_err(fault);
        }

        let opened = relay.accepted() - accepted_before;
        assert!(opened <= connections_allowed(started_at), "{fault}: {opened} new connections");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_connection_to_a_demoted_redis_primary_is_replaced_although_it_responds() {
    let Some(old_primary) = LockServer::start("redis").await else { return };
    let Some(new_primary) = LockServer::start("redis").await else { return };
    let (relay, guards) = guards_behind_relay(&old_primary).await;
    open_connections(&guards, Strategy::Redis).await;

    // Fail over. The open connection still leads to the old primary, which is now read-only.
    redis_command(&old_primary, &format!("REPLICAOF 127.0.0.1 {}", address_of(&new_primary).port()));
    relay.lead_to(address_of(&new_primary));
    let acquire = async || {
        guards.enter(Strategy::Redis, &event_lock(FIRST_UNUSED_EVENT), DEADLINE).await.ok().map(drop)
    };
    eventually(DEADLINE, "a lock from the new primary", acquire).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow"]
async fn a_rejected_redis_login_is_retried_only_after_the_reconnect_interval() {
    let Some(server) = LockServer::start("redis").await else { return };
    let relay = Relay::start("127.0.0.1:0", address_of(&server)).await.expect("a port");
    let guards = guards_at(&format!("shop:secret@{}", relay.address));
    let started_at = Instant::now();
    for number in 0..10 {
        guards.enter(Strategy::Redis, &event_lock(number), DEADLINE).await.expect_err("no such user");
    }

    // The first connection also takes two attempts.
    let opened = relay.accepted();
    assert!(opened <= 2 + connections_allowed(started_at), "{opened} connections");

    redis_command(&server, "ACL SETUSER shop on >secret ~* +@all");
    // Sleep instead of polling: the very next request must succeed, not get the earlier login error.
    tokio::time::sleep(2 * RECONNECT_INTERVAL).await;
    drop(
        enter_retrying(&guards, Strategy::Redis, &event_lock(FIRST_UNUSED_EVENT), DEADLINE)
            .await
            .expect("a new login"),
    );
}

fn bytes_read_by_this_thread() -> Option<u64> {
    let counters = std::fs::read_to_string("/proc/thread-self/io").ok()?;
    counters.lines().find_map(|line| line.strip_prefix("rchar: "))?.parse().ok()
}

#[tokio::test]
async fn a_reconnect_does_not_reread_the_ca_store() {
    let guards = guards_at(&format!("127.0.0.1:{}", free_ports(1)[0]));
    for strategy in [Strategy::Consul, Strategy::Etcd] {
        let Some(bytes_before) = bytes_read_by_this_thread() else {
            return testkit::skip_on_this_system("Linux's per-thread I/O counters");
        };
        guards.enter(strategy, &event_lock(0), DEADLINE).await.expect_err("the server is down");
        // A system's CA store has about 200 kB.
        let bytes_read = bytes_read_by_this_thread().expect("the counters") - bytes_before;
        assert!(bytes_read < 10_000, "{strategy} read {bytes_read} bytes");
    }
}
