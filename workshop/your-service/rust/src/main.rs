//! A small shop that uses the lock cluster, and can host one of its members.
//!
//! This file starts the parts. `shop.rs` has the purchase, and `http.rs` the routes. docs/repair.md of
//! Last Ticket shows how to run it.

mod http;
mod shop;

use std::path::PathBuf;

use clap::Parser;
use lock_client::{ClientConfig, LockClient};
use lock_node::HostedNode;
use lock_node::cli::EmbeddedNodeArgs;
use tokio::net::TcpListener;
use tokio_util::sync::CancellationToken;
use tracing_subscriber::filter::{LevelFilter, Targets};
use tracing_subscriber::prelude::*;

use crate::shop::{Protection, Shop};

/// One instance of a small ticket shop.
#[derive(Parser)]
struct Args {
    /// The port on 127.0.0.1
    #[arg(long)]
    port: u16,

    /// The SQLite file that all instances share
    #[arg(long)]
    database: PathBuf,

    /// Let the database prevent the race; --lock includes this
    #[arg(long)]
    safe: bool,

    /// The members of the lock cluster, with commas; their token is read from LOCK_CLIENT_TOKEN [default: no
    /// lock]
    #[arg(long, value_name = "URLS", value_delimiter = ',')]
    lock: Vec<String>,

    /// Stop the process once, just before it writes this buyer's ticket; `kill -CONT` continues it
    #[arg(long, value_name = "BUYER")]
    pause: Option<String>,

    // Adds --embed-lock-node, and the flags of the program `lock-node`.
    #[command(flatten)]
    node: EmbeddedNodeArgs,
}

#[tokio::main]
async fn main() -> anyhow::Result<()> {
    let args = Args::parse();
    // The warnings of `lock_node` and `lock_client` say, for example, which member is missing.
    let warnings = Targets::new().with_target("lock_", LevelFilter::WARN);
    tracing_subscriber::fmt().with_ansi(false).finish().with(warnings).init();

    // The member cancels this token if it fails, for example because its disk is full.
    let shutdown = CancellationToken::new();
    let enable_faults = false;
    let member = match args.node.into_setup(enable_faults)? {
        Some(setup) => Some(HostedNode::start_from(setup, &shutdown).await?),
        None => None,
    };

    // The client needs the URLs of all members, even if this process hosts one: only the leader grants locks.
    let mut protection = if args.safe { Protection::Database } else { Protection::None };
    if !args.lock.is_empty() {
        let mut config = ClientConfig::new(args.lock);
        config.label = format!("shop-{}", args.port);
        config.token = std::env::var("LOCK_CLIENT_TOKEN").ok();
        protection = Protection::DatabaseAndLock(LockClient::connect(config).await?);
    }

    let shop = Shop::open(&args.database, protection, args.pause).await?;
    let listener = TcpListener::bind(("127.0.0.1", args.port)).await?;
    println!("ready http://{}", listener.local_addr()?);
    axum::serve(listener, http::routes(shop)).with_graceful_shutdown(shutdown.cancelled_owned()).await?;

    // Returns the member's error, so that a supervisor sees it in the exit status.
    match member {
        Some(member) => member.stop().await,
        None => Ok(()),
    }
}
