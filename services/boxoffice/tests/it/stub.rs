//! Test support: stub services that record their requests, and a real box office that proxies to them.

use std::net::SocketAddr;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use axum::body::{Body, Bytes};
use axum::extract::{Request, State};
use axum::http::{HeaderMap, StatusCode};
use axum::middleware::{Next, from_fn_with_state};
use axum::response::{IntoResponse, Response};
use axum::routing::{any, get};
use axum::{Json, Router};
use boxoffice::Config;
use serde_json::{Value, json};
use service_kit::args::LockArgs;
use service_kit::args::defaults;
use service_kit::server::Running;
use testkit::DEADLINE;
use tokio_util::sync::CancellationToken;

/// A request that a stub received.
#[derive(Debug, Clone)]
pub(crate) struct RecordedRequest {
    /// The method and URI, such as `GET /v1/events`.
    pub(crate) line: String,
    pub(crate) headers: HeaderMap,
}

/// How a stub responds.
#[derive(Debug, Clone, Copy, PartialEq)]
pub(crate) enum Mode {
    Healthy,
    /// Responds normally, but fails `/readyz`.
    Unready,
    /// Handles each request, then breaks the connection. `/readyz` still succeeds.
    DropsResponses,
}

/// The state that a [`Stub`] shares with its handlers.
#[derive(Clone)]
struct Shared {
    requests: Arc<Mutex<Vec<RecordedRequest>>>,
    mode: Arc<Mutex<Mode>>,
}

/// A stub of one service instance.
pub(crate) struct Stub {
    pub(crate) addr: SocketAddr,
    shared: Shared,
    running: Option<Running>,
    shutdown: CancellationToken,
}

impl Stub {
    /// Starts a stub that echoes every request, along with its own name.
    pub(crate) fn echo(name: &'static str) -> Self {
        Self::start(Router::new().fallback(any(move |request| echo(name, request))))
    }

    /// Starts a stub on a free port.
    pub(crate) fn start(routes: Router) -> Self {
        Self::start_at(([127, 0, 0, 1], 0).into(), routes)
    }

    pub(crate) fn start_at(addr: SocketAddr, routes: Router) -> Self {
        let shared = Shared { requests: Arc::default(), mode: Arc::new(Mutex::new(Mode::Healthy)) };
        let ready = {
            let shared = shared.clone();
            get(move || async move {
                match *shared.mode.lock().expect("not poisoned") {
                    Mode::Unready => StatusCode::SERVICE_UNAVAILABLE,
                    _ => StatusCode::OK,
                }
            })
        };
        // `/readyz` is added after the middleware, so health checks are neither recorded nor broken.
        let router = routes.layer(from_fn_with_state(shared.clone(), record_request)).route("/readyz", ready);

        let shutdown = CancellationToken::new();
        let listener = service_kit::server::bind(addr).expect("a port");
        let running = service_kit::server::serve(
            listener,
            router,
            service_kit::hosts::Hosts::default(),
            shutdown.clone(),
        );
        Self { addr: running.addr, shared, running: Some(running), shutdown }
    }

    pub(crate) fn url(&self) -> String {
        format!("http://{}", self.addr)
    }

    pub(crate) fn requests(&self) -> Vec<RecordedRequest> {
        self.shared.requests.lock().expect("not poisoned").clone()
    }

    /// Counts the requests whose `METHOD URI` starts with `prefix`.
    pub(crate) fn count(&self, prefix: &str) -> usize {
        self.requests().iter().filter(|recorded| recorded.line.starts_with(prefix)).count()
    }

    pub(crate) fn set_mode(&self, mode: Mode) {
        *self.shared.mode.lock().expect("not poisoned") = mode;
    }

    /// Stops the stub and closes its connections.
    pub(crate) async fn stop(mut self) {
        self.shutdown.cancel();
        self.running.take().expect("running").join().await.expect("a clean end");
    }
}

impl Drop for Stub {
    fn drop(&mut self) {
        self.shutdown.cancel();
    }
}

/// Middleware that records each request, and breaks its response in [`Mode::DropsResponses`].
async fn record_request(State(shared): State<Shared>, request: Request, next: Next) -> Response {
    let recorded = RecordedRequest {
        line: format!("{} {}", request.method(), request.uri()),
        headers: request.headers().clone(),
    };
    shared.requests.lock().expect("not poisoned").push(recorded);

    let response = next.run(request).await;
    if *shared.mode.lock().expect("not poisoned") == Mode::DropsResponses {
        let broken = futures::stream::once(async { Err::<Bytes, _>(std::io::Error::other("lost")) });
        return Response::new(Body::from_stream(broken));
    }
    response
}

