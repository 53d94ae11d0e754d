//! A buyer's retry loop: it sends the same request again until the outcome is known.

use std::time::{Duration, Instant};

use reqwest::header::HeaderMap;
use ticketing_types::ProblemKind;

use crate::{Order, PurchaseResponse, Record, Services, Shop};

/// The longest pause before a retry that is meant to race with other requests.
pub(crate) const RACING_PAUSE_MAX: Duration = Duration::from_secs(1);

/// One request of a buyer.
pub(crate) struct Attempt {
    pub(crate) sent_at: Instant,
    pub(crate) latency: Duration,
    pub(crate) response: PurchaseResponse,
}

impl Attempt {
    pub(crate) async fn of(request: impl Future<Output = PurchaseResponse>) -> Self {
        let sent_at = Instant::now();
        let response = request.await;
        Self { sent_at, latency: sent_at.elapsed(), response }
    }
}

/// Calls `send` with the number of each attempt, until a response calls for no retry, the budget is used up,
/// or the buyer gives up after that number and response. A pause follows `Retry-After`, up to `pause_max`.
pub(crate) async fn retry<F: Future<Output = PurchaseResponse>>(
    budget: Duration,
    pause_max: Duration,
    gives_up: fn(u32, &PurchaseResponse) -> bool,
    send: impl Fn(u32) -> F,
) -> Vec<Attempt> {
    let started_at = Instant::now();
    let mut attempts = Vec::new();
    for number in 0.. {
        let Attempt { response, .. } = attempts.push_mut(Attempt::of(send(number)).await);
        match response.retry_pause_within(budget.saturating_sub(started_at.elapsed()).min(pause_max)) {
            Some(pause) if !gives_up(number, response) => tokio::time::sleep(pause).await,
            _ => break,
        }
    }
    attempts
}

/// Sends an order of a scripted experiment, and retries it quickly. `timeout` limits each attempt, and the
/// start of the last. The records count their times from `origin`.
pub(crate) async fn buy_and_record(
    shop: impl Services,
    order: Order,
    headers: HeaderMap,
    timeout: Duration,
    origin: Instant,
) -> Vec<Record> {
    // This is how a second click ends while the first waits at its breakpoint.
    let gives_up = |_, it: &PurchaseResponse| it.problem_kind() == Some(ProblemKind::PurchaseInProgress);
    let send = |_| shop.send_purchase(&order, headers.clone(), timeout);
    let attempts = (0..).zip(retry(timeout, RACING_PAUSE_MAX, gives_up, send).await);
    attempts
        .map(|(number, it)| Record::new(&order, number, it.sent_at - origin, it.latency, it.response))
        .collect()
}

impl Shop {
    /// Sends an order until its outcome is final, for up to `timeout`, as a buyer's page does.
    pub async fn buy_with_retries(&self, order: &Order, timeout: Duration) -> PurchaseResponse {
        let mut attempts = retry(timeout, Duration::MAX, |_, _| false, |_| self.buy(order, timeout)).await;
        attempts.pop().expect("there is an attempt").response
    }
}
