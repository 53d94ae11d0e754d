//! Waiting acquires whose session expires.
//!
//! A [`RawSession`] sends no keep-alives, so it stands for a client that has died.

use std::time::Duration;

use reqwest::StatusCode;
use testkit::DEADLINE;
use tokio::task::JoinSet;
use tokio::time::timeout;

use super::Cluster;
use super::raw_session::{RawSession, client, until_free, until_waiters};
use crate::cluster::{BEFORE_EXPIRY, TTL, WAIT, WAIT_MAX};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_waiter_whose_session_expires_gets_a_response_and_never_gets_the_lock() {
    let cluster = Cluster::start().await;
    let gate = ["gate".to_owned()];
    let holder = client(&cluster, "holder", TTL).await;
    let grant = holder.acquire(&gate, WAIT).await.unwrap();

    // The session expires long before the wait would time out.
    let ttl = Duration::from_secs(1);
    let waiter = RawSession::open(&cluster, ttl).await;
    let result = timeout(BEFORE_EXPIRY, waiter.acquire("gate", WAIT_MAX)).await;
    let lifetime = waiter.opened_at.elapsed();
    let (status, body) = result.expect("the waiter gets a response");
    assert_eq!(status, StatusCode::GONE, "{body}");
    assert!(lifetime >= ttl, "the session expired before its TTL: {lifetime:?}");
    assert!(!grant.is_lost(), "the holder must keep its lock");

    // The release frees the lock, and the expired waiter does not get it even on a retry.
    let first_token = grant.fencing_token();
    grant.release().await.unwrap();
    until_free(&cluster, "gate", DEADLINE).await;
    let (status, body) = waiter.acquire("gate", Duration::ZERO).await;
    assert_eq!(status, StatusCode::GONE, "{body}");
    let next_grant = holder.acquire(&gate, WAIT).await.unwrap();
    assert_eq!(next_grant.fencing_token(), first_token + 1, "the expired waiter must get no grant");
}

/// If the sessions expired one after the other, the live waiter would wait for minutes.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow"]
async fn forty_nine_dead_waiters_delay_the_live_one_no_longer_than_one() {
    const DEAD_WAITERS: usize = 49;
    let cluster = Cluster::start().await;
    let gate = ["gate".to_owned()];
    let holder = client(&cluster, "holder", TTL).await;
    let grant = holder.acquire(&gate, WAIT).await.unwrap();

    // Long enough for all to start waiting on a busy machine. Their connections stay open, like those of
    // frozen clients.
    let ttl = Duration::from_secs(10);
    let leader_url = cluster.url(cluster.leader().await);

    // Open the sessions concurrently, so that they also expire together.
    let opening: JoinSet<_> =
        (0..DEAD_WAITERS).map(|_| RawSession::open_at(leader_url.clone(), ttl)).collect();
    let sessions = opening.join_all().await;
    let mut dead_waiters = JoinSet::new();
    for session in sessions {
        dead_waiters.spawn(async move { session.acquire("gate", WAIT_MAX).await });
    }

    let live_client = client(&cluster, "live", TTL).await;
    let live_waiter = {
        let live_client = live_client.clone();
        let gate = gate.clone();
        tokio::spawn(async move { live_client.acquire(&gate, WAIT_MAX).await })
    };
    until_waiters(&cluster, "gate", DEAD_WAITERS + 1).await;

    grant.release().await.unwrap();
    let granted = timeout(BEFORE_EXPIRY + ttl, live_waiter).await.expect("granted in time");
    let granted = granted.unwrap().expect("granted");
    assert!(!granted.is_lost());

    let mut statuses = Vec::new();
    while let Some(result) = dead_waiters.join_next().await {
        let (status, _body) = result.unwrap();
        statuses.push(status);
    }
    let expired = statuses.iter().filter(|status| **status == StatusCode::GONE).count();

    // Not all expire while waiting: the first gets the lock, and on a busy machine later ones may too.
    assert!(expired > 0, "no session expired while it waited: {statuses:?}");
}
