//! [`LiveView`]: shows a running sale on stderr. In a terminal it redraws a few lines in place; otherwise it
//! logs a line every few seconds.
//!
//! Between redraws, the cursor is parked on an empty line above the display. It stays there even if a resize
//! rewraps the lines below, so the next redraw only has to erase the rest of the screen. A warning is printed
//! on that empty line, and is not erased.

use std::time::Duration;

use buyers::stats::Percentiles;
use buyers::{PurchaseResponse, Request};
use console::{Term, style, truncate_str};
use goose::config::GooseConfiguration;
use kit_output::errln;
use ticketing_types::plural;

use super::state::SaleState;
use super::tally::Tally;
use crate::measurements::stats::{LABEL_WIDTH, TIME_TO_SOLD_OUT, TIME_TO_TICKET, time};
use crate::plan::sale::schedule::Schedule;
use crate::report::goose_files::prints_tables_itself;
use crate::send::purchases::is_sale;

const REDRAW_INTERVAL: Duration = Duration::from_millis(200);
const LOG_INTERVAL_S: u64 = 5;
/// The sliding window for the request rate and latencies.
const WINDOW_S: f64 = 3.0;

const LOG_NOTE: &str = "live counts come from the responses; the shop's records are counted at the end";

/// Minimum terminal height: the display, the empty line above it, and one line for the shell command.
const ROWS_MIN: u16 = 12;
const BAR_WIDTH_MAX: usize = 70;

// ANSI escape sequences. Both of these erase from the cursor onwards.
const ERASE_LINE: &str = "\x1b[K";
const ERASE_BELOW: &str = "\x1b[J";
/// Disables line wrapping, because a line that wraps during a resize would move the cursor.
const WRAP_OFF: &str = "\x1b[?7l";
const WRAP_ON: &str = "\x1b[?7h";

pub(super) struct LiveView<'a> {
    sale: &'a SaleState,
    schedule: &'a Schedule,
    /// `None` if the view cannot redraw in place, and logs lines instead.
    terminal: Option<Term>,
    is_quiet: bool,
    /// Whether the caller has already said that this sale begins.
    pub(super) is_announced: bool,
    is_on_screen: bool,
    tally: Tally,
}

/// The sale's live metrics at one moment.
struct Snapshot {
    elapsed: Duration,
    users: usize,
    requests_per_s: f64,
    ticket_ms: Option<Percentiles>,
    sold_out_ms: Option<Percentiles>,
}

impl<'a> LiveView<'a> {
    /// Must be called before the output is redirected for goose, because it inspects the real stderr.
    pub(super) fn new(sale: &'a SaleState, config: &GooseConfiguration, schedule: &'a Schedule) -> Self {
        // `console` checks the terminal and NO_COLOR only once, so trigger that check now.
        console::colors_enabled_stderr();
        let terminal = Term::read_write_pair(std::io::stdin(), kit_output::stderr());
        let can_draw = terminal.is_term() && std::env::var_os("TERM").is_none_or(|name| name != "dumb");
        let terminal = (can_draw && !prints_tables_itself(config)).then_some(terminal);
        Self {
            sale,
            schedule,
            terminal,
            is_quiet: config.quiet > 0,
            is_announced: false,
            is_on_screen: false,
            tally: Tally::new(&sale.plan),
        }
    }

    /// Awaits `selling` while displaying its progress.
    pub(super) async fn show_during<T>(&mut self, selling: impl Future<Output = T>) -> T {
        if self.is_quiet {
            return selling.await;
        }
        let result = tokio::select! {
            result = selling => result,
            never = self.refresh_forever() => never,
        };
        if let Some(snapshot) = self.snapshot()
            && self.is_on_screen
        {
            self.draw(&snapshot, "The sale has ended. Counting the tickets in the shop's records.");
        }
        result
    }

    /// Redraws or logs until the future is dropped. It never returns, so `T` can be any type.
    async fn refresh_forever<T>(&mut self) -> T {
        let mut logged_period = None;
        loop {
            tokio::time::sleep(REDRAW_INTERVAL).await;
            let Some(snapshot) = self.snapshot() else { continue };
            let size = self.terminal.as_ref().map(Term::size);
            if size.is_some_and(|(rows, _)| rows >= ROWS_MIN) {
                self.draw(&snapshot, "Counted from the responses so far. Ctrl-C ends the sale early.");
                continue;
            }

            self.erase();
            let period = snapshot.elapsed.as_secs() / LOG_INTERVAL_S;
            match logged_period.replace(period) {
                None if self.is_announced => {}
                None => errln!("the sale has begun{}; Ctrl-C ends it early\n{LOG_NOTE}", self.ramp_up()),
                Some(last) if last < period => errln!("{}", self.log_line(&snapshot)),
                Some(_) => {}
            }
        }
    }

