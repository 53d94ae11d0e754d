//! One purchase is one trace, from the front door to the leader of the lock cluster.

use std::collections::{BTreeSet, HashMap};
use std::sync::{Arc, Mutex};

use axum::routing::post;
use axum::{Json, Router};
use serde_json::Value;
use testkit::{DEADLINE, Program, eventually};
use ticketing_types::Strategy;

use crate::support::program::command;
use crate::support::{ApiClient, Crowd, RetryPolicy, free_ports, order};

#[derive(Debug, Clone)]
struct Span {
    service: String,
    trace: String,
    parent: String,
    name: String,
    has_token: bool,
    /// The HTTP status, if the span is marked as an error.
    error: Option<String>,
}

/// The spans that a collector has received, by id.
type Spans = Arc<Mutex<HashMap<String, Span>>>;

/// Starts a collector for OTLP as JSON over HTTP. Returns its URL.
async fn collect(spans: Spans) -> String {
    let listener = service_kit::bind("127.0.0.1:0".parse().unwrap()).unwrap();
    let url = format!("http://{}", listener.local_addr().unwrap());
    let receive = async move |Json(body): Json<Value>| {
        let mut spans = spans.lock().unwrap();
        for of_service in list(&body["resourceSpans"]) {
            let service = field(&of_service["resource"], "service.name").expect("each span has a service");
            for span in list(&of_service["scopeSpans"]).flat_map(|scope| list(&scope["spans"])) {
                let text = |name: &str| span[name].as_str().unwrap_or_default().to_owned();
                let (trace, parent, name) = (text("traceId"), text("parentSpanId"), text("name"));
                let has_token = field(span, "fencing_token").is_some();
                let error = field(span, "http.response.status_code").filter(|_| span["status"]["code"] == 2);
                let received = Span { service: service.clone(), trace, parent, name, has_token, error };
                spans.insert(text("spanId"), received);
            }
        }
        Json(Value::Object(Default::default()))
    };
    let routes = Router::new().route("/v1/traces", post(receive));
    tokio::spawn(async { axum::serve(listener, routes).await });
    url
}

fn list(value: &Value) -> impl Iterator<Item = &Value> {
    value.as_array().into_iter().flatten()
}

fn field(of: &Value, name: &str) -> Option<String> {
    let field = list(&of["attributes"]).find(|field| field["key"] == name)?;
    Some(field["value"].as_object()?.values().next()?.to_string().trim_matches('"').to_owned())
}

#[thorough::only]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_purchase_is_one_trace_from_the_front_door_to_the_leader_of_the_lock_cluster() {
    let spans = Spans::default();
    let dir = tempfile::tempdir().unwrap();
    let ports = free_ports();
    let mut command = command(dir.path(), &ports);
    command.env("OTEL_EXPORTER_OTLP_ENDPOINT", collect(spans.clone()).await);
    let mut program = Program::spawn("last-ticket", command).unwrap();
    program.ready(DEADLINE).await;
    let api = ApiClient::at(&ports);
    let event = api.event("traced", 1).await;
    let order = order(Strategy::Raft, "buyer", 0, &[(&event, 1)]);
    let records = Crowd::start(&api.shop, vec![order], RetryPolicy::AfterStall).records().await;
    assert!(records.last().unwrap().answer.is_completed(), "{records:?}");

    let (trace, paths) =
        eventually(DEADLINE, "three spans of the leader and all of their parents", async || {
            let spans = spans.lock().unwrap();
            let (mut trace, mut paths) = (String::new(), BTreeSet::new());
            for leader in spans.values().filter(|span| span.name == "acquire" && span.has_token) {
                let mut path = vec![leader];
                while let Some(span) = path.last().filter(|span| !span.parent.is_empty()) {
                    path.push(spans.get(&span.parent)?);
                }
                let path: Vec<_> =
                    path.iter().map(|span| format!("{}: {}", span.service, span.name)).collect();
                paths.insert(path.join(" < "));
                // A rejected attempt has its own trace, which does not reach billing.
                if path.iter().any(|span| span.starts_with("billing")) {
                    trace.clone_from(&leader.trace);
                }
            }
            (paths.len() == 3).then_some((trace, paths))
        })
        .await;
    let expected = [
        "billing: lock < billing: PUT /v1/payments/{id} < checkout: Authorizing",
        "checkout: lock",
        "inventory: lock < inventory: PUT /v1/holds/{id} < checkout: PlacingHold",
    ];
    let whole = |path| {
        format!("lock-node: acquire < {path} < checkout: POST /v1/purchases < boxoffice: POST /v1/purchases")
    };
    assert_eq!(Vec::from_iter(paths), expected.map(whole));

    // The last spans are exported before the program ends.
    assert!(program.terminate(DEADLINE).await.success());
    let spans = spans.lock().unwrap();
    let of_purchase = spans.values().filter(|span| span.trace == trace);
    let services: BTreeSet<_> = of_purchase.map(|span| span.service.as_str()).collect();
    let expected = ["billing", "boxoffice", "checkout", "gateway", "inventory", "lock-node"];
    assert_eq!(Vec::from_iter(services), expected);
}

#[thorough::only]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_5xx_is_exported_as_an_error_unless_the_sampler_is_off() {
    for (sampler, errors) in [("always_on", &["503", "503"][..]), ("always_off", &[])] {
        let (spans, dir, ports) = (Spans::default(), tempfile::tempdir().unwrap(), free_ports());
        let mut command = command(dir.path(), &ports);
        command.env("OTEL_EXPORTER_OTLP_TRACES_ENDPOINT", collect(spans.clone()).await + "/v1/traces");
        command.env("OTEL_TRACES_SAMPLER", sampler);
        let mut program = Program::spawn("last-ticket", command).unwrap();
        program.ready(DEADLINE).await;
        let order = serde_json::json!({
            "buyer": "ana",
            "items": [{ "event_id": "e", "quantity": 1 }],
            "card": "card_ok"
        });
        let purchase = ApiClient::at(&ports)
            .purchase("k", &order)
            .header("fault", "checkout.critical-section=error=503");
        crate::support::client::send(purchase).await.is(503);
        assert!(program.terminate(DEADLINE).await.success());
        let spans = spans.lock().unwrap();
        assert_eq!(
            Vec::from_iter(spans.values().filter_map(|span| span.error.as_deref())),
            errors,
            "{sampler}"
        );
    }
}
