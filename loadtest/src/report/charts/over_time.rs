//! The charts of a sale or of a k6 script over time: tickets, users, requests, response times and errors.

use super::axis::Axis;
use super::lines::{Plot, line};
use crate::measurements::stats::{Interval, RunStats, TicketStats, TimeSeries};

/// Longer runs label their time axis in minutes.
const SECONDS_MAX: f64 = 600.0;

const MILLISECONDS: &str = "milliseconds";

/// A chart over time.
pub(crate) struct Chart {
    pub(crate) title: &'static str,
    /// The CSS class and the name of each line, if there are several.
    pub(crate) legend: Vec<(&'static str, &'static str)>,
    pub(crate) plot: Plot,
}

/// One line of a chart.
struct Line {
    css_class: &'static str,
    name: &'static str,
    /// One value for each interval. `None` leaves a gap.
    values: Vec<Option<f64>>,
}

/// Draws the tickets of a sale against its seats.
pub(crate) fn tickets(series: &TimeSeries, tickets: &TicketStats) -> Chart {
    let (x, unit_s) = time_axis(series);
    let on_sale = (tickets.seats + tickets.oversold.unwrap_or(0) + tickets.sold_but_offered) as f64;
    let highest = series.intervals.iter().map(|it| it.tickets as f64).chain([on_sale]);
    let y = Axis::new("tickets so far", highest);
    let so_far = |of: fn(&Interval) -> u64| {
        let ends = series.intervals.iter().zip(1..).map(|(it, n)| (f64::from(n), of(it) as f64));
        let points = [(0.0, 0.0)].into_iter().chain(ends);
        line(points.map(|(n, count)| Some((x.percent(n * series.interval_s / unit_s), y.percent(count)))))
    };
    let mut legend = vec![("good", "tickets with a seat"), ("seats", "seats")];
    let mut paths = Vec::new();
    if series.intervals.iter().any(|it| it.oversold > 0) {
        // The green line hides the red one until the first oversold ticket.
        paths.push(("bad", so_far(|it| it.tickets)));
        legend.push(("bad", "all tickets, with the oversold ones"));
    }
    paths.push(("good", so_far(|it| it.tickets - it.oversold)));
    if tickets.sold_but_offered > 0 {
        paths.push(("offered", format!("M0 {}H100", y.percent(on_sale))));
        legend.push(("offered", "tickets if buyers take all that the stock still offers"));
    }
    paths.push(("seats", format!("M0 {}H100", y.percent(tickets.seats as f64))));
    Chart { title: "Tickets against seats", legend, plot: Plot { x, y, paths, marks: Vec::new() } }
}

/// Charts the user count and, if there were requests, their rate, latency and errors.
pub(crate) fn load(stats: &RunStats) -> Vec<Chart> {
    let series = &stats.series;
    let users = values(series, |it| Some((it.users * 100.0).round() / 100.0));
    let users = Line { css_class: "p0", name: "users", values: users };
    let mut charts = vec![draw(series, "Users", "users", &[users])];
    if stats.total.count == 0 {
        return charts;
    }

    let requests = values(series, |it| Some(it.requests as f64 / series.interval_s));
    let requests = Line { css_class: "p0", name: "requests", values: requests };
    charts.push(draw(series, "Requests", "per second", &[requests]));
    charts.push(draw(series, "Response time", MILLISECONDS, &response_times(series)));

    let css_class = if stats.total.errors > 0 { "bad" } else { "good" };
    let errors = values(series, |it| Some(it.errors as f64 / series.interval_s));
    let errors = Line { css_class, name: "errors", values: errors };
    charts.push(draw(series, "Errors", "per second", &[errors]));
    charts
}

/// Returns separate medians for a sale's tickets and "sold out" responses, or else the overall p95 and
/// median.
fn response_times(series: &TimeSeries) -> [Line; 2] {
    let has_times_of_sale = |it: &Interval| it.ticket_p50_ms.is_some() || it.sold_out_p50_ms.is_some();
    if series.intervals.iter().any(has_times_of_sale) {
        [
            Line { css_class: "p0", name: "ticket, median", values: values(series, |it| it.ticket_p50_ms) },
            Line {
                css_class: "p1",
                name: "\"sold out\", median",
                values: values(series, |it| it.sold_out_p50_ms),
            },
        ]
    } else {
        [
            Line { css_class: "p1", name: "p95", values: values(series, |it| it.p95_ms) },
            Line { css_class: "p0", name: "median", values: values(series, |it| it.p50_ms) },
        ]
    }
}

fn values(series: &TimeSeries, of: impl Fn(&Interval) -> Option<f64>) -> Vec<Option<f64>> {
    series.intervals.iter().map(of).collect()
}

fn draw(series: &TimeSeries, title: &'static str, unit: &'static str, lines: &[Line]) -> Chart {
    let all = lines.iter().flat_map(|it| &it.values).flatten().copied();
    let y = if unit == MILLISECONDS { Axis::with_fractions(unit, all) } else { Axis::new(unit, all) };
    let (x, unit_s) = time_axis(series);
    let mut paths = Vec::new();
    let mut legend = Vec::new();
    for Line { css_class, name, values } in lines {
        let positions = values.iter().enumerate().map(|(n, value)| {
            let middle = (n as f64 + 0.5) * series.interval_s / unit_s;
            value.map(|value| (x.percent(middle), y.percent(value)))
        });
        paths.push((*css_class, line(positions)));
        if lines.len() > 1 {
            legend.push((*css_class, *name));
        }
    }
    Chart { title, legend, plot: Plot { x, y, paths, marks: Vec::new() } }
}

/// Returns the time axis, and the length of its unit in seconds.
fn time_axis(series: &TimeSeries) -> (Axis, f64) {
    let seconds = series.interval_s * series.intervals.len() as f64;
    let (label, unit_s) = if seconds > SECONDS_MAX { ("minutes", 60.0) } else { ("seconds", 1.0) };
    (Axis::until(label, seconds / unit_s), unit_s)
}
