//! Runs the [`traffic`] experiment: one round per arrival rate.
//!
//! The experiment compares two *sides*: the strategies `none` (no lock) and `raft`. They run concurrently,
//! each with its own events. A brief machine slowdown then affects both, which matters because the lock adds
//! only a few milliseconds.

use std::time::{Duration, Instant};

use buyers::{Burst, Evidence, Order, Plan, Progress, Race, RunId, Shop, ShopError, judge};
use futures::future::join_all;

use super::rounds::{Rounds, Side};
use crate::measurements::traffic::{self, BUYERS, Curve, HALL_SEATS, Load, Point, SEATS};
use crate::send::send_buyers;

/// Concurrency and duration of the calibration run, which measures the shop's peak throughput.
const CALIBRATION_CLIENTS: u32 = 16;
const CALIBRATION_TIME: Duration = Duration::from_secs(2);
/// More seats per event than the calibration run can sell.
const CALIBRATION_SEATS: u32 = 1_000_000;

impl Rounds<'_> {
    /// Runs one round per rate, but stops early if the machine cannot keep up. `sides` must be
    /// `[none, raft]`. Returns `None` if the shop cannot run them.
    pub(super) async fn send_traffic(&self, sides: &mut [Side]) -> anyhow::Result<Option<Curve>> {
        let [none, raft] = sides else { return Ok(None) };

        let label = "traffic: choosing a load that the shop can serve";
        let progress = Progress::default();
        let load = match raft.unavailable.clone() {
            Some(detail) => Err(ShopError::StrategyUnavailable { detail }),
            None => self.meter.show_during(label, &progress, choose_load(self.shop, &raft.plan)).await,
        };
        let load = match load {
            Ok(load) => load,
            Err(error) => {
                raft.unavailable = Some(ShopError::into_skip_reason(error)?);
                none.unavailable.clone_from(&raft.unavailable);
                return Ok(None);
            }
        };

        let mut curve = Curve {
            load: load.buyers_per_s,
            seats: SEATS,
            hall_seats: self.hall_seats(),
            points: Vec::new(),
            not_run: self.args.rates.clone(),
        };
        // The highest rates have the shortest rounds. They run first, so a slow machine is noticed early.
        while !curve.rates().are_too_few()
            && let Some(rate) = curve.not_run.pop()
        {
            let label = format!("traffic, {rate} per second");
            let progress = Progress::default();
            let round = self.send_rate([none, raft], rate, load, &progress);
            let point = self.meter.show_during(&label, &progress, round).await?;
            curve.points.insert(0, point);
        }

        // Order the rounds like the points, lowest rate first.
        none.rounds.reverse();
        raft.rounds.reverse();
        Ok(Some(curve))
    }

    /// Returns the venue size that the report's estimate assumes.
    fn hall_seats(&self) -> u32 {
        if self.args.given.capacity { self.args.capacity } else { HALL_SEATS }
    }

    /// Runs one round on both sides. Each event's buyers arrive at `rate` per second.
    async fn send_rate(
        &self,
        sides: [&mut Side; 2],
        rate: u32,
        load: Load,
        progress: &Progress,
    ) -> anyhow::Result<Point> {
        // 1. Create the events of both sides.
        let shop = self.shop;
        let seed = self.args.seed;
        let arrivals = load.arrivals(rate, traffic::seconds(rate, self.args.quick), seed);
        // `arrivals` has one list of times per side, and both are equally long.
        let buyers = arrivals[0].len() as u32;
        let events = buyers / BUYERS;
        let plans = sides.each_ref().map(|side| Plan { seed, events, buyers, ..with_fresh_ids(&side.plan) });
        let mut schedule = Vec::new();
        for (plan, arrival_times) in plans.iter().zip(&arrivals) {
            shop.prepare(plan).await?;
            let orders =
                plan.burst_orders().into_iter().map(|order| Order { group: plan.strategy.name(), ..order });
            schedule.extend(orders.zip(arrival_times.iter().copied()));
        }

        // 2. Send the buyers.
        buyers::burst::line_up(shop, &plans[0]).await;
        let records =
            send_buyers::on_schedule(shop, schedule, plans[0].request_timeout, progress).await?.records;

        // 3. Audit and judge each side.
        let mut measured = Vec::new();
        for ((side, plan), arrival_times) in sides.into_iter().zip(&plans).zip(&arrivals) {
            let side_records = records.iter().filter(|record| record.group == plan.strategy.name());
            let burst = Burst::of(side_records.cloned().collect());
            let evidence = Evidence::new(plan, Race::LostUpdate, burst).audit(shop, progress).await;
            let report = judge::round(&evidence);
            self.meter.finish_round(&format!("rate {rate:>4}"), side.setting, Some(&report));
            measured.push(load.measure(arrival_times, &evidence, &report, self.hall_seats()));
            side.rounds.push(report);
        }
        let raft = measured.remove(1);
        let none = measured.remove(0);
        Ok(Point { rate, events, none, raft })
    }
}

/// Copies a plan with fresh event ids and idempotency keys. All rounds share one seed, so they would
/// otherwise reuse the keys.
fn with_fresh_ids(plan: &Plan) -> Plan {
    let Plan { run, secret, .. } = Plan::new(RunId::fresh(), plan.strategy);
    Plan { run, secret, ..plan.clone() }
}

/// Briefly measures peak throughput with the lock, and derives the load from it. Each client has its own
/// event.
async fn choose_load(shop: &Shop, with_lock: &Plan) -> Result<Load, ShopError> {
    let plan = Plan { events: CALIBRATION_CLIENTS, capacity: CALIBRATION_SEATS, ..with_fresh_ids(with_lock) };
    shop.probe(&plan).await?;
    shop.prepare(&plan).await?;

    let started_at = Instant::now();
    let clients = (0..CALIBRATION_CLIENTS).map(async |client| {
        let mut latencies_ms = Vec::new();
        // Buyer `n` wants event `n mod events`, so this step keeps the client on its own event.
        for buyer in (client..).step_by(CALIBRATION_CLIENTS as usize) {
            let sent_at = Instant::now();
            if sent_at - started_at > CALIBRATION_TIME {
                break;
            }
            if shop.buy(&plan.burst_order(buyer), plan.request_timeout).await.is_completed() {
                latencies_ms.push(sent_at.elapsed().as_secs_f64() * 1000.0);
            }
        }
        latencies_ms
    });
    let latencies_ms = join_all(clients).await.concat();
    let load = Load::of(latencies_ms, started_at.elapsed());

    // The shop captures payments after it responds. Wait for that, or it would slow down the first rate.
    _ = shop.audit_at_rest(&plan.event_ids(), plan.rest_timeout).await;
    Ok(load)
}