    /// Tallies new responses and computes the live metrics. Returns `None` before the first request.
    fn snapshot(&mut self) -> Option<Snapshot> {
        let elapsed = self.sale.purchases.elapsed()?;
        let users = self.sale.users();
        let sent = self.sale.purchases.lock_recorded();
        let records = &sent.records;
        for record in records.iter().skip(self.tally.responses) {
            self.tally.add(record);
        }

        // "Sold out" responses have their own list. Both lists are in response order, so read from the end.
        let window_s = elapsed.as_secs_f64().min(WINDOW_S);
        let since_ms = (elapsed.as_secs_f64() - window_s) * 1000.0;
        let is_recent = |request: &Request| request.responded_ms() >= since_ms;
        let mut recent: Vec<_> = records.iter().rev().map(Request::from).take_while(is_recent).collect();
        recent.extend(sent.sold_out().rev().take_while(is_recent));

        let percentiles_of = |predicate: fn(&PurchaseResponse) -> bool| {
            let times: Vec<_> = recent
                .iter()
                .filter(|request| predicate(request.response))
                .map(|request| request.latency_ms)
                .collect();
            (!times.is_empty()).then(|| Percentiles::of(times))
        };
        let requests_per_s = recent.len() as f64 / window_s.max(1.0);
        Some(Snapshot {
            elapsed,
            users,
            requests_per_s,
            ticket_ms: percentiles_of(is_sale),
            sold_out_ms: percentiles_of(PurchaseResponse::is_sold_out),
        })
    }

    /// Formats the metrics as a single line, for when the display cannot be drawn.
    fn log_line(&self, snapshot: &Snapshot) -> String {
        let Tally { tickets, oversold, double_charged, errors, .. } = self.tally;
        let extra_charges = if self.sale.double_clicks > 0 {
            format!("{}, ", plural(double_charged, "extra charge"))
        } else {
            String::new()
        };
        let median = |name, ms: Option<Percentiles>| {
            ms.map_or_default(|ms| format!("median {name} {} ms, ", time(ms.p50)))
        };
        let medians =
            median(TIME_TO_TICKET, snapshot.ticket_ms) + &median(TIME_TO_SOLD_OUT, snapshot.sold_out_ms);
        format!(
            "{}: {}, {} for {}, {oversold} oversold, {extra_charges}{:.0} requests/s, {medians}{}",
            self.elapsed_text(snapshot),
            self.schedule.rate.map_or(plural(snapshot.users, "buyer"), |rate| format!("{rate} buyers/s")),
            plural(tickets, "ticket"),
            plural(self.tally.seats(), "seat"),
            snapshot.requests_per_s,
            plural(errors, "error")
        )
    }

    /// Redraws the display in place, with `note` as its last line.
    fn draw(&mut self, snapshot: &Snapshot, note: &str) {
        let Some(terminal) = &self.terminal else { return };
        let (_, columns) = terminal.size();
        let columns = usize::from(columns);
        let mut lines = self.display_lines(snapshot, columns);
        lines.push(style(note).for_stderr().dim().to_string());

        // Erase line by line, because clearing the whole display first would flicker.
        let mut frame = format!("\r{ERASE_LINE}");
        for line in &lines {
            frame += &format!("\n{ERASE_LINE}{}", truncate_str(line, columns, "…"));
        }
        let cursor_up = format!("\x1b[{}A", lines.len());
        kit_output::stderr().print(format_args!("{WRAP_OFF}{frame}{ERASE_BELOW}{cursor_up}\r{WRAP_ON}"));
        self.is_on_screen = true;
    }

