//! The table at the end of a comparison: the damage without a lock, with the lock alone, and with the lock
//! and its check. `evaluation/comparison/damage.rs` decides what each cell says.

use comfy_table::ContentArrangement;
use service_kit::table_of_numbers;

use super::cells::{NOT_RUN, refused};
use crate::evaluation::conclusion::State;
use crate::experiment::Experiment;
use crate::measurements::comparison::{ExperimentReport, SideReport};
use crate::measurements::traffic::Curve;
use crate::report::colors::Colors;
use crate::report::wrap::{WIDTH, wrap};

/// The strategies that have a column.
const COLUMNS: [&str; 3] = ["none", "raft-unfenced", "raft"];

/// The main result of a comparison.
pub(super) struct Summary {
    /// The rows, grouped by kind of damage. Empty groups are omitted.
    pub(super) groups: Vec<(&'static str, Vec<Row>)>,
    /// The results of sides that have no column.
    pub(super) notes: Vec<String>,
}

pub(super) struct Row {
    pub(super) label: String,
    pub(super) service: &'static str,
    /// The damage under each of the [`COLUMNS`].
    pub(super) damage: [String; 3],
    /// Writes that `raft`'s write check rejected.
    pub(super) refused: String,
    /// Unserved buyers per column, or `None` if all were served.
    pub(super) unserved: Option<[String; 3]>,
}

impl Summary {
    pub(super) fn of(experiments: &[ExperimentReport]) -> Self {
        let mut seat_rows = Vec::new();
        let mut charge_rows = Vec::new();
        let mut notes = Vec::new();
        // The experiment `traffic` has its own table.
        let experiments: Vec<_> = experiments.iter().filter(|it| it.traffic.is_none()).collect();
        for experiment in &experiments {
            let group = if experiment.name.is_about_seats() { &mut seat_rows } else { &mut charge_rows };
            for (label, sides) in experiment.rows() {
                let side = |column| sides.iter().find(|side| experiment.protection(side) == column);
                if COLUMNS.iter().any(|&column| side(column).is_some()) {
                    let service = experiment.name.service();
                    let unserved = COLUMNS.map(|column| side(column).map(SideReport::unserved));
                    let has_unserved = unserved.iter().any(|count| *count > Some(0));
                    let unserved = unserved.map(|count| count.map_or(NOT_RUN.into(), |n| format!("({n})")));
                    group.push(Row {
                        unserved: has_unserved.then_some(unserved),
                        label: label.clone(),
                        service,
                        damage: COLUMNS
                            .map(|column| side(column).map_or(NOT_RUN.into(), |side| experiment.cell(side))),
                        refused: side("raft").map_or(NOT_RUN.into(), |side| refused(&side.result, service)),
                    });
                }
                let others = sides.iter().filter(|side| !COLUMNS.contains(&experiment.protection(side)));
                let others: Vec<_> = others.map(|side| experiment.describe_side(side)).collect();
                if !others.is_empty() {
                    let damage = if experiment.name.is_about_seats() { "Oversold" } else { "Extra charges" };
                    notes.push(format!("{damage} when {label}: {}.", others.join(", ")));
                }
            }
        }
        let mut groups = vec![("seats oversold", seat_rows), ("extra charges on cards", charge_rows)];
        groups.retain(|(_, rows)| !rows.is_empty());
        Self { groups, notes }
    }
}

/// Formats the `traffic` table, the main table and its notes for an 80-column terminal.
pub fn summary(experiments: &[ExperimentReport]) -> String {
    colored_summary(experiments, Colors::Off)
}

pub(super) fn colored_summary(experiments: &[ExperimentReport], colors: Colors) -> String {
    let Summary { groups, notes } = Summary::of(experiments);
    let curves = experiments.iter().filter_map(|experiment| experiment.traffic.as_ref().map(Curve::text));
    let curves: String = curves.collect();
    let notes: String = notes.iter().map(|note| wrap(note, 2)).collect();
    if groups.is_empty() {
        return curves + &notes;
    }
    let mut table = table_of(&groups, true);
    if table.lines().any(|line| line.chars().count() > WIDTH) {
        // Drop the service column to make space for words such as "untested".
        table = table_of(&groups, false);
    }
    let table: String = table.lines().map(|line| color_damage(line, colors) + "\n").collect();
    format!("{curves}\n{table}{notes}")
}

/// Colors a line's damage cells after the layout, which would count escape codes as text.
fn color_damage(line: &str, colors: Colors) -> String {
    let mut pieces: Vec<_> = line.split("  ").map(str::to_owned).collect();
    let mut cells: Vec<_> = pieces.iter_mut().filter(|piece| !piece.is_empty()).collect();
    if line.starts_with(' ')
        && let [_label, .., no_lock, lock_alone, with_check, _refused] = &mut cells[..]
    {
        for cell in [no_lock, lock_alone, with_check] {
            let text = cell.trim();
            let verdict = match text {
                NOT_RUN => continue,
                "0" => State::Pass,
                _ if text.ends_with("fail") => State::Fail,
                _ if text.starts_with(|c: char| c.is_ascii_digit()) => State::Damage,
                _ => State::Unknown,
            };
            **cell = cell.replace(text, &colors.verdict(verdict, text));
        }
    }
    pieces.join("  ")
}

fn table_of(groups: &[(&str, Vec<Row>)], has_services: bool) -> String {
    let line = |label: &str, service: &str, numbers: &[String]| {
        let words = [label].into_iter().chain(has_services.then_some(service));
        words.map(str::to_owned).chain(numbers.iter().cloned()).collect::<Vec<_>>()
    };
    let headers = ["no\nlock", "lock\nalone", "lock +\ncheck", "writes\nrefused"].map(str::to_owned);
    let mut table =
        table_of_numbers(line("\nexperiment", "\nservice", &headers), 1 + usize::from(has_services));
    if !has_services {
        // The padding of the last column is not printed.
        table.set_content_arrangement(ContentArrangement::Dynamic).set_width(WIDTH as u16 + 2);
    }
    for (damage, rows) in groups {
        table.add_row([format!("{damage}:")]);
        for Row { label, service, damage, refused, unserved } in rows {
            let numbers = [damage.as_slice(), std::slice::from_ref(refused)].concat();
            table.add_row(line(&format!("  {label}"), service, &numbers));
            if let Some(unserved) = unserved {
                table.add_row(line("    (buyers not served)", "", unserved));
            }
        }
    }
    table.trim_fmt()
}

impl ExperimentReport {
    /// Returns each row's label and sides. The `lost-reply` sides use the same lock, and thus the same
    /// column, so each gets its own row.
    fn rows(&self) -> Vec<(String, &[SideReport])> {
        if self.name != Experiment::LostReply {
            return vec![(self.scenario.clone(), &self.sides)];
        }
        self.sides
            .chunks(1)
            .map(|side| (format!("{}, {} keys", self.scenario, side[0].setting), side))
            .collect()
    }

    /// Describes a side that has no column.
    fn describe_side(&self, side: &SideReport) -> String {
        let damage = format!("{} {}", self.protection(side), self.cell(side));
        match side.unserved() {
            0 => damage,
            count => format!("{damage} ({count} not served)"),
        }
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
}

#[cfg(test)]
mod tests;
