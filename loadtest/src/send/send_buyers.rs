//! Sends one round's buyers with [goose](https://book.goose.rs), synchronized by a barrier.
//!
//! goose runs *virtual users*, and counts their requests. Here each user is one buyer with one order. A race
//! condition needs overlapping requests, but goose starts its users one by one. So each user first waits at a
//! barrier, which opens when the last one has started.
//!
//! In a [`burst`], all buyers then send at once. With [`one_by_one`] and [`on_schedule`], they arrive over
//! time. [`Crowd::buy`] is each buyer's behavior, and [`Purchases`] records the responses for the verdict.
//! The users of `loadtest sale` buy repeatedly, so they have their own function in
//! `commands/sale/state.rs`.

use std::sync::Arc;
use std::time::{Duration, Instant};

use buyers::{Burst, Order, Phase, Plan, Progress, Shop, failover};
use goose::config::GooseConfiguration;
use goose::prelude::*;
use kit_text::input::without_password;
use tokio::sync::Barrier;

use super::output_filter::OutputFilter;
use super::purchases::Purchases;
use super::runner;

/// The time for all users to start their timers, so that the first buyers are not late.
pub(super) const HEAD_START: Duration = Duration::from_millis(100);

/// The requests of one round.
pub(crate) struct Sent {
    /// Each request with its response.
    pub(crate) burst: Burst,
    /// goose's own request count.
    pub(crate) goose_requests: u64,
}

/// Sends the plan's buyers at the same moment. A buyer who does not learn the outcome retries the same
/// request, until `retry_for` has passed.
pub(crate) async fn burst(
    shop: &Shop,
    plan: &Plan,
    retry_for: Duration,
    progress: &Progress,
) -> anyhow::Result<Sent> {
    // The first buyers connect in advance, so that their purchases arrive close together.
    buyers::burst::line_up(shop, plan).await;
    let purchases = Purchases::new(shop, plan.request_timeout);
    send_crowd(purchases, plan.burst_orders(), Arrivals::Together, retry_for, progress).await
}

/// Like [`burst`], but each buyer waits for its arrival time.
pub(crate) async fn one_by_one(
    shop: &Shop,
    plan: &Plan,
    retry_for: Duration,
    progress: &Progress,
    arrivals: Arc<failover::Arrivals>,
) -> anyhow::Result<Sent> {
    let purchases = Purchases::new(shop, plan.request_timeout);
    send_crowd(purchases, plan.burst_orders(), Arrivals::OneByOne(arrivals), retry_for, progress).await
}

/// Sends each order once, at its scheduled offset from the start. Recorded times use the same origin.
pub(crate) async fn on_schedule(
    shop: &Shop,
    schedule: Vec<(Order, Duration)>,
    timeout: Duration,
    progress: &Progress,
) -> anyhow::Result<Burst> {
    let purchases = Purchases::new(shop, timeout);
    let (orders, times) = schedule.into_iter().unzip();
    let retry_for = Duration::ZERO;
    let sent = send_crowd(purchases, orders, Arrivals::OnSchedule(times), retry_for, progress).await?;
    Ok(sent.burst)
}

/// When the buyers send their first request.
enum Arrivals {
    /// All at the same moment.
    Together,
    /// One by one, while the lock cluster's leader is partitioned.
    OneByOne(Arc<failover::Arrivals>),
    /// Each buyer at its own time after the start.
    OnSchedule(Vec<Duration>),
}

/// What the buyers of a round share.
struct Crowd {
    /// One for each buyer.
    orders: Vec<Order>,
    all_started: Barrier,
    arrivals: Arrivals,
    retry_for: Duration,
    progress: Progress,
    purchases: Purchases,
}

/// Runs one goose user per order, and returns when all have finished.
async fn send_crowd(
    purchases: Purchases,
    orders: Vec<Order>,
    arrivals: Arrivals,
    retry_for: Duration,
    progress: &Progress,
) -> anyhow::Result<Sent> {
    // 1. Ask goose for one user per order. The users start as fast as possible, and each runs once.
    let users = orders.len();
    let mut config = GooseConfiguration::default();
    config.host = Some(without_password(purchases.shop.base()));
    config.users = Some(users);
    config.increase_rate = Some("100000".to_owned());
    config.iterations = Some(1);
    config.no_print_metrics = true;
    config.quiet = 1;

    // 2. Tell goose what a user does. Its scenario has one step, which goose calls a transaction.
    let all_started = Barrier::new(users);
    let crowd =
        Arc::new(Crowd { orders, all_started, arrivals, retry_for, progress: progress.clone(), purchases });
    let shared = Arc::clone(&crowd);
    let buy = Transaction::new(Arc::new(move |user| {
        let crowd = Arc::clone(&shared);
        Box::pin(crowd.buy(user))
    }));
    let scenario = scenario!("buyer").register_transaction(buy);

    // 3. Run goose until the last buyer has finished, and hide what goose prints.
    progress.enter(Phase::Burst, users as u64);
    let _filter = OutputFilter::hide_all()?;
    let metrics = runner::run(config, scenario).await?;

    // 4. Collect the responses.
    let requests: usize =
        metrics.requests.values().map(|counts| counts.success_count + counts.fail_count).sum();
    Ok(Sent { burst: crowd.purchases.finish(), goose_requests: requests as u64 })
}

impl Crowd {
    /// Runs one buyer: waits for its arrival time, and sends its order until it knows the outcome or gives
    /// up.
    async fn buy(self: Arc<Self>, user: &mut GooseUser) -> TransactionResult {
        // goose numbers its users from 0.
        let buyer = user.weighted_users_index;
        self.all_started.wait().await;
        self.wait_for_arrival(buyer).await;

        let order = &self.orders[buyer];
        let started_at = Instant::now();
        let mut attempt = 0;
        let last_response = loop {
            let response = self.purchases.send(user, order, attempt, None).await?;
            let time_left = self.retry_for.saturating_sub(started_at.elapsed());
            match response.retry_pause_within(time_left) {
                Some(pause) => tokio::time::sleep(pause).await,
                None => break response,
            }
            attempt += 1;
        };
        self.progress.count_response(&last_response);
        Ok(())
    }

    async fn wait_for_arrival(&self, buyer: usize) {
        match &self.arrivals {
            Arrivals::Together => {}
            Arrivals::OneByOne(arrivals) => {
                let first_arrival = arrivals.wait().await;
                self.purchases.start_clock(first_arrival);
            }
            Arrivals::OnSchedule(times) => {
                let start = self.purchases.start_clock(Instant::now() + HEAD_START);
                let arrival = start + times[buyer];
                tokio::time::sleep_until(arrival.into()).await;
            }
        }
    }
}
