//! Schedules and measures the `traffic` experiment, in which buyers arrive at random, at several per-event
//! rates.
//!
//! The shop's total load stays constant, because the number of events on sale varies inversely with the rate.
//! A load of 100 buyers per second means 100 concurrent events at a rate of 1, or 10 at a rate of 10.
//!
//! The events are small, so that they sell out within a round even at a low rate. `estimate` extrapolates
//! their oversold tickets to a large venue, and `race_window` measures how close two buyers must be to race.
//!
//! Each rate is measured on two *sides*: one without a lock, and one with the lock and its write check.

mod curve;
mod estimate;
mod race_window;

use std::time::Duration;

use buyers::stats::{Percentiles, median};
use buyers::{Evidence, Record, RoundReport};
use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};
use serde::Serialize;
use ticketing_types::Strategy;

pub(crate) use self::curve::{Curve, Point};
pub(crate) use self::estimate::Estimate;
pub(crate) use self::estimate::Stock;
use super::lateness::Lateness;

/// Seats per event.
pub(crate) const SEATS: u32 = 20;
/// Buyers per event.
pub(crate) const BUYERS: u32 = 25;

/// The venue size for the estimate, unless `--capacity` overrides it.
pub(crate) const HALL_SEATS: u32 = 2000;

/// The limits of the total load, in buyers per second.
const LOAD_MIN: u32 = 10;
const LOAD_MAX: u32 = 100;
/// The load as a fraction of the shop's peak throughput. It is low because queueing would inflate latencies.
const TARGET_UTILIZATION: f64 = 1.0 / 3.0;

/// The shop counts as overloaded if its p95 latency exceeds both this and ten times the calibration median.
const OVERLOAD_LATENCY_MIN_MS: f64 = 500.0;

/// The total load, which is the same at every rate.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Load {
    pub(crate) buyers_per_s: u32,
    /// Above this p95 latency, the shop counts as overloaded.
    latency_max_ms: f64,
}

/// The result of one side at one rate.
#[derive(Debug, Clone, Default, Serialize)]
pub(crate) struct Measured {
    /// Why this side has no measurements at this rate.
    pub unknown: Option<String>,
    /// Events with more tickets than seats.
    pub oversold_events: Option<u32>,
    /// The 95 % confidence interval for the proportion of oversold events.
    pub share_between: Option<[f64; 2]>,
    /// The median latency of the purchases that got a ticket.
    pub purchase_ms: Option<f64>,
    /// Oversold tickets per 1,000 seats.
    pub too_many_per_1000: Option<Estimate>,
    /// Expected oversold tickets at this rate, for a venue with [`Curve::hall_seats`] seats.
    pub too_many_in_hall: Option<Estimate>,
    /// The race window: how close two buyers must arrive for one to read before the other has written.
    /// Measured only without a lock.
    pub race_ms: Option<f64>,
}

impl Load {
    /// Chooses the load from a calibration run at peak throughput, given its purchase latencies and duration.
    pub(crate) fn of(purchases_ms: Vec<f64>, duration: Duration) -> Self {
        let peak_per_s = purchases_ms.len() as f64 / duration.as_secs_f64();
        let target_per_s = (peak_per_s * TARGET_UTILIZATION) as u32;
        let rounded_down = target_per_s - target_per_s % LOAD_MIN;
        Self {
            buyers_per_s: rounded_down.clamp(LOAD_MIN, LOAD_MAX),
            latency_max_ms: OVERLOAD_LATENCY_MIN_MS.max(10.0 * median(purchases_ms)),
        }
    }

    /// Returns each side's arrival times for a round of about `seconds`. Buyer `n` wants event
    /// `n mod events`.
    ///
    /// An event's buyers arrive independently and uniformly while it is on sale. Events open at regular
    /// intervals, alternating between the sides, which use the same random offsets. Arrivals past the end of
    /// the round wrap around to its start, which keeps the load even.
    pub(crate) fn arrivals(self, rate: u32, seconds: u32, seed: u64) -> [Vec<Duration>; 2] {
        // Each buyer can race with `BUYERS - 1` others, so those must arrive at `rate`.
        let on_sale_s = f64::from(BUYERS - 1) / f64::from(rate);

        // The two sides share the load, so each gets half of the events.
        let events = (self.buyers_per_s * seconds / BUYERS / 2).max(1);
        let round_s = (f64::from(2 * events * BUYERS) / f64::from(self.buyers_per_s)).max(on_sale_s);

        // The second side's events open halfway between those of the first.
        [0.0, 0.5].map(|phase| {
            let mut rng = StdRng::seed_from_u64(seed ^ (u64::from(rate) << 32));
            let arrivals = (0..events * BUYERS).map(|buyer| {
                let opens_s = round_s * (f64::from(buyer % events) + phase) / f64::from(events);
                Duration::from_secs_f64((opens_s + rng.random_range(0.0..on_sale_s)) % round_s)
            });
            arrivals.collect()
        })
    }

