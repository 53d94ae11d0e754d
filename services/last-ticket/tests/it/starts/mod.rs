//! Startup either yields a working shop, or fails with the cause. Shutdown is graceful, and services find
//! each other as separate processes.

mod database_ids;
mod database_wait;
mod databases;
mod dns_discovery;
mod folders;
mod lifecycle;
mod pods;
mod ports;
mod processes;
mod stops;
mod strategies;
mod variables;

use std::time::Duration;

use tokio::process::Command;

use crate::support::ApiClient;
use crate::support::client::{cart, send_retrying};

/// Shorter than the shop's readiness timeout, so that only a prompt failure passes.
const FAILURE_TIMEOUT: Duration = Duration::from_secs(25);

/// Runs a command that must fail at startup, and returns its stderr.
async fn startup_error(command: &mut Command) -> String {
    let result = tokio::time::timeout(FAILURE_TIMEOUT, command.kill_on_drop(true).output()).await;
    let output = result.unwrap_or_else(|_| panic!("not refused: {command:?}")).unwrap();

    assert_eq!(output.status.code(), Some(1), "{output:?}");
    assert!(output.stdout.is_empty(), "{output:?}");
    String::from_utf8(output.stderr).unwrap()
}

/// Buys one ticket of the event `gala`.
async fn buy(api: &ApiClient, buyer: &str) {
    let order = cart(buyer, "card_ok", &["gala"]);
    send_retrying(api.purchase("k", &order)).await.is(201);
}