/// Responds with the request's URI and body. `x-hop` is a hop-by-hop header, which a proxy must remove.
async fn echo(name: &'static str, request: Request) -> Response {
    let (parts, body) = request.into_parts();
    let body = axum::body::to_bytes(body, usize::MAX).await.expect("a body");
    let text = String::from_utf8_lossy(&body);
    let echoed = json!({"by": name, "uri": parts.uri.to_string(), "body": text});
    ([("served-by", name), ("connection", "x-hop"), ("x-hop", "1")], Json(echoed)).into_response()
}

/// Returns the routes of a lock cluster leader.
pub(crate) fn leader_routes(id: u64) -> Router {
    let status = json!({
        "id": id,
        "role": "leader",
        "term": 3,
        "leader": id,
        "sessions": 1,
        "locks": 1,
        "waiters": 2,
        "applied_index": 10,
        "last_log_index": 10,
        "holders": 1,
        "members": [],
        "replication": [],
        "changing_members": false,
        "cluster_time_ms": 0,
        "requests_waiting": 0,
        "commands_queued": 0
    });
    let lock = json!({
        "name": "event/gala",
        "holder": {"acquire_id": 1, "label": "inventory-1", "fencing_token": 7, "held_ms": 3},
        "waiters": [{"acquire_id": 1, "label": "inventory-2"}],
        "waiters_total": 1
    });
    let locks = json!({"locks": [lock]});

    Router::new()
        .route("/v1/cluster", get(move || async move { Json(status) }))
        .route("/v1/locks", get(move || async move { Json(locks) }))
        .fallback(any(move |request| echo("leader", request)))
}

/// An address that refuses connections.
pub(crate) fn unreachable_url() -> String {
    // Port 1 is privileged, so it is never assigned as a free port.
    "http://127.0.0.1:1".to_owned()
}

pub(crate) fn lock_args(lock_urls: Vec<String>) -> LockArgs {
    LockArgs { lock_urls, lock_token: None }
}

/// Returns settings in which every service is unreachable. A test overrides the ones that it needs.
pub(crate) fn config() -> Config {
    Config {
        listen: ([127, 0, 0, 1], 0).into(),
        checkout_urls: vec![unreachable_url()],
        inventory_urls: vec![unreachable_url()],
        billing_urls: vec![unreachable_url()],
        gateway_url: unreachable_url(),
        cluster: lock_args(vec![unreachable_url()]),
        probe_every: Duration::from_millis(50),
        answer_within: Duration::from_secs(20),
        ..defaults()
    }
}

/// A running box office, with an HTTP client.
pub(crate) struct BoxOffice {
    pub(crate) addr: SocketAddr,
    pub(crate) http: reqwest::Client,
    pub(crate) shutdown: CancellationToken,
    running: Option<Running>,
}

impl BoxOffice {
    pub(crate) async fn start(config: Config) -> Self {
        let shutdown = CancellationToken::new();
        let running = boxoffice::start(config, shutdown.clone()).await.expect("a box office");
        let http = reqwest::Client::builder().no_proxy().build().expect("a client");
        Self { addr: running.addr, http, shutdown, running: Some(running) }
    }

    pub(crate) fn url(&self, path: &str) -> String {
        format!("http://{}{path}", self.addr)
    }

    pub(crate) async fn get(&self, path: &str) -> reqwest::Response {
        self.http.get(self.url(path)).send().await.expect("a response")
    }

    pub(crate) async fn get_json(&self, path: &str) -> Value {
        self.get(path).await.json().await.expect("JSON")
    }

    /// Waits until the topology reports this health for the instance.
    pub(crate) async fn wait_for_health(&self, url: &str, health: &str) {
        testkit::eventually(DEADLINE, &format!("{url} is {health}"), async || {
            let topology = self.get_json("/v1/topology").await;
            let services = topology["services"].as_array().expect("services").iter();
            let mut instances =
                services.flat_map(|service| service["instances"].as_array().expect("instances"));
            let has_health = |instance: &Value| instance["url"] == url && instance["health"] == health;
            instances.any(has_health).then_some(())
        })
        .await;
    }

    pub(crate) async fn stop(mut self) {
        self.shutdown.cancel();
        self.running.take().expect("running").join().await.expect("a clean end");
    }
}

impl Drop for BoxOffice {
    fn drop(&mut self) {
        self.shutdown.cancel();
    }
}
