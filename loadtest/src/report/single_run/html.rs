//! Renders the HTML report for a sale or k6 script, with its time series charts.

use askama::Template;

use super::RunReport;
use crate::measurements::stats::{
    Column, P99_SAMPLES_MIN, RequestStats, RunStats, STATUS_NO_RESPONSE, StatusStats, TicketStats, count,
    rate, time,
};
use crate::report::charts::over_time::{self, Chart};
use crate::report::scoreboard::{self, Card};
use crate::report::style::sheet;

/// The columns of the request table, as `(header, accessor, formatter)`.
const COLUMNS: [Column; 10] = [
    ("requests", |row| Some(row.count as f64), count),
    ("errors", |row| Some(row.errors as f64), count),
    ("per second", |row| Some(row.per_s), rate),
    ("mean", |row| row.ms.map(|ms| ms.avg), time),
    ("min", |row| row.ms.map(|ms| ms.min), time),
    ("median", |row| row.ms.map(|ms| ms.p50), time),
    ("p90", |row| row.ms.map(|ms| ms.p90), time),
    ("p95", |row| row.ms.map(|ms| ms.p95), time),
    (
        "p99",
        |row| row.ms.filter(|ms| row.count >= P99_SAMPLES_MIN as u64 || ms.p99 < ms.max).map(|ms| ms.p99),
        time,
    ),
    ("max", |row| row.ms.map(|ms| ms.max), time),
];

/// The values and methods that `templates/run.html` uses.
#[derive(Template)]
#[template(path = "run.html")]
struct Page<'a> {
    report: &'a RunReport<'a>,
    stats: &'a RunStats,
}

impl RunReport<'_> {
    pub(crate) fn html(&self) -> String {
        Page { report: self, stats: self.stats }.to_string()
    }
}

impl Page<'_> {
    /// Returns the scoreboard's tiles. A k6 script has none.
    fn cards(&self) -> Vec<Card> {
        let tickets = self.stats.tickets.as_ref();
        tickets.map_or_default(|tickets| scoreboard::of_sale(tickets, self.report.conclusion))
    }

    fn tickets(&self, tickets: &TicketStats) -> Chart {
        over_time::tickets(&self.stats.series, tickets)
    }

    fn charts(&self) -> Vec<Chart> {
        over_time::load(self.stats)
    }

    /// Returns each kind of request, and their total if there are several.
    fn rows(&self) -> impl Iterator<Item = &RequestStats> {
        let RunStats { kinds, total, .. } = self.stats;
        let total = if kinds.len() > 1 { Some(total) } else { None };
        kinds.iter().chain(total)
    }

    /// Whether a script used so many request names that the k6 runner merged the rest under "(other)".
    fn has_merged_names(&self) -> bool {
        self.stats.kinds.iter().any(|kind| kind.name == "(other)")
    }

    /// Lists a row's count per HTTP status, with mean latencies if there are several statuses.
    fn statuses(row: &RequestStats) -> String {
        let mut parts = Vec::new();
        for (&status, StatusStats { count, avg_ms, .. }) in &row.statuses {
            let part = if status == STATUS_NO_RESPONSE {
                format!("{count} × no response")
            } else if row.statuses.len() == 1 {
                format!("{count} × {status}")
            } else {
                format!("{count} × {status} (mean {})", time(*avg_ms))
            };
            parts.push(part);
        }
        parts.join(", ")
    }
}
