//! Formats run statistics for both the terminal and the reports.

use ticketing_types::plural;

use super::{RequestStats, RunStats, TicketStats};

pub(crate) const TIME_TO_TICKET: &str = "time to a ticket";
pub(crate) const TIME_TO_SOLD_OUT: &str = "time to \"sold out\"";
/// The width of the label column in a terminal.
pub(crate) const LABEL_WIDTH: usize = TIME_TO_SOLD_OUT.len() + 2;

/// Longer error messages are truncated.
const CAUSE_WIDTH_MAX: usize = 100;

/// A column in a request table: its header, accessor and formatter.
pub(crate) type Column = (&'static str, fn(&RequestStats) -> Option<f64>, fn(f64) -> String);

/// Formats a count. It takes an `f64` to fit the formatter type of a [`Column`].
pub(crate) fn count(count: f64) -> String {
    count.to_string()
}

/// Formats a rate as goose's tables do.
pub(crate) fn rate(per_s: f64) -> String {
    if per_s < 1000.0 { format!("{per_s:.2}") } else { format!("{per_s:.0}") }
}

/// Formats milliseconds or seconds, with fewer decimals as the value grows: 1.23, 12.3, 123.
pub(crate) fn time(value: f64) -> String {
    match value.abs() {
        ..10.0 => format!("{value:.2}"),
        ..100.0 => format!("{value:.1}"),
        _ => format!("{value:.0}"),
    }
}

impl RunStats {
    /// Returns the request rate, latencies and errors, as labelled lines.
    pub(crate) fn lines(&self) -> Vec<(&'static str, String)> {
        let total = &self.total;
        let mut lines = Vec::new();
        // With --no-metrics, goose counts nothing.
        if total.count == 0 && self.tickets.is_some() {
            return lines;
        }

        let seconds = if self.seconds < 1.0 { format!("{:.3}", self.seconds) } else { time(self.seconds) };
        let requests = format!("{} in {seconds} s, {} per second", total.count, rate(total.per_s));
        lines.push(("requests", requests));

        // A combined latency would flatter the lock, which leads to more fast "sold out" responses.
        let latencies = match self.tickets {
            Some(TicketStats { ticket_ms, sold_out_ms, .. }) if ticket_ms.or(sold_out_ms).is_some() => {
                vec![(TIME_TO_TICKET, ticket_ms), (TIME_TO_SOLD_OUT, sold_out_ms)]
            }
            _ => vec![("response time", total.ms)],
        };
        for (name, ms) in latencies {
            let Some(ms) = ms else { continue };
            // With few samples, a high percentile is merely the maximum.
            let high = [("p95", ms.p95), ("p99", ms.p99)].into_iter().filter(|&(_, value)| value < ms.max);
            let high: String = high.map(|(name, value)| format!("{name} {} ms, ", time(value))).collect();
            lines.push((name, format!("median {} ms, {high}max {} ms", time(ms.p50), time(ms.max))));
        }

        lines.push(("errors", describe_errors(total)));
        if self.prevented > 0 {
            let text =
                format!("{} were not sent during stalls; only goose's tables count them", self.prevented);
            lines.push(("prevented", text));
        }
        lines
    }
}

/// Formats the error count, followed by the most frequent cause.
fn describe_errors(requests: &RequestStats) -> String {
    let errors = requests.errors;
    let Some((cause, &count)) = requests.causes.iter().max_by_key(|(_, count)| **count) else {
        return errors.to_string();
    };
    let cause = console::truncate_str(cause, CAUSE_WIDTH_MAX, "…");
    if count == errors {
        format!("{errors} ({cause})")
    } else {
        format!("{errors} ({count} of them: {cause})")
    }
}

impl TicketStats {
    /// Formats the sold tickets against the seats, for a line labelled "tickets".
    pub(crate) fn describe(&self) -> String {
        let seats = plural(self.seats, "seat");
        match self.sold.zip(self.oversold) {
            Some((sold, oversold)) => {
                format!("{sold} for {seats}, {oversold} oversold; {} × \"sold out\"", self.sold_out)
            }
            None => format!("unknown, for {seats}: the audit could not count"),
        }
    }
}
