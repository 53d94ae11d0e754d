//! The table at the end of a comparison: the damage without a lock, with the lock alone, and with the lock
//! and its check. `judge/comparison/damage.rs` decides what each cell says.

use std::collections::BTreeSet;

use buyers::StrategyVerdict;
use comfy_table::ContentArrangement;
use service_kit::table_of_numbers;

use super::cells::{NOT_RUN, refused};
use crate::experiment::Experiment;
use crate::measurements::comparison::{ExperimentReport, SideReport};
use crate::measurements::traffic::Curve;
use crate::report::wrap::{WIDTH, wrap};

/// The strategies that have a column.
const COLUMNS: [&str; 3] = ["none", "raft-unfenced", "raft"];

/// The words of the cells, and what they mean. "untested" has several causes, so each experiment explains it.
const WORDS: [(&str, &str); 3] = [
    ("fail", "a promise was broken"),
    ("unknown", "the evidence for a verdict is missing"),
    ("skipped", "the shop cannot run this side"),
];

/// The main result of a comparison.
pub(super) struct Summary {
    /// The kinds of damage that have rows.
    pub(super) groups: Vec<(&'static str, Vec<Row>)>,
    /// The sides that have no column, and the meaning of words in the cells.
    pub(super) notes: Vec<String>,
}

pub(super) struct Row {
    pub(super) label: String,
    pub(super) service: &'static str,
    /// The damage under each of the [`COLUMNS`].
    pub(super) damage: [String; 3],
    /// Writes that the check of `raft` has refused.
    pub(super) refused: String,
}

impl Summary {
    pub(super) fn of(experiments: &[ExperimentReport]) -> Self {
        let mut rows_of_seats = Vec::new();
        let mut rows_of_cards = Vec::new();
        let mut notes = Vec::new();
        // The experiment `traffic` has its own table.
        let experiments: Vec<_> = experiments.iter().filter(|it| it.traffic.is_none()).collect();
        for experiment in &experiments {
            let group =
                if experiment.name.is_about_seats() { &mut rows_of_seats } else { &mut rows_of_cards };
            for (label, sides) in experiment.rows() {
                let side = |column| sides.iter().find(|side| experiment.protection(side) == column);
                if COLUMNS.iter().any(|&column| side(column).is_some()) {
                    let service = experiment.name.service();
                    group.push(Row {
                        label: label.clone(),
                        service,
                        damage: COLUMNS
                            .map(|column| side(column).map_or(NOT_RUN.into(), |side| experiment.cell(side))),
                        refused: side("raft").map_or(NOT_RUN.into(), |side| refused(&side.result, service)),
                    });
                }
                let others = sides.iter().filter(|side| !COLUMNS.contains(&experiment.protection(side)));
                let others: Vec<_> = others
                    .map(|side| format!("{} {}", experiment.protection(side), experiment.cell(side)))
                    .collect();
                if !others.is_empty() {
                    let damage = if experiment.name.is_about_seats() { "Oversold" } else { "Charged twice" };
                    notes.push(format!("{damage} when {label}: {}.", others.join(", ")));
                }
            }
        }
        let mut groups = vec![("seats oversold", rows_of_seats), ("cards charged twice", rows_of_cards)];
        groups.retain(|(_, rows)| !rows.is_empty());
        let cells: BTreeSet<_> =
            experiments.iter().flat_map(|it| it.sides.iter().map(|side| it.cell(side))).collect();
        let used = WORDS.iter().filter(|(word, _)| cells.iter().any(|cell| cell.ends_with(word)));
        notes.extend(used.map(|(word, meaning)| format!("{word}: {meaning}.")));
        for experiment in experiments {
            notes.extend(experiment.notes_on_untested());
            notes.extend(experiment.note_on_other_damage());
        }
        Self { groups, notes }
    }
}

/// Returns the table of `traffic`, the main table, and its notes, for a screen of 80 columns.
pub fn summary(experiments: &[ExperimentReport]) -> String {
    let Summary { groups, notes } = Summary::of(experiments);
    let curves = experiments.iter().filter_map(|experiment| experiment.traffic.as_ref().map(Curve::text));
    let curves: String = curves.collect();
    let notes: String = notes.iter().map(|note| wrap(note, 2)).collect();
    if groups.is_empty() {
        return curves + &notes;
    }
    let heads = ["\nexperiment", "\nservice", "no\nlock", "lock\nalone", "lock +\ncheck", "writes\nrefused"];
    let mut table = table_of_numbers(heads, 2);
    // The padding of the last column is not printed.
    table.set_content_arrangement(ContentArrangement::Dynamic).set_width(WIDTH as u16 + 2);
    for (damage, rows) in groups {
        table.add_row([format!("{damage}:")]);
        for Row { label, service, damage, refused } in rows {
            table.add_row(
                [format!("  {label}"), service.to_owned()].into_iter().chain(damage).chain([refused]),
            );
        }
    }
    format!("{curves}\n{}\n{notes}", table.trim_fmt())
}

impl ExperimentReport {
    /// Returns the label and the sides of each row. The sides of a lost reply have the same lock, so each has
    /// its own row.
    fn rows(&self) -> Vec<(String, &[SideReport])> {
        if self.name != Experiment::LostReply {
            return vec![(self.scenario.clone(), &self.sides)];
        }
        self.sides
            .chunks(1)
            .map(|side| (format!("{}, {} keys", self.scenario, side[0].setting), side))
            .collect()
    }

    /// Returns the strategy of the service that this experiment tests.
    fn protection(&self, side: &SideReport) -> &'static str {
        match self.name {
            Experiment::LostReply => side
                .result
                .rounds
                .first()
                .and_then(|round| round.charge_strategy)
                .map_or("raft", |it| it.name()),
            _ => side.setting,
        }
    }

    fn notes_on_untested(&self) -> BTreeSet<String> {
        let untested = self.sides.iter().filter(|side| self.cell(side) == "untested");
        let causes = untested.filter_map(|side| self.why_untested(side));
        causes.map(|why| format!("untested ({}): {why}.", self.scenario)).collect()
    }

    /// Names the sides whose race did damage of another kind than their row counts, such as a wrong number of
    /// free seats.
    fn note_on_other_damage(&self) -> Option<String> {
        let raced = self.sides.iter().filter(|side| side.result.verdict == StrategyVerdict::RaceReproduced);
        let sides: Vec<_> = raced.filter(|side| !self.has_damage(side)).map(|side| side.setting).collect();
        if sides.is_empty() {
            return None;
        }
        Some(format!(
            "damage ({}): with \"{}\", the race did another kind of damage, which this summary does not \
                 count. The section \"{}\" of the report names it.",
            self.scenario,
            sides.join("\" and \""),
            self.name.title()
        ))
    }
}

#[cfg(test)]
mod tests;
