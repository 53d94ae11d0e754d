//! [`Test`]: the state that all threads of a load test share. Most threads are virtual users (VUs), which run
//! the script.
//!
//! A thread waits by parking. It is unparked by a response, the start of the scenarios, or [`Test::stop`].

use std::collections::{BTreeMap, HashMap, HashSet};
use std::fmt::Display;
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering};
use std::sync::{Arc, OnceLock};
use std::thread::{self, JoinHandle, Scope, ScopedJoinHandle, Thread};
use std::time::{Duration, Instant};

use indicatif::{ProgressBar, ProgressStyle};
use parking_lot::Mutex;

use crate::args::{self, RunArgs};
use crate::failure::{Exit, Failure};
use crate::http::{Hook, Message, Users};
use crate::limits;
use crate::load::Load;
use crate::meeting::{Event, Meetings, Scenario};
use crate::metrics::{BuiltIn, Metrics};
use crate::options::Options;
use crate::recording::{FinishedRequest, Recording};
use crate::sources::Sources;

/// How many failed requests and exceptions are logged when a [`Hook`] is installed.
const FAILURES_LOGGED_MAX: usize = 10;

pub(crate) struct Test {
    pub(crate) args: RunArgs,
    /// The process's environment variables, overridden by the `-e` flags.
    pub(crate) env: BTreeMap<String, String>,
    pub(crate) hook: Option<Arc<dyn Hook>>,
    /// Whether failed requests and exceptions are logged. A session reports them itself.
    pub(crate) logs_failures: bool,
    pub(crate) sources: Sources,
    pub(crate) metrics: Mutex<Metrics>,
    /// `None` if no report needs it, or once the summary has begun.
    pub(crate) recording: Mutex<Option<Recording>>,
    /// The elements of each `SharedArray`, as JSON.
    pub(crate) shared_arrays: Mutex<HashMap<String, Arc<[String]>>>,
    pub(crate) meetings: Meetings,
    pub(crate) counts: Counts,
    /// Whether the script has called `test.fail`.
    pub(crate) is_marked_failed: AtomicBool,
    pub(crate) progress_bar: ProgressBar,

    // The life cycle sets these, in this order.
    pub(crate) options: OnceLock<Options>,
    pub(crate) users: OnceLock<Users>,
    /// When the VUs were ready and `setup` could begin.
    pub(crate) start: OnceLock<Instant>,
    pub(crate) load: OnceLock<Load>,
    /// The final value of [`Test::elapsed`].
    pub(crate) duration: OnceLock<Duration>,

    stop_reason: OnceLock<Failure>,
    /// The threads that [`Test::wake_all`] unparks.
    threads: Mutex<Vec<Thread>>,
    /// The warnings that have already been logged.
    warnings: Mutex<HashSet<String>>,
    /// Counts towards [`FAILURES_LOGGED_MAX`].
    failure_count: AtomicUsize,
}

/// Running totals of VUs, iterations and requests.
#[derive(Default)]
pub(crate) struct Counts {
    /// The VUs started so far.
    pub(crate) vus: AtomicUsize,
    /// The VUs that are in an iteration.
    pub(crate) active_vus: AtomicUsize,
    pub(crate) completed: AtomicU64,
    /// The completed iterations that ended with an exception.
    pub(crate) thrown: AtomicU64,
    pub(crate) interrupted: AtomicU64,
    /// The requests that had no response yet when their iteration ended.
    pub(crate) abandoned_requests: AtomicU64,
}

