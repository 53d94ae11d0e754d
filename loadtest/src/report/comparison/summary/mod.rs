//! The results at the end of a comparison, shared by the terminal and the HTML report.
//!
//! A table shows the *damage* (oversold seats or extra charges) under four protections. A *side*, which is
//! one variant of an experiment, fills one cell. If the user chose its strategy, or it has no column, it gets
//! its own line instead. `text` formats the summary for a terminal.

mod text;

use ticketing_types::{ChargeStrategy, Strategy};

pub(super) use self::text::colored_summary;
use super::cells::NOT_RUN;
use crate::experiment::KEYS_WITH_UNIQUE;
use crate::measurements::cell::Cell;
use crate::measurements::experiment_report::{ExperimentReport, side_name};
use buyers::{SideReport, Verdict};

/// The main result of a comparison.
pub(super) struct Summary {
    /// The columns in which a side ran.
    pub(super) columns: Vec<Column>,
    /// The table's rows, grouped by kind of damage. Empty groups are omitted.
    pub(super) groups: Vec<Group>,
    /// The sides that are not in the table.
    pub(super) lists: Vec<List>,
}

/// How a row's race is protected. The other services may take their locks in any column.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Column {
    NoProtection,
    LockAlone,
    LockAndCheck,
    DatabaseAlone,
}

/// The rows that count one kind of damage.
pub(super) struct Group {
    pub(super) heading: String,
    pub(super) rows: Vec<Row>,
}

/// One scenario's cells, one per column.
pub(super) struct Row {
    pub(super) label: String,
    pub(super) service: &'static str,
    /// A cell is `None` if no side ran in its column.
    pub(super) damage: Vec<Option<Cell>>,
    /// `None` if all buyers were served.
    pub(super) unserved: Option<Vec<String>>,
}

/// One scenario's sides, one per line.
pub(super) struct List {
    pub(super) heading: String,
    pub(super) lines: Vec<Line>,
}

/// One side's result.
pub(super) struct Line {
    pub(super) strategy: &'static str,
    pub(super) description: &'static str,
    /// Empty if the side has no count to show.
    pub(super) damage: String,
    pub(super) verdict: Verdict,
    pub(super) unserved: i64,
}

/// The sides that share a row or a list.
struct Scenario<'a> {
    experiment: &'a ExperimentReport,
    label: String,
    sides: Vec<&'a SideReport>,
}

impl Summary {
    pub(super) fn of(experiments: &[ExperimentReport]) -> Self {
        // The experiment `traffic` has its own table.
        let experiments = experiments.iter().filter(|experiment| experiment.traffic.is_none());
        let scenarios: Vec<_> = experiments.flat_map(Scenario::all_of).collect();
        let is_used = |column: &Column| scenarios.iter().any(|scenario| scenario.side_in(*column).is_some());
        let columns: Vec<_> = Column::ALL.into_iter().filter(is_used).collect();

        let (seats, charges): (Vec<_>, Vec<_>) =
            scenarios.iter().partition(|scenario| scenario.experiment.name.is_about_seats());
        let groups = [&seats, &charges].into_iter().filter_map(|kind| Group::of(kind, &columns)).collect();
        let lists = seats.iter().chain(&charges).filter_map(|scenario| scenario.list()).collect();
        Self { columns, groups, lists }
    }
}

impl Column {
    const ALL: [Self; 4] = [Self::NoProtection, Self::LockAlone, Self::LockAndCheck, Self::DatabaseAlone];

    /// Returns the two lines of the header.
    pub(super) fn header(self) -> [&'static str; 2] {
        match self {
            Self::NoProtection => ["no", "protection"],
            Self::LockAlone => ["lock", "alone"],
            Self::LockAndCheck => ["lock +", "check"],
            Self::DatabaseAlone => ["database", "alone"],
        }
    }
}

