//! By default, a warning identifies its request. Invalid logging or tracing settings are reported.

use serde_json::Value;

use crate::support::client::{cart, send_retrying};
use crate::support::console::ShopConsole;
use crate::support::{ApiClient, free_ports, program};

const TRACE_ID: &str = "4bf92f3577b34da6a3ce929d0e0e4736";

async fn next_line_containing(shop: &mut ShopConsole, text: &str) -> Value {
    let log = shop.read_log_until(text).await;
    let line = log.lines().last().unwrap();
    serde_json::from_str(line).unwrap()
}

/// Causes a warning in inventory: for a buyer with a trace, for one without, and for one with an invalid
/// header.
async fn assert_warnings_name_their_requests(shop: &mut ShopConsole, api: &ApiClient) {
    api.event("logged", 10).await;
    let valid_header = format!("00-{TRACE_ID}-00f067aa0ba902b7-01");
    let cases = [("ana", Some(valid_header.as_str())), ("ben", None), ("eve", Some("00-eve-1-01"))];

    for (buyer, traceparent) in cases {
        let mut purchase = api.purchase("k", &cart(buyer, "card_ok", &["logged"]));
        if let Some(traceparent) = traceparent {
            purchase = purchase.header("traceparent", traceparent);
        }
        send_retrying(purchase.header("fault", "inventory.critical-section=delay=10ms")).await.is(201);

        let line = next_line_containing(shop, "fault injected").await;
        let field = |name: &str| line["span"][name].as_str().unwrap_or_default();
        assert_eq!(field("http.route"), "/v1/holds/{id}", "{line}");
        assert!(field("service.instance").starts_with("inventory-"), "{line}");

        // Every request has a trace id, but only a valid header determines it.
        assert_eq!(field("trace.id").len(), TRACE_ID.len(), "{line}");
        assert_eq!(field("trace.id") == TRACE_ID, buyer == "ana", "{line}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow"]
async fn a_misspelled_level_is_reported_and_each_warning_names_its_request() {
    let dir = tempfile::tempdir().unwrap();
    let ports = free_ports();
    let mut shop = ShopConsole::start(program::command(dir.path(), &ports).env("RUST_LOG", "warning")).await;

    assert_eq!(shop.text_after("variables in use"), "RUST_LOG");
    let line = next_line_containing(&mut shop, "RUST_LOG").await;
    assert!(line["message"].as_str().unwrap().contains("The levels are"), "{line}");
    assert_warnings_name_their_requests(&mut shop, &ApiClient::at(&ports)).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow"]
async fn with_tracing_warnings_still_name_their_request_and_export_failures_are_logged() {
    let dir = tempfile::tempdir().unwrap();
    let ports = free_ports();
    let mut command = program::command(dir.path(), &ports);

    // Nothing listens on this port, so each export fails.
    command.env("OTEL_EXPORTER_OTLP_ENDPOINT", format!("127.0.0.1:{}", testkit::free_ports(1)[0]));
    command.env("OTEL_BSP_SCHEDULE_DELAY", "100").env_remove("RUST_LOG");
    let mut shop = ShopConsole::start(&mut command).await;
    let api = ApiClient::at(&ports);

    api.event("exported", 1).await;
    let line = next_line_containing(&mut shop, "cannot export traces").await;
    assert!(line["error"].as_str().unwrap().contains("Connection refused"), "{line}");
    assert_warnings_name_their_requests(&mut shop, &api).await;
}