impl Test {
    pub(crate) fn new(args: RunArgs, hook: Option<Arc<dyn Hook>>) -> Self {
        let inherited = std::env::vars_os()
            .filter_map(|(name, value)| Some((name.into_string().ok()?, value.into_string().ok()?)));
        Self {
            env: inherited.chain(args::pairs(&args.env)).collect(),
            sources: Sources::new(&args.script),
            progress_bar: progress_bar(args.quiet),
            recording: Mutex::new((args.records || args.needs_goose_metrics()).then(Recording::default)),
            args,
            hook,
            logs_failures: true,
            metrics: Mutex::new(Metrics::new()),
            shared_arrays: Mutex::default(),
            meetings: Meetings::default(),
            counts: Counts::default(),
            is_marked_failed: AtomicBool::new(false),
            options: OnceLock::new(),
            users: OnceLock::new(),
            start: OnceLock::new(),
            load: OnceLock::new(),
            duration: OnceLock::new(),
            stop_reason: OnceLock::new(),
            threads: Mutex::default(),
            warnings: Mutex::default(),
            failure_count: AtomicUsize::new(0),
        }
    }

    pub(crate) fn options(&self) -> &Options {
        self.options.get().expect("only init code runs before the options are read")
    }

    pub(crate) fn users(&self) -> &Users {
        self.users.get().expect("only init code runs before goose has started")
    }

    /// Returns the time from the start of `setup` until now, or until the end of `teardown`.
    pub(crate) fn elapsed(&self) -> Duration {
        self.duration.get().copied().or(self.start.get().map(Instant::elapsed)).unwrap_or_default()
    }

    /// Starts a thread that can run JavaScript, and that [`Test::wake_all`] wakes.
    pub(crate) fn spawn<T: Send + 'static>(
        self: &Arc<Self>,
        work: impl FnOnce(&Arc<Self>) -> Result<T, Failure> + Send + 'static,
    ) -> Result<Worker<T>, Failure> {
        let test = Arc::clone(self);
        let thread = thread_builder().spawn(move || test.run_thread(|| work(&test)));
        thread.map_err(cannot_start_thread)
    }

    /// Like [`Test::spawn`], for work that borrows. A thread that cannot start stops the test.
    pub(crate) fn spawn_in<'scope, T: Send + 'scope>(
        &'scope self,
        scope: &'scope Scope<'scope, '_>,
        work: impl FnOnce() -> Result<T, Failure> + Send + 'scope,
    ) -> Result<ScopedJoinHandle<'scope, Result<T, Failure>>, Failure> {
        let thread = thread_builder().spawn_scoped(scope, || self.run_thread(work));
        thread.map_err(cannot_start_thread).inspect_err(|failure| self.stop(failure.clone()))
    }

    fn run_thread<T>(&self, work: impl FnOnce() -> Result<T, Failure>) -> Result<T, Failure> {
        self.threads.lock().push(thread::current());
        work().inspect_err(|failure| self.stop(failure.clone()))
    }

    pub(crate) fn wake_all(&self) {
        for thread in self.threads.lock().iter() {
            thread.unpark();
        }
    }

    /// Interrupts `setup` and all iterations. The first reason wins.
    pub(crate) fn stop(&self, reason: Failure) {
        if self.stop_reason.set(reason).is_ok() {
            self.wake_all();
        }
    }

    /// Fails if the test was stopped.
    pub(crate) fn check_not_stopped(&self) -> Result<(), Failure> {
        match self.stop_reason.get() {
            Some(reason) => Err(reason.clone()),
            None => Ok(()),
        }
    }

    /// Waits until the scenarios start.
    pub(crate) fn wait_for_start(&self) -> Result<&Load, Failure> {
        loop {
            // If the test has both started and stopped, the start wins: an arrival-rate dispatcher must
            // still run, to release the VUs that are waiting in its pool.
            let stop_check = self.check_not_stopped();
            if let Some(load) = self.load.get() {
                return Ok(load);
            }
            stop_check?;
            thread::park();
        }
    }

    /// Sleeps until `time`, but fails as soon as the test is stopped.
    pub(crate) fn sleep_until(&self, time: Instant) -> Result<(), Failure> {
        loop {
            self.check_not_stopped()?;
            let Some(remaining) = time.checked_duration_since(Instant::now()) else { return Ok(()) };
            thread::park_timeout(remaining);
        }
    }

    /// Passes a VU's event to its scenario's meeting points.
    pub(crate) fn report_to_meetings(&self, scenario: Scenario, vu: usize, event: Event) {
        // After a stop, exiting VUs must not release the requests that were waiting for them. `teardown` has
        // no scenario, and can still send its own.
        if scenario.is_some() && self.check_not_stopped().is_err() {
            return;
        }
        let now = self.load.get().map_or_default(|load| load.start.elapsed());
        self.meetings.report(self.users(), scenario, vu, event, now);
    }

    /// Adds samples that belong to no VU.
    pub(crate) fn record(&self, samples: &[(BuiltIn, f64)], scenario: Option<&str>) {
        let tags = self.options().tags.iter().map(|(name, value)| (name.as_str(), value.as_str()));
        let tags: Vec<_> = tags.chain(scenario.map(|name| ("scenario", name))).collect();
        self.metrics.lock().add_built_in(samples, &tags);
    }

    /// Adds a request to the recording and to goose's metrics, if they are enabled.
    pub(crate) fn record_request(&self, vu: usize, request: &FinishedRequest) {
        let mut recording = self.recording.lock();
        let Some(recording) = recording.as_mut() else { return };
        let group = recording.add(self.elapsed(), request);
        if self.args.needs_goose_metrics() {
            self.users().send_message(vu, Message::Record(Arc::clone(group), request.time));
        }
    }

    /// Records a change in the number of active VUs.
    pub(crate) fn record_vus(&self, change: isize) {
        if let Some(recording) = self.recording.lock().as_mut() {
            recording.change_vus(self.elapsed(), change);
        }
    }

    /// Writes to the standard error, above the progress bar.
    pub(crate) fn print(&self, text: &str) {
        self.progress_bar.suspend(|| kit_output::stderr().print(text));
    }

    /// Logs a line with the elapsed seconds, such as `WARN[0012] message`.
    pub(crate) fn log(&self, level: &str, message: impl Display) {
        self.print(&format!("{level}[{:04}] {message}\n", self.elapsed().as_secs()));
    }

    /// Logs a failed request or an exception. k6 logs all of them. A program with a [`Hook`] prints its own
    /// report, which would be lost among thousands of identical lines if the server stops.
    pub(crate) fn log_failure(&self, level: &str, message: impl Display) {
        if !self.logs_failures {
            return;
        }
        if self.hook.is_none() || self.failure_count.fetch_add(1, Ordering::Relaxed) < FAILURES_LOGGED_MAX {
            self.log(level, message);
        } else {
            self.warn("further failed requests and exceptions are not logged".to_owned());
        }
    }

    /// Logs a warning about the script once, however many VUs have the same one.
    pub(crate) fn warn(&self, message: String) {
        if self.warnings.lock().insert(message.clone()) {
            self.log("WARN", message);
        }
    }
}

