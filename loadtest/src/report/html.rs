//! `report.html`: a single file without scripts, fonts or requests to other hosts, for a projector and for a phone.
//!
//! This file calculates what is shown. `templates/report.html` has the markup, and escapes all text.

use askama::Template;
use buyers::stats::ServedWithin;
use buyers::{StrategyReport, StrategyVerdict};
use ticketing_types::Strategy;
use ticketing_types::plural;

use super::comparison::Comparison;
use super::summary::Summary;
use super::timeline::{Sale, Timeline};

/// Sales in the picture of a round. More would be too thin to see.
const SALES_SHOWN: usize = 40;

#[derive(Template)]
#[template(path = "report.html")]
struct Page<'a> {
    comparison: &'a Comparison,
    summary: Summary,
    /// The first one is the picture of the oversold seats.
    charts: [Chart; 3],
}

/// One bar per strategy. The legend names the parts of a bar.
struct Chart {
    title: &'static str,
    note: &'static str,
    legend: &'static [&'static str],
    bars: Vec<Bar>,
}

/// A row of a bar chart: its name, the values of its parts, and the numbers in words.
struct Bar {
    name: String,
    parts: Vec<f64>,
    words: String,
    /// Whether a further part follows that has no end: buyers who were never served.
    is_endless: bool,
}

/// Returns the page.
pub(super) fn page(comparison: &Comparison) -> String {
    let ran = || comparison.strategies.iter().filter(|strategy| !strategy.rounds.is_empty());
    let sold = ran().filter_map(|strategy| {
        let round = strategy.rounds.iter().max_by_key(|round| round.oversold)?;
        let in_words = match round.oversold {
            0 if strategy.verdict == StrategyVerdict::Unknown => "unknown".to_owned(),
            0 => format!("{} of {}", round.sold, plural(round.capacity, "seat")),
            over => format!("{} tickets for {}: {over} too many", round.sold, plural(round.capacity, "seat")),
        };
        Some(bar(strategy, vec![(round.sold - round.oversold) as f64, round.oversold as f64], in_words))
    });
    let price = ran().filter_map(|strategy| {
        let price = strategy.medians.lock_price?;
        let parts = vec![price.waiting, price.holding, price.releasing];
        let words = format!("{:.1} + {:.1} + {:.1} ms", price.waiting, price.holding, price.releasing);
        Some(bar(strategy, parts, words))
    });
    let charts = [
        Chart {
            title: "The last tickets: how many were sold",
            note: "The worst round of each strategy. raft-unfenced is the lock alone, and raft the lock with its check.",
            legend: &["tickets with a seat", "oversold: tickets without a seat"],
            bars: sold.collect(),
        },
        Chart {
            title: "The price of inventory's lock",
            note: "Milliseconds per critical section. A buyer waits while others hold the lock.",
            legend: &["waiting", "holding", "releasing"],
            bars: price.collect(),
        },
        Chart {
            title: "Time until a ticket or a refusal",
            note: "All buyers send at the same moment, so this includes their time in queues.",
            legend: &["half of the buyers", "95 of 100", "99 of 100"],
            bars: ran().map(latency).collect(),
        },
    ];
    Page { comparison, summary: Summary::of(&comparison.experiments), charts }.to_string()
}

fn bar(strategy: &StrategyReport, parts: Vec<f64>, words: String) -> Bar {
    Bar { name: strategy.name.to_string(), parts, words, is_endless: false }
}

/// Returns the times of all buyers. Those of the served buyers alone would make a shop look fast that turns most away.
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

/// Returns the style of a cell of the summary.
fn style_of(cell: &str) -> &'static str {
    match cell {
        "0" => "good",
        "–" => "",
        _ if cell.ends_with("fail") || cell.starts_with(|c: char| c.is_ascii_digit()) => "bad",
        _ => "open",
    }
}

impl Chart {
    /// Returns the width of a part of a bar. The longest bar has the full width, unless an endless one must look longer.
    fn percent(&self, part: &f64) -> f64 {
        let longest = self.bars.iter().map(|bar| bar.parts.iter().sum()).fold(f64::MIN_POSITIVE, f64::max);
        part / longest * if self.has_endless_bar() { 85.0 } else { 100.0 }
    }

    fn has_endless_bar(&self) -> bool {
        self.bars.iter().any(|bar| bar.is_endless)
    }
}

impl Timeline {
    fn shown(&self) -> &[Sale] {
        &self.sales[..self.sales.len().min(SALES_SHOWN)]
    }

    fn shown_ms(&self) -> f64 {
        self.shown().iter().map(|sale| sale.written_ms).fold(0.1, f64::max)
    }

    /// Returns where the line of a sale begins and ends, in a picture that is 1000 wide.
    fn line(&self, sale: &Sale) -> (f64, f64) {
        let x = |ms: f64| (ms / self.shown_ms() * 980.0).round() + 8.0;
        (x(sale.read_ms), x(sale.written_ms))
    }

    /// Explains why lines overlap although no sale has used an old number.
    fn why_overlaps_are_safe(&self) -> Option<&'static str> {
        match self.strategy {
            Strategy::Atomic => Some(
                "The lines overlap because atomic takes no lock. That does no harm: its write does not use the number that \
                 was read. The database compares and subtracts in one step.",
            ),
            Strategy::Optimistic => Some(
                "optimistic takes no lock. Its writes with an old number were refused and repeated; each line is the attempt \
                 that succeeded.",
            ),
            _ => None,
        }
    }

    fn collisions(&self) -> usize {
        self.sales.iter().filter(|sale| sale.collides).count()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::report::profiles::Profiles;

    #[test]
    fn text_stays_text() {
        let page = page(&Comparison {
            version: "<script>".to_owned(),
            profiles: Profiles::with_shop("demo".to_owned()),
            machine: service_kit::Machine::describe(),
            settings: "<script>".to_owned(),
            experiments: Vec::new(),
            strategies: Vec::new(),
            timelines: Vec::new(),
        });
        assert_eq!((page.matches("<script").count(), page.matches("&#60;script").count()), (0, 2));
    }
}
