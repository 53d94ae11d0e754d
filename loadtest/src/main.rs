//! The program `loadtest`.

use std::process::ExitCode;

use clap::{CommandFactory as _, Parser as _};
use loadtest::cli::{Args, Command};
use service_kit::{args, limits, shutdown, telemetry};

/// The exit status if nothing could be measured.
const EXIT_USAGE: u8 = 3;

fn main() -> ExitCode {
    let args = match Args::try_parse() {
        Ok(args) => args,
        Err(error) => {
            let help = !error.use_stderr();
            // Ignore a closed pipe.
            let _ = error.print();
            return ExitCode::from(if help { 0 } else { EXIT_USAGE });
        }
    };
    telemetry::init_quiet(&args::defaults());
    limits::raise_nofile();
    // One thread is enough for all buyers, and leaves more of the machine to the shop.
    let runtime = match tokio::runtime::Builder::new_current_thread().enable_all().build() {
        Ok(runtime) => runtime,
        Err(error) => return fail(&anyhow::Error::new(error).context("cannot start the runtime")),
    };
    let ran = runtime.block_on(async {
        let shutdown = shutdown::on_signal()?;
        let measure = async {
            match args.command {
                Command::Compare(args) => loadtest::compare::run(&args).await,
                Command::Sale(args) => loadtest::sale::run(*args).await,
                Command::Throughput(args) => loadtest::throughput::run(&args).await,
                Command::Completions { shell } => {
                    clap_complete::generate(shell, &mut Args::command(), "loadtest", &mut std::io::stdout());
                    Ok(0)
                }
            }
        };
        // Dropping the measurement stops the shop that it started.
        tokio::select! {
            status = measure => status,
            () = shutdown.cancelled() => Err(anyhow::anyhow!("interrupted")),
        }
    });
    match ran {
        Ok(status) => ExitCode::from(status),
        Err(error) => fail(&error),
    }
}

#[allow(clippy::print_stderr)]
fn fail(error: &anyhow::Error) -> ExitCode {
    eprintln!("loadtest: {error:#}");
    ExitCode::from(EXIT_USAGE)
}