fn thread_builder() -> thread::Builder {
    thread::Builder::new().stack_size(limits::THREAD_STACK_BYTES)
}

fn cannot_start_thread(error: std::io::Error) -> Failure {
    Exit::Other.because(format!("cannot start a thread: {error}; use fewer VUs"))
}

/// A thread started by [`Test::spawn`].
pub(crate) type Worker<T = ()> = JoinHandle<Result<T, Failure>>;

/// Waits for a thread, and turns a panic into a failure.
pub(crate) fn join<T>(thread: Worker<T>) -> Result<T, Failure> {
    thread.join().unwrap_or_else(|_| Err(Exit::Other.because("a test thread panicked")))
}

/// Waits for all threads, even after one has failed.
pub(crate) fn join_all(threads: Vec<Worker>) -> Result<(), Failure> {
    let results: Vec<_> = threads.into_iter().map(join).collect();
    results.into_iter().collect()
}

fn progress_bar(is_quiet: bool) -> ProgressBar {
    let style =
        ProgressStyle::with_template("[{bar:24}] {pos:>3}% {elapsed} {wide_msg}").expect("a valid template");
    if is_quiet {
        ProgressBar::hidden()
    } else {
        kit_output::progress_bar(Some(100)).with_style(style.progress_chars("=>-"))
    }
}
