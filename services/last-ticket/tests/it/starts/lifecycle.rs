//! The all-in-one `last-ticket` process: startup, restart, graceful shutdown and startup failures.

use std::assert_matches;

use reqwest::Method;
use serde_json::json;
use testkit::DEADLINE;
use ticketing_types::EventId;

use crate::support::client::{assert_audit_passes, send_retrying};
use crate::support::{ApiClient, free_ports, program};

fn two_seat_order(event: &EventId, card: &str) -> serde_json::Value {
    json!({ "buyer": "alice", "items": [{ "event_id": event, "quantity": 2 }], "card": card })
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_restart_keeps_the_data_and_replays_earlier_purchases() {
    let dir = tempfile::tempdir().unwrap();
    let ports = free_ports();
    let api = ApiClient::at(&ports);

    let mut program = program::start(dir.path(), &ports).await;
    let event = api.event("kept", 10).await;
    let first = send_retrying(api.purchase("k1", &two_seat_order(&event, "card_ok"))).await.is(201);
    assert!(program.terminate(DEADLINE).await.success(), "SIGTERM exits cleanly");

    let mut program = program::start(dir.path(), &ports).await;
    let replay = send_retrying(api.purchase("k1", &two_seat_order(&event, "card_ok"))).await.is(201);
    assert_eq!(replay.header("idempotent-replayed"), Some("true"));
    assert_eq!(replay.body, first.body);
    send_retrying(api.purchase("k2", &two_seat_order(&event, "card_ok"))).await.is(201);

    let audit = api.settled_audit(&event).await;
    assert_audit_passes(&audit); // also checks that fencing tokens did not restart from 1
    assert_eq!(audit.sold, 4, "two purchases of two seats");
    assert_eq!(audit.available, 6);
    assert_eq!(audit.charged, 2);
    assert!(program.interrupt(DEADLINE).await.success(), "Ctrl-C exits cleanly");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow"]
async fn a_start_without_the_lock_clusters_data_sells_at_once() {
    let dir = tempfile::tempdir().unwrap();
    let ports = free_ports();
    let api = ApiClient::at(&ports);
    let mut program = program::start(dir.path(), &ports).await;

    // Make the first sale store a fencing token far above those that a new lock cluster starts with.
    let session_body = json!({ "ttl_ms": 5000, "token_floor": 1_000_000 });
    let session_path = format!("/v1/sessions/{}", uuid::Uuid::new_v4());
    let reply =
        api.retry_at_lock_leader(Method::PUT, &session_path, |request| request.json(&session_body)).await;
    assert!(reply.is_success(), "{reply:?}");
    let event = api.event("kept", 10).await;
    send_retrying(api.purchase("k1", &two_seat_order(&event, "card_ok"))).await.is(201);
    assert!(program.terminate(DEADLINE).await.success());

    for member in 1..=3 {
        std::fs::remove_dir_all(dir.path().join(format!("lock-node-{member}"))).unwrap();
    }
    let mut program = program::start(dir.path(), &ports).await;
    send_retrying(api.purchase("k2", &two_seat_order(&event, "card_ok"))).await.is(201);
    let audit = api.settled_audit(&event).await;
    assert_audit_passes(&audit);
    assert_eq!(audit.sold, 4, "two purchases of two seats");
    assert_eq!(audit.charged, 2);
    assert_eq!(audit.stale_tokens_rejected, 0, "the first token was high enough");
    assert!(program.terminate(DEADLINE).await.success());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn shutdown_waits_for_neither_streams_nor_slow_cards_and_loses_no_purchase() {
    let dir = tempfile::tempdir().unwrap();
    let ports = free_ports();
    let api = ApiClient::at(&ports);
    let mut program = program::start(dir.path(), &ports).await;
    let event = api.event("interrupted", 10).await;

    // Simulate an open page, whose event stream never ends.
    let mut stream = api.request(Method::GET, "/v1/stream").send().await.unwrap();
    assert!(stream.status().is_success());
    stream.chunk().await.unwrap();

    // Keep a purchase in flight during shutdown.
    let buyer = tokio::spawn(send_retrying(api.purchase("slow", &two_seat_order(&event, "card_slow"))));
    api.wait_for_a_charge(&event).await;
    assert!(program.terminate(DEADLINE).await.success());

    // If shutdown had waited for the stream, it would have timed out and truncated it.
    stream.bytes().await.expect("the stream has a proper end");
    let reply = buyer.await.expect("a purchase under way gets a response");
    assert_matches!(reply.status, 201 | 202, "{} {}", reply.status, reply.body);

    let mut program = program::start(dir.path(), &ports).await;
    let audit = api.settled_audit(&event).await;
    assert_audit_passes(&audit);
    assert_eq!(audit.sold, 2, "finished without the client's help");
    assert_eq!(audit.charged, 1, "finished without the client's help");
    assert!(program.terminate(DEADLINE).await.success());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_startup_error_names_a_port_that_is_in_use() {
    let dir = tempfile::tempdir().unwrap();
    let ports = free_ports();
    for port in [ports.box_office, ports.billing[1], ports.lock_clients[2], ports.lock_peers[0]] {
        let _listener = std::net::TcpListener::bind(("127.0.0.1", port)).unwrap();
        let output = program::command(dir.path(), &ports).kill_on_drop(true).output();
        let output = tokio::time::timeout(DEADLINE, output).await.expect("the shop exits in time").unwrap();

        let stderr = String::from_utf8_lossy(&output.stderr);
        assert!(!output.status.success(), "port {port}: {stderr}");
        assert!(stderr.contains(&format!("127.0.0.1:{port}")), "port {port}: {stderr}");
        assert!(!String::from_utf8_lossy(&output.stdout).contains("ready"), "port {port}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow"]
async fn the_shop_accepts_only_allowed_host_names() {
    let dir = tempfile::tempdir().unwrap();
    let ports = free_ports();
    let mut command = program::command(dir.path(), &ports);
    command.args(["--allowed-hosts", "shop.example"]);
    let mut program = testkit::Program::spawn("last-ticket", command).unwrap();
    program.ready(DEADLINE).await;
    let api = ApiClient::at(&ports);

    for port in [ports.box_office, ports.billing[1], ports.lock_clients[0]] {
        for (host, status) in [("shop.example", 200), ("other.example", 421)] {
            let request = api.request_on(port, Method::GET, "/healthz").header("host", host);
            send_retrying(request).await.is(status);
        }
    }
}
