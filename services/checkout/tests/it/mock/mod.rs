//! A mock of inventory and billing in one HTTP server. It follows the rules that checkout relies on, records
//! the calls, and injects scripted faults.

mod services;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use axum::extract::{Request, State};
use axum::http::{HeaderMap, StatusCode};
use axum::response::{IntoResponse, Response};
use axum::routing::{post, put};
use axum::{Router, middleware};
use parking_lot::{Mutex, MutexGuard};
use serde_json::{Value, json};
use testkit::{DEADLINE, eventually};
use tokio::sync::watch;

/// What one ticket costs, in cents.
pub(crate) const PRICE_MINOR: i64 = 1250;

/// The calls that the mock records, and that a test can inject a fault into.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Call {
    PlaceHold,
    ConfirmHold,
    CancelTickets,
    ReleaseHold,
    Authorize,
    Capture,
    Void,
    Refund,
}

/// A fault that is injected into one call.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Fault {
    /// The call is executed, but the response is a bare 502.
    LostReply,
    /// Nothing is done, with the same response.
    LostRequest,
    /// The call is executed, but the service itself reports 503 `outcome-unknown`.
    UnknownOutcome,
    /// Nothing is done: billing reports that the payment gateway has refused, and will retry.
    GatewayRefuses,
    /// Nothing is done: 503 with `Retry-After`.
    Busy,
    /// Nothing is done: 409 `stale-fencing-token`.
    StaleToken,
    /// Nothing is done: 404 `not-found`, as from a server without this route.
    Misrouted,
    /// Nothing is done: 400 `invalid-request`.
    InvalidRequest,
    /// The hold expires before the call arrives.
    HoldExpires,
    /// The hold is released before the call arrives.
    HoldCloses,
    /// Another driver confirms the hold before the call arrives.
    HoldIsConfirmed,
    /// The authorization expires before the call arrives.
    PaymentExpires,
    /// The call waits until [`MockServices::unblock`].
    Stuck,
    /// Like `Stuck`, and then nothing is done: the call fails with a lock wait timeout.
    StuckThenBusy,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct RecordedCall {
    pub(crate) call: Call,
    pub(crate) id: String,
    pub(crate) strategy: String,
    pub(crate) payment_key: String,
    pub(crate) traceparent: String,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum HoldState {
    Placed,
    Confirmed,
    Released,
    Expired,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum PaymentState {
    Authorized,
    Declined,
    Captured,
    Voided,
}

#[derive(Debug, Clone)]
struct Hold {
    state: HoldState,
    quantity: i64,
}

#[derive(Debug, Clone)]
struct Payment {
    state: PaymentState,
    amount_minor: i64,
    captures: i64,
    refunded_minor: i64,
}

/// The mock's state. Holds and payments are keyed by their purchase's id.
#[derive(Debug, Default)]
struct Records {
    /// The free seats, which all events share.
    stock: i64,
    holds: BTreeMap<String, Hold>,
    cancelled_tickets: BTreeSet<String>,
    payments: BTreeMap<String, Payment>,
    batch_capture_calls: u128,
    recorded_calls: Vec<RecordedCall>,
    pending_faults: Vec<(Call, Fault)>,
}

/// The server and its records.
#[derive(Clone)]
pub(crate) struct MockServices {
    records: Arc<Mutex<Records>>,
    unblocked: Arc<watch::Sender<bool>>,
    pub(crate) url: String,
}

impl MockServices {
    /// Starts the server with this many seats.
    pub(crate) async fn with_stock(stock: i64) -> Self {
        let listener = tokio::net::TcpListener::bind(("127.0.0.1", 0)).await.unwrap();
        let mock = Self {
            records: Arc::new(Mutex::new(Records { stock, ..Records::default() })),
            unblocked: Arc::new(watch::Sender::new(false)),
            url: format!("http://{}", listener.local_addr().unwrap()),
        };
        let router = Router::new()
            .route("/v1/holds/{id}", put(services::place_hold).delete(services::release_hold))
            .route("/v1/holds/{id}/confirm", post(services::confirm_hold))
            .route("/v1/holds/{id}/cancel", post(services::cancel_tickets))
            .route("/v1/payments/{id}", put(services::authorize).get(services::payment))
            .route("/v1/payments/{id}/capture", post(services::capture))
            .route("/v1/captures", post(services::capture_many))
            .route("/v1/payments/{id}/void", post(services::void))
            .route("/v1/payments/{id}/refunds", post(services::refund))
            .layer(middleware::from_fn_with_state(mock.clone(), intercept))
            .with_state(mock.clone());
        tokio::spawn(async move { axum::serve(listener, router).await });
        mock
    }

    /// Queues a fault for the next call of this kind.
    pub(crate) fn inject(&self, call: Call, fault: Fault) -> &Self {
        self.records().pending_faults.push((call, fault));
        self
    }

    /// Unblocks all current and future stuck calls.
    pub(crate) fn unblock(&self) {
        self.unblocked.send_replace(true);
    }

    /// Calls of this kind so far.
    pub(crate) fn calls(&self, call: Call) -> usize {
        self.records().recorded_calls.iter().filter(|recorded| recorded.call == call).count()
    }

    /// Waits until exactly one call of this kind has arrived.
    pub(crate) async fn wait_for_first_call(&self, call: Call) {
        let has_arrived = async || (self.calls(call) == 1).then_some(());
        eventually(DEADLINE, &format!("the first {call:?} call"), has_arrived).await;
    }

    pub(crate) fn recorded_calls(&self) -> Vec<RecordedCall> {
        self.records().recorded_calls.clone()
    }

    pub(crate) fn hold(&self, id: &str) -> Option<HoldState> {
        self.records().holds.get(id).map(|hold| hold.state)
    }

    pub(crate) fn payment(&self, id: &str) -> Option<PaymentState> {
        self.records().payments.get(id).map(|payment| payment.state)
    }

    pub(crate) fn has_valid_tickets(&self, id: &str) -> bool {
        self.hold(id) == Some(HoldState::Confirmed) && !self.records().cancelled_tickets.contains(id)
    }

    /// Whether seats or money are still reserved for the purchase.
    pub(crate) fn has_reservation(&self, id: &str) -> bool {
        self.hold(id) == Some(HoldState::Placed) || self.payment(id) == Some(PaymentState::Authorized)
    }

    /// Ends an authorization, as the payment gateway does when it expires.
    pub(crate) fn expire_payment(&self, id: &str) {
        self.records().payments.get_mut(id).expect("a payment").state = PaymentState::Voided;
    }

    /// Returns the purchase's captured amount minus its refunds, in cents.
    pub(crate) fn paid_minor(&self, id: &str) -> i64 {
        self.records()
            .payments
            .get(id)
            .map_or(0, |payment| payment.captures * payment.amount_minor - payment.refunded_minor)
    }

    /// Seats that became tickets.
    pub(crate) fn sold(&self) -> i64 {
        let records = self.records();
        let confirmed = records.holds.values().filter(|hold| hold.state == HoldState::Confirmed);
        confirmed.map(|hold| hold.quantity).sum()
    }

    /// The number of captures across all payments.
    pub(crate) fn captures(&self) -> i64 {
        self.records().payments.values().map(|payment| payment.captures).sum()
    }

    pub(crate) fn batch_capture_calls(&self) -> u128 {
        self.records().batch_capture_calls
    }

    /// Asserts that no hold or authorization is open, and that no payment was captured twice.
    pub(crate) fn assert_consistent(&self) {
        let records = self.records();
        assert!(records.holds.values().all(|hold| hold.state != HoldState::Placed), "{records:?}");
        assert!(
            records.payments.values().all(|payment| payment.state != PaymentState::Authorized),
            "{records:?}"
        );
        assert!(records.payments.values().all(|payment| payment.captures <= 1), "{records:?}");
    }

    /// Records a call, and takes the oldest fault that is queued for its kind.
    fn record_call(&self, call: Call, id: &str, headers: &HeaderMap) -> Option<Fault> {
        let mut records = self.records();
        records.recorded_calls.push(RecordedCall {
            call,
            id: id.to_owned(),
            strategy: header(headers, "lock-strategy"),
            payment_key: header(headers, "payment-key"),
            traceparent: header(headers, "traceparent"),
        });

        let index = records.pending_faults.iter().position(|(target, _)| *target == call)?;
        let (_, fault) = records.pending_faults.remove(index);
        Some(fault)
    }

    fn end_hold(&self, id: &str, state: HoldState) {
        if let Some(hold) = self.records().holds.get_mut(id) {
            hold.state = state;
        }
    }

    fn records(&self) -> MutexGuard<'_, Records> {
        self.records.lock()
    }
}

/// Middleware that records the call, and applies its scripted fault.
async fn intercept(State(mock): State<MockServices>, request: Request, next: middleware::Next) -> Response {
    let Some(call) = classify(&request) else { return next.run(request).await };
    // The path starts with `/v1/<collection>/<id>`. A call for many payments has no id.
    let id = request.uri().path().split('/').nth(3).unwrap_or_default().to_owned();
    let fault = mock.record_call(call, &id, request.headers());

    match fault {
        None => next.run(request).await,
        Some(Fault::LostReply) => {
            next.run(request).await;
            StatusCode::BAD_GATEWAY.into_response()
        }
        Some(Fault::LostRequest) => StatusCode::BAD_GATEWAY.into_response(),
        Some(Fault::UnknownOutcome) => {
            next.run(request).await;
            problem(503, "outcome-unknown", json!({}))
        }
        Some(Fault::GatewayRefuses) => problem(503, "payment-unknown", json!({ "gateway_refused": true })),
        Some(Fault::Busy) => busy(),
        Some(Fault::StaleToken) => problem(409, "stale-fencing-token", json!({})),
        Some(Fault::Misrouted) => problem(404, "not-found", json!({})),
        Some(Fault::InvalidRequest) => problem(400, "invalid-request", json!({})),
        Some(Fault::HoldExpires) => {
            mock.end_hold(&id, HoldState::Expired);
            next.run(request).await
        }
        Some(Fault::HoldCloses) => {
            mock.end_hold(&id, HoldState::Released);
            next.run(request).await
        }
        Some(Fault::HoldIsConfirmed) => {
            mock.end_hold(&id, HoldState::Confirmed);
            next.run(request).await
        }
        Some(Fault::PaymentExpires) => {
            mock.expire_payment(&id);
            next.run(request).await
        }
        Some(fault @ (Fault::Stuck | Fault::StuckThenBusy)) => {
            let mut unblocked = mock.unblocked.subscribe();
            let _ = unblocked.wait_for(|unblocked| *unblocked).await;
            if fault == Fault::Stuck { next.run(request).await } else { busy() }
        }
    }
}

/// Returns the kind of call, or `None` for a read, which no test scripts.
fn classify(request: &Request) -> Option<Call> {
    let path = request.uri().path();
    let last_segment = path.rsplit('/').next().unwrap();
    let call = match (request.method().as_str(), last_segment) {
        ("GET", _) => return None,
        ("POST", "confirm") => Call::ConfirmHold,
        ("POST", "cancel") => Call::CancelTickets,
        ("POST", "capture" | "captures") => Call::Capture,
        ("POST", "void") => Call::Void,
        ("POST", "refunds") => Call::Refund,
        ("DELETE", _) => Call::ReleaseHold,
        _ if path.starts_with("/v1/holds") => Call::PlaceHold,
        _ => Call::Authorize,
    };
    Some(call)
}

fn busy() -> Response {
    let mut response = problem(503, "lock-wait-timeout", json!({}));
    response.headers_mut().insert("retry-after", "1".parse().unwrap());
    response
}

/// Builds an error response. `members` is a JSON object with its further fields.
fn problem(status: u16, slug: &str, mut members: Value) -> Response {
    members["type"] = format!("/problems/{slug}").into();
    let content_type = [("content-type", "application/problem+json")];
    (StatusCode::from_u16(status).unwrap(), content_type, members.to_string()).into_response()
}

fn header(headers: &HeaderMap, name: &str) -> String {
    let value = headers.get(name).map(|value| value.to_str().unwrap());
    value.unwrap_or_default().to_owned()
}
