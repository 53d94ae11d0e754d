//! Runs the iterations. Each VU is a thread that follows its assignments from the
//! [`schedule`](crate::schedule).

use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Instant;

use rquickjs::Value;

use crate::api;
use crate::failure::Failure;
use crate::load::Load;
use crate::meeting::Event;
use crate::metrics::{BuiltIn, ms};
use crate::options::Executor;
use crate::schedule::Assignment;
use crate::script::{self, CallError, Script};
use crate::test::{Test, Worker};
use crate::vu::{Iteration, OnStop, Vu};

/// Starts a VU's thread. It calls `on_ready` after the init code. If that code fails, it stops the test
/// first, and then drops `on_ready` without calling it.
pub(crate) fn start_vu(
    test: &Arc<Test>,
    id: usize,
    assignments: Vec<Assignment>,
    on_ready: impl FnOnce(&Test) + Send + 'static,
) -> Result<Worker, Failure> {
    test.spawn(move |test| {
        let mut on_ready = Some(on_ready);
        let result = script::load(Vu::new(test, id, OnStop::Interrupt), |script| {
            if let Some(on_ready) = on_ready.take() {
                on_ready(test);
            }
            let load = test.wait_for_start()?;
            let data = script.parse(load.data.as_deref())?;
            let mut runner = Runner { test, load, script, data, iterations: vec![0; load.scenarios.len()] };
            for assignment in &assignments {
                runner.follow(assignment)?;
            }
            Ok(())
        });
        if let Err(failure) = &result {
            test.stop(failure.clone());
        }
        result
    })
}

/// A guard that counts a VU as active in the recording.
struct ActiveVuGuard<'a>(&'a Test);

impl<'a> ActiveVuGuard<'a> {
    fn begin(test: &'a Test) -> Self {
        test.record_vus(1);
        Self(test)
    }
}

impl Drop for ActiveVuGuard<'_> {
    fn drop(&mut self) {
        self.0.record_vus(-1);
    }
}

/// Runs one VU's iterations.
struct Runner<'a, 'js> {
    test: &'a Test,
    load: &'a Load,
    script: &'a Script<'js>,
    data: Value<'js>,
    /// The iterations that this VU has started, by scenario.
    iterations: Vec<u64>,
}

impl Runner<'_, '_> {
    fn follow(&mut self, assignment: &Assignment) -> Result<(), Failure> {
        let Self { test, load, script, .. } = *self;
        let index = assignment.scenario;
        let scenario = &test.options().scenarios[index];
        script.vu.reset_tags("");
        let name = ("scenario".to_owned(), scenario.name.clone());
        script.vu.tags.borrow_mut().extend(scenario.tags.iter().cloned().chain([name]));
        if test.options().scenarios.iter().any(|scenario| !scenario.env.is_empty()) {
            script.attempt(|| api::set_env(test, &script.ctx, &scenario.env))?;
        }
        let id = script.vu.id;
        let has_arrivals = matches!(scenario.executor, Executor::Arrivals(_));
        for window in &assignment.windows {
            test.sleep_until(load.start + window.start)?;
            // With an arrival rate, a VU works only during an iteration.
            let _working = (!has_arrivals).then(|| ActiveVuGuard::begin(test));
            while let Some(number) = self.claim(index, load.start + window.end) {
                let _working = has_arrivals.then(|| ActiveVuGuard::begin(test));
                if has_arrivals {
                    test.report(Some(index), id, Event::Arrival);
                }
                test.counts.active_vus.fetch_add(1, Relaxed);
                let result = self.iterate(index, number, load.start + assignment.deadline);
                test.counts.active_vus.fetch_sub(1, Relaxed);
                load.scenarios[index].ended.fetch_add(1, Relaxed);
                if has_arrivals {
                    test.report(Some(index), id, Event::Left);
                    load.scenarios[index].pool.release();
                }
                result?;
            }
            if !has_arrivals {
                test.report(Some(index), id, Event::Left);
            }
        }
        Ok(())
    }

    /// Returns the number of the next iteration, if this VU is to run one. The executors differ only in this.
    fn claim(&self, index: usize, end: Instant) -> Option<u64> {
        let running = &self.load.scenarios[index];
        let next = || running.started.fetch_add(1, Relaxed);
        match self.test.options().scenarios[index].executor {
            Executor::Arrivals(_) => {
                let has_arrival = running.pool.wait_for_arrival();
                if has_arrival { Some(next()) } else { None }
            }
            _ if Instant::now() >= end => None,
            Executor::SharedIterations(all) => {
                let number = next();
                if number < all { Some(number) } else { None }
            }
            Executor::PerVuIterations(each) if self.iterations[index] >= each => None,
            Executor::PerVuIterations(_) | Executor::Vus { .. } => Some(next()),
        }
    }

    fn iterate(&mut self, scenario: usize, of_scenario: u64, deadline: Instant) -> Result<(), Failure> {
        let Self { test, load, script, .. } = *self;
        let vu = &script.vu;
        let options = test.options();
        let of_vu = self.iterations.iter().sum();
        let of_vu_in_scenario = self.iterations[scenario];
        self.iterations[scenario] += 1;
        vu.iteration.set(Some(Iteration { scenario, of_scenario, of_vu, of_vu_in_scenario }));
        script.attempt(|| script.ctx.globals().set("__ITER", of_vu))?;
        if !options.http.keeps_cookies {
            vu.jar.borrow_mut().clear();
        }
        let began = Instant::now();
        let result = script.call(&options.scenarios[scenario].exec, self.data.clone(), deadline);
        vu.record_bytes();
        if options.http.closes_connections_after_iteration {
            vu.outbox.connections.take();
        }
        test.report(Some(scenario), vu.id, Event::IterationEnded { began: began - load.start });
        match result {
            // k6 counts the iteration that aborts the test as complete.
            Err(CallError::Interrupted) if !vu.has_aborted.get() => {
                test.counts.interrupted.fetch_add(1, Relaxed);
                return test.check();
            }
            Err(CallError::Threw(exception)) => {
                test.counts.thrown.fetch_add(1, Relaxed);
                test.log_failure("ERRO", exception);
            }
            _ => {}
        }
        test.counts.completed.fetch_add(1, Relaxed);
        vu.record(&[(BuiltIn::Iterations, 1.0), (BuiltIn::IterationDuration, ms(began.elapsed()))]);
        test.sleep_until(deadline.min(began + options.min_iteration_duration))
    }
}
