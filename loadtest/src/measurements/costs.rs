//! [`Costs`]: each strategy's damage and latency in `loadtest sale --strategies`, as in its JSON report.

use buyers::stats::{Percentiles, median};
use buyers::{Evidence, SideReport, Verdict};
use serde::{Deserialize, Serialize};
use ticketing_types::Strategy;

use super::stats::TicketStats;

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
    pub(crate) ticket_ms: Option<Percentiles>,
}

impl RoundCost {
    pub(crate) fn of(Evidence { plan, burst, .. }: &Evidence, tickets: &TicketStats) -> Self {
        let mut demand = vec![0_u64; plan.events as usize];
        let mut timed_buyers = 0;
        let mut latencies_ms = Vec::new();
        // An event's buyers are numbered in the order of their arrival.
        burst.for_each_buyer(|requests| {
            let demand = &mut demand[(requests[0].index % plan.events) as usize];
            *demand += u64::from(requests[0].items[0].quantity.get());
            if *demand <= plan.capacity.into() {
                timed_buyers += 1;
                let sales = requests.iter().filter(|request| request.answer.is_completed());
                latencies_ms.extend(sales.map(|sale| sale.latency_ms).reduce(f64::min));
            }
        });

        let TicketStats { oversold, double_charged, sold_but_offered, .. } = *tickets;
        let ticket_ms = (!latencies_ms.is_empty()).then(|| Percentiles::of(latencies_ms));
        Self { oversold, double_charged, sold_but_offered, timed_buyers, ticket_ms }
    }
}

impl Cost {
    pub(crate) fn new(side: &SideReport, rounds: Vec<RoundCost>) -> Self {
        let times: Option<Vec<_>> = rounds.iter().map(|round| round.ticket_ms).collect();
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

    /// Returns each round's percentiles.
    pub(crate) fn times(&self) -> impl Iterator<Item = Percentiles> + Clone {
        self.rounds.iter().filter_map(|round| round.ticket_ms)
    }

    /// Whether the two medians differ by more than the rounds' noise, given this many `comparisons`.
    ///
    /// This is Student's t-test on the logarithms of the rounds' medians, with a Bonferroni correction. A
    /// round is the unit, because the buyers of one round share the machine's state.
    pub(crate) fn clearly_differs_from(&self, other: &Self, comparisons: usize) -> bool {
        let rounds = self.times().count().min(other.times().count());
        let [(mean_a, squares_a), (mean_b, squares_b)] = [self, other].map(|cost| {
            let logs = cost.times().take(rounds).map(|ms| ms.p50.ln());
            let mean = logs.clone().sum::<f64>() / rounds as f64;
            (mean, logs.map(|log| (log - mean).powi(2)).sum::<f64>())
        });
        // The t distribution has a closed form for even degrees of freedom, here 2 × (rounds − 1). See
        // Abramowitz and Stegun, 26.7.4. `angle` is atan(t / √degrees).
        let angle = (mean_a - mean_b).abs().atan2((2.0 * (squares_a + squares_b) / rounds as f64).sqrt());
        let mut term = angle.sin();
        let mut p_value = 1.0;
        for k in 1..rounds {
            p_value -= term;
            term *= angle.cos().powi(2) * (2 * k - 1) as f64 / (2 * k) as f64;
        }
        p_value * comparisons as f64 <= FALSE_CLAIMS_MAX
    }
}
