//! Runs the iterations. Each VU is a thread that follows its assignments from the [`schedule`](crate::schedule).

use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::{Arc, mpsc};
use std::time::{Instant, SystemTime};

use rquickjs::Value;

use crate::arrivals::{self, Pool};
use crate::metrics::{BuiltIn, ms};
use crate::options::Executor;
use crate::schedule::Assignment;
use crate::script::{self, Ended, Script};
use crate::test::{Test, Worker};
use crate::vu::{Iteration, OnStop, Vu};
use crate::{Failure, api};

/// The scenarios of a test after `setup`.
pub(crate) struct Load {
    pub(crate) start: Instant,
    pub(crate) start_date: SystemTime,
    /// What `setup` has returned, as JSON.
    pub(crate) data: Option<String>,
    pub(crate) scenarios: Vec<Running>,
}

pub(crate) struct Running {
    started: AtomicU64,
    ended: AtomicU64,
    pub(crate) pool: Pool,
}

/// Starts the planned VUs, and waits until they have run their init code.
pub(crate) fn start_vus(
    test: &Arc<Test>,
    vus: Vec<Vec<Assignment>>,
    threads: &mut Vec<Worker>,
) -> Result<(), Failure> {
    // A few at a time, so that the time limit of one VU does not include the work of all others.
    let at_once = 8 * std::thread::available_parallelism().map_or(1, usize::from);
    let mut vus = vus.into_iter();
    while vus.len() > 0 {
        let (in_init, all_ready) = mpsc::channel::<()>();
        for assignments in vus.by_ref().take(at_once) {
            let (id, in_init) = (test.counts.vus.fetch_add(1, Relaxed) + 1, in_init.clone());
            threads.push(start_vu(test, id, assignments, move |_| drop(in_init))?);
        }
        drop(in_init);
        // Returns when the last sender is dropped.
        let _ = all_ready.recv();
        test.check()?;
    }
    Ok(())
}

/// Starts the thread of a VU. It calls `on_ready` after the init code, or drops it after it has stopped the test.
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
            let load = wait_for_start(test)?;
            let data = script.parse(load.data.as_deref())?;
            let mut runner = Runner { test, load, script, data, iterations: vec![0; load.scenarios.len()] };
            assignments.iter().try_for_each(|assignment| runner.follow(assignment))
        });
        result.inspect_err(|failure| test.stop(failure.clone()))
    })
}

/// Lets all VUs begin.
pub(crate) fn start_scenarios(
    test: &Arc<Test>,
    data: Option<String>,
    threads: &mut Vec<Worker>,
) -> Result<(), Failure> {
    let planned = &test.options().scenarios;
    for (index, scenario) in planned.iter().enumerate() {
        if matches!(scenario.executor, Executor::Arrivals(_)) {
            threads.push(test.spawn(move |test| arrivals::dispatch(test, index))?);
        }
    }
    let running = |vus| Running { started: 0.into(), ended: 0.into(), pool: Pool::new(vus) };
    let scenarios = planned.iter().map(|scenario| running(scenario.vus)).collect();
    test.load.get_or_init(|| Load { start: Instant::now(), start_date: SystemTime::now(), data, scenarios });
    test.wake_all();
    Ok(())
}

pub(crate) fn wait_for_start(test: &Test) -> Result<&Load, Failure> {
    loop {
        // A start counts also if a stop has followed it: VUs may already wait for their dispatcher.
        let running = test.check();
        if let Some(load) = test.load.get() {
            return Ok(load);
        }
        running?;
        std::thread::park();
    }
}

impl Load {
    /// Returns how far a scenario is, from 0 to 1.
    pub(crate) fn progress(&self, test: &Test, index: usize) -> f64 {
        let scenario = &test.options().scenarios[index];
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

    /// Counts the iterations that never started, and waits for ramps that end with no VUs.
    pub(crate) fn finish(&self, test: &Test) -> Result<(), Failure> {
        let mut end = self.start;
        for (scenario, running) in test.options().scenarios.iter().zip(&self.scenarios) {
            let started = running.started.load(Relaxed);
            match scenario.iterations() {
                Some(all) if (1..all).contains(&started) => {
                    test.record(
                        &[(BuiltIn::DroppedIterations, (all - started) as f64)],
                        Some(&scenario.name),
                    );
                }
                Some(_) => {}
                None => end = end.max(self.start + scenario.start + scenario.duration),
            }
        }
        test.sleep_until(end)?;
        let late = test.counts.interrupted.load(Relaxed);
        if late > 0 {
            test.warn(format!("iterations interrupted after gracefulStop or gracefulRampDown: {late}"));
        }
        Ok(())
    }
}

/// A VU during the scenarios.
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
        for window in &assignment.windows {
            test.sleep_until(load.start + window.start)?;
            while let Some(number) = self.claim(index, load.start + window.end) {
                test.counts.active_vus.fetch_add(1, Relaxed);
                let result = self.iterate(index, number, load.start + assignment.deadline);
                test.counts.active_vus.fetch_sub(1, Relaxed);
                load.scenarios[index].ended.fetch_add(1, Relaxed);
                if matches!(scenario.executor, Executor::Arrivals(_)) {
                    load.scenarios[index].pool.release();
                }
                result?;
            }
        }
        Ok(())
    }

    /// Returns the number of the next iteration, if this VU is to run one. The executors differ only in this.
    fn claim(&self, index: usize, end: Instant) -> Option<u64> {
        let running = &self.load.scenarios[index];
        let next = || running.started.fetch_add(1, Relaxed);
        match self.test.options().scenarios[index].executor {
            Executor::Arrivals(_) => running.pool.wait_for_arrival().then(next),
            _ if Instant::now() >= end => None,
            Executor::SharedIterations(all) => Some(next()).filter(|&number| number < all),
            Executor::PerVuIterations(each) => (self.iterations[index] < each).then(next),
            Executor::Vus { .. } => Some(next()),
        }
    }

    fn iterate(&mut self, scenario: usize, of_scenario: u64, deadline: Instant) -> Result<(), Failure> {
        let Self { test, script, .. } = *self;
        let (vu, options) = (&script.vu, test.options());
        let (of_vu, of_vu_in_scenario) = (self.iterations.iter().sum(), self.iterations[scenario]);
        self.iterations[scenario] += 1;
        vu.iteration.set(Some(Iteration { scenario, of_scenario, of_vu, of_vu_in_scenario }));
        script.attempt(|| script.ctx.globals().set("__ITER", of_vu))?;
        if !options.http.keeps_cookies {
            vu.jar.borrow_mut().clear();
        }
        let began = Instant::now();
        match script.call(&options.scenarios[scenario].exec, self.data.clone(), deadline) {
            // k6 counts the iteration that aborts the test as complete.
            Err(Ended::Interrupted) if !vu.has_aborted.get() => {
                test.counts.interrupted.fetch_add(1, Relaxed);
                return test.check();
            }
            Err(Ended::Threw(exception)) => {
                test.counts.thrown.fetch_add(1, Relaxed);
                test.log("ERRO", exception);
            }
            _ => {}
        }
        test.counts.completed.fetch_add(1, Relaxed);
        vu.record(&[(BuiltIn::Iterations, 1.0), (BuiltIn::IterationDuration, ms(began.elapsed()))]);
        test.sleep_until(deadline.min(began + options.min_iteration_duration))
    }
}