    /// Returns a reason if the load generator or the shop could not keep up with the schedule.
    fn why_behind(self, arrivals: &[Duration], records: &[Record]) -> Option<String> {
        let unserved = arrivals.len() - records.iter().filter(|record| record.response.is_final()).count();
        let planned_ms = |record: &Record| arrivals[record.index as usize].as_secs_f64() * 1000.0;
        let mut lateness = Lateness::default();
        records.iter().for_each(|record| lateness.add(record.sent_ms - planned_ms(record)));
        let latency_ms = Percentiles::of(records.iter().map(|record| record.latency_ms)).p95;

        if unserved > 0 {
            Some(format!(
                "the shop could not keep up: it did not serve {unserved} of {} buyers",
                arrivals.len()
            ))
        } else if latency_ms > self.latency_max_ms {
            Some(format!("the shop could not keep up: its p95 latency was {latency_ms:.0} ms"))
        } else {
            lateness.describe_if_frequent()
        }
    }

    /// Computes one side's result at one rate.
    pub(crate) fn measure(
        self,
        arrivals: &[Duration],
        evidence: &Evidence,
        report: &RoundReport,
        hall_seats: u32,
    ) -> Measured {
        let records = &evidence.burst.records;
        if !report.is_counted() {
            return Measured::unknown("the audit could not count".to_owned());
        }
        if let Some(why) = self.why_behind(arrivals, records) {
            return Measured::unknown(why);
        }

        let sale_latencies_ms: Vec<_> = records
            .iter()
            .filter(|record| record.response.is_completed())
            .map(|record| record.latency_ms)
            .collect();
        let events: Vec<_> = evidence.audits().map(Stock::of).collect();
        if sale_latencies_ms.is_empty() || events.iter().all(|event| event.taken <= 0) {
            return Measured::unknown("no buyer got a ticket".to_owned());
        }

        let oversold = evidence.audits().filter(|audit| audit.oversold > 0).count() as u32;
        let race_ms =
            if evidence.plan.strategy == Strategy::None { race_ms(arrivals, records) } else { None };
        Measured { race_ms, ..Measured::of(&events, oversold, median(sale_latencies_ms), hall_seats) }
    }
}

/// Returns the round duration for a rate. Races are rare at low rates, so those get most of the time. At the
/// maximum load, a rate of 1 covers 2,560 seats per side.
pub(crate) fn seconds(rate: u32, is_quick: bool) -> u32 {
    let (at_rate_1, shortest) = if is_quick { (28.0, 4) } else { (64.0, 5) };
    let seconds = at_rate_1 / f64::from(rate).sqrt();
    (seconds as u32).max(shortest)
}

/// Estimates [`Measured::race_ms`] from the timings in the shop's responses.
fn race_ms(arrivals: &[Duration], records: &[Record]) -> Option<f64> {
    let sale = |record: &Record| {
        let timings = record.response.timings?;
        let written = timings.written_at?.unix_micros() as f64 / 1000.0;
        let arrived = arrivals[record.index as usize].as_secs_f64() * 1000.0;
        Some(race_window::Sale { arrived, entered: written - timings.section_ms, written })
    };
    race_window::race_ms(&records.iter().filter_map(sale).collect::<Vec<_>>())
}

impl Measured {
    pub(crate) fn of(events: &[Stock], oversold_events: u32, purchase_ms: f64, hall_seats: u32) -> Self {
        Self {
            unknown: None,
            oversold_events: Some(oversold_events),
            share_between: Some(estimate::wilson_interval(oversold_events.into(), events.len() as f64)),
            purchase_ms: Some(purchase_ms),
            too_many_per_1000: Some(Estimate::of(events, 1000)),
            too_many_in_hall: Some(Estimate::of(events, hall_seats)),
            race_ms: None,
        }
    }

    pub(crate) fn unknown(why: String) -> Self {
        Self { unknown: Some(why), ..Self::default() }
    }
}

#[cfg(test)]
mod tests {
    use buyers::{Plan, PurchaseResponse, RunId};

    use super::*;

    /// Returns the load for a shop with this peak throughput.
    fn load(sales_per_s: usize) -> Load {
        Load::of(vec![10.0; sales_per_s], Duration::from_secs(1))
    }

    /// Returns the gaps between consecutive buyers of the same event, in units of `1 / rate` seconds.
    fn gaps_within_events(arrivals: &[f64], rate: u32, run_s: usize) -> Vec<f64> {
        let events = arrivals.len() / BUYERS as usize;
        let mut gaps = Vec::new();
        for event in 0..events {
            let opens = (event * run_s) as f64 / events as f64;
            let since_opening = arrivals
                .iter()
                .skip(event)
                .step_by(events)
                .map(|at| (at - opens + 1e-6).rem_euclid(run_s as f64));
            let mut since_opening: Vec<_> = since_opening.collect();
            since_opening.sort_by(f64::total_cmp);
            gaps.extend(since_opening.array_windows().map(|[first, next]| (next - first) * f64::from(rate)));
        }
        gaps
    }

