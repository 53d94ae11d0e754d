//! [`TicketTime`]: a threshold on the time to a ticket, such as `ticket_p95 < 500`.
//!
//! goose's latency thresholds cover all responses. Under overload most of those are fast rejections, so
//! `p50 < 500` can hold while every ticket takes half a minute.

use buyers::judge::Reading;
use buyers::stats::mean;
use goose_k6::condition::Operator;
use ticketing_types::plural;

use super::{Measurement, measured, unmeasured};
use crate::cli::parse;
use crate::measurements::stats::{PercentileMethod, time};

/// A limit on one statistic of the latencies of successful purchases.
#[derive(Debug)]
pub(crate) struct TicketTime {
    /// The normalized rule, as reports show it.
    pub(super) label: String,
    statistic: Statistic,
    operator: Operator,
    limit_ms: f64,
}

#[derive(Debug, Clone, Copy, PartialEq)]
enum Statistic {
    Mean,
    Percentile(f64),
}

const MAX: Statistic = Statistic::Percentile(100.0);

impl TicketTime {
    /// Parses the parts of a rule. `name` is the part after `ticket_`, such as `p95`.
    pub(super) fn parse(name: &str, operator: Operator, limit: &str) -> Option<Self> {
        let statistic = match name {
            "avg" => Statistic::Mean,
            "max" => MAX,
            _ => {
                let percent: f64 = name.strip_prefix('p')?.parse().ok()?;
                (percent > 0.0 && percent <= 100.0).then_some(Statistic::Percentile(percent))?
            }
        };
        // Reject equality operators, which make no sense for a measured latency.
        if !operator.symbol.starts_with(['<', '>']) {
            return None;
        }

        let limit = limit.replace(' ', "");
        let limit_ms = parse::milliseconds(&limit).ok()?;
        let label = format!("ticket_{name} {} {limit}", operator.symbol);
        Some(Self { label, statistic, operator, limit_ms })
    }

    /// Measures the statistic. `undelivered` counts the tickets that the shop sold after their buyers had
    /// stopped waiting. It counts as unmeasured if their latencies could change the result.
    pub(super) fn measure(&self, latencies_ms: &[f64], undelivered: usize) -> Measurement {
        let mut latencies_ms = latencies_ms.to_vec();
        let Some(ms) = self.statistic.compute(&mut latencies_ms) else {
            return unmeasured("no buyer received a ticket");
        };
        let holds = self.operator.holds(ms, self.limit_ms);
        let observed = format!("{} ms for {}", time(ms), plural(latencies_ms.len(), "ticket"));

        // Undelivered tickets are the slowest ones. Without them, a short `--timeout` would pass any limit.
        latencies_ms.extend(std::iter::repeat_n(f64::INFINITY, undelivered));
        let worst_ms = self.statistic.compute(&mut latencies_ms).unwrap_or(ms);
        if self.operator.holds(worst_ms, self.limit_ms) != holds {
            let why = format!("it was {observed}, but {undelivered} more never reached their buyer");
            return (Reading::Unmeasured, why, Some(ms));
        }
        measured(holds, observed, ms)
    }

    /// Whether this is an upper bound on the maximum latency, which can only grow.
    pub(super) fn limits_max(&self) -> bool {
        self.statistic == MAX && self.operator.symbol.starts_with('<')
    }
}

impl Statistic {
    fn compute(self, times: &mut [f64]) -> Option<f64> {
        match self {
            Self::Mean => mean(times),
            Self::Percentile(percent) => PercentileMethod::NearestRank.percentile(times, percent),
        }
    }
}

#[cfg(test)]
mod tests {
    use rand::rngs::StdRng;
    use rand::{RngExt as _, SeedableRng as _};

    use super::super::Threshold;
    use super::*;

    fn parsed(rule: &str) -> TicketTime {
        match Threshold::parse(rule) {
            Some(Threshold::TicketTime(threshold)) => threshold,
            other => panic!("{rule}: {other:?}"),
        }
    }

    #[test]
    fn a_ticket_threshold_is_read_as_people_type_it() {
        for (typed, label, value) in [
            ("ticket_p50<500", "ticket_p50 < 500", 1237.0),
            ("Ticket median <= 1.5 s", "ticket_p50 <= 1.5s", 1237.0),
            ("ticket-p(99.9)>1m", "ticket_p99.9 > 1m", 2000.0),
            ("ticket_mean < 2s", "ticket_avg < 2s", 1500.0),
            ("ticket_max < 2s", "ticket_max < 2s", 2000.0),
        ] {
            let (.., measured) = parsed(typed).measure(&[2000.0, 890.0, 1873.0, 1237.0], 0);
            assert_eq!(parsed(typed).label, label);
            assert_eq!(measured, Some(value), "{typed}");
            assert_eq!(parsed(label).label, label, "a label must parse, as suggested commands use it");
        }
        for invalid in ["ticket_p0<5", "ticket_p101<5", "ticket_p95<fast", "ticket_p95==5", "ticket_rps<5"] {
            assert!(Threshold::parse(invalid).is_none(), "{invalid}");
        }
    }

    #[test]
    fn a_percentile_passes_only_if_that_share_of_all_sold_tickets_was_fast_enough() {
        let mut verdicts = Vec::new();
        for seed in 0..500 {
            let mut rng = StdRng::seed_from_u64(seed);
            let percent = rng.random_range(1..=100);
            let [fast, slow, undelivered] = [9, 4, 3].map(|count_max| rng.random_range(0..count_max));

            // Fast tickets just meet the limit of 500 ms, and slow ones just miss it.
            let latencies_ms = [vec![499.0; fast], vec![500.0; slow]].concat();
            let expected = match fast + slow {
                0 => Reading::Unmeasured,
                delivered if fast * 100 >= percent * (delivered + undelivered) => Reading::Met,
                delivered if fast * 100 >= percent * delivered => Reading::Unmeasured,
                _ => Reading::Missed,
            };

            let check = parsed(&format!("ticket_p{percent} < 500")).measure(&latencies_ms, undelivered);
            assert_eq!(check.0, expected, "seed {seed}: {check:?}");
            verdicts.push(expected);
        }
        assert!(
            [Reading::Met, Reading::Missed, Reading::Unmeasured].iter().all(|state| verdicts.contains(state))
        );
    }

    #[test]
    fn after_ctrl_c_only_a_missed_maximum_keeps_its_verdict() {
        for (rule, is_final) in
            [("ticket_max < 5", true), ("ticket_max < 50", false), ("ticket_p95 < 5", false)]
        {
            let (reading, _, value) = parsed(rule).measure(&[9.0], 0);
            assert_eq!(Threshold::TicketTime(parsed(rule)).is_final(reading, value), is_final, "{rule}");
        }
    }
}
