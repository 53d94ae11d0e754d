//! The results of `loadtest compare`, as serialized in `report.json`.
//!
//! A [`Comparison`] consists of experiments. Each experiment has several variants, called *sides*, such as
//! with and without a lock. Each side is measured in rounds.

use buyers::failover::Failover;
use buyers::judge::{self, CheckId};
use buyers::{RoundReport, SideReport, Verdict};
use serde::Serialize;
use service_kit::Machine;
use ticketing_types::Strategy;
use ticketing_types::audit;

use super::build_profiles::Profiles;
use super::surroundings::Surroundings;
use super::timeline::Timeline;
use super::traffic::Curve;
use crate::experiment::Experiment;

/// The content of `report.json`.
#[derive(Debug, Clone, Serialize)]
pub(crate) struct Comparison {
    /// This program's version and build profile.
    pub version: String,
    /// Both programs' build profiles. A debug build's timings are not representative.
    pub profiles: Profiles,
    /// The machine that ran the load test.
    pub machine: Machine,
    /// The shop and its database, such as "a new shop on SQLite".
    pub shop: String,
    /// A prose description of the round settings and the shop.
    pub settings: String,
    /// Faults and outages on the shop that the experiments did not cause.
    pub surroundings: Surroundings,
    /// The experiments that were run.
    pub experiments: Vec<ExperimentReport>,
    /// Each strategy's sales in the first round of `last-tickets`.
    pub timelines: Vec<Timeline>,
}

impl Comparison {
    /// Returns the sides of the `last-tickets` experiment, one per strategy.
    pub(crate) fn strategies(&self) -> impl Iterator<Item = &SideReport> {
        let last_tickets = self.experiments.iter().filter(|report| report.name == Experiment::LastTickets);
        last_tickets.flat_map(|report| &report.sides)
    }
}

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
    /// Returns the judge's verdict on all sides together.
    pub(crate) fn verdict(&self) -> Verdict {
        judge::experiment(&self.sides)
    }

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

    /// Says in prose what differs between the sides, and what they share.
    pub(crate) fn description(&self) -> String {
        let text = format!("What differs: {}. The same on all sides: {}.", self.differs, self.same);
        let has_side = |strategy: Strategy| self.sides.iter().any(|side| side.setting == strategy.name());
        match self.name {
            Experiment::LastTickets if has_side(Strategy::RaftUnfenced) && has_side(Strategy::Raft) => {
                text + " raft-unfenced is the lock alone; raft also checks the fencing token and the row's \
                        version."
            }
            Experiment::LastTickets | Experiment::Traffic if has_side(Strategy::Raft) => {
                text + " raft is the lock and a check of the fencing token and the row's version."
            }
            Experiment::LeaderFails => format!(
                "raft shows how soon sales resume: {}. raft-unfenced shows whether a held lock survives an \
                 election: 1 seat, charge strategy unique.",
                self.same
            ),
            name if name.tests_charge_lock() && self.side(name.database_alone()).is_some() => {
                text + " unique replaces the lock with a unique constraint."
            }
            _ => text,
        }
    }
}

/// Returns the name that the table and the charts give to a side's setting.
pub(crate) fn side_name(setting: &str) -> &str {
    match setting {
        "fresh" => "fresh keys",
        "stable" => "stable keys",
        "none" => "no protection",
        "raft-unfenced" => "lock alone",
        "raft" => "lock + check",
        "atomic" => "conditional update",
        "unique" => "unique constraint",
        other => other,
    }
}
