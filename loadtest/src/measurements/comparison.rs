//! The results of `loadtest compare`, as serialized in `report.json`.
//!
//! A [`Comparison`] consists of experiments. Each experiment has several variants, called *sides*, such as
//! with and without a lock. Each side is measured in rounds.

use buyers::failover::Failover;
use buyers::{RoundReport, StrategyReport, judge};
use serde::Serialize;
use service_kit::Machine;
use ticketing_types::Strategy;
use ticketing_types::audit::Verdict;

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
    pub(crate) fn strategies(&self) -> impl Iterator<Item = &StrategyReport> {
        let last_tickets = self.experiments.iter().filter(|report| report.name == Experiment::LastTickets);
        last_tickets.flat_map(|report| &report.sides).map(|side| &side.result)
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
    /// Returns the rounds of all sides.
    pub(crate) fn rounds(&self) -> impl Iterator<Item = &RoundReport> {
        self.sides.iter().flat_map(|side| &side.result.rounds)
    }

    pub(crate) fn side(&self, setting: &str) -> Option<&SideReport> {
        self.sides.iter().find(|side| side.setting == setting)
    }

    /// Describes the leader election, if sales resumed after it.
    pub(crate) fn election(&self) -> Option<&str> {
        let first_round = self.sides.first()?.result.rounds.first()?;
        let check = first_round.checks.get(judge::ELECTION)?;
        (check.verdict == Verdict::Pass).then_some(&check.detail)
    }

    /// Describes the lock that was held across an election, if it survived.
    pub(crate) fn surviving_lock(&self) -> Option<&str> {
        let check = self.rounds().find_map(|round| round.checks.get(judge::HELD_LOCK))?;
        (check.verdict == Verdict::Pass).then_some(&check.detail)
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

/// The result of one side of an experiment.
#[derive(Debug, Clone, Serialize)]
pub(crate) struct SideReport {
    /// This side's value of the varied setting, such as `raft` or `fresh`.
    pub setting: &'static str,
    /// Its verdict and its rounds.
    #[serde(flatten)]
    pub result: StrategyReport,
}

impl SideReport {
    /// Returns the side's display name.
    pub(crate) fn name(&self) -> String {
        match self.setting {
            key @ ("fresh" | "stable") => format!("{key} keys"),
            strategy => side_name(strategy).to_owned(),
        }
    }

    /// Counts the buyers who got neither a ticket nor a final rejection, over all rounds.
    pub(crate) fn unserved(&self) -> i64 {
        self.result.rounds.iter().map(|round| round.unserved).sum()
    }
}

/// Returns the name that the table and the charts give to a strategy.
pub(crate) fn side_name(strategy: &str) -> &str {
    match strategy {
        "none" => "no protection",
        "raft-unfenced" => "lock alone",
        "raft" => "lock + check",
        "atomic" => "conditional update",
        "unique" => "unique constraint",
        other => other,
    }
}
