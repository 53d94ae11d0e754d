//! The table at the end of a comparison: the damage without a lock, with the lock alone, and with the lock
//! and its check. `evaluation/comparison/outcome.rs` decides what each cell says.
//!
//! *Damage* means oversold seats or extra charges. A *side* is one variant of an experiment, and fills one
//! cell.

use comfy_table::ContentArrangement;
use service_kit::table_of_numbers;

use super::cells::{NOT_RUN, refused_writes};
use crate::evaluation::conclusion::State;
use crate::measurements::comparison::{ExperimentReport, SideReport};
use crate::measurements::traffic::Curve;
use crate::report::colors::Colors;
use crate::report::wrap::{WIDTH, wrap};

/// The strategies that have a column: no lock, the lock alone, and the lock with its write check.
const COLUMNS: [&str; 3] = ["none", "raft-unfenced", "raft"];

/// The main result of a comparison.
pub(super) struct Summary {
    /// The rows, grouped by kind of damage. Empty groups are omitted.
    pub(super) groups: Vec<(&'static str, Vec<Row>)>,
    /// The results of sides that have no column.
    pub(super) notes: Vec<String>,
}

/// One scenario's cells, shared by the terminal and the HTML report.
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

/// Whether the terminal table names each row's service.
#[derive(PartialEq)]
enum ServiceColumn {
    Shown,
    Hidden,
}

impl Summary {
    pub(super) fn of(experiments: &[ExperimentReport]) -> Self {
        let mut seat_rows = Vec::new();
        let mut charge_rows = Vec::new();
        let mut notes = Vec::new();
        // The experiment `traffic` has its own table.
        for experiment in experiments.iter().filter(|experiment| experiment.traffic.is_none()) {
            let group = if experiment.name.is_about_seats() { &mut seat_rows } else { &mut charge_rows };
            for (label, sides) in experiment.sides_by_row() {
                group.extend(experiment.row(&label, sides));
                notes.extend(experiment.note(&label, sides));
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

    let mut table = format_table(&groups, ServiceColumn::Shown);
    if table.lines().any(|line| line.chars().count() > WIDTH) {
        // Drop the service column to make space for words such as "untested".
        table = format_table(&groups, ServiceColumn::Hidden);
    }
    let table: String = table.lines().map(|line| color_damage(line, colors) + "\n").collect();
    format!("{curves}\n{table}{notes}")
}

/// Colors the damage cells in a finished table line. Coloring them earlier would distort the column widths.
fn color_damage(line: &str, colors: Colors) -> String {
    // At least two spaces separate the cells, and the experiments' rows are indented.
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

fn format_table(groups: &[(&str, Vec<Row>)], service_column: ServiceColumn) -> String {
    let has_services = service_column == ServiceColumn::Shown;
    let text_columns = if has_services { 2 } else { 1 };
    let row_cells = |label: &str, service: &str, numbers: &[String]| {
        let words = [label].into_iter().chain(has_services.then_some(service));
        words.map(str::to_owned).chain(numbers.iter().cloned()).collect::<Vec<_>>()
    };

    let headers = ["no\nlock", "lock\nalone", "lock +\ncheck", "writes\nrefused"].map(str::to_owned);
    let mut table = table_of_numbers(row_cells("\nexperiment", "\nservice", &headers), text_columns);
    if !has_services {
        // The padding of the last column is not printed.
        table.set_content_arrangement(ContentArrangement::Dynamic).set_width(WIDTH as u16 + 2);
    }

    for (heading, rows) in groups {
        table.add_row([format!("{heading}:")]);
        for Row { label, service, damage, refused, unserved } in rows {
            let numbers = [damage.as_slice(), std::slice::from_ref(refused)].concat();
            table.add_row(row_cells(&format!("  {label}"), service, &numbers));
            if let Some(unserved) = unserved {
                table.add_row(row_cells("    (buyers not served)", "", unserved));
            }
        }
    }
    table.trim_fmt()
}

impl ExperimentReport {
    /// Returns each row's label and sides. The `lost-reply` sides use the same lock, and thus the same
    /// column, so each gets its own row.
    fn sides_by_row(&self) -> Vec<(String, &[SideReport])> {
        if !self.name.tests_payment_key() {
            return vec![(self.scenario.clone(), &self.sides)];
        }
        let label = |side: &SideReport| format!("{}, {} keys", self.scenario, side.setting);
        self.sides.iter().map(|side| (label(side), std::slice::from_ref(side))).collect()
    }

    /// Builds the table row for `sides`, unless none of them has a column.
    fn row(&self, label: &str, sides: &[SideReport]) -> Option<Row> {
        let side_in = |column| sides.iter().find(|side| self.protection(side) == column);
        let columns = COLUMNS.map(side_in);
        if columns.iter().all(Option::is_none) {
            return None;
        }

        let service = self.name.service();
        let damage = columns.map(|side| side.map_or(NOT_RUN.into(), |side| self.cell(side)));
        let refused = side_in("raft").map_or(NOT_RUN.into(), |side| refused_writes(&side.result, service));
        let has_unserved = columns.iter().flatten().any(|side| side.unserved() > 0);
        let unserved =
            columns.map(|side| side.map_or(NOT_RUN.into(), |side| format!("({})", side.unserved())));
        Some(Row {
            label: label.to_owned(),
            service,
            damage,
            refused,
            unserved: has_unserved.then_some(unserved),
        })
    }

    /// Lists the results of those `sides` that have no column, if there are any.
    fn note(&self, label: &str, sides: &[SideReport]) -> Option<String> {
        let without_column = sides.iter().filter(|side| !COLUMNS.contains(&self.protection(side)));
        let results: Vec<_> = without_column.map(|side| self.describe_side(side)).collect();
        if results.is_empty() {
            return None;
        }
        let damage = if self.name.is_about_seats() { "Oversold" } else { "Extra charges" };
        Some(format!("{damage} when {label}: {}.", results.join(", ")))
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
        if !self.name.tests_payment_key() {
            return side.setting;
        }
        // These sides differ in their payment key, so only their rounds know billing's strategy.
        let strategy = side.result.rounds.first().and_then(|round| round.charge_strategy);
        strategy.map_or("raft", |strategy| strategy.name())
    }
}

#[cfg(test)]
mod tests;
