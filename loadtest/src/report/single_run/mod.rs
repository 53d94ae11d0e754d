//! [`RunReport`]: what the page and the Markdown of a sale or of a k6 script show.

mod html;
mod markdown;

use crate::judge::conclusion::Conclusion;
use crate::measurements::figures::{Column, Figures, Requests};

/// The heads of the columns with a rate, on the page and in the Markdown.
const RATES: [&str; 3] = ["per second", "RPS", "Failures/s"];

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

    /// Returns a value, and its change since the baseline.
    pub(super) fn cell(&self, row: &Requests, (head, of, write): &Column) -> (String, Option<String>) {
        let before = self.baseline.and_then(|baseline| baseline.requests(&row.method, &row.name));
        let has_exact_rates = self.baseline.is_some_and(Figures::has_exact_rates);
        let is_comparable = has_exact_rates || !RATES.contains(head);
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
