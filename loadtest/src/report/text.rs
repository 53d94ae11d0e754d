//! The cells and the lines that the details and the summary both need.

use buyers::StrategyReport;
use textwrap::{Options, WordSplitter};

/// The width of the terminal.
pub(super) const WIDTH: usize = 80;

/// The cell of a side that was not run.
pub(super) const NOT_RUN: &str = "–";

/// Breaks a text between words, and indents all lines except the first.
pub fn wrap(text: &str, indent: usize) -> String {
    let indent = " ".repeat(indent);
    // Flags and URLs stay whole, so that they can be copied.
    let options = Options::new(WIDTH).break_words(false).word_splitter(WordSplitter::NoHyphenation);
    textwrap::fill(text, options.subsequent_indent(&indent)) + "\n"
}

/// Returns the lowest and the highest value.
pub(super) fn range(values: impl Iterator<Item = i64> + Clone) -> String {
    match (values.clone().min().unwrap_or(0), values.max().unwrap_or(0)) {
        (min, max) if min == max => min.to_string(),
        (min, max) => format!("{min}–{max}"),
    }
}

/// Returns the refused writes of a service, from the round with the fewest to that with the most.
pub(super) fn refused(side: &StrategyReport, service: &str) -> String {
    let counts: Option<Vec<_>> = side.rounds.iter().map(|round| round.refused_writes.get(service)).collect();
    match counts {
        Some(counts) if counts.is_empty() => NOT_RUN.to_owned(),
        Some(counts) => range(counts.into_iter().map(|count| count.cast_signed())),
        None => "unknown".to_owned(),
    }
}
