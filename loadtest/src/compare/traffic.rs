//! Watches what a k6 script sends to the shop.
//!
//! A script need not know the settings of a comparison: each purchase gets the headers that it lacks. A script that sets
//! another value would make the table untrue, so that is noted.

use std::collections::BTreeSet;
use std::sync::{Mutex, MutexGuard};

use buyers::{Order, Plan};
use goose_k6::{Hook, Request};
use reqwest::header::HeaderValue;
use reqwest::{Method, Url};
use ticketing_types::inventory::CreateEvent;
use ticketing_types::{ChargeStrategy, EventId, PaymentKey, header};

pub(super) struct Traffic {
    shop: Url,
    headers: Vec<(&'static str, HeaderValue)>,
    seen: Mutex<Seen>,
}

#[derive(Default)]
pub(super) struct Seen {
    pub(super) new_events: BTreeSet<EventId>,
    /// Purchases that got a ticket or a refusal, or that continue in the background.
    pub(super) served: u64,
    /// Purchases without a response.
    pub(super) unanswered: u64,
    /// Whether a purchase has asked for a setting that does not promise a single charge.
    pub(super) risks_money: bool,
    /// A header that the script has set against the comparison.
    pub(super) conflict: Option<String>,
}

impl Traffic {
    pub(super) fn new(shop: &str, plan: &Plan) -> anyhow::Result<Self> {
        let settings = [
            (header::LOCK_STRATEGY, Some(plan.strategy.to_string())),
            (header::CHARGE_STRATEGY, plan.charge_strategy.map(|strategy| strategy.to_string())),
            (header::PAYMENT_KEY, plan.payment_key.map(|key| key.to_string())),
            (header::FAULT, plan.fault.as_ref().map(ToString::to_string)),
        ];
        let headers =
            settings.into_iter().filter_map(|(name, value)| Some(value?.parse().map(|value| (name, value))));
        Ok(Self { shop: shop.parse()?, headers: headers.collect::<Result<_, _>>()?, seen: Mutex::default() })
    }

    pub(super) fn seen(&self) -> MutexGuard<'_, Seen> {
        self.seen.lock().expect("no VU panics while it holds the lock")
    }

    fn is_post(&self, request: &Request, path: &str) -> bool {
        request.method == Method::POST
            && request.url.path().ends_with(path)
            && request.url.origin() == self.shop.origin()
    }
}

impl Hook for Traffic {
    fn before(&self, request: &mut Request) {
        if !self.is_post(request, Order::PATH) {
            return;
        }
        for (name, wanted) in &self.headers {
            let sent = request.headers.entry(*name).or_insert(wanted.clone());
            if !sent.as_bytes().eq_ignore_ascii_case(wanted.as_bytes()) {
                self.seen().conflict = Some(format!("{name}: {sent:?} instead of {wanted:?}"));
            }
        }
        let sent = |name| request.headers.get(name).and_then(|value| value.to_str().ok()).unwrap_or_default();
        self.seen().risks_money |=
            sent(header::PAYMENT_KEY).parse().is_ok_and(|key: PaymentKey| key == PaymentKey::Fresh)
                || sent(header::CHARGE_STRATEGY).parse().is_ok_and(|money: ChargeStrategy| !money.promises());
    }

    fn after(&self, request: &Request, status: u16) {
        if self.is_post(request, Order::PATH) {
            let mut seen = self.seen();
            seen.served += u64::from(matches!(status, 200..=202 | 402 | 409));
            seen.unanswered += u64::from(status == 0);
        } else if status == 201 && self.is_post(request, "/v1/events") {
            // From the request, because the script may discard the bodies of responses.
            self.seen()
                .new_events
                .extend(serde_json::from_slice(&request.body).map(|event: CreateEvent| event.id));
        }
    }
}
