//! A start either ends with a shop that sells, or is refused with the cause.

mod databases;
mod folders;
mod pods;
mod ports;
mod strategies;
mod variables;
mod database_wait;

use std::time::Duration;

use serde_json::json;
use tokio::process::Command;

use crate::support::Door;
use crate::support::client::send_retrying;

/// Shorter than the time after which a shop that is not ready gives up.
const REFUSED_WITHIN: Duration = Duration::from_secs(25);

/// Runs a start that must fail, and returns its error.
async fn refusal(command: &mut Command) -> String {
    let run = tokio::time::timeout(REFUSED_WITHIN, command.kill_on_drop(true).output()).await;
    let run = run.unwrap_or_else(|_| panic!("not refused: {command:?}")).unwrap();
    assert_eq!((run.status.code(), &*run.stdout), (Some(1), &b""[..]), "{run:?}");
    String::from_utf8(run.stderr).unwrap()
}

/// Buys one ticket of the event `gala`.
async fn buy(door: &Door, buyer: &str) {
    let cart = json!({ "buyer": buyer, "items": [{ "event_id": "gala", "quantity": 1 }], "card": "card_ok" });
    send_retrying(door.purchase("k", &cart)).await.is(201);
}
