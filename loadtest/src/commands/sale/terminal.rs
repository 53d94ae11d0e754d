//! Formats a sale's final summary for the terminal.

use goose::config::GooseConfiguration;
use ticketing_types::plural;

use super::{FinishedSale, prints_tables_itself};
use crate::cli::SaleArgs;
use crate::measurements::stats::{LABEL_WIDTH, RunStats, TicketStats};
use crate::report;
use crate::report::goose_files::{GooseReports, Tables};

/// Returns the text that precedes the report paths, thresholds and result. Without details, it is shortened
/// so that the whole summary fits on one screen, if possible.
pub(super) fn text(args: &SaleArgs, finished: &FinishedSale, reports: &GooseReports) -> String {
    let conclusion = &finished.conclusion;
    let stats = stats(finished, reports.baseline.as_ref());
    if args.details || !kit_output::stdout().is_terminal() {
        return format!("{}\n{}\n{stats}", details(&args.goose, finished), conclusion.explanation_text());
    }
    let rows_of_reports = "\n".repeat(reports.files.len());
    let rest = format!("\n\n{stats}{rows_of_reports}\n{}", conclusion.text());
    format!("\n{}\n{stats}", conclusion.explanation_text_above(&rest))
}

fn stats(finished: &FinishedSale, baseline: Option<&RunStats>) -> String {
    let mut text = labelled(&finished.stats.lines());
    if finished.profiles.is_debug_shop() {
        text += "The shop is a debug build, so it is slower than a release build.\n";
    }
    if let Some(baseline) = baseline {
        text += &format!("Since the baseline:\n{}", labelled(&finished.stats.changes_since(baseline)));
    }
    text
}

fn labelled(lines: &[(&str, String)]) -> String {
    lines
        .iter()
        .map(|(name, line)| report::wrap(&format!("{name:LABEL_WIDTH$}{line}"), LABEL_WIDTH))
        .collect()
}

/// Returns goose's tables, the settings and all audit counts.
fn details(goose: &GooseConfiguration, FinishedSale { metrics, stats, audit, .. }: &FinishedSale) -> String {
    let has_tables = !goose.no_metrics && !goose.no_print_metrics && !prints_tables_itself(goose);
    let tables = if has_tables { Tables::of(metrics, stats.seconds) } else { String::new() };
    let contests = stats.tickets.map(|TicketStats { contested, events, .. }| {
        format!(" Buyers competed for the last seat of {contested} of {}.", plural(events, "event"))
    });
    let settings = report::wrap(&(stats.settings.clone() + &contests.unwrap_or_default()), 0);
    format!("{tables}\n{settings}\n{}", report::audit_of_sale(audit))
}
