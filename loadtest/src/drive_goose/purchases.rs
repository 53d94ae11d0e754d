//! [`Purchases`]: sends a purchase as a user of goose, and keeps its answer for the judge.
//!
//! goose would count "sold out" as an error, because it sees only the status. So a request is first sent
//! without being counted. goose counts it after this module has read the answer.

use std::sync::{Mutex, MutexGuard, Once, OnceLock};
use std::time::{Duration, Instant};

use buyers::{Answer, Burst, Order, Record, Shop};
use goose::goose::GooseResponse;
use goose::logger::GooseLog;
use goose::metrics::GooseRequestMetric;
use goose::prelude::*;
use kit_output::errln;
use ticketing_types::ProblemKind;

/// The purchases of one run of goose. All its users share this.
pub(crate) struct Purchases {
    pub(super) shop: Shop,
    timeout: Duration,
    first_sent: OnceLock<Instant>,
    says_shop_is_down: Once,
    sent: Mutex<Burst>,
    keep: fn(&mut Burst, Record),
}

/// A purchase that has its answer, and that goose has not counted yet.
struct Uncounted {
    metric: GooseRequestMetric,
    latency: Duration,
    answer: Answer,
}

impl Purchases {
    pub(crate) fn new(shop: &Shop, timeout: Duration) -> Self {
        Self {
            shop: shop.clone(),
            timeout,
            first_sent: OnceLock::new(),
            says_shop_is_down: Once::new(),
            sent: Mutex::default(),
            keep: Burst::add,
        }
    }

    /// Keeps only the times of each "sold out", for a run that can last for days.
    pub(crate) fn brief(self) -> Self {
        Self { keep: Burst::add_briefly, ..self }
    }

    /// Sends an order once, as this user of goose, and records the answer.
    pub(crate) async fn send(
        &self,
        user: &mut GooseUser,
        order: &Order,
        attempt: u32,
    ) -> Result<Answer, Box<TransactionError>> {
        let sent = self.send_and_record(user, order, attempt).await?;
        count(user, sent).await
    }

    /// Sends an order twice at the same moment, as a double click does.
    pub(crate) async fn send_twice(
        &self,
        user: &mut GooseUser,
        order: &Order,
    ) -> Result<[Answer; 2], Box<TransactionError>> {
        // A user of goose sends one request at a time, so a copy of it sends the second one.
        let mut copy = user.clone();
        let (first, second) =
            tokio::join!(self.send_and_record(user, order, 0), self.send_and_record(&mut copy, order, 1));
        let first = count(user, first?).await?;
        let second = count(user, second?).await?;
        Ok([first, second])
    }

    async fn send_and_record(
        &self,
        user: &mut GooseUser,
        order: &Order,
        attempt: u32,
    ) -> Result<Uncounted, Box<TransactionError>> {
        // The client of goose would follow redirects and the proxy variables of the environment.
        user.client = self.shop.http().clone();
        let request = GooseRequest::builder()
            .method(GooseMethod::Post)
            .path(Order::PATH)
            .set_request_builder(self.shop.purchase(order, self.timeout))
            .build();
        let mut sent = Instant::now();
        let first_sent = self.start_clock(sent);
        let GooseResponse { request: metric, response, .. } = send_uncounted(user, request).await?;
        if user.throttle.is_some() {
            // The request has first waited for its turn.
            sent = Instant::now() - Duration::from_micros(metric.response_time_micros());
        }
        let answer = Answer::read(response).await;
        let since_first = sent.saturating_duration_since(first_sent);
        let latency = sent.elapsed();
        let record = Record::new(order, attempt, since_first, latency, answer.clone());
        (self.keep)(&mut self.so_far(), record);
        if answer.slug.as_deref() == Some("connection-refused") {
            self.says_shop_is_down.call_once(|| {
                errln!("the shop refuses connections; the run waits a few minutes for its restart");
            });
        }
        Ok(Uncounted { metric, latency, answer })
    }

    /// Sets the moment from which the times of all records count, unless it is set. Returns that moment.
    pub(super) fn start_clock(&self, start: Instant) -> Instant {
        *self.first_sent.get_or_init(|| start)
    }

    /// Returns the time since the first request.
    pub(crate) fn elapsed(&self) -> Option<Duration> {
        self.first_sent.get().map(Instant::elapsed)
    }

    /// Returns all requests.
    pub(crate) fn finish(&self) -> Burst {
        std::mem::take(&mut self.so_far())
    }

    /// Returns the requests so far. Both lists are in the order of their answers.
    pub(crate) fn so_far(&self) -> MutexGuard<'_, Burst> {
        self.sent.lock().expect("no user panics while it holds the list")
    }
}

/// Lets goose send a request without counting it. goose would judge it by its status alone, and a later
/// correction leaves the error in its list and in its logs.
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

/// Whether an answer is a new ticket, and not the stored answer to an earlier click.
pub(crate) fn is_sale(answer: &Answer) -> bool {
    answer.is_completed() && !answer.replayed
}

/// "Sold out" serves a buyer, so it is not an error. "202, not finished" is one. "In progress" is the right
/// answer to a second click, because the first click gets the outcome.
pub(crate) fn is_error(answer: &Answer) -> bool {
    !answer.is_final() && answer.problem_kind() != Some(ProblemKind::PurchaseInProgress)
}

/// Lets goose count a purchase, and returns its answer.
async fn count(user: &mut GooseUser, sent: Uncounted) -> Result<Answer, Box<TransactionError>> {
    let Uncounted { mut metric, latency, answer } = sent;
    // In the logs, a custom request would have no URL, headers or body. So they get the real one.
    let log = user.config.request_log.take();
    let status = Some(metric.status_code);
    let counted =
        user.record_custom_request_duration("POST", &metric.name, latency, true, status, None).await;
    user.config.request_log = log;
    counted?;
    metric.success = true;
    metric.error = String::new();
    if is_error(&answer) {
        // This always returns an error, to end the transaction. A buyer may retry instead.
        let _ = user.set_failure(&answer.label(), &mut metric, None, None);
    }
    if let Some(logger) = user.logger.as_ref()
        && user.config.request_log.is_some()
    {
        metric.update = false;
        logger.send(Some(GooseLog::Request(metric))).map_err(|error| Box::new(error.into()))?;
    }
    Ok(answer)
}
