//! The Rust client's connection handling: multiplexing, lost responses and reconnects.
//!
//! A *pipe* is an HTTP connection that was upgraded to the binary protocol. It multiplexes many calls, and
//! each response carries the id of its request.

use std::time::Duration;

use lock_client::{ClientConfig, LockClient, LockError};
use serde_json::json;
use testkit::{DEADLINE, eventually, repeat_until};
use tokio::time::timeout;

use crate::api::until_waiters;
use crate::cluster::{BEFORE_EXPIRY, Cluster, TTL, WAIT, WAIT_MAX};
use crate::proxy::Proxy;

/// Returns the name of the lock that the tests contend for, as the list that `acquire` takes.
fn gate() -> Vec<String> {
    vec!["gate".to_owned()]
}

async fn connect(url: String) -> LockClient {
    let config = ClientConfig { ttl: TTL, ..ClientConfig::new([url]) };
    LockClient::connect(config).await.expect("a client")
}

/// Waits until the lock `gate` is held, and returns its fencing token.
async fn wait_for_holder(cluster: &Cluster) -> u64 {
    eventually(DEADLINE, "a client to hold the gate", async || {
        let lock = cluster.api.get("/v1/locks/gate").await.expect(200);
        lock["holder"]["fencing_token"].as_u64()
    })
    .await
}

