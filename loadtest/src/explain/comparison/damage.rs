//! Counts a side's *damage* for the table and the summary: its oversold seats or its extra charges.
//!
//! A *side* is one variant of an experiment. The judge has already given its verdict.

use buyers::{RoundReport, SideReport, Verdict};

use crate::measurements::comparison::ExperimentReport;

impl ExperimentReport {
    /// Formats a side's table cell: its damage, or a word such as "untested".
    pub(crate) fn cell(&self, side: &SideReport) -> String {
        match self.count(side) {
            Some(count) if side.verdict.is_problem() => format!("{count} {}", side.verdict.name()),
            Some(count) => count,
            None => side.verdict.name().to_owned(),
        }
    }

    /// Formats the range of a side's damage, such as `24–30`. A 0 claims that the protection worked, so a
    /// side that was not tested has no count.
    pub(crate) fn count(&self, side: &SideReport) -> Option<String> {
        // An inconclusive round's 0 must not become the lower end of the range.
        let is_known = |round: &&RoundReport| round.protections.tested != Verdict::Unknown;
        let counted = side.rounds.iter().filter(|round| is_known(round) || self.damage(round) > 0);
        (self.has_damage(side) || is_protected(side)).then(|| range(counted.map(|round| self.damage(round))))
    }

    /// Counts the round's damage of the kind that this experiment tests.
    pub(crate) fn damage(&self, round: &RoundReport) -> i64 {
        let is_from_retries =
            self.name.tests_charge_lock() && round.double_charged == round.charged_by_retries;
        // Such damage says nothing about the lock, so it must not appear in the lock's column.
        if is_from_retries || round.protections.tested == Verdict::Untested {
            0
        } else if self.name.is_about_seats() {
            round.oversold
        } else {
            round.double_charged
        }
    }

    pub(crate) fn has_damage(&self, side: &SideReport) -> bool {
        side.rounds.iter().any(|round| self.damage(round) > 0)
    }

    pub(crate) fn damaged_sides(&self) -> impl Iterator<Item = &SideReport> {
        self.sides.iter().filter(|side| self.has_damage(side))
    }

    /// Whether a side has expected damage that neither its cell nor a warning about retries shows, such as a
    /// wrong number of free seats.
    pub(crate) fn has_other_damage(&self, side: &SideReport) -> bool {
        let is_unexplained =
            |round: &RoundReport| round.verdict == Verdict::Damage && round.charged_by_retries == 0;
        !self.has_damage(side) && side.rounds.iter().any(is_unexplained)
    }

    /// Whether the race did damage without protection, and the side with the database alone passed. `None` if
    /// that side did not run.
    pub(super) fn is_database_enough(&self) -> Option<bool> {
        let side = self.side(self.name.database_alone()).filter(|side| !side.rounds.is_empty())?;
        let has_race = self.side(self.name.unprotected()).is_some_and(|control| self.has_damage(control));
        Some(has_race && side.verdict == Verdict::Pass)
    }
}

/// Whether the protection that the experiment tests has passed on this side.
pub(crate) fn is_protected(side: &SideReport) -> bool {
    side.tested == Verdict::Pass
}

/// Formats the values as `min–max`, or as one number if they are all equal.
pub(crate) fn range(values: impl Iterator<Item = i64> + Clone) -> String {
    let min = values.clone().min().unwrap_or(0);
    let max = values.max().unwrap_or(0);
    if min == max { min.to_string() } else { format!("{min}–{max}") }
}
