//! Runs one throughput or latency measurement, for one strategy on one shop.
//!
//! Each measurement has its own events, buyers and keys. Only the expected kind of response counts towards
//! the result. All others are reported separately, as errors.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use anyhow::ensure;
use buyers::stats::median;
use buyers::{Plan, Progress, PurchaseResponse, RunId, Shop};
use futures::future::join_all;
use service_kit::response_body::TooLarge;
use ticketing_types::Strategy;

use crate::cli::{Measurement, ThroughputArgs};
use crate::send::send_buyers;

/// More seats than a measurement can sell.
const ENOUGH_SEATS: u32 = 1_000_000;
const BURST_BUYERS: u32 = 1000;
const BURST_SEATS: u32 = 100;
const REQUEST_TIMEOUT: Duration = Duration::from_secs(30);

/// A row of the result table.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Metric {
    SalesPerS,
    /// Lock grants per sale in the named service.
    GrantsPerSale(&'static str),
    SoldOutPerS,
    /// The median latency of a purchase, with a single client.
    PurchaseMs,
    /// The time to serve [`BURST_BUYERS`] buyers who arrive at once.
    BurstMs,
    /// The number of 503 responses.
    Unavailable,
    /// The number of other responses that are not of the expected kind.
    Unexpected,
    /// The number of requests without a response.
    NoResponse,
    /// The number of responses that were too large to read.
    TooLarge,
}

impl Metric {
    pub(super) fn name(self) -> String {
        match self {
            Self::SalesPerS => "sales per second".into(),
            Self::GrantsPerSale(service) => format!("grants per sale, {service}"),
            Self::SoldOutPerS => "\"sold out\" per second".into(),
            Self::PurchaseMs => "one purchase, ms".into(),
            Self::BurstMs => format!("{BURST_BUYERS} buyers for {BURST_SEATS} seats, ms"),
            Self::Unavailable => "not counted: 503".into(),
            Self::Unexpected => "not counted: other responses".into(),
            Self::NoResponse => "not counted: no response".into(),
            Self::TooLarge => format!("not counted: {}", TooLarge(PurchaseResponse::LEN_MAX)),
        }
    }

    pub(super) fn is_error(self) -> bool {
        matches!(self, Self::Unavailable | Self::Unexpected) || self.has_unknown_outcome()
    }

    pub(super) fn has_unknown_outcome(self) -> bool {
        matches!(self, Self::NoResponse | Self::TooLarge)
    }

    pub(super) fn decimals(self) -> usize {
        match self {
            Self::GrantsPerSale(_) => 2,
            Self::PurchaseMs => 1,
            _ => 0,
        }
    }
}

/// The shop and strategy to measure.
pub(super) struct Benchmark<'a> {
    pub(super) shop: &'a Shop,
    pub(super) args: &'a ThroughputArgs,
    pub(super) strategy: Strategy,
}

