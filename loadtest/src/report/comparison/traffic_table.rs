//! Formats the `traffic` experiment's table, with one row per rate, and its notes.

use service_kit::table_of_numbers;
use ticketing_types::plural;

use crate::evaluation::caveats::list;
use crate::evaluation::comparison::traffic_curve::amount;
use crate::measurements::traffic::{BUYERS, Curve, Measured, Point};
use crate::report::wrap::wrap;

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
        let sides = self
            .points
            .iter()
            .flat_map(|it| [(it.rate, "no lock", &it.none), (it.rate, "lock + check", &it.raft)]);
        let note = |(rate, name, side): (_, _, &Measured)| {
            side.unknown.as_ref().map(|why| format!("unknown ({rate} per second, {name}): {why}."))
        };
        sides.filter_map(note).collect()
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
        let too_many =
            |side: &Measured| side.too_many_per_1000.map_or("unknown".to_owned(), |it| amount(it.mean));
        let range = none.too_many_per_1000.map_or("–".to_owned(), |it| it.between.map(amount).join("–"));
        let time =
            |side: &Measured| if side.purchase_ms.is_some() { side.time() + " ms" } else { "–".to_owned() };
        // Subtract the rounded times, so that the difference matches the displayed values.
        let tenths = |side: &Measured| side.time().parse::<f64>().ok();
        let added =
            tenths(raft).zip(tenths(none)).map_or("–".to_owned(), |(a, b)| format!("{:.1} ms", a - b));
        [rate.to_string(), too_many(none), range, too_many(raft), time(none), time(raft), added]
    }
}

impl Measured {
    fn time(&self) -> String {
        self.purchase_ms.map(|ms| format!("{ms:.1}")).unwrap_or_default()
    }
}
