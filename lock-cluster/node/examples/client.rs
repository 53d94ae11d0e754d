//! A client that runs a job only while it holds a lock.
//!
//! ```text
//! cargo run -p lock-node --example client -- http://127.0.0.1:8501 http://127.0.0.1:8502 http://127.0.0.1:8503
//! ```
#![allow(clippy::print_stdout, reason = "an example")]

use std::time::Duration;

use lock_client::{ClientConfig, LockClient, LockError};

#[tokio::main]
async fn main() -> anyhow::Result<()> {
    println!("{}", run(std::env::args().skip(1)).await?);
    Ok(())
}

/// Runs the job under the lock `report` of the cluster at `urls`, and returns a description of the outcome.
pub(crate) async fn run(urls: impl Iterator<Item = String>) -> anyhow::Result<&'static str> {
    let mut config = ClientConfig::new(urls);

    // How long the lock outlives this process. A short TTL frees it sooner after a crash, and a long one
    // survives longer pauses and outages.
    config.ttl = Duration::from_secs(10);
    config.label = "the nightly report".to_owned();

    // Use one client for the whole program; clones share its session.
    let client = LockClient::connect(config).await?;

    let lock_wait = Duration::from_secs(5);
    let grant = match client.acquire(&["report".to_owned()], lock_wait).await {
        Ok(grant) => grant,
        Err(LockError::WaitTimeout) => return Ok("another process does it"),
        Err(error) => return Err(error.into()),
    };

    let outcome = tokio::select! {
        () = work(grant.fencing_token()) => "done",
        // An expiry is reported before another client can get the lock. Stop writing at once.
        () = grant.lost() => "the lock was lost on the way",
    };

    // Dropping the grant would also release it, but without waiting for the result.
    if !grant.is_lost() {
        grant.release().await?;
    }
    client.close().await;
    Ok(outcome)
}

/// Stands in for the job. The fencing token is a number that grows with each grant.
///
/// A lock alone does not stop a process that was paused for a minute from writing when it continues. So every
/// write checks the token. That process can also write between our read and our write, so the write also
/// checks the version that was read. For the seats of an event (docs/how-it-works.md explains it):
///
/// ```sql
/// update event set available = available - $quantity, version = version + 1, fencing_token = $token
/// where event_id = $event_id and $quantity between 1 and available
///   and fencing_token <= $token and version = $version_read
/// ```
async fn work(fencing_token: u64) {
    println!("working, with fencing token {fencing_token}");
}
