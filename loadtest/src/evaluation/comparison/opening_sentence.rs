//! Writes the opening sentence for a comparison with expected damage: the counts without and with protection.

use buyers::RoundReport;
use ticketing_types::plural;

use super::damage::range;
use crate::experiment::Experiment;
use crate::measurements::comparison::{ExperimentReport, SideReport};

/// Describes the most basic experiment that has damage, for example: "Without a lock, the shop sold 1000
/// tickets for 100 seats; with the lock, 100."
pub(super) fn damage_in_numbers(experiments: &[&ExperimentReport]) -> Option<String> {
    let damaged = experiments.iter().flat_map(|it| it.damaged_sides().map(move |side| (it, side)));
    let (experiment, damaged) =
        damaged.min_by_key(|(it, side)| (it.name as u8, side.setting != it.name.unprotected()))?;
    let mut text = match experiment.name {
        Experiment::LastTickets => format!("{}.", experiment.contrast(damaged)),
        _ => format!("{}: {}.", experiment.scenario, experiment.contrast(damaged)),
    };
    if let Some(initial) = text.get_mut(..1) {
        initial.make_ascii_uppercase();
    }
    Some(text)
}

impl ExperimentReport {
    fn contrast(&self, damaged: &SideReport) -> String {
        let rounds = &damaged.result.rounds;
        let counts_tickets = self.name.is_about_seats() && rounds.iter().all(tickets_show_damage);
        let damage = if counts_tickets {
            format!("sold {} for {}", plural(sold(damaged), "ticket"), plural(rounds[0].capacity, "seat"))
        } else if self.name.is_about_seats() {
            format!("oversold {}", plural(self.cell(damaged), "seat"))
        } else {
            format!("made {}", plural(self.cell(damaged), "extra charge"))
        };
        let mut text = format!("{}, the shop {damage}", self.condition(damaged));
        if let Some(protected) = self.protected_side() {
            let count = if counts_tickets { sold(protected) } else { "none".to_owned() };
            text += &format!("; {}, {count}", self.condition(protected));
        }
        text
    }

    /// Returns a side that was tested and had no damage. The lock alone comes first, because the check would
    /// prevent the damage even with a broken lock.
    fn protected_side(&self) -> Option<&SideReport> {
        self.sides.iter().filter(|side| self.cell(side) == "0").min_by_key(|side| {
            (side.setting != "raft-unfenced", side.setting != "raft", !side.result.name.never_oversells())
        })
    }

    fn condition(&self, side: &SideReport) -> String {
        match side.setting {
            "none" => "without a lock".to_owned(),
            "raft-unfenced" if self.has_damage(side) => "with the lock alone".to_owned(),
            "raft-unfenced" => "with the lock".to_owned(),
            "raft" => "with the lock and check".to_owned(),
            _ if self.name == Experiment::LostReply => format!("with {}", side.name()),
            strategy => format!("with the strategy {strategy}"),
        }
    }
}

/// Whether tickets minus seats equals the oversold count. One event's free seats can hide another's oversell.
fn tickets_show_damage(round: &RoundReport) -> bool {
    round.is_counted() && round.oversold == (round.sold - round.capacity).max(0)
}

fn sold(side: &SideReport) -> String {
    range(side.result.rounds.iter().map(|round| round.sold))
}
