//! [`Rush`]: keeps a flood of buyers away from checkout, whose queues are full (decision 0034).
//!
//! Checkout decides which buyers wait. But each refusal takes its time, and with thousands in a second it
//! would hardly finish a purchase. So when checkout says that a queue is full, the front door repeats this
//! answer to the newcomers of that queue for a moment. A retry is still passed on, because checkout may have
//! its stored answer.

#[cfg(test)]
mod tests;

use std::collections::HashMap;
use std::hash::{BuildHasher as _, RandomState};
use std::time::Duration;

use axum::body::Bytes;
use axum::http::header::{CONTENT_TYPE, RETRY_AFTER};
use axum::http::response::Parts;
use axum::http::{HeaderMap, StatusCode};
use axum::response::Response;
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
/// Checkout's refusal is repeated until it has answered so many purchases of that queue, which is a quarter
/// of them. So the queue does not run empty, however fast the shop is.
const REPEATED_FOR_ANSWERS: usize = 128;
/// It also ends after this time, because the buyers in the queue may have left.
const REPEATED_FOR: Duration = Duration::from_secs(1);
/// At least so many of the last keys are remembered, and at most twice as many.
const KEYS_REMEMBERED: usize = 100_000;
const REPORT_EVERY: Duration = Duration::from_secs(5);

pub(crate) struct Rush {
    open: Semaphore,
    full_queues: Mutex<HashMap<u64, FullQueue>>,
    passed_on: Mutex<Keys>,
    hasher: RandomState,
    refused: Counter,
}

/// Checkout's refusal, and how long it is still repeated.
struct FullQueue {
    headers: HeaderMap,
    body: Bytes,
    until: Instant,
    answers_left: usize,
}

impl FullQueue {
    fn is_still_full(&self) -> bool {
        self.answers_left > 0 && Instant::now() < self.until
    }

    fn refusal(&self) -> Response {
        let mut response = Response::new(self.body.clone().into());
        *response.status_mut() = StatusCode::SERVICE_UNAVAILABLE;
        *response.headers_mut() = self.headers.clone();
        response
    }
}

/// A request to buy, as the hashes of its queue and its key.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Purchase {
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

    pub(crate) fn identify(&self, order: &BuyTickets, key: &IdempotencyKey, headers: &HeaderMap) -> Purchase {
        // Requests that agree in all of this get the same queue of checkout.
        let terms = [LOCK_STRATEGY, CHARGE_STRATEGY, BREAKPOINTS].map(|name| headers.get(name));
        let queue = self.hasher.hash_one((&order.items.lines()[0].event_id, terms));
        let key = self.hasher.hash_one((order.buyer.as_str(), key.as_str()));
        Purchase { queue, key }
    }

    pub(crate) fn has_full_queue(&self) -> bool {
        self.full_queues.lock().values().any(FullQueue::is_still_full)
    }

    /// Returns the refusal for a new purchase, if checkout has just said that its queue is full.
    pub(crate) fn refuse(&self, purchase: Purchase) -> Option<Response> {
        if self.passed_on.lock().contains(purchase.key) {
            return None;
        }
        let full_queues = self.full_queues.lock();
        let queue = full_queues.get(&purchase.queue).filter(|queue| queue.is_still_full())?;
        self.refused.inc();
        Some(queue.refusal())
    }

    /// Notes that a purchase is passed on to checkout, so that its retries are, too.
    pub(crate) fn remember(&self, purchase: Purchase) {
        self.passed_on.lock().insert(purchase.key);
    }

    /// Learns from checkout's answer to a purchase.
    pub(crate) fn learn(&self, purchase: Purchase, head: &Parts, body: &Bytes) {
        let is_full = head.status == StatusCode::SERVICE_UNAVAILABLE
            && Problem::decode(head.status, &head.headers, body).member("queue_full") == Some(true);
        if is_full {
            self.passed_on.lock().remove_one(purchase.key);
            self.repeat(purchase.queue, &head.headers, body);
        } else if let Some(queue) = self.full_queues.lock().get_mut(&purchase.queue) {
            queue.answers_left = queue.answers_left.saturating_sub(1);
        }
    }

    fn repeat(&self, queue: u64, headers: &HeaderMap, body: &Bytes) {
        // The other headers are about that one request.
        let general = headers.iter().filter(|(name, _)| [CONTENT_TYPE, RETRY_AFTER].contains(name));
        let full = FullQueue {
            headers: general.map(|(name, value)| (name.clone(), value.clone())).collect(),
            body: body.clone(),
            until: Instant::now() + REPEATED_FOR,
            answers_left: REPEATED_FOR_ANSWERS,
        };
        let mut full_queues = self.full_queues.lock();
        full_queues.retain(|_, queue| queue.is_still_full());
        full_queues.insert(queue, full);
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
