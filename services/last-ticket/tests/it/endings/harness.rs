//! A shop in which a test can fail any single database write or service-to-service call.
//!
//! Each service has one instance in this process. Its calls go through a proxy, and its writes are
//! intercepted.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use axum::Router;
use axum::extract::Request;
use axum::http::{Method, StatusCode, header};
use axum::response::{IntoResponse as _, Response};
use guard::{ChargeArgs, GuardArgs};
use service_db::interception::{Decide, WriteFault, intercept_writes};
use service_kit::args::defaults;
use service_kit::{LockArgs, Problem, Running, ServiceArgs};
use testkit::{DEADLINE, TestDb, http_client};
use tokio::net::TcpListener;
use tokio_util::sync::CancellationToken;

use crate::support::client::{ApiClient, local_url, try_send};
use crate::support::{free_ports, log_if_asked};

/// How long a request waits for its purchase before responding with 202.
pub(super) const BUDGET: Duration = Duration::from_millis(1_000);
/// Identifies periodic background writes by function name. They happen without a purchase, so are never
/// failed.
const PERIODIC: [&str; 3] = ["renew", "shorten", "expire"];

/// How a write or a call fails.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum FailureMode {
    /// It has no effect, and the caller is told so.
    Busy,
    /// Like `Busy`, but only after the buyer was told "in progress".
    BusyLate,
    /// It has no effect, and the caller gets no response.
    RequestLost,
    /// It takes effect, but the caller gets no response.
    ResponseLost,
    /// Like `ResponseLost`, and the retry gets `Busy`.
    ResponseLostThenBusy,
}

/// Identifies a write or call by its site and the number of earlier visits to that site.
pub(super) type Point = (String, usize);

/// The fault to inject, and what happened since the last [`Harness::begin`].
#[derive(Default)]
pub(super) struct Recording {
    passed: BTreeMap<String, usize>,
    fault: Option<(Point, FailureMode)>,
    pub(super) points: Vec<Point>,
    /// Billing's "nothing was done" responses that the ledger contradicts or cannot confirm.
    pub(super) false_claims: Vec<String>,
}

impl Recording {
    fn pass(&mut self, site: String) -> Option<FailureMode> {
        let count = self.passed.entry(site.clone()).or_default();
        let point = (site, std::mem::replace(count, *count + 1));
        self.points.push(point.clone());
        match self.fault.as_ref()? {
            (wanted, mode) if *wanted == point => Some(*mode),
            ((site, nth), FailureMode::ResponseLostThenBusy) if (site, nth + 1) == (&point.0, point.1) => {
                Some(FailureMode::Busy)
            }
            _ => None,
        }
    }
}

pub(super) struct Harness {
    pub(super) api: ApiClient,
    recording: Arc<Mutex<Recording>>,
    services: Vec<Running>,
    shutdown: CancellationToken,
    _writes: Vec<Arc<Decide>>,
    _db: TestDb,
}

impl Harness {
    pub(super) async fn start(db: TestDb, lock_urls: Vec<String>) -> Self {
        log_if_asked();
        let (ports, recording, shutdown) =
            (free_ports(), Arc::<Mutex<Recording>>::default(), CancellationToken::new());
        let mut writes = Vec::new();
        let mut service = |name: &'static str, port: u16| {
            let recording = recording.clone();
            writes.push(Arc::new(move |writer: &str| fail_write(&recording, name, writer)) as Arc<Decide>);
            intercept_writes(&db.url_for(name), &writes[writes.len() - 1]);
            ServiceArgs {
                listen: SocketAddr::from(([127, 0, 0, 1], port)),
                ..ServiceArgs::new(name, db.url_for(name))
            }
        };
        let proxy = async |name, port| {
            let proxy = Proxy {
                name,
                port,
                gateway: ports.gateway,
                recording: recording.clone(),
                http: http_client(),
            };
            vec![proxy.start(shutdown.clone()).await]
        };
        let cluster = LockArgs { lock_urls, lock_token: None };
        let locks = || ChargeArgs { cluster: cluster.clone(), ..defaults() };
        let gateway = card_gateway::Config { service: service("gateway", ports.gateway), ..defaults() };
        let inventory = inventory::Config {
            service: service("inventory", ports.inventory[0]),
            guard: GuardArgs { cluster: cluster.clone(), ..defaults() },
            ..defaults()
        };
        let billing = billing::Config {
            service: service("billing", ports.billing[0]),
            locks: locks(),
            gateway_urls: proxy("gateway", ports.gateway).await,
            // Only `card_slow` takes longer than this.
            gateway_timeout: Some(Duration::from_millis(300)),
            settle_after: Duration::from_secs(1),
            ..defaults()
        };
        let checkout = checkout::Config {
            service: service("checkout", ports.checkout[0]),
            locks: locks(),
            inventory_urls: proxy("inventory", ports.inventory[0]).await,
            billing_urls: proxy("billing", ports.billing[0]).await,
            lock_wait: BUDGET,
            budget: Duration::ZERO,
            recovery_stale: Duration::from_secs(1),
            recovery_every: Duration::from_millis(200),
            ..defaults()
        };
        let front_door = boxoffice::Config {
            listen: ([127, 0, 0, 1], ports.front_door).into(),
            checkout_urls: proxy("checkout", ports.checkout[0]).await,
            inventory_urls: vec![local_url(ports.inventory[0])],
            billing_urls: vec![local_url(ports.billing[0])],
            gateway_url: local_url(ports.gateway),
            cluster: cluster.clone(),
            ..defaults()
        };
        let mut services = Vec::new();
        for start in [
            card_gateway::start(gateway, shutdown.clone()),
            inventory::start(inventory, shutdown.clone()),
            billing::start(billing, shutdown.clone()),
            checkout::start(checkout, shutdown.clone()),
            boxoffice::start(front_door, shutdown.clone()),
        ] {
            services.push(start.await.unwrap());
        }
        testkit::wait_ready(DEADLINE, &local_url(ports.front_door)).await;
        Self { api: ApiClient::at(&ports), recording, services, shutdown, _writes: writes, _db: db }
    }

    /// Starts recording writes and calls, and arms `fault`.
    pub(super) fn begin(&self, fault: Option<(Point, FailureMode)>) {
        *self.recording() = Recording { fault, ..Recording::default() };
    }

    /// Disarms the fault, and returns the recording.
    pub(super) fn end(&self) -> Recording {
        std::mem::take(&mut *self.recording())
    }

    pub(super) async fn stop(self) {
        self.shutdown.cancel();
        futures::future::try_join_all(self.services.into_iter().map(Running::join)).await.unwrap();
    }

    fn recording(&self) -> MutexGuard<'_, Recording> {
        self.recording.lock().unwrap()
    }
}

