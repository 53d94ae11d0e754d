//! The bar charts of the last tickets, with one bar per strategy.

use buyers::stats::ServedWithin;
use buyers::{StrategyReport, StrategyVerdict};
use ticketing_types::{Strategy, plural};

use super::axis::Axis;

pub(crate) struct Chart {
    pub(crate) title: &'static str,
    pub(crate) note: String,
    /// The names of the parts of a bar.
    pub(crate) legend: &'static [&'static str],
    pub(crate) axis: Axis,
    pub(crate) bars: Vec<Bar>,
}

/// A row of a chart: its name, the values of its parts, and the numbers in words.
pub(crate) struct Bar {
    pub(crate) name: &'static str,
    parts: Vec<f64>,
    pub(crate) words: String,
    /// Whether a further part follows that has no end: buyers who were never served.
    pub(crate) is_endless: bool,
}

impl Chart {
    pub(crate) fn sold(strategies: &[&StrategyReport]) -> Self {
        let sold = |strategy: &&StrategyReport| {
            let round = strategy.rounds.iter().max_by_key(|round| round.oversold)?;
            let seats = plural(round.capacity, "seat");
            let words = match round.oversold {
                0 if strategy.verdict == StrategyVerdict::Unknown => "unknown".to_owned(),
                0 => format!("{} of {seats}", round.sold),
                over => format!("{} for {seats}: {over} too many", round.sold),
            };
            Some(bar(strategy, vec![(round.sold - round.oversold) as f64, round.oversold as f64], words))
        };
        let bars: Vec<_> = strategies.iter().filter_map(sold).collect();
        Self {
            title: "The last tickets: how many were sold",
            note:
                "The worst round of each strategy. raft-unfenced is the lock alone, and raft the lock with \
                 its check."
                    .to_owned(),
            legend: &["tickets with a seat", "oversold: tickets without a seat"],
            axis: axis("tickets sold", &bars),
            bars,
        }
    }

    pub(crate) fn lock_price(strategies: &[&StrategyReport]) -> Self {
        let price = |strategy: &&StrategyReport| {
            if !strategy.name.takes_lock() {
                return Some(bar(strategy, Vec::new(), "takes no lock".to_owned()));
            }
            let price = strategy.medians.lock_price?;
            let words = format!("{:.1} + {:.1} + {:.1} ms", price.waiting, price.holding, price.releasing);
            Some(bar(strategy, vec![price.waiting, price.holding, price.releasing], words))
        };
        let has_lock = strategies.iter().any(|strategy| strategy.medians.lock_price.is_some());
        let bars = if has_lock { strategies.iter().filter_map(price).collect() } else { Vec::new() };
        Self {
            title: "The price of inventory's lock",
            note: "A request waits while others hold the lock, so the longer the queue, the longer the wait."
                .to_owned(),
            legend: &["waiting", "holding", "releasing"],
            axis: axis("milliseconds per request, on average", &bars),
            bars,
        }
    }

    /// Compares only strategies that do the same work. Beside one that sells ten times the tickets, a lock
    /// would look fast.
    pub(crate) fn waiting(strategies: &[&StrategyReport]) -> Self {
        let (shown, others): (Vec<&StrategyReport>, Vec<_>) = strategies.iter().partition(|strategy| {
            strategy.name.never_oversells() && strategy.rounds.iter().all(|round| round.oversold == 0)
        });
        let mut note =
            "All buyers send at the same moment, so this includes their time in queues.".to_owned();
        if !others.is_empty() {
            let names: Vec<_> = others.iter().map(|strategy| strategy.name.name()).collect();
            note += &format!(
                " Strategies that can oversell ({}) are left out, because they do more work. They sell extra \
                 tickets, or ask the database again, where the others answer \"sold out\" from memory.",
                names.join(", ")
            );
        }
        if shown.iter().any(|it| it.name.is_optimistic()) {
            let names: Vec<_> =
                Strategy::ALL.iter().filter(|it| it.is_optimistic()).map(|it| it.name()).collect();
            note += &format!(
                " {} wait for no lock, but lose time when they repeat a refused write.",
                names.join(" and ")
            );
        }
        let bars: Vec<_> = shown.into_iter().map(latency).collect();
        Self {
            title: "Time until a ticket or a refusal",
            note,
            legend: &["half of the buyers", "95 of 100", "99 of 100"],
            axis: axis("milliseconds after the buyer's click", &bars),
            bars,
        }
    }

    /// Returns the width of each part, in percent.
    pub(crate) fn widths(&self, bar: &Bar) -> Vec<f64> {
        bar.parts.iter().map(|&part| self.axis.percent(part)).collect()
    }

    pub(crate) fn has_endless_bar(&self) -> bool {
        self.bars.iter().any(|bar| bar.is_endless)
    }
}

fn axis(label: &'static str, bars: &[Bar]) -> Axis {
    // An endless bar must look longer than all others.
    let room = if bars.iter().any(|bar| bar.is_endless) { 1.2 } else { 1.0 };
    Axis::new(label, bars.iter().map(|bar| bar.parts.iter().sum::<f64>() * room))
}

fn bar(strategy: &StrategyReport, parts: Vec<f64>, words: String) -> Bar {
    Bar { name: strategy.name.name(), parts, words, is_endless: false }
}

/// Returns the times of all buyers. Those of the served buyers alone would make a shop look fast that turns
/// most away.
fn latency(strategy: &StrategyReport) -> Bar {
    let ServedWithin { p50, p95, p99 } = strategy.medians.served_within_ms;
    let times = [p50, p95, p99];
    let mut words = times.map(|time| time.map_or("never".to_owned(), |ms| format!("{ms:.0} ms"))).join(", ");
    let unserved: i64 = strategy.rounds.iter().map(|round| round.unserved).sum();
    if unserved > 0 {
        let buyers: i64 = strategy.rounds.iter().map(|round| round.buyers).sum();
        let rounds = plural(strategy.rounds.len(), "round");
        words += &format!("; {unserved} of {} not served in {rounds}", plural(buyers, "buyer"));
    }
    let ends: Vec<f64> = [0.0].into_iter().chain(times.into_iter().flatten()).collect();
    let parts = ends.windows(2).map(|pair| pair[1] - pair[0]).collect();
    Bar { is_endless: p99.is_none(), ..bar(strategy, parts, words) }
}
