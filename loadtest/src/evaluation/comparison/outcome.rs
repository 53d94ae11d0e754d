//! [`Outcome`]: what one *side* (variant) of an experiment has shown.
//!
//! [`ExperimentReport::outcome`] has all the rules. The table, the summary and the report only render its
//! result. *Damage* means oversold seats or extra charges.

use buyers::{RoundReport, StrategyReport, StrategyVerdict, judge};
use ticketing_types::audit::Verdict;

use crate::evaluation::conclusion::State;
use crate::evaluation::explanation::{truncate_reason, why_unknown};
use crate::measurements::comparison::{ExperimentReport, SideReport};

/// A side's result. Each `damage` is the range over its rounds, such as `24–30`.
#[derive(Debug, PartialEq)]
pub(crate) enum Outcome {
    /// The side was tested, and had no damage.
    Protected,
    /// The side had damage that its strategy does not claim to prevent.
    Damage { damage: String },
    /// A guarantee was violated.
    Fail { damage: Option<String>, reason: String },
    /// A round lacks evidence. There is no `reason` if the warning about billing's retries gives it.
    Unknown { damage: Option<String>, reason: Option<String> },
    /// The run did not test the protection.
    Untested { reason: String },
    /// The shop cannot run this side.
    Skipped { reason: String },
}

impl ExperimentReport {
    /// Decides what a side has shown.
    pub(crate) fn outcome(&self, side: &SideReport) -> Outcome {
        let result = &side.result;
        let rounds = &result.rounds;
        let damage = self.damage_range(side);
        let untested = |reason: &str| Outcome::Untested { reason: reason.to_owned() };

        // 1. These verdicts are final, and never hide the damage.
        match result.verdict {
            StrategyVerdict::Skipped => return Outcome::Skipped { reason: truncate_reason(&result.reason) },
            StrategyVerdict::Fail => return Outcome::Fail { damage, reason: first_violation(result) },
            StrategyVerdict::Unknown => return Outcome::Unknown { damage, reason: missing_evidence(result) },
            StrategyVerdict::Pass | StrategyVerdict::RaceReproduced | StrategyVerdict::RaceNotReproduced => {}
        }

        // 2. Damage needs no further evidence.
        if let Some(damage) = damage {
            return Outcome::Damage { damage };
        }

        // 3. Its absence does: every check must be conclusive. A held lock's check is also inconclusive if
        //    the session rightly expired, which must not fail the run.
        if rounds.iter().any(is_held_lock_untested) {
            return untested(&result.reason);
        }
        if !rounds.iter().all(is_conclusive) {
            return Outcome::Unknown { damage: None, reason: missing_evidence(result) };
        }

        // 4. The side must have faced the race that the experiment is about.
        if rounds.iter().any(|round| self.is_damage_only_from_retries(round)) {
            return untested("retries caused all its extra charges");
        }
        let has_shortage = |round: &RoundReport| round.sold + round.sold_out > round.capacity;
        if self.name.is_about_seats() && !rounds.iter().any(has_shortage) {
            return untested("there were seats for all served buyers");
        }

        // 5. If the same scenario also ran without the protection, it must have done damage there.
        let Some(control) = self.side(self.name.unprotected()) else { return Outcome::Protected };
        if self.has_damage(control) {
            Outcome::Protected
        } else if control.result.rounds.is_empty() || !control.result.rounds.iter().all(is_conclusive) {
            untested("the side without the protection has no result to compare with")
        } else if self.name.is_about_seats() {
            untested("no seat was oversold without the protection either")
        } else {
            untested("no card was charged twice without the protection either")
        }
    }

    /// Returns the audit's verdict on a side. A pass that proves nothing becomes `Untested` or `Unknown`.
    pub(crate) fn verdict(&self, side: &SideReport) -> State {
        if side.result.verdict != StrategyVerdict::Pass {
            return side.result.verdict.into();
        }
        if self.traffic.as_ref().is_some_and(|curve| curve.has_missed_too_many()) {
            return State::Unknown;
        }
        self.outcome(side).state()
    }

