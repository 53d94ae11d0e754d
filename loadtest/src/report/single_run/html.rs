//! Renders the HTML report for a sale or k6 script, with its time series charts.

use askama::Template;

use super::RunReport;
use crate::measurements::stats::{
    Column, RequestStats, RunStats, StatusStats, TicketStats, count, rate, time,
};
use crate::report::charts::over_time::{self, Chart};
use crate::report::scoreboard::{self, Card};
use crate::report::style::sheet;

const COLUMNS: [Column; 10] = [
    ("requests", |it| Some(it.count as f64), count),
    ("errors", |it| Some(it.errors as f64), count),
    ("per second", |it| Some(it.per_s), rate),
    ("mean", |it| it.ms.map(|ms| ms.avg), time),
    ("min", |it| it.ms.map(|ms| ms.min), time),
    ("median", |it| it.ms.map(|ms| ms.p50), time),
    ("p90", |it| it.ms.map(|ms| ms.p90), time),
    ("p95", |it| it.ms.map(|ms| ms.p95), time),
    ("p99", |it| it.ms.map(|ms| ms.p99), time),
    ("max", |it| it.ms.map(|ms| ms.max), time),
];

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
    fn cards(&self) -> Vec<Card> {
        let tickets = self.stats.tickets.as_ref();
        tickets.map(|tickets| scoreboard::of_sale(tickets, self.report.conclusion)).unwrap_or_default()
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

    fn has_merged_names(&self) -> bool {
        self.stats.kinds.iter().any(|kind| kind.name == "(other)")
    }

    fn statuses(row: &RequestStats) -> String {
        let status = |(status, StatusStats { count, avg_ms, .. }): (&u16, &StatusStats)| match status {
            0 => format!("{count} × no response"),
            status if row.statuses.len() == 1 => format!("{count} × {status}"),
            status => format!("{count} × {status} (mean {})", time(*avg_ms)),
        };
        row.statuses.iter().map(status).collect::<Vec<_>>().join(", ")
    }
}
