//! `report.html`: a single file without scripts, fonts or requests to other hosts, for a projector and for a phone.
//!
//! This file calculates what is shown. `templates/report.html` has the markup, and escapes all text.

use askama::Template;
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
    let latency = ran().map(|strategy| {
        let ms = strategy.medians.latency_ms;
        let words = format!("{:.0}, {:.0}, {:.0} ms", ms.p50, ms.p95, ms.p99);
        bar(strategy, vec![ms.p50, ms.p95 - ms.p50, ms.p99 - ms.p95], words)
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
            note: "All buyers send at the same moment, so most of this time is spent in queues.",
            legend: &["half of the buyers", "95 of 100", "99 of 100"],
            bars: latency.collect(),
        },
    ];
    Page { comparison, summary: Summary::of(&comparison.experiments), charts }.to_string()
}

fn bar(strategy: &StrategyReport, parts: Vec<f64>, words: String) -> Bar {
    Bar { name: strategy.name.to_string(), parts, words }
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
    /// Returns the width of a part of a bar. The longest bar has the full width.
    fn percent(&self, part: &f64) -> f64 {
        let longest = self.bars.iter().map(|bar| bar.parts.iter().sum()).fold(f64::MIN_POSITIVE, f64::max);
        part / longest * 100.0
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
