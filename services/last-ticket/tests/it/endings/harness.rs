//! A shop in which a test can fail any one write to a database, or any one call between two services.
//!
//! Each service has one instance in this process. Its calls pass a relay, and its writes are intercepted.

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

use crate::support::client::{Door, on, try_send};
use crate::support::{free_ports, log_if_asked};

/// How long a request waits for its purchase before the answer is 202.
pub(super) const BUDGET: Duration = Duration::from_millis(1_000);
/// The workers that write at intervals, whether or not there is a purchase.
const PERIODIC: [&str; 3] = ["renew", "shorten", "expire"];

/// How a write or a call fails.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Mishap {
    /// It has no effect, and its caller learns that.
    Busy,
    /// The same, but only after the buyer has got "in progress".
    BusyLate,
    /// It has no effect, and its caller gets no answer.
    RequestLost,
    /// It has its effect, and its caller gets no answer.
    AnswerLost,
    /// The same, and the next try is `Busy`.
    AnswerLostThenBusy,
}

/// One write or call: its place, and how often the purchase has passed that place before.
pub(super) type Point = (String, usize);

/// What has happened since the last [`Rig::begin`], and what shall fail.
#[derive(Default)]
pub(super) struct Script {
    passed: BTreeMap<String, usize>,
    fault: Option<(Point, Mishap)>,
    pub(super) points: Vec<Point>,
    /// What a service has told its caller, although the ledger says otherwise.
    pub(super) lies: Vec<String>,
}

impl Script {
    fn pass(&mut self, place: String) -> Option<Mishap> {
        let count = self.passed.entry(place.clone()).or_default();
        let point = (place, std::mem::replace(count, *count + 1));
        self.points.push(point.clone());
        match self.fault.as_ref()? {
            (wanted, mishap) if *wanted == point => Some(*mishap),
            ((place, nth), Mishap::AnswerLostThenBusy) if (place, nth + 1) == (&point.0, point.1) => {
                Some(Mishap::Busy)
            }
            _ => None,
        }
    }
}

pub(super) struct Rig {
    pub(super) door: Door,
    script: Arc<Mutex<Script>>,
    services: Vec<Running>,
    shutdown: CancellationToken,
    _writes: Vec<Arc<Decide>>,
    _db: TestDb,
}

impl Rig {
    pub(super) async fn start(db: TestDb, lock_urls: Vec<String>) -> Self {
        log_if_asked();
        let (ports, script, shutdown) =
            (free_ports(), Arc::<Mutex<Script>>::default(), CancellationToken::new());
        let mut writes = Vec::new();
        let mut service = |name: &'static str, port: u16| {
            let script = script.clone();
            writes.push(Arc::new(move |writer: &str| fail_write(&script, name, writer)) as Arc<Decide>);
            intercept_writes(&db.url_for(name), &writes[writes.len() - 1]);
            ServiceArgs {
                listen: SocketAddr::from(([127, 0, 0, 1], port)),
                ..ServiceArgs::new(name, db.url_for(name))
            }
        };
        let relay = async |name, port| {
            let relay =
                Relay { name, port, gateway: ports.gateway, script: script.clone(), http: http_client() };
            vec![relay.start(shutdown.clone()).await]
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
            gateway_urls: relay("gateway", ports.gateway).await,
            // Only the card `card_slow` needs more than a moment.
            gateway_timeout: Some(Duration::from_millis(300)),
            settle_after: Duration::from_secs(1),
            ..defaults()
        };
        let checkout = checkout::Config {
            service: service("checkout", ports.checkout[0]),
            locks: locks(),
            inventory_urls: relay("inventory", ports.inventory[0]).await,
            billing_urls: relay("billing", ports.billing[0]).await,
            lock_wait: BUDGET,
            budget: Duration::ZERO,
            recovery_stale: Duration::from_secs(1),
            recovery_every: Duration::from_millis(200),
            ..defaults()
        };
        let front_door = boxoffice::Config {
            listen: ([127, 0, 0, 1], ports.front_door).into(),
            checkout_urls: relay("checkout", ports.checkout[0]).await,
            inventory_urls: vec![on(ports.inventory[0])],
            billing_urls: vec![on(ports.billing[0])],
            gateway_url: on(ports.gateway),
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
        testkit::wait_ready(DEADLINE, &on(ports.front_door)).await;
        Self { door: Door::at(&ports), script, services, shutdown, _writes: writes, _db: db }
    }

