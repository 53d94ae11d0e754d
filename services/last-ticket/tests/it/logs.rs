//! With default settings, a warning says which request it is about. A wrong setting of logs or traces is
//! reported.

use serde_json::Value;

use crate::support::client::{cart, send_retrying};
use crate::support::console::Started;
use crate::support::{Door, free_ports, program};

const TRACE_ID: &str = "4bf92f3577b34da6a3ce929d0e0e4736";

/// Returns the next line of the log that has these words.
async fn line_with(shop: &mut Started, words: &str) -> Value {
    serde_json::from_str(shop.warnings_until(words).await.lines().last().unwrap()).unwrap()
}

/// Causes a warning in inventory: for a buyer with a trace, for one without, and for one with an invalid
/// header.
async fn assert_warnings_name_their_requests(shop: &mut Started, door: &Door) {
    door.event("logged", 10).await;
    let own = format!("00-{TRACE_ID}-00f067aa0ba902b7-01");
    for (buyer, traceparent) in [("ana", Some(own.as_str())), ("ben", None), ("eve", Some("00-eve-1-01"))] {
        let mut purchase = door.purchase("k", &cart(buyer, "card_ok", &["logged"]));
        if let Some(traceparent) = traceparent {
            purchase = purchase.header("traceparent", traceparent);
        }
        send_retrying(purchase.header("fault", "inventory.critical-section=delay=10ms")).await.is(201);

        let line = line_with(shop, "fault injected").await;
        let field = |name: &str| line["span"][name].as_str().unwrap_or_default();
        assert_eq!(field("http.route"), "/v1/holds/{id}", "{line}");
        assert!(field("service.instance").starts_with("inventory-"), "{line}");
        assert_eq!((field("trace.id").len(), field("trace.id") == TRACE_ID), (32, buyer == "ana"), "{line}");
    }
}

#[thorough::only]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_misspelled_level_is_reported_and_each_warning_names_its_request() {
    let (dir, ports) = (tempfile::tempdir().unwrap(), free_ports());
    let mut shop = Started::as_it_is(program::command(dir.path(), &ports).env("RUST_LOG", "warning")).await;
    assert_eq!(shop.after("variables in use"), "RUST_LOG");
    let line = line_with(&mut shop, "RUST_LOG").await;
    assert!(line["message"].as_str().unwrap().contains("The levels are"), "{line}");
    assert_warnings_name_their_requests(&mut shop, &Door::at(&ports)).await;
}

#[thorough::only]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn with_traces_a_warning_names_its_request_too_and_a_failed_export_its_cause() {
    let (dir, ports) = (tempfile::tempdir().unwrap(), free_ports());
    let mut command = program::command(dir.path(), &ports);
    command.env("OTEL_EXPORTER_OTLP_ENDPOINT", format!("127.0.0.1:{}", testkit::free_ports(1)[0]));
    let mut shop =
        Started::as_it_is(command.env("OTEL_BSP_SCHEDULE_DELAY", "100").env_remove("RUST_LOG")).await;
    let door = Door::at(&ports);
    door.event("exported", 1).await;
    let line = line_with(&mut shop, "cannot export traces").await;
    assert!(line["error"].as_str().unwrap().contains("Connection refused"), "{line}");
    assert_warnings_name_their_requests(&mut shop, &door).await;
}
