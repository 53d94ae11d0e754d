//! Monitors a running test: shows progress, samples the number of virtual users (VUs), and sends the requests
//! tagged `together` that have waited too long for the other VUs.
//!
//! It stops the test on a signal, excess memory use, a failed output, or a missed `abortOnFail` threshold.

use std::sync::atomic::AtomicBool;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use crate::failure::Exit;
use crate::metrics::BuiltIn;
use crate::test::Test;

const POLL_INTERVAL: Duration = Duration::from_millis(50);
/// Seconds between threshold evaluations, as in k6.
const THRESHOLD_INTERVAL_S: u64 = 2;
/// Seconds between two lines of progress if there is no terminal.
const LOG_INTERVAL_S: u64 = 10;

/// Prints the script's name and its scenarios before the test starts.
pub(crate) fn describe(test: &Test, vus_max: usize) {
    if test.args.quiet {
        return;
    }
    test.print(&format!("{}, with at most {vus_max} VUs\n", test.sources.main));
    for scenario in &test.options().scenarios {
        let time = kit_text::duration_text(scenario.duration);
        let length = match scenario.iterations() {
            Some(iterations) => format!("{iterations} iterations within {time}"),
            None => time,
        };
        test.print(&format!("  * {}: {}, {length}\n", scenario.name, scenario.executor_name));
    }
}

/// Monitors the test on the calling thread until `has_ended` returns true.
pub(crate) fn watch(test: &Test, interrupted: &AtomicBool, has_ended: impl Fn() -> bool) {
    let mut second = 0;
    while !has_ended() {
        std::thread::sleep(POLL_INTERVAL);
        if interrupted.load(Relaxed) {
            test.stop(Exit::Interrupted.because("the test was interrupted by a signal"));
        }
        let limit = test.args.memory_limit_mib;
        if memory_mib().is_some_and(|used| used > limit.into()) {
            let why = format!("out of memory: the test uses more than {limit} MiB (--memory-limit-mib)");
            test.stop(Exit::Script.because(format!("{}: {why}", test.sources.main)));
        }

        // After `teardown`, only the signal and the memory limit still matter.
        if test.duration.get().is_some() {
            continue;
        }
        if let Some(load) = test.load.get() {
            test.meetings.send_timed_out(test.users(), load.start.elapsed(), test.args.together_limit);
        }
        show_progress(test);
        if test.elapsed().as_secs() > second {
            second += 1;
            run_periodic_tasks(test, second);
        }
    }
    test.progress_bar.finish_and_clear();
}

/// Records the `vus` and `vus_max` metrics.
pub(crate) fn sample_vus(test: &Test) {
    let active = test.counts.active_vus.load(Relaxed) as f64;
    let total = test.counts.vus.load(Relaxed) as f64;
    test.record(&[(BuiltIn::Vus, active), (BuiltIn::VusMax, total)], None);
}

/// Runs once for each second of the test.
fn run_periodic_tasks(test: &Test, second: u64) {
    sample_vus(test);
    flush_outputs(test);
    if second.is_multiple_of(LOG_INTERVAL_S) && test.progress_bar.is_hidden() && !test.args.quiet {
        test.log("INFO", format!("{}%, {}", test.progress_bar.position(), test.progress_bar.message()));
    }
    if second.is_multiple_of(THRESHOLD_INTERVAL_S) {
        abort_on_missed_threshold(test);
    }
}

/// Stops the test if it misses a threshold with `abortOnFail` whose delay has passed.
fn abort_on_missed_threshold(test: &Test) {
    let elapsed = test.elapsed();
    for threshold in &test.options().thresholds {
        let can_abort = threshold.aborts_after.is_some_and(|delay| delay < elapsed);
        if !can_abort {
            continue;
        }
        let verdict = threshold.judge(&mut test.metrics.lock(), elapsed);
        if verdict.has_samples && !verdict.is_met {
            test.stop(Exit::Thresholds.because(format!("threshold with abortOnFail missed: {verdict}")));
        }
    }
}

fn flush_outputs(test: &Test) {
    let outputs = &mut test.metrics.lock().outputs;
    if let Err(why) = outputs.flush() {
        test.stop(Exit::Other.because(why));
    }
    if let Some(path) = outputs.slow_file() {
        test.warn(format!("the output {path} is slower than the test, which had to wait for it"));
    }
}

/// Updates the progress bar with the scenarios' average progress and the current counts.
fn show_progress(test: &Test) {
    if let Some(load) = test.load.get() {
        let planned = &test.options().scenarios;
        let sum: f64 = (0..load.scenarios.len()).map(|index| load.progress(planned, index)).sum();
        test.progress_bar.set_position((100.0 * sum / load.scenarios.len() as f64) as u64);
    }
    let counts = &test.counts;
    test.progress_bar.set_message(format!(
        "{}/{} VUs, {} iterations, {} interrupted",
        counts.active_vus.load(Relaxed),
        counts.vus.load(Relaxed),
        counts.completed.load(Relaxed),
        counts.interrupted.load(Relaxed),
    ));
}

/// Returns this process's resident set size, on Linux only.
fn memory_mib() -> Option<u64> {
    let status = std::fs::read_to_string("/proc/self/status").ok()?;
    let kib = status.lines().find_map(|line| line.strip_prefix("VmRSS:")?.strip_suffix("kB"))?;
    Some(kib.trim().parse::<u64>().ok()? / 1024)
}
