//! Formats a sale's final summary for the terminal.

use goose::config::GooseConfiguration;
use ticketing_types::plural;

use super::{FinishedSale, prints_tables_itself};
use crate::cli::SaleArgs;
use crate::measurements::stats::{LABEL_WIDTH, RunStats, TicketStats};
use crate::report;
use crate::report::goose_files::{GooseReports, TableCorrector};

/// Returns the text that precedes the report paths, thresholds and result. Without details, it is shortened
/// so that the whole summary fits on one screen, if possible.
pub(super) fn text(args: &SaleArgs, finished: &FinishedSale, reports: &GooseReports) -> String {
    let conclusion = &finished.conclusion;
    let mut stats = format_stats(finished, reports.baseline.as_ref());
    if reports.files.is_empty() && !args.goose.no_metrics {
        stats += "For an HTML report with charts, add --report-file sale.html.\n";
    }
    if args.details || !kit_output::stdout().is_terminal() {
        return format!(
            "{}\n{}\n{stats}",
            format_details(&args.goose, finished),
            conclusion.explanation_text()
        );
    }

    // The explanation gets the rows that the text below it leaves free. Each report's path takes one row.
    let report_placeholders = "\n".repeat(reports.files.len());
    let text_below = format!("\n\n{stats}{report_placeholders}\n{}", conclusion.text());
    format!("\n{}\n{stats}", conclusion.explanation_text_above(&text_below))
}

/// Formats the sale's statistics, and their changes since the `baseline`, an earlier run.
fn format_stats(finished: &FinishedSale, baseline: Option<&RunStats>) -> String {
    let mut text = format_rows(&finished.stats.lines());
    if finished.profiles.is_debug_shop() {
        text += "The shop is a debug build, so it is slower than a release build.\n";
    }
    if let Some(baseline) = baseline {
        text += &format!("Since the baseline:\n{}", format_rows(&finished.stats.changes_since(baseline)));
    }
    text
}

/// Formats labels and their values in two columns.
fn format_rows(lines: &[(&str, String)]) -> String {
    lines
        .iter()
        .map(|(name, line)| report::wrap(&format!("{name:LABEL_WIDTH$}{line}"), LABEL_WIDTH))
        .collect()
}

/// Returns goose's tables, the settings and all audit counts.
fn format_details(goose: &GooseConfiguration, finished: &FinishedSale) -> String {
    let FinishedSale { metrics, stats, audit, .. } = finished;
    let has_tables = !goose.no_metrics && !goose.no_print_metrics && !prints_tables_itself(goose);
    let tables = if has_tables { TableCorrector::format_all(metrics, stats.seconds) } else { String::new() };

    let mut settings = stats.settings.clone();
    if let Some(TicketStats { contested, events, .. }) = stats.tickets {
        let events = plural(events, "event");
        settings += &format!(" Buyers competed for the last seat of {contested} of {events}.");
    }
    let settings = report::wrap(&settings, 0);
    format!("{tables}\n{settings}\n{}", report::table(audit))
}
