//! A shop in which a test can fail a single database write or service-to-service call of a purchase.
//!
//! Each service has one instance in this process. A purchase's calls between them go through proxies, and
//! its writes are intercepted. Calls to the lock cluster are left alone.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use axum::Router;
use axum::extract::Request;
use axum::http::{Method, StatusCode, header};
use axum::response::{IntoResponse as _, Response};
use guard::{ChargeArgs, GuardArgs};
use service_core::problem::Problem;
use service_db::interception::{Decide, WriteFault, intercept_writes};
use service_kit::args::defaults;
use service_kit::args::{LockArgs, ServiceArgs};
use service_kit::server::Running;
use testkit::{DEADLINE, TestDb, http_client};
use tokio::net::TcpListener;
use tokio_util::sync::CancellationToken;

use crate::support::client::{ApiClient, local_url, try_send};
use crate::support::{free_ports, init_logging};

/// How long a request waits for its purchase before responding with 202.
pub(super) const RESPONSE_BUDGET: Duration = Duration::from_millis(1_000);
/// Identifies periodic background writes by function name. They happen without a purchase, so are never
/// failed.
const PERIODIC_WRITES: [&str; 3] = ["renew", "shorten", "expire"];

/// A longer path segment is taken to be an id.
const ROUTE_SEGMENT_LEN_MAX: usize = 30;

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

/// Identifies one write or call within a recording.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Point {
    /// `write SERVICE FUNCTION` or `call SERVICE METHOD PATH`.
    pub(super) site: String,
    /// Distinguishes repeated visits to one site, such as retries.
    earlier_visits: usize,
}

#[derive(Debug, Clone)]
pub(super) struct Fault {
    pub(super) point: Point,
    pub(super) mode: FailureMode,
}

/// The fault to inject, and what happened since the last [`Harness::start_recording`].
#[derive(Default)]
pub(super) struct Recording {
    visits_by_site: BTreeMap<String, usize>,
    fault: Option<Fault>,
    /// The writes and calls so far, in order.
    pub(super) points: Vec<Point>,
    /// Billing's "nothing was done" responses that the ledger contradicts or cannot confirm.
    pub(super) false_claims: Vec<String>,
}

impl Recording {
    /// Records a visit to `site`, and returns how it must fail, if at all.
    fn visit(&mut self, site: String) -> Option<FailureMode> {
        let visits = self.visits_by_site.entry(site.clone()).or_default();
        let point = Point { site, earlier_visits: *visits };
        *visits += 1;
        self.points.push(point.clone());

        let fault = self.fault.as_ref()?;
        let is_retry =
            point.site == fault.point.site && point.earlier_visits == fault.point.earlier_visits + 1;
        if point == fault.point {
            Some(fault.mode)
        } else if is_retry && fault.mode == FailureMode::ResponseLostThenBusy {
            Some(FailureMode::Busy)
        } else {
            None
        }
    }
}

/// The running shop, and the recording that its proxies and write interceptors share.
pub(super) struct Harness {
    pub(super) api: ApiClient,
    recording: Arc<Mutex<Recording>>,
    services: Vec<Running>,
    shutdown: CancellationToken,
    /// Keeps the write interceptors alive.
    _interceptors: Vec<Arc<Decide>>,
    _db: TestDb,
}

impl Harness {
    pub(super) async fn start(db: TestDb, lock_urls: Vec<String>) -> Self {
        init_logging();
        let ports = free_ports();
        let recording = Arc::<Mutex<Recording>>::default();
        let shutdown = CancellationToken::new();

        let mut interceptors = Vec::new();
        let mut service = |name: &'static str, port: u16| {
            let recording = recording.clone();
            let interceptor: Arc<Decide> =
                Arc::new(move |writer: &str| record_write(&recording, name, writer));
            intercept_writes(&db.url_for(name), &interceptor);
            interceptors.push(interceptor);
            ServiceArgs {
                listen: SocketAddr::from(([127, 0, 0, 1], port)),
                ..ServiceArgs::new(name, db.url_for(name))
            }
        };
        let proxy = async |name, port| {
            let proxy = Proxy {
                service: name,
                service_port: port,
                gateway_port: ports.gateway,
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
            lock_wait: RESPONSE_BUDGET,
            budget: Duration::ZERO,
            recovery_stale: Duration::from_secs(1),
            recovery_every: Duration::from_millis(200),
            ..defaults()
        };
        let box_office = boxoffice::Config {
            listen: ([127, 0, 0, 1], ports.box_office).into(),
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
            boxoffice::start(box_office, shutdown.clone()),
        ] {
            services.push(start.await.unwrap());
        }
        testkit::wait_ready(DEADLINE, &local_url(ports.box_office)).await;
        Self {
            api: ApiClient::at(&ports),
            recording,
            services,
            shutdown,
            _interceptors: interceptors,
            _db: db,
        }
    }

    /// Starts recording writes and calls, and arms `fault`.
    pub(super) fn start_recording(&self, fault: Option<Fault>) {
        *self.recording() = Recording { fault, ..Recording::default() };
    }

