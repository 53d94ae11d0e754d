//! The charts of a sale or of a k6 script over time: tickets, users, requests, response times and errors.

use super::axis::Axis;
use super::lines::{Plot, line};
use crate::measurements::stats::{Interval, RunStats, TicketStats, TimeSeries};

/// Longer runs label their time axis in minutes.
const SECONDS_MAX: f64 = 600.0;

const MILLISECONDS: &str = "milliseconds";

/// The CSS classes for lines that are neither good nor bad.
const PRIMARY: &str = "p0";
const SECONDARY: &str = "p1";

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

    // The total that the sale would reach if buyers took every seat that the stock still offers.
    let sellable = (tickets.seats + tickets.oversold.unwrap_or(0) + tickets.sold_but_offered) as f64;
    let y_values = series.intervals.iter().map(|interval| interval.tickets as f64).chain([sellable]);
    let y = Axis::new("tickets so far", y_values);

    // Draws a running total from the origin through the end of each interval.
    let cumulative_line = |total: fn(&Interval) -> u64| {
        let mut positions = vec![(x.percent(0.0), y.percent(0.0))];
        for (interval, number) in series.intervals.iter().zip(1..) {
            let end = f64::from(number) * series.interval_s / unit_s;
            positions.push((x.percent(end), y.percent(total(interval) as f64)));
        }
        line(positions.into_iter().map(Some))
    };

    let mut legend = vec![("good", "tickets with a seat"), ("seats", "seats")];
    let mut paths = Vec::new();
    if series.intervals.iter().any(|interval| interval.oversold > 0) {
        // Drawn first, so that the "good" line covers it until the first oversold ticket.
        paths.push(("bad", cumulative_line(|interval| interval.tickets)));
        legend.push(("bad", "all tickets, with the oversold ones"));
    }
    paths.push(("good", cumulative_line(|interval| interval.tickets - interval.oversold)));
    if tickets.sold_but_offered > 0 {
        paths.push(("offered", format!("M0 {}H100", y.percent(sellable))));
        legend.push(("offered", "tickets if buyers take all that the stock still offers"));
    }
    paths.push(("seats", format!("M0 {}H100", y.percent(tickets.seats as f64))));
    Chart { title: "Tickets against seats", legend, plot: Plot { x, y, paths, marks: Vec::new() } }
}

/// Charts the user count and, if there were requests, their rate, latency and errors.
pub(crate) fn load(stats: &RunStats) -> Vec<Chart> {
    let series = &stats.series;
    let users = values(series, |interval| Some((interval.users * 100.0).round() / 100.0));
    let users = Line { css_class: PRIMARY, name: "users", values: users };
    let mut charts = vec![draw(series, "Users", "users", &[users])];
    if stats.total.count == 0 {
        return charts;
    }

    let requests = values(series, |interval| Some(interval.requests as f64 / series.interval_s));
    let requests = Line { css_class: PRIMARY, name: "requests", values: requests };
    charts.push(draw(series, "Requests", "per second", &[requests]));
    charts.push(draw(series, "Response time", MILLISECONDS, &response_times(series)));

    let css_class = if stats.total.errors > 0 { "bad" } else { "good" };
    let errors = values(series, |interval| Some(interval.errors as f64 / series.interval_s));
    let errors = Line { css_class, name: "errors", values: errors };
    charts.push(draw(series, "Errors", "per second", &[errors]));
    charts
}

/// Returns separate medians for a sale's tickets and "sold out" responses, or else the overall p95 and
/// median.
fn response_times(series: &TimeSeries) -> [Line; 2] {
    let has_sale_latencies =
        |interval: &Interval| interval.ticket_p50_ms.is_some() || interval.sold_out_p50_ms.is_some();
    if series.intervals.iter().any(has_sale_latencies) {
        [
            Line {
                css_class: PRIMARY,
                name: "ticket, median",
                values: values(series, |interval| interval.ticket_p50_ms),
            },
            Line {
                css_class: SECONDARY,
                name: "\"sold out\", median",
                values: values(series, |interval| interval.sold_out_p50_ms),
            },
        ]
    } else {
        [
            Line { css_class: SECONDARY, name: "p95", values: values(series, |interval| interval.p95_ms) },
            Line { css_class: PRIMARY, name: "median", values: values(series, |interval| interval.p50_ms) },
        ]
    }
}

fn values(series: &TimeSeries, read: impl Fn(&Interval) -> Option<f64>) -> Vec<Option<f64>> {
    series.intervals.iter().map(read).collect()
}

/// Builds a chart from `lines`, placing each value at the middle of its interval.
fn draw(series: &TimeSeries, title: &'static str, unit: &'static str, lines: &[Line]) -> Chart {
    let all_values = lines.iter().flat_map(|line| &line.values).flatten().copied();
    let y = if unit == MILLISECONDS {
        Axis::with_fractions(unit, all_values)
    } else {
        Axis::new(unit, all_values)
    };
    let (x, unit_s) = time_axis(series);
    let mut paths = Vec::new();
    let mut legend = Vec::new();
    for Line { css_class, name, values } in lines {
        let positions = values.iter().enumerate().map(|(index, value)| {
            let middle = (index as f64 + 0.5) * series.interval_s / unit_s;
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
