//! The program `loadtest`.

use std::process::ExitCode;

use anyhow::Context as _;
use clap::{CommandFactory as _, Parser as _};
use loadtest::cli::{Args, Command};
use service_kit::{args, limits, shutdown, telemetry};

/// The exit status if nothing could be measured.
const EXIT_USAGE: u8 = 3;

#[allow(clippy::print_stderr)]
fn main() -> ExitCode {
    let is_like_k6 = std::env::args_os().nth(1).is_some_and(|command| command == "run");
    let failed = if is_like_k6 { goose_k6::Exit::Other as u8 } else { EXIT_USAGE };
    let args = match Args::try_parse() {
        Ok(args) => args,
        Err(error) => {
            // Ignore a closed pipe.
            let _ = error.print();
            return ExitCode::from(if error.use_stderr() { failed } else { 0 });
        }
    };
    telemetry::init_quiet(&args::defaults());
    limits::raise_nofile();
    let ran = match args.command {
        Command::Run(args) => loadtest::run::run(args),
        Command::Compare(args) => {
            if args.script.is_some() {
                goose_k6::keep_ctrl_c_from_goose();
            }
            until_signal(loadtest::compare::run(&args))
        }
        Command::Sale(args) => until_signal(loadtest::sale::run(*args)),
        Command::Throughput(args) => until_signal(loadtest::throughput::run(&args)),
        Command::Completions { shell } => {
            clap_complete::generate(shell, &mut Args::command(), "loadtest", &mut std::io::stdout());
            Ok(0)
        }
    };
    ExitCode::from(ran.inspect_err(|error| eprintln!("loadtest: {error:#}")).unwrap_or(failed))
}

fn until_signal(measure: impl Future<Output = anyhow::Result<u8>>) -> anyhow::Result<u8> {
    // One thread is enough for all buyers, and leaves more of the machine to the shop.
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    runtime.context("cannot start the runtime")?.block_on(async {
        let shutdown = shutdown::on_signal()?;
        // Dropping the measurement stops the shop that it started.
        shutdown.run_until_cancelled(measure).await.context("interrupted")?
    })
}
