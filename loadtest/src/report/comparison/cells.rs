//! Table cells shared by the details and the summary.

use buyers::StrategyReport;

use crate::evaluation::comparison::damage::range;

/// The cell of a side that was not run.
pub(super) const NOT_RUN: &str = "–";

/// Formats the range of a service's rejected writes over a side's rounds.
pub(super) fn refused(side: &StrategyReport, service: &str) -> String {
    // `None` if any round has no count for this service.
    let counts: Option<Vec<_>> = side.rounds.iter().map(|round| round.refused_writes.get(service)).collect();
    match counts {
        Some(counts) if counts.is_empty() => NOT_RUN.to_owned(),
        Some(counts) => range(counts.into_iter().map(|count| count.cast_signed())),
        None => "unknown".to_owned(),
    }
}
