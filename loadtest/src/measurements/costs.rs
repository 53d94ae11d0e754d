//! [`Costs`]: each strategy's damage and latency in `loadtest sale --strategies`, as in its JSON report.

use buyers::stats::{Percentiles, mean, median};
use buyers::{Evidence, SideReport, Verdict};
use serde::{Deserialize, Serialize};
use ticketing_types::Strategy;

use super::stats::{P99_SAMPLES_MIN, TicketStats};

/// How often a table may claim a difference between strategies that have none.
const FALSE_CLAIMS_MAX: f64 = 0.03;

#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Costs {
    pub(crate) strategies: Vec<Cost>,
    /// The command that ran, without passwords.
    pub(crate) command: String,
    /// The database, the build profiles and the machine, in prose.
    pub(crate) settings: String,
}

/// One strategy's results.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Cost {
    pub(crate) strategy: Strategy,
    pub(crate) verdict: Verdict,
    /// Buyers who got neither a ticket nor a rejection, over all rounds.
    pub(crate) unserved: i64,
    /// The medians over the rounds. `None` if a round had no time.
    pub(crate) ticket_ms: Option<Percentiles>,
    pub(crate) rounds: Vec<RoundCost>,
}

#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct RoundCost {
    /// This and `double_charged` are `None` if the audit could not count.
    pub(crate) oversold: Option<i64>,
    pub(crate) double_charged: Option<i64>,
    pub(crate) sold_but_offered: i64,
    /// The buyers who arrived before demand passed their event's seats. Only their tickets are timed, because
    /// an unprotected shop sells more afterwards.
    pub(crate) timed_buyers: usize,
    /// Whether Ctrl-C ended the round. Its times are then left out of the table.
    #[serde(default)]
    pub(crate) is_cut_short: bool,
    pub(crate) ticket_ms: Option<Percentiles>,
}

impl Costs {
    /// Returns the name of the highest percentile that the rounds can show, and how to read it.
    pub(crate) fn tail(&self) -> (&'static str, fn(Percentiles) -> f64) {
        let mut rounds = self.strategies.iter().flat_map(Cost::whole_rounds);
        if rounds.any(|round| round.timed_buyers < P99_SAMPLES_MIN) {
            ("max", |ms| ms.max)
        } else {
            ("p99", |ms| ms.p99)
        }
    }
}

impl RoundCost {
    pub(crate) fn of(
        Evidence { plan, burst, .. }: &Evidence,
        tickets: &TicketStats,
        is_cut_short: bool,
    ) -> Self {
        let mut demand = vec![0_u64; plan.events as usize];
        let mut timed_buyers = 0;
        let mut latencies_ms = Vec::new();
        // An event's buyers are numbered in the order of their arrival.
        burst.for_each_buyer(|requests| {
            let demand = &mut demand[(requests[0].index % plan.events) as usize];
            *demand += u64::from(requests[0].items[0].quantity.get());
            if *demand <= plan.capacity.into() {
                timed_buyers += 1;
                let sales = requests.iter().filter(|request| request.response.is_completed());
                latencies_ms.extend(sales.map(|sale| sale.latency_ms).reduce(f64::min));
            }
        });

        let TicketStats { oversold, double_charged, sold_but_offered, .. } = *tickets;
        let ticket_ms = (!latencies_ms.is_empty()).then(|| Percentiles::of(latencies_ms));
        Self { oversold, double_charged, sold_but_offered, timed_buyers, is_cut_short, ticket_ms }
    }
}

impl Cost {
    pub(crate) fn new(side: &SideReport, rounds: Vec<RoundCost>) -> Self {
        let times: Option<Vec<_>> =
            rounds.iter().filter(|round| !round.is_cut_short).map(|round| round.ticket_ms).collect();
        let ticket_ms = times.filter(|times| !times.is_empty()).map(|times| {
            let median_of = |field: fn(&Percentiles) -> f64| median(times.iter().map(field));
            Percentiles {
                p50: median_of(|it| it.p50),
                p95: median_of(|it| it.p95),
                p99: median_of(|it| it.p99),
                max: median_of(|it| it.max),
            }
        });
        Self { strategy: side.name, verdict: side.verdict, unserved: side.unserved(), ticket_ms, rounds }
    }

    pub(crate) fn whole_rounds(&self) -> impl Iterator<Item = &RoundCost> + Clone {
        self.rounds.iter().filter(|round| !round.is_cut_short)
    }

    /// Returns each round's percentiles.
    pub(crate) fn times(&self) -> impl Iterator<Item = Percentiles> + Clone {
        self.whole_rounds().filter_map(|round| round.ticket_ms)
    }

    /// Whether the two medians differ by more than the rounds' noise, given this many `comparisons`.
    ///
    /// This is a paired t-test on the logarithms of the rounds' medians, with a Bonferroni correction. A
    /// round is the unit, because its buyers share the machine's state. Pairing does not assume equal noise.
    pub(crate) fn clearly_differs_from(&self, other: &Self, comparisons: usize) -> bool {
        let differences: Vec<_> =
            self.times().zip(other.times()).map(|(a, b)| (a.p50 / b.p50).ln()).collect();
        let rounds = differences.len();
        let Some(mean) = mean(&differences).filter(|_| rounds > 1) else { return false };
        let squares: f64 = differences.iter().map(|difference| (difference - mean).powi(2)).sum();
        let angle = mean.abs().atan2((squares / rounds as f64).sqrt());
        p_value(angle, rounds - 1) * comparisons as f64 <= FALSE_CLAIMS_MAX
    }
}

/// Returns the two-sided p-value of Student's t, where `angle` is atan(t / √degrees). See Abramowitz and
/// Stegun, 26.7.3 and 26.7.4.
fn p_value(angle: f64, degrees: usize) -> f64 {
    let (sin, cos) = angle.sin_cos();
    let is_even = degrees.is_multiple_of(2);
    let mut term = if is_even { sin } else { sin * cos };
    let mut sum = 0.0;
    for k in (2 + degrees % 2..=degrees).step_by(2) {
        sum += term;
        term *= cos * cos * (k - 1) as f64 / k as f64;
    }
    1.0 - if is_even { sum } else { (angle + sum) / std::f64::consts::FRAC_PI_2 }
}
