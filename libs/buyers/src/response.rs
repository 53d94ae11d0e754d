//! [`PurchaseResponse`]: the response to a purchase request, or its transport error. [`Record`] adds buyer
//! and timing.
//!
//! The shop's JSON error responses are called *problems*, and a *slug* such as `sold-out` names their kind.
//! Reports count responses by label: `201`, `201 replayed`, `409 sold-out`, `503 lock-wait-timeout`,
//! `timeout`. Without a response, only the audit of the shop's databases can tell what happened.

use std::sync::Arc;
use std::time::Duration;

use kit_text::file::KIB;
use reqwest::StatusCode;
use reqwest::header::HeaderMap;
use serde::Deserialize;
use service_kit::response_body::{self, BodyError, TooLarge};
use ticketing_types::checkout::{PurchaseStatus, PurchaseTimings};
use ticketing_types::inventory::Ticket;
use ticketing_types::{ChargeStrategy, Line, ProblemKind, PurchaseId, header};

use crate::Order;

/// The pause before a retry if `Retry-After` is missing or 0.
const RETRY_PAUSE_MIN: Duration = Duration::from_millis(100);

/// The parsed response to one purchase request, or its transport error.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct PurchaseResponse {
    /// The HTTP status, or `None` if there was no response.
    pub status: Option<u16>,
    /// The problem slug, or for a transport error `timeout`, `connection-refused`, `connection-lost` or
    /// `response-too-large`.
    pub slug: Option<String>,
    /// The `detail` field of a problem response.
    pub detail: Option<String>,
    /// The id of the purchase.
    pub purchase_id: Option<PurchaseId>,
    /// The status of the purchase.
    pub purchase_status: Option<PurchaseStatus>,
    /// The tickets that the buyer received.
    pub tickets: Vec<Ticket>,
    /// The protection against double charges that the shop reports having used.
    pub charge_strategy: Option<ChargeStrategy>,
    /// How long the parts of the purchase took.
    pub timings: Option<PurchaseTimings>,
    /// `Idempotent-Replayed: true`: this is the stored response to an earlier request.
    pub replayed: bool,
    /// `Retry-After`, in seconds.
    pub retry_after_s: Option<u64>,
}

/// The fields of a purchase or a problem.
#[derive(Deserialize)]
struct Body {
    /// A problem's type, which ends with its slug: `/problems/sold-out`.
    #[serde(rename = "type")]
    problem_type: Option<String>,
    detail: Option<String>,
    /// The id of a purchase.
    id: Option<PurchaseId>,
    /// The purchase that a problem refers to.
    purchase_id: Option<PurchaseId>,
    /// Untyped, because a problem has its numeric HTTP status under the same key.
    #[serde(rename = "status")]
    purchase_status: Option<serde_json::Value>,
    #[serde(default)]
    tickets: Vec<Ticket>,
    charge_strategy: Option<ChargeStrategy>,
    timings: Option<PurchaseTimings>,
}

impl PurchaseResponse {
    /// The limit for a body, in bytes. It is low because thousands of buyers read at once. A purchase needs
    /// a few KiB.
    pub const LEN_MAX: usize = 256 * KIB;
    /// The slug of a longer response.
    pub const TOO_LARGE: &'static str = "response-too-large";

    /// Reads and parses a response, or classifies the transport error.
    pub async fn read(result: Result<reqwest::Response, reqwest::Error>) -> Self {
        let response = match result {
            Ok(response) => response,
            Err(error) => return Self::from_transport_error(&error),
        };

        let (status, headers) = (response.status(), response.headers().clone());
        match response_body::read(response, Self::LEN_MAX).await {
            Ok(body) => Self::from_parts(status, &headers, &body),
            Err(BodyError::Transport(error)) => Self::from_transport_error(&error),
            // Without a status, it counts as an unknown outcome.
            Err(BodyError::TooLarge(_)) => Self { slug: Some(Self::TOO_LARGE.to_owned()), ..Self::default() },
        }
    }

    /// Parses a response that has been read.
    pub fn from_parts(status: StatusCode, headers: &HeaderMap, body: &[u8]) -> Self {
        let header_text = |name| headers.get(name).and_then(|value| value.to_str().ok());
        let replayed = header_text(header::IDEMPOTENT_REPLAYED) == Some("true");
        let retry_after_s = header_text("retry-after").and_then(|value| value.trim().parse().ok());
        Self::parse(status.as_u16(), replayed, retry_after_s, body)
    }

