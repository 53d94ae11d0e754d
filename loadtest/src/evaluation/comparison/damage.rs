//! Decides what *damage* (oversold seats or extra charges) to report for one *side* (variant) of an
//! experiment. The result is that side's cell in the summary table.
//!
//! A 0 claims that the protection worked. So a side gets it only if the audit was conclusive, requests
//! competed, and the unprotected side (if any) did have damage. Otherwise the cell has a word such as
//! "untested".

use buyers::{RoundReport, StrategyReport, StrategyVerdict, judge};
use ticketing_types::audit::Verdict;

use crate::evaluation::conclusion::State;
use crate::experiment::Experiment;
use crate::measurements::comparison::{ExperimentReport, SideReport};

impl ExperimentReport {
    /// Counts the round's damage of the kind that this experiment tests.
    pub(crate) fn damage(&self, round: &RoundReport) -> i64 {
        if is_held_lock_untested(round) {
            // The holder's session may have expired, so an oversold seat does not prove a broken lock.
            0
        } else if self.name.is_about_seats() {
            round.oversold
        } else if self.is_damage_only_from_retries(round) {
            // These charges say nothing about the lock, so they must not appear in its column.
            0
        } else {
            round.double_charged
        }
    }

    /// Whether this experiment tests a lock against double charges, but retries caused all of the round's
    /// extra charges.
    fn is_damage_only_from_retries(&self, round: &RoundReport) -> bool {
        matches!(self.name, Experiment::DoubleClick | Experiment::DeliveredTwice)
            && round.double_charged > 0
            && round.double_charged == round.charged_by_retries
    }

    /// Whether a side has expected damage that neither its cell nor a warning about retries shows, such as a
    /// wrong number of free seats.
    pub(crate) fn has_other_damage(&self, side: &SideReport) -> bool {
        let is_unexplained = |round: &RoundReport| {
            round.verdict == StrategyVerdict::RaceReproduced && round.charged_by_retries == 0
        };
        !self.has_damage(side) && side.result.rounds.iter().any(is_unexplained)
    }

    /// Returns a side's verdict for display. A pass that proves nothing becomes `Untested` or `Unknown`.
    pub(crate) fn verdict(&self, side: &SideReport) -> State {
        let audit_verdict = State::from(side.result.verdict);
        if audit_verdict != State::Pass {
            return audit_verdict;
        }
        if self.traffic.as_ref().is_some_and(|curve| curve.has_missed_too_many()) {
            return State::Unknown;
        }
        self.without_result(side).unwrap_or(State::Pass)
    }

    /// Formats a side's table cell: its range of damage over the rounds, or a word such as "untested".
    pub(crate) fn cell(&self, side: &SideReport) -> String {
        let StrategyReport { verdict, rounds, .. } = &side.result;
        if self.has_damage(side) {
            // An inconclusive round's 0 must not become the lower end of the range.
            let counted = rounds.iter().filter(|round| is_conclusive(round) || self.damage(round) > 0);
            let damage = range(counted.map(|round| self.damage(round)));
            return if *verdict == StrategyVerdict::Fail { format!("{damage} fail") } else { damage };
        }
        match self.without_result(side) {
            Some(state) => state.name(),
            None if *verdict == StrategyVerdict::Fail => State::Fail.name(),
            None => "0",
        }
        .to_owned()
    }

    /// Returns `Skipped`, `Unknown` or `Untested` for a side without a conclusive result.
    pub(crate) fn without_result(&self, side: &SideReport) -> Option<State> {
        match side.result.verdict {
            StrategyVerdict::Skipped => Some(State::Skipped),
            StrategyVerdict::Unknown => Some(State::Unknown),
            StrategyVerdict::Fail => None,
            _ if self.has_damage(side) => None,
            _ if side.result.rounds.iter().any(is_held_lock_untested) => Some(State::Untested),
            _ if !side.result.rounds.iter().all(is_conclusive) => Some(State::Unknown),
            _ => self.why_untested(side).map(|_| State::Untested),
        }
    }

    pub(crate) fn has_damage(&self, side: &SideReport) -> bool {
        side.result.rounds.iter().any(|round| self.damage(round) > 0)
    }

    pub(super) fn damaged_sides(&self) -> impl Iterator<Item = &SideReport> {
        self.sides.iter().filter(|side| self.has_damage(side))
    }

    /// Returns why a side without damage has not shown that its protection works.
    pub(crate) fn why_untested<'a>(&self, side: &'a SideReport) -> Option<&'a str> {
        if side.result.rounds.iter().any(is_held_lock_untested) {
            return Some(&side.result.reason);
        }
        if side.result.rounds.iter().any(|round| self.is_damage_only_from_retries(round)) {
            return Some("retries caused all its extra charges");
        }
        let has_shortage = |round: &RoundReport| round.sold + round.sold_out > round.capacity;
        if self.name.is_about_seats() && !side.result.rounds.iter().any(has_shortage) {
            return Some("there were seats for all served buyers");
        }

        // A protection has proved itself only if the same scenario did damage without it.
        let unprotected = self.sides.iter().find(|side| side.setting == self.name.unprotected())?;
        let rounds = &unprotected.result.rounds;
        if self.has_damage(unprotected) {
            None
        } else if rounds.is_empty() || !rounds.iter().all(is_conclusive) {
            Some("the side without the protection has no result to compare with")
        } else if self.name.is_about_seats() {
            Some("no seat was oversold without the protection either")
        } else {
            Some("no card was charged twice without the protection either")
        }
    }
}

/// Formats the values as `min–max`, or as one number if they are all equal.
pub(crate) fn range(values: impl Iterator<Item = i64> + Clone) -> String {
    let min = values.clone().min().unwrap_or(0);
    let max = values.max().unwrap_or(0);
    if min == max { min.to_string() } else { format!("{min}–{max}") }
}

/// Whether a round held a lock across an election, and proved neither that it survived nor that it failed.
pub(super) fn is_held_lock_untested(round: &RoundReport) -> bool {
    round.checks.contains_key(judge::HELD_LOCK) && round.verdict == StrategyVerdict::RaceNotReproduced
}

/// Whether every check of the round had enough evidence for a verdict.
fn is_conclusive(round: &RoundReport) -> bool {
    round.checks.values().all(|check| check.verdict != Verdict::Unknown)
}
