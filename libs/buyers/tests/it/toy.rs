//! An in-memory mock shop with an optional defect. The tests of `buyers` and `loadtest` share it.
//!
//! A round counts only if its requests overlapped, and this shop is fast enough to serve them sequentially.
//! So in a burst (buyers who all send at once), it holds the first purchase until the second one arrives.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard};

use axum::Json;
use axum::extract::{Path, State};
use axum::http::{HeaderMap, StatusCode};
use axum::response::{IntoResponse, Response};
use axum::routing::{get, post};
use serde_json::{Value, json};
use tokio::sync::watch;

/// How long a buyer tries to connect before a burst. Copied from `WARM_UP_TIMEOUT` in `src/burst.rs`.
pub(crate) const LINE_UP_TIMEOUT: std::time::Duration = std::time::Duration::from_secs(2);

/// A way in which the shop misbehaves.
#[derive(Clone, Copy, PartialEq)]
pub(crate) enum Defect {
    /// It never says sold out.
    SellsForever,
    /// It treats a retry as a new purchase.
    ForgetsKeys,
    /// It loses the burst's first purchase after acknowledging it.
    LosesASale,
    /// It closes each burst buyer's connection without responding.
    ClosesConnections,
    /// It rejects every purchase with 503 `strategy-unavailable`.
    HasNoSuchStrategy,
    /// It returns 503 for each burst buyer's first request.
    IsBusyAtFirst,
}

/// The shop's data, and the counters that tests read.
#[derive(Default)]
struct Store {
    capacity_by_event: BTreeMap<String, i64>,
    sales: Vec<Sale>,
    /// The body of each sale's 201 response, by idempotency key.
    responses_by_key: BTreeMap<String, Value>,
    /// The idempotency keys that [`Defect::IsBusyAtFirst`] has already rejected once.
    rejected_keys: BTreeSet<String>,
    replays: usize,
    early_connections: usize,
}

struct Sale {
    event: String,
    purchase_id: String,
    body: Value,
}

#[derive(Clone)]
struct AppState {
    store: Arc<Mutex<Store>>,
    defect: Option<Defect>,
    traffic: watch::Sender<Traffic>,
}

impl AppState {
    fn store(&self) -> MutexGuard<'_, Store> {
        self.store.lock().expect("not poisoned")
    }

    fn has_defect(&self, defect: Defect) -> bool {
        self.defect == Some(defect)
    }
}

/// Request counts since the last event was created.
#[derive(Default)]
struct Traffic {
    /// The buyers of a burst send these to open their connections in advance.
    health_checks: usize,
    purchases: usize,
}

/// A running mock shop. Dropping it stops the server.
pub(crate) struct ToyShop {
    addr: std::net::SocketAddr,
    store: Arc<Mutex<Store>>,
    server: tokio::task::JoinHandle<()>,
}

impl ToyShop {
    pub(crate) async fn start(defect: Option<Defect>) -> Self {
        service_kit::limits::raise_nofile();
        let state = AppState { store: Arc::default(), defect, traffic: watch::Sender::default() };
        let app = axum::Router::new()
            .route("/healthz", get(health).head(async || ()))
            .route("/v1/events", post(create_event))
            .route("/v1/purchases", post(buy))
            .route("/v1/purchases/{id}", get(get_purchase))
            .route("/v1/audit/{id}", get(audit))
            .with_state(state.clone());

        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.expect("a port");
        let addr = listener.local_addr().expect("an address");
        let server =
            tokio::spawn(async move { axum::serve(listener, app).await.expect("the toy shop runs") });
        Self { addr, store: state.store, server }
    }

    pub(crate) fn base(&self) -> String {
        format!("http://{}", self.addr)
    }

    /// Returns how many requests got the stored response to an earlier one.
    #[allow(dead_code, reason = "only the tests of `loadtest` use it")]
    pub(crate) fn replays(&self) -> usize {
        self.store.lock().expect("not poisoned").replays
    }

    /// Returns how many tickets were sold, for all events.
    #[allow(dead_code, reason = "only the tests of `loadtest` use it")]
    pub(crate) fn sales(&self) -> usize {
        self.store.lock().expect("not poisoned").sales.len()
    }

    /// Returns how many buyers connected before the burst. It counts `GET /healthz` from the creation of the
    /// burst's event until its first sale.
    pub(crate) fn early_connections(&self) -> usize {
        self.store.lock().expect("not poisoned").early_connections
    }
}

impl Drop for ToyShop {
    fn drop(&mut self) {
        self.server.abort();
    }
}

async fn create_event(State(state): State<AppState>, Json(event): Json<Value>) -> Response {
    let id = event["id"].as_str().expect("an id").to_owned();
    let capacity = event["capacity"].as_i64().expect("a capacity");
    state.store().capacity_by_event.insert(id.clone(), capacity);
    state.traffic.send_replace(Traffic::default());

    let view = json!({"id": id, "name": event["name"], "capacity": capacity, "price": event["price"],
        "available": capacity, "held": 0, "sold": 0, "oversold": 0, "availability": "available",
        "returned": 0, "resell_cancelled": false, "created_at": timestamp::Timestamp::now()});
    (StatusCode::CREATED, Json(view)).into_response()
}

async fn health(State(state): State<AppState>) {
    state.traffic.send_modify(|traffic| traffic.health_checks += 1);

    let mut store = state.store();
    let has_burst_event = store.capacity_by_event.keys().any(|event| is_burst_event(event));
    let has_burst_sale = store.sales.iter().any(|sale| is_burst_event(&sale.event));
    if has_burst_event && !has_burst_sale {
        store.early_connections += 1;
    }
}

