//! The results of `loadtest compare`, as serialized in `report.json`.
//!
//! A [`Comparison`] consists of experiments. Each experiment has several variants, called *sides*, such as
//! with and without a lock. Each side is measured in rounds.

use buyers::SideReport;
use serde::Serialize;
use service_kit::Machine;

use super::build_profiles::Profiles;
use super::experiment_report::ExperimentReport;
use super::surroundings::Surroundings;
use super::timeline::Timeline;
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
