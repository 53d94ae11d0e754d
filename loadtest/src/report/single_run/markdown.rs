//! Renders the Markdown report for a sale or k6 script. Table titles and columns match goose's Markdown
//! report.

use super::RunReport;
use crate::measurements::stats::{Column, RequestStats, RunStats, count, rate, time};
use crate::report::markdown::{self, escape};

/// Each column is `(header, accessor, formatter)`.
const REQUEST_COLUMNS: [Column; 7] = [
    ("# Requests", |row| Some(row.count as f64), count),
    ("# Fails", |row| Some(row.errors as f64), count),
    ("Average (ms)", |row| row.ms.map(|ms| ms.avg), time),
    ("Min (ms)", |row| row.ms.map(|ms| ms.min), time),
    ("Max (ms)", |row| row.ms.map(|ms| ms.max), time),
    ("RPS", |row| Some(row.per_s), rate),
    ("Failures/s", |row| Some(row.per_s * row.errors as f64 / row.count.max(1) as f64), rate),
];

const PERCENTILE_COLUMNS: [Column; 8] = [
    ("50%ile (ms)", |row| row.ms.map(|ms| ms.p50), time),
    ("60%ile (ms)", |row| row.ms.map(|ms| ms.p60), time),
    ("70%ile (ms)", |row| row.ms.map(|ms| ms.p70), time),
    ("80%ile (ms)", |row| row.ms.map(|ms| ms.p80), time),
    ("90%ile (ms)", |row| row.ms.map(|ms| ms.p90), time),
    ("95%ile (ms)", |row| row.ms.map(|ms| ms.p95), time),
    ("99%ile (ms)", |row| row.ms.map(|ms| ms.p99), time),
    ("100%ile (ms)", |row| row.ms.map(|ms| ms.max), time),
];

impl RunReport<'_> {
    pub(crate) fn markdown(&self) -> String {
        let stats = self.stats;
        let mut text = format!("# {}\n\n{}", escape(&stats.title), self.conclusion.markdown());
        if let Some(notes) = self.notes {
            text += &format!("\nNotes: {}\n", escape(notes));
        }
        text += &self.script_tables();
        text += "\n## Summary\n\n";
        text += &bullet_list(&self.lines());
        text += &format!("\n{}\n", escape(&stats.settings));
        let changes = self.changes();
        if !changes.is_empty() {
            text += &format!("\n## Since the baseline\n\n{}", bullet_list(&changes));
            text.extend(self.why_times_are_not_compared().map(|why| format!("\n{why}\n")));
        }

        text += &self.metrics_table("Request Metrics", &REQUEST_COLUMNS);
        text += &self.metrics_table("Response Time Metrics", &PERCENTILE_COLUMNS);
        text += &self.status_table();
        text += &self.error_table();
        if let Some(tables) = &self.tables {
            text += &format!("\n## The tables of goose\n{}", markdown::code(tables));
        }
        text
    }

    /// Renders a k6 script's own checks and metrics, if it has any.
    fn script_tables(&self) -> String {
        let RunStats { script_checks, custom_metrics, .. } = self.stats;
        let checks = script_checks
            .iter()
            .map(|it| vec![escape(&it.label()), it.passes.to_string(), it.fails.to_string()]);
        let metrics =
            custom_metrics.iter().map(|it| vec![escape(&it.name), escape(&it.kind), escape(&it.text)]);

        let title = "Checks\n\nAs in k6, a failed check fails the run only through a threshold.";
        markdown::section(title, &["Check", "Passed", "Failed"], 1..3, &checks.collect::<Vec<_>>())
            + &markdown::section(
                "Custom Metrics",
                &["Metric", "Type", "Values"],
                0..0,
                &metrics.collect::<Vec<_>>(),
            )
    }

    /// Renders `columns` for each request kind and the total, with changes since the baseline in parentheses.
    fn metrics_table(&self, title: &str, columns: &[Column]) -> String {
        let kinds_and_total = self.stats.kinds.iter().chain([&self.stats.total]);
        let mut rows = Vec::new();
        for kind in kinds_and_total.filter(|kind| kind.count > 0) {
            let cells = columns.iter().map(|column| match self.cell(kind, column) {
                (value, Some(change)) => format!("{value} ({change})"),
                (value, None) => value,
            });
            rows.push(table_row(kind, &cells.collect::<Vec<_>>()));
        }
        let headers: Vec<_> = columns.iter().map(|(header, ..)| *header).collect();
        table(title, &headers, &rows)
    }

    fn status_table(&self) -> String {
        let mut rows = Vec::new();
        for kind in &self.stats.kinds {
            for (status, stats) in &kind.statuses {
                let [avg, min, max] = [stats.avg_ms, stats.min_ms, stats.max_ms].map(time);
                rows.push(table_row(kind, &[status.to_string(), stats.count.to_string(), avg, min, max]));
            }
        }
        table("Status Code Metrics", &["Status", "#", "Average (ms)", "Min (ms)", "Max (ms)"], &rows)
    }

    fn error_table(&self) -> String {
        let mut rows = Vec::new();
        for kind in &self.stats.kinds {
            for (cause, count) in &kind.causes {
                rows.push(table_row(kind, &[count.to_string(), escape(cause)]));
            }
        }
        table("Error Metrics", &["#", "Error"], &rows)
    }
}

fn bullet_list(lines: &[(&str, String)]) -> String {
    lines.iter().map(|(name, line)| format!("- {name}: {}\n", escape(line))).collect()
}

/// Renders a section whose rows come from [`table_row`].
fn table(title: &str, headers: &[&str], rows: &[Vec<String>]) -> String {
    let headers = [&["Method", "Name"], headers].concat();
    markdown::section(title, &headers, 2..headers.len(), rows)
}

/// Returns a row that starts with the request's method and name.
fn table_row(kind: &RequestStats, cells: &[String]) -> Vec<String> {
    let is_total_row = kind.method.is_empty();
    let name = if is_total_row { "Aggregated".to_owned() } else { escape(&kind.name) };
    [&[escape(&kind.method), name], cells].concat()
}
