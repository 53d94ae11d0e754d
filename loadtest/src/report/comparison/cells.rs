//! Table cells shared by the details and the summary.
//!
//! A *side* is one variant of an experiment, such as one strategy.

use buyers::SideReport;

use crate::measurements::cell::range;

/// The cell of a side that was not run.
pub(super) const NOT_RUN: &str = "–";

/// Formats how many writes a service's write check refused, as a range over a side's rounds.
pub(super) fn refused_writes(side: &SideReport, service: &str) -> String {
    // `None` if any round has no count for this service.
    let counts: Option<Vec<_>> = side.rounds.iter().map(|round| round.refused_writes.get(service)).collect();
    match counts {
        Some(counts) if counts.is_empty() => NOT_RUN.to_owned(),
        Some(counts) => range(counts.into_iter().map(|count| count.cast_signed())).to_string(),
        None => "unknown".to_owned(),
    }
}
