//! Startup either yields a working shop, or fails with the cause.

mod database_wait;
mod databases;
mod folders;
mod pods;
mod ports;
mod strategies;
mod variables;

use std::time::Duration;

use serde_json::json;
use tokio::process::Command;

use crate::support::ApiClient;
use crate::support::client::send_retrying;

/// Shorter than the shop's readiness timeout, so that only a prompt failure passes.
const FAILURE_TIMEOUT: Duration = Duration::from_secs(25);

/// Runs a command that must fail at startup, and returns its stderr.
async fn startup_error(command: &mut Command) -> String {
    let run = tokio::time::timeout(FAILURE_TIMEOUT, command.kill_on_drop(true).output()).await;
    let run = run.unwrap_or_else(|_| panic!("not refused: {command:?}")).unwrap();
    assert_eq!(run.status.code(), Some(1), "{run:?}");
    assert!(run.stdout.is_empty(), "{run:?}");
    String::from_utf8(run.stderr).unwrap()
}

/// Buys one ticket of the event `gala`.
async fn buy(api: &ApiClient, buyer: &str) {
    let cart = json!({ "buyer": buyer, "items": [{ "event_id": "gala", "quantity": 1 }], "card": "card_ok" });
    send_retrying(api.purchase("k", &cart)).await.is(201);
}
