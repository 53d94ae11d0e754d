//! A leader that is frozen for twice the session TTL, and then resumes.
//!
//! The other members replace it meanwhile. When it resumes, it must neither serve stale reads nor expire the
//! sessions whose keep-alives it has missed.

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
const PENDING_READS: usize = 8;
/// Requests that the old leader receives after it resumes.
const LATER_READS: usize = 40;

/// `cluster_tests::network` tests the reads of a replaced leader without the long wait.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow"]
async fn a_leader_that_was_frozen_ends_no_session_and_does_not_report_the_old_holder() {
    let cluster = Cluster::start().await;
    let gate = ["gate".to_owned()];
    let old_holder = client(&cluster, "old holder", TTL).await;
    let old_grant = old_holder.acquire(&gate, WAIT).await.unwrap();
    let mut bystanders: Vec<(LockClient, Grant)> = Vec::new();
    for number in 0..BYSTANDERS {
        let bystander = client(&cluster, "bystander", TTL).await;
        let grant = bystander.acquire(&[format!("own/{number}")], WAIT).await.unwrap();
        bystanders.push((bystander, grant));
    }

    // Freeze the leader, and send it reads that it will find when it resumes.
    let leader = cluster.leader().await;
    cluster.freeze(leader);
    let frozen_at = Instant::now();
    let mut pending_reads = JoinSet::new();
    for _ in 0..PENDING_READS {
        pending_reads.spawn(read_lock(cluster.url(leader), DEADLINE));
    }

    // Meanwhile, the lock changes hands at the new leader.
    let old_token = old_grant.fencing_token();
    old_grant.release().await.expect("released at the new leader");
    let new_holder = client(&cluster, "new holder", TTL).await;
    let new_grant = new_holder.acquire(&gate, WAIT).await.expect("granted by the new leader");
    assert!(new_grant.fencing_token() > old_token);
    sleep_until(frozen_at + TTL * 2).await;

    // Every read that succeeds at the old leader must show the new holder.
    cluster.thaw(leader);
    let mut failed_reads = 0;
    let mut assert_not_stale = |response: Option<(StatusCode, Value)>| match response {
        Some((StatusCode::OK, lock)) => {
            assert_eq!(
                lock["holder"]["fencing_token"],
                new_grant.fencing_token(),
                "a stale response: {lock}"
            );
        }
        // Any other response is acceptable, and so is a timeout.
        _ => failed_reads += 1,
    };
    while let Some(response) = pending_reads.join_next().await {
        assert_not_stale(response.unwrap());
    }
    for _ in 0..LATER_READS {
        assert_not_stale(read_lock(cluster.url(leader), Duration::from_secs(3)).await);
    }
    println!("{failed_reads} of {} questions got no response with a holder", PENDING_READS + LATER_READS);

    // Wait until anything that the old leader proposed is committed or discarded.
    sleep_until(Instant::now() + TTL / 3).await;
    for (_, grant) in &bystanders {
        assert!(!grant.is_lost(), "{grant:?} was lost");
    }
    assert!(!new_grant.is_lost());

    // The bystanders and both holders still have their sessions.
    let leader = cluster.leader().await;
    let status = cluster.status(leader).await.unwrap();
    assert_eq!(status.sessions, BYSTANDERS + 2, "no session was ended: {status:?}");
}

/// A new leader keeps a waiter's queue position for five seconds. The next keep-alive and the ten-second
/// connection timeout both come too late for that, so the client must look for a new leader as soon as the
/// old one stops responding.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow"]
async fn a_waiter_at_a_frozen_leader_moves_to_the_new_one_before_its_keep_alive_is_due() {
    let cluster = Cluster::start().await;
    let gate = ["gate".to_owned()];
    let holder = client(&cluster, "holder", cluster::TTL).await;
    let held = holder.acquire(&gate, WAIT).await.unwrap();
    let waiter = client(&cluster, "waiter", cluster::TTL).await;
    let waiter_task = tokio::spawn(async move { waiter.acquire(&gate, WAIT_MAX).await });
    until_waiters(&cluster, "gate", 1).await;

    let leader = cluster.leader().await;
    cluster.freeze(leader);
    let old_token = held.fencing_token();
    held.release().await.expect("released at the new leader");

    let granted = timeout(BEFORE_EXPIRY, waiter_task).await.expect("the waiter finds the new leader");
    let granted = granted.unwrap().expect("granted by the new leader");
    assert_eq!(granted.fencing_token(), old_token + 1, "the waiter must keep its queue position");
    cluster.thaw(leader);
}

/// Reads the lock from one node, without following the leader.
async fn read_lock(url: String, request_timeout: Duration) -> Option<(StatusCode, Value)> {
    let http = Client::builder().no_proxy().timeout(request_timeout).build().ok()?;
    let response = http.get(format!("{url}/v1/locks/gate")).send().await.ok()?;
    Some((response.status(), response.json().await.ok()?))
}