    /// Begins to count the writes and calls, and fails this one.
    pub(super) fn begin(&self, fault: Option<(Point, Mishap)>) {
        *self.script() = Script { fault, ..Script::default() };
    }

    /// Returns what has happened, and fails nothing more.
    pub(super) fn end(&self) -> Script {
        std::mem::take(&mut *self.script())
    }

    pub(super) async fn stop(self) {
        self.shutdown.cancel();
        futures::future::try_join_all(self.services.into_iter().map(Running::join)).await.unwrap();
    }

    fn script(&self) -> MutexGuard<'_, Script> {
        self.script.lock().unwrap()
    }
}

fn fail_write(script: &Mutex<Script>, service: &str, writer: &str) -> Option<WriteFault> {
    let function = writer.split("::{").next()?.rsplit("::").next()?;
    if PERIODIC.iter().any(|name| function.contains(name)) {
        return None;
    }
    Some(match script.lock().unwrap().pass(format!("write {service} {function}"))? {
        Mishap::AnswerLost | Mishap::AnswerLostThenBusy => WriteFault::After,
        _ => WriteFault::Before,
    })
}

/// Stands before one service.
#[derive(Clone)]
struct Relay {
    name: &'static str,
    port: u16,
    gateway: u16,
    script: Arc<Mutex<Script>>,
    http: reqwest::Client,
}

impl Relay {
    /// Returns its URL.
    async fn start(self, shutdown: CancellationToken) -> String {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let url = on(listener.local_addr().unwrap().port());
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
        let place = format!("call {} {method} {}", self.name, without_ids.join("/"));
        let mishap = is_part_of_purchase.then(|| self.script.lock().unwrap().pass(place)).flatten();
        let lost = StatusCode::BAD_GATEWAY.into_response();
        if mishap == Some(Mishap::BusyLate) {
            tokio::time::sleep(BUDGET * 3 / 2).await;
        }
        match mishap {
            Some(Mishap::Busy | Mishap::BusyLate) => {
                Problem::busy(format!("{}-relay-busy", self.name), Duration::from_secs(1)).into_response()
            }
            Some(Mishap::RequestLost) => lost,
            Some(Mishap::AnswerLost | Mishap::AnswerLostThenBusy) => {
                self.forward(request).await.and(None).unwrap_or(lost)
            }
            None => self.forward(request).await.unwrap_or(lost),
        }
    }

    async fn forward(&self, request: Request) -> Option<Response> {
        let (mut head, body) = request.into_parts();
        head.headers.remove(header::HOST);
        let request =
            self.http.request(head.method, format!("{}{}", on(self.port), head.uri)).headers(head.headers);
        let reply = try_send(request.body(axum::body::to_bytes(body, usize::MAX).await.ok()?)).await?;
        // A request that has not got its lock may have waited for an earlier try, which has then moved money.
        if self.name == "billing"
            && super::says_nothing_was_done(&reply)
            && !reply.slug().starts_with("lock-")
        {
            self.check_that_no_money_has_moved(head.uri.path(), &reply.text).await;
        }
        Some((StatusCode::from_u16(reply.status).ok()?, reply.headers, reply.text).into_response())
    }

    async fn check_that_no_money_has_moved(&self, path: &str, told: &str) {
        let parts: Vec<_> = path.split('/').collect();
        let (id, kind) = match parts[2..] {
            ["payments", id] => (id, "authorize"),
            ["payments", id, action] => (id, action.trim_end_matches('s')),
            // Nothing can be known of many payments at once.
            _ => return self.script.lock().unwrap().lies.push(format!("{path}: {told}")),
        };
        let ledger = testkit::send(self.http.get(format!("{}/v1/ledger/{id}", on(self.gateway)))).await.body;
        let is_billings = |entry: &serde_json::Value| {
            entry["kind"] == kind && entry["key"].as_str().unwrap().starts_with(id)
        };
        if ledger.as_array().unwrap().iter().any(is_billings) {
            self.script.lock().unwrap().lies.push(format!("{path}: {told}, but the ledger has {ledger}"));
        }
    }
}