    /// Parses a response body. If it is neither a purchase nor a problem, the body's fields stay empty.
    pub fn parse(status: u16, replayed: bool, retry_after_s: Option<u64>, body: &[u8]) -> Self {
        let mut response = Self { status: Some(status), replayed, retry_after_s, ..Self::default() };
        let Ok(body) = serde_json::from_slice::<Body>(body) else { return response };

        let slug = body.problem_type.as_deref().and_then(|path| path.rsplit('/').next());
        response.slug = slug.map(str::to_owned);
        response.detail = body.detail;
        response.purchase_id = body.id.or(body.purchase_id);
        response.purchase_status =
            body.purchase_status.and_then(|status| serde_json::from_value(status).ok());
        response.tickets = body.tickets;
        response.charge_strategy = body.charge_strategy;
        response.timings = body.timings;
        response
    }

    fn from_transport_error(error: &reqwest::Error) -> Self {
        let slug = if error.is_timeout() {
            "timeout"
        } else if error.is_connect() {
            "connection-refused"
        } else {
            "connection-lost"
        };
        Self { slug: Some(slug.to_owned()), ..Self::default() }
    }

    /// Returns the error of a response that was longer than [`Self::LEN_MAX`].
    pub fn too_large(&self) -> Option<TooLarge> {
        (self.slug.as_deref() == Some(Self::TOO_LARGE)).then_some(TooLarge(Self::LEN_MAX))
    }

    /// Returns the label for reports.
    pub fn label(&self) -> String {
        let replayed = if self.replayed { " replayed" } else { "" };
        match (self.status, self.slug.as_deref()) {
            (Some(status), Some(slug)) => format!("{status} {slug}{replayed}"),
            (Some(status), None) => format!("{status}{replayed}"),
            (None, slug) => slug.unwrap_or("no-answer").to_owned(),
        }
    }

    /// Whether the purchase succeeded (201).
    pub fn is_completed(&self) -> bool {
        self.status == Some(201)
    }

    /// Whether the purchase was rejected because too few seats are left.
    pub fn is_sold_out(&self) -> bool {
        self.problem_kind() == Some(ProblemKind::SoldOut)
    }

    /// Returns the pause before the same request is sent again, or `None` if the response is not retryable or
    /// the retry budget is used up.
    ///
    /// The pause honours `Retry-After`, but is capped at `budget_left`, which allows one last attempt.
    pub fn retry_pause_within(&self, budget_left: Duration) -> Option<Duration> {
        // The only 409 that is not final is `purchase-in-progress`.
        let is_retryable = !self.is_final() && matches!(self.status, None | Some(202 | 409 | 429 | 500..));
        // A response that was too large would only be replayed.
        if !is_retryable || self.too_large().is_some() || budget_left.is_zero() {
            return None;
        }
        let pause = Duration::from_secs(self.retry_after_s.unwrap_or(0)).max(RETRY_PAUSE_MIN);
        Some(pause.min(budget_left))
    }

    /// Returns the kind of a problem response. A transport error has none.
    pub fn problem_kind(&self) -> Option<ProblemKind> {
        ProblemKind::from_slug(self.slug.as_deref()?)
    }

    /// Whether the outcome is final, so that a retry would get the same response.
    pub fn is_final(&self) -> bool {
        match self.status {
            // A sale, a declined payment or an unprocessable request.
            Some(201 | 402 | 422) => true,
            Some(409) => self.problem_kind() != Some(ProblemKind::PurchaseInProgress),
            _ => false,
        }
    }

    /// Whether the shop may give this response under contention (invariant I9): a sale, a rejection, or 202
    /// or 503 with `Retry-After`.
    pub fn is_allowed(&self) -> bool {
        match self.status {
            Some(201 | 402 | 409 | 422) => true,
            Some(202 | 503) => self.retry_after_s.is_some(),
            _ => false,
        }
    }

    /// Whether the request got no response, because of a timeout, a connection error or the size limit.
    pub fn is_silent(&self) -> bool {
        self.status.is_none()
    }
}

/// One request of one buyer.
#[derive(Debug, Clone, PartialEq)]
pub struct Record {
    /// The part of the round that sent it: see [`Order::group`].
    pub group: &'static str,
    /// The buyer's index within the group.
    pub index: u32,
    /// Which of the buyer's requests this is, from 0.
    pub attempt: u32,
    /// The purchase's idempotency key.
    pub idempotency_key: String,
    /// The tickets that the buyer wants.
    pub items: Arc<[Line]>,
    /// When it was sent, in milliseconds after the first request.
    pub sent_ms: f64,
    /// The response time, in milliseconds.
    pub latency_ms: f64,
    /// The response, or the transport error.
    pub response: PurchaseResponse,
}

