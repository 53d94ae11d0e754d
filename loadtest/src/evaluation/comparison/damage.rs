//! Judges the damage of one side of an experiment.
//!
//! A 0 says "this protection has worked". So a side gets it only if the audit has counted, the requests have
//! competed, and the side without the protection, if there is one, has done damage. Otherwise a word such as
//! "untested" takes its place.

use buyers::{RoundReport, StrategyReport, StrategyVerdict, judge};
use ticketing_types::audit::Verdict;

use crate::evaluation::conclusion::State;
use crate::experiment::Experiment;
use crate::measurements::comparison::{ExperimentReport, SideReport};

impl ExperimentReport {
    pub(crate) fn damage(&self, round: &RoundReport) -> i64 {
        if is_untested_hold(round) {
            // Its reason mentions an oversold seat, which does not prove that the lock is broken.
            0
        } else if self.name.is_about_seats() {
            round.oversold
        } else if self.has_only_retries(round) {
            // These charges say nothing about the lock, so they must not stand in its column.
            0
        } else {
            round.double_charged
        }
    }

    /// Whether this experiment tests a lock on the money, and retries have made all extra charges of a round.
    fn has_only_retries(&self, round: &RoundReport) -> bool {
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

    /// Returns the verdict that agrees with the cell of a side.
    pub(crate) fn verdict(&self, side: &SideReport) -> State {
        let of_audit = State::from(side.result.verdict);
        match (&self.traffic, of_audit) {
            (Some(curve), State::Pass) if curve.has_missed_too_many() => State::Unknown,
            (_, State::Pass) => self.without_result(side).unwrap_or(State::Pass),
            _ => of_audit,
        }
    }

    /// Returns the damage of a side, from its best to its worst round.
    pub(crate) fn cell(&self, side: &SideReport) -> String {
        let StrategyReport { verdict, rounds, .. } = &side.result;
        if self.has_damage(side) {
            let counted = rounds.iter().filter(|round| is_known(round) || self.damage(round) > 0);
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

    /// Returns whether a side was skipped, is unknown, or is untested.
    pub(crate) fn without_result(&self, side: &SideReport) -> Option<State> {
        match side.result.verdict {
            StrategyVerdict::Skipped => Some(State::Skipped),
            StrategyVerdict::Unknown => Some(State::Unknown),
            StrategyVerdict::Fail => None,
            _ if self.has_damage(side) => None,
            _ if side.result.rounds.iter().any(is_untested_hold) => Some(State::Untested),
            _ if !side.result.rounds.iter().all(is_known) => Some(State::Unknown),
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
        if side.result.rounds.iter().any(is_untested_hold) {
            return Some(&side.result.reason);
        }
        if side.result.rounds.iter().any(|round| self.has_only_retries(round)) {
            return Some("retries caused all its extra charges");
        }
        let lacks_seats = |round: &RoundReport| round.sold + round.sold_out > round.capacity;
        if self.name.is_about_seats() && !side.result.rounds.iter().any(lacks_seats) {
            return Some("there were seats for all served buyers");
        }
        let unprotected = self.sides.iter().find(|side| side.setting == self.name.unprotected())?;
        let rounds = &unprotected.result.rounds;
        if self.has_damage(unprotected) {
            None
        } else if rounds.is_empty() || !rounds.iter().all(is_known) {
            Some("the side without the protection has no result to compare with")
        } else if self.name.is_about_seats() {
            Some("no seat was oversold without the protection either")
        } else {
            Some("no card was charged twice without the protection either")
        }
    }
}

/// Returns the lowest and the highest value.
pub(crate) fn range(values: impl Iterator<Item = i64> + Clone) -> String {
    match (values.clone().min().unwrap_or(0), values.max().unwrap_or(0)) {
        (min, max) if min == max => min.to_string(),
        (min, max) => format!("{min}–{max}"),
    }
}

/// Whether a round held a lock across an election, and proved neither that it survived nor that it failed.
pub(super) fn is_untested_hold(round: &RoundReport) -> bool {
    round.checks.contains_key(judge::HELD_LOCK) && round.verdict == StrategyVerdict::RaceNotReproduced
}

fn is_known(round: &RoundReport) -> bool {
    round.checks.values().all(|check| check.verdict != Verdict::Unknown)
}
