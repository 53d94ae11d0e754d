//! Cancellation safety of the Rust client. An acquire that is dropped at any await point leaves no holder or
//! waiter, even if responses are lost. If the client dies instead, session expiry cleans up.

use std::time::Duration;

use futures::future::join_all;
use lock_client::{ClientConfig, LockClient};
use serde_json::json;
use testkit::{cut_after, eventually};
use tokio::runtime::Builder;

use crate::cluster::{BEFORE_EXPIRY, Cluster, EXPIRES_WITHIN, WAIT};

/// More polls than an acquire takes.
const POLLS_MAX: usize = 200;
/// A live client's TTL. It exceeds the cleanup deadline, so session expiry cannot hide a leak.
const TTL: Duration = Duration::from_secs(60);

fn gate() -> [String; 1] {
    ["gate".to_owned()]
}

/// Cancels acquires after 0, 1, 2, … polls, until one is granted. None may leave a holder or waiter, although
/// the session stays open.
async fn cancel_at_each_await(cluster: &Cluster, client: &LockClient) {
    for polls in 0..POLLS_MAX {
        if let Some(granted) = cut_after(polls, client.acquire(&gate(), WAIT)).await {
            granted.expect("granted").release().await.expect("released");
            assert!(polls >= 2, "it waits for an answer at least");
            return;
        }
        cluster.nothing_is_left().await;
    }
    panic!("it is not granted within {POLLS_MAX} polls");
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
    eventually(BEFORE_EXPIRY, "one session", async || (cluster.counts().await == (1, 0, 0)).then_some(()))
        .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_acquire_that_is_dropped_while_replies_are_lost_leaves_nothing() {
    let cluster = Cluster::start(3).await;
    let client = cluster.client("cut, in doubt", TTL).await;
    for at in 0..3 {
        let effect = json!({ "effect": "drop-reply", "percent": 50, "seed": 11 });
        cluster.arm(at, "lock.after-commit", effect).await;
    }
    cancel_at_each_await(&cluster, &client).await;
    for at in 0..3 {
        cluster.disarm(at, "lock.after-commit").await;
    }
    cluster.nothing_is_left().await;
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
    let dying = (0..CLIENTS).map(|polls| {
        let urls = urls.clone();
        // Each client has a separate runtime, which ends like a killed process: its tasks stop where they
        // are.
        tokio::task::spawn_blocking(move || {
            let process = Builder::new_current_thread().enable_all().build().expect("a runtime");
            process.block_on(async {
                let mut config = ClientConfig::new(urls);
                config.ttl = Duration::from_secs(1);
                let client = LockClient::connect(config).await.expect("a client");
                let granted = cut_after(polls, client.acquire(&gate(), WAIT)).await;
                // Skip the destructors, which would release the lock and close the session.
                std::mem::forget((granted, client));
            });
            process.shutdown_background();
        })
    });
    for died in join_all(dying).await {
        died.expect("no panic");
    }
    eventually(EXPIRES_WITHIN, "no session, no lock and no waiter", async || {
        (cluster.counts().await == (0, 0, 0)).then_some(())
    })
    .await;
}
