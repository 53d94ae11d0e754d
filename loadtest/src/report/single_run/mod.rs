//! [`RunReport`]: what the page and the Markdown of a sale or of a k6 script show.

mod html;
mod markdown;

use crate::evaluation::conclusion::Conclusion;
use crate::measurements::stats::{Column, Figures, Requests};

/// The heads of the columns with a rate, on the page and in the Markdown.
const RATES: [&str; 3] = ["per second", "RPS", "Failures/s"];
/// The heads of those with a count. All other columns have times.
const COUNTS: [&str; 4] = ["requests", "errors", "# Requests", "# Fails"];

pub(crate) struct RunReport<'a> {
    pub(crate) conclusion: &'a Conclusion,
    pub(crate) figures: &'a Figures,
    /// An earlier run. The tables show the changes since then.
    pub(crate) baseline: Option<&'a Figures>,
    pub(crate) notes: Option<&'a str>,
    /// The tables of goose, as text.
    pub(crate) tables: Option<String>,
}

impl RunReport<'_> {
    /// Returns the main figures, each with its name. A sale has its tickets in its story, unless an earlier
    /// release has run it.
    pub(super) fn lines(&self) -> Vec<(&'static str, String)> {
        let mut lines = self.figures.lines();
        if let Some(tickets) = self.figures.tickets
            && self.conclusion.story.is_none()
        {
            lines.insert(0, ("tickets", tickets.in_words()));
        }
        lines
    }

    /// Returns what has changed since the baseline of a sale, each line with its name.
    pub(super) fn changes(&self) -> Vec<(&'static str, String)> {
        self.baseline.map(|baseline| self.figures.changes_since(baseline)).unwrap_or_default()
    }

    pub(super) fn why_times_are_not_compared(&self) -> Option<&'static str> {
        let why = "Overall response times are not compared, because a different share of the baseline's \
            responses were tickets.";
        (!self.figures.has_same_mix_as(self.baseline?)).then_some(why)
    }

    /// Returns a value, and its change since the baseline.
    pub(super) fn cell(&self, row: &Requests, (head, of, write): &Column) -> (String, Option<String>) {
        let before = self.baseline.and_then(|baseline| baseline.requests(&row.method, &row.name));
        let is_comparable = if RATES.contains(head) {
            self.baseline.is_some_and(Figures::has_exact_rates)
        } else {
            COUNTS.contains(head) || self.why_times_are_not_compared().is_none()
        };
        let change = match (of(row), before.and_then(of)) {
            (Some(now), Some(before)) if is_comparable => {
                let sign = if now < before { '-' } else { '+' };
                Some(format!("{sign}{}", write((now - before).abs())))
            }
            _ => None,
        };
        (of(row).map_or("–".to_owned(), write), change)
    }
}
