//! The page of a sale or of a k6 script, with its charts over time.

use askama::Template;

use super::RunReport;
use crate::measurements::stats::{Column, Figures, Requests, Status, Tickets, count, rate, time};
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
    figures: &'a Figures,
}

impl RunReport<'_> {
    pub(crate) fn html(&self) -> String {
        Page { report: self, figures: self.figures }.to_string()
    }
}

impl Page<'_> {
    fn cards(&self) -> Vec<Card> {
        let tickets = self.figures.tickets.as_ref();
        tickets.map(|tickets| scoreboard::of_sale(tickets, self.report.conclusion)).unwrap_or_default()
    }

    fn tickets(&self, tickets: &Tickets) -> Chart {
        over_time::tickets(&self.figures.course, tickets)
    }

    fn charts(&self) -> Vec<Chart> {
        over_time::load(self.figures)
    }

    /// Returns each kind of request, and their total if there are several.
    fn rows(&self) -> impl Iterator<Item = &Requests> {
        let Figures { kinds, total, .. } = self.figures;
        let total = if kinds.len() > 1 { Some(total) } else { None };
        kinds.iter().chain(total)
    }

    fn has_merged_names(&self) -> bool {
        self.figures.kinds.iter().any(|kind| kind.name == "(other)")
    }

    fn statuses(row: &Requests) -> String {
        let status = |(status, Status { count, avg_ms, .. }): (&u16, &Status)| match status {
            0 => format!("{count} × no response"),
            status if row.statuses.len() == 1 => format!("{count} × {status}"),
            status => format!("{count} × {status} (mean {})", time(*avg_ms)),
        };
        row.statuses.iter().map(status).collect::<Vec<_>>().join(", ")
    }
}
