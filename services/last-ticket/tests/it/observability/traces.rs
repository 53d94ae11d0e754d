//! One purchase is one trace, from the box office to the leader of the lock cluster.

use std::collections::{BTreeSet, HashMap};
use std::sync::{Arc, Mutex};

use axum::routing::post;
use axum::{Json, Router};
use serde_json::Value;
use testkit::{DEADLINE, Program, eventually};
use ticketing_types::Strategy;

use crate::support::client::{cart, send};
use crate::support::program::command;
use crate::support::{ApiClient, Crowd, RetryPolicy, free_ports, order};

/// The status code of a failed span in OTLP, the OpenTelemetry protocol.
const STATUS_CODE_ERROR: u64 = 2;

/// The parts of an exported span that the tests check.
#[derive(Debug, Clone)]
struct Span {
    service: String,
    trace_id: String,
    /// Empty for a root span.
    parent_id: String,
    name: String,
    has_fencing_token: bool,
    /// The HTTP status, if the span is marked as an error.
    error_status: Option<String>,
}

impl Span {
    fn parse(service: &str, span: &Value) -> Self {
        let text = |name: &str| span[name].as_str().unwrap_or_default().to_owned();
        let is_error = span["status"]["code"] == STATUS_CODE_ERROR;
        Self {
            service: service.to_owned(),
            trace_id: text("traceId"),
            parent_id: text("parentSpanId"),
            name: text("name"),
            has_fencing_token: attribute(span, "fencing_token").is_some(),
            error_status: if is_error { attribute(span, "http.response.status_code") } else { None },
        }
    }
}

/// The spans that a collector has received, by id.
type Spans = Arc<Mutex<HashMap<String, Span>>>;

/// Starts a collector for OTLP as JSON over HTTP. Returns its URL.
async fn start_collector(spans: Spans) -> String {
    let listener = service_kit::server::bind("127.0.0.1:0".parse().unwrap()).unwrap();
    let url = format!("http://{}", listener.local_addr().unwrap());
    let receive = async move |Json(body): Json<Value>| {
        let mut spans = spans.lock().unwrap();
        for resource_spans in elements(&body["resourceSpans"]) {
            let service =
                attribute(&resource_spans["resource"], "service.name").expect("each span has a service");
            for span in elements(&resource_spans["scopeSpans"]).flat_map(|scope| elements(&scope["spans"])) {
                let id = span["spanId"].as_str().unwrap_or_default();
                spans.insert(id.to_owned(), Span::parse(&service, span));
            }
        }
        Json(Value::Object(Default::default()))
    };

    let routes = Router::new().route("/v1/traces", post(receive));
    tokio::spawn(async { axum::serve(listener, routes).await });
    url
}

fn elements(value: &Value) -> impl Iterator<Item = &Value> {
    value.as_array().into_iter().flatten()
}

/// Returns an attribute of a span or resource as text.
fn attribute(owner: &Value, name: &str) -> Option<String> {
    let attribute = elements(&owner["attributes"]).find(|attribute| attribute["key"] == name)?;
    // OTLP wraps a value in an object whose only key names its type, such as `stringValue`.
    let value = attribute["value"].as_object()?.values().next()?;
    Some(value.to_string().trim_matches('"').to_owned())
}

/// Returns the purchase's trace id, and the path from each lock grant up to its root span. Returns `None`
/// until the grants for all three services, and all their ancestors, have arrived.
fn grant_paths(spans: &HashMap<String, Span>) -> Option<(String, BTreeSet<String>)> {
    let mut trace_id = String::new();
    let mut paths = BTreeSet::new();
    for grant in spans.values().filter(|span| span.name == "acquire" && span.has_fencing_token) {
        let mut path = vec![grant];
        while let Some(span) = path.last().filter(|span| !span.parent_id.is_empty()) {
            path.push(spans.get(&span.parent_id)?);
        }
        let labels: Vec<_> = path.iter().map(|span| format!("{}: {}", span.service, span.name)).collect();
        paths.insert(labels.join(" < "));

        // A rejected attempt has its own trace, which does not reach billing.
        if labels.iter().any(|label| label.starts_with("billing")) {
            trace_id.clone_from(&grant.trace_id);
        }
    }
    (paths.len() == 3).then_some((trace_id, paths))
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow"]
async fn a_purchase_is_one_trace_from_the_box_office_to_the_leader_of_the_lock_cluster() {
    let spans = Spans::default();
    let dir = tempfile::tempdir().unwrap();
    let ports = free_ports();
    let mut command = command(dir.path(), &ports);
    command.env("OTEL_EXPORTER_OTLP_ENDPOINT", start_collector(spans.clone()).await);
    let mut program = Program::spawn("last-ticket", command).unwrap();
    program.ready(DEADLINE).await;

    let api = ApiClient::at(&ports);
    let event = api.event("traced", 1).await;
    let order = order(Strategy::Raft, "buyer", 0, &[(&event, 1)]);
    let records = Crowd::start(&api.shop, vec![order], RetryPolicy::AfterStall).records().await;
    assert!(records.last().unwrap().response.is_completed(), "{records:?}");

    let find_paths = async || grant_paths(&spans.lock().unwrap());
    let (trace_id, paths) =
        eventually(DEADLINE, "three spans of the leader and all of their parents", find_paths).await;
    // Each span is written as `service: name`, and `<` leads to its parent.
    let expected = [
        "billing: lock < billing: PUT /v1/payments/{id} < checkout: Authorizing",
        "checkout: lock",
        "inventory: lock < inventory: PUT /v1/holds/{id} < checkout: PlacingHold",
    ];
    let full_path = |path| {
        format!("lock-node: acquire < {path} < checkout: POST /v1/purchases < boxoffice: POST /v1/purchases")
    };
    assert_eq!(Vec::from_iter(paths), expected.map(full_path));

    // The last spans are exported before the program ends.
    assert!(program.terminate(DEADLINE).await.success());
    let spans = spans.lock().unwrap();
    let purchase_spans = spans.values().filter(|span| span.trace_id == trace_id);
    let services: BTreeSet<_> = purchase_spans.map(|span| span.service.as_str()).collect();
    let expected = ["billing", "boxoffice", "checkout", "gateway", "inventory", "lock-node"];
    assert_eq!(Vec::from_iter(services), expected);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow"]
async fn a_5xx_is_exported_as_an_error_unless_the_sampler_is_off() {
    // Checkout and the box office each report the 503.
    for (sampler, expected_errors) in [("always_on", &["503", "503"][..]), ("always_off", &[])] {
        let spans = Spans::default();
        let dir = tempfile::tempdir().unwrap();
        let ports = free_ports();
        let mut command = command(dir.path(), &ports);
        command
            .env("OTEL_EXPORTER_OTLP_TRACES_ENDPOINT", start_collector(spans.clone()).await + "/v1/traces");
        command.env("OTEL_TRACES_SAMPLER", sampler);
        let mut program = Program::spawn("last-ticket", command).unwrap();
        program.ready(DEADLINE).await;

        let order = cart("ana", "card_ok", &["e"]);
        let purchase = ApiClient::at(&ports)
            .purchase("k", &order)
            .header("fault", "checkout.critical-section=error=503");
        send(purchase).await.is(503);
        assert!(program.terminate(DEADLINE).await.success());

        let spans = spans.lock().unwrap();
        let errors: Vec<_> = spans.values().filter_map(|span| span.error_status.as_deref()).collect();
        assert_eq!(errors, expected_errors, "{sampler}");
    }
}
