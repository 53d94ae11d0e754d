//! The Rust client's connection handling: multiplexing, lost responses and reconnects.

use std::time::Duration;

use lock_client::{ClientConfig, LockClient, LockError};
use serde_json::json;
use testkit::{DEADLINE, eventually, repeat_until};
use tokio::time::timeout;

use crate::api::until_waiters;
use crate::cluster::{BEFORE_EXPIRY, Cluster, TTL, WAIT, WAIT_MAX};
use crate::proxy::Proxy;

fn gate() -> Vec<String> {
    vec!["gate".to_owned()]
}

async fn client(url: String) -> LockClient {
    let config = ClientConfig { ttl: TTL, ..ClientConfig::new([url]) };
    LockClient::connect(config).await.expect("a client")
}

/// Waits until the lock `gate` is held, and returns its fencing token.
async fn holders_token(cluster: &Cluster) -> u64 {
    eventually(DEADLINE, "a client to hold the gate", async || {
        let lock = cluster.api.get("/v1/locks/gate").await.expect(200);
        lock["holder"]["fencing_token"].as_u64()
    })
    .await
}

/// Returns the number of open pipes on node `at`.
async fn pipes(cluster: &Cluster, at: usize) -> u64 {
    let (_, metrics) = cluster.api.raw(&cluster.url(at), "GET", "/metrics").await;
    let line = metrics.lines().find(|line| line.starts_with("lock_pipes{"));
    let count = line.and_then(|line| line.rsplit(' ').next()?.parse().ok());
    count.expect("pipes are counted")
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn all_calls_of_a_client_share_one_pipe() {
    // A client opens a second pipe if the first one is silent, as it is during a stall.
    let (cluster, client) = repeat_until("one pipe is open", async || {
        let cluster = Cluster::start_steady(3).await;
        let client = cluster.client("a client", TTL).await;
        let mut holding = Vec::new();
        for number in 0..100 {
            let client = client.clone();
            holding.push(tokio::spawn(async move {
                let grant = client.acquire(&[format!("own/{number}")], WAIT).await;
                grant.expect("granted").release().await.expect("released");
            }));
        }
        for held in holding {
            held.await.expect("no one fails");
        }
        let open = pipes(&cluster, cluster.leader().await).await;
        cluster.nothing_is_left().await;
        (open == 1).then_some((cluster, client))
    })
    .await;
    let leader = cluster.leader().await;
    drop(client);
    eventually(BEFORE_EXPIRY, "it ends with its client", async || {
        (pipes(&cluster, leader).await == 0).then_some(())
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_dropped_acquire_leaves_nothing_and_its_pipe_keeps_running() {
    // A client opens a second pipe if the first one is silent, as it is during a stall.
    repeat_until("one pipe is open", async || {
        let cluster = Cluster::start(1).await;
        let client = client(cluster.url(0)).await;
        let grant = client.acquire(&gate(), Duration::ZERO).await.expect("granted");
        let names = gate();
        tokio::select! {
            answer = client.acquire(&names, WAIT_MAX) => panic!("it does not wait: {answer:?}"),
            () = until_waiters(&cluster.api, "gate", 1) => {}
        }
        until_waiters(&cluster.api, "gate", 0).await;
        assert!(!grant.is_lost());
        grant.release().await.expect("released");
        // Cancel at many moments, before and after it may have been granted.
        for micros in (0..20_000).step_by(400) {
            let _ = timeout(Duration::from_micros(micros), client.acquire(&gate(), WAIT)).await;
        }
        cluster.nothing_is_left().await;
        (pipes(&cluster, 0).await == 1).then_some(())
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_retry_after_a_lost_response_gets_the_same_grant() {
    let cluster = Cluster::start(1).await;
    let proxy = Proxy::to(&cluster.url(0)).await;
    let client = client(proxy.url()).await;
    // Open the session and its pipe before injecting the fault.
    let first = client.acquire(&gate(), Duration::ZERO).await.expect("granted");
    first.release().await.expect("released");
    proxy.mute(true);
    let asking = tokio::spawn({
        let client = client.clone();
        async move { client.acquire(&gate(), WAIT).await }
    });
    let token = holders_token(&cluster).await;
    assert!(!asking.is_finished());
    proxy.mute(false);
    proxy.cut();
    let grant = asking.await.expect("no panic").expect("granted");
    assert_eq!(grant.fencing_token(), token);
    grant.release().await.expect("released");
    cluster.nothing_is_left().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_unknown_outcome_is_retried() {
    let cluster = Cluster::start(1).await;
    let client = client(cluster.url(0)).await;
    let first = client.acquire(&gate(), Duration::ZERO).await.expect("granted");
    first.release().await.expect("released");
    cluster.arm(0, "lock.after-commit", json!({ "effect": "drop-reply" })).await;
    let asking = tokio::spawn(async move { client.acquire(&gate(), WAIT).await });
    let token = holders_token(&cluster).await;
    cluster.disarm(0, "lock.after-commit").await;
    let grant = asking.await.expect("no panic").expect("granted");
    assert_eq!(grant.fencing_token(), token);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_pipe_that_breaks_under_a_waiter_is_replaced() {
    let cluster = Cluster::start(1).await;
    let holder = cluster.session().await;
    holder.granted(1, &["gate"], 0).await;
    let proxy = Proxy::to(&cluster.url(0)).await;
    let client = client(proxy.url()).await;
    let waiting = tokio::spawn({
        let client = client.clone();
        async move { client.acquire(&gate(), WAIT_MAX).await }
    });
    until_waiters(&cluster.api, "gate", 1).await;
    for _ in 0..3 {
        let before = proxy.accepted();
        proxy.cut();
        eventually(DEADLINE, "a new pipe", async || (proxy.accepted() > before).then_some(())).await;
        // The disconnect abandons the acquire, and the client queues again.
        until_waiters(&cluster.api, "gate", 1).await;
    }
    holder.release(1).await.expect(204);
    let grant = waiting.await.expect("no panic").expect("granted");
    grant.release().await.expect("released");
    cluster.nothing_is_left().await;
}

/// The client retries for four seconds before it reports this.
#[thorough::only]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_server_without_pipes_is_reported_by_its_url() {
    let proxy = Proxy::to(&format!("http://127.0.0.1:{}", testkit::free_ports(1)[0])).await;
    proxy.reject_upgrades();
    let refused = client(proxy.url()).await.acquire(&gate(), Duration::ZERO).await;
    let Err(LockError::Unavailable { detail }) = &refused else { panic!("{refused:?}") };
    assert!(detail.contains(&proxy.url()), "{detail}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn with_a_batching_delay_a_release_waits_and_is_answered_only_when_the_lock_is_free() {
    let cluster = Cluster::start(3).await;
    let config = ClientConfig { ttl: TTL, ..ClientConfig::new((0..3).map(|at| cluster.url(at))) };
    let client = LockClient::connect_with_batching_delay(config).await.expect("a client");
    let mut were_delayed = 0;
    for _ in 0..10 {
        let grant = client.acquire(&gate(), WAIT).await.expect("granted");
        let began = std::time::Instant::now();
        grant.release().await.expect("released");
        were_delayed += u32::from(began.elapsed() >= Duration::from_millis(20));
        assert_eq!(cluster.api.get("/v1/locks").await.expect(200)["locks"], json!([]));
    }
    // A command of the leader itself can end a delay.
    assert!(were_delayed >= 8, "{were_delayed}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_waiter_on_a_blackholed_connection_reconnects_and_keeps_its_queue_position() {
    let cluster = Cluster::start(1).await;
    let proxy = Proxy::to(&cluster.url(0)).await;
    let (direct, behind_firewall) = (client(cluster.url(0)).await, client(proxy.url()).await);
    let held = direct.acquire(&gate(), Duration::ZERO).await.expect("granted");
    let kept = behind_firewall.acquire(&["yard".to_owned()], Duration::ZERO).await.expect("granted");
    let wait = |client: LockClient| tokio::spawn(async move { client.acquire(&gate(), WAIT_MAX).await });
    let first = wait(behind_firewall.clone());
    until_waiters(&cluster.api, "gate", 1).await;
    let second = wait(direct.clone());
    until_waiters(&cluster.api, "gate", 2).await;

    proxy.blackhole();
    let token = held.fencing_token();
    held.release().await.expect("released");
    let grant = first.await.expect("no panic").expect("granted");
    assert_eq!(proxy.given_up(), 0, "it has not waited for the end of the silent connection");
    assert_eq!(grant.fencing_token(), token + 2, "the next one after the yard");
    grant.release().await.expect("released");
    drop(second.await.expect("no panic").expect("granted"));
    kept.release().await.expect("it was not lost");
}
