//! [`Shop`]: an HTTP client for the box office.
//!
//! The load test, the labs and the tests use it. This file covers events, purchases, audits and metrics. The
//! submodules add fault injection, the lock cluster and the durability check.

mod accept_queue;
pub(crate) mod cluster;
mod durability;
mod faults;

use std::time::{Duration, Instant};

use futures::future::join_all;
use kit_text::input::without_password;
use reqwest::header::{AUTHORIZATION, HeaderValue};
use reqwest::{Method, RequestBuilder, StatusCode};
use serde::de::DeserializeOwned;
use serde_json::Value;
use service_kit::response_body::{self, BodyError, TooLarge};
use ticketing_types::audit::{AuditReport, Verdict};
use ticketing_types::checkout::PurchaseView;
use ticketing_types::inventory::{CreateEvent, EventView};
use ticketing_types::shop_url;
use ticketing_types::{Capacity, Currency, EventId, EventName, Money, ProblemKind, PurchaseId};
use tower::util::MapFutureLayer;

use self::accept_queue::AcceptQueue;
pub use self::cluster::FaultOwner;
pub use self::faults::{Fault, Rule};
use crate::retries::retry;
use crate::topology::Topology;
use crate::{LockCounters, Order, Plan, PurchaseResponse};

/// Timeout of a request that is not a purchase.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(30);
/// Timeout of a metrics scrape. It is short, because connecting to a killed container hangs instead of
/// failing.
const METRICS_TIMEOUT: Duration = Duration::from_secs(2);
/// How long to retry while the shop is busy or down (an election, a restart).
const RETRY_BUDGET: Duration = Duration::from_secs(20);
const RETRY_INTERVAL: Duration = Duration::from_millis(250);
/// The cap on the exponential backoff between two audits.
const AUDIT_INTERVAL_MAX: Duration = Duration::from_secs(1);
/// The size of the connection pool. In a burst, each buyer has its own connection.
const IDLE_CONNECTIONS_MAX: usize = 4096;

/// The `what` by which `send_once` recognizes an event creation. All releases have that route, so an
/// unexpected response there means that the server is not our shop.
const CREATING_EVENT: &str = "creating an event";

/// Why a request to the shop failed.
#[derive(Debug, thiserror::Error)]
#[expect(missing_docs, reason = "the messages explain the fields")]
pub enum ShopError {
    /// There was no response.
    #[error("{what}: no response from {base}: {cause}")]
    Unreachable { what: &'static str, base: String, cause: String },
    /// The response was an error, or could not be read.
    #[error("{what}: {status} {detail}")]
    Rejected { what: &'static str, status: u16, detail: String },
    /// The response was not read to its end. The request may have been executed.
    #[error("{what}: {base}: {limit}")]
    TooLarge { what: &'static str, base: String, limit: TooLarge },
    /// The strategy exists, but this shop has no server or database for it, or does not allow the round's
    /// fault.
    #[error("{detail}")]
    StrategyUnavailable { detail: String },
    /// The server's response shows that it is not a Last Ticket shop.
    #[error(
        "{base} is not the box office of Last Ticket: POST /v1/events returned {status}. To test your own \
         shop, use `loadtest race`: see docs/your-service.md"
    )]
    AnotherServer { base: String, status: u16 },
}

impl ShopError {
    /// Returns why the shop cannot run a strategy. Passes on other errors, which end the run.
    pub fn into_skip_reason(self) -> Result<String, Self> {
        match self {
            Self::StrategyUnavailable { detail } => Ok(detail),
            error => Err(error),
        }
    }
}

/// A client for one shop. Cheap to clone.
#[derive(Debug, Clone)]
pub struct Shop {
    http: reqwest::Client,
    base: String,
    authorization: Option<HeaderValue>,
    /// How long a failing request is retried.
    retry_budget: Duration,
}

impl Shop {
    /// Creates a client for a base URL such as `http://127.0.0.1:8080`. It opens a connection per buyer, and
    /// disables reqwest's automatic retries, which the records would not show.
    pub fn new(base: &str) -> Result<Self, ShopError> {
        let backlog_len = AcceptQueue::backlog_len(base);
        Self::with_backlog(base.trim_end_matches('/'), backlog_len).map_err(|error| ShopError::Unreachable {
            what: "creating an HTTP client",
            base: without_password(base),
            cause: error.to_string(),
        })
    }

