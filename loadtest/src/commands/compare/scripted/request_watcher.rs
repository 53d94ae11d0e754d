//! Intercepts a k6 script's requests to the shop, and their responses.
//!
//! A script need not know the comparison's settings, because missing headers are added to each purchase. A
//! conflicting header would invalidate the results, so it is recorded. Responses are recorded here, so
//! the verdict does not rely on the script's own checks.

use std::collections::{HashMap, VecDeque};
use std::hash::BuildHasher as _;
use std::sync::{Mutex, MutexGuard};
use std::time::Instant;

use buyers::{Burst, Evidence, Order, Plan, PurchaseResponse, Race, Record};
use goose_k6::{Hook, Request};
use reqwest::header::{HeaderMap, HeaderValue};
use reqwest::{Method, StatusCode, Url};
use serde::Deserialize;
use service_kit::extract;
use ticketing_types::checkout::BuyTickets;
use ticketing_types::{EventId, Line, PaymentKey, header, plural};

use super::events::EventTracker;

const EVENTS_PATH: &str = "/v1/events";
/// The status that k6 reports for a request without a response.
const NO_RESPONSE: u16 = 0;

/// The hook that the k6 runner calls around each request of the script's virtual users (VUs).
pub(super) struct RequestWatcher {
    shop: Url,
    /// The comparison's settings, which every purchase must carry.
    headers: Vec<(&'static str, HeaderValue)>,
    started_at: Instant,
    observations: Mutex<Observations>,
    events: EventTracker,
}

/// What the watcher has seen of the script's purchases.
#[derive(Default)]
pub(super) struct Observations {
    /// The purchases that have ended.
    burst: Burst,
    /// Each purchase's number, by a hash of its key and body. A retry has the same ones.
    numbers: HashMap<u64, u32>,
    /// The requests that await their response, by that hash.
    in_flight: HashMap<u64, VecDeque<Record>>,
    /// Purchases that were sent to an origin other than `BASE_URL`.
    purchases_elsewhere: u64,
    has_fresh_keys: bool,
    /// A header from the script that conflicts with the comparison's settings.
    pub(super) conflict: Option<String>,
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
            started_at: Instant::now(),
            observations: Mutex::default(),
            events: EventTracker::new(shop),
        })
    }

    pub(super) fn observations(&self) -> MutexGuard<'_, Observations> {
        self.observations.lock().expect("no VU panics while it holds the lock")
    }

    /// Takes the recorded purchases, and audits their events.
    pub(super) async fn evidence(&self, plan: &Plan) -> Evidence {
        let Observations { mut burst, in_flight, purchases_elsewhere, has_fresh_keys, .. } =
            std::mem::take(&mut *self.observations());
        in_flight.into_values().flatten().for_each(|without_response| burst.add(without_response));

        let mut evidence = Evidence::new(plan, Race::Scripted, burst);
        if has_fresh_keys {
            evidence.plan.payment_key = Some(PaymentKey::Fresh);
        }
        if purchases_elsewhere > 0 {
            let purchases = plural(purchases_elsewhere, "purchase");
            let gap =
                format!("{purchases} went to an address other than BASE_URL, and only that shop is audited");
            evidence.gaps.push(gap);
        }
        self.events.audit(&mut evidence).await;
        evidence
    }

    fn now_ms(&self) -> f64 {
        self.started_at.elapsed().as_secs_f64() * 1000.0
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
        // The shop rejects a body that cannot be parsed.
        let purchase = extract::parse::<BuyTickets>(&request.body).ok();
        let items = purchase.as_ref().map_or(&[][..], |purchase| purchase.items.lines());
        for Line { event_id, .. } in items {
            self.events.before_purchase(event_id.clone());
        }

        let mut seen = self.observations();
        seen.has_fresh_keys |= header_value(request, header::PAYMENT_KEY) == Some(PaymentKey::Fresh);
        let hash = seen.hash_of(request);
        let next_number = seen.numbers.len() as u32;
        let record = Record {
            group: "script",
            index: *seen.numbers.entry(hash).or_insert(next_number),
            attempt: 0,
            idempotency_key: String::new(),
            items: items.into(),
            sent_ms: self.now_ms(),
            latency_ms: 0.0,
            response: PurchaseResponse {
                charge_strategy: header_value(request, header::CHARGE_STRATEGY),
                ..PurchaseResponse::default()
            },
        };
        seen.in_flight.entry(hash).or_default().push_back(record);
    }

    fn reads_body(&self, request: &Request) -> bool {
        self.is_for_shop(request) && (is_post(request, Order::PATH) || is_post(request, EVENTS_PATH))
    }

    fn after(&self, request: &Request, status: u16, headers: &HeaderMap, body: &[u8]) {
        if is_post(request, Order::PATH) {
            let response = if status == NO_RESPONSE {
                PurchaseResponse::default()
            } else {
                let replayed = headers.get(header::IDEMPOTENT_REPLAYED).is_some_and(|value| value == "true");
                PurchaseResponse::parse(status, replayed, None, body)
            };
            for ticket in &response.tickets {
                self.events.after_sale(ticket.event_id.clone());
            }
            self.observations().finish(request, response, self.now_ms());
        } else if status == StatusCode::CREATED
            && let Ok(CreatedEvent { id }) = serde_json::from_slice(body)
        {
            self.events.after_creation(id);
        }
    }
}

impl Observations {
    fn hash_of(&self, purchase: &Request) -> u64 {
        let body = serde_json::from_slice::<serde_json::Value>(&purchase.body).ok();
        self.numbers.hasher().hash_one((purchase.headers.get(header::IDEMPOTENCY_KEY), body))
    }

    /// Gives the oldest unanswered request of this purchase its response.
    fn finish(&mut self, purchase: &Request, mut response: PurchaseResponse, now_ms: f64) {
        let hash = self.hash_of(purchase);
        let Some(requests) = self.in_flight.get_mut(&hash) else { return };
        let Some(record) = requests.pop_front() else { return };
        if requests.is_empty() {
            self.in_flight.remove(&hash);
        }
        // Without a sale, only the request says which charge strategy may have been used.
        response.charge_strategy = response.charge_strategy.or(record.response.charge_strategy);
        self.burst.add_briefly(Record { latency_ms: now_ms - record.sent_ms, response, ..record });
    }
}

fn header_value<T: std::str::FromStr>(request: &Request, name: &str) -> Option<T> {
    request.headers.get(name)?.to_str().ok()?.parse().ok()
}

fn is_post(request: &Request, path: &str) -> bool {
    request.method == Method::POST && request.url.path().trim_end_matches('/').ends_with(path)
}