/// Returns an error response in the real shop's format.
fn problem(status: u16, slug: &str) -> Response {
    let body = json!({"type": format!("/problems/{slug}"), "title": slug, "status": status, "detail": slug});
    let status = StatusCode::from_u16(status).expect("a status");
    (status, Json(body)).into_response()
}

/// Whether an event belongs to a burst, not to a probe or a retry storm. `Plan::event_id` sets the prefix.
fn is_burst_event(event: &str) -> bool {
    event.starts_with("round")
}

async fn buy(State(state): State<AppState>, headers: HeaderMap, Json(order): Json<Value>) -> Response {
    if state.has_defect(Defect::HasNoSuchStrategy) {
        return problem(503, "strategy-unavailable");
    }
    let key = headers["idempotency-key"].to_str().expect("ASCII").to_owned();
    let event = order["items"][0]["event_id"].as_str().expect("an event").to_owned();

    if is_burst_event(&event) {
        // A panic in the handler drops the connection without a response.
        assert!(!state.has_defect(Defect::ClosesConnections), "closes the connection");

        if state.has_defect(Defect::IsBusyAtFirst) {
            let is_first_request = state.store().rejected_keys.insert(key.clone());
            if is_first_request {
                return ([("retry-after", "0")], problem(503, "lock-unavailable")).into_response();
            }
        }

        // If several buyers have connected, wait for the second purchase, so that two requests overlap.
        state.traffic.send_modify(|traffic| traffic.purchases += 1);
        let may_continue = |traffic: &Traffic| traffic.health_checks < 2 || traffic.purchases >= 2;
        _ = state.traffic.subscribe().wait_for(may_continue).await;
    }

    sell(&state, key, event, &order)
}

/// Atomically replays an earlier sale, responds "sold out", or sells one ticket.
fn sell(state: &AppState, key: String, event: String, order: &Value) -> Response {
    let mut store = state.store();
    if !state.has_defect(Defect::ForgetsKeys)
        && let Some(body) = store.responses_by_key.get(&key).cloned()
    {
        store.replays += 1;
        return (StatusCode::CREATED, [("idempotent-replayed", "true")], Json(body)).into_response();
    }
    let sold = store.sales.iter().filter(|sale| sale.event == event).count() as i64;
    if sold >= store.capacity_by_event[&event] && !state.has_defect(Defect::SellsForever) {
        return problem(409, "sold-out");
    }

    let id = format!("p-{}", store.sales.len());
    let body = json!({"id": id, "status": "completed", "buyer": order["buyer"], "items": order["items"],
        "tickets": [{"id": format!("t-{id}"), "event_id": event}],
        "timings": {"total_ms": 1.0, "lock_wait_ms": 0.5, "section_ms": 0.1, "payment_ms": 0.2}});
    store.sales.push(Sale { event, purchase_id: id, body: body.clone() });
    store.responses_by_key.insert(key, body.clone());
    (StatusCode::CREATED, Json(body)).into_response()
}

async fn get_purchase(State(state): State<AppState>, Path(id): Path<String>) -> Response {
    let store = state.store();
    let first_burst_sale = store.sales.iter().find(|sale| is_burst_event(&sale.event));
    let is_lost =
        state.has_defect(Defect::LosesASale) && first_burst_sale.is_some_and(|sale| sale.purchase_id == id);

    match store.sales.iter().find(|sale| sale.purchase_id == id) {
        Some(sale) if !is_lost => Json(&sale.body).into_response(),
        _ => problem(404, "not-found"),
    }
}

async fn audit(State(state): State<AppState>, Path(event): Path<String>) -> Response {
    let store = state.store();
    let capacity = store.capacity_by_event[&event];
    let sales: Vec<&Sale> = store.sales.iter().filter(|sale| sale.event == event).collect();
    let sold = sales.len() as i64;
    let buyers: BTreeSet<_> = sales.iter().map(|sale| sale.body["buyer"].to_string()).collect();
    let double_charged = if state.has_defect(Defect::ForgetsKeys) { sold - buyers.len() as i64 } else { 0 };

    // Overselling fails I1 and I2 (the stock), and a double charge I4 (one purchase per key).
    let verdict = |is_violated| if is_violated { "fail" } else { "pass" };
    let verdict_on = |name| match name {
        "I1" | "I2" => verdict(sold > capacity),
        "I4" => verdict(double_charged > 0),
        _ => "pass",
    };
    let invariants: BTreeMap<_, _> = ["I1", "I2", "I3", "I4", "I5", "I6", "I7", "I8", "I10"]
        .into_iter()
        .map(|name| (name, json!({"verdict": verdict_on(name), "detail": "toy"})))
        .collect();

    let report = json!({"event_id": event, "capacity": capacity, "available": capacity - sold, "held": 0,
        "sold": sold, "oversold": (sold - capacity).max(0), "undersold": 0,
        "purchases": {"completed": sold, "declined": 0, "sold_out": 0, "pending": 0, "other": 0},
        "charged": sold, "double_charged": double_charged, "charged_without_ticket": 0,
        "ticket_without_charge": 0, "returned": 0, "charged_by_retries": 0,
        "stale_tokens_rejected": 0, "invariants": invariants,
        "verdict": verdict(sold > capacity || double_charged > 0)});
    Json(report).into_response()
}
