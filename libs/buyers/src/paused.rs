//! A round that shows why writes need fencing: a lock holder is paused until it has lost its lock.
//!
//! ```text
//! first buyer    gets the lock, reads "1 seat is free", is paused . . . . . . . . . . continues, and writes
//! second buyer                  waits for the lock until the session expires, buys the seat
//! ```
//!
//! The first purchase waits at a breakpoint of inventory, and continues when the second one has ended. Each
//! step waits for the previous one, not for a fixed time, so the order is the same on a slow machine.

use std::time::{Duration, Instant};

use futures::future::{join_all, try_join_all};
use reqwest::header::HeaderMap;
use ticketing_types::stepping::Step;
use tokio::time::sleep;
use tokio_util::task::AbortOnDropHandle;

use crate::stepper::POLL_INTERVAL;
use crate::{
    Burst, Evidence, Order, Plan, Progress, PurchaseResponse, Race, Record, RoundReport, Shop, ShopError,
    Stepper, Stop, judge,
};

/// Runs and judges a round for each plan. Each plan must have one seat, and the shop must allow faults. The
/// rounds run concurrently, so that their waits for a session to expire overlap.
pub async fn run(shop: &Shop, plans: &[Plan], progress: &Progress) -> Result<Vec<RoundReport>, ShopError> {
    for plan in plans {
        shop.probe(plan).await?;
        shop.prepare_as("paused-holder", plan).await?;
    }

    let started_at = Instant::now();
    // Pause all holders first: a pause ends its instance's session, which another round's second buyer might
    // be using to wait for a lock.
    let holders = try_join_all(plans.iter().map(|plan| Holder::pause(shop, plan, started_at))).await?;
    let reports = join_all(holders.into_iter().map(|holder| holder.overtake(started_at, progress))).await;
    reports.into_iter().collect()
}

/// The first buyer, who holds the lock when it is paused.
struct Holder<'a> {
    shop: &'a Shop,
    plan: &'a Plan,
    purchase: Stepper<Vec<Record>>,
}

impl<'a> Holder<'a> {
    /// Sends the purchase, and waits until it is paused after its read, or has finished.
    async fn pause(shop: &'a Shop, plan: &'a Plan, started_at: Instant) -> Result<Self, ShopError> {
        let request = |headers| {
            buy_with_retries(shop.clone(), plan.burst_order(0), headers, plan.request_timeout, started_at)
        };
        let purchase =
            Stepper::start(shop, Stop::LosingLock("read"), request).await.map_err(into_skip_reason)?;
        // The timeout of the purchase limits this wait.
        purchase.wait(Duration::MAX).await?;
        Ok(Self { shop, plan, purchase })
    }

    async fn is_paused(&self) -> Result<bool, ShopError> {
        Ok(matches!(self.purchase.step().await?, Some(Step::ReadStock { .. })))
    }

    /// Runs the second buyer's purchase, then resumes the holder, and judges the round.
    async fn overtake(self, started_at: Instant, progress: &Progress) -> Result<RoundReport, ShopError> {
        let shop = self.shop;
        let plan = self.plan;

        let purchase = buy_with_retries(
            shop.clone(),
            plan.burst_order(1),
            HeaderMap::new(),
            plan.request_timeout,
            started_at,
        );
        let second_buyer = AbortOnDropHandle::new(tokio::spawn(purchase));
        while !second_buyer.is_finished() {
            // Fails fast if the shop is down, long before the second buyer would time out.
            self.is_paused().await?;
            sleep(POLL_INTERVAL).await;
        }
        let mut records = second_buyer.await.expect("a buyer does not panic");
        let got_ticket = records.iter().any(|record| record.response.is_completed());
        let was_overtaken = got_ticket && self.is_paused().await?;
        records.extend(self.purchase.finish().await?);

        let evidence = Evidence::new(plan, Race::PausedHolder { was_overtaken }, Burst::of(records));
        let mut evidence = evidence.audit(shop, progress).await;
        // Use the event's audit, because an instance's counters also include the concurrent rounds.
        let refused = evidence.increase(|audit| audit.stale_tokens_rejected);
        evidence.lock_use.refused_writes.insert("inventory", refused.unsigned_abs());

        let mut report = judge::round(&evidence);
        if !report.is_counted() {
            // The audit is incomplete, so its count is unreliable.
            report.refused_writes.clear();
        }
        Ok(report)
    }
}

/// Sends an order with extra headers, and retries until a response is not retryable or `timeout` has passed
/// since `started_at`. Each attempt also has this timeout.
pub(crate) async fn buy_with_retries(
    shop: Shop,
    order: Order,
    headers: HeaderMap,
    timeout: Duration,
    started_at: Instant,
) -> Vec<Record> {
    let mut records = Vec::new();
    loop {
        let request = shop.purchase(&order, timeout).headers(headers.clone());
        let sent_at = Instant::now();
        let response = PurchaseResponse::read(request.send().await).await;
        let pause = if started_at.elapsed() < timeout { response.retry_pause() } else { None };
        let attempt = records.len() as u32;
        records.push(Record::new(&order, attempt, sent_at - started_at, sent_at.elapsed(), response));

        match pause {
            Some(pause) => sleep(pause).await,
            None => return records,
        }
    }
}

/// Turns a rejected breakpoint into the reason for skipping the round.
fn into_skip_reason(error: ShopError) -> ShopError {
    let detail = match error {
        ShopError::Rejected { status: 403, .. } => {
            "this shop does not allow faults, so it cannot pause a lock holder"
        }
        ShopError::Rejected { status: 404 | 405, .. } => {
            "this shop has no breakpoints, so it cannot pause a lock holder"
        }
        error => return error,
    };
    ShopError::StrategyUnavailable { detail: detail.to_owned() }
}
