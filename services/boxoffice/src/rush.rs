//! [`Rush`]: keeps a flood of buyers away from checkout, whose queues are full (decision 0034).
//!
//! Checkout decides which buyers wait. But each refusal takes its time, and with thousands in a second it
//! would hardly finish a purchase. So when checkout says that a queue is full, the front door repeats this
//! answer to the newcomers of that queue for a moment. A retry is still passed on, because checkout may have
//! its stored answer.

use std::collections::HashMap;
use std::hash::{BuildHasher as _, RandomState};
use std::time::Duration;

use axum::http::HeaderMap;
use parking_lot::Mutex;
use prometheus_client::metrics::counter::Counter;
use service_kit::{Metrics, Problem};
use ticketing_types::checkout::BuyTickets;
use ticketing_types::header::{BREAKPOINTS, CHARGE_STRATEGY, LOCK_STRATEGY};
use ticketing_types::{IdempotencyKey, ProblemKind};
use tokio::sync::{Semaphore, SemaphorePermit};
use tokio::time::{Instant, sleep};
use tokio_util::sync::CancellationToken;

/// Open purchases. A service accepts 4,096 requests at once, so 512 remain for the page, the audit and
/// cancellations, however many instances of checkout let their buyers wait.
const PURCHASES_MAX: usize = 3584;
/// How long checkout's answer is repeated. A full queue needs longer than this to run empty.
const REPEATED_FOR: Duration = Duration::from_millis(250);
/// At least so many of the last keys are remembered, and at most twice as many.
const KEYS_REMEMBERED: usize = 100_000;
const REPORT_EVERY: Duration = Duration::from_secs(5);

pub(crate) struct Rush {
    open: Semaphore,
    /// Checkout's answer for each full queue, and until when it is repeated.
    full_queues: Mutex<HashMap<u64, (Problem, Instant)>>,
    passed_on: Mutex<Keys>,
    hasher: RandomState,
    refused: Counter,
}

/// A purchase that was passed on to checkout, as the hashes of its queue and its key.
#[derive(Debug)]
pub(crate) struct PassedOn {
    queue: u64,
    key: u64,
}

impl Rush {
    pub(crate) fn new() -> Self {
        Self {
            open: Semaphore::new(PURCHASES_MAX),
            full_queues: Mutex::default(),
            passed_on: Mutex::default(),
            hasher: RandomState::new(),
            refused: Counter::default(),
        }
    }

    /// Counts a purchase as open until the result is dropped.
    pub(crate) fn open(&self) -> Result<SemaphorePermit<'_>, Problem> {
        self.open.try_acquire().map_err(|_| {
            self.refused.inc();
            ProblemKind::Overloaded.problem().retry_after(Duration::from_secs(1)).detail(
                "too many purchases are open, so this one was not executed; send it again with the same key",
            )
        })
    }

    /// Refuses a new purchase if checkout has just said that its queue is full.
    pub(crate) fn admit(
        &self,
        order: &BuyTickets,
        key: &IdempotencyKey,
        headers: &HeaderMap,
    ) -> Result<PassedOn, Problem> {
        // Requests that agree in all of this get the same queue of checkout.
        let terms = [LOCK_STRATEGY, CHARGE_STRATEGY, BREAKPOINTS].map(|name| headers.get(name));
        let queue = self.hasher.hash_one((&order.items.lines()[0].event_id, terms));
        let key = self.hasher.hash_one((order.buyer.as_str(), key.as_str()));
        let mut passed_on = self.passed_on.lock();
        if !passed_on.contains(key)
            && let Some((refusal, until)) = self.full_queues.lock().get(&queue)
            && Instant::now() < *until
        {
            self.refused.inc();
            return Err(refusal.clone());
        }
        passed_on.insert(key);
        Ok(PassedOn { queue, key })
    }

    /// Learns from a 503 of checkout.
    pub(crate) fn learn(&self, purchase: &PassedOn, refusal: Problem) {
        if refusal.member("queue_full") != Some(true) {
            return;
        }
        self.passed_on.lock().remove_one(purchase.key);
        let now = Instant::now();
        let mut full_queues = self.full_queues.lock();
        full_queues.retain(|_, (_, until)| now < *until);
        full_queues.insert(purchase.queue, (refusal, now + REPEATED_FOR));
    }

    pub(crate) fn register(&self, metrics: &Metrics) {
        let help = "Purchases that were refused because too many buyers were waiting";
        metrics.register(|registry| registry.register("buyers_refused", help, self.refused.clone()));
    }

    /// Logs one line every few seconds while buyers are refused.
    pub(crate) async fn report(&self, shutdown: &CancellationToken) {
        let mut reported = 0;
        while shutdown.run_until_cancelled(sleep(REPORT_EVERY)).await.is_some() {
            let refused = self.refused.get() - reported;
            reported += refused;
            if refused > 0 {
                tracing::warn!(refused, "the queues are full, so the front door has told buyers to retry");
            }
        }
    }
}

