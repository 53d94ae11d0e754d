//! A mock shop that pays at a mock payment stub over HTTP. Its stock is always correct, and its faults show
//! only when a reply is lost. The records of both are the ground truth.

use std::collections::{HashMap, HashSet};
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use axum::extract::{Path, State};
use axum::http::{HeaderMap, StatusCode, Uri};
use axum::response::{IntoResponse as _, Redirect, Response};
use axum::routing::{get, post};
use reqwest::redirect::Policy;

/// The calls of a purchase.
#[derive(Debug, Clone, Copy, PartialEq)]
pub(super) enum Flow {
    Charge,
    /// Each attempt of its library has another timestamp.
    ChargeWithTimestamp,
    /// Its key is in the header `PayPal-Request-Id`.
    ChargeAtPayPal,
    /// It hangs up on the first attempt of each call, once the stub has it.
    ChargeImpatiently,
    /// It hangs up on a call after a second.
    ChargeWithTimeout,
    /// It first creates a customer, without a key. Repeating that call is harmless.
    CustomerAndCharge,
    /// Only the first purchase requests an access token.
    TokenAndCharge,
    /// It captures an authorization, whose id is in the path.
    AuthorizeAndCapture,
    CaptureAfterResponse,
    /// It starts the capture in the background, and responds only after its first reply was lost.
    CaptureBesideResponse,
    /// It responds with 202, and then charges.
    ChargeAfterResponse,
    /// It only reserves the seat, and charges in `POST /pay/{key}`.
    ChargeInConfirmation,
    /// Four calls come before the charge.
    FiveCalls,
    /// It does not use the proxy.
    Direct,
}

/// What the shop does after its payment library has given up on a call.
#[derive(Debug, Clone, Copy, PartialEq)]
pub(super) enum Handling {
    /// Correct: it keeps the seat and responds with 503. The buyer's retry pays with the same key.
    Resumes,
    /// Correct: it voids the payment, frees the seat and responds with 402.
    Voids,
    /// Correct: it keeps the seat and responds with 409, until a job decides long after the run.
    ReconcilesLater,
    /// Correct: it asks the stub with a GET whether the card was charged.
    Asks,
    /// It assumes that the card was charged.
    Confirms,
    /// Like `Confirms`, but after its backoff, a job pays again with a new key.
    ConfirmsAndPaysAgain,
    /// Like `Resumes`, but each attempt has a new key.
    FreshKey,
    /// Like `Resumes`, but after a timeout it takes a new key.
    FreshKeyAfterTimeout,
    /// Like `Resumes`, but after a timeout it frees the seat, and responds with 402.
    GivesUpAfterTimeout,
    /// Like `Resumes`, but it sends no key.
    NoKey,
    /// Like `FreshKey`, but it also forgets the purchase, so the retry takes another seat.
    LeaksSeat,
    /// It frees the seat, and from then on responds with this status.
    GivesUp(u16),
}

#[derive(Debug, Clone, Copy, PartialEq)]
pub(super) enum Stub {
    HonoursKeys,
    IgnoresKeys,
    /// Like `IgnoresKeys`, but all its replies are equal.
    Constant,
    /// It declines the charge or authorization with this number, from 1, after each reset.
    Declines(usize),
    /// Like `Declines`, but with status 200.
    DeclinesInBody(usize),
    /// It responds to a repeated key with 400.
    RejectsRepeats,
    /// It redirects each call to its own origin, which leads around the proxy.
    Redirects,
}

#[derive(Debug, Clone, Copy)]
pub(super) struct Spec {
    pub(super) seats: usize,
    pub(super) flow: Flow,
    pub(super) handling: Handling,
    /// How often its payment library repeats a call by itself.
    pub(super) library_retries: usize,
    /// How long its background work waits before a retry.
    pub(super) backoff: Duration,
    pub(super) stub: Stub,
}

pub(super) const RIGHT: Spec = Spec {
    seats: 10,
    flow: Flow::Charge,
    handling: Handling::Resumes,
    library_retries: 2,
    backoff: Duration::ZERO,
    stub: Stub::HonoursKeys,
};

/// The value of the shop's `Authorization` header.
pub(super) const API_KEY: &str = "sk_test_hunter2";

pub(super) struct Shop {
    pub(super) origin: String,
    pub(super) stub_origin: String,
    pub(super) proxy_port: u16,
    pub(super) records: Mutex<Records>,
    spec: Spec,
    client: reqwest::Client,
    attempts: AtomicUsize,
    /// The orders whose last attempt has timed out.
    timed_out: Mutex<HashSet<usize>>,
    /// Tells an impatient shop that the stub has its call.
    call_arrived: tokio::sync::Notify,
}

