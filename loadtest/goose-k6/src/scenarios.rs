//! Starts the threads of the scenarios' virtual users (VUs), releases them together after `setup`, and counts
//! the dropped iterations at the end.

use std::sync::atomic::Ordering::Relaxed;
use std::sync::{Arc, mpsc};

use crate::failure::Failure;
use crate::load::Load;
use crate::metrics::BuiltIn;
use crate::options::Executor;
use crate::schedule::Assignment;
use crate::test::{Test, Worker};
use crate::{arrivals, executor};

/// How many VUs run their init code at the same time, for each CPU.
const INITIALIZING_VUS_PER_CPU: usize = 8;

/// Starts the planned VUs, and waits until they have run their init code.
pub(crate) fn start_vus(
    test: &Arc<Test>,
    vus: Vec<Vec<Assignment>>,
    threads: &mut Vec<Worker>,
) -> Result<(), Failure> {
    // Start the VUs in batches, so that one VU's init timeout does not include the work of all others.
    let batch_size = INITIALIZING_VUS_PER_CPU * std::thread::available_parallelism().map_or(1, usize::from);
    let mut vus = vus.into_iter();
    while vus.len() > 0 {
        let (ready_tx, ready_rx) = mpsc::channel::<()>();
        for assignments in vus.by_ref().take(batch_size) {
            let id = test.counts.vus.fetch_add(1, Relaxed) + 1;
            let ready_tx = ready_tx.clone();
            expect_at_meetings(test, id, &assignments);
            threads.push(executor::start_vu(test, id, assignments, move |_| drop(ready_tx))?);
        }
        drop(ready_tx);
        // Nothing is ever sent: `recv` returns once every VU has dropped its sender.
        let _ = ready_rx.recv();
        test.check_not_stopped()?;
    }
    Ok(())
}

/// Tells the meeting points when a VU is active, so that requests tagged `together` wait for it. Arrival-rate
/// VUs register for each iteration instead.
fn expect_at_meetings(test: &Test, id: usize, assignments: &[Assignment]) {
    for &Assignment { scenario, ref windows, .. } in assignments {
        if !matches!(test.options().scenarios[scenario].executor, Executor::Arrivals(_)) {
            for window in windows {
                test.meetings.expect(scenario, id, window.start);
            }
        }
    }
}

/// Starts a dispatcher for each arrival-rate scenario, and releases the waiting VUs.
pub(crate) fn start(
    test: &Arc<Test>,
    setup_data: Option<String>,
    threads: &mut Vec<Worker>,
) -> Result<(), Failure> {
    let planned = &test.options().scenarios;
    for (index, scenario) in planned.iter().enumerate() {
        if matches!(scenario.executor, Executor::Arrivals(_)) {
            threads.push(test.spawn(move |test| arrivals::dispatch(test, index))?);
        }
    }

    test.load.get_or_init(|| Load::new(planned, setup_data));
    test.wake_all();
    Ok(())
}

/// Counts the remaining iterations of partly run scenarios as dropped. Then waits for the scheduled end of
/// the duration-based scenarios, because a ramp can outlast its last VU.
pub(crate) fn finish(test: &Test, load: &Load) -> Result<(), Failure> {
    let mut end = load.start;
    for (scenario, running) in test.options().scenarios.iter().zip(&load.scenarios) {
        let started = running.started.load(Relaxed);
        match scenario.iterations() {
            Some(total) if (1..total).contains(&started) => {
                test.record(&[(BuiltIn::DroppedIterations, (total - started) as f64)], Some(&scenario.name));
            }
            Some(_) => {}
            None => end = end.max(load.start + scenario.start + scenario.duration),
        }
    }
    test.sleep_until(end)?;

    let interrupted = test.counts.interrupted.load(Relaxed);
    if interrupted > 0 {
        test.warn(format!("iterations interrupted after gracefulStop or gracefulRampDown: {interrupted}"));
    }
    Ok(())
}
