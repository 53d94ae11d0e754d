//! Starts, restarts, stops, and starts that fail.

use reqwest::Method;
use serde_json::json;
use testkit::DEADLINE;
use ticketing_types::EventId;

use crate::support::client::{assert_kept, send_retrying};
use crate::support::{Door, free_ports, program};

fn cart(event: &EventId, card: &str) -> serde_json::Value {
    json!({ "buyer": "alice", "items": [{ "event_id": event, "quantity": 2 }], "card": card })
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_second_start_goes_on_with_the_same_data() {
    let (dir, ports) = (tempfile::tempdir().unwrap(), free_ports());
    let door = Door::at(&ports);

    let mut program = program::start(dir.path(), &ports).await;
    let event = door.event("kept", 10).await;
    let first = send_retrying(door.purchase("k1", &cart(&event, "card_ok"))).await.is(201);
    assert!(program.terminate(DEADLINE).await.success(), "SIGTERM is a way to end well");

    let mut program = program::start(dir.path(), &ports).await;
    let again = send_retrying(door.purchase("k1", &cart(&event, "card_ok"))).await.is(201);
    assert_eq!(again.header("idempotent-replayed"), Some("true"));
    assert_eq!(again.body, first.body);
    send_retrying(door.purchase("k2", &cart(&event, "card_ok"))).await.is(201);
    let audit = door.at_rest(&event).await;
    assert_kept(&audit); // tokens that started again from 1 would be refused, or fall (I8)
    assert_eq!((audit.sold, audit.available, audit.charged), (4, 6, 2));
    assert!(program.interrupt(DEADLINE).await.success(), "so is Ctrl-C");
}

#[thorough::only]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_start_without_the_lock_clusters_data_sells_at_once() {
    let (dir, ports) = (tempfile::tempdir().unwrap(), free_ports());
    let door = Door::at(&ports);
    let mut program = program::start(dir.path(), &ports).await;
    // Higher than any token of the next cluster.
    let floor = json!({ "ttl_ms": 5000, "token_floor": 1_000_000 });
    let session = format!("/v1/sessions/{}", uuid::Uuid::new_v4());
    let opened = door.retry_at_lock_leader(Method::PUT, &session, |request| request.json(&floor)).await;
    assert!(opened.is_success(), "{opened:?}");
    let event = door.event("kept", 10).await;
    send_retrying(door.purchase("k1", &cart(&event, "card_ok"))).await.is(201);
    assert!(program.terminate(DEADLINE).await.success());

    for member in 1..=3 {
        std::fs::remove_dir_all(dir.path().join(format!("lock-node-{member}"))).unwrap();
    }
    let mut program = program::start(dir.path(), &ports).await;
    send_retrying(door.purchase("k2", &cart(&event, "card_ok"))).await.is(201);
    let audit = door.at_rest(&event).await;
    assert_kept(&audit);
    assert_eq!((audit.sold, audit.charged), (4, 2));
    assert_eq!(audit.stale_tokens_rejected, 0, "the first token was high enough");
    assert!(program.terminate(DEADLINE).await.success());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_stop_waits_neither_for_watchers_nor_for_slow_cards_and_loses_no_purchase() {
    let (dir, ports) = (tempfile::tempdir().unwrap(), free_ports());
    let door = Door::at(&ports);
    let mut program = program::start(dir.path(), &ports).await;
    let event = door.event("interrupted", 10).await;

    // An open page, whose stream has no end.
    let mut watcher = door.request(Method::GET, "/v1/stream").send().await.unwrap();
    assert!(watcher.status().is_success());
    watcher.chunk().await.unwrap();
    // A purchase with a slow card.
    let buyer = tokio::spawn(send_retrying(door.purchase("slow", &cart(&event, "card_slow"))));
    door.wait_for_a_charge(&event).await;
    assert!(program.terminate(DEADLINE).await.success());
    // A stream for which the stop had waited would be cut in the middle.
    watcher.bytes().await.expect("the stream has a proper end");
    let told = buyer.await.expect("a purchase under way is answered");
    assert!(matches!(told.status, 201 | 202), "{} {}", told.status, told.body);

    let mut program = program::start(dir.path(), &ports).await;
    let audit = door.at_rest(&event).await;
    assert_kept(&audit);
    assert_eq!((audit.sold, audit.charged), (2, 1), "finished without the client's help");
    assert!(program.terminate(DEADLINE).await.success());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_taken_port_is_named() {
    let (dir, ports) = (tempfile::tempdir().unwrap(), free_ports());
    for port in [ports.front_door, ports.billing[1], ports.lock_clients[2], ports.lock_peers[0]] {
        let _taken = std::net::TcpListener::bind(("127.0.0.1", port)).unwrap();
        let run = program::command(dir.path(), &ports).kill_on_drop(true).output();
        let run = tokio::time::timeout(DEADLINE, run).await.expect("it gives up").unwrap();
        let said = String::from_utf8_lossy(&run.stderr);
        assert!(!run.status.success(), "port {port}: {said}");
        assert!(said.contains(&format!("127.0.0.1:{port}")), "port {port}: {said}");
        assert!(!String::from_utf8_lossy(&run.stdout).contains("ready"), "port {port}");
    }
}

#[thorough::only]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_whole_shop_answers_to_its_allowed_host_names() {
    let (dir, ports) = (tempfile::tempdir().unwrap(), free_ports());
    let mut command = program::command(dir.path(), &ports);
    command.args(["--allowed-hosts", "shop.example"]);
    let mut program = testkit::Program::spawn("last-ticket", command).unwrap();
    program.ready(DEADLINE).await;
    let door = Door::at(&ports);
    for port in [ports.front_door, ports.billing[1], ports.lock_clients[0]] {
        for (host, status) in [("shop.example", 200), ("other.example", 421)] {
            send_retrying(door.request_on(port, Method::GET, "/healthz").header("host", host))
                .await
                .is(status);
        }
    }
}
