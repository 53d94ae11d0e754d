//! The arrival-rate executors: an open model, in which a slow server does not lower the load.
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
pub(crate) fn dispatch(test: &Arc<Test>, index: usize) -> Result<(), Failure> {
    let scenario = &test.options().scenarios[index];
    let Executor::Arrivals(rate) = &scenario.executor else { return Ok(()) };
    let load = test.wait_for_start()?;
    let pool = &load.scenarios[index].pool;
    let mut added = Vec::new();
    let result = start_iterations(test, load, index, rate, &mut added);
    pool.close();
    let joined = test::join_all(added);
    result.and(joined)
}

/// Starts each iteration when it is due. The threads of any extra VUs are pushed to `added`.
fn start_iterations(
    test: &Arc<Test>,
    load: &Load,
    index: usize,
    rate: &Rate,
    added: &mut Vec<Worker>,
) -> Result<(), Failure> {
    let scenario = &test.options().scenarios[index];
    let pool = &load.scenarios[index].pool;
    let next_id =
        || test.counts.vus.fetch_update(Relaxed, Relaxed, |vus| (vus < limits::VUS).then_some(vus + 1));
    for time in schedule::arrivals(rate) {
        test.sleep_until(load.start + scenario.start + time)?;
        if pool.start_iteration() {
            continue;
        }
        test.record(&[(BuiltIn::DroppedIterations, 1.0)], Some(&scenario.name));
        if !pool.begin_growing() {
            continue;
        }
        if added.len() < rate.extra_vus
            && let Ok(last_id) = next_id()
        {
            let join_pool = move |test: &Test| test.load.wait().scenarios[index].pool.add_vu();
            added.push(executor::start_vu(
                test,
                last_id + 1,
                vec![Assignment::whole(index, scenario)],
                join_pool,
            )?);
        } else {
            let vus = scenario.vus + added.len();
            test.warn(format!(
                "{}: all {vus} VUs are busy, so iterations are dropped: raise maxVUs",
                scenario.name
            ));
        }
    }
    Ok(())
}
