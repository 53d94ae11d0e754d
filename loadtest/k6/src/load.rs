//! [`Load`]: the state of the scenarios while they run.

use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;
use std::time::{Instant, SystemTime};

use crate::options::Scenario;
use crate::pool::Pool;

/// The scenarios of a test after `setup`.
pub(crate) struct Load {
    pub(crate) start: Instant,
    pub(crate) start_date: SystemTime,
    /// The return value of `setup`, as JSON.
    pub(crate) data: Option<String>,
    pub(crate) scenarios: Vec<Running>,
}

pub(crate) struct Running {
    pub(crate) started: AtomicU64,
    pub(crate) ended: AtomicU64,
    pub(crate) pool: Pool,
}

impl Load {
    /// Returns the state of scenarios that start now.
    pub(crate) fn new(planned: &[Scenario], data: Option<String>) -> Self {
        let running = |vus| Running { started: 0.into(), ended: 0.into(), pool: Pool::new(vus) };
        let scenarios = planned.iter().map(|scenario| running(scenario.vus)).collect();
        Self { start: Instant::now(), start_date: SystemTime::now(), data, scenarios }
    }

    /// Returns a scenario's progress, from 0 to 1.
    pub(crate) fn progress(&self, planned: &[Scenario], index: usize) -> f64 {
        let scenario = &planned[index];
        match scenario.iterations() {
            Some(all) => self.scenarios[index].ended.load(Relaxed) as f64 / all as f64,
            None => self
                .start
                .elapsed()
                .saturating_sub(scenario.start)
                .div_duration_f64(scenario.duration)
                .min(1.0),
        }
    }
}
