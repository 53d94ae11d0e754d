//! [`LiveView`]: shows a running sale on stderr. In a terminal it redraws a few lines in place; otherwise it
//! logs a line every few seconds.
//!
//! Between redraws, the cursor is parked on an empty line above the display. It stays there even if a resize
//! rewraps the lines below, so the next redraw only has to erase the rest of the screen. A warning is printed
//! on that empty line, and is not erased.

use std::time::Duration;

use buyers::stats::Percentiles;
use buyers::{Answer, Burst, Request};
use console::{Term, style, truncate_str};
use goose::config::GooseConfiguration;
use kit_output::errln;
use ticketing_types::plural;

use super::schedule::Schedule;
use super::state::SaleState;
use super::tally::Tally;
use crate::drive_goose::purchases::is_sale;
use crate::measurements::stats::{LABEL_WIDTH, TIME_TO_SOLD_OUT, TIME_TO_TICKET, time};

const DRAW_EVERY: Duration = Duration::from_millis(200);
const LOG_EVERY_S: u64 = 5;
/// The sliding window for the request rate and latencies.
const RECENT_S: f64 = 3.0;

const LOG_NOTE: &str = "live counts come from the responses; the shop's records are counted at the end";

/// Minimum terminal height: the display, the empty line above it, and one line for the shell command.
const ROWS_NEEDED: u16 = 12;
const ERASE_BELOW: &str = "\r\x1b[J";
/// Disables line wrapping, because a line that wraps during a resize would move the cursor.
const WRAP_OFF: &str = "\x1b[?7l";
const WRAP_ON: &str = "\x1b[?7h";

pub(super) struct LiveView<'a> {
    sale: &'a SaleState,
    schedule: &'a Schedule,
    terminal: Option<Term>,
    is_quiet: bool,
    is_drawn: bool,
    tally: Tally,
}

