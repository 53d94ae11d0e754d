//! The program `last-ticket`: the whole shop in one process, one of its services, or a lab of the workshop.

mod cli;
mod help;
mod public_access;
mod service;
mod variables;
mod welcome;

use std::process::ExitCode;
use std::thread;

use clap::CommandFactory as _;
use cli::Command;
use kit_output::{Output, errln};
use last_ticket::lab;
use service_kit::{limits, telemetry, traces};

/// A purchase often frees memory that another thread allocated. With glibc's allocator, that takes a fifth of
/// a burst's time.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

fn main() -> ExitCode {
    let output = Output::start("last-ticket");
    let args = match cli::Args::read() {
        Ok(args) => args,
        Err(error) => {
            return output.finish(help::HELP.usage(&error, help::command(), &cli::arguments(), 2), 1);
        }
    };
    let failed = match args.command {
        Some(Command::Lab(_) | Command::Workshop(_)) => lab::COULD_NOT_RUN,
        Some(Command::Exercise(_)) => exercises::COULD_NOT_RUN,
        _ => 1,
    };
    let variables = args.describe_variables();
    let status = run_in_runtime(args).inspect_err(|error| {
        errln!("Error: {error:?}");
        if let Some(variables) = variables {
            errln!(
                "\n{variables}\n\
                 If a variable belongs to another project, remove it from this shell with `unset NAME`."
            );
        }
    });
    output.finish(status.unwrap_or(failed.into()), failed)
}

fn run_in_runtime(args: cli::Args) -> anyhow::Result<ExitCode> {
    // The all-in-one shop gives inventory and the front door dedicated threads, so it needs one worker fewer.
    let is_whole_shop = !matches!(args.command, Some(Command::Service(_)));
    let by_cores = thread::available_parallelism()?.get().saturating_sub(is_whole_shop.into()).max(1);
    let threads = args.worker_threads.map_or(by_cores, usize::from);
    let mut runtime = tokio::runtime::Builder::new_multi_thread();
    let runtime = runtime.worker_threads(threads).enable_all().build()?;
    let result = runtime.block_on(run(args));
    telemetry::report_omitted();
    traces::flush();
    // Dropping the runtime would wait for each DNS lookup, and one for a container that is down can take many
    // seconds.
    runtime.shutdown_background();
    result
}

async fn run(args: cli::Args) -> anyhow::Result<ExitCode> {
    match args.command {
        Some(Command::Service(_)) => {
            telemetry::init(&args.telemetry);
            if let Some(variables) = args.describe_variables() {
                tracing::info!("{variables}");
            }
        }
        // A lab causes errors on purpose, and prints their effect.
        Some(Command::Lab(_) | Command::Workshop(_)) => {
            if std::env::var_os("RUST_LOG").is_some() {
                telemetry::init_silent(&args.telemetry);
            }
        }
        None => telemetry::init_shop(&args.telemetry),
        Some(_) => telemetry::init_quiet(&args.telemetry),
    }
    limits::raise_nofile();
    match args.command {
        Some(Command::Workshop(args)) => return Ok(lab::workshop(args).await),
        Some(Command::Lab(args)) => return Ok(lab::run(args).await),
        Some(Command::Exercise(args)) => return Ok(exercises::run(args).await),
        Some(Command::Service(service)) => service.run(args.stop.on_signal()?).await?,
        Some(Command::Completions { shell }) => {
            kit_output::completions(shell, cli::Args::command(), "last-ticket");
        }
        None => {
            cli::run_all(args.shop, &args.explicit_flags, &args.variables, args.stop.on_signal()?).await?
        }
    }
    Ok(ExitCode::SUCCESS)
}
