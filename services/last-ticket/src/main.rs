//! The program `last-ticket`: the whole shop in one process, one of its services, or a lab of the workshop.

mod cli;
mod help;
mod public_access;
mod service;
mod variables;
mod welcome;

use std::process::ExitCode;
use std::thread;

use cli::Command;
use kit_output::Output;
use last_ticket::lab;
use service_kit::telemetry::{self, DEFAULT_FILTER, QUIET_FILTER};
use service_kit::{limits, traces};

/// A purchase often frees memory that another thread allocated. With glibc's allocator, that takes a fifth of
/// the time during a burst of purchases.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

/// The exit status after an error, except in the labs and exercises, where 1 means a negative result.
const EXIT_FAILURE: u8 = 1;
/// The exit status for an invalid command line.
const EXIT_USAGE: u8 = 2;

/// What the one-process shop logs besides warnings: purchases, rounds, cluster events and lock sessions.
const SHOP_EVENTS: &str =
    "last_ticket::purchases=info,boxoffice::events=info,lock_node::cluster=info,lock_client::session=info";

fn main() -> ExitCode {
    let output = Output::start("last-ticket");
    let args = match cli::Args::read() {
        Ok(args) => args,
        Err(mut error) => {
            let arguments = Vec::from_iter(std::env::args_os());
            help::suggest_other_language_flag(&mut error, &arguments);
            // Clap also reports `--help` and `--version` as errors.
            let status = help::HELP.usage(&error, help::command(), &arguments, EXIT_USAGE);
            return output.finish(status, EXIT_FAILURE);
        }
    };

    let failure_status = match args.command {
        Some(Command::Lab(_) | Command::Workshop(_)) => lab::COULD_NOT_RUN,
        Some(Command::Exercise(_)) => exercises::COULD_NOT_RUN,
        _ => EXIT_FAILURE,
    };
    let log_format = args.telemetry.log_format;
    let hint = args.describe_variables().map(|variables| {
        format!(
            "{variables}\n\
             If a variable belongs to another project, remove it from this shell with `unset NAME`."
        )
    });

    let status = run_in_runtime(args).unwrap_or_else(|error| {
        telemetry::report_fatal(log_format, &error, hint.as_deref());
        failure_status.into()
    });
    output.finish(status, failure_status)
}

/// Runs the command on a new tokio runtime, then flushes the telemetry.
fn run_in_runtime(args: cli::Args) -> anyhow::Result<ExitCode> {
    // The all-in-one shop gives inventory and the box office dedicated threads, so it needs one worker fewer.
    let is_whole_shop = !matches!(args.command, Some(Command::Service(_)));
    let cores = thread::available_parallelism()?.get();
    let default_threads = if is_whole_shop { (cores - 1).max(1) } else { cores };
    let threads = args.worker_threads.map_or(default_threads, usize::from);

    let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(threads).enable_all().build()?;
    let result = runtime.block_on(run(args));

    telemetry::report_omitted();
    traces::flush();
    // Dropping the runtime would wait for each DNS lookup, and one for a container that is down can take many
    // seconds.
    runtime.shutdown_background();
    result
}

/// Sets up logging and tracing, with the verbosity that suits the command.
fn init_telemetry(args: &cli::Args) {
    let init = |filter: &str| telemetry::init(&args.telemetry, filter, ticketing_types::log::RULES);
    match args.command {
        Some(Command::Service(_)) => {
            init(DEFAULT_FILTER);
            if let Some(variables) = args.describe_variables() {
                tracing::info!("{variables}");
            }
        }
        // A lab causes errors on purpose, so it logs only if `RUST_LOG` asks for it.
        Some(Command::Lab(_) | Command::Workshop(_)) => {
            if std::env::var_os("RUST_LOG").is_some() {
                init("off");
            }
        }
        None => init(&format!("{QUIET_FILTER},{SHOP_EVENTS}")),
        Some(_) => init(QUIET_FILTER),
    }
}

async fn run(args: cli::Args) -> anyhow::Result<ExitCode> {
    init_telemetry(&args);
    limits::raise_nofile();

    match args.command {
        Some(Command::Workshop(args)) => return Ok(lab::workshop(args).await),
        Some(Command::Lab(args)) => return Ok(lab::run(args).await),
        Some(Command::Exercise(args)) => return Ok(exercises::run(args).await),
        Some(Command::Service(service)) => service.run(args.stop.on_signal()?).await?,
        Some(Command::Completions { shell }) => {
            kit_output::completions(shell, help::command_for_completions(), "last-ticket");
        }
        None => {
            let shutdown = args.stop.on_signal()?;
            cli::run_all(args.shop, &args.explicit_flags, &args.variables, shutdown).await?;
        }
    }
    Ok(ExitCode::SUCCESS)
}
