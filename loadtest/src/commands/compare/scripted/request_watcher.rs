//! Intercepts a k6 script's requests to the shop, and their responses.
//!
//! A script need not know the comparison's settings, because missing headers are added to each purchase. A
//! conflicting header would invalidate the results, so it is recorded. Responses are counted here, so
//! the verdict does not rely on the script's own checks.

use std::collections::BTreeSet;
use std::sync::{Mutex, MutexGuard};

use buyers::{Order, Plan, PurchaseResponse};
use goose_k6::{Hook, Request};
use reqwest::header::HeaderValue;
use reqwest::{Method, StatusCode, Url};
use serde::Deserialize;
use service_kit::extract;
use ticketing_types::{ChargeStrategy, EventId, PaymentKey, header};

use super::events::EventTracker;
use super::responses::ResponseTally;

const EVENTS_PATH: &str = "/v1/events";
/// The status that k6 reports for a request without a response.
const NO_RESPONSE: u16 = 0;

/// The hook that the k6 runner calls around each request of the script's virtual users (VUs).
pub(super) struct RequestWatcher {
    shop: Url,
    /// The comparison's settings, which every purchase must carry.
    headers: Vec<(&'static str, HeaderValue)>,
    observations: Mutex<Observations>,
    pub(super) events: EventTracker,
}

/// What the watcher has seen of the script's purchases.
#[derive(Default)]
pub(super) struct Observations {
    pub(super) responses: ResponseTally,
    /// Purchases that were sent to an origin other than `BASE_URL`.
    pub(super) purchases_elsewhere: u64,
    /// Whether any purchase used a setting that does not guarantee a single charge.
    pub(super) allows_double_charge: bool,
    /// Whether any purchase was for several events.
    pub(super) has_multi_event_cart: bool,
    /// A header from the script that conflicts with the comparison's settings.
    pub(super) conflict: Option<String>,
}

/// A purchase body, parsed loosely so that its event ids are readable even if other fields are invalid.
#[derive(Deserialize)]
struct Cart {
    items: Vec<serde_json::Value>,
}

/// The response to `POST /v1/events`. The shop chooses the id if the request has none.
#[derive(Deserialize)]
struct CreatedEvent {
    id: EventId,
}

impl RequestWatcher {
    pub(super) fn new(shop: &buyers::Shop, plan: &Plan) -> anyhow::Result<Self> {
        let settings = [
            (header::LOCK_STRATEGY, Some(plan.strategy.to_string())),
            (header::CHARGE_STRATEGY, plan.charge_strategy.map(|strategy| strategy.to_string())),
            (header::PAYMENT_KEY, plan.payment_key.map(|key| key.to_string())),
            (header::FAULT, plan.fault.as_ref().map(ToString::to_string)),
        ];
        let mut headers = Vec::new();
        for (name, value) in settings {
            if let Some(value) = value {
                headers.push((name, value.parse()?));
            }
        }
        Ok(Self {
            shop: shop.base().parse()?,
            headers,
            observations: Mutex::default(),
            events: EventTracker::new(shop),
        })
    }

    pub(super) fn observations(&self) -> MutexGuard<'_, Observations> {
        self.observations.lock().expect("no VU panics while it holds the lock")
    }

    fn is_for_shop(&self, request: &Request) -> bool {
        request.url.origin() == self.shop.origin()
    }
}

impl Hook for RequestWatcher {
    fn before(&self, request: &mut Request) {
        if !is_post(request, Order::PATH) {
            return;
        }
        if !self.is_for_shop(request) {
            self.observations().purchases_elsewhere += 1;
            return;
        }

        for (name, expected) in &self.headers {
            let sent = request.headers.entry(*name).or_insert(expected.clone());
            if !sent.as_bytes().eq_ignore_ascii_case(expected.as_bytes()) {
                self.observations().conflict = Some(format!("{name}: {sent:?} instead of {expected:?}"));
            }
        }
        if allows_double_charge(request) {
            self.observations().allows_double_charge = true;
        }

        let events = event_ids(request);
        for event in &events {
            self.events.before_purchase(event.clone());
        }
        self.observations().has_multi_event_cart |= events.len() > 1;
        self.observations().responses.record_request(events);
    }

    fn after(&self, _request: &Request, _status: u16) {}

    fn reads_body(&self, request: &Request) -> bool {
        self.is_for_shop(request) && (is_post(request, Order::PATH) || is_post(request, EVENTS_PATH))
    }

    fn after_body(&self, request: &Request, status: u16, body: &[u8]) {
        if is_post(request, Order::PATH) {
            let answer = if status == NO_RESPONSE {
                PurchaseResponse::default()
            } else {
                PurchaseResponse::parse(status, false, None, body)
            };
            for ticket in &answer.tickets {
                self.events.after_sale(ticket.event_id.clone());
            }
            // A retry has the same key and body, so these identify the purchase.
            let purchase = (request.headers.get(header::IDEMPOTENCY_KEY), &request.body);
            self.observations().responses.record_response(purchase, &event_ids(request), &answer);
        } else if status == StatusCode::CREATED
            && let Ok(CreatedEvent { id }) = serde_json::from_slice(body)
        {
            self.events.after_creation(id);
        }
    }
}

/// Whether a purchase asks for fresh payment keys or an unsafe charge strategy.
fn allows_double_charge(purchase: &Request) -> bool {
    let header_value =
        |name| purchase.headers.get(name).and_then(|value| value.to_str().ok()).unwrap_or_default();
    let payment_key = header_value(header::PAYMENT_KEY).parse::<PaymentKey>();
    let charge_strategy = header_value(header::CHARGE_STRATEGY).parse::<ChargeStrategy>();
    matches!(payment_key, Ok(PaymentKey::Fresh))
        || charge_strategy.is_ok_and(|strategy| !strategy.never_charges_twice())
}

/// Returns the events in a purchase's cart, as far as they can be parsed.
fn event_ids(purchase: &Request) -> BTreeSet<EventId> {
    let Ok(Cart { items }) = extract::parse(&purchase.body) else { return BTreeSet::new() };
    items.iter().filter_map(|item| EventId::deserialize(&item["event_id"]).ok()).collect()
}

fn is_post(request: &Request, path: &str) -> bool {
    request.method == Method::POST && request.url.path().trim_end_matches('/').ends_with(path)
}
