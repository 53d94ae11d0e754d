//! [`SaleState`]: the shared state of a running sale. Virtual users buy through it, and the live view and
//! final statistics read from it.

use std::sync::atomic::{AtomicBool, AtomicU32, Ordering::Relaxed};
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::{Duration, Instant};

use buyers::{Plan, PurchaseResponse, Request, Shop};
use goose::prelude::*;

use super::dispatcher::Dispatcher;
use super::tally::Tally;
use crate::measurements::lateness::Lateness;
use crate::measurements::stats::{PercentileMethod, Sample, TimeSeries};
use crate::plan::sale::Settings;
use crate::plan::sale::arrivals::{Arrivals, Buyer};
use crate::plan::sale::schedule::{THINK_TIME_MAX, THINK_TIME_MIN};
use crate::send::open_loop::OpenLoop;
use crate::send::purchases::{Purchases, is_error, is_sale};
use crate::send::transaction_time;

pub(super) struct SaleState {
    pub(super) plan: Plan,
    pub(super) purchases: Purchases,
    /// Percentage of buyers who click twice.
    pub(super) double_clicks: u32,
    buyers: Buyers,
    /// Whether goose's transaction metrics are enabled.
    reports_transactions: bool,
    /// Shared with the Ctrl-C handler, which skips the audit if this is still 0.
    buyers_started: Arc<AtomicU32>,
    users: Mutex<UserHistory>,
}

/// Where the users get their buyers from.
enum Buyers {
    /// Each user is a new buyer after each pause.
    ClosedLoop(Dispatcher),
    OpenLoop(Box<OpenLoop>),
}

#[derive(Default)]
struct UserHistory {
    /// Each change in the number of running users: seconds since the first request, and the new count.
    changes: Vec<(f64, usize)>,
    latest_run: Option<RunStart>,
}

/// The start of a goose run. Through goose's telnet or WebSocket controller, one sale can have several runs.
#[derive(Clone, Copy)]
struct RunStart {
    at: Instant,
    /// The time since the sale's first request.
    offset: Duration,
}

/// A virtual user's session data. goose drops it when the user stops, which decrements the user count.
struct UserSession {
    sale: Arc<SaleState>,
    /// Whether this user's previous buyer waited for a rival, a second buyer for the same last seat.
    waited_for_rival: AtomicBool,
}

impl SaleState {
    /// Continues the count of `lateness` from earlier rounds.
    pub(super) fn new(
        shop: &Shop,
        plan: &Plan,
        settings: &Settings,
        buyers_started: Arc<AtomicU32>,
        lateness: Lateness,
    ) -> Self {
        let Settings { config, schedule, load, .. } = settings;
        let buyers = if let Some(rate) = schedule.rate {
            let arrivals = Arrivals::new(plan, load.carts, rate, schedule.time);
            Buyers::OpenLoop(Box::new(OpenLoop::new(arrivals, load.users_max as usize, lateness)))
        } else {
            // If there is another user, it will arrive within the maximum think time.
            let rival_wait_max = if load.users_max > 1 { THINK_TIME_MAX } else { Duration::ZERO };
            Buyers::ClosedLoop(Dispatcher::new(plan, load.carts, rival_wait_max))
        };
        Self {
            plan: plan.clone(),
            purchases: Purchases::new(shop, plan.request_timeout).compact(),
            double_clicks: load.double_clicks,
            buyers,
            reports_transactions: !config.no_metrics && !config.no_transaction_metrics,
            buyers_started,
            users: Mutex::default(),
        }
    }

    pub(super) fn scenario(self: &Arc<Self>) -> Scenario {
        let sale = Arc::clone(self);
        let scenario =
            scenario(Transaction::new(Arc::new(move |user| Box::pin(Arc::clone(&sale).run(user)))));
        match self.buyers {
            Buyers::OpenLoop(_) => scenario,
            Buyers::ClosedLoop(_) => {
                scenario.set_wait_time(THINK_TIME_MIN, THINK_TIME_MAX).expect("the shorter pause comes first")
            }
        }
    }

    /// A user's transaction. In a closed loop, it is one purchase, which goose repeats.
    async fn run(self: Arc<Self>, user: &mut GooseUser) -> TransactionResult {
        let session = self.session(user);
        match &self.buyers {
            Buyers::ClosedLoop(dispatcher) => {
                let arrival = self.buyers_started.fetch_add(1, Relaxed);
                let (buyer, has_waited) = dispatcher.next().await;
                // Suspend --co-mitigation (for coordinated omission), or goose would mistake the previous
                // buyer's wait for a stalled shop.
                let follows_wait = session.waited_for_rival.swap(has_waited, Relaxed);
                let mitigation = user.config.co_mitigation.take_if(|_| follows_wait);
                let sales = self.buy(user, buyer, arrival, None).await?;
                if follows_wait {
                    user.config.co_mitigation = mitigation;
                }
                dispatcher.record_sales(buyer, sales);
            }
            Buyers::OpenLoop(open_loop) => {
                let start = open_loop.join(&self.purchases).await;
                while let Some((buyer, planned)) = open_loop.next(start).await {
                    self.buy(user, buyer, self.buyers_started.fetch_add(1, Relaxed), Some(planned)).await?;
                }
            }
        }
        Ok(())
    }

