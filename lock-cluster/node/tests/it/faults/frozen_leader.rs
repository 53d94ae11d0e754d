//! A leader that is frozen for twice the time to live, and then resumes.

use std::time::Duration;

use lock_client::{Grant, LockClient};
use reqwest::{Client, StatusCode};
use serde_json::Value;
use testkit::DEADLINE;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep_until, timeout};

use super::Cluster;
use super::raw_session::{client, until_waiters};
use crate::cluster::{self, BEFORE_EXPIRY, WAIT, WAIT_MAX};

const TTL: Duration = Duration::from_secs(6);
/// Sessions that each hold a lock throughout the test.
const BYSTANDERS: usize = 5;
/// Requests that wait in the sockets of the frozen leader.
const PENDING: usize = 8;
/// Requests that it receives afterwards.
const LATER: usize = 40;

/// `cluster_tests::network` tests the reads of a replaced leader without the long wait.
#[thorough::only]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_leader_that_was_frozen_ends_no_session_and_does_not_report_the_old_holder() {
    let cluster = Cluster::start().await;
    let gate = ["gate".to_owned()];
    let holder = client(&cluster, "old holder", TTL).await;
    let old = holder.acquire(&gate, WAIT).await.unwrap();
    let mut bystanders: Vec<(LockClient, Grant)> = Vec::new();
    for number in 0..BYSTANDERS {
        let bystander = client(&cluster, "bystander", TTL).await;
        let grant = bystander.acquire(&[format!("own/{number}")], WAIT).await.unwrap();
        bystanders.push((bystander, grant));
    }

    let leader = cluster.leader().await;
    cluster.freeze(leader);
    let frozen = Instant::now();
    let mut pending = JoinSet::new();
    for _ in 0..PENDING {
        pending.spawn(who_holds(cluster.url(leader), DEADLINE));
    }
    let before = old.fencing_token();
    old.release().await.expect("released at the new leader");
    let next = client(&cluster, "new holder", TTL).await;
    let new = next.acquire(&gate, WAIT).await.expect("granted by the new leader");
    assert!(new.fencing_token() > before);
    sleep_until(frozen + TTL * 2).await;

    cluster.thaw(leader);
    let mut refused = 0;
    let mut check = |answer: Option<(StatusCode, Value)>| match answer {
        Some((StatusCode::OK, lock)) => {
            assert_eq!(lock["holder"]["fencing_token"], new.fencing_token(), "a stale answer: {lock}");
        }
        // Any other response is acceptable, and so is a timeout.
        _ => refused += 1,
    };
    while let Some(answer) = pending.join_next().await {
        check(answer.unwrap());
    }
    for _ in 0..LATER {
        check(who_holds(cluster.url(leader), Duration::from_secs(3)).await);
    }
    println!("{refused} of {} questions were not answered with a holder", PENDING + LATER);

    // Wait until anything that the old leader proposed is committed or discarded.
    let settled = Instant::now() + TTL / 3;
    sleep_until(settled).await;
    for (_, grant) in &bystanders {
        assert!(!grant.is_lost(), "{grant:?} was lost");
    }
    assert!(!new.is_lost());
    let leader = cluster.leader().await;
    let status = cluster.status(leader).await.unwrap();
    assert_eq!(status.sessions, BYSTANDERS + 2, "no session was ended: {status:?}");
}

/// A waiting acquire cannot ask another node without losing its place in the queue, and the new leader keeps
/// that place for five seconds. With this TTL the next regular keep-alive comes much later, and the silent
/// connection is closed after ten seconds. So the waiter keeps its place only if the silence makes its client
/// look for the leader.
#[thorough::only]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_waiter_at_a_frozen_leader_moves_to_the_new_one_before_its_keep_alive_is_due() {
    let cluster = Cluster::start().await;
    let gate = ["gate".to_owned()];
    let holder = client(&cluster, "holder", cluster::TTL).await;
    let held = holder.acquire(&gate, WAIT).await.unwrap();
    let waiter = client(&cluster, "waiter", cluster::TTL).await;
    let waiting = tokio::spawn(async move { waiter.acquire(&gate, WAIT_MAX).await });
    until_waiters(&cluster, "gate", 1).await;

    let leader = cluster.leader().await;
    cluster.freeze(leader);
    let before = held.fencing_token();
    held.release().await.expect("released at the new leader");
    let granted = timeout(BEFORE_EXPIRY, waiting).await.expect("the waiter moves on");
    let granted = granted.unwrap().expect("granted by the new leader");
    assert_eq!(granted.fencing_token(), before + 1, "it has kept its place in the queue");
    cluster.thaw(leader);
}

/// Reads the lock from one node, without following the leader.
async fn who_holds(url: String, within: Duration) -> Option<(StatusCode, Value)> {
    let http = Client::builder().no_proxy().timeout(within).build().ok()?;
    let answer = http.get(format!("{url}/v1/locks/gate")).send().await.ok()?;
    Some((answer.status(), answer.json().await.ok()?))
}
