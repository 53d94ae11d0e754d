//! Cancellation safety of the Rust client. An acquire that is dropped at any await point leaves no holder or
//! waiter, even if responses are lost. If the client dies instead, session expiry cleans up.

use std::time::Duration;

use futures::future::join_all;
use lock_client::{ClientConfig, LockClient};
use serde_json::json;
use testkit::{cut_after, eventually};
use tokio::runtime::Builder;

use crate::cluster::{BEFORE_EXPIRY, Cluster, Counts, EXPIRY_TIMEOUT, WAIT};

/// More polls than an acquire takes.
const POLLS_MAX: usize = 200;
/// A live client's TTL. It exceeds the cleanup deadline, so session expiry cannot hide a leak.
const TTL: Duration = Duration::from_secs(60);

/// Returns the name of the lock that the tests contend for, as the list that `acquire` takes.
fn gate() -> [String; 1] {
    ["gate".to_owned()]
}

/// Cancels acquires after 0, 1, 2, … polls, until one is granted. None may leave a holder or waiter, although
/// the session stays open.
async fn cancel_at_each_await(cluster: &Cluster, client: &LockClient) {
    for polls in 0..POLLS_MAX {
        if let Some(result) = cut_after(polls, client.acquire(&gate(), WAIT)).await {
            result.expect("granted").release().await.expect("released");
            assert!(polls >= 2, "an acquire must wait for at least one response");
            return;
        }
        cluster.until_all_locks_free().await;
    }
    panic!("the lock was not granted within {POLLS_MAX} polls");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_acquire_that_is_dropped_at_any_await_leaves_nothing() {
    let cluster = Cluster::start(3).await;

    // The first acquire opens the session, so that step is cancelled too.
    let client = cluster.client("cut", TTL).await;
    cancel_at_each_await(&cluster, &client).await;

    // Repeat with an open session.
    cancel_at_each_await(&cluster, &client).await;

    // Each acquire that was cancelled while opening a session may have opened one. Only the last is kept.
    let expected = Counts { sessions: 1, locks: 0, waiters: 0 };
    eventually(BEFORE_EXPIRY, "one session", async || (cluster.counts().await == expected).then_some(()))
        .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_acquire_that_is_dropped_while_replies_are_lost_leaves_nothing() {
    let cluster = Cluster::start(3).await;
    let client = cluster.client("cut, in doubt", TTL).await;

    // On every node, drop the responses for half of the committed log entries.
    for at in 0..3 {
        let effect = json!({ "effect": "drop-reply", "percent": 50, "seed": 11 });
        cluster.arm(at, "lock.after-commit", effect).await;
    }

    cancel_at_each_await(&cluster, &client).await;

    for at in 0..3 {
        cluster.disarm(at, "lock.after-commit").await;
    }
    cluster.until_all_locks_free().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_client_that_dies_at_any_await_leaves_nothing_after_its_ttl() {
    const CLIENTS: usize = 12;
    let cluster = Cluster::start(3).await;

    // Delay the responses, so that some clients die between the commit and its response.
    for at in 0..3 {
        let effect = json!({ "effect": "delay=50ms" });
        cluster.arm(at, "lock.after-commit", effect).await;
    }

    let urls = cluster.urls();
    let clients = (0..CLIENTS).map(|polls| {
        let urls = urls.clone();
        tokio::task::spawn_blocking(move || acquire_and_die(urls, polls))
    });
    for result in join_all(clients).await {
        result.expect("no panic");
    }

    eventually(EXPIRY_TIMEOUT, "no session, no lock and no waiter", async || {
        (cluster.counts().await == Counts::ZERO).then_some(())
    })
    .await;
}

/// Polls an acquire at most `polls` times. The client has its own runtime, which then ends like a killed
/// process: its tasks stop where they are.
fn acquire_and_die(urls: Vec<String>, polls: usize) {
    let runtime = Builder::new_current_thread().enable_all().build().expect("a runtime");
    runtime.block_on(async {
        let mut config = ClientConfig::new(urls);
        config.ttl = Duration::from_secs(1);
        let client = LockClient::connect(config).await.expect("a client");
        let result = cut_after(polls, client.acquire(&gate(), WAIT)).await;
        // Skip the destructors, which would release the lock and close the session.
        std::mem::forget((result, client));
    });
    runtime.shutdown_background();
}
