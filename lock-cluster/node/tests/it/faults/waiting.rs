//! Waiting acquires whose session expires.

use std::time::Duration;

use reqwest::StatusCode;
use testkit::DEADLINE;
use tokio::task::JoinSet;
use tokio::time::timeout;

use super::Cluster;
use super::raw_session::{RawSession, client, until_free, until_waiters};
use crate::cluster::{BEFORE_EXPIRY, TTL, WAIT, WAIT_MAX};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_waiter_whose_session_expires_is_answered_and_never_gets_the_lock() {
    let cluster = Cluster::start().await;
    let gate = ["gate".to_owned()];
    let holder = client(&cluster, "holder", TTL).await;
    let grant = holder.acquire(&gate, WAIT).await.unwrap();

    let ttl = Duration::from_secs(1);
    let waiter = RawSession::open(&cluster, ttl).await;
    let answered = timeout(BEFORE_EXPIRY, waiter.acquire("gate", WAIT_MAX)).await;
    let lived = waiter.opened.elapsed();
    let (status, body) = answered.expect("it gets an answer");
    assert_eq!(status, StatusCode::GONE, "{body}");
    assert!(lived >= ttl, "its session ended before its time: {lived:?}");
    assert!(!grant.is_lost(), "the holder still holds");

    let before = grant.fencing_token();
    grant.release().await.unwrap();
    until_free(&cluster, "gate", DEADLINE).await;
    let (status, body) = waiter.acquire("gate", Duration::ZERO).await;
    assert_eq!(status, StatusCode::GONE, "{body}");
    let next = holder.acquire(&gate, WAIT).await.unwrap();
    assert_eq!(next.fencing_token(), before + 1, "no other attempt was granted in between");
}

/// If the sessions expired one after the other, the live waiter would wait for minutes.
#[thorough::only]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn forty_nine_dead_waiters_delay_the_live_one_no_longer_than_one() {
    const DEAD: usize = 49;
    let cluster = Cluster::start().await;
    let gate = ["gate".to_owned()];
    let holder = client(&cluster, "holder", TTL).await;
    let grant = holder.acquire(&gate, WAIT).await.unwrap();

    // Long enough for all to start waiting on a busy machine. Their connections stay open, like those of
    // frozen clients.
    let ttl = Duration::from_secs(10);
    let leader = cluster.url(cluster.leader().await);
    // All at the same time, so that they also expire at the same time.
    let opening: JoinSet<_> = (0..DEAD).map(|_| RawSession::open_at(leader.clone(), ttl)).collect();
    let sessions = opening.join_all().await;
    let mut dead = JoinSet::new();
    for session in sessions {
        dead.spawn(async move { session.acquire("gate", WAIT_MAX).await });
    }
    let live = client(&cluster, "live", TTL).await;
    let waiting = {
        let (live, gate) = (live.clone(), gate.clone());
        tokio::spawn(async move { live.acquire(&gate, WAIT_MAX).await })
    };
    until_waiters(&cluster, "gate", DEAD + 1).await;

    grant.release().await.unwrap();
    let granted = timeout(BEFORE_EXPIRY + ttl, waiting).await.expect("the live one gets its turn");
    let granted = granted.unwrap().expect("granted");
    assert!(!granted.is_lost());
    let mut answers = Vec::new();
    while let Some(answer) = dead.join_next().await {
        answers.push(answer.unwrap().0);
    }
    let gone = answers.iter().filter(|status| **status == StatusCode::GONE).count();
    // On a busy machine the sessions open far apart, and some of them live until it is their turn.
    assert!(gone > 0, "none of them died waiting: {answers:?}");
}
