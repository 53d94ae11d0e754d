//! The arrival-rate executors: an open model, in which a slow server does not lower the load.
//!
//! One thread follows the clock and gives each iteration to a free VU. An iteration never waits: without a free VU it is
//! dropped and counted, and one more VU is started for the later ones, up to `maxVUs`.

use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;

use parking_lot::{Condvar, Mutex};

use crate::metrics::BuiltIn;
use crate::options::Executor;
use crate::schedule::{self, Assignment};
use crate::test::{self, Test};
use crate::{Failure, executor, limits};

/// The VUs of one scenario.
pub(crate) struct Pool {
    state: Mutex<State>,
    changed: Condvar,
}

#[derive(Default)]
struct State {
    /// VUs without an iteration. A VU counts from the start, also if its thread does not wait yet.
    free: usize,
    /// Iterations for which a VU is reserved.
    due: usize,
    is_growing: bool,
    is_closed: bool,
}

/// Starts the iterations of a scenario, and waits for the VUs that it has added.
pub(crate) fn dispatch(test: &Arc<Test>, index: usize) -> Result<(), Failure> {
    let scenario = &test.options().scenarios[index];
    let Executor::Arrivals(rate) = &scenario.executor else { return Ok(()) };
    let load = executor::wait_for_start(test)?;
    let pool = &load.scenarios[index].pool;
    let next_id =
        || test.counts.vus.fetch_update(Relaxed, Relaxed, |vus| (vus < limits::VUS).then_some(vus + 1));
    let mut added = Vec::new();
    let result = schedule::arrivals(rate).try_for_each(|time| {
        test.sleep_until(load.start + scenario.start + time)?;
        if pool.start_iteration() {
            return Ok(());
        }
        test.record(&[(BuiltIn::DroppedIterations, 1.0)], Some(&scenario.name));
        if std::mem::replace(&mut pool.state.lock().is_growing, true) {
            return Ok(());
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
        Ok(())
    });
    pool.close();
    result.and(test::join_all(added))
}

impl Pool {
    pub(crate) fn new(vus: usize) -> Self {
        Self { state: Mutex::new(State { free: vus, ..State::default() }), changed: Condvar::new() }
    }

    /// Blocks a free VU until it gets an iteration. Returns false if none will come.
    pub(crate) fn wait_for_arrival(&self) -> bool {
        let mut state = self.state.lock();
        while state.due == 0 {
            if state.is_closed {
                return false;
            }
            self.changed.wait(&mut state);
        }
        state.due -= 1;
        true
    }

    /// Notes that a VU has ended its iteration.
    pub(crate) fn release(&self) {
        self.state.lock().free += 1;
    }

    fn add_vu(&self) {
        let mut state = self.state.lock();
        (state.free, state.is_growing) = (state.free + 1, false);
    }

    fn start_iteration(&self) -> bool {
        let mut state = self.state.lock();
        if state.free == 0 {
            return false;
        }
        (state.free, state.due) = (state.free - 1, state.due + 1);
        self.changed.notify_one();
        true
    }

    fn close(&self) {
        self.state.lock().is_closed = true;
        self.changed.notify_all();
    }
}
