//! Formats a sale's final summary for the terminal.

use buyers::SideReport;
use goose::config::GooseConfiguration;
use goose::prelude::GooseMetrics;
use ticketing_types::plural;

use super::goose_files::{GooseReports, TableCorrector, prints_tables_itself};
use super::wrap::wrap;
use crate::cli::SaleArgs;
use crate::explain::conclusion::Conclusion;
use crate::measurements::stats::{LABEL_WIDTH, RunStats, TicketStats};

/// Returns the text that precedes the report paths, thresholds and result. Without `details`, it is shortened
/// so that the whole summary fits on one screen, if possible.
pub(crate) fn text(
    args: &SaleArgs,
    conclusion: &Conclusion,
    mut stats: String,
    details: Option<String>,
    reports: &GooseReports,
) -> String {
    if reports.files.is_empty() && !args.goose.no_metrics {
        stats += "For an HTML report with charts, add --report-file sale.html.\n";
    }
    if let Some(details) = details {
        return format!("{details}\n{}\n{stats}", conclusion.explanation_text());
    }

    // The explanation gets the rows that the text below it leaves free. Each report's path takes one row.
    let report_placeholders = "\n".repeat(reports.files.len());
    let text_below = format!("\n\n{stats}{report_placeholders}\n{}", conclusion.text());
    format!("\n{}\n{stats}", conclusion.explanation_text_above(&text_below))
}

/// Formats the sale's statistics, and their changes since the `baseline`, an earlier run.
pub(crate) fn stats(stats: &RunStats, is_debug_shop: bool, baseline: Option<&RunStats>) -> String {
    let mut text = format_rows(&stats.lines());
    if is_debug_shop {
        text += "The shop is a debug build, so it is slower than a release build.\n";
    }
    if let Some(baseline) = baseline {
        text += &format!("Since the baseline:\n{}", format_rows(&stats.changes_since(baseline)));
    }
    text
}

/// Formats labels and their values in two columns.
fn format_rows(lines: &[(&str, String)]) -> String {
    lines.iter().map(|(name, line)| wrap(&format!("{name:LABEL_WIDTH$}{line}"), LABEL_WIDTH)).collect()
}

/// Returns goose's tables, the settings and all audit counts.
pub(crate) fn details(
    goose: &GooseConfiguration,
    metrics: &GooseMetrics,
    stats: &RunStats,
    audit: &[SideReport],
) -> String {
    let has_tables = !goose.no_metrics && !goose.no_print_metrics && !prints_tables_itself(goose);
    let tables = if has_tables { TableCorrector::format_all(metrics, stats.seconds) } else { String::new() };

    let mut settings = stats.settings.clone();
    if let Some(TicketStats { contested, events, .. }) = stats.tickets {
        let events = plural(events, "event");
        settings += &format!(" Buyers competed for the last seat of {contested} of {events}.");
    }
    let settings = wrap(&settings, 0);
    format!("{tables}\n{settings}\n{}", super::table(audit))
}