    /// Creates the client. If the size of the shop's listen backlog is known, new connections are throttled
    /// so that they do not overflow it.
    fn with_backlog(base: &str, backlog_len: Option<usize>) -> reqwest::Result<Self> {
        let mut http = service_kit::client::http_client_builder()
            .redirect(reqwest::redirect::Policy::none())
            .pool_max_idle_per_host(IDLE_CONNECTIONS_MAX)
            .tcp_nodelay(true)
            .retry(reqwest::retry::never());
        if let Some(len) = backlog_len {
            let queue = AcceptQueue::new(base, len)?;
            http = http.connector_layer(MapFutureLayer::new(move |connect| queue.clone().throttle(connect)));
        }
        Ok(Self {
            http: http.build()?,
            base: base.to_owned(),
            authorization: None,
            retry_budget: RETRY_BUDGET,
        })
    }

    /// Adds the presenter's (admin's) `Authorization` header to each request that writes.
    #[must_use]
    pub fn authorized(mut self, authorization: Option<HeaderValue>) -> Self {
        self.authorization = authorization;
        self
    }

    /// Returns a client that reports the first failure, instead of waiting for a shop that is busy or down.
    #[must_use]
    pub fn without_retries(&self) -> Self {
        Self { retry_budget: Duration::ZERO, ..self.clone() }
    }

    /// Returns the base URL.
    pub fn base(&self) -> &str {
        &self.base
    }

    /// Returns the base URL without a page's path, such as `/buy`, which an address from a browser may have.
    /// If the API responds under that path, it is a reverse proxy's prefix, and stays.
    pub async fn base_without_page(&self) -> String {
        let stripped = shop_url(&self.base).ok().filter(|stripped| *stripped != self.base);
        match stripped {
            Some(stripped) if self.get::<Value>("finding the API", "/v1/events?limit=1").await.is_err() => {
                stripped
            }
            _ => self.base.clone(),
        }
    }

    /// Returns the HTTP client.
    pub fn http(&self) -> &reqwest::Client {
        &self.http
    }

    /// Prepares a request for [`Shop::send`].
    pub fn request(&self, method: Method, path: &str) -> RequestBuilder {
        let request = self.http.request(method.clone(), format!("{}{path}", self.base));
        if method.is_safe() { request } else { self.authorize(request) }
    }

    /// Prepares the request for an order.
    pub fn purchase(&self, order: &Order, timeout: Duration) -> RequestBuilder {
        order.apply(self.request(Method::POST, Order::PATH)).timeout(timeout)
    }

    /// Adds an order's headers and body to a `POST` to [`Order::PATH`], which may come from another HTTP
    /// client.
    pub fn fill_in(&self, order: &Order, request: RequestBuilder) -> RequestBuilder {
        order.apply(self.authorize(request))
    }

    fn authorize(&self, request: RequestBuilder) -> RequestBuilder {
        match &self.authorization {
            Some(value) => request.header(AUTHORIZATION, value),
            None => request,
        }
    }

    /// Sends an order once.
    pub async fn buy(&self, order: &Order, timeout: Duration) -> PurchaseResponse {
        PurchaseResponse::read(self.purchase(order, timeout).send().await).await
    }

    /// Buys one ticket of a separate event, to find out whether the strategy is available.
    pub async fn probe(&self, plan: &Plan) -> Result<(), ShopError> {
        let order = plan.probe_order(plan.probe_event_id());
        self.create_event(&plan.probe_event_id(), "Probe", 1).await?;

        let what = "the purchase that tests the strategy";
        let is_unavailable = |_, response: &PurchaseResponse| {
            matches!(
                response.problem_kind(),
                Some(ProblemKind::StrategyUnavailable | ProblemKind::FaultsDisabled)
            )
        };
        let send = |_| self.buy(&order, plan.request_timeout);
        let mut attempts = retry(self.retry_budget, Duration::MAX, is_unavailable, send).await;
        let response = attempts.pop().expect("there is an attempt").response;

        let detail = match response.status {
            Some(202) => "the shop started it, but did not finish it".to_owned(),
            _ => response.detail.clone().unwrap_or_else(|| response.label()),
        };
        match response.too_large() {
            Some(limit) => Err(ShopError::TooLarge { what, base: without_password(&self.base), limit }),
            None if is_unavailable(0, &response) => Err(ShopError::StrategyUnavailable { detail }),
            None if response.is_final() => Ok(()),
            None => Err(ShopError::Rejected { what, status: response.status.unwrap_or(0), detail }),
        }
    }