/// The hashes of the last keys, each with the number of its requests that checkout has not refused.
/// When `newer` is full, it replaces `older`.
#[derive(Default)]
struct Keys {
    newer: HashMap<u64, usize>,
    older: HashMap<u64, usize>,
}

impl Keys {
    fn contains(&self, key: u64) -> bool {
        self.newer.contains_key(&key) || self.older.contains_key(&key)
    }

    fn insert(&mut self, key: u64) {
        if self.newer.len() >= KEYS_REMEMBERED {
            self.older = std::mem::take(&mut self.newer);
        }
        *self.newer.entry(key).or_default() += 1;
    }

    /// If all requests with a key were refused, its next one is a newcomer again.
    fn remove_one(&mut self, key: u64) {
        // The refused request may be counted in `older`, and the one in `newer` may have bought.
        if !self.older.contains_key(&key)
            && let Some(requests @ 2..) = self.newer.remove(&key)
        {
            self.newer.insert(key, requests - 1);
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn admit(
        rush: &Rush,
        buyer: &str,
        event: &str,
        header: Option<&'static str>,
    ) -> Result<PassedOn, Problem> {
        let items = json!([{ "event_id": event, "quantity": 1 }]);
        let order = serde_json::from_value(json!({ "buyer": buyer, "card": "card_ok", "items": items }));
        let mut headers = HeaderMap::new();
        if let Some(name) = header {
            headers.insert(name, "other".parse().unwrap());
        }
        rush.admit(&order.unwrap(), &IdempotencyKey::parse("k").unwrap(), &headers)
    }

    fn overloaded() -> Problem {
        Problem::busy("overloaded", Duration::from_secs(7))
    }

    #[tokio::test(start_paused = true)]
    async fn only_the_newcomers_of_a_full_queue_are_refused_and_only_for_a_moment() {
        let rush = Rush::new();
        admit(&rush, "early", "gala", None).unwrap();
        let full = overloaded().with("queue_full", true);
        rush.learn(&admit(&rush, "refused", "gala", None).unwrap(), full.clone());

        assert_eq!(admit(&rush, "late", "gala", None).unwrap_err(), full);
        assert_eq!(admit(&rush, "refused", "gala", None).unwrap_err(), full);
        assert_eq!(rush.refused.get(), 2);
        admit(&rush, "early", "gala", None).expect("a retry");
        admit(&rush, "other", "opera", None).expect("another event");
        for header in [LOCK_STRATEGY, CHARGE_STRATEGY, BREAKPOINTS] {
            admit(&rush, header, "gala", Some(header)).expect(header);
        }
        tokio::time::advance(REPEATED_FOR).await;
        admit(&rush, "late", "gala", None).expect("checkout decides again");
    }

    #[tokio::test(start_paused = true)]
    async fn the_refusal_of_an_instance_that_stops_is_not_repeated() {
        let rush = Rush::new();
        rush.learn(&admit(&rush, "ana", "gala", None).unwrap(), overloaded());
        admit(&rush, "ben", "gala", None).unwrap();
    }

    #[tokio::test(start_paused = true)]
    async fn a_key_is_remembered_if_only_one_of_two_clicks_is_refused() {
        let rush = Rush::new();
        let clicks = [(); 2].map(|()| admit(&rush, "ana", "gala", None).unwrap());
        rush.learn(&clicks[0], overloaded().with("queue_full", true));
        admit(&rush, "ana", "gala", None).expect("the second click may have bought");
    }

    #[test]
    fn the_oldest_keys_are_forgotten() {
        let mut keys = Keys::default();
        let remembered = KEYS_REMEMBERED as u64;
        (0..=2 * remembered).for_each(|key| keys.insert(key));
        assert!(!keys.contains(remembered - 1));
        assert!(keys.contains(remembered));
    }
}
