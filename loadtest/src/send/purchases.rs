//! [`Purchases`]: sends purchases through goose users, and records the responses for the verdict.
//!
//! goose sees only the status code, so it would count "sold out" as an error. Each request is therefore sent
//! with metrics disabled, and reported to goose after this module has classified the response.

use std::sync::{Mutex, MutexGuard, Once, OnceLock};
use std::time::{Duration, Instant};

use buyers::{Burst, Order, PurchaseResponse, Record, Shop};
use goose::goose::GooseResponse;
use goose::logger::GooseLog;
use goose::metrics::GooseRequestMetric;
use goose::prelude::*;
use kit_output::errln;
use ticketing_types::ProblemKind;

/// The purchases of one goose run, shared by all its users.
pub(crate) struct Purchases {
    pub(super) shop: Shop,
    timeout: Duration,
    /// The instant that recorded times count from. By default, it is when the first request was sent.
    time_origin: OnceLock<Instant>,
    shop_down_warning: Once,
    /// The finished requests, with their responses.
    recorded: Mutex<Burst>,
    /// Stores a record, in full unless [`Self::compact`] was called.
    add_record: fn(&mut Burst, Record),
}

/// A finished request that is not yet in goose's metrics.
struct UncountedRequest {
    metric: GooseRequestMetric,
    latency: Duration,
    response: PurchaseResponse,
}

impl Purchases {
    pub(crate) fn new(shop: &Shop, timeout: Duration) -> Self {
        Self {
            shop: shop.clone(),
            timeout,
            time_origin: OnceLock::new(),
            shop_down_warning: Once::new(),
            recorded: Mutex::default(),
            add_record: Burst::add,
        }
    }

    /// Reduces each "sold out" record to its buyer and timings, to save memory in runs that last for days.
    pub(crate) fn compact(self) -> Self {
        Self { add_record: Burst::add_briefly, ..self }
    }

    /// Sends an order once, and records the response. Its latency and timeout count from `planned`, if given.
    pub(crate) async fn send(
        &self,
        user: &mut GooseUser,
        order: &Order,
        attempt: u32,
        planned: Option<Instant>,
    ) -> Result<PurchaseResponse, Box<TransactionError>> {
        let request = self.send_and_record(user, order, attempt, planned).await?;
        report_to_goose(user, request).await
    }

    /// Sends an order twice at the same moment, as a double click does.
    pub(crate) async fn send_twice(
        &self,
        user: &mut GooseUser,
        order: &Order,
        planned: Option<Instant>,
    ) -> Result<[PurchaseResponse; 2], Box<TransactionError>> {
        // A goose user sends one request at a time, so a clone sends the second.
        let mut second_user = user.clone();
        let (first, second) = tokio::join!(
            self.send_and_record(user, order, 0, planned),
            self.send_and_record(&mut second_user, order, 1, planned)
        );
        let first = report_to_goose(user, first?).await?;
        let second = report_to_goose(user, second?).await?;
        Ok([first, second])
    }

    /// Sends an order and records its response. The caller must pass the result to [`report_to_goose`].
    async fn send_and_record(
        &self,
        user: &mut GooseUser,
        order: &Order,
        attempt: u32,
        planned: Option<Instant>,
    ) -> Result<UncountedRequest, Box<TransactionError>> {
        // goose's own client would follow redirects and use the proxy environment variables.
        user.client = self.shop.http().clone();
        let timeout = self.timeout.saturating_sub(planned.map_or_default(|at| at.elapsed()));
        let request = GooseRequest::builder()
            .method(GooseMethod::Post)
            .path(Order::PATH)
            .set_request_builder(self.shop.purchase(order, timeout))
            .build();

        let mut sent_at = planned.unwrap_or_else(Instant::now);
        let time_origin = self.start_clock(sent_at);
        let GooseResponse { request: metric, response: result, .. } = send_uncounted(user, request).await?;
        if user.throttle.is_some() {
            // Exclude the time spent waiting for the throttle.
            sent_at = Instant::now() - Duration::from_micros(metric.response_time_micros());
        }
        let response = PurchaseResponse::read(result).await;

        let since_origin = sent_at.saturating_duration_since(time_origin);
        let latency = sent_at.elapsed();
        let record = Record::new(order, attempt, since_origin, latency, response.clone());
        (self.add_record)(&mut self.lock_recorded(), record);

        if response.slug.as_deref() == Some("connection-refused") {
            self.shop_down_warning.call_once(|| {
                errln!("the shop refuses connections; the run waits a few minutes for its restart");
            });
        }
        Ok(UncountedRequest { metric, latency, response })
    }

