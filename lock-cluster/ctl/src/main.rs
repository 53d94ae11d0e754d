//! `lockctl`: uses and administers the lock cluster from a shell.
//!
//! ```text
//! lockctl lock deploy/shop --wait 30s -- ./deploy.sh       # run it while holding the lock
//! lockctl list                                             # holders and waiters
//! lockctl show deploy/shop
//! lockctl break deploy/shop --fencing-token 17             # take it from that holder
//! lockctl status                                           # can the cluster grant locks?
//! lockctl members list|add|promote|remove
//! lockctl backup FILE                                      # the last fencing token
//! lockctl restore FILE                                     # a new cluster continues above it
//! ```
//!
//! It prints tables, or JSON with `--json`. Errors go to standard error.
//!
//! # Exit codes
//!
//! | code | meaning |
//! |---|---|
//! | 0 | success |
//! | 1 | rejected, or not found |
//! | 2 | invalid usage, or a value out of range |
//! | 69 | the cluster did not respond, or cannot grant locks |
//! | 70 | the lock was lost while the command ran; the command was killed |
//! | 75 | the lock was not granted in time |
//! | 126, 127 | the command could not be run, or was not found |
//! | 141 | standard output is a broken pipe; the command was executed |
//! | other | `lock` returns the exit code of the command; 128 + n if signal n ended it |

mod args;
mod backup;
mod exit;
mod help;
mod keeper;
mod lock;
mod members;
mod out;
mod process_tree;
mod show;
mod signals;
mod status;
mod table;

use std::process::ExitCode;

use anyhow::Context as _;
use clap::{CommandFactory as _, Parser};
use kit_output::{Output, errln};
use lock_client::{ClusterClient, LockError};
use rustix::process::Signal;

use args::{Args, Command};

/// The error slugs for invalid values, which count as usage errors.
const USAGE_ERRORS: [&str; 3] = ["invalid-request", "bad-url", "no-nodes"];

#[tokio::main(flavor = "current_thread")]
async fn main() -> ExitCode {
    let output = Output::start("lockctl");
    let arguments: Vec<_> = std::env::args_os().collect();
    #[expect(clippy::disallowed_methods, reason = "not a test")]
    let status = match Args::try_parse_from(&arguments) {
        Ok(args) => run(args).await.unwrap_or_else(|error| report_error(&error)),
        Err(error) => help::HELP.usage(&error, Args::command(), &arguments, exit::USAGE),
    };
    output.finish(status, exit::FAILURE)
}

async fn run(args: Args) -> anyhow::Result<ExitCode> {
    let json = args.json;
    if let Command::Lock(lock) = args.command {
        // `lock` runs this program twice: as a supervisor, and as its child, which holds the lock.
        return match keeper::supervisor() {
            Some(supervisor) => lock::run(args.cluster.client_config()?, lock, supervisor).await,
            None => keeper::supervise().context("running the process that holds the lock"),
        };
    }

    let cluster = ClusterClient::new(args.cluster.client_config()?)?;
    match args.command {
        Command::Lock(_) => unreachable!("handled above"),
        Command::List { prefix, limit } => show::list(&cluster, &prefix, limit, json).await,
        Command::Show { name } => show::show(&cluster, &name, json).await,
        Command::Break { name, fencing_token } => {
            show::break_lock(&cluster, &name, fencing_token, json).await
        }
        Command::Completions { shell } => {
            kit_output::completions(shell, Args::command(), "lockctl");
            Ok(ExitCode::SUCCESS)
        }
        Command::Status => status::run(&cluster, json).await,
        Command::Backup { file } => backup::backup(&cluster, &file, json).await,
        Command::Restore { file, token_floor } => backup::restore(&cluster, &file, token_floor, json).await,
        Command::Members { command } => members::run(&cluster, command, json).await,
    }
}

/// Prints the error, and returns its exit code.
fn report_error(error: &anyhow::Error) -> ExitCode {
    if is_broken_pipe(error) {
        // The reader is gone, so exit as if killed by SIGPIPE.
        return exit::from_signal(Signal::PIPE);
    }

    errln!("lockctl: {}", show::redact_passwords(&format!("{error:#}")));
    match error.downcast_ref::<LockError>() {
        Some(LockError::Held | LockError::WaitTimeout) => ExitCode::from(exit::NOT_ACQUIRED),
        Some(LockError::Unavailable { .. }) => ExitCode::from(exit::UNAVAILABLE),
        Some(LockError::SessionLost) => ExitCode::from(exit::LOCK_LOST),
        Some(LockError::Invalid { slug, .. }) if USAGE_ERRORS.contains(&slug.as_str()) => {
            ExitCode::from(exit::USAGE)
        }
        Some(LockError::NotFound { .. } | LockError::Invalid { .. }) | None => ExitCode::FAILURE,
    }
}

fn is_broken_pipe(error: &anyhow::Error) -> bool {
    let error = error.downcast_ref::<std::io::Error>();
    error.is_some_and(|error| error.kind() == std::io::ErrorKind::BrokenPipe)
}
