//! A lock service inside your own program: one member, no other process, nothing to set up.
//!
//! ```text
//! cargo run -p lock-node --example lone_node
//! ```
//!
//! A single member survives crashes, because it writes every grant to disk before it responds. To survive the
//! loss of a machine, run three members on separate machines (see `three_in_one_process` for the setup).
#![allow(clippy::print_stdout, reason = "an example")]

use std::path::Path;
use std::time::Duration;

use lock_client::{ClientConfig, LockClient};
use lock_node::{Node, NodeConfig};

#[tokio::main]
async fn main() -> anyhow::Result<()> {
    run(Path::new("data/lone-node")).await?;
    Ok(())
}

/// Starts the member, and acquires one lock. Returns the fencing token, a number that grows with each grant.
pub(crate) async fn run(data_dir: &Path) -> anyhow::Result<u64> {
    // The member listens on free loopback ports.
    let node = Node::start(NodeConfig::alone(data_dir)).await?;
    println!("the lock service is at {}", node.client_url());

    let client = LockClient::connect(ClientConfig::new([node.client_url()])).await?;
    let lock_wait = Duration::from_secs(10);
    let grant = client.acquire(&["report/2026".to_owned()], lock_wait).await?;
    let token = grant.fencing_token();
    println!("held, with fencing token {token}");

    // Do the work here. Each write must check the token and the version that was read: `client.rs` has the
    // SQL.
    grant.release().await?;

    client.close().await;
    node.shutdown().await;
    Ok(token)
}