impl Benchmark<'_> {
    /// Runs a measurement and returns its metrics, the main one first.
    pub(super) async fn measure(&self, measurement: Measurement) -> anyhow::Result<Vec<(Metric, f64)>> {
        let is_sale = |response: &PurchaseResponse| response.is_completed() && !response.replayed;
        match measurement {
            Measurement::Sales => {
                let plan = self.prepare(self.args.events, ENOUGH_SEATS).await?;
                let counters_before = self.shop.lock_counters().await;
                let tally = self.buy_in_loop(&plan, self.args.clients, is_sale).await?;
                let grants = self.shop.lock_counters().await.since(&counters_before, &plan).grants;

                let sales = tally.latencies_ms.len() as f64;
                let mut metrics = tally.metrics(Metric::SalesPerS, tally.per_s());
                for (service, count) in grants {
                    metrics.push((Metric::GrantsPerSale(service), count / sales));
                }
                Ok(metrics)
            }
            Measurement::SoldOut => {
                // Sell the only seat first, to a buyer whose number the clients will not reach.
                let plan = self.prepare(1, 1).await?;
                self.shop.buy(&plan.burst_order(u32::MAX), REQUEST_TIMEOUT).await;
                let tally = self.buy_in_loop(&plan, self.args.clients, PurchaseResponse::is_sold_out).await?;
                Ok(tally.metrics(Metric::SoldOutPerS, tally.per_s()))
            }
            Measurement::Latency => {
                let plan = self.prepare(1, ENOUGH_SEATS).await?;
                let clients = 1;
                let tally = self.buy_in_loop(&plan, clients, is_sale).await?;
                let median_ms = median(tally.latencies_ms.iter().copied());
                Ok(tally.metrics(Metric::PurchaseMs, median_ms))
            }
            Measurement::Burst => self.burst().await,
        }
    }

    /// Checks that the shop supports the strategy, and creates `events` events with `capacity` seats each.
    async fn prepare(&self, events: u32, capacity: u32) -> anyhow::Result<Plan> {
        let plan = Plan {
            charge_strategy: self.args.charge_strategy,
            events,
            capacity,
            storm: None,
            ..Plan::new(RunId::fresh(), self.strategy)
        };
        self.shop.probe(&plan).await?;
        self.shop.prepare(&plan).await?;
        Ok(plan)
    }

    /// Runs a closed loop: each client buys back to back, as a new buyer each time.
    async fn buy_in_loop(
        &self,
        plan: &Plan,
        clients: u32,
        is_expected: fn(&PurchaseResponse) -> bool,
    ) -> anyhow::Result<Tally> {
        let tally = RefCell::new(Tally::default());
        let next_buyer = Cell::new(0);
        let started_at = Instant::now();
        let clients = (0..clients).map(async |_| {
            while started_at.elapsed() < self.args.time {
                let order = plan.burst_order(next_buyer.get());
                next_buyer.set(next_buyer.get() + 1);
                let sent_at = Instant::now();
                let response = self.shop.buy(&order, REQUEST_TIMEOUT).await;
                if is_expected(&response) {
                    tally.borrow_mut().latencies_ms.push(sent_at.elapsed().as_secs_f64() * 1000.0);
                } else {
                    tally.borrow_mut().add_error(&response);
                }
            }
        });
        join_all(clients).await;

        let tally = Tally { elapsed: started_at.elapsed(), ..tally.into_inner() };
        ensure!(
            !tally.latencies_ms.is_empty(),
            "{}: none of {} buyers was served{}",
            self.strategy,
            next_buyer.get(),
            tally.describe_errors()
        );
        Ok(tally)
    }

    /// Sends all buyers at once, and measures the time until the last one is served.
    async fn burst(&self) -> anyhow::Result<Vec<(Metric, f64)>> {
        let plan = Plan { buyers: BURST_BUYERS, ..self.prepare(1, BURST_SEATS).await? };
        let burst = send_buyers::burst(self.shop, &plan, REQUEST_TIMEOUT, &Progress::default()).await?.burst;
        let mut tally = Tally::default();
        for record in burst.records.iter().filter(|record| !record.response.is_final()) {
            tally.add_error(&record.response);
        }

        let unserved = burst.served_after_ms().values().filter(|ms| ms.is_none()).count();
        let errors = tally.describe_errors();
        ensure!(unserved == 0, "{}: {unserved} buyers of the burst were not served{errors}", self.strategy);
        Ok(tally.metrics(Metric::BurstMs, burst.wall.as_secs_f64() * 1000.0))
    }
}

/// The responses collected during a measurement.
#[derive(Default)]
struct Tally {
    /// Latencies of the expected responses only.
    latencies_ms: Vec<f64>,
    errors: BTreeMap<Metric, f64>,
    elapsed: Duration,
}

impl Tally {
    fn add_error(&mut self, response: &PurchaseResponse) {
        let metric = match response.status {
            Some(503) => Metric::Unavailable,
            Some(_) => Metric::Unexpected,
            None if response.too_large().is_some() => Metric::TooLarge,
            None => Metric::NoResponse,
        };
        *self.errors.entry(metric).or_default() += 1.0;
    }

    /// Returns one line for each kind of error, to append to a message.
    fn describe_errors(&self) -> String {
        self.errors.iter().map(|(metric, count)| format!("\n  {count} {}", metric.name())).collect()
    }

    fn per_s(&self) -> f64 {
        self.latencies_ms.len() as f64 / self.elapsed.as_secs_f64()
    }

    /// Returns the `main` metric with its `value`, followed by the error counts.
    fn metrics(&self, main: Metric, value: f64) -> Vec<(Metric, f64)> {
        [(main, value)].into_iter().chain(self.errors.clone()).collect()
    }
}
