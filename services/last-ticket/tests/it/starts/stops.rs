//! The shop stops by itself although its databases are gone, and its next start finishes the captures.

use std::time::Duration;

use reqwest::Method;
use serde_json::json;
use testkit::{Cut, Program, Relay, StallWatch};
use ticketing_types::EventId;
use tokio::net::TcpListener;

use super::buy;
use crate::support::client::{assert_audit_passes, send_retrying};
use crate::support::{ApiClient, free_ports, program};

/// Far above the promised 10 seconds, and below the minute and a half for which a save is retried.
const EXIT_DEADLINE: Duration = Duration::from_secs(60);

/// Sells a ticket, and keeps its capture from finishing.
async fn sell_without_capture(api: &ApiClient) -> EventId {
    let event = api.event("gala", 5).await;
    let delay = api.request(Method::PUT, "/v1/faults/billing.after-capture");
    send_retrying(delay.json(&json!({"effect": "delay=3s"}))).await.is(200);
    buy(api, "ana").await;
    event
}

async fn assert_captures(api: &ApiClient, event: &EventId, mut shop: Program) {
    let audit = api.settled_audit(event).await;
    assert_audit_passes(&audit);
    assert_eq!((audit.sold, audit.charged), (1, 1));
    shop.kill().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow"]
async fn the_shop_stops_after_its_folder_was_moved() {
    let dir = tempfile::tempdir().unwrap();
    let (original, moved) = (dir.path().join("original"), dir.path().join("moved"));
    let ports = free_ports();
    let api = ApiClient::at(&ports);
    let mut shop = program::start(&original, &ports).await;
    let event = sell_without_capture(&api).await;

    std::fs::rename(&original, &moved).unwrap();
    shop.terminate(EXIT_DEADLINE).await;

    assert_captures(&api, &event, program::start(&moved, &ports).await).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow"]
async fn the_shop_stops_while_postgres_is_down_or_silent() {
    let stop_after = async |cut| {
        let Some(db) = testkit::postgres().await else { return };
        let server = db.host().parse().unwrap();
        let relay = Relay::start("127.0.0.1:0", server).await.unwrap();
        let dir = tempfile::tempdir().unwrap();
        let ports = free_ports();
        let api = ApiClient::at(&ports);
        let start = || {
            let mut command = program::command(dir.path(), &ports);
            command.env("DATABASE_URL", db.url().replace(db.host(), &relay.address.to_string()));
            program::spawn(command, &ports)
        };
        let mut shop = start().await;
        let event = sell_without_capture(&api).await;

        // New connections are closed, or get no response, like the open ones.
        let outage = TcpListener::bind("127.0.0.1:0").await.unwrap();
        relay.lead_to(outage.local_addr().unwrap());
        tokio::spawn(async move {
            let mut silent = Vec::new();
            while let Ok((connection, _)) = outage.accept().await {
                silent.extend((cut == Cut::Forget).then_some(connection));
            }
        });
        relay.cut(cut).await;
        let stalls = StallWatch::start();
        let status = shop.terminate(EXIT_DEADLINE).await;
        // A shutdown that takes 9 seconds is cut short, with the status 1.
        assert!(status.success() || stalls.has_seen_a_stall(), "{cut:?}: {status}");

        db.end_sessions().await;
        relay.lead_to(server);
        assert_captures(&api, &event, start().await).await;
    };
    tokio::join!(stop_after(Cut::Close), stop_after(Cut::Forget));
}