/// Returns the number of open pipes on node `at`.
async fn pipe_count(cluster: &Cluster, at: usize) -> u64 {
    let (_, metrics) = cluster.api.send_raw(&cluster.url(at), "GET", "/metrics").await;
    let line = metrics.lines().find(|line| line.starts_with("lock_pipes{"));
    let count = line.and_then(|line| line.rsplit(' ').next()?.parse().ok());
    count.expect("pipes are counted")
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn all_calls_of_a_client_share_one_pipe() {
    // Retry if needed: when the machine stalls, the first pipe seems dead and the client opens a second.
    let (cluster, client) = repeat_until("one pipe is open", async || {
        let cluster = Cluster::start_steady(3).await;
        let client = cluster.client("a client", TTL).await;
        let mut tasks = Vec::new();
        for number in 0..100 {
            let client = client.clone();
            tasks.push(tokio::spawn(async move {
                let grant = client.acquire(&[format!("own/{number}")], WAIT).await;
                grant.expect("granted").release().await.expect("released");
            }));
        }
        for task in tasks {
            task.await.expect("no task panics");
        }

        let open_pipes = pipe_count(&cluster, cluster.leader().await).await;
        cluster.until_all_locks_free().await;
        (open_pipes == 1).then_some((cluster, client))
    })
    .await;

    let leader = cluster.leader().await;
    drop(client);
    eventually(BEFORE_EXPIRY, "the dropped client's pipe to close", async || {
        (pipe_count(&cluster, leader).await == 0).then_some(())
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_dropped_acquire_leaves_nothing_and_its_pipe_keeps_running() {
    // Retry if needed: when the machine stalls, the first pipe seems dead and the client opens a second.
    repeat_until("one pipe is open", async || {
        let cluster = Cluster::start(1).await;
        let client = connect(cluster.url(0)).await;
        let grant = client.acquire(&gate(), Duration::ZERO).await.expect("granted");

        // Cancel an acquire while it waits.
        let names = gate();
        tokio::select! {
            result = client.acquire(&names, WAIT_MAX) => panic!("the acquire did not wait: {result:?}"),
            () = until_waiters(&cluster.api, "gate", 1) => {}
        }
        until_waiters(&cluster.api, "gate", 0).await;
        assert!(!grant.is_lost());
        grant.release().await.expect("released");
        // Cancel at many moments, before and after it may have been granted.
        for micros in (0..20_000).step_by(400) {
            let _ = timeout(Duration::from_micros(micros), client.acquire(&gate(), WAIT)).await;
        }
        cluster.until_all_locks_free().await;
        (pipe_count(&cluster, 0).await == 1).then_some(())
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_retry_after_a_lost_response_gets_the_same_grant() {
    let cluster = Cluster::start(1).await;
    let proxy = Proxy::to(&cluster.url(0)).await;
    let client = connect(proxy.url()).await;

    // Open the session and its pipe before injecting the fault.
    let warm_up = client.acquire(&gate(), Duration::ZERO).await.expect("granted");
    warm_up.release().await.expect("released");

    // The cluster grants the lock, but the client gets no response.
    proxy.drop_responses(true);
    let acquire_task = tokio::spawn({
        let client = client.clone();
        async move { client.acquire(&gate(), WAIT).await }
    });
    let token = wait_for_holder(&cluster).await;
    assert!(!acquire_task.is_finished());

    // A disconnect makes the client retry.
    proxy.drop_responses(false);
    proxy.disconnect_all();
    let grant = acquire_task.await.expect("no panic").expect("granted");
    assert_eq!(grant.fencing_token(), token);
    grant.release().await.expect("released");
    cluster.until_all_locks_free().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_unknown_outcome_is_retried() {
    let cluster = Cluster::start(1).await;
    let client = connect(cluster.url(0)).await;
    let warm_up = client.acquire(&gate(), Duration::ZERO).await.expect("granted");
    warm_up.release().await.expect("released");

    // The node commits the acquire, but reports an unknown outcome until the fault is removed.
    cluster.arm(0, "lock.after-commit", json!({ "effect": "drop-reply" })).await;
    let acquire_task = tokio::spawn(async move { client.acquire(&gate(), WAIT).await });
    let token = wait_for_holder(&cluster).await;
    cluster.disarm(0, "lock.after-commit").await;

    let grant = acquire_task.await.expect("no panic").expect("granted");
    assert_eq!(grant.fencing_token(), token);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_pipe_that_breaks_under_a_waiter_is_replaced() {
    let cluster = Cluster::start(1).await;
    let holder = cluster.session().await;
    holder.expect_grant(1, &["gate"], 0).await;
    let proxy = Proxy::to(&cluster.url(0)).await;
    let client = connect(proxy.url()).await;
    let waiter_task = tokio::spawn({
        let client = client.clone();
        async move { client.acquire(&gate(), WAIT_MAX).await }
    });
    until_waiters(&cluster.api, "gate", 1).await;

    for _ in 0..3 {
        let accepted_before = proxy.accepted();
        proxy.disconnect_all();
        eventually(DEADLINE, "a new pipe", async || (proxy.accepted() > accepted_before).then_some(())).await;
        // The disconnect abandons the acquire, and the client queues again.
        until_waiters(&cluster.api, "gate", 1).await;
    }

    holder.release(1).await.expect(204);
    let grant = waiter_task.await.expect("no panic").expect("granted");
    grant.release().await.expect("released");
    cluster.until_all_locks_free().await;
}

/// The client retries for four seconds before it reports this.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow"]
async fn a_server_without_pipes_is_reported_by_its_url() {
    let proxy = Proxy::to(&format!("http://127.0.0.1:{}", testkit::free_ports(1)[0])).await;
    proxy.reject_upgrades();

    let result = connect(proxy.url()).await.acquire(&gate(), Duration::ZERO).await;
    let Err(LockError::Unavailable { detail }) = &result else { panic!("{result:?}") };
    assert!(detail.contains(&proxy.url()), "{detail}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn with_a_batching_delay_a_release_waits_and_gets_its_response_only_when_the_lock_is_free() {
    /// How long the leader holds back a release, to batch it with other commands.
    const RELEASE_DELAY: Duration = Duration::from_millis(20);
    let cluster = Cluster::start(3).await;
    let config = ClientConfig { ttl: TTL, ..ClientConfig::new((0..3).map(|at| cluster.url(at))) };
    let client = LockClient::connect_with_batching_delay(config).await.expect("a client");

    let mut delayed_releases = 0;
    for _ in 0..10 {
        let grant = client.acquire(&gate(), WAIT).await.expect("granted");
        let started = std::time::Instant::now();
        grant.release().await.expect("released");
        if started.elapsed() >= RELEASE_DELAY {
            delayed_releases += 1;
        }
        assert_eq!(cluster.api.get("/v1/locks").await.expect(200)["locks"], json!([]));
    }

    // Allow two exceptions, because one of the leader's own commands can end a delay early.
    assert!(delayed_releases >= 8, "{delayed_releases}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_waiter_on_a_blackholed_connection_reconnects_and_keeps_its_queue_position() {
    let cluster = Cluster::start(1).await;
    let proxy = Proxy::to(&cluster.url(0)).await;
    let direct = connect(cluster.url(0)).await;
    let behind_firewall = connect(proxy.url()).await;
    let gate_grant = direct.acquire(&gate(), Duration::ZERO).await.expect("granted");
    let yard_grant = behind_firewall.acquire(&["yard".to_owned()], Duration::ZERO).await.expect("granted");

    let spawn_waiter =
        |client: LockClient| tokio::spawn(async move { client.acquire(&gate(), WAIT_MAX).await });
    let first_waiter = spawn_waiter(behind_firewall.clone());
    until_waiters(&cluster.api, "gate", 1).await;
    let second_waiter = spawn_waiter(direct.clone());
    until_waiters(&cluster.api, "gate", 2).await;

    // The first waiter's grant is sent over a connection that silently drops it.
    proxy.blackhole();
    let token = gate_grant.fencing_token();
    gate_grant.release().await.expect("released");
    let grant = first_waiter.await.expect("no panic").expect("granted");
    assert_eq!(proxy.blackholed_closed(), 0, "the retry must not wait for the old connection to close");
    assert_eq!(grant.fencing_token(), token + 2, "only `yard` was granted in between");
    grant.release().await.expect("released");
    drop(second_waiter.await.expect("no panic").expect("granted"));
    yard_grant.release().await.expect("the other lock is still held");
}