#[derive(Default)]
pub(super) struct Records {
    /// The purchase id of each payment that was taken and not returned.
    pub(super) charges: Vec<usize>,
    pub(super) highest_buyer: usize,
    taken_seats: usize,
    /// By idempotency key.
    orders: HashMap<String, Arc<Order>>,
    paid: Vec<usize>,
    orders_ever: usize,
    /// The stub's, by idempotency key.
    replies: HashMap<String, (StatusCode, String)>,
    calls: usize,
    cards_seen: usize,
}

struct Order {
    id: usize,
    /// Its final status. A request holds this lock while it pays.
    status: tokio::sync::Mutex<Option<u16>>,
}

impl Records {
    /// Whether a buyer has more charges than tickets. A held seat may still become a ticket.
    pub(super) fn is_overcharged(&self, spec: Spec) -> bool {
        let is_held = spec.handling == Handling::ReconcilesLater;
        self.charges.len() > if is_held { self.taken_seats } else { self.paid.len() }
    }
}

impl Shop {
    pub(super) async fn start(spec: Spec) -> Arc<Self> {
        let bind = async || tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let (listener, stub_listener) = (bind().await, bind().await);
        let shop = Arc::new(Self {
            origin: format!("http://{}", listener.local_addr().unwrap()),
            stub_origin: format!("http://{}", stub_listener.local_addr().unwrap()),
            proxy_port: testkit::free_ports(1)[0],
            records: Mutex::default(),
            spec,
            client: service_kit::client::http_client_builder()
                .redirect(Policy::limited(1))
                .pool_max_idle_per_host(0)
                .build()
                .unwrap(),
            attempts: AtomicUsize::new(0),
            timed_out: Mutex::default(),
            call_arrived: tokio::sync::Notify::new(),
        });
        let read = |text: fn(&Records) -> String| {
            get(async move |State(shop): State<Arc<Self>>| text(&shop.records.lock().unwrap()))
        };
        let routes = axum::Router::new()
            .route("/buy/{buyer}", post(handle_purchase))
            .route(
                "/buy",
                post(async |shop, headers, body| handle_purchase(shop, Path(0), headers, body).await),
            )
            .route("/pay/{key}", post(handle_confirmation))
            .route("/tickets", read(|records| records.paid.len().to_string()))
            .route("/health", get(async || ()))
            .route("/reset", post(handle_reset));
        let stub_routes = axum::Router::new()
            .route("/charges", read(|records| format!(r#"{{"kept": {}}}"#, records.charges.len())))
            .route("/v1/charges/{order}", get(handle_question))
            .fallback(handle_call);
        for (listener, routes) in [(listener, routes), (stub_listener, stub_routes)] {
            tokio::spawn(axum::serve(listener, routes.with_state(Arc::clone(&shop))).into_future());
        }
        shop
    }

    /// Returns the arguments of `loadtest race`, without `--payment-proxy`.
    pub(super) fn flags(&self) -> String {
        let Self { origin, stub_origin, spec, .. } = self;
        format!("{origin}/buy/{{buyer}} --seats {} --charges {stub_origin}/charges#kept", spec.seats)
    }

    pub(super) fn proxy_flag(&self) -> String {
        format!("--payment-proxy {}={}", self.proxy_port, self.stub_origin)
    }

    /// Sends a call as a payment library does. Returns `None` if no reply came.
    async fn call(&self, path: &str, order: usize, key: Option<String>) -> Option<(u16, String)> {
        let proxy = format!("http://127.0.0.1:{}", self.proxy_port);
        let origin = if self.spec.flow == Flow::Direct { &self.stub_origin } else { &proxy };
        for attempt in 0..=self.spec.library_retries {
            let mut request = self.client.post(format!("{origin}/v1/{path}?token={API_KEY}"));
            if let Some(key) = &key {
                let is_paypal = self.spec.flow == Flow::ChargeAtPayPal;
                request =
                    request.header(if is_paypal { "paypal-request-id" } else { "idempotency-key" }, key);
            }
            let time = if self.spec.flow == Flow::ChargeWithTimestamp { attempt } else { 0 };
            let request = request.bearer_auth(API_KEY).body(format!("{order} {time}"));
            if self.spec.flow == Flow::ChargeImpatiently && attempt == 0 {
                tokio::select! {
                    _ = request.header("x-slow", "1").send() => {}
                    () = self.call_arrived.notified() => {}
                }
                continue;
            }
            let seconds = if self.spec.flow == Flow::ChargeWithTimeout { 1 } else { 600 };
            match request.timeout(Duration::from_secs(seconds)).send().await {
                Ok(reply) => return Some((reply.status().as_u16(), reply.text().await.unwrap())),
                Err(error) if error.is_timeout() && attempt == self.spec.library_retries => {
                    _ = self.timed_out.lock().unwrap().insert(order)
                }
                Err(_) => {}
            }
        }
        None
    }

    fn has_timed_out(&self, order: usize) -> bool {
        self.timed_out.lock().unwrap().contains(&order)
    }

    fn key(&self, step: &str, order: usize) -> Option<String> {
        match self.spec.handling {
            Handling::NoKey => None,
            Handling::FreshKeyAfterTimeout if self.has_timed_out(order) => Some(format!("again-{order}")),
            Handling::FreshKey | Handling::LeaksSeat => Some(self.attempts.fetch_add(1, Relaxed).to_string()),
            _ => Some(format!("{step}-{order}")),
        }
    }

    /// Makes one attempt. Returns whether the card was accepted, or `None` if that is unknown.
    async fn pay(self: &Arc<Self>, order: usize) -> Option<bool> {
        let preparations = match self.spec.flow {
            Flow::CustomerAndCharge => &["customers"][..],
            Flow::TokenAndCharge if order == 1 => &["token"],
            Flow::FiveCalls => &["customers"; 4],
            _ => &[],
        };
        for path in preparations {
            self.call(path, order, None).await?;
        }
        if !matches!(
            self.spec.flow,
            Flow::AuthorizeAndCapture | Flow::CaptureAfterResponse | Flow::CaptureBesideResponse
        ) {
            let (status, body) = self.call("charges", order, self.key("charge", order)).await?;
            return Some(status == 200 && body != "declined");
        }

        let (status, id) = self.call("authorizations", order, self.key("authorize", order)).await?;
        if status != 200 {
            return Some(false);
        }
        let shop = Arc::clone(self);
        let capture = async move || {
            shop.call(&format!("authorizations/{id}/capture"), order, shop.key("capture", order)).await
        };
        if self.spec.flow == Flow::AuthorizeAndCapture {
            capture().await?;
        } else {
            let backoff = self.spec.backoff;
            // Stop trying when the run has ended.
            tokio::spawn(async move {
                for _ in 0..10 {
                    if capture().await.is_some() {
                        break;
                    }
                    tokio::time::sleep(backoff).await;
                }
            });
            if self.spec.flow == Flow::CaptureBesideResponse {
                // The proxy closes each connection after 100 ms, so the library is still repeating its call.
                tokio::time::sleep(Duration::from_millis(150)).await;
            }
        }
        Some(true)
    }

    /// Pays unless the order is decided. Returns the buyer's status.
    async fn finish(self: &Arc<Self>, key: &str, order: &Order) -> u16 {
        let mut status = order.status.lock().await;
        if let Some(status) = *status {
            return status;
        }
        let final_status = match (self.pay(order.id).await, self.spec.handling) {
            (Some(true), _) => 201,
            (Some(false), _) => 402,
            (None, Handling::GivesUpAfterTimeout) if self.has_timed_out(order.id) => 402,
            (None, Handling::FreshKeyAfterTimeout | Handling::GivesUpAfterTimeout) => return 503,
            (None, Handling::Resumes | Handling::FreshKey | Handling::NoKey) => return 503,
            (None, Handling::LeaksSeat) => {
                self.records.lock().unwrap().orders.remove(key);
                return 503;
            }
            (None, Handling::Voids) => {
                self.call("voids", order.id, None).await.unwrap();
                402
            }
            (None, Handling::Asks) => {
                let url = format!("http://127.0.0.1:{}/v1/charges/{}", self.proxy_port, order.id);
                if self.client.get(url).send().await.unwrap().status() == 200 { 201 } else { 402 }
            }
            (None, Handling::Confirms) => 201,
            (None, Handling::ConfirmsAndPaysAgain) => {
                let (shop, id) = (Arc::clone(self), order.id);
                tokio::spawn(async move {
                    tokio::time::sleep(shop.spec.backoff).await;
                    shop.call("charges", id, Some(format!("job-{id}"))).await;
                });
                201
            }
            (None, Handling::ReconcilesLater) => 409,
            (None, Handling::GivesUp(status)) => status,
        };

        let mut records = self.records.lock().unwrap();
        match final_status {
            201 => records.paid.push(order.id),
            409 => {}
            _ => records.taken_seats -= 1,
        }
        *status.insert(final_status)
    }

    /// Returns the key's order, or a new one if a seat is free.
    fn reserve(&self, key: &str, buyer: usize) -> Option<Arc<Order>> {
        let mut records = self.records.lock().unwrap();
        records.highest_buyer = records.highest_buyer.max(buyer);
        if !records.orders.contains_key(key) && records.taken_seats < self.spec.seats {
            records.taken_seats += 1;
            records.orders_ever += 1;
            let order = Order { id: records.orders_ever, status: tokio::sync::Mutex::default() };
            records.orders.insert(key.to_owned(), Arc::new(order));
        }
        records.orders.get(key).cloned()
    }
}

async fn handle_purchase(
    State(shop): State<Arc<Shop>>,
    Path(buyer): Path<usize>,
    headers: HeaderMap,
    _body: String,
) -> (StatusCode, String) {
    let key = headers["idempotency-key"].to_str().unwrap().to_owned();
    let Some(order) = shop.reserve(&key, buyer) else {
        return (StatusCode::CONFLICT, r#"{"error": "sold out"}"#.to_owned());
    };
    let id = 700 + order.id;
    let status = if shop.spec.flow == Flow::ChargeAfterResponse {
        tokio::spawn(async move {
            for _ in 0..10 {
                shop.finish(&key, &order).await;
                tokio::time::sleep(shop.spec.backoff).await;
            }
        });
        202
    } else if shop.spec.flow == Flow::ChargeInConfirmation {
        201
    } else {
        shop.finish(&key, &order).await
    };
    let body =
        if status < 300 { format!(r#"{{"id": {id}}}"#) } else { r#"{"error": "not paid"}"#.to_owned() };
    (StatusCode::from_u16(status).unwrap(), body)
}

async fn handle_question(State(shop): State<Arc<Shop>>, Path(order): Path<usize>) -> StatusCode {
    if shop.records.lock().unwrap().charges.contains(&order) { StatusCode::OK } else { StatusCode::NOT_FOUND }
}

/// The stub.
async fn handle_call(State(shop): State<Arc<Shop>>, uri: Uri, headers: HeaderMap, body: String) -> Response {
    if shop.spec.stub == Stub::Redirects && !uri.path().starts_with("/direct") {
        return Redirect::temporary(&format!("{}/direct{uri}", shop.stub_origin)).into_response();
    }
    let reply = reply_to_call(&shop, &uri, &headers, &body);
    if headers.contains_key("x-slow") {
        shop.call_arrived.notify_one();
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
    reply.into_response()
}

/// A call's body begins with the order's id.
fn reply_to_call(shop: &Shop, uri: &Uri, headers: &HeaderMap, body: &str) -> (StatusCode, String) {
    let mut records = shop.records.lock().unwrap();
    let key = headers.get("idempotency-key").or(headers.get("paypal-request-id"));
    let key = key.filter(|_| !matches!(shop.spec.stub, Stub::IgnoresKeys | Stub::Constant));
    let key = key.map(|key| key.to_str().unwrap().to_owned());
    if let Some(reply) = key.as_ref().and_then(|key| records.replies.get(key)) {
        let rejects = shop.spec.stub == Stub::RejectsRepeats;
        return if rejects { (StatusCode::BAD_REQUEST, "already paid".to_owned()) } else { reply.clone() };
    }

    let order: usize = body.split(' ').next().unwrap().parse().unwrap();
    let step = uri.path().rsplit('/').next().unwrap();
    let has_card = matches!(step, "charges" | "authorizations");
    records.cards_seen += usize::from(has_card);
    records.calls += 1;
    let is_declined_in_body = has_card && shop.spec.stub == Stub::DeclinesInBody(records.cards_seen);
    let is_declined =
        is_declined_in_body || (has_card && shop.spec.stub == Stub::Declines(records.cards_seen));
    match step {
        "charges" | "capture" if !is_declined => records.charges.push(order),
        "voids" => records.charges.retain(|&charged| charged != order),
        _ => {}
    }
    let status = if is_declined { StatusCode::PAYMENT_REQUIRED } else { StatusCode::OK };
    let reply = (status, format!("pi_{}", if shop.spec.stub == Stub::Constant { 0 } else { records.calls }));
    let reply = if is_declined_in_body { (StatusCode::OK, "declined".to_owned()) } else { reply };
    records.replies.extend(key.map(|key| (key, reply.clone())));
    reply
}

async fn handle_confirmation(State(shop): State<Arc<Shop>>, Path(key): Path<String>) -> StatusCode {
    let order = Arc::clone(&shop.records.lock().unwrap().orders[&key]);
    StatusCode::from_u16(shop.finish(&key, &order).await).unwrap()
}

async fn handle_reset(State(shop): State<Arc<Shop>>) {
    let mut records = shop.records.lock().unwrap();
    let Records { orders_ever, calls, .. } = *records;
    *records = Records { orders_ever, calls, ..Records::default() };
}
