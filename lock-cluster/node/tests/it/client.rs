//! The Rust client against a real cluster: acquiring, releasing, and detecting a lost lock.

use std::time::Duration;

use lock_client::{ClientConfig, LockClient, LockError};
use testkit::{DEADLINE, eventually};
use tokio::time::{Instant, timeout};

use crate::api::{Session, until_waiters};
use crate::cluster::{Cluster, TTL, WAIT, WAIT_MAX};

fn gate() -> Vec<String> {
    vec!["gate".to_owned()]
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_grant_is_given_back_by_release_and_by_drop() {
    let cluster = Cluster::start_steady(3).await;
    let client = cluster.client("a client", TTL).await;
    assert_eq!(client.session_id(), None, "nothing is opened before it is needed");
    let first = client.acquire(&gate(), Duration::ZERO).await.expect("granted");
    let other = cluster.client("another", TTL).await;
    assert_eq!(other.acquire(&gate(), Duration::ZERO).await.err(), Some(LockError::Held));
    assert_eq!(other.acquire(&gate(), Duration::from_millis(200)).await.err(), Some(LockError::WaitTimeout));
    let first_token = first.fencing_token();
    first.release().await.expect("released");
    let second = other.acquire(&gate(), Duration::ZERO).await.expect("free again");
    assert!(second.fencing_token() > first_token);
    drop(second);
    let third = client.acquire(&gate(), WAIT).await.expect("released when it was dropped");
    drop(third);
    cluster.nothing_is_left().await;
    client.close().await;
    other.close().await;
    eventually(DEADLINE, "the sessions to be closed", async || (cluster.counts().await.0 == 0).then_some(()))
        .await;
    assert!(matches!(client.acquire(&gate(), Duration::ZERO).await, Err(LockError::Unavailable { .. })));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_cancelled_acquire_leaves_no_holder_and_no_waiter() {
    let cluster = Cluster::start(3).await;
    let holder = cluster.client("a holder", TTL).await;
    let grant = holder.acquire(&gate(), Duration::ZERO).await.expect("granted");
    let client = cluster.client("impatient", TTL).await;
    // Cancel an acquire while it waits.
    let names = gate();
    tokio::select! {
        answer = client.acquire(&names, WAIT_MAX) => panic!("it does not wait: {answer:?}"),
        () = until_waiters(&cluster.api, "gate", 1) => {}
    }
    until_waiters(&cluster.api, "gate", 0).await;
    grant.release().await.expect("released");
    // Cancel at many other moments, before and after it may have been granted.
    for micros in (0..20_000).step_by(400) {
        let _ = timeout(Duration::from_micros(micros), client.acquire(&gate(), WAIT)).await;
    }
    cluster.nothing_is_left().await;
    // A cancelled acquire may still be in flight, and hold the lock until its release arrives.
    let grant = holder.acquire(&gate(), WAIT).await.expect("free");
    grant.release().await.expect("released");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_paused_holder_sees_its_lock_as_lost_before_the_next_grant() {
    let cluster = Cluster::start(3).await;
    let ttl = Duration::from_secs(1);
    let client = cluster.client("paused", ttl).await;
    let heir = cluster.client("heir", TTL).await;
    // On a busy machine, a session can expire before its acquire arrives.
    let grant = testkit::repeat_until("a grant", async || client.acquire(&gate(), WAIT).await.ok()).await;
    let pause = grant.pause_keep_alive();
    let (lost, next) = tokio::join!(timeout(DEADLINE, grant.lost()), async {
        let next = heir.acquire(&gate(), WAIT).await.expect("granted in the end");
        assert!(grant.is_lost(), "two clients believe that they hold the lock");
        next
    });
    lost.expect("the holder is notified");
    assert!(next.fencing_token() > grant.fencing_token());
    assert_eq!(grant.release().await, Err(LockError::SessionLost));
    drop(pause);
    // A lost session is replaced by the next acquire.
    next.release().await.expect("released");
    drop(client.acquire(&gate(), WAIT).await.expect("a new session holds it"));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_pause_shorter_than_the_ttl_loses_nothing() {
    let cluster = Cluster::start(1).await;
    let ttl = Duration::from_secs(6);
    let client = cluster.client("paused", ttl).await;
    let grant = client.acquire(&gate(), Duration::ZERO).await.expect("granted");
    let pause = client.pause_keep_alive().expect("a session is open");
    let deadline = grant.deadline();
    // A keep-alive is due after a third of the time to live.
    assert!(timeout(ttl * 2 / 5, grant.lost()).await.is_err());
    drop(pause);
    eventually(DEADLINE, "two more keep-alives", async || {
        (grant.deadline() > deadline + ttl * 2 / 3).then_some(())
    })
    .await;
    assert!(!grant.is_lost());
    grant.release().await.expect("released");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_client_opens_a_new_session_when_too_many_acquires_are_unacknowledged() {
    let cluster = Cluster::start(1).await;
    let client = cluster.client("busy", TTL).await;
    // Hold one lock throughout, so that no later acquire id can be acknowledged.
    let held = client.acquire(&["held".to_owned()], Duration::ZERO).await.expect("granted");
    let mut workers = Vec::new();
    for worker in 0..16 {
        let client = client.clone();
        workers.push(tokio::spawn(async move {
            let names = [format!("own/{worker}")];
            for _ in 0..100 {
                let grant = client.acquire(&names, WAIT).await.expect("granted");
                grant.release().await.expect("released");
            }
        }));
    }
    for worker in workers {
        worker.await.expect("no worker fails");
    }
    assert!(!held.is_lost());
    assert_ne!(client.session_id(), Some(held.session_id()), "later attempts are another session's");
    held.release().await.expect("released");
    eventually(DEADLINE, "the retired session to be closed", async || {
        (cluster.counts().await.0 == 1).then_some(())
    })
    .await;
    cluster.nothing_is_left().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn many_acquires_of_one_client_are_granted_one_by_one() {
    const ACQUIRES: usize = if thorough::enabled!() { 500 } else { 50 };
    let cluster = Cluster::start(3).await;
    let client = cluster.client("a crowd", TTL).await;
    let mut crowd = Vec::new();
    for _ in 0..ACQUIRES {
        let client = client.clone();
        crowd.push(tokio::spawn(async move {
            let grant = client.acquire(&gate(), Duration::from_secs(55)).await.expect("granted");
            let token = grant.fencing_token();
            drop(grant);
            token
        }));
    }
    let mut tokens = Vec::new();
    for buyer in crowd {
        tokens.push(buyer.await.expect("no buyer fails"));
    }
    tokens.sort_unstable();
    tokens.dedup();
    assert_eq!(tokens.len(), ACQUIRES);
    cluster.nothing_is_left().await;
}

#[tokio::test(start_paused = true)]
async fn without_a_cluster_an_acquire_ends_by_its_own_deadline() {
    let ports = testkit::free_ports(2);
    let urls = ports.iter().map(|port| format!("http://127.0.0.1:{port}"));
    let client = LockClient::connect(ClientConfig::new(urls)).await.expect("a client");
    let begun = Instant::now();
    let refused = client.acquire(&gate(), Duration::from_millis(100)).await;
    assert!(matches!(refused, Err(LockError::Unavailable { .. })), "{refused:?}");
    assert!(begun.elapsed() < Duration::from_secs(6));
    assert!(LockClient::connect(ClientConfig::default()).await.is_err(), "a client needs a URL");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn invalid_names_and_waits_are_rejected_as_not_retryable() {
    let cluster = Cluster::start(1).await;
    let client = cluster.client("wrong", TTL).await;
    for (names, wait) in [
        (vec![], Duration::ZERO),
        (vec![String::new()], Duration::ZERO),
        (vec!["x".repeat(257)], Duration::ZERO),
        (gate(), Duration::from_millis(60_001)),
    ] {
        let error = client.acquire(&names, wait).await.expect_err("refused");
        assert!(
            matches!(error, LockError::Invalid { ref slug, .. } if slug == "invalid-request"),
            "{error:?}"
        );
        assert!(!error.retryable());
    }
}

/// After any problem with its session, the client opens another one.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_session_that_rejects_acquires_is_replaced() {
    let cluster = Cluster::start(1).await;
    let client = cluster.client("a client", TTL).await;
    for damage in ["acknowledged", "full", "closed", "taken"] {
        client.acquire(&gate(), WAIT).await.expect("granted").release().await.expect("released");
        let before = client.session_id().expect("it is open");
        let session = Session { api: cluster.api.clone(), id: before };
        match damage {
            "acknowledged" => {
                session.release(1 << 60).await.expect_problem(404, "not-held");
                session.keep_alive(Some(1 << 60)).await.expect(200);
            }
            "full" => {
                cluster.use_up(&session, 10_000..11_024).await;
                session.release(11_024).await.expect_problem(429, "too-many-unacknowledged");
            }
            "closed" => drop(session.close().await.expect(204)),
            _ => {
                for id in 1..20 {
                    session.acquire(id, &["another"], 0).await;
                }
            }
        }
        let grant = client.acquire(&gate(), WAIT).await;
        let grant = grant.unwrap_or_else(|error| panic!("{damage}: {error}"));
        assert_ne!(grant.session_id(), before, "{damage}");
        grant.release().await.expect("released");
        client.check(DEADLINE).await.expect("it gets locks");
    }
}

#[thorough::only]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_kept_session_outlives_many_ttls() {
    let cluster = Cluster::start(3).await;
    let ttl = Duration::from_secs(4);
    let client = cluster.client("a survivor", ttl).await;
    let grant = client.acquire(&gate(), Duration::ZERO).await.expect("granted");
    // The lock must survive four TTLs, so the test waits for that whole time.
    let lost = timeout(ttl * 4, grant.lost()).await;
    assert!(lost.is_err());
    assert!(!grant.is_lost());
    grant.release().await.expect("released");
}
