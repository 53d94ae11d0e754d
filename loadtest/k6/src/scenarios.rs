//! Starts the scenarios' threads, releases them together, and counts dropped iterations at the end.

use std::sync::atomic::Ordering::Relaxed;
use std::sync::{Arc, mpsc};

use crate::failure::Failure;
use crate::load::Load;
use crate::metrics::BuiltIn;
use crate::options::Executor;
use crate::schedule::Assignment;
use crate::test::{Test, Worker};
use crate::{arrivals, executor};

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
            let id = test.counts.vus.fetch_add(1, Relaxed) + 1;
            let in_init = in_init.clone();
            expect_at_meetings(test, id, &assignments);
            threads.push(executor::start_vu(test, id, assignments, move |_| drop(in_init))?);
        }
        drop(in_init);
        // Returns when the last sender is dropped.
        let _ = all_ready.recv();
        test.check()?;
    }
    Ok(())
}

/// Registers a VU's windows with the meeting points. Arrival-rate VUs register for each iteration instead.
fn expect_at_meetings(test: &Test, id: usize, assignments: &[Assignment]) {
    for &Assignment { scenario, ref windows, .. } in assignments {
        if !matches!(test.options().scenarios[scenario].executor, Executor::Arrivals(_)) {
            for window in windows {
                test.meetings.expect(scenario, id, window.start);
            }
        }
    }
}

/// Lets all VUs begin.
pub(crate) fn start(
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
    test.load.get_or_init(|| Load::new(planned, data));
    test.wake_all();
    Ok(())
}

/// Counts the iterations that never started, and waits for ramps that end with no VUs.
pub(crate) fn finish(test: &Test, load: &Load) -> Result<(), Failure> {
    let mut end = load.start;
    for (scenario, running) in test.options().scenarios.iter().zip(&load.scenarios) {
        let started = running.started.load(Relaxed);
        match scenario.iterations() {
            Some(all) if (1..all).contains(&started) => {
                test.record(&[(BuiltIn::DroppedIterations, (all - started) as f64)], Some(&scenario.name));
            }
            Some(_) => {}
            None => end = end.max(load.start + scenario.start + scenario.duration),
        }
    }
    test.sleep_until(end)?;
    let late = test.counts.interrupted.load(Relaxed);
    if late > 0 {
        test.warn(format!("iterations interrupted after gracefulStop or gracefulRampDown: {late}"));
    }
    Ok(())
}
