//! Load shedding at the box office: rejects new purchases while checkout's queue is full (decision 0034).
//!
//! Checkout's admission control decides which buyers wait. But each rejection costs CPU time, and with
//! thousands per second checkout would hardly finish a purchase. So when checkout reports a full queue, the
//! box office briefly repeats that response to the queue's new buyers. It still forwards a retry, because
//! checkout may have its stored response.
//!
//! Requests for a sold-out event skip checkout's queue, so they have one here (`load_shedding/sold_out.rs`).

mod sold_out;
#[cfg(test)]
mod tests;

use std::collections::HashMap;
use std::hash::{BuildHasher as _, RandomState};
use std::ops::RangeInclusive;
use std::time::Duration;

use axum::body::Bytes;
use axum::http::header::{CONTENT_TYPE, RETRY_AFTER};
use axum::http::response::Parts;
use axum::http::{HeaderMap, StatusCode};
use axum::response::Response;
use parking_lot::Mutex;
use prometheus_client::metrics::counter::Counter;
use service_core::problem::Problem;
use service_kit::metrics::Metrics;
use service_kit::overload::{OverloadClock, report_overload};
use ticketing_types::checkout::{BuyTickets, CACHED_FIELD, QUEUE_FULL_FIELD};
use ticketing_types::header::{BREAKPOINTS, CHARGE_STRATEGY, LOCK_STRATEGY};
use ticketing_types::{IdempotencyKey, ProblemKind};
use tokio::sync::{Semaphore, SemaphorePermit};
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use sold_out::{QueueFull, SoldOutQueue};

/// The limit on in-flight purchases. A service accepts 4,096 concurrent requests, so 512 remain for the page,
/// the audit and cancellations, however many buyers the checkout instances queue.
const PURCHASES_MAX: usize = 3584;
/// A rejection is repeated until its queue has had this many responses: an eighth of the in-flight purchases,
/// within this range. With more, a shortened queue would run empty. With fewer, a long queue would soon be
/// full again, and checkout would have to reject far more requests itself.
const SHED_FOR_RESPONSES: RangeInclusive<usize> = 32..=128;
/// Shedding also ends after this time, because the buyers in the queue may have left.
const SHED_DURATION_MAX: Duration = Duration::from_secs(1);
/// At least this many recent idempotency keys are remembered, and at most twice as many.
const KEYS_REMEMBERED: usize = 100_000;

/// Decides which purchases reach checkout. A purchase passes [`Self::shed`], [`Self::start_purchase`] and
/// [`Self::admit`], and its response goes to [`Self::record_response`].
pub(crate) struct LoadShedder {
    /// Enforces [`PURCHASES_MAX`].
    in_flight: Semaphore,
    /// The queues that were recently full, by their hash.
    full_queues: Mutex<HashMap<u64, FullQueue>>,
    sold_out: SoldOutQueue,
    /// Distinguishes retries from new purchases.
    forwarded_keys: Mutex<RecentKeys>,
    hasher: RandomState,
    /// Derives `Retry-After` from how long the overload has lasted.
    overload: OverloadClock,
    rejected: Counter,
}

/// A full queue's rejection, and how long it is still repeated.
struct FullQueue {
    headers: HeaderMap,
    body: Bytes,
    expires_at: Instant,
    responses_left: usize,
}

impl FullQueue {
    fn is_still_full(&self) -> bool {
        self.responses_left > 0 && Instant::now() < self.expires_at
    }

    fn rejection(&self) -> Response {
        let mut response = Response::new(self.body.clone().into());
        *response.status_mut() = StatusCode::SERVICE_UNAVAILABLE;
        *response.headers_mut() = self.headers.clone();
        response
    }
}

/// Identifies a purchase request to the [`LoadShedder`].
#[derive(Debug, Clone, Copy)]
pub(crate) struct PurchaseHashes {
    /// The hash of its admission queue in checkout.
    queue: u64,
    /// The hash of its buyer and idempotency key.
    key: u64,
}

impl LoadShedder {
    pub(crate) fn new() -> Self {
        Self {
            in_flight: Semaphore::new(PURCHASES_MAX),
            full_queues: Mutex::default(),
            sold_out: SoldOutQueue::new(),
            forwarded_keys: Mutex::default(),
            hasher: RandomState::new(),
            overload: OverloadClock::default(),
            rejected: Counter::default(),
        }
    }

