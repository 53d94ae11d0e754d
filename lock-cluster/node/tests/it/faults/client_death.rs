//! A client that dies after the cluster has granted it a lock and before it receives the response.

use std::time::Duration;

use testkit::{DEADLINE, eventually};

use super::Cluster;
use super::raw_session::{RawSession, until_free};
use crate::cluster::{EXPIRY_TIMEOUT, WAIT};

const TTL: Duration = Duration::from_secs(3);

/// `cancelled.rs` tests the same with in-process nodes.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow"]
async fn a_client_that_dies_between_commit_and_response_leaves_nothing_after_its_ttl() {
    let cluster = Cluster::start().await;
    let leader = cluster.leader().await;
    let session = RawSession::open_at(cluster.url(leader), TTL).await;

    // Delay the responses to committed commands for longer than the session lives.
    cluster.arm(leader, "lock.after-commit", "delay=10s").await;

    let client_task = tokio::spawn(async move { session.acquire("gate", WAIT).await });

    // Observe the grant with a read, which the fault does not delay.
    let cluster_client = cluster.cluster_client();
    eventually(DEADLINE, "the lock to be granted", async || {
        let lock = cluster_client.lock("gate").await.ok().flatten()?;
        lock.holder.is_some().then_some(())
    })
    .await;

    // Aborting the task closes its connection, as the kernel does for a killed process.
    client_task.abort();
    assert!(client_task.await.is_err(), "the client must die before it gets the response");

    // Disarm the fault, because the leader waits for each `Expire` to complete before it proposes the next.
    cluster.disarm(leader, "lock.after-commit").await;
    until_free(&cluster, "gate", EXPIRY_TIMEOUT).await;
    cluster.until_nothing_is_left().await;
}
