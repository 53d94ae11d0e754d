//! The result of a comparison, as `report.json` has it.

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
pub struct Comparison {
    /// The version of this program, and the profile of its build.
    pub version: String,
    /// The profiles of both programs. Figures of a debug build say nothing about speed.
    pub profiles: Profiles,
    /// The machine.
    pub machine: Machine,
    /// The settings of the rounds, and the shop, in a sentence.
    pub settings: String,
    /// What was wrong with a running shop, apart from the experiments.
    pub surroundings: Surroundings,
    /// The experiments that were run.
    pub experiments: Vec<ExperimentReport>,
    /// The sides of the experiment "the last tickets": one per strategy.
    pub strategies: Vec<StrategyReport>,
    /// The sales in the first round of each strategy.
    pub timelines: Vec<Timeline>,
}

/// The result of an experiment.
#[derive(Debug, Clone, Serialize)]
pub struct ExperimentReport {
    /// The experiment.
    pub name: Experiment,
    /// What happens in it, in a few words.
    pub scenario: String,
    /// The one thing that differs between its sides.
    pub differs: &'static str,
    /// The settings that its sides share.
    pub same: String,
    /// Its sides.
    pub sides: Vec<SideReport>,
    /// The cut, the election and the sales, if the experiment has cut off the lock's leader.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub failover: Option<Failover>,
    /// The oversold events at each rate, in the experiment `traffic`. Each of its sides has one round for
    /// each rate.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub traffic: Option<Curve>,
}

impl ExperimentReport {
    /// Returns the rounds of all sides.
    pub(crate) fn rounds(&self) -> impl Iterator<Item = &RoundReport> {
        self.sides.iter().flat_map(|side| &side.result.rounds)
    }

    /// Describes the change of the lock's leader, if the sale has continued after one.
    pub(crate) fn election(&self) -> Option<&str> {
        let check = self.sides.first()?.result.rounds.first()?.checks.get(judge::ELECTION)?;
        (check.verdict == Verdict::Pass).then_some(&check.detail)
    }

    /// Describes the lock that was held across an election, if it has survived.
    pub(crate) fn surviving_lock(&self) -> Option<&str> {
        let check = self.rounds().find_map(|round| round.checks.get(judge::HELD_LOCK))?;
        (check.verdict == Verdict::Pass).then_some(&check.detail)
    }

    /// A sale that has not continued has no such figure, because its last pause has not ended.
    pub(crate) fn longest_pause_s(&self) -> Option<f64> {
        self.election()?;
        let pause = self.failover.as_ref()?.longest_pause?;
        Some(pause.length_ms / 1000.0)
    }

    pub(crate) fn description(&self) -> String {
        let text = format!("What differs: {}. The same on all sides: {}.", self.differs, self.same);
        let has = |strategy: Strategy| self.sides.iter().any(|side| side.setting == strategy.name());
        match self.name {
            Experiment::LastTickets if has(Strategy::RaftUnfenced) && has(Strategy::Raft) => {
                text + " raft-unfenced is the lock alone; raft also checks the fencing token and the row's \
                        version."
            }
            Experiment::LastTickets | Experiment::Traffic if has(Strategy::Raft) => {
                text + " raft is the lock and a check of the fencing token and the row's version."
            }
            Experiment::LeaderFails => format!(
                "raft shows how soon sales resume: {}. raft-unfenced shows whether a held lock survives an \
                 election: 1 seat, charge strategy unique.",
                self.same
            ),
            _ => text,
        }
    }
}

/// The result of one side of an experiment.
#[derive(Debug, Clone, Serialize)]
pub struct SideReport {
    /// Its value of the setting that differs.
    pub setting: &'static str,
    /// Its verdict and its rounds.
    #[serde(flatten)]
    pub result: StrategyReport,
}

impl SideReport {
    /// Returns the name that the table has for it.
    pub(crate) fn name(&self) -> String {
        match self.setting {
            "none" => "no lock".to_owned(),
            "raft-unfenced" => "lock alone".to_owned(),
            "raft" => "lock + check".to_owned(),
            key @ ("fresh" | "stable") => format!("{key} keys"),
            strategy => strategy.to_owned(),
        }
    }

    /// Returns the buyers of all its rounds who got neither a ticket nor a refusal.
    pub(crate) fn unserved(&self) -> i64 {
        self.result.rounds.iter().map(|round| round.unserved).sum()
    }
}
