//! Renders the Markdown report for a sale or k6 script. Table titles and columns match goose's Markdown
//! report.

use super::RunReport;
use crate::measurements::stats::{Column, RequestStats, count, rate, time};
use crate::report::conclusion::markdown_cell;

const REQUESTS: [Column; 7] = [
    ("# Requests", |it| Some(it.count as f64), count),
    ("# Fails", |it| Some(it.errors as f64), count),
    ("Average (ms)", |it| it.ms.map(|ms| ms.avg), time),
    ("Min (ms)", |it| it.ms.map(|ms| ms.min), time),
    ("Max (ms)", |it| it.ms.map(|ms| ms.max), time),
    ("RPS", |it| Some(it.per_s), rate),
    ("Failures/s", |it| Some(it.per_s * it.errors as f64 / it.count.max(1) as f64), rate),
];

const TIMES: [Column; 8] = [
    ("50%ile (ms)", |it| it.ms.map(|ms| ms.p50), time),
    ("60%ile (ms)", |it| it.ms.map(|ms| ms.p60), time),
    ("70%ile (ms)", |it| it.ms.map(|ms| ms.p70), time),
    ("80%ile (ms)", |it| it.ms.map(|ms| ms.p80), time),
    ("90%ile (ms)", |it| it.ms.map(|ms| ms.p90), time),
    ("95%ile (ms)", |it| it.ms.map(|ms| ms.p95), time),
    ("99%ile (ms)", |it| it.ms.map(|ms| ms.p99), time),
    ("100%ile (ms)", |it| it.ms.map(|ms| ms.max), time),
];

impl RunReport<'_> {
    pub(crate) fn markdown(&self) -> String {
        let stats = self.stats;
        let mut text = format!("# {}\n\n{}", markdown_cell(&stats.title), self.conclusion.markdown());
        if let Some(notes) = self.notes {
            text += &format!("\nNotes: {}\n", markdown_cell(notes));
        }
        text += "\n## Summary\n\n";
        text += &items(&self.lines());
        text += &format!("\n{}\n", markdown_cell(&stats.settings));
        let changes = self.changes();
        if !changes.is_empty() {
            text += &format!("\n## Since the baseline\n\n{}", items(&changes));
            text.extend(self.why_times_are_not_compared().map(|why| format!("\n{why}\n")));
        }

        text += &self.numbers("Request Metrics", &REQUESTS);
        text += &self.numbers("Response Time Metrics", &TIMES);
        let statuses = stats.kinds.iter().flat_map(|kind| {
            kind.statuses.iter().map(move |(status, it)| {
                let avg = time(it.avg_ms);
                let min = time(it.min_ms);
                let max = time(it.max_ms);
                (kind, vec![status.to_string(), it.count.to_string(), avg, min, max])
            })
        });
        text +=
            &table("Status Code Metrics", &["Status", "#", "Average (ms)", "Min (ms)", "Max (ms)"], statuses);
        let errors = stats.kinds.iter().flat_map(|kind| {
            kind.causes
                .iter()
                .map(move |(cause, count)| (kind, vec![count.to_string(), markdown_cell(cause)]))
        });
        text += &table("Error Metrics", &["#", "Error"], errors);
        if let Some(tables) = &self.tables {
            // An indented code block needs no escaping.
            text += "\n## The tables of goose\n";
            text.extend(tables.lines().map(|line| format!("    {line}").trim_end().to_owned() + "\n"));
        }
        text
    }

    fn numbers(&self, title: &str, columns: &[Column]) -> String {
        let rows =
            self.stats.kinds.iter().chain([&self.stats.total]).filter(|row| row.count > 0).map(|row| {
                let cells = columns.iter().map(|column| match self.cell(row, column) {
                    (value, Some(change)) => format!("{value} ({change})"),
                    (value, None) => value,
                });
                (row, cells.collect())
            });
        table(title, &columns.iter().map(|column| column.0).collect::<Vec<_>>(), rows)
    }
}

fn items(lines: &[(&str, String)]) -> String {
    lines.iter().map(|(name, line)| format!("- {name}: {}\n", markdown_cell(line))).collect()
}

/// Renders a titled table, or an empty string if there are no rows.
fn table<'a>(
    title: &str,
    headers: &[&str],
    rows: impl Iterator<Item = (&'a RequestStats, Vec<String>)>,
) -> String {
    let rows = rows.map(|(kind, cells)| {
        let is_total_row = kind.method.is_empty();
        let name = if is_total_row { "Aggregated".to_owned() } else { markdown_cell(&kind.name) };
        format!("| {} | {name} | {} |\n", markdown_cell(&kind.method), cells.join(" | "))
    });
    let rows: String = rows.collect();
    if rows.is_empty() {
        return rows;
    }
    let lines = " ---: |".repeat(headers.len());
    let headers = headers.join(" | ");
    format!("\n## {title}\n\n| Method | Name | {headers} |\n| --- | --- |{lines}\n{rows}")
}