/// The sale's live metrics at one moment.
struct Snapshot {
    elapsed: Duration,
    users: usize,
    per_s: f64,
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
        // With these options, goose prints its tables during the sale.
        let is_alone = config.running_metrics.is_none() && !config.no_autostart;
        let terminal = (can_draw && is_alone).then_some(terminal);
        Self {
            sale,
            schedule,
            terminal,
            is_quiet: config.quiet > 0,
            is_drawn: false,
            tally: Tally::new(&sale.plan),
        }
    }

    /// Awaits `selling` while displaying its progress.
    pub(super) async fn during<T>(&mut self, selling: impl Future<Output = T>) -> T {
        if self.is_quiet {
            return selling.await;
        }
        let result = tokio::select! {
            result = selling => result,
            never = self.show() => never,
        };
        if let Some(snapshot) = self.snapshot()
            && self.is_drawn
        {
            self.draw(&snapshot, "The sale has ended. Counting the tickets in the shop's records.");
        }
        result
    }

    async fn show<T>(&mut self) -> T {
        let mut logged = None;
        loop {
            tokio::time::sleep(DRAW_EVERY).await;
            let Some(snapshot) = self.snapshot() else { continue };
            if self.terminal.as_ref().is_some_and(|terminal| terminal.size().0 >= ROWS_NEEDED) {
                self.draw(&snapshot, "Counted from the responses so far. Ctrl-C ends the sale early.");
                continue;
            }
            self.erase();
            let period = snapshot.elapsed.as_secs() / LOG_EVERY_S;
            match logged.replace(period) {
                None => errln!("the sale has begun{}; Ctrl-C ends it early\n{LOG_NOTE}", self.ramp_up()),
                Some(last) if last < period => errln!("{}", self.line(&snapshot)),
                Some(_) => {}
            }
        }
    }

    /// Tallies new responses and computes the live metrics. Returns `None` before the first request.
    fn snapshot(&mut self) -> Option<Snapshot> {
        let elapsed = self.sale.purchases.elapsed()?;
        let users = self.sale.users();
        let sent = self.sale.purchases.so_far();
        let Burst { records, sold_out, .. } = &*sent;
        for record in records.iter().skip(self.tally.answers) {
            self.tally.add(record);
        }
        let recent_s = elapsed.as_secs_f64().min(RECENT_S);
        let since_ms = (elapsed.as_secs_f64() - recent_s) * 1000.0;
        let is_recent = |request: &Request| request.answered_ms() >= since_ms;
        let mut recent: Vec<_> = records.iter().rev().map(Request::from).take_while(is_recent).collect();
        let sold_out: &[Request] = sold_out;
        recent.extend(sold_out.iter().rev().copied().take_while(is_recent));
        let times_of = |is_wanted: fn(&Answer) -> bool| {
            let times: Vec<_> =
                recent.iter().filter(|it| is_wanted(it.answer)).map(|it| it.latency_ms).collect();
            (!times.is_empty()).then(|| Percentiles::of(times))
        };
        let per_s = recent.len() as f64 / recent_s.max(1.0);
        Some(Snapshot {
            elapsed,
            users,
            per_s,
            ticket_ms: times_of(is_sale),
            sold_out_ms: times_of(Answer::is_sold_out),
        })
    }

    fn line(&self, snapshot: &Snapshot) -> String {
        let Tally { tickets, oversold, double_charged, errors, .. } = self.tally;
        let cards = if self.sale.double_clicks > 0 {
            format!("{}, ", plural(double_charged, "extra charge"))
        } else {
            String::new()
        };
        let median = |name, ms: Option<Percentiles>| {
            ms.map(|ms| format!("median {name} {} ms, ", time(ms.p50))).unwrap_or_default()
        };
        let medians =
            median(TIME_TO_TICKET, snapshot.ticket_ms) + &median(TIME_TO_SOLD_OUT, snapshot.sold_out_ms);
        format!(
            "{}: {}, {} for {}, {oversold} oversold, {cards}{:.0} requests/s, {medians}{}",
            self.time(snapshot),
            plural(snapshot.users, "buyer"),
            plural(tickets, "ticket"),
            plural(self.tally.seats(), "seat"),
            snapshot.per_s,
            plural(errors, "error")
        )
    }

    fn draw(&mut self, snapshot: &Snapshot, note: &str) {
        let Some(columns) = self.terminal.as_ref().map(|terminal| usize::from(terminal.size().1)) else {
            return;
        };
        let lines =
            self.lines(snapshot, columns).into_iter().chain([style(note).for_stderr().dim().to_string()]);
        let lines: Vec<_> =
            lines.map(|line| format!("\n\x1b[K{}", truncate_str(&line, columns, "…"))).collect();
        // Erase line by line, because clearing the whole display first would flicker.
        let text = lines.concat();
        let count = lines.len();
        kit_output::stderr().print(format_args!("{WRAP_OFF}\r\x1b[K{text}\x1b[J\x1b[{count}A\r{WRAP_ON}"));
        self.is_drawn = true;
    }

    fn lines(&self, snapshot: &Snapshot, columns: usize) -> Vec<String> {
        let Tally { tickets, oversold, double_charged, errors, last_error, .. } = &self.tally;
        let seats = self.tally.seats();
        let alarm = |text: String, is_bad: bool| {
            if is_bad { style(text).for_stderr().red().bold().to_string() } else { text }
        };
        let seats_text = plural(seats, "seat");
        // The bar keeps its length while the number beside it grows.
        let room = columns.saturating_sub(LABEL_WIDTH + 2 * seats_text.len() + 4).min(70);
        let count = alarm(format!("{tickets} for {seats_text}"), *oversold > 0);
        let times = |ms: Option<Percentiles>| match ms {
            Some(ms) => format!("median {} ms, p95 {} ms", time(ms.p50), time(ms.p95)),
            None => format!("no such response in the last {RECENT_S} s"),
        };
        let last_error = last_error.as_ref().map(|label| format!(", most recent: {}", label.escape_debug()));
        let mut rows = vec![
            ("time", self.time(snapshot) + &self.ramp_up()),
            ("buyers at once", snapshot.users.to_string()),
            ("tickets", bar(*tickets, seats, room) + &count),
            ("oversold", alarm(oversold.to_string(), *oversold > 0)),
        ];
        if self.sale.double_clicks > 0 {
            rows.push(("extra charges", alarm(double_charged.to_string(), *double_charged > 0)));
        }
        rows.extend([
            ("requests", format!("{:.0} per second", snapshot.per_s)),
            (TIME_TO_TICKET, times(snapshot.ticket_ms)),
            (TIME_TO_SOLD_OUT, times(snapshot.sold_out_ms)),
            ("errors", alarm(format!("{errors}{}", last_error.unwrap_or_default()), *errors > 0)),
        ]);
        rows.iter().map(|(label, text)| format!("{label:LABEL_WIDTH$}{text}")).collect()
    }

    fn time(&self, snapshot: &Snapshot) -> String {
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
        if self.is_drawn {
            self.is_drawn = false;
            kit_output::stderr().print(ERASE_BELOW);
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
    let cells = width as u64 - 2;
    let scale = (seats as f64 * 1.25).max(tickets as f64);
    let mark = ((seats as f64 / scale * cells as f64) as u64).clamp(1, cells - 1);
    // Round so that only the last seat reaches the mark, and the first oversold ticket passes it.
    let sold = tickets.min(seats) * mark / seats;
    let beyond = (tickets.saturating_sub(seats) * mark).div_ceil(seats).min(cells - mark);
    let part = |sign: &str, count: u64| style(sign.repeat(count as usize)).for_stderr();
    let free = part("░", mark - sold).dim();
    let rest = part(" ", cells - mark - beyond);
    format!("{}{free}│{}{rest} ", part("█", sold).green(), part("█", beyond).red())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_bar_passes_its_mark_exactly_when_there_are_more_tickets_than_seats() {
        let shown = |tickets, seats| console::strip_ansi_codes(&bar(tickets, seats, 12)).into_owned();
        assert_eq!(shown(0, 500), "░░░░░░░░│   ");
        assert_eq!(shown(499, 500), "███████░│   ");
        assert_eq!(shown(500, 500), "████████│   ");
        assert_eq!(shown(501, 500), "████████│█  ");
        assert_eq!(shown(1000, 500), "█████│█████ ");
        assert_eq!(shown(1000, 1), "█│█████████ ");
    }
}