    /// Creates the events of a round. Their names state the plan's protections, so orders must use those.
    pub async fn prepare(&self, plan: &Plan) -> Result<(), ShopError> {
        self.prepare_as(plan.scenario(), plan).await
    }

    /// Creates the events, with the scenario and the protections in their names. The page's `labels.js` turns
    /// those into titles. A name has at most 130 of the 200 bytes allowed.
    pub(crate) async fn prepare_as(&self, scenario: &str, plan: &Plan) -> Result<(), ShopError> {
        let (Plan { seed, strategy, run, .. }, protections) = (plan, plan.protections());
        let name = format!("Round {seed} {strategy} {run}: {scenario} {protections}");
        for event in plan.event_ids() {
            self.create_event(&event, &name, plan.capacity).await?;
        }
        if plan.storm.is_some() {
            let name = format!("Storm {seed} {strategy} {run}: {protections}");
            self.create_event(&plan.storm_event_id(), &name, plan.storm_capacity()).await?;
        }
        Ok(())
    }

    /// Creates one event with tickets at 49.00 EUR.
    pub async fn create_event(
        &self,
        id: &EventId,
        name: &str,
        capacity: u32,
    ) -> Result<EventView, ShopError> {
        let invalid = |error: ticketing_types::Invalid| ShopError::Rejected {
            what: CREATING_EVENT,
            status: 400,
            detail: error.to_string(),
        };
        let event = CreateEvent {
            id: id.clone(),
            name: EventName::try_from(name.to_owned()).map_err(invalid)?,
            capacity: Capacity::try_from(u64::from(capacity)).map_err(invalid)?,
            price: Currency::parse("EUR").and_then(|eur| Money::new(4900, eur)).map_err(invalid)?,
            max_per_buyer: None,
            resell_cancelled: false,
        };
        self.send(CREATING_EVENT, self.request(Method::POST, "/v1/events").json(&event)).await
    }

    /// Reads an event with its stock.
    pub async fn event(&self, id: &EventId) -> Result<EventView, ShopError> {
        self.get("reading an event", &format!("/v1/events/{id}")).await
    }

    /// Audits an event.
    pub async fn audit(&self, id: &EventId) -> Result<AuditReport, ShopError> {
        self.get("the audit", &format!("/v1/audit/{id}")).await
    }

    /// Reads a purchase.
    pub async fn purchase_view(&self, id: &PurchaseId) -> Result<PurchaseView, ShopError> {
        self.get("reading a purchase", &format!("/v1/purchases/{id}")).await
    }

    /// Repeats these events' audits until they are conclusive and the shop is *at rest* (no pending purchase
    /// and no held seat), or until the timeout.
    ///
    /// Returns the last audits (or why one could not be read), and whether the shop was at rest.
    pub async fn audit_at_rest(
        &self,
        events: &[EventId],
        timeout: Duration,
    ) -> (Result<Vec<AuditReport>, ShopError>, bool) {
        let deadline = Instant::now() + timeout;
        let mut pause = RETRY_INTERVAL;
        loop {
            let mut audits: Vec<AuditReport> = Vec::new();
            let mut failure = None;
            for id in events {
                match self.without_retries().audit(id).await {
                    Ok(audit) => audits.push(audit),
                    Err(error @ ShopError::TooLarge { .. }) => return (Err(error), false),
                    Err(error) => failure = Some(error),
                }
            }

            let at_rest = failure.is_none()
                && audits.iter().all(|audit| audit.purchases.pending == 0 && audit.held == 0);
            let are_verdicts_known = audits.iter().all(|audit| audit.verdict != Verdict::Unknown);
            if (at_rest && are_verdicts_known) || Instant::now() >= deadline {
                return (failure.map_or(Ok(audits), Err), at_rest);
            }
            tokio::time::sleep(pause).await;
            pause = (pause * 2).min(AUDIT_INTERVAL_MAX);
        }
    }

    /// Whether the box office currently fails to respond to a health check at all.
    pub async fn is_silent(&self) -> bool {
        self.request(Method::GET, "/healthz").timeout(REQUEST_TIMEOUT).send().await.is_err()
    }