    /// Formats the display's lines for a terminal that is `columns` wide.
    fn display_lines(&self, snapshot: &Snapshot, columns: usize) -> Vec<String> {
        let Tally { tickets, oversold, double_charged, errors, last_error, .. } = &self.tally;
        let seats = self.tally.seats();
        let red_if = |text: String, is_bad: bool| {
            if is_bad { style(text).for_stderr().red().bold().to_string() } else { text }
        };
        let seats_text = plural(seats, "seat");
        // Reserve a fixed space for "N for M seats", so that the bar keeps its length while N grows.
        // Twice the width of "M seats" leaves room for an N with more digits than M.
        let count_width = 2 * seats_text.len() + 4;
        let bar_width = columns.saturating_sub(LABEL_WIDTH + count_width).min(BAR_WIDTH_MAX);
        let count = red_if(format!("{tickets} for {seats_text}"), *oversold > 0);
        let times = |ms: Option<Percentiles>| match ms {
            Some(ms) => format!("median {} ms, p95 {} ms", time(ms.p50), time(ms.p95)),
            None => format!("no such response in the last {WINDOW_S} s"),
        };
        let last_error = last_error.as_ref().map(|label| format!(", most recent: {}", label.escape_debug()));

        let mut rows = vec![
            ("time", self.elapsed_text(snapshot) + &self.ramp_up()),
            match self.schedule.rate {
                Some(rate) => ("buyers per second", rate.to_string()),
                None => ("buyers at once", snapshot.users.to_string()),
            },
            ("tickets", bar(*tickets, seats, bar_width) + &count),
            ("oversold", red_if(oversold.to_string(), *oversold > 0)),
        ];
        if self.sale.double_clicks > 0 {
            rows.push(("extra charges", red_if(double_charged.to_string(), *double_charged > 0)));
        }
        rows.extend([
            ("requests", format!("{:.0} per second", snapshot.requests_per_s)),
            (TIME_TO_TICKET, times(snapshot.ticket_ms)),
            (TIME_TO_SOLD_OUT, times(snapshot.sold_out_ms)),
            ("errors", red_if(format!("{errors}{}", last_error.unwrap_or_default()), *errors > 0)),
        ]);
        rows.iter().map(|(label, text)| format!("{label:LABEL_WIDTH$}{text}")).collect()
    }

    /// Formats the elapsed and the planned time, such as "12 s of 35 s".
    fn elapsed_text(&self, snapshot: &Snapshot) -> String {
        let planned = self.schedule.time.map(|time| format!(" of {:.0} s", time.as_secs_f64().ceil()));
        format!("{} s{}", snapshot.elapsed.as_secs(), planned.unwrap_or_default())
    }

    /// Mentions the ramp-up, which explains why the sale takes longer than its `--run-time`.
    fn ramp_up(&self) -> String {
        match self.schedule.ramp_up.as_secs_f64().ceil() {
            0.0 => String::new(),
            seconds => format!(" (ramp-up: {seconds} s)"),
        }
    }

    fn erase(&mut self) {
        if self.is_on_screen {
            self.is_on_screen = false;
            kit_output::stderr().print(format_args!("\r{ERASE_BELOW}"));
        }
    }
}

impl Drop for LiveView<'_> {
    fn drop(&mut self) {
        self.erase();
    }
}

/// Draws a bar of tickets sold, with a mark at capacity. The mark moves left if oversold tickets need more
/// space.
fn bar(tickets: u64, seats: u64, width: usize) -> String {
    const WIDTH_MIN: usize = 10;
    if width < WIDTH_MIN {
        return String::new();
    }

    // The mark and the trailing space take one column each.
    let cells = width as u64 - 2;
    // The full bar stands for 25 % more tickets than seats, or for all tickets if there are more.
    let scale = (seats as f64 * 1.25).max(tickets as f64);
    let mark = ((seats as f64 / scale * cells as f64) as u64).clamp(1, cells - 1);
    // Round so that only the last seat reaches the mark, and the first oversold ticket passes it.
    let sold = tickets.min(seats) * mark / seats;
    let oversold = (tickets.saturating_sub(seats) * mark).div_ceil(seats).min(cells - mark);

    let segment = |symbol: &str, count: u64| style(symbol.repeat(count as usize)).for_stderr();
    let free = segment("░", mark - sold).dim();
    let padding = segment(" ", cells - mark - oversold);
    format!("{}{free}│{}{padding} ", segment("█", sold).green(), segment("█", oversold).red())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_bar_passes_its_mark_exactly_when_there_are_more_tickets_than_seats() {
        let render = |tickets, seats| console::strip_ansi_codes(&bar(tickets, seats, 12)).into_owned();
        assert_eq!(render(0, 500), "░░░░░░░░│   ");
        assert_eq!(render(499, 500), "███████░│   ");
        assert_eq!(render(500, 500), "████████│   ");
        assert_eq!(render(501, 500), "████████│█  ");
        assert_eq!(render(1000, 500), "█████│█████ ");
        assert_eq!(render(1000, 1), "█│█████████ ");
    }
}
