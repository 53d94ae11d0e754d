//! `loadtest run`: runs a k6 script, and ends as k6 does.

use std::sync::Arc;
use std::sync::atomic::AtomicBool;

use goose_k6::{Exit, RunArgs};
use kit_output::{errln, out};
use kit_text::input::without_password;
use signal_hook::consts::{SIGINT, SIGTERM};
use signal_hook::flag;

use crate::quiet::Quiet;

/// Runs the script, prints its summary, and returns the exit status. Takes over the signals and the standard output of the
/// process.
pub fn run(args: RunArgs) -> anyhow::Result<u8> {
    goose_k6::keep_ctrl_c_from_goose();
    let interrupted = Arc::new(AtomicBool::new(false));
    for signal in [SIGINT, SIGTERM] {
        // The second signal does not wait for `teardown`.
        flag::register_conditional_shutdown(signal, Exit::Interrupted as i32, Arc::clone(&interrupted))?;
        flag::register(signal, Arc::clone(&interrupted))?;
    }
    kit_output::watch_signals()?;
    name_inherited_url(&args);
    // A program may read the JSON that `handleSummary` writes to the standard output.
    let quiet = Quiet::begin()?;
    let outcome = goose_k6::run(args, None, &interrupted);
    drop(quiet);
    out!("{}", outcome.summary);
    let Some(failure) = outcome.failure else { return Ok(0) };
    errln!("loadtest: {}", failure.message);
    Ok(failure.exit as u8)
}

/// Most scripts send their load to `BASE_URL`, and the shell may have this variable for another project.
fn name_inherited_url(args: &RunArgs) {
    let has_flag = args.env.iter().any(|pair| pair.split('=').next() == Some("BASE_URL"));
    let url = std::env::var("BASE_URL").unwrap_or_default();
    if args.include_system_env_vars && !has_flag && !url.is_empty() {
        errln!("the script gets the environment variable BASE_URL: {}", without_password(&url));
    }
}
