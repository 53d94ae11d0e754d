//! The `loadtest` binary: parses the command line, runs a subcommand, and sets the exit status.

mod help;
mod race_tips;

use std::env;
use std::io::Write as _;
use std::process::{self, ExitCode};

use anyhow::Context as _;
use clap::{CommandFactory as _, Parser as _};
use kit_output::{Output, errln};
use loadtest::cli::{Args, Command};
use service_kit::{args, limits, shutdown, telemetry};

/// The exit status after a usage error, an environment error or an interruption.
const EXIT_USAGE: u8 = 3;

/// Set in the process that [`describe_goose`] starts.
const DESCRIBES_GOOSE: &str = "LOADTEST_DESCRIBES_GOOSE";

fn main() -> ExitCode {
    let output = Output::start("loadtest").interrupted_if(goose::is_killswitch_triggered);
    let arguments: Vec<_> = env::args_os().collect();
    let is_like_k6 = arguments.get(1).is_some_and(|command| command == "run");
    let failed = if is_like_k6 { goose_k6::Exit::Other as u8 } else { EXIT_USAGE };
    #[expect(clippy::disallowed_methods, reason = "not a test")]
    let status = match Args::try_parse_from(&arguments) {
        Ok(args) => match run(args) {
            Ok(status) => ExitCode::from(status),
            Err(error) => {
                errln!("loadtest: {error:#}");
                ExitCode::from(failed)
            }
        },
        Err(mut error) => {
            if is_like_k6 {
                help::explain_unknown_k6_flag(&mut error);
            } else if arguments.get(1).is_some_and(|command| command == "race") {
                race_tips::add_to(&mut error);
            }
            help::HELP.usage(&error, help::command(), &arguments, failed)
        }
    };
    output.finish(status, failed)
}

fn run(args: Args) -> anyhow::Result<u8> {
    telemetry::init_quiet(&args::defaults());
    limits::raise_nofile();
    match args.command {
        Command::Run(args) => loadtest::run::run(args),
        Command::Race(args) => until_signal(loadtest::race::run(&args)),
        Command::Compare(args) => {
            // goose clears a pending Ctrl-C whenever it starts an attack, and each round is a new attack.
            goose_k6::keep_ctrl_c_from_goose();
            until_signal(loadtest::compare::run(&args))
        }
        Command::Sale(args)
            if (args.goose.list || args.goose.scenarios_list || args.goose.version)
                && env::var_os(DESCRIBES_GOOSE).is_none() =>
        {
            describe_goose()
        }
        Command::Sale(args) => block_on(loadtest::sale::run(*args)),
        Command::Throughput(args) => {
            goose_k6::keep_ctrl_c_from_goose();
            until_signal(loadtest::throughput::run(&args))
        }
        Command::Completions { shell } => {
            kit_output::completions(shell, Args::command(), "loadtest");
            Ok(0)
        }
    }
}

/// Runs `sale --list` and similar options in a child process, and forwards its output. goose prints these
/// texts itself and then exits, which would leave us no way to handle a write error.
fn describe_goose() -> anyhow::Result<u8> {
    #[expect(clippy::disallowed_methods, reason = "not a test")]
    let mut command = process::Command::new(env::current_exe()?);
    let described = command.args(env::args_os().skip(1)).env(DESCRIBES_GOOSE, "1").output()?;
    kit_output::stdout().write_all(&described.stdout)?;
    kit_output::stderr().write_all(&described.stderr)?;
    Ok(if described.status.success() { 0 } else { EXIT_USAGE })
}

fn until_signal(measure: impl Future<Output = anyhow::Result<u8>>) -> anyhow::Result<u8> {
    block_on(async {
        let shutdown = shutdown::on_signal()?;
        // Dropping the measurement stops the shop that it started.
        shutdown.run_until_cancelled(measure).await.context("interrupted")?
    })
}

fn block_on(measure: impl Future<Output = anyhow::Result<u8>>) -> anyhow::Result<u8> {
    // One thread is enough for all buyers, and leaves more of the machine to the shop.
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    runtime.context("cannot start the runtime")?.block_on(measure)
}
