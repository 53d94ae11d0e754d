//! The text with which a sale ends in the terminal.

use goose::config::GooseConfiguration;
use ticketing_types::plural;

use super::{Ended, prints_tables_itself};
use crate::cli::SaleArgs;
use crate::measurements::stats::{Figures, LABEL_WIDTH, Tickets};
use crate::report;
use crate::report::goose_files::{GooseReports, Tables};

/// Returns what is printed before the names of the reports, the thresholds and the result. Without the
/// details, all that fits on one screen.
pub(super) fn text(args: &SaleArgs, ended: &Ended, reports: &GooseReports) -> String {
    let conclusion = &ended.conclusion;
    let figures = figures(ended, reports.baseline.as_ref());
    if args.details || !kit_output::stdout().is_terminal() {
        return format!("{}\n{}\n{figures}", details(&args.goose, ended), conclusion.story_text());
    }
    let rows_of_reports = "\n".repeat(reports.files.len());
    let rest = format!("\n\n{figures}{rows_of_reports}\n{}", conclusion.text());
    format!("\n{}\n{figures}", conclusion.story_text_above(&rest))
}

fn figures(ended: &Ended, baseline: Option<&Figures>) -> String {
    let mut text = labelled(&ended.figures.lines());
    if ended.profiles.is_slow_shop() {
        text += "The shop is a debug build, so it is slower than a release build.\n";
    }
    if let Some(baseline) = baseline {
        text += &format!("Since the baseline:\n{}", labelled(&ended.figures.changes_since(baseline)));
    }
    text
}

fn labelled(lines: &[(&str, String)]) -> String {
    lines
        .iter()
        .map(|(name, line)| report::wrap(&format!("{name:LABEL_WIDTH$}{line}"), LABEL_WIDTH))
        .collect()
}

/// Returns the tables of goose, the settings, and all counts of the audit.
fn details(goose: &GooseConfiguration, Ended { metrics, figures, audit, .. }: &Ended) -> String {
    let has_tables = !goose.no_metrics && !goose.no_print_metrics && !prints_tables_itself(goose);
    let tables = if has_tables { Tables::of(metrics, figures.seconds) } else { String::new() };
    let contests = figures.tickets.map(|Tickets { contested, events, .. }| {
        format!(" Buyers competed for the last seat of {contested} of {}.", plural(events, "event"))
    });
    let settings = report::wrap(&(figures.settings.clone() + &contests.unwrap_or_default()), 0);
    format!("{tables}\n{settings}\n{}", report::audit_of_sale(audit))
}
