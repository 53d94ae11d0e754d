//! The steps of a test: read the options, start goose and the virtual users (VUs), run `setup`, the scenarios
//! and `teardown`, and write the summary.
//!
//! From `setup` on, a failure still leads to a summary. `teardown` runs whenever `setup` has succeeded.

use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::{Duration, Instant};

use rquickjs::Value;

use crate::failure::{Exit, Failure};
use crate::field::Field;
use crate::metrics::BuiltIn;
use crate::options::{self, Executor, Options};
use crate::output::{Destination, Outputs};
use crate::recording::Recording;
use crate::schedule::{self, Assignment};
use crate::script::{self, Exported, Script};
use crate::summary::results::{self, CheckResult, CustomMetric};
use crate::test::{self, Test, Worker};
use crate::threshold::Verdict;
use crate::vu::{OnStop, Vu};
use crate::{api, attack, limits, monitor, scenarios, summary};

/// The id of the VUs that read the options and run `setup`, `teardown` and `handleSummary`.
const LIFE_CYCLE_VU: usize = 0;

/// The result of a test.
#[derive(Debug, Default)]
pub struct Outcome {
    /// Why the test did not pass.
    pub failure: Option<Failure>,
    /// The text for the standard output: the summary, or what `handleSummary` returned for it.
    pub summary: String,
    /// Iterations that threw an exception or were interrupted.
    pub broken_iterations: u64,
    /// Completed iterations, including those that threw an exception.
    pub iterations: u64,
    /// Iterations that threw an exception.
    pub thrown_iterations: u64,
    /// Requests that had no response yet when their iteration ended. As in k6, no metric counts them.
    pub abandoned_requests: u64,
    /// A timeline of the requests that the summary counts. `None` unless [`RunArgs`](crate::RunArgs) asks for
    /// a report.
    pub recording: Option<Recording>,
    /// Why `handleSummary`'s files were not written, if any are missing. As in k6, the test can still pass.
    pub missing_files: Option<String>,
    /// The verdict on each threshold.
    pub thresholds: Vec<summary::ThresholdResult>,
    /// The script's checks. As in k6, a failed one does not fail the test.
    pub checks: Vec<CheckResult>,
    /// The metrics that the script has declared.
    pub custom_metrics: Vec<CustomMetric>,
    /// What `--summary-export` writes. `None` if the test has no summary.
    pub export: Option<serde_json::Value>,
}

/// Runs a whole test. See [`crate::run_with`] for `after_init`.
pub(crate) fn run(
    test: &Arc<Test>,
    after_init: impl FnOnce(&[PathBuf]) -> Result<(), Failure>,
) -> Result<Outcome, Failure> {
    let options = script::load(Vu::new(test, LIFE_CYCLE_VU, OnStop::Interrupt), read_options);
    check_inputs_are_kept(test, options.as_ref().ok())?;

    // `after_init` may replace files. It runs even if the init code has failed, but not after a typo.
    let destinations = match &options {
        Ok(options) => Destination::open_all(&options.outputs).map_err(|why| Exit::Other.because(why))?,
        Err(failure) if is_command_invalid(test) => return Err(failure.clone()),
        Err(_) => Vec::new(),
    };
    after_init(&test.sources.opened())?;
    let options = options?;
    let options = test.options.get_or_init(|| options);

    let vus = schedule::assign(&options.scenarios);
    let vus_max = count_max_vus(test, vus.len())?;
    let outputs = Outputs::start(&options.outputs, destinations, &options.system_tags);
    test.metrics.lock().outputs = outputs.map_err(|why| Exit::Other.because(why))?;
    monitor::describe(test, vus_max);

    let (users, goose) = attack::start_goose(test, vus_max)?;
    let users = test.users.get_or_init(|| users);
    run_phases(test, vus);
    test.duration.get_or_init(|| test.elapsed());

    // k6 first samples the VUs after one second. Add that sample if the monitor missed it.
    if test.elapsed().as_secs() >= 1 && test.metrics.lock().built_in_series(BuiltIn::Vus).samples == 0 {
        monitor::sample_vus(test);
    }
    test.progress_bar.finish_and_clear();
    close_outputs(test);

    // goose ends last, because `handleSummary` may send requests.
    let outcome = if test.start.get().is_some() { evaluate(test) } else { Outcome::default() };
    users.end();
    if let Err(failure) = test::join(goose) {
        test.stop(failure);
    }
    Ok(Outcome { failure: test.check_not_stopped().err(), ..outcome })
}

/// Fails if an output is the script, one of its modules or its `--config`, under any name.
fn check_inputs_are_kept(test: &Test, options: Option<&Options>) -> Result<(), Failure> {
    let file_id = |path: &Path| {
        let file = path.metadata().ok().filter(std::fs::Metadata::is_file)?;
        Some((file.dev(), file.ino()))
    };
    let args = &test.args;
    let inputs: Vec<_> =
        test.sources.code_files().iter().chain(&args.config).filter_map(|path| file_id(path)).collect();

    let samples = options.iter().flat_map(|options| &options.outputs).map(|output| Path::new(&output.path));
    let reports = args.other_outputs.iter().chain(&args.summary_export).map(PathBuf::as_path);
    match samples.chain(reports).find(|path| file_id(path).is_some_and(|id| inputs.contains(&id))) {
        Some(path) => Err(Exit::Other.because(format!(
            "writing to {} would overwrite the script, a module or the configuration: choose another file",
            path.display()
        ))),
        None => Ok(()),
    }
}