    /// Sets the time origin for all records, unless it is already set, and returns it.
    pub(super) fn start_clock(&self, start: Instant) -> Instant {
        *self.time_origin.get_or_init(|| start)
    }

    /// Returns the time since the time origin, or `None` if that is not set yet.
    pub(crate) fn elapsed(&self) -> Option<Duration> {
        self.time_origin.get().map(Instant::elapsed)
    }

    /// Takes all recorded requests.
    pub(crate) fn finish(&self) -> Burst {
        std::mem::take(&mut self.lock_recorded())
    }

    /// Locks the requests recorded so far. `records` and `sold_out` are each in response order.
    pub(crate) fn lock_recorded(&self) -> MutexGuard<'_, Burst> {
        self.recorded.lock().expect("no user panics while it holds the list")
    }
}

/// Sends a request with goose's metrics disabled. goose would classify it by status alone, and correcting
/// that later would still leave the error in its error list and logs.
async fn send_uncounted(
    user: &mut GooseUser,
    request: GooseRequest<'_>,
) -> Result<GooseResponse, Box<TransactionError>> {
    let no_metrics = std::mem::replace(&mut user.config.no_metrics, true);
    let co_mitigation = user.config.co_mitigation.take();
    let response = user.request(request).await;
    user.config.no_metrics = no_metrics;
    user.config.co_mitigation = co_mitigation;
    response
}

/// Whether a response is a new ticket, rather than the replay of an earlier one.
pub(crate) fn is_sale(response: &PurchaseResponse) -> bool {
    response.is_completed() && !response.replayed
}

/// Whether a response counts as an error, because it has no final outcome such as a ticket or "sold out".
/// This includes 202 (unfinished). The exception is "in progress", the correct response to a second click.
pub(crate) fn is_error(response: &PurchaseResponse) -> bool {
    !response.is_final() && response.problem_kind() != Some(ProblemKind::PurchaseInProgress)
}

/// Adds a purchase to goose's metrics and request log, and returns its response.
async fn report_to_goose(
    user: &mut GooseUser,
    request: UncountedRequest,
) -> Result<PurchaseResponse, Box<TransactionError>> {
    let UncountedRequest { mut metric, latency, response } = request;

    // Count it as a "custom request". goose logs those without URL, headers or body, so suspend the log
    // here, and log the real request below.
    let request_log = user.config.request_log.take();
    let status = Some(metric.status_code);
    let result = user.record_custom_request_duration("POST", &metric.name, latency, true, status, None).await;
    user.config.request_log = request_log;
    result?;

    // The request now counts as a success. Turn it into a failure if our own classification says so.
    metric.success = true;
    metric.error = String::new();
    if is_error(&response) {
        // `set_failure` always returns `Err` to end the transaction. Ignore it, because the buyer may retry.
        let _ = user.set_failure(&response.label(), &mut metric, None, None);
    }

    if let Some(logger) = user.logger.as_ref()
        && user.config.request_log.is_some()
    {
        // `set_failure` marks the metric as an update, but this is the request's only log entry.
        metric.update = false;
        logger.send(Some(GooseLog::Request(metric))).map_err(|error| Box::new(error.into()))?;
    }
    Ok(response)
}
