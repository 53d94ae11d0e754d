//! Runs the iterations of a script. Each virtual user (VU) is a thread that works through its assignments:
//! the periods for which the [`schedule`](crate::schedule) gives it to a scenario.

use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Instant;

use rquickjs::Value;

use crate::api::{self, Call};
use crate::failure::Failure;
use crate::load::Load;
use crate::meeting::Event;
use crate::metrics::{BuiltIn, ms};
use crate::options::{Executor, Scenario};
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
            let setup_data = match &load.vu_setup_data {
                Some(data) => script.attempt(|| data.copy(&Call::new(&script.vu, &script.ctx)))?,
                None => script.parse(None)?,
            };
            let mut runner =
                Runner { test, load, script, setup_data, iterations: vec![0; load.scenarios.len()] };
            for assignment in &assignments {
                runner.run_assignment(assignment)?;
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
    /// The return value of `setup`, which is passed to every iteration.
    setup_data: Value<'js>,
    /// The iterations that this VU has started, by scenario.
    iterations: Vec<u64>,
}

impl Runner<'_, '_> {
    /// Runs iterations during each of the assignment's time windows.
    fn run_assignment(&mut self, assignment: &Assignment) -> Result<(), Failure> {
        let Self { test, load, script, .. } = *self;
        let index = assignment.scenario;
        let scenario = &test.options().scenarios[index];
        self.enter_scenario(scenario)?;

        let id = script.vu.id;
        let is_arrival_rate = matches!(scenario.executor, Executor::Arrivals(_));
        for window in &assignment.windows {
            test.sleep_until(load.start + window.start)?;
            // With an arrival rate, a VU counts as active only during an iteration.
            let _active = (!is_arrival_rate).then(|| ActiveVuGuard::begin(test));
            while let Some(number) = self.claim_iteration(index, load.start + window.end) {
                let _active = is_arrival_rate.then(|| ActiveVuGuard::begin(test));
                if is_arrival_rate {
                    test.report_to_meetings(Some(index), id, Event::Arrival);
                }

                test.counts.active_vus.fetch_add(1, Relaxed);
                let result = self.run_iteration(index, number, load.start + assignment.deadline);
                test.counts.active_vus.fetch_sub(1, Relaxed);
                load.scenarios[index].ended.fetch_add(1, Relaxed);
                if is_arrival_rate {
                    test.report_to_meetings(Some(index), id, Event::Left);
                    load.scenarios[index].pool.release();
                }
                result?;
            }
            if !is_arrival_rate {
                test.report_to_meetings(Some(index), id, Event::Left);
            }
        }
        Ok(())
    }

    /// Gives the VU the scenario's tags and `__ENV`.
    fn enter_scenario(&self, scenario: &Scenario) -> Result<(), Failure> {
        let Self { test, script, .. } = *self;
        script.vu.reset_tags(""); // The root group has an empty path.
        let scenario_tag = ("scenario".to_owned(), scenario.name.clone());
        script.vu.tags.borrow_mut().extend(scenario.tags.iter().cloned().chain([scenario_tag]));

        // Even a scenario without variables must clear those of the VU's previous scenario.
        if test.options().scenarios.iter().any(|scenario| !scenario.env.is_empty()) {
            script.attempt(|| api::set_env(test, &script.ctx, &scenario.env))?;
        }
        Ok(())
    }

    /// Returns the next iteration's number, or `None` if the executor has no more for this VU's window.
    fn claim_iteration(&self, index: usize, end: Instant) -> Option<u64> {
        let running = &self.load.scenarios[index];
        let next_number = || running.started.fetch_add(1, Relaxed);
        match self.test.options().scenarios[index].executor {
            Executor::Arrivals(_) => {
                let has_arrival = running.pool.wait_for_arrival();
                if has_arrival { Some(next_number()) } else { None }
            }
            _ if Instant::now() >= end => None,
            Executor::SharedIterations(total) => {
                let number = next_number();
                if number < total { Some(number) } else { None }
            }
            Executor::PerVuIterations(per_vu) if self.iterations[index] >= per_vu => None,
            Executor::PerVuIterations(_) | Executor::Vus { .. } => Some(next_number()),
        }
    }

    /// Sets the iteration numbers that the script can read, and clears the cookies unless they are kept.
    fn prepare_iteration(&mut self, scenario: usize, number_in_scenario: u64) -> Result<(), Failure> {
        let Self { test, script, .. } = *self;
        let vu = &script.vu;
        let number_in_vu = self.iterations.iter().sum();
        let number_in_vu_and_scenario = self.iterations[scenario];
        self.iterations[scenario] += 1;
        vu.iteration.set(Some(Iteration {
            scenario,
            number_in_scenario,
            number_in_vu,
            number_in_vu_and_scenario,
        }));
        script.attempt(|| script.ctx.globals().set("__ITER", number_in_vu))?;
        if !test.options().http.keeps_cookies {
            // The old jar keeps its cookies, because the script may still refer to it.
            vu.jar.take();
        }
        Ok(())
    }

    /// Runs one iteration and records its metrics. An exception in the script is logged, and is not an error.
    fn run_iteration(
        &mut self,
        scenario: usize,
        number_in_scenario: u64,
        deadline: Instant,
    ) -> Result<(), Failure> {
        let Self { test, load, script, .. } = *self;
        let vu = &script.vu;
        let options = test.options();

        self.prepare_iteration(scenario, number_in_scenario)?;

        let start = Instant::now();
        let result = script.call(&options.scenarios[scenario].exec, self.setup_data.clone(), deadline);
        vu.record_bytes();
        if options.http.closes_connections_after_iteration {
            vu.outbox.connections.take();
        }
        test.report_to_meetings(Some(scenario), vu.id, Event::IterationEnded { began: start - load.start });

        match result {
            // k6 counts the iteration that aborts the test as complete.
            Err(CallError::Interrupted) if !vu.has_aborted.get() => {
                test.counts.interrupted.fetch_add(1, Relaxed);
                return test.check_not_stopped();
            }
            Err(CallError::Threw(exception)) => {
                test.counts.thrown.fetch_add(1, Relaxed);
                test.log_failure("ERRO", exception);
            }
            _ => {}
        }

        test.counts.completed.fetch_add(1, Relaxed);
        vu.record(&[(BuiltIn::Iterations, 1.0), (BuiltIn::IterationDuration, ms(start.elapsed()))]);
        test.sleep_until(deadline.min(start + options.min_iteration_duration))
    }
}