impl Group {
    /// Builds the rows of `scenarios`, which count the same kind of damage. `None` if none has a row.
    fn of(scenarios: &[&Scenario<'_>], columns: &[Column]) -> Option<Self> {
        let rows: Vec<_> = scenarios.iter().filter_map(|scenario| scenario.row(columns)).collect();
        let first = scenarios.first().filter(|_| !rows.is_empty())?;

        let mut heading = first.damage_name().to_owned();
        if scenarios.iter().any(|scenario| scenario.side_in(Column::DatabaseAlone).is_some()) {
            let mechanism = side_name(first.experiment.name.database_alone());
            heading += &format!(" (database alone: a {mechanism})");
        }
        Some(Self { heading, rows })
    }
}

impl<'a> Scenario<'a> {
    /// The columns are protections, so each payment key of `lost-reply` is a separate scenario.
    fn all_of(experiment: &'a ExperimentReport) -> Vec<Self> {
        let ExperimentReport { name, scenario, sides, .. } = experiment;
        if !name.tests_payment_key() {
            return vec![Self { experiment, label: scenario.clone(), sides: sides.iter().collect() }];
        }
        let of_key = |key: usize| Self {
            experiment,
            label: format!("{scenario}, {} keys", sides[key].setting),
            sides: sides[key..].iter().step_by(2).collect(),
        };
        vec![of_key(0), of_key(1)]
    }

    /// Builds the table row, unless no side has a column.
    fn row(&self, columns: &[Column]) -> Option<Row> {
        let sides: Vec<_> = columns.iter().map(|&column| self.side_in(column)).collect();
        if sides.iter().all(Option::is_none) {
            return None;
        }

        let unserved =
            sides.iter().map(|side| side.map_or(NOT_RUN.to_owned(), |side| format!("({})", side.unserved())));
        let has_unserved = sides.iter().flatten().any(|side| side.unserved() > 0);
        Some(Row {
            label: self.label.clone(),
            service: self.experiment.name.service(),
            damage: sides.iter().map(|side| side.map(|side| self.experiment.cell(side))).collect(),
            unserved: has_unserved.then(|| unserved.collect()),
        })
    }

    /// Lists the sides that have no column, if there are any.
    fn list(&self) -> Option<List> {
        let sides = self.sides.iter().filter(|side| self.column_of(side).is_none());
        let lines: Vec<_> = sides.map(|side| self.line(side)).collect();
        let heading = format!("{}, by strategy ({})", self.damage_name(), self.label);
        (!lines.is_empty()).then_some(List { heading, lines })
    }

    fn line(&self, side: &SideReport) -> Line {
        let strategy = self.strategy(side);
        let description = if self.experiment.name.is_about_seats() {
            strategy.parse().map(Strategy::description)
        } else {
            strategy.parse().map(ChargeStrategy::description)
        };

        Line {
            strategy,
            description: description.unwrap_or_default(),
            damage: match self.experiment.cell(side).count {
                Some(count) => count.to_string(),
                None if side.is_lucky => "0".to_owned(),
                None => String::new(),
            },
            verdict: side.verdict,
            unserved: side.unserved(),
        }
    }

    fn side_in(&self, column: Column) -> Option<&'a SideReport> {
        self.sides.iter().copied().find(|side| self.column_of(side) == Some(column))
    }

    fn column_of(&self, side: &SideReport) -> Option<Column> {
        if self.experiment.has_chosen_sides {
            return None;
        }
        match self.strategy(side) {
            "none" => Some(Column::NoProtection),
            "raft-unfenced" => Some(Column::LockAlone),
            "raft" => Some(Column::LockAndCheck),
            other if other == self.experiment.name.database_alone() => Some(Column::DatabaseAlone),
            _ => None,
        }
    }

    /// Returns the strategy of the service that this experiment tests.
    fn strategy(&self, side: &SideReport) -> &'static str {
        if !self.experiment.name.tests_payment_key() {
            return side.setting;
        }
        if KEYS_WITH_UNIQUE.contains(&side.setting) {
            return ChargeStrategy::Unique.name();
        }
        // These sides differ in their payment key, so only their rounds know billing's strategy.
        let strategy = side.rounds.first().map(|round| round.charge_strategy);
        strategy.map_or("raft", |strategy| strategy.name())
    }

    fn damage_name(&self) -> &'static str {
        if self.experiment.name.is_about_seats() { "seats oversold" } else { "extra charges on cards" }
    }
}

#[cfg(test)]
mod tests;