    /// Returns the services and the members of the lock cluster, as the box office last saw them.
    pub async fn topology(&self) -> Result<Topology, ShopError> {
        self.get("reading the instances", "/v1/topology").await
    }

    /// Returns the URLs of the instances of a service.
    pub async fn instances(&self, service: &str) -> Result<Vec<String>, ShopError> {
        Ok(self.topology().await?.urls_of(service))
    }

    /// Scrapes the metrics of all reachable instances that take locks.
    pub async fn lock_counters(&self) -> LockCounters {
        let topology = self.topology().await.unwrap_or_default();
        let mut scrapes = Vec::new();
        for service in LockCounters::SERVICES {
            for url in topology.urls_of(service) {
                scrapes.push(async move {
                    let metrics = self.metrics(&url).await.ok();
                    ((service, url), metrics)
                });
            }
        }
        LockCounters { instances: join_all(scrapes).await.into_iter().collect() }
    }

    async fn metrics(&self, instance_url: &str) -> Result<String, BodyError> {
        let request = self.http.get(format!("{instance_url}/metrics")).timeout(METRICS_TIMEOUT);
        response_body::text(request.send().await?.error_for_status()?).await
    }

    /// Reads the JSON at this path. `what` names the request in an error.
    pub async fn get<T: DeserializeOwned>(&self, what: &'static str, path: &str) -> Result<T, ShopError> {
        self.send(what, self.request(Method::GET, path)).await
    }

    /// Sends a request and parses its JSON response. Transport errors and 5xx are retried for 20 seconds; if
    /// the request must not be repeated, use [`Shop::without_retries`].
    pub async fn send<T: DeserializeOwned>(
        &self,
        what: &'static str,
        request: RequestBuilder,
    ) -> Result<T, ShopError> {
        let deadline = Instant::now() + self.retry_budget;
        loop {
            // A request that cannot be cloned, such as one with a streaming body, gets one attempt.
            let Some(copy) = request.try_clone() else { return self.send_once(what, request).await };
            match self.send_once(what, copy).await {
                Err(ShopError::Unreachable { .. } | ShopError::Rejected { status: 500.., .. })
                    if Instant::now() < deadline =>
                {
                    tokio::time::sleep(RETRY_INTERVAL).await;
                }
                result => return result,
            }
        }
    }

    /// Makes one attempt of [`Shop::send`].
    async fn send_once<T: DeserializeOwned>(
        &self,
        what: &'static str,
        request: RequestBuilder,
    ) -> Result<T, ShopError> {
        let unreachable = |error: reqwest::Error| ShopError::Unreachable {
            what,
            base: without_password(&self.base),
            cause: service_kit::client::causes(&error.without_url()),
        };
        let response = request.timeout(REQUEST_TIMEOUT).send().await.map_err(unreachable)?;
        let status = response.status();
        let body =
            response_body::read(response, response_body::LEN_MAX).await.map_err(|error| match error {
                BodyError::Transport(error) => unreachable(error),
                BodyError::TooLarge(limit) => {
                    ShopError::TooLarge { what, base: without_password(&self.base), limit }
                }
            })?;

        let detail = if status.is_success() {
            // `null` deserializes to `()` or `None`.
            let json: &[u8] = if status == StatusCode::NO_CONTENT { b"null" } else { &body };
            match serde_json::from_slice(json) {
                Ok(value) => return Ok(value),
                Err(error) => format!("cannot read the response: {error}"),
            }
        } else {
            let response = PurchaseResponse::parse(status.as_u16(), false, None, &body);
            response.detail.or(response.slug).unwrap_or_default()
        };

        if what == CREATING_EVENT && !may_come_from_shop(status, &body) {
            return Err(ShopError::AnotherServer {
                base: without_password(&self.base),
                status: status.as_u16(),
            });
        }
        Err(ShopError::Rejected { what, status: status.as_u16(), detail })
    }
}

/// Whether an error response has the shop's format, or could come from a proxy in front of the shop.
fn may_come_from_shop(status: StatusCode, body: &[u8]) -> bool {
    let body: Value = serde_json::from_slice(body).unwrap_or_default();
    let has_shop_format = body["type"].as_str().is_some_and(|kind| kind.starts_with("/problems/"));
    // 501 comes from a server that does not support the method, such as a static file server.
    let may_be_proxy_error = status.is_server_error() && status != StatusCode::NOT_IMPLEMENTED;
    has_shop_format || may_be_proxy_error
}