/// Whether the command has invalid flags, or names a script or configuration that is not a file.
fn is_command_invalid(test: &Test) -> bool {
    let script = Some(Path::new(&test.sources.main)).filter(|script| *script != "-");
    let mut inputs = script.into_iter().chain(test.args.config.as_deref());
    let is_input_missing = inputs.any(|path| !path.exists() || path.is_dir());
    is_input_missing || options::has_invalid_flags(&test.args, &test.sources)
}

/// Flushes and closes the `--out` files, even after Ctrl-C. Like the summary, they exclude samples that
/// `handleSummary` produces.
fn close_outputs(test: &Test) {
    let outputs = std::mem::take(&mut test.metrics.lock().outputs);
    if let Err(why) = outputs.close() {
        stop_or_log(test, Exit::Other.because(why));
    }
}

/// Stops the test. If a different failure has already decided the exit status, logs this one instead.
fn stop_or_log(test: &Test, failure: Failure) {
    if test.check_not_stopped().is_err_and(|first| first.message != failure.message) {
        test.log("ERRO", &failure.message);
    }
    test.stop(failure);
}

/// Reads the script's exported `options`, merges them with the other sources, and validates the result.
fn read_options(script: &Script) -> Result<Options, Failure> {
    let test = &script.vu.test;
    let (options, functions) = script.attempt(|| {
        let exports = script.exports.props().collect::<rquickjs::Result<Vec<(String, Value)>>>()?;
        let functions: Vec<_> =
            exports.into_iter().filter(|(_, value)| value.is_function()).map(|(name, _)| name).collect();
        Ok((script.exports.get("options")?, functions))
    })?;
    if functions.is_empty() {
        let advice = "add `export default function () { … }`";
        return Err(Exit::Other.because(format!("{} exports no function: {advice}", test.sources.main)));
    }

    let json = script.export(options, Exported::Options)?.filter(|json| json != "null");
    let exported = serde_json::from_str(json.as_deref().unwrap_or("{}")).map_err(|_| {
        Exit::Options.because(format!("{}: `options` must be an object", test.sources.locate(&["options"])))
    })?;

    let warn = |message| test.warn(message);
    let (merged, origins) = options::merge(exported, &test.args, &warn)?;
    let root = Field::root(merged, &origins, &test.sources, &warn);
    Options::read(root, &functions, &test.args, &mut test.metrics.lock())
}

/// Returns the planned VUs plus those that arrival-rate scenarios may add, up to [`limits::VUS`].
fn count_max_vus(test: &Test, planned: usize) -> Result<usize, Failure> {
    let too_many = |option: &str, vus: usize| {
        format!(
            "{}: {vus} VUs are too many: at most {}",
            test.sources.locate(&["options", option]),
            limits::VUS
        )
    };
    if planned > limits::VUS {
        return Err(Exit::Options.because(too_many("scenarios", planned)));
    }

    let mut requested = planned;
    for scenario in &test.options().scenarios {
        if let Executor::Arrivals(rate) = &scenario.executor {
            requested = requested.saturating_add(rate.extra_vus);
        }
    }
    if requested > limits::VUS {
        test.warn(too_many("maxVUs", requested) + " will run");
    }
    Ok(requested.min(limits::VUS))
}

/// Runs `setup`, the scenarios and `teardown`. Any failure is stored in `test`.
fn run_phases(test: &Arc<Test>, vus: Vec<Vec<Assignment>>) {
    let options = test.options();
    let mut threads = Vec::new();
    if let Err(failure) = set_up_and_start(test, vus, &mut threads) {
        test.stop(failure);
    }
    if let Err(failure) = test::join_all(threads) {
        test.stop(failure);
    }

    // If the scenarios never started, `teardown` is skipped.
    let Some(load) = test.load.get() else { return };
    if let Err(failure) = scenarios::finish(test, load) {
        test.stop(failure);
    }
    if let Some(timeout) = options.teardown_timeout
        && let Err(failure) = teardown(test, timeout, load.setup_data.as_deref())
    {
        stop_or_log(test, failure);
    }
}

/// Starts the VUs, runs `setup`, and lets the scenarios begin. `threads` gets each thread that has started.
fn set_up_and_start(
    test: &Arc<Test>,
    vus: Vec<Vec<Assignment>>,
    threads: &mut Vec<Worker>,
) -> Result<(), Failure> {
    scenarios::start_vus(test, vus, threads)?;
    test.start.get_or_init(Instant::now);
    // The summary shows these two metrics even if no iteration finishes.
    for metric in [BuiltIn::DataSent, BuiltIn::DataReceived] {
        test.metrics.lock().built_in_series(metric).is_always_shown = true;
    }

    let data = match test.options().setup_timeout {
        Some(timeout) => setup(test, timeout)?,
        None => None,
    };
    scenarios::start(test, data, threads)
}

