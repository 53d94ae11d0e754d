//! Runs [k6](https://k6.io) scripts on [goose](https://book.goose.rs). This crate knows nothing of the shop.
//!
//! Each virtual user (VU) is a thread with its own JavaScript engine (QuickJS), because a request of k6 blocks its caller.
//! The thread passes each request to its goose user, and sleeps until the response is there. Executors, metrics and
//! thresholds are implemented here: goose has one plan for all users, and no custom metrics.
//!
//! | module | what it does |
//! |---|---|
//! | `life_cycle` | init, `setup`, the scenarios, `teardown`, the summary: start reading here |
//! | `options`, `schedule` | read the options, and compute which VU works when |
//! | `executor`, `arrivals` | run the iterations |
//! | `test`, `vu` | the state that all threads share, and the state of one VU |
//! | `script`, `sources`, `event_loop` | load and call the JavaScript |
//! | `api` | the modules and globals that a script uses |
//! | `http` | redirects, cookies, and the goose users |
//! | `metrics`, `threshold`, `summary` | count, judge and report |
//! | `monitor` | the progress bar, and what stops a test early |

mod api;
mod args;
mod arrivals;
pub mod condition;
mod event_loop;
mod executor;
mod failure;
mod http;
mod life_cycle;
mod limits;
mod metrics;
mod monitor;
mod options;
mod schedule;
mod script;
mod sources;
mod summary;
mod test;
mod threshold;
mod vu;

use std::sync::Arc;
use std::sync::atomic::AtomicBool;

pub use args::RunArgs;
pub use failure::{Exit, Failure};
pub use http::{Hook, Request};

/// The result of a test.
#[derive(Debug, Default)]
pub struct Outcome {
    /// Why the test did not pass.
    pub failure: Option<Failure>,
    /// The text for the standard output: the summary, or what `handleSummary` returned for it.
    pub summary: String,
    /// Iterations that threw an exception or were interrupted.
    pub broken_iterations: u64,
}

/// Runs a script, and blocks until it has ended. Setting `interrupted` stops it as Ctrl-C stops k6.
pub fn run(args: RunArgs, hook: Option<Arc<dyn Hook>>, interrupted: &AtomicBool) -> Outcome {
    let test = Arc::new(test::Test::new(args, hook));
    let outcome = test.spawn(life_cycle::run).and_then(|thread| {
        monitor::watch(&test, interrupted, || thread.is_finished());
        test::join(thread)
    });
    outcome.unwrap_or_else(|failure| Outcome { failure: Some(failure), ..Outcome::default() })
}

/// Prevents goose from replacing the program's handler of Ctrl-C. Call it before that handler is installed.
pub fn keep_ctrl_c_from_goose() {
    // The library accepts one handler per process, and goose continues without one. An error means that one is set.
    let _ = ctrlc::set_handler(|| {});
}