    /// Makes the purchase of the sale's buyer number `arrival`. Returns how many of its requests got seats.
    async fn buy(
        &self,
        user: &mut GooseUser,
        buyer: Buyer,
        arrival: u32,
        planned: Option<Instant>,
    ) -> Result<u32, Box<TransactionError>> {
        let quantity = u64::from(buyer.quantity).try_into().expect("`--quantity` is a valid quantity");
        let order = self.plan.burst_order(buyer.number).for_seats(quantity);
        let started_at = planned.unwrap_or_else(Instant::now);
        let responses = if clicks_twice(arrival, self.double_clicks) {
            self.purchases.send_twice(user, &order, planned).await?.into()
        } else {
            vec![self.purchases.send(user, &order, 0, planned).await?]
        };

        if self.reports_transactions {
            transaction_time::report(user, started_at);
        }
        Ok(responses.iter().filter(|response| is_sale(response)).count() as u32)
    }

    /// Returns how late the load generator has been.
    pub(super) async fn lateness(&self) -> Lateness {
        match &self.buyers {
            Buyers::OpenLoop(open_loop) => open_loop.lateness().await,
            Buyers::ClosedLoop(_) => Lateness::default(),
        }
    }

    /// Returns a user's session data, creating it on the first purchase.
    fn session(self: &Arc<Self>, user: &mut GooseUser) -> Arc<UserSession> {
        if let Some(session) = user.get_session_data::<Arc<UserSession>>() {
            return Arc::clone(session);
        }

        let is_new_run = self.lock_users().latest_run.is_none_or(|start| start.at != user.started);
        if is_new_run {
            let offset = self.purchases.elapsed().unwrap_or_default();
            self.lock_users().latest_run = Some(RunStart { at: user.started, offset });
        }
        self.change_user_count(1);

        // goose's timing would include the wait for a rival, so `transaction_time` replaces it.
        user.config.no_transaction_metrics = true;
        let session =
            Arc::new(UserSession { sale: Arc::clone(self), waited_for_rival: AtomicBool::new(false) });
        user.set_session_data(Arc::clone(&session));
        session
    }

    /// Returns the number of running users.
    pub(super) fn users(&self) -> usize {
        self.lock_users().changes.last().map_or(0, |&(_, users)| users)
    }

    /// Returns the duration of goose's latest run, from its first request to the last response.
    pub(super) fn seconds(&self) -> f64 {
        let run_start_ms =
            self.lock_users().latest_run.map_or(0.0, |start| start.offset.as_secs_f64() * 1000.0);
        let sent = self.purchases.lock_recorded();
        let run_requests = sent.requests().filter(|request| request.responded_ms() >= run_start_ms);
        let first_sent_ms = run_requests.map(|request| request.sent_ms).reduce(f64::min);
        first_sent_ms.map_or(0.0, |ms| sent.wall.as_secs_f64() - ms / 1000.0)
    }

    /// Builds the time series for the whole sale.
    pub(super) fn series(&self) -> TimeSeries {
        let changes = self.lock_users().changes.clone();
        let sent = self.purchases.lock_recorded();
        let at_s = |request: Request| request.responded_ms() / 1000.0;
        let samples = sent.requests().map(|request| Sample {
            at_s: at_s(request),
            ms: request.latency_ms,
            is_error: is_error(request.response),
        });
        let mut series =
            TimeSeries::of(sent.wall.as_secs_f64(), samples, &changes, PercentileMethod::NearestRank);

        // Give each interval the running totals at its end. The records are in response order.
        let mut tally = Tally::new(&self.plan);
        let mut records = sent.records.iter().peekable();
        for index in 0..series.intervals.len() {
            while let Some(record) = records.next_if(|&record| series.position(at_s(record.into())) <= index)
            {
                tally.add(record);
            }
            series.intervals[index].tickets = tally.tickets;
            series.intervals[index].oversold = tally.oversold;
        }

        let latencies_of = |predicate: fn(&PurchaseResponse) -> bool| {
            let matching = sent.requests().filter(move |request| predicate(request.response));
            matching.map(move |request| (at_s(request), request.latency_ms))
        };
        series.add_sale_latencies(latencies_of(is_sale), latencies_of(PurchaseResponse::is_sold_out));
        series
    }

    fn change_user_count(&self, change: isize) {
        let now_s = self.purchases.elapsed().unwrap_or_default().as_secs_f64();
        let changes = &mut self.lock_users().changes;
        let users = changes.last().map_or(0, |&(_, users)| users);
        changes.push((now_s, users.saturating_add_signed(change)));
    }

    fn lock_users(&self) -> MutexGuard<'_, UserHistory> {
        self.users.lock().expect("no user panics while it holds the list")
    }
}

impl Drop for UserSession {
    fn drop(&mut self) {
        self.sale.change_user_count(-1);
    }
}

/// Returns a goose scenario whose only transaction is `buy`.
pub(super) fn scenario(buy: Transaction) -> Scenario {
    scenario!("buyer").register_transaction(buy.set_name(transaction_time::TRANSACTION))
}

/// Whether buyer number `arrival` clicks twice. Double clicks are evenly spaced, starting with the first
/// buyer.
fn clicks_twice(arrival: u32, percent: u32) -> bool {
    // Each buyer adds `percent` to a counter modulo 100, and clicks twice if the counter has just wrapped.
    (arrival % 100) * percent % 100 < percent
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn exactly_the_wanted_share_of_the_buyers_clicks_twice() {
        for percent in 0..=100 {
            let clicks = (0..300).filter(|&arrival| clicks_twice(arrival, percent)).count();
            assert_eq!(clicks as u32, 3 * percent);
            assert_eq!(clicks_twice(0, percent), percent > 0);
        }
    }
}