fn fail_write(recording: &Mutex<Recording>, service: &str, writer: &str) -> Option<WriteFault> {
    let function = writer.split("::{").next()?.rsplit("::").next()?;
    if PERIODIC.iter().any(|name| function.contains(name)) {
        return None;
    }
    Some(match recording.lock().unwrap().pass(format!("write {service} {function}"))? {
        FailureMode::ResponseLost | FailureMode::ResponseLostThenBusy => WriteFault::After,
        _ => WriteFault::Before,
    })
}

/// A fault-injecting HTTP proxy in front of one service.
#[derive(Clone)]
struct Proxy {
    name: &'static str,
    port: u16,
    gateway: u16,
    recording: Arc<Mutex<Recording>>,
    http: reqwest::Client,
}

impl Proxy {
    /// Starts the proxy, and returns its URL.
    async fn start(self, shutdown: CancellationToken) -> String {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let url = local_url(listener.local_addr().unwrap().port());
        let router = Router::new().fallback(async move |request: Request| self.pass(request).await);
        tokio::spawn(shutdown.run_until_cancelled_owned(axum::serve(listener, router).into_future()));
        url
    }

    async fn pass(&self, request: Request) -> Response {
        let (method, path) = (request.method().clone(), request.uri().path().to_owned());
        let is_part_of_purchase = match self.name {
            "checkout" => method == Method::POST && path.starts_with("/v1/purchases"),
            _ => path.starts_with("/v1/"),
        };
        let without_ids: Vec<_> =
            path.split('/').map(|part| if part.len() > 30 { "ID" } else { part }).collect();
        let site = format!("call {} {method} {}", self.name, without_ids.join("/"));
        let mode = is_part_of_purchase.then(|| self.recording.lock().unwrap().pass(site)).flatten();
        let lost = StatusCode::BAD_GATEWAY.into_response();
        if mode == Some(FailureMode::BusyLate) {
            tokio::time::sleep(BUDGET * 3 / 2).await;
        }
        match mode {
            Some(FailureMode::Busy | FailureMode::BusyLate) => {
                Problem::busy(format!("{}-relay-busy", self.name), Duration::from_secs(1)).into_response()
            }
            Some(FailureMode::RequestLost) => lost,
            Some(FailureMode::ResponseLost | FailureMode::ResponseLostThenBusy) => {
                self.forward(request).await.and(None).unwrap_or(lost)
            }
            None => self.forward(request).await.unwrap_or(lost),
        }
    }

    async fn forward(&self, request: Request) -> Option<Response> {
        let (mut head, body) = request.into_parts();
        head.headers.remove(header::HOST);
        let request = self
            .http
            .request(head.method, format!("{}{}", local_url(self.port), head.uri))
            .headers(head.headers);
        let reply = try_send(request.body(axum::body::to_bytes(body, usize::MAX).await.ok()?)).await?;
        // Exempt lock errors: the request may have waited behind an earlier attempt, which did move money.
        if self.name == "billing"
            && super::says_nothing_was_done(&reply)
            && !reply.slug().starts_with("lock-")
        {
            self.check_that_no_money_has_moved(head.uri.path(), &reply.text).await;
        }
        Some((StatusCode::from_u16(reply.status).ok()?, reply.headers, reply.text).into_response())
    }

    async fn check_that_no_money_has_moved(&self, path: &str, body: &str) {
        let parts: Vec<_> = path.split('/').collect();
        let (id, kind) = match parts[2..] {
            ["payments", id] => (id, "authorize"),
            ["payments", id, action] => (id, action.trim_end_matches('s')),
            // A batch request must never claim that nothing was done.
            _ => return self.recording.lock().unwrap().false_claims.push(format!("{path}: {body}")),
        };
        let ledger =
            testkit::send(self.http.get(format!("{}/v1/ledger/{id}", local_url(self.gateway)))).await.body;
        let is_billings = |entry: &serde_json::Value| {
            entry["kind"] == kind && entry["key"].as_str().unwrap().starts_with(id)
        };
        if ledger.as_array().unwrap().iter().any(is_billings) {
            self.recording
                .lock()
                .unwrap()
                .false_claims
                .push(format!("{path}: {body}, but the ledger has {ledger}"));
        }
    }
}