    /// Formats a side's table cell: its damage, or a word such as "untested".
    pub(crate) fn cell(&self, side: &SideReport) -> String {
        match self.outcome(side) {
            Outcome::Fail { damage: Some(damage), .. } => format!("{damage} fail"),
            outcome => outcome.count().to_owned(),
        }
    }

    pub(crate) fn is_protected(&self, side: &SideReport) -> bool {
        self.outcome(side) == Outcome::Protected
    }

    /// Whether the race did damage without protection, and the side with the database alone passed. `None` if
    /// that side did not run.
    pub(super) fn is_database_enough(&self) -> Option<bool> {
        let side = self.side(self.name.database_alone()).filter(|side| !side.result.rounds.is_empty())?;
        let has_race = self.side(self.name.unprotected()).is_some_and(|control| self.has_damage(control));
        Some(has_race && self.verdict(side) == State::Pass)
    }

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

    pub(crate) fn has_damage(&self, side: &SideReport) -> bool {
        side.result.rounds.iter().any(|round| self.damage(round) > 0)
    }

    pub(crate) fn damaged_sides(&self) -> impl Iterator<Item = &SideReport> {
        self.sides.iter().filter(|side| self.has_damage(side))
    }

    /// Whether a side has expected damage that neither its cell nor a warning about retries shows, such as a
    /// wrong number of free seats.
    pub(crate) fn has_other_damage(&self, side: &SideReport) -> bool {
        let is_unexplained = |round: &RoundReport| {
            round.verdict == StrategyVerdict::RaceReproduced && round.charged_by_retries == 0
        };
        !self.has_damage(side) && side.result.rounds.iter().any(is_unexplained)
    }

    fn damage_range(&self, side: &SideReport) -> Option<String> {
        // An inconclusive round's 0 must not become the lower end of the range.
        let counted =
            side.result.rounds.iter().filter(|round| is_conclusive(round) || self.damage(round) > 0);
        self.has_damage(side).then(|| range(counted.map(|round| self.damage(round))))
    }

    /// Whether this experiment tests a lock against double charges, but retries caused all of the round's
    /// extra charges.
    fn is_damage_only_from_retries(&self, round: &RoundReport) -> bool {
        self.name.tests_charge_lock()
            && round.double_charged > 0
            && round.double_charged == round.charged_by_retries
    }
}

impl Outcome {
    pub(crate) fn state(&self) -> State {
        match self {
            Self::Protected => State::Pass,
            Self::Damage { .. } => State::Damage,
            Self::Fail { .. } => State::Fail,
            Self::Unknown { .. } => State::Unknown,
            Self::Untested { .. } => State::Untested,
            Self::Skipped { .. } => State::Skipped,
        }
    }

    /// Returns the damage, if there is a count to show. A 0 claims that the protection worked.
    pub(crate) fn damage(&self) -> Option<&str> {
        match self {
            Self::Protected => Some("0"),
            Self::Damage { damage } => Some(damage),
            Self::Fail { damage, .. } | Self::Unknown { damage, .. } => damage.as_deref(),
            Self::Untested { .. } | Self::Skipped { .. } => None,
        }
    }

    /// Returns the damage, or else the verdict's name.
    pub(crate) fn count(&self) -> &str {
        self.damage().unwrap_or(self.state().name())
    }

    pub(super) fn into_reason(self) -> Option<String> {
        match self {
            Self::Protected | Self::Damage { .. } => None,
            Self::Unknown { reason, .. } => reason,
            Self::Fail { reason, .. } | Self::Untested { reason } | Self::Skipped { reason } => Some(reason),
        }
    }

    pub(super) fn has_result(&self) -> bool {
        matches!(self, Self::Protected | Self::Damage { .. } | Self::Fail { .. })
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

fn first_violation(result: &StrategyReport) -> String {
    let failed = result.rounds.iter().find(|round| round.verdict == StrategyVerdict::Fail);
    truncate_reason(failed.map_or(&result.reason, |round| &round.reason))
}

fn missing_evidence(result: &StrategyReport) -> Option<String> {
    // Extra charges from retries already have a warning, with the total over all sides.
    if result.rounds.iter().any(|round| round.checks.contains_key(judge::RETRIES)) {
        return None;
    }
    Some(result.rounds.iter().find_map(why_unknown).unwrap_or_else(|| truncate_reason(&result.reason)))
}
