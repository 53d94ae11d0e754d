//! [`Load`]: the shared state of the load phase, in which the scenarios run. It lies between `setup` and
//! `teardown`.

use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;
use std::time::{Instant, SystemTime};

use crate::api::SetupData;
use crate::options::Scenario;
use crate::pool::Pool;

/// The scenarios of a test after `setup`.
pub(crate) struct Load {
    pub(crate) start: Instant,
    /// The same moment as `start`, in wall-clock time.
    pub(crate) start_date: SystemTime,
    /// The return value of `setup`, as JSON.
    pub(crate) setup_data: Option<String>,
    /// The same, prepared for the virtual users.
    pub(crate) vu_setup_data: Option<SetupData>,
    /// In the same order as the scenarios in the options.
    pub(crate) scenarios: Vec<ScenarioState>,
}

pub(crate) struct ScenarioState {
    /// The next iteration number. With `shared-iterations` it can exceed the total, because a virtual user
    /// takes a number before it checks the limit.
    pub(crate) started: AtomicU64,
    /// The number of iterations that have completed or were interrupted.
    pub(crate) ended: AtomicU64,
    /// The idle virtual users. Only arrival-rate scenarios use it.
    pub(crate) pool: Pool,
}

impl Load {
    /// Returns the state of scenarios that start now.
    pub(crate) fn new(planned: &[Scenario], setup_data: Option<String>) -> Self {
        let scenarios = planned
            .iter()
            .map(|scenario| ScenarioState {
                started: AtomicU64::new(0),
                ended: AtomicU64::new(0),
                pool: Pool::new(scenario.vus),
            })
            .collect();
        let vu_setup_data = setup_data.as_deref().map(SetupData::new);
        Self { start: Instant::now(), start_date: SystemTime::now(), setup_data, vu_setup_data, scenarios }
    }

    /// Returns a scenario's progress, from 0 to 1.
    pub(crate) fn progress(&self, planned: &[Scenario], index: usize) -> f64 {
        let scenario = &planned[index];
        match scenario.iterations() {
            Some(total) => self.scenarios[index].ended.load(Relaxed) as f64 / total as f64,
            None => {
                let elapsed = self.start.elapsed().saturating_sub(scenario.start);
                elapsed.div_duration_f64(scenario.duration).min(1.0)
            }
        }
    }
}
