//! The arrival-rate executors, which start iterations on virtual users (VUs) at a given rate. This is an open
//! model: a slow server does not lower the load.
//!
//! A dispatcher thread gives each iteration to a free VU when it is due. An iteration never waits: without a
//! free VU it is dropped and counted, and one more VU is started for the later ones, up to `maxVUs`.

use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;

use crate::failure::Failure;
use crate::load::Load;
use crate::metrics::BuiltIn;
use crate::options::{Executor, Rate};
use crate::schedule::{self, Assignment};
use crate::test::{self, Test, Worker};
use crate::{executor, limits};

/// Dispatches a scenario's iterations, and then joins the VUs that it added.
pub(crate) fn dispatch(test: &Arc<Test>, scenario_index: usize) -> Result<(), Failure> {
    let scenario = &test.options().scenarios[scenario_index];
    let Executor::Arrivals(rate) = &scenario.executor else { return Ok(()) };
    let load = test.wait_for_start()?;
    let pool = &load.scenarios[scenario_index].pool;

    let mut extra_threads = Vec::new();
    let result = start_iterations(test, load, scenario_index, rate, &mut extra_threads);

    // Close the pool even after an error, or its idle VUs would wait forever.
    pool.close();
    let joined = test::join_all(extra_threads);
    result.and(joined)
}

/// Starts each iteration when it is due. The threads of any extra VUs are pushed to `extra_threads`.
fn start_iterations(
    test: &Arc<Test>,
    load: &Load,
    scenario_index: usize,
    rate: &Rate,
    extra_threads: &mut Vec<Worker>,
) -> Result<(), Failure> {
    let scenario = &test.options().scenarios[scenario_index];
    let pool = &load.scenarios[scenario_index].pool;

    for offset in schedule::arrivals(rate) {
        test.sleep_until(load.start + scenario.start + offset)?;
        if pool.start_iteration() {
            continue;
        }

        test.record(&[(BuiltIn::DroppedIterations, 1.0)], Some(&scenario.name));

        // Add no VU while the previous one is still starting, or once the limit has been reported.
        if !pool.begin_growing() {
            continue;
        }
        if extra_threads.len() < rate.extra_vus
            && let Some(id) = reserve_vu_id(test)
        {
            let join_pool = move |test: &Test| test.load.wait().scenarios[scenario_index].pool.add_vu();
            let assignments = vec![Assignment::whole(scenario_index, scenario)];
            extra_threads.push(executor::start_vu(test, id, assignments, join_pool)?);
        } else {
            let vus = scenario.vus + extra_threads.len();
            test.warn(format!(
                "{}: all {vus} VUs are busy, so iterations are dropped: raise maxVUs",
                scenario.name
            ));
        }
    }
    Ok(())
}

/// Counts one more VU and returns its id, unless the test already has [`limits::VUS`].
fn reserve_vu_id(test: &Test) -> Option<usize> {
    let increment = |count| (count < limits::VUS).then_some(count + 1);
    let last_id = test.counts.vus.try_update(Relaxed, Relaxed, increment).ok()?;
    Some(last_id + 1)
}
