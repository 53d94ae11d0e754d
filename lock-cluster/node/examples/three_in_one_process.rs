//! Runs a three-member cluster in one process, and demonstrates a failover by stopping its leader.
//!
//! ```text
//! cargo run -p lock-node --example three_in_one_process
//! ```
//!
//! In production the three are in three programs on three machines, each started with the same list of
//! members and its own id; nothing else in the code changes.
#![allow(clippy::print_stdout, reason = "an example")]

use std::path::Path;
use std::time::Duration;

use lock_client::{ClientConfig, LockClient};
use lock_node::{Member, Node, NodeConfig};

/// How long an acquire may wait for its locks.
const LOCK_WAIT: Duration = Duration::from_secs(10);

#[tokio::main]
async fn main() -> anyhow::Result<()> {
    // Each entry is ID=PEER_ADDR,CLIENT_ADDR. These avoid the default ports, which a running shop may be
    // using.
    let members = [
        "1=127.0.0.1:8611,127.0.0.1:8511".parse()?,
        "2=127.0.0.1:8612,127.0.0.1:8512".parse()?,
        "3=127.0.0.1:8613,127.0.0.1:8513".parse()?,
    ];
    run(&members, Path::new("data/three-nodes")).await?;
    Ok(())
}

/// Returns the fencing tokens of two grants, one before and one after the failover.
pub(crate) async fn run(members: &[Member], data_dir: &Path) -> anyhow::Result<(u64, u64)> {
    let mut nodes = Vec::new();
    for member in members {
        let dir = data_dir.join(member.id.to_string());
        let config = NodeConfig::member(member.id, members, dir)?;
        nodes.push(Node::start(config).await?);
    }

    // A client gets the URLs of all members, and finds the leader.
    let client = LockClient::connect(ClientConfig::new(nodes.iter().map(Node::client_url))).await?;
    let names = ["seat/12".to_owned(), "seat/13".to_owned()];
    let grant_before = client.acquire(&names, LOCK_WAIT).await?;

    // Stop the leader. The other members elect a new one within about a second.
    let leader_id = nodes[0].service().status().leader;
    if let Some(index) = nodes.iter().position(|node| Some(node.service().status().id) == leader_id) {
        nodes.remove(index).shutdown().await;
    }

    // The locks survive the failover, and the next grant has a higher token.
    assert!(!grant_before.is_lost());
    let grant_after = client.acquire(&["seat/14".to_owned()], LOCK_WAIT).await?;
    let token_before = grant_before.fencing_token();
    let token_after = grant_after.fencing_token();
    println!("granted {token_before} before and {token_after} after the leader went away");
    grant_before.release().await?;
    grant_after.release().await?;

    client.close().await;
    for node in nodes {
        node.shutdown().await;
    }
    Ok((token_before, token_after))
}
