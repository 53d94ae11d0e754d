//! The results of `loadtest compare`, as serialized in `report.json`.
//!
//! A [`Comparison`] consists of experiments. Each experiment has several variants, called *sides*, such as
//! with and without a lock. Each side is measured in rounds.

use buyers::SideReport;
use serde::Serialize;
use service_kit::machine::Machine;

use super::conditions::Conditions;
use super::experiment_report::ExperimentReport;
use super::timeline::Timeline;
use crate::experiment::Experiment;

/// The content of `report.json`.
#[derive(Debug, Clone, Serialize)]
pub(crate) struct Comparison {
    /// This program's version and build profile.
    pub version: String,
    /// The machine that ran the load test.
    pub machine: Machine,
    /// A prose description of the round settings and the shop.
    pub settings: String,
    #[serde(flatten)]
    pub conditions: Conditions,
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
