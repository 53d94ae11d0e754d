//! Formats the `traffic` experiment's table, with one row per rate, and its notes.
//!
//! The experiment measures overselling at several arrival rates, without a lock (`none`) and with the lock
//! and its write check (`raft`).

use kit_text::table_of_numbers;
use ticketing_types::plural;

use crate::explain::caveats::list;
use crate::explain::comparison::traffic_curve::amount;
use crate::measurements::traffic::{BUYERS, Curve, Measured, Point};
use crate::report::wrap::wrap;

const NO_VALUE: &str = "–";

impl Curve {
    /// Returns the table with its title, for a screen of 80 columns.
    pub(crate) fn text(&self) -> String {
        const TITLE: &str = "Oversold tickets per 1,000 seats, and the median time to get a ticket:";
        let headers = [
            "buyers per\nsecond",
            "too many,\nno lock",
            "95 % sure\nbetween",
            "too many,\nlock+check",
            "time,\nno lock",
            "time,\nlock+check",
            "the lock\nadds",
        ];
        let mut table = table_of_numbers(headers, 0);
        for point in &self.points {
            table.add_row(point.cells());
        }

        // Show only the first reason, because the others usually differ only in their numbers.
        let reason = match &self.reasons()[..] {
            [] => None,
            [only] => Some(only.clone()),
            [first, others @ ..] => {
                Some(format!("{first} The report has {}.", plural(others.len(), "more reason")))
            }
        };
        let notes: String = reason.iter().chain(&self.notes()).map(|note| wrap(note, 2)).collect();
        format!("\n{TITLE}\n{}\n{notes}", table.trim_fmt())
    }

    /// Describes how the experiment measures, for the HTML report.
    pub(crate) fn method(&self) -> String {
        format!(
            "Each event has {} seats, and {BUYERS} buyers who arrive at random times. All events together \
             always get {} buyers per second. For an event that did not sell out, each lost update counts as \
             an oversold ticket. Compare the times at the low rates: at the high ones, the shop without a \
             lock also sells more tickets.",
            self.seats, self.load
        )
    }

    /// Says why cells are unknown.
    pub(crate) fn reasons(&self) -> Vec<String> {
        let mut reasons = Vec::new();
        for Point { rate, none, raft, .. } in &self.points {
            for (name, side) in [("no lock", none), ("lock + check", raft)] {
                if let Some(why) = &side.unknown {
                    reasons.push(format!("unknown ({rate} per second, {name}): {why}."));
                }
            }
        }
        reasons
    }

    /// Says which rows are missing, and which ones understate the damage.
    pub(crate) fn notes(&self) -> Vec<String> {
        let mut notes = Vec::new();
        if !self.not_run.is_empty() {
            let rates: Vec<_> = self.not_run.iter().map(u32::to_string).collect();
            notes.push(format!(
                "Left out, because they could not change the result: {} per second.",
                list(&rates)
            ));
        }
        if self.known().any(|point| point.rate > self.load) {
            notes.push(format!(
                "This test exceeds {} buyers per second only briefly. Sustained load can be worse.",
                self.load
            ));
        }
        notes
    }
}

impl Point {
    /// Returns the row of the table.
    pub(crate) fn cells(&self) -> [String; 7] {
        let Self { rate, none, raft, .. } = self;
        let confidence_interval = match none.too_many_per_1000 {
            Some(estimate) => estimate.between.map(amount).join("–"),
            None => NO_VALUE.to_owned(),
        };
        // Subtract the rounded times, so that the difference matches the displayed values.
        let lock_overhead = match (raft.displayed_ms(), none.displayed_ms()) {
            (Some(with_lock), Some(without_lock)) => format!("{:.1} ms", with_lock - without_lock),
            _ => NO_VALUE.to_owned(),
        };
        [
            rate.to_string(),
            none.oversold_cell(),
            confidence_interval,
            raft.oversold_cell(),
            none.latency_cell(),
            raft.latency_cell(),
            lock_overhead,
        ]
    }
}

impl Measured {
    fn oversold_cell(&self) -> String {
        self.too_many_per_1000.map_or("unknown".to_owned(), |estimate| amount(estimate.mean))
    }

    fn latency_cell(&self) -> String {
        self.displayed_ms().map_or(NO_VALUE.to_owned(), |ms| format!("{ms:.1} ms"))
    }

    /// Returns the purchase latency, rounded to the one decimal that the table shows.
    fn displayed_ms(&self) -> Option<f64> {
        self.purchase_ms.map(|ms| (ms * 10.0).round() / 10.0)
    }
}
