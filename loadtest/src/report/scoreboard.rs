//! The scoreboard at the top of an HTML report: the damage in large numbers, each with a pictogram.
//!
//! A comparison has one [`Row`] for seats and one for card charges, each without and with protection. A sale
//! shows seats and charges side by side. Each [`Card`] (a UI tile) shows a green 0 only if the run tested the
//! protection.
//!
//! *Damage* means oversold seats or extra charges. A *side* is one variant of an experiment.

use buyers::judge::Kind;
use buyers::{RoundReport, SideReport, Verdict};
use ticketing_types::plural;

use super::charts::marks::{Marks, Shape};
use super::style::class_of;
use crate::explain::caveats::{DOUBLE_CHARGES, LAST_SEAT};
use crate::explain::conclusion::Conclusion;
use crate::measurements::cell::{Cell, range};
use crate::measurements::experiment_report::{ExperimentReport, is_protected, side_name};
use crate::measurements::stats::TicketStats;

/// One experiment's cards.
pub(super) struct Row {
    pub(super) subject: &'static str,
    pub(super) scenario: String,
    pub(super) cards: Vec<Card>,
}

/// A tile with one large number.
#[derive(Default)]
pub(super) struct Card {
    pub(super) title: String,
    /// The damage, or a word such as "unknown".
    pub(super) count: String,
    /// The unit of `count`. Empty if that is not a number.
    pub(super) unit: String,
    pub(super) css_class: &'static str,
    /// Further counts, each on its own line.
    pub(super) lines: Vec<String>,
    /// The pictogram.
    pub(super) marks: Option<Marks>,
    /// How many items the pictogram reserves space for. See [`Marks::of`].
    slots: i64,
}

/// Returns up to two rows: one experiment about seats, and one about card charges.
pub(super) fn of_comparison(experiments: &[ExperimentReport]) -> Vec<Row> {
    let (about_seats, about_charges): (Vec<_>, Vec<_>) = experiments
        .iter()
        .filter(|report| report.traffic.is_none() && report.rounds().next().is_some())
        .partition(|report| report.name.is_about_seats());

    let mut rows = Vec::new();
    for (subject, candidates) in [("Seats", about_seats), ("Cards", about_charges)] {
        // Prefer a failed experiment, so that another one's green 0 cannot hide it.
        let shown =
            candidates.iter().min_by_key(|report| (report.verdict != Verdict::Fail, report.name as u8));
        if let Some(report) = shown {
            rows.push(Row { subject, scenario: report.scenario.clone(), cards: cards(report) });
        }
    }
    rows
}

/// Returns a sale's two cards, or none if the audit could not count the tickets.
pub(super) fn of_sale(tickets: &TicketStats, conclusion: &Conclusion) -> Vec<Card> {
    let (Some(sold), Some(oversold)) = (tickets.sold, tickets.oversold) else { return Vec::new() };
    let is_unknown =
        conclusion.checks.iter().any(|check| check.kind == Kind::Audit && check.verdict == Verdict::Unknown);
    let is_untested = |name| {
        conclusion.explanation.iter().flat_map(|explanation| &explanation.untested).any(|gap| gap == name)
    };
    let cell = |damage: i64, races: usize, name| match damage {
        0 if is_unknown => Cell { count: None, verdict: Verdict::Unknown },
        // Also check `races`, because older reports do not list untested cases.
        0 if races == 0 || is_untested(name) => Cell { count: None, verdict: Verdict::Untested },
        _ => Cell {
            count: Some(range([damage])),
            verdict: if damage > 0 { Verdict::Damage } else { Verdict::Pass },
        },
    };

    let offered = tickets.sold_but_offered;
    let mut seat_card = if oversold == 0 && offered > 0 {
        Card::new("Seats", cell(offered, tickets.contested, LAST_SEAT), "sold seat", " still on offer")
    } else {
        Card::new("Seats", cell(oversold, tickets.contested, LAST_SEAT), "seat", " oversold")
    };
    seat_card.draw_seats(tickets.seats, sold, oversold, offered);

    let extra = tickets.double_charged.unwrap_or(0);
    let mut charge_card =
        Card::new("Cards", cell(extra, tickets.double_clicks, DOUBLE_CHARGES), "extra charge", "");
    // The count omits a double click whose requests did not overlap, or found no seat.
    charge_card.lines.push(match tickets.double_clicks {
        0 => "no double click tested this protection".to_owned(),
        count => format!("at least {} bought with a double click", plural(count, "buyer")),
    });
    charge_card.draw_charges(tickets.double_clicks as i64, extra);
    vec![seat_card, charge_card]
}