    /// What goes wrong for some buyers of a generated round.
    #[derive(Clone, Copy, PartialEq)]
    enum Fault {
        None,
        Late,
        Slow,
        Unserved,
    }

    const FAULTS: [Fault; 4] = [Fault::None, Fault::Late, Fault::Slow, Fault::Unserved];

    #[test]
    fn the_load_is_a_third_of_the_full_speed_within_its_limits() {
        for (peak_per_s, expected) in [(0, 10), (29, 10), (100, 30), (299, 90), (5000, 100)] {
            assert_eq!(load(peak_per_s).buyers_per_s, expected, "peak {peak_per_s}");
        }
    }

    #[test]
    fn only_the_rate_for_one_event_changes_and_the_total_load_is_even() {
        for (rate, run_s) in [(1, 64), (3, 36), (1000, 20), (1, 28), (30, 11)] {
            let sides = load(300).arrivals(rate, run_s as u32, 7);
            let [arrivals, others] =
                sides.map(|side| side.iter().map(Duration::as_secs_f64).collect::<Vec<_>>());

            // Each side gets 50 buyers per second. That is an event every 0.5 s, so the sides are 0.25 s
            // apart.
            assert_eq!([arrivals.len(), others.len()], [50 * run_s; 2], "rate {rate}");
            let is_shifted_copy =
                |(at, other): (&f64, &f64)| ((other - at).rem_euclid(run_s as f64) - 0.25).abs() < 1e-6;
            assert!(arrivals.iter().zip(&others).all(is_shifted_copy), "both sides get the same buyers");

            // Every second has roughly the total load of 100 buyers.
            for second in 0..run_s {
                let count = arrivals.iter().chain(&others).filter(|at| **at as usize == second).count();
                assert!((60..=140).contains(&count), "rate {rate}: {count} buyers in second {second}");
            }

            // 25 uniform samples in a window of 24/rate seconds are on average 24/26/rate apart.
            let gaps = gaps_within_events(&arrivals, rate, run_s);
            let mean = gaps.iter().sum::<f64>() / gaps.len() as f64;
            assert!((0.85..0.97).contains(&mean), "rate {rate}: {mean}");
            assert!(gaps.iter().any(|gap| *gap < 0.02), "random arrivals have some very short gaps");
            assert!(gaps.iter().any(|gap| *gap > 3.0), "random arrivals have some very long gaps");
        }
    }

    #[test]
    fn a_rate_is_unknown_exactly_if_the_sender_or_the_shop_has_not_kept_up() {
        let load = load(300);
        let plan = Plan::new(RunId::named("a"), Strategy::Raft);
        for seed in 0..200 {
            let mut rng = StdRng::seed_from_u64(seed);
            let [arrivals, _] = load.arrivals(rng.random_range(10..=1000), 4, seed);
            let fault = FAULTS[seed as usize % FAULTS.len()];
            let affected = rng.random_range(1..40);
            let records = (0..).zip(&arrivals).map(|(buyer, at)| {
                let has = |kind| fault == kind && buyer < affected;
                let lag = if has(Fault::Late) { rng.random_range(11..200) } else { rng.random_range(0..9) };
                let latency =
                    if has(Fault::Slow) { rng.random_range(501..5000) } else { rng.random_range(1..500) };
                let status = if has(Fault::Unserved) { 503 } else { 201 };
                let response = PurchaseResponse::parse(status, false, Some(1), b"{}");
                let [lag, latency] = [lag, latency].map(Duration::from_millis);
                Record::new(&plan.burst_order(buyer), 0, *at + lag, latency, response)
            });
            let why = load.why_behind(&arrivals, &records.collect::<Vec<_>>());

            // The limits apply to the p95, so up to 10 of 200 buyers may be late or slow.
            let expected = match fault {
                Fault::Late if affected > 10 => Some("the load test could not keep up"),
                Fault::Slow if affected > 10 => Some("the shop could not keep up"),
                Fault::Unserved => Some("the shop could not keep up"),
                _ => None,
            };
            assert_eq!(why.as_deref().and_then(|why| why.split(':').next()), expected, "seed {seed}");
        }
    }

    #[test]
    fn the_low_rates_get_most_of_the_sales() {
        let [arrivals, _] = load(300).arrivals(1, seconds(1, false), 1);
        assert!(arrivals.len() as u32 / BUYERS * SEATS >= 2500);
        let [full_s, quick_s] =
            [false, true].map(|is_quick| [1, 3, 10, 30, 100, 1000].map(|rate| seconds(rate, is_quick)));
        assert_eq!(full_s, [64, 36, 20, 11, 6, 5]);
        assert_eq!(quick_s, [28, 16, 8, 5, 4, 4]);
        assert_eq!(load(0).arrivals(1000, 4, 1)[0].len() as u32, BUYERS, "a slow shop still gets an event");
    }
}
