//! A client that dies after the cluster has granted it a lock and before it receives the response.

use std::time::Duration;

use testkit::{DEADLINE, eventually};

use super::Cluster;
use super::raw_session::{RawSession, until_free};
use crate::cluster::{EXPIRES_WITHIN, WAIT};

const TTL: Duration = Duration::from_secs(3);

/// `cancelled.rs` tests the same with in-process nodes.
#[thorough::only]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_client_that_dies_between_commit_and_answer_leaves_nothing_after_its_ttl() {
    let cluster = Cluster::start().await;
    let leader = cluster.leader().await;
    let session = RawSession::open_at(cluster.url(leader), TTL).await;
    // The session expires before the delayed response arrives.
    cluster.arm(leader, "lock.after-commit", "delay=10s").await;

    let client = tokio::spawn(async move { session.acquire("gate", WAIT).await });
    // Observe the grant with a read, which the fault does not delay.
    let cluster_client = cluster.cluster_client();
    eventually(DEADLINE, "the lock to be granted", async || {
        let lock = cluster_client.lock("gate").await.ok().flatten();
        lock.and_then(|lock| lock.holder).map(drop)
    })
    .await;
    // Closes its connection, as the kernel does for a killed process.
    client.abort();
    assert!(client.await.is_err(), "it was not told that it holds the lock");

    // Disarm the fault, because the leader waits for each `Expire` to complete before it proposes the next.
    cluster.disarm(leader, "lock.after-commit").await;
    until_free(&cluster, "gate", EXPIRES_WITHIN).await;
    cluster.until_nothing_is_left().await;
}
