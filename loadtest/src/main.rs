//! The `loadtest` binary: parses the command line, runs a subcommand, and sets the exit status.

mod help;
mod race_tips;

use std::env;
use std::io::Write as _;
use std::process::{self, ExitCode};

use anyhow::Context as _;
use clap::Parser as _;
use kit_output::{Output, errln};
use loadtest::cli::{Args, Command};
use service_kit::{args, limits, shutdown, telemetry};

/// The exit status after a command has returned an error, such as a wrong flag.
const EXIT_USAGE: u8 = 3;

/// Marks the child process of [`describe_goose`], so that it does not start a child of its own.
const CHILD_MARKER_VARIABLE: &str = "LOADTEST_DESCRIBES_GOOSE";

fn main() -> ExitCode {
    let output = Output::start("loadtest").interrupted_if(goose::is_killswitch_triggered);
    let arguments: Vec<_> = env::args_os().collect();

    // `loadtest run` stands in for `k6 run`, so it uses k6's exit statuses.
    let is_k6_command = arguments.get(1).is_some_and(|command| command == "run");
    let error_status = if is_k6_command { goose_k6::Exit::Other as u8 } else { EXIT_USAGE };
    #[expect(clippy::disallowed_methods, reason = "not a test")]
    let status = match Args::try_parse_from(&arguments) {
        Ok(args) => match run(args) {
            Ok(status) => ExitCode::from(status),
            Err(error) => {
                errln!("loadtest: {error:#}");
                ExitCode::from(error_status)
            }
        },
        Err(mut error) => {
            if is_k6_command {
                help::explain_unknown_k6_flag(&mut error);
            } else if arguments.get(1).is_some_and(|command| command == "race") {
                race_tips::add_to(&mut error);
            }
            help::HELP.usage(&error, help::command(), &arguments, error_status)
        }
    };
    output.finish(status, error_status)
}

/// Runs the subcommand, and returns its exit status.
fn run(args: Args) -> anyhow::Result<u8> {
    // sqlx would warn that dropping a database is a slow statement.
    let filter = format!("{},sqlx::query=error", telemetry::QUIET_FILTER);
    telemetry::init(&args::defaults(), &filter, service_core::log_rules::LogRules::default());
    limits::raise_nofile();
    match args.command {
        Command::Run(args) => loadtest::run::run(args),
        Command::Race(args) => {
            // goose clears a pending Ctrl-C whenever it starts a run, and each round is a new goose run.
            goose_k6::keep_ctrl_c_from_goose();
            block_on_until_signal(loadtest::race::run(&args))
        }
        Command::Compare(args) => block_on(loadtest::compare::run(&args)),
        Command::Sale(args) => {
            let only_describes_goose = args.goose.list || args.goose.scenarios_list || args.goose.version;
            if only_describes_goose && env::var_os(CHILD_MARKER_VARIABLE).is_none() {
                return describe_goose();
            }
            block_on(loadtest::sale::run(*args))
        }
        Command::Throughput(args) => {
            // goose clears a pending Ctrl-C whenever it starts a run, and each burst is a new goose run.
            goose_k6::keep_ctrl_c_from_goose();
            block_on_until_signal(loadtest::throughput::run(&args))
        }
        Command::Completions { shell } => {
            kit_output::completions(shell, help::command_for_completions(), "loadtest");
            Ok(0)
        }
    }
}

/// Runs `sale --list` and similar options in a child process, and forwards its output. goose prints these
/// texts itself and then exits, which would leave us no way to handle a write error.
fn describe_goose() -> anyhow::Result<u8> {
    #[expect(clippy::disallowed_methods, reason = "not a test")]
    let mut command = process::Command::new(env::current_exe()?);
    let output = command.args(env::args_os().skip(1)).env(CHILD_MARKER_VARIABLE, "1").output()?;
    kit_output::stdout().write_all(&output.stdout)?;
    kit_output::stderr().write_all(&output.stderr)?;
    Ok(if output.status.success() { 0 } else { EXIT_USAGE })
}

/// Like [`block_on`], but cancels the command on a shutdown signal such as Ctrl-C.
fn block_on_until_signal(command: impl Future<Output = anyhow::Result<u8>>) -> anyhow::Result<u8> {
    block_on(async {
        let shutdown = shutdown::on_signal()?;
        // Dropping the command's future stops the shop that it started.
        shutdown.run_until_cancelled(command).await.context("interrupted")?
    })
}

/// Runs an async command to completion on a new runtime.
fn block_on(command: impl Future<Output = anyhow::Result<u8>>) -> anyhow::Result<u8> {
    // One thread is enough for all buyers, and leaves more of the machine to the shop.
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    runtime.context("cannot start the runtime")?.block_on(command)
}
