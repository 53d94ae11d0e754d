//! [`RunReport`]: the content shared by the HTML and Markdown reports of a sale or k6 script.

mod html;
mod markdown;

use crate::explain::conclusion::Conclusion;
use crate::measurements::stats::{Column, RequestStats, RunStats};

/// [`RunReport::cell`] recognizes a rate column by these headers, which must match `html` and `markdown`.
const RATE_HEADERS: [&str; 3] = ["per second", "RPS", "Failures/s"];
/// Headers of the count columns. All remaining columns are latencies.
const COUNT_HEADERS: [&str; 4] = ["requests", "errors", "# Requests", "# Fails"];

pub(crate) struct RunReport<'a> {
    pub(crate) conclusion: &'a Conclusion,
    pub(crate) stats: &'a RunStats,
    /// An earlier run. The tables show the changes since then.
    pub(crate) baseline: Option<&'a RunStats>,
    /// The user's text from goose's `--notes`.
    pub(crate) notes: Option<&'a str>,
    /// goose's tables, as text.
    pub(crate) tables: Option<String>,
}

impl RunReport<'_> {
    /// Returns the main statistics as labelled lines. Ticket counts are included only for older reports,
    /// which have no explanation to state them.
    pub(super) fn lines(&self) -> Vec<(&'static str, String)> {
        let mut lines = self.stats.lines();
        if let Some(tickets) = self.stats.tickets
            && self.conclusion.explanation.is_none()
        {
            lines.insert(0, ("tickets", tickets.describe()));
        }
        lines
    }

    /// Returns a sale's changes since the baseline, as labelled lines.
    pub(super) fn changes(&self) -> Vec<(&'static str, String)> {
        self.baseline.map_or_default(|baseline| self.stats.changes_since(baseline))
    }

    /// Returns a note for the reader if there is a baseline whose overall latencies are not comparable.
    pub(super) fn why_times_are_not_compared(&self) -> Option<&'static str> {
        let why = "Overall response times are not compared, because a different share of the baseline's \
            responses were tickets.";
        (!self.stats.has_same_mix_as(self.baseline?)).then_some(why)
    }

    /// Formats a table cell: its value, and its change since the baseline if the two are comparable.
    pub(super) fn cell(&self, row: &RequestStats, column: &Column) -> (String, Option<String>) {
        let (header, read_value, format_value) = column;
        let before = self.baseline.and_then(|baseline| baseline.requests(&row.method, &row.name));
        let is_comparable = if RATE_HEADERS.contains(header) {
            self.baseline.is_some_and(RunStats::has_exact_rates)
        } else {
            COUNT_HEADERS.contains(header) || self.why_times_are_not_compared().is_none()
        };

        let change = match (read_value(row), before.and_then(read_value)) {
            (Some(now), Some(before)) if is_comparable => {
                let sign = if now < before { '-' } else { '+' };
                Some(format!("{sign}{}", format_value((now - before).abs())))
            }
            _ => None,
        };
        (read_value(row).map_or("–".to_owned(), format_value), change)
    }
}
