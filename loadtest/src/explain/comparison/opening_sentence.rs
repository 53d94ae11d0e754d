//! Writes the opening of a comparison with expected damage: the counts without and with protection, and the
//! result of the database alone.
//!
//! *Damage* means oversold seats or extra charges. A *side* is one variant of an experiment.

use buyers::{RoundReport, SideReport};
use ticketing_types::{ChargeStrategy, Strategy, plural};

use crate::experiment::Experiment;
use crate::explain::caveats::list;
use crate::measurements::cell::{Range, range};
use crate::measurements::experiment_report::{ExperimentReport, is_protected, side_name};

/// Describes the most basic experiment that has damage, for example: "Without protection, the shop sold 1000
/// tickets for 100 seats; with the lock, 100."
pub(super) fn damage_in_numbers(experiments: &[&ExperimentReport]) -> Option<String> {
    let candidates =
        experiments.iter().flat_map(|report| report.damaged_sides().map(move |side| (report, side)));

    // `Experiment` lists the most basic one first. Within an experiment, prefer the unprotected side.
    let (experiment, damaged) = candidates
        .min_by_key(|(report, side)| (report.name as u8, side.setting != report.name.unprotected()))?;

    Some(capitalize(match experiment.name {
        Experiment::LastTickets => format!("{}.", contrast(experiment, damaged)),
        _ => format!("{}: {}.", experiment.scenario, contrast(experiment, damaged)),
    }))
}

/// Credits each database mechanism that stopped all the races in which it ran.
///
/// The warning about retries is part of the claim, so that a shortened summary cannot omit it: a column of
/// zeros would suggest that nothing else is needed.
pub(super) fn database_result(experiments: &[&ExperimentReport]) -> Option<String> {
    let mut mechanisms = Vec::new();
    let mut races = 0;
    for strategy in [Strategy::Atomic.name(), ChargeStrategy::Unique.name()] {
        let candidates = experiments.iter().filter(|report| report.name.database_alone() == strategy);
        let results: Vec<_> = candidates.filter_map(|report| report.is_database_enough()).collect();
        if !results.is_empty() && !results.contains(&false) {
            mechanisms.push(format!("a {}", side_name(strategy)));
            races += results.len();
        }
    }
    if races == 0 {
        return None;
    }

    let has_other_protection = experiments.iter().any(|report| {
        protected_side(report).is_some_and(|side| side.setting != report.name.database_alone())
    });
    let also = if has_other_protection { " also" } else { "" };
    let races = if races == 1 { "race" } else { "races" };
    Some(capitalize(format!(
        "{}{also} stopped the {races}, but retries still need a stable key. For when to add a lock, see \
         docs/strategies.md.",
        list(&mechanisms)
    )))
}

/// Describes the `damaged` side and then a protected one, without a capital letter or a full stop.
fn contrast(report: &ExperimentReport, damaged: &SideReport) -> String {
    let rounds = &damaged.rounds;
    let counts_tickets = report.name.is_about_seats() && rounds.iter().all(tickets_show_damage);
    let damage = if counts_tickets {
        format!("sold {} for {}", plural(tickets_sold(damaged), "ticket"), plural(rounds[0].capacity, "seat"))
    } else if report.name.is_about_seats() {
        format!("oversold {}", plural(report.cell(damaged), "seat"))
    } else {
        format!("made {}", plural(report.cell(damaged), "extra charge"))
    };

    let mut text = format!("{}, the shop {damage}", describe_protection(report, damaged));
    if let Some(protected) = protected_side(report) {
        let count = if counts_tickets { tickets_sold(protected).to_string() } else { "none".to_owned() };
        text += &format!("; {}, {count}", describe_protection(report, protected));
    }
    text
}

/// Returns a side that was tested and had no damage. The lock alone (`raft-unfenced`) comes first,
/// because `raft`'s write check would prevent the damage even with a broken lock.
fn protected_side(report: &ExperimentReport) -> Option<&SideReport> {
    report.sides.iter().filter(|side| is_protected(side)).min_by_key(|side| {
        // `false` sorts first, so this prefers the lock alone, then `raft`, then any safe strategy.
        (side.setting != "raft-unfenced", side.setting != "raft", !side.name.never_oversells())
    })
}

/// Names a side in a phrase such as "with the lock".
fn describe_protection(report: &ExperimentReport, side: &SideReport) -> String {
    match side.setting {
        "none" => "without protection".to_owned(),
        "raft-unfenced" if report.has_damage(side) => "with the lock alone".to_owned(),
        "raft-unfenced" => "with the lock".to_owned(),
        "raft" => "with the lock and check".to_owned(),
        _ if report.name.tests_payment_key() => format!("with {}", side_name(side.setting)),
        strategy => format!("with the strategy {strategy}"),
    }
}

/// Whether tickets minus seats equals the oversold count. One event's free seats can hide another's oversell.
fn tickets_show_damage(round: &RoundReport) -> bool {
    round.is_counted() && round.oversold == (round.sold - round.capacity).max(0)
}

fn capitalize(mut text: String) -> String {
    if let Some(initial) = text.get_mut(..1) {
        initial.make_ascii_uppercase();
    }
    text
}

/// Returns the range of sold tickets over a side's rounds.
fn tickets_sold(side: &SideReport) -> Range {
    range(side.rounds.iter().map(|round| round.sold))
}