    /// Disarms the fault, and returns the recording.
    pub(super) fn take_recording(&self) -> Recording {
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

/// Records a write, and returns the fault to inject. `writer` is the path of the writing function.
fn record_write(recording: &Mutex<Recording>, service: &str, writer: &str) -> Option<WriteFault> {
    // For example, `store::update::{{closure}}` becomes `update`.
    let function = writer.split("::{").next()?.rsplit("::").next()?;
    if PERIODIC_WRITES.iter().any(|name| function.contains(name)) {
        return None;
    }

    let mode = recording.lock().unwrap().visit(format!("write {service} {function}"))?;
    match mode {
        FailureMode::ResponseLost | FailureMode::ResponseLostThenBusy => Some(WriteFault::After),
        FailureMode::Busy | FailureMode::BusyLate | FailureMode::RequestLost => Some(WriteFault::Before),
    }
}

/// A fault-injecting HTTP proxy in front of one service.
#[derive(Clone)]
struct Proxy {
    service: &'static str,
    service_port: u16,
    /// The port of the payment gateway, whose ledger shows whether money has moved.
    gateway_port: u16,
    recording: Arc<Mutex<Recording>>,
    http: reqwest::Client,
}

impl Proxy {
    /// Starts the proxy, and returns its URL.
    async fn start(self, shutdown: CancellationToken) -> String {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let url = local_url(listener.local_addr().unwrap().port());
        let router = Router::new().fallback(async move |request: Request| self.handle(request).await);
        tokio::spawn(shutdown.run_until_cancelled_owned(axum::serve(listener, router).into_future()));
        url
    }

    /// Records a call that is part of a purchase, and returns how it must fail, if at all.
    fn record_call(&self, method: &Method, path: &str) -> Option<FailureMode> {
        let is_part_of_purchase = match self.service {
            "checkout" => method == Method::POST && path.starts_with("/v1/purchases"),
            _ => path.starts_with("/v1/"),
        };
        if !is_part_of_purchase {
            return None;
        }

        let without_ids: Vec<_> = path
            .split('/')
            .map(|part| if part.len() > ROUTE_SEGMENT_LEN_MAX { "ID" } else { part })
            .collect();
        let site = format!("call {} {method} {}", self.service, without_ids.join("/"));
        self.recording.lock().unwrap().visit(site)
    }

    async fn handle(&self, request: Request) -> Response {
        let mode = self.record_call(request.method(), request.uri().path());
        let bad_gateway = StatusCode::BAD_GATEWAY.into_response();
        if mode == Some(FailureMode::BusyLate) {
            tokio::time::sleep(RESPONSE_BUDGET * 3 / 2).await;
        }
        match mode {
            Some(FailureMode::Busy | FailureMode::BusyLate) => {
                Problem::busy(format!("{}-relay-busy", self.service), Duration::from_secs(1)).into_response()
            }
            Some(FailureMode::RequestLost) => bad_gateway,
            Some(FailureMode::ResponseLost | FailureMode::ResponseLostThenBusy) => {
                self.forward(request).await;
                bad_gateway
            }
            None => self.forward(request).await.unwrap_or(bad_gateway),
        }
    }

    /// Forwards a request to the service. Returns `None` if that yields no response.
    async fn forward(&self, request: Request) -> Option<Response> {
        let (mut head, body) = request.into_parts();
        head.headers.remove(header::HOST);
        let url = format!("{}{}", local_url(self.service_port), head.uri);
        let body = axum::body::to_bytes(body, usize::MAX).await.ok()?;
        let request = self.http.request(head.method, url).headers(head.headers).body(body);
        let reply = try_send(request).await?;

        // Exempt lock errors: the request may have waited behind an earlier attempt, which did move money.
        let is_lock_error = reply.slug().starts_with("lock-");
        if self.service == "billing" && super::says_nothing_was_done(&reply) && !is_lock_error {
            self.check_that_no_money_has_moved(head.uri.path(), &reply.text).await;
        }
        Some((StatusCode::from_u16(reply.status).ok()?, reply.headers, reply.text).into_response())
    }

    /// Records a false claim unless the ledger confirms that billing's request at `path` had no effect.
    async fn check_that_no_money_has_moved(&self, path: &str, body: &str) {
        // The path after `/v1/` gives the kind of ledger entry: `payments/ID/refunds` causes a `refund`.
        let parts: Vec<_> = path.split('/').collect();
        let (id, kind) = match parts[2..] {
            ["payments", id] => (id, "authorize"),
            ["payments", id, action] => (id, action.trim_end_matches('s')),
            // A batch request must never claim that nothing was done.
            _ => return self.recording.lock().unwrap().false_claims.push(format!("{path}: {body}")),
        };

        let ledger_url = format!("{}/v1/ledger/{id}", local_url(self.gateway_port));
        let ledger = testkit::send(self.http.get(ledger_url)).await.body;
        let is_from_request = |entry: &serde_json::Value| {
            entry["kind"] == kind && entry["key"].as_str().unwrap().starts_with(id)
        };
        if ledger.as_array().unwrap().iter().any(is_from_request) {
            let claim = format!("{path}: {body}, but the ledger has {ledger}");
            self.recording.lock().unwrap().false_claims.push(claim);
        }
    }
}