/// Returns cards for the unprotected side and the most informative protected side.
fn cards(report: &ExperimentReport) -> Vec<Card> {
    let (unprotected, protected): (Vec<_>, Vec<_>) =
        report.sides.iter().partition(|side| side.setting == report.name.unprotected());
    let rank = |side: &&SideReport| {
        let has_failed = side.verdict == Verdict::Fail;
        // The write check would prevent damage even with a broken lock, so the lock alone is stronger
        // evidence.
        let passed_with_lock_alone = side.setting == "raft-unfenced" && is_protected(side);

        // The lowest rank wins, and `false` sorts first.
        (!has_failed, !passed_with_lock_alone, side.setting != "raft", !side.name.never_oversells())
    };
    let shown = unprotected.into_iter().chain(protected.into_iter().min_by_key(rank));
    shown.map(|side| card(report, side)).collect()
}

/// Builds one side's card, whose pictogram shows its worst round.
fn card(report: &ExperimentReport, side: &SideReport) -> Card {
    let title = match side.setting {
        "none" => "Without protection".to_owned(),
        "raft-unfenced" => "With the lock alone".to_owned(),
        "raft" => "With the lock and check".to_owned(),
        "atomic" | "unique" => format!("With a {}", side_name(side.setting)),
        _ => format!("With {}", side_name(side.setting)),
    };
    let cell = report.cell(side);
    let mut card = if report.name.is_about_seats() {
        Card::new(&title, cell, "seat", " oversold")
    } else {
        Card::new(&title, cell, "extra charge", "")
    };
    if side.verdict == Verdict::Fail {
        card.title += ": an invariant was violated";
    }

    let rounds = &side.rounds;
    let worst = rounds.iter().filter(|round| round.is_counted()).max_by_key(|round| report.damage(round));
    if let Some(round) = worst.filter(|_| cell.count.is_some() || cell.verdict != Verdict::Unknown) {
        draw(report, &mut card, round);
        if rounds.len() > 1 {
            card.lines.push(format!("in the worst of {} rounds", rounds.len()));
        }
    }

    if report.has_other_damage(side) {
        card.lines.push("but the shop's records are wrong".to_owned());
    }
    match side.unserved() {
        0 => {}
        count => card.lines.push(format!("{} not served", plural(count, "buyer"))),
    }
    card
}

/// Adds a round's counts and pictogram to `card`.
fn draw(report: &ExperimentReport, card: &mut Card, round: &RoundReport) {
    // Size both sides' pictograms for the worst round, so that they share a scale.
    let damage_max = report.rounds().map(|round| report.damage(round)).max().unwrap_or(0);
    if report.name.is_about_seats() {
        card.slots = round.capacity + damage_max;
        card.draw_seats(round.capacity, round.sold, round.oversold, 0);
    } else {
        let buyers = round.account.with_ticket;
        card.slots = round.buyers + damage_max;
        card.lines.push(format!("{} got a ticket", plural(buyers, "buyer")));
        card.draw_charges(buyers.cast_signed(), round.double_charged);
    }
}

impl Card {
    /// Creates a card whose unit is `noun`, pluralized if needed, followed by `suffix`.
    fn new(title: &str, cell: Cell, noun: &str, suffix: &str) -> Self {
        let (count, unit) = match cell.count {
            Some(count) if count.is_one() => (count.to_string(), format!("{noun}{suffix}")),
            Some(count) => (count.to_string(), format!("{noun}s{suffix}")),
            None => (cell.verdict.name().to_owned(), String::new()),
        };
        Self { title: title.to_owned(), count, unit, css_class: class_of(cell.tone()), ..Self::default() }
    }

    fn draw_seats(&mut self, seats: i64, sold: i64, oversold: i64, sold_but_offered: i64) {
        self.lines.push(format!("{} for {}", plural(sold, "ticket"), plural(seats, "seat")));
        let taken = sold - oversold;
        let groups = [
            ("good", "sold", taken - sold_but_offered),
            ("offered", "sold, but still on offer", sold_but_offered),
            ("free", "free", seats - taken),
            ("bad", "ticket without a seat", oversold),
        ];
        self.marks = Marks::of(Shape::Seat, self.slots, &groups);
    }

    fn draw_charges(&mut self, first_charges: i64, extra: i64) {
        self.marks = Marks::of(
            Shape::Card,
            self.slots,
            &[("good", "first charge", first_charges), ("bad", "extra charge", extra)],
        );
    }
}
