//! The page of a sale or of a k6 script, with its charts over time.

use askama::Template;

use super::RunReport;
use crate::measurements::figures::{
    Column, Course, Figures, Interval, Requests, Status, Tickets, count, rate, time,
};
use crate::report::charts::axis::Axis;
use crate::report::charts::lines::{Plot, line};

/// A longer run has minutes on its axis.
const SECONDS_MAX: f64 = 600.0;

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

/// A chart over time.
struct Chart {
    title: &'static str,
    /// The CSS class and the name of each line, if there are several.
    legend: Vec<(&'static str, &'static str)>,
    plot: Plot,
}

impl RunReport<'_> {
    pub(crate) fn html(&self) -> String {
        Page { report: self, figures: self.figures }.to_string()
    }
}

impl Page<'_> {
    fn tickets(&self, tickets: &Tickets) -> Chart {
        let course = &self.figures.course;
        let (x, unit_s) = time_axis(course);
        let highest = course.intervals.iter().map(|it| it.tickets as f64).chain([tickets.seats as f64]);
        let y = Axis::new("tickets so far", highest);
        let so_far = |of: fn(&Interval) -> u64| {
            let ends = course.intervals.iter().zip(1..).map(|(it, n)| (f64::from(n), of(it) as f64));
            let points = [(0.0, 0.0)].into_iter().chain(ends);
            line(points.map(|(n, count)| Some((x.percent(n * course.interval_s / unit_s), y.percent(count)))))
        };
        let mut legend = vec![("good", "tickets with a seat"), ("seats", "seats")];
        let mut paths = Vec::new();
        if course.intervals.iter().any(|it| it.oversold > 0) {
            // The green line covers the red one until the first ticket too many.
            paths.push(("bad", so_far(|it| it.tickets)));
            legend.push(("bad", "all tickets, with the oversold ones"));
        }
        paths.push(("good", so_far(|it| it.tickets - it.oversold)));
        paths.push(("seats", format!("M0 {}H100", y.percent(tickets.seats as f64))));
        Chart { title: "Tickets against seats", legend, plot: Plot { x, y, paths, marks: Vec::new() } }
    }

    fn charts(&self) -> Vec<Chart> {
        type Line = (&'static str, &'static str, fn(&Interval, f64) -> Option<f64>);
        let course = &self.figures.course;
        let chart = |title, label, lines: &[Line]| {
            let values =
                |(_, _, of): &Line| course.intervals.iter().map(|it| of(it, course.interval_s)).collect();
            let values: Vec<Vec<_>> = lines.iter().map(values).collect();
            let all = values.iter().flatten().flatten().copied();
            let y = if label == "milliseconds" {
                Axis::with_fractions(label, all)
            } else {
                Axis::new(label, all)
            };
            let (x, unit_s) = time_axis(course);
            let paths = lines.iter().zip(values).map(|(&(class, ..), values)| {
                let middle = |n: usize| x.percent((n as f64 + 0.5) * course.interval_s / unit_s);
                (
                    class,
                    line(values.iter().enumerate().map(|(n, value)| Some((middle(n), y.percent((*value)?))))),
                )
            });
            let legend = lines.iter().filter(|_| lines.len() > 1).map(|&(class, name, _)| (class, name));
            Chart {
                title,
                legend: legend.collect(),
                plot: Plot { paths: paths.collect(), x, y, marks: Vec::new() },
            }
        };
        let mut charts =
            vec![chart("Users", "users", &[("p0", "", |it, _| Some((it.users * 100.0).round() / 100.0))])];
        if self.figures.total.count > 0 {
            let errors = if self.figures.total.errors > 0 { "bad" } else { "good" };
            let is_apart = |it: &Interval| it.ticket_p50_ms.or(it.sold_out_p50_ms).is_some();
            let times: [Line; 2] = if course.intervals.iter().any(is_apart) {
                [
                    ("p0", "ticket, median", |it, _| it.ticket_p50_ms),
                    ("p1", "\"sold out\", median", |it, _| it.sold_out_p50_ms),
                ]
            } else {
                [("p1", "p95", |it, _| it.p95_ms), ("p0", "median", |it, _| it.p50_ms)]
            };
            charts.extend([
                chart("Requests", "per second", &[("p0", "", |it, s| Some(it.requests as f64 / s))]),
                chart("Response time", "milliseconds", &times),
                chart("Errors", "per second", &[(errors, "", |it, s| Some(it.errors as f64 / s))]),
            ]);
        }
        charts
    }

    /// Returns each kind of request, and their total if there are several.
    fn rows(&self) -> impl Iterator<Item = &Requests> {
        let Figures { kinds, total, .. } = self.figures;
        kinds.iter().chain((kinds.len() > 1).then_some(total))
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

/// Returns the axis of a run's time, and the seconds of its unit.
fn time_axis(course: &Course) -> (Axis, f64) {
    let seconds = course.interval_s * course.intervals.len() as f64;
    let (label, unit_s) = if seconds > SECONDS_MAX { ("minutes", 60.0) } else { ("seconds", 1.0) };
    (Axis::until(label, seconds / unit_s), unit_s)
}
