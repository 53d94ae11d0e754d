//! Runs [k6](https://k6.io) scripts on [goose](https://book.goose.rs). This crate knows nothing of the shop.
//!
//! Each virtual user (VU) is a thread with its own JavaScript engine (QuickJS), because a k6 request
//! blocks its caller. The thread passes each request to its goose user, and sleeps until the response
//! arrives. Executors, metrics and thresholds are implemented here: goose has one plan for all users, and no
//! custom metrics.
//!
//! The modules, from the highest layer to the lowest:
//!
//! | layer | modules | what they do |
//! |---|---|---|
//! | the test | `life_cycle` | init, `setup`, the scenarios, `teardown`, the summary: start reading here |
//! | | [`session`] | VUs that Rust code drives instead, as in `loadtest race` |
//! | its threads | `scenarios`, `arrivals`, `executor` | start the VUs, and run their iterations |
//! | | `attack`, `monitor` | run the goose users; show the progress, and stop a test early |
//! | JavaScript | `script`, `event_loop` | load and call the script |
//! | | `api`, `summary` | the modules and globals that a script uses; the report, which a script can change |
//! | one VU | `vu`, `events`, `transfer`, `outbox` | its state, its pending work, a request with its redirects, and its connections |
//! | shared state | `test` | what all threads share |
//! | | `meeting` | holds the requests with the tag `together` until all VUs have one |
//! | | `load`, `pool`, `http` | the running scenarios, their free VUs, and the queues to the goose users |
//! | the plan | `schedule` | computes which VU works when |
//! | | `web_dashboard`, `options`, `threshold`, `args`, `field` | read the options, the thresholds and the flags |
//! | basics | `metrics`, `sources`, [`condition`], `failure`, `limits` | samples, files, comparisons, errors, limits |
//! | | `linking`, `recording` | the formats and the exports of the modules; the requests over time, for a report |
//! | | `bytecode`, `output` | the compiled modules; the files of `--out` |
//!
//! `docs/reference/k6.md` lists the main differences from k6 1.2.3. These are the small ones:
//!
//! * `atob`, `btoa` and `import()` work, and `try` catches a `require` of a missing file.
//! * A getter that is imported from CommonJS keeps its first value.
//! * Importing a name that a k6 module lacks only causes a warning.
//! * The `max` of a gauge can be negative, as in k6 2.2.
//! * An option that is `NaN` exits with 104, and a missing local import with 107.
//! * `--out json` has `null` for infinity. A reader that closes the standard output does not stop the test.
//! * `--summary-export` is written even if the script cannot start.
//! * A report groups the requests by their tag `name` or their path. The dashboard counts waiting VUs as
//!   users.

mod api;
mod args;
mod arrivals;
mod attack;
mod bytecode;
pub mod condition;
mod event_loop;
mod events;
mod executor;
mod failure;
mod field;
mod http;
mod life_cycle;
mod limits;
mod linking;
mod load;
mod meeting;
mod metrics;
mod monitor;
mod options;
mod outbox;
mod output;
mod pool;
mod recording;
mod scenarios;
mod schedule;
mod script;
pub mod session;
mod sources;
mod summary;
mod test;
mod threshold;
mod transfer;
mod vu;
mod web_dashboard;

use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;

pub use args::RunArgs;
pub use failure::{Exit, Failure};
pub use http::{Hook, Request};
pub use life_cycle::Outcome;
pub use metrics::percentile;
pub use recording::{Group, Recording, Sample};
pub use summary::results::{CheckResult, CustomMetric};
pub use summary::{ThresholdResult, junit};
pub use web_dashboard::WebDashboard;

/// Runs a script, and blocks until it has ended. Setting `interrupted` stops it as Ctrl-C stops k6.
pub fn run(args: RunArgs, hook: Option<Arc<dyn Hook>>, interrupted: &AtomicBool) -> Outcome {
    run_with(args, hook, interrupted, |_| Ok(()))
}

/// Like [`run`], but calls `after_init` after the first run of the init code, even if that failed.
/// `after_init` gets the files that the script opened, which are cached from then on. If it returns an error,
/// the test ends. It is not called if the command is invalid, such as for a wrong flag or path.
pub fn run_with(
    args: RunArgs,
    hook: Option<Arc<dyn Hook>>,
    interrupted: &AtomicBool,
    after_init: impl FnOnce(&[PathBuf]) -> Result<(), Failure> + Send + 'static,
) -> Outcome {
    let test = Arc::new(test::Test::new(args, hook));
    let outcome = test.spawn(|test| life_cycle::run(test, after_init)).and_then(|thread| {
        monitor::watch(&test, interrupted, || thread.is_finished());
        test::join(thread)
    });
    outcome.unwrap_or_else(|failure| Outcome { failure: Some(failure), ..Outcome::default() })
}

/// Prevents goose from replacing the program's Ctrl-C handler. Call it before that handler is installed.
pub fn keep_ctrl_c_from_goose() {
    // `ctrlc` allows one handler per process, and goose continues if it cannot set its own. An error means
    // that a handler is already set.
    let _ = ctrlc::set_handler(|| {});
}