    /// Counts a purchase as in flight until the permit is dropped. Fails beyond [`PURCHASES_MAX`].
    pub(crate) fn start_purchase(&self) -> Result<SemaphorePermit<'_>, Problem> {
        self.in_flight.try_acquire().map_err(|_| self.reject("too many purchases are open"))
    }

    /// Counts a rejection, and returns its error.
    fn reject(&self, reason: &str) -> Problem {
        self.rejected.inc();
        let retry_after = self.overload.reject();
        let problem = ProblemKind::Overloaded.problem().retry_after(retry_after);
        problem.detail(format!("{reason}, so this request was not executed; send it again with the same key"))
    }

    pub(crate) fn identify(
        &self,
        order: &BuyTickets,
        key: &IdempotencyKey,
        headers: &HeaderMap,
    ) -> PurchaseHashes {
        // Requests with the same first event and these headers share an admission queue in checkout.
        let queue_headers = [LOCK_STRATEGY, CHARGE_STRATEGY, BREAKPOINTS].map(|name| headers.get(name));
        let first_event = &order.items.lines()[0].event_id;
        let queue = self.hasher.hash_one((first_event, queue_headers));
        let key = self.hasher.hash_one((order.buyer.as_str(), key.as_str()));
        PurchaseHashes { queue, key }
    }

    pub(crate) fn has_full_queue(&self) -> bool {
        self.full_queues.lock().values().any(FullQueue::is_still_full)
    }

    /// Returns the rejection for a new purchase, if checkout has just said that its queue is full.
    pub(crate) fn shed(&self, purchase: PurchaseHashes) -> Option<Response> {
        let is_retry = self.forwarded_keys.lock().contains(purchase.key);
        if is_retry {
            return None;
        }

        let full_queues = self.full_queues.lock();
        let queue = full_queues.get(&purchase.queue).filter(|queue| queue.is_still_full())?;
        self.rejected.inc();
        Some(queue.rejection())
    }

    /// Waits until a purchase may be forwarded, and remembers its key. Only a new key for a sold-out event
    /// waits, and gets a permit to keep until the response.
    pub(crate) async fn admit(
        &self,
        purchase: PurchaseHashes,
    ) -> Result<Option<SemaphorePermit<'_>>, Problem> {
        let is_retry = self.forwarded_keys.lock().contains(purchase.key);
        self.forwarded_keys.lock().insert(purchase.key);
        if is_retry {
            return Ok(None);
        }

        let permit = self.sold_out.acquire(purchase.queue).await;
        permit.map_err(|QueueFull| self.reject("too many buyers are waiting").with(QUEUE_FULL_FIELD, true))
    }

    /// Updates the full queues, sold-out events and remembered keys from a purchase's response.
    pub(crate) fn record_response(&self, purchase: PurchaseHashes, head: &Parts, body: &Bytes) {
        let is_problem_with_flag = |status, field| {
            head.status == status && Problem::decode(status, &head.headers, body).member(field) == Some(true)
        };

        if is_problem_with_flag(StatusCode::SERVICE_UNAVAILABLE, QUEUE_FULL_FIELD) {
            self.forwarded_keys.lock().remove_one(purchase.key);
            self.start_shedding(purchase.queue, &head.headers, body);
            return;
        }

        if is_problem_with_flag(StatusCode::CONFLICT, CACHED_FIELD) {
            // Checkout responded from its cache of sold-out events, and stored nothing for this key. Millions
            // of such keys would displace those of ticket holders.
            self.forwarded_keys.lock().remove_one(purchase.key);
            self.sold_out.note_sold_out(purchase.queue);
        }

        if let Some(queue) = self.full_queues.lock().get_mut(&purchase.queue) {
            queue.responses_left = queue.responses_left.saturating_sub(1);
        }
    }

    /// Stores a full queue's rejection, so that [`Self::shed`] repeats it.
    fn start_shedding(&self, queue: u64, headers: &HeaderMap, body: &Bytes) {
        // The other headers are specific to the original request.
        let reusable_headers = headers.iter().filter(|(name, _)| [CONTENT_TYPE, RETRY_AFTER].contains(name));
        let in_flight = PURCHASES_MAX - self.in_flight.available_permits();
        let (responses_min, responses_max) = SHED_FOR_RESPONSES.into_inner();
        let full_queue = FullQueue {
            headers: reusable_headers.map(|(name, value)| (name.clone(), value.clone())).collect(),
            body: body.clone(),
            expires_at: Instant::now() + SHED_DURATION_MAX,
            responses_left: (in_flight / 8).clamp(responses_min, responses_max),
        };

        let mut full_queues = self.full_queues.lock();
        full_queues.retain(|_, queue| queue.is_still_full());
        full_queues.insert(queue, full_queue);
    }

    pub(crate) fn register_metrics(&self, metrics: &Metrics) {
        let help = "Purchases that were rejected as overloaded";
        metrics.register(|registry| registry.register("buyers_refused", help, self.rejected.clone()));
    }

    /// Logs the rejections until the shutdown.
    pub(crate) async fn log_rejections(&self, instance: &str, shutdown: &CancellationToken) {
        report_overload(instance, &self.rejected, None, shutdown).await;
    }
}

/// The hashes of the most recent keys, each with the number of its requests that checkout has not rejected.
/// When `newer` is full, it replaces `older`.
#[derive(Default)]
struct RecentKeys {
    newer: HashMap<u64, usize>,
    older: HashMap<u64, usize>,
}

impl RecentKeys {
    fn contains(&self, key: u64) -> bool {
        self.newer.contains_key(&key) || self.older.contains_key(&key)
    }

    fn insert(&mut self, key: u64) {
        if self.newer.len() >= KEYS_REMEMBERED {
            self.older = std::mem::take(&mut self.newer);
        }
        *self.newer.entry(key).or_default() += 1;
    }

    /// Subtracts a rejected request. If all of a key's requests were rejected, its next one counts as new.
    fn remove_one(&mut self, key: u64) {
        // The rejected request may be the one in `older`, while the one in `newer` succeeded.
        if self.older.contains_key(&key) {
            return;
        }
        if let Some(requests) = self.newer.remove(&key)
            && requests > 1
        {
            self.newer.insert(key, requests - 1);
        }
    }
}