impl Record {
    /// Creates the record of a request. `sent` is the time after the first request.
    pub fn new(
        order: &Order,
        attempt: u32,
        sent: Duration,
        latency: Duration,
        response: PurchaseResponse,
    ) -> Self {
        Self {
            group: order.group,
            index: order.index,
            attempt,
            idempotency_key: order.idempotency_key.clone(),
            items: order.items.lines().into(),
            sent_ms: sent.as_secs_f64() * 1000.0,
            latency_ms: latency.as_secs_f64() * 1000.0,
            response,
        }
    }

    /// Returns when the response arrived, in milliseconds after the first request.
    pub fn responded_ms(&self) -> f64 {
        self.sent_ms + self.latency_ms
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn problem(status: u16, slug: &str, retry_after_s: Option<u64>) -> PurchaseResponse {
        let body = format!(r#"{{"type":"/problems/{slug}","title":"t","status":{status},"detail":"why"}}"#);
        PurchaseResponse::parse(status, false, retry_after_s, body.as_bytes())
    }

    #[test]
    fn a_sale_has_tickets_and_timings() {
        let body = br#"{"id":"p-1","status":"completed","buyer":"a","items":[{"event_id":"e","quantity":1}],
            "tickets":[{"id":"t-1","event_id":"e"}],"amount":{"amount_minor":1,"currency":"EUR"},
            "timings":{"total_ms":9.0,"lock_wait_ms":4.5,"section_ms":1.0,"payment_ms":2.0}}"#;

        let response = PurchaseResponse::parse(201, true, None, body);

        assert_eq!(response.label(), "201 replayed");
        assert_eq!(response.purchase_id.as_ref().map(PurchaseId::as_str), Some("p-1"));
        assert_eq!(response.purchase_status, Some(PurchaseStatus::Completed));
        assert_eq!(response.tickets.len(), 1);
        assert_eq!(response.timings.map(|timings| timings.lock_wait_ms), Some(4.5));
    }

    #[test]
    fn a_problem_is_counted_under_its_status_and_slug() {
        assert_eq!(problem(409, "sold-out", None).label(), "409 sold-out");
        assert_eq!(problem(503, "lock-wait-timeout", Some(1)).label(), "503 lock-wait-timeout");
        assert_eq!(PurchaseResponse::parse(502, false, None, b"<html>").label(), "502");
    }

    #[test]
    fn contention_may_respond_with_503_only_with_retry_after() {
        assert!(problem(503, "lock-wait-timeout", Some(1)).is_allowed());
        assert!(!problem(503, "lock-wait-timeout", None).is_allowed());
        assert!(!problem(500, "internal", Some(1)).is_allowed());
        assert!(problem(402, "payment-declined", None).is_allowed());
    }

    #[test]
    fn a_buyer_honours_retry_after_within_the_budget_unless_she_races_on_purpose() {
        let seconds = Duration::from_secs;
        let overloaded = problem(503, "overloaded", Some(25));
        assert_eq!(overloaded.retry_pause_within(seconds(60)), Some(seconds(25)));
        assert_eq!(overloaded.retry_pause_within(seconds(10)), Some(seconds(10)));
        assert_eq!(overloaded.retry_pause_within(Duration::ZERO), None);

        assert_eq!(PurchaseResponse::default().retry_pause_within(seconds(60)), Some(RETRY_PAUSE_MIN));
        assert_eq!(problem(409, "sold-out", Some(25)).retry_pause_within(seconds(60)), None);
    }

    #[test]
    fn a_purchase_in_progress_is_not_final() {
        assert!(!problem(409, "purchase-in-progress", Some(1)).is_final());
        assert!(problem(409, "sold-out", None).is_final());
        assert!(!problem(503, "lock-wait-timeout", Some(1)).is_final());
        assert!(!PurchaseResponse::default().is_final());
    }

    #[tokio::test]
    async fn an_oversized_response_is_an_unknown_outcome_and_is_not_retried() {
        let request = service_kit::client::http_client().post(testkit::oversized_server(201).await);
        let response = PurchaseResponse::read(request.send().await).await;
        assert_eq!(response.label(), "response-too-large");
        assert!(response.is_silent() && !response.is_final());
        assert_eq!(response.retry_pause_within(Duration::MAX), None);
    }

    #[tokio::test]
    async fn a_refused_connection_is_not_a_timeout() {
        let client = service_kit::client::http_client();
        // Port 1 on loopback: nothing listens there.
        let response = PurchaseResponse::read(client.get("http://127.0.0.1:1/").send().await).await;
        assert_eq!(response.label(), "connection-refused");
        assert!(response.is_silent());
    }
}