/// Calls the script's `setup`, and returns its result as JSON.
fn setup(test: &Arc<Test>, timeout: Duration) -> Result<Option<String>, Failure> {
    script::load(Vu::new(test, LIFE_CYCLE_VU, OnStop::Interrupt), |script| {
        let data = call_phase(script, "setup", None, timeout, Exit::SetupTimeout)?;
        script.export(data, Exported::SetupData)
    })
}

fn teardown(test: &Arc<Test>, timeout: Duration, data: Option<&str>) -> Result<(), Failure> {
    script::load(Vu::new(test, LIFE_CYCLE_VU, OnStop::Continue), |script| {
        call_phase(script, "teardown", data, timeout, Exit::TeardownTimeout).map(drop)
    })
}

/// Calls the script's `handleSummary`. Returns the content for each destination, or `None` for the default
/// summary.
fn handle_summary(
    test: &Arc<Test>,
    data: &serde_json::Value,
    timeout: Duration,
) -> Result<Option<summary::Outputs>, Failure> {
    script::load(Vu::new(test, LIFE_CYCLE_VU, OnStop::Continue), |script| {
        let outputs = call_phase(script, "handleSummary", Some(&data.to_string()), timeout, Exit::Script)?;
        let Some(outputs) = outputs.as_object() else { return Ok(None) };
        let outputs = outputs.props().map(|output| {
            let (destination, content) = output?;
            Ok((destination, api::bytes(&content)?))
        });
        script.attempt(|| outputs.collect()).map(Some)
    })
}

/// Calls the exported function `name` with the JSON `data`. Its samples belong to a group of the same name.
fn call_phase<'js>(
    script: &Script<'js>,
    name: &str,
    data: Option<&str>,
    timeout: Duration,
    on_timeout: Exit,
) -> Result<Value<'js>, Failure> {
    script.vu.reset_tags(&format!("::{name}"));
    let timeout_failure = on_timeout.because(format!("{name}() exceeded its timeout of {timeout:?}"));
    let result = script.call(name, script.parse(data)?, Instant::now() + timeout);
    script.vu.record_bytes();
    result.map_err(|error| error.into_failure(&script.vu, timeout_failure))
}

/// Writes the summary. Returns the values of [`Outcome::summary`] and [`Outcome::missing_files`].
fn summarize(test: &Arc<Test>, data: &serde_json::Value, verdicts: &[Verdict]) -> (String, Option<String>) {
    let custom_outputs = match test.options().summary_timeout {
        Some(timeout) => handle_summary(test, data, timeout),
        None => Ok(None),
    };
    match custom_outputs {
        Ok(custom) => summary::write(test, data, verdicts, custom),
        Err(failure) => {
            test.log("ERRO", &failure.message);
            let why = "handleSummary failed, so its files were not written".to_owned();
            let (stdout, _) = summary::write(test, data, verdicts, None);
            (stdout, Some(why))
        }
    }
}

/// Evaluates the thresholds, writes the summary, and returns the test's outcome.
fn evaluate(test: &Arc<Test>) -> Outcome {
    // The requests of `handleSummary` are not part of the summary, so no report has them.
    let mut recording = test.recording.lock().take();
    if let Some(recording) = &mut recording {
        recording.took = test.elapsed();
    }

    let thresholds = test.options().thresholds.iter();
    let verdicts: Vec<_> =
        thresholds.map(|threshold| threshold.judge(&mut test.metrics.lock(), test.elapsed())).collect();
    let data = summary::data(test, &verdicts);
    let thresholds = verdicts.iter().map(|verdict| summary::ThresholdResult::new(&data, verdict)).collect();

    let has_summary = test.args.has_summary();
    let (summary, missing_files) =
        if has_summary { summarize(test, &data, &verdicts) } else { (String::new(), None) };
    let export = has_summary.then(|| summary::export(&data));

    let missed: Vec<_> = verdicts.iter().filter(|verdict| !verdict.is_met).map(ToString::to_string).collect();
    if test.is_marked_failed.load(Relaxed) {
        test.stop(Exit::MarkedFailed.because("the script marked the test as failed"));
    }
    if !missed.is_empty() {
        test.stop(Exit::Thresholds.because(format!("thresholds missed: {}", missed.join(", "))));
    }

    let thrown_iterations = test.counts.thrown.load(Relaxed);
    Outcome {
        failure: test.check_not_stopped().err(),
        summary,
        broken_iterations: thrown_iterations + test.counts.interrupted.load(Relaxed),
        iterations: test.counts.completed.load(Relaxed),
        thrown_iterations,
        abandoned_requests: test.counts.abandoned_requests.load(Relaxed),
        recording,
        missing_files,
        thresholds,
        checks: results::checks(&data["root_group"], &[]),
        custom_metrics: results::custom_metrics(&data),
        export,
    }
}
