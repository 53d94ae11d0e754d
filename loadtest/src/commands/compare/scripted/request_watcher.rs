//! Intercepts a k6 script's requests to the shop, and their responses.
//!
//! A script need not know the comparison's settings, because missing headers are added to each purchase. A
//! conflicting header would invalidate the results, so it is recorded. Nothing here depends on what the
//! script does with a response.

use std::collections::BTreeSet;
use std::sync::{Mutex, MutexGuard};

use buyers::{Answer, Order, Plan};
use goose_k6::{Hook, Request};
use reqwest::header::HeaderValue;
use reqwest::{Method, Url};
use serde::Deserialize;
use service_kit::extract;
use ticketing_types::{ChargeStrategy, EventId, PaymentKey, header};

use super::events::Events;
use super::responses::ResponseTally;

const EVENTS: &str = "/v1/events";

pub(super) struct RequestWatcher {
    shop: Url,
    headers: Vec<(&'static str, HeaderValue)>,
    seen: Mutex<Observations>,
    pub(super) events: Events,
}

#[derive(Default)]
pub(super) struct Observations {
    pub(super) responses: ResponseTally,
    /// Purchases that were sent to an origin other than `BASE_URL`.
    pub(super) elsewhere: u64,
    /// Whether any purchase used a setting that does not guarantee a single charge.
    pub(super) allows_double_charge: bool,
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
struct Created {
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
        Ok(Self { shop: shop.base().parse()?, headers, seen: Mutex::default(), events: Events::new(shop) })
    }

    pub(super) fn seen(&self) -> MutexGuard<'_, Observations> {
        self.seen.lock().expect("no VU panics while it holds the lock")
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
            self.seen().elsewhere += 1;
            return;
        }
        for (name, wanted) in &self.headers {
            let sent = request.headers.entry(*name).or_insert(wanted.clone());
            if !sent.as_bytes().eq_ignore_ascii_case(wanted.as_bytes()) {
                self.seen().conflict = Some(format!("{name}: {sent:?} instead of {wanted:?}"));
            }
        }
        let sent = |name| request.headers.get(name).and_then(|value| value.to_str().ok()).unwrap_or_default();
        let has_fresh_key =
            sent(header::PAYMENT_KEY).parse().is_ok_and(|key: PaymentKey| key == PaymentKey::Fresh);
        let may_charge_twice = sent(header::CHARGE_STRATEGY)
            .parse()
            .is_ok_and(|money: ChargeStrategy| !money.never_charges_twice());
        if has_fresh_key || may_charge_twice {
            self.seen().allows_double_charge = true;
        }
        let events = events_of(request);
        for event in &events {
            self.events.before_purchase(event.clone());
        }
        self.seen().responses.send(events);
    }

    fn after(&self, _request: &Request, _status: u16) {}

    fn reads_body(&self, request: &Request) -> bool {
        self.is_for_shop(request) && (is_post(request, Order::PATH) || is_post(request, EVENTS))
    }

    fn after_body(&self, request: &Request, status: u16, body: &[u8]) {
        if is_post(request, Order::PATH) {
            let answer =
                if status == 0 { Answer::default() } else { Answer::parse(status, false, None, body) };
            for ticket in &answer.tickets {
                self.events.after_sale(ticket.event_id.clone());
            }
            let purchase = (request.headers.get(header::IDEMPOTENCY_KEY), &request.body);
            self.seen().responses.receive(purchase, &events_of(request), &answer);
        } else if let (201, Ok(Created { id })) = (status, serde_json::from_slice(body)) {
            self.events.after_creation(id);
        }
    }
}

fn events_of(purchase: &Request) -> BTreeSet<EventId> {
    let items = extract::parse(&purchase.body).map_or_else(|_| Vec::new(), |cart: Cart| cart.items);
    items.iter().filter_map(|item| EventId::deserialize(&item["event_id"]).ok()).collect()
}

fn is_post(request: &Request, path: &str) -> bool {
    request.method == Method::POST && request.url.path().trim_end_matches('/').ends_with(path)
}
