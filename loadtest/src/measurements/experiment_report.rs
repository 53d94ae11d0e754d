//! [`ExperimentReport`]: the result of one experiment of `loadtest compare`.
//!
//! An experiment has several variants, called *sides*. Their *damage* is oversold seats or extra charges.

use buyers::failover::Failover;
use buyers::judge::CheckId;
use buyers::{RoundReport, SideReport, Verdict};
use serde::Serialize;
use ticketing_types::audit;

use super::cell::{Cell, range};
use super::traffic::Curve;
use crate::experiment::Experiment;

/// The result of an experiment.
#[derive(Debug, Clone, Serialize)]
pub(crate) struct ExperimentReport {
    /// The experiment.
    pub name: Experiment,
    /// A short label, such as "50 buyers click twice".
    pub scenario: String,
    /// What differs between its sides, such as "checkout's lock".
    pub differs: &'static str,
    /// The settings that its sides share.
    pub same: String,
    /// The result of each side (variant).
    pub sides: Vec<SideReport>,
    /// The judge's verdict on all sides together.
    #[serde(skip)]
    pub verdict: Verdict,
    /// Whether `--widen-ms` delayed each sale.
    #[serde(skip)]
    pub has_injected_delay: bool,
    /// Whether the user chose the sides' strategies. The summary then gives each of them a line.
    #[serde(skip)]
    pub has_chosen_sides: bool,
    /// The times of the partition, the election and the sales, if the experiment partitioned the leader.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub failover: Option<Failover>,
    /// The results per arrival rate, for `traffic` only. Its sides have one round per rate.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub traffic: Option<Curve>,
}

impl ExperimentReport {
    /// Returns the rounds of all sides.
    pub(crate) fn rounds(&self) -> impl Iterator<Item = &RoundReport> {
        self.sides.iter().flat_map(|side| &side.rounds)
    }

    pub(crate) fn side(&self, setting: &str) -> Option<&SideReport> {
        self.sides.iter().find(|side| side.setting == setting)
    }

    /// Describes the leader election, if sales resumed after it.
    pub(crate) fn election(&self) -> Option<&str> {
        let first_round = self.sides.first()?.rounds.first()?;
        let check = first_round.checks.get(&CheckId::Election)?;
        (check.verdict == audit::Verdict::Pass).then_some(&check.detail)
    }

    /// Describes the lock that was held across an election, if it survived.
    pub(crate) fn surviving_lock(&self) -> Option<&str> {
        let check = self.rounds().find_map(|round| round.checks.get(&CheckId::HeldLock))?;
        (check.verdict == audit::Verdict::Pass).then_some(&check.detail)
    }

    /// Returns the longest pause in sales during a failover, or `None` if sales never resumed.
    pub(crate) fn longest_pause_s(&self) -> Option<f64> {
        self.election()?;
        let pause = self.failover.as_ref()?.longest_pause?;
        Some(pause.length_ms / 1000.0)
    }

    /// Returns a side's table cell. A 0 claims that the protection worked, so a side that was not tested has
    /// no count.
    pub(crate) fn cell(&self, side: &SideReport) -> Cell {
        // An inconclusive round's 0 must not become the lower end of the range.
        let is_known = |round: &&RoundReport| round.protections.tested != Verdict::Unknown;
        let counted = side.rounds.iter().filter(|round| is_known(round) || self.damage(round) > 0);
        let has_count = self.has_damage(side) || is_protected(side);
        Cell {
            count: has_count.then(|| range(counted.map(|round| self.damage(round)))),
            verdict: side.verdict,
        }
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
    pub(crate) fn is_database_enough(&self) -> Option<bool> {
        let side = self.side(self.name.database_alone()).filter(|side| !side.rounds.is_empty())?;
        let has_race = self.side(self.name.unprotected()).is_some_and(|control| self.has_damage(control));
        Some(has_race && side.verdict == Verdict::Pass)
    }
}

/// Whether the protection that the experiment tests has passed on this side.
pub(crate) fn is_protected(side: &SideReport) -> bool {
    side.tested == Verdict::Pass
}

/// Returns the name that the table and the charts give to a side's setting.
pub(crate) fn side_name(setting: &str) -> &str {
    match setting {
        "fresh" => "fresh keys",
        "stable" => "stable keys",
        "fresh-unique" => "fresh keys + unique constraint",
        "stable-unique" => "stable keys + unique constraint",
        "none" => "no protection",
        "raft-unfenced" => "lock alone",
        "raft" => "lock + check",
        "atomic" => "conditional update",
        "unique" => "unique constraint",
        other => other,
    }
}
