//! `lock-node`: one member of a lock cluster as a program.
//!
//! ```text
//! lock-node --id 1 --bootstrap \
//!     --member 1=127.0.0.1:8601,127.0.0.1:8501 \
//!     --member 2=127.0.0.1:8602,127.0.0.1:8502 \
//!     --member 3=127.0.0.1:8603,127.0.0.1:8503
//! ```
//!
//! A member that joins later is started without `--bootstrap`, and an administrator adds it
//! (`lockctl members add`).
//!
//! Prints `ready http://…` once it serves clients. `/readyz` also checks that there is a leader.

use std::process::ExitCode;

use clap::parser::ValueSource;
use clap::{CommandFactory as _, FromArgMatches as _, Parser, Subcommand};
use kit_output::{Help, Output, Summary, announce};
use lock_node::Node;
use lock_node::cli::NodeArgs;
use service_kit::args::only_own_variables;
use service_kit::telemetry::TelemetryArgs;
use service_kit::{limits, shutdown, telemetry, traces};

/// The system allocator would be a busy leader's largest CPU cost outside the kernel.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

/// The exit status for invalid arguments.
const EXIT_USAGE: u8 = 2;
/// The exit status if the command succeeded, but its output could not be written.
const EXIT_OUTPUT_FAILED: u8 = 1;

/// Run a member of the lock cluster, a Raft-based distributed lock service.
#[derive(Debug, Parser)]
#[command(version, after_help = MEMBERSHIP_HELP)]
struct Args {
    #[command(flatten)]
    node: NodeArgs,

    /// Logs and traces.
    #[command(flatten)]
    telemetry: TelemetryArgs,

    /// Number of worker threads, not counting disk I/O (1 to 64). One is fastest until it saturates a CPU
    /// core
    #[arg(
        long,
        env = "LOCK_NODE_WORKER_THREADS",
        value_name = "N",
        default_value_t = 1,
        value_parser = clap::value_parser!(u16).range(1..=64)
    )]
    worker_threads: u16,
}

// Not a field of `Args`, because it needs none of the flags that a member requires.
#[derive(Debug, Subcommand)]
enum Command {
    /// Generate a shell completion script
    Completions {
        /// Shell to generate the script for
        shell: clap_complete::Shell,
    },
}

const MEMBERSHIP_HELP: &str = "\
To add a member:
  1. Start lock-node with an unused id, an empty data directory, and a --member
     entry for every member, including itself. Omit --bootstrap.
  2. Run: lockctl members add ID --peer-addr HOST:PORT --client-addr HOST:PORT

To replace a member that has lost its data:
  1. Run: lockctl members remove ID
  2. Add it again as above.";

/// The layout of the help: a short summary, and the headings that group the flags.
const HELP: Help = Help {
    summaries: &[Summary {
        command: "lock-node",
        flags: &[
            ("--id ID", "Member id, unique within the cluster"),
            ("--bootstrap", "Create the cluster on first start"),
            ("--member MEMBER", "ID=PEER_HOST:PORT,CLIENT_HOST:PORT; repeat per member"),
            ("--data-dir DIR", "Data directory [default: data/lock-node-ID]"),
        ],
        examples: &[
            "lock-node --id 1 --bootstrap",
            "lock-node --id 1 --bootstrap --member 1=127.0.0.1:8601,127.0.0.1:8501 \\",
            "    --member 2=127.0.0.1:8602,127.0.0.1:8502 \\",
            "    --member 3=127.0.0.1:8603,127.0.0.1:8503",
        ],
    }],
    headings: &[
        ("Cluster", "--id --bootstrap --member --data-dir --max-round-trip"),
        ("Network", "--client-addr --peer-addr --allowed-hosts"),
        ("Security", "--peer-secret-file --admin-token-file --client-token-file --enable-faults"),
        ("Logging and runtime", "--log-format --otlp-endpoint --worker-threads"),
    ],
};

fn main() -> ExitCode {
    let output = Output::start("lock-node");
    let program = Command::augment_subcommands(Args::command()).subcommand_negates_reqs(true);
    let arguments: Vec<_> = std::env::args_os().collect();
    let mut command = only_own_variables(program.clone(), &arguments);

    #[expect(clippy::disallowed_methods, reason = "not a test")]
    let status = match command.try_get_matches_from_mut(&arguments) {
        Ok(matches) => match run_command(command, &matches) {
            Ok(()) => ExitCode::SUCCESS,
            Err(error) => {
                let log_format = matches.get_one("log_format").copied().unwrap_or_default();
                telemetry::report_fatal(log_format, &error, None);
                ExitCode::FAILURE
            }
        },
        Err(error) => HELP.usage(&error, program, &arguments, EXIT_USAGE),
    };
    output.finish(status, EXIT_OUTPUT_FAILED)
}

/// Prints a completion script, or starts the runtime and runs the member on it.
fn run_command(command: clap::Command, matches: &clap::ArgMatches) -> anyhow::Result<()> {
    if let Ok(Command::Completions { shell }) = Command::from_arg_matches(matches) {
        kit_output::completions(shell, command, "lock-node");
        return Ok(());
    }

    let args = Args::from_arg_matches(matches)?;
    limits::raise_nofile();
    let runtime = tokio::runtime::Builder::new_multi_thread()
        .worker_threads(args.worker_threads.into())
        .enable_all()
        .build()?;
    let result = runtime.block_on(run(args, &unprefixed_env_vars(&command, matches)));

    telemetry::report_omitted();
    traces::flush();
    // Dropping the runtime would wait for each DNS lookup, and one for a container that is down can take many
    // seconds.
    runtime.shutdown_background();
    result
}

/// Returns the environment variables in use that lack the `LOCK_` prefix. They may be meant for another
/// project, like Django's `ALLOWED_HOSTS`.
fn unprefixed_env_vars<'a>(command: &'a clap::Command, matches: &clap::ArgMatches) -> Vec<&'a str> {
    let mut names = Vec::new();
    for arg in command.get_arguments() {
        let Some(name) = arg.get_env().and_then(|name| name.to_str()) else { continue };
        let is_in_use = matches.value_source(arg.get_id().as_str()) == Some(ValueSource::EnvVariable);
        if is_in_use && !name.starts_with("LOCK_") {
            names.push(name);
        }
    }
    names
}

/// Runs the member until a signal arrives or the member fails.
async fn run(args: Args, unprefixed_vars: &[&str]) -> anyhow::Result<()> {
    telemetry::init(&args.telemetry, telemetry::DEFAULT_FILTER, service_core::log_rules::LogRules::default());
    if !unprefixed_vars.is_empty() {
        tracing::info!("using these environment variables: {}", unprefixed_vars.join(", "));
    }

    let shutdown = shutdown::on_signal().inspect(shutdown::exit_in_time)?;
    let node = Node::start_from(args.node.into_setup()?).await?;
    announce!("ready {}", node.client_url());

    let failure = tokio::select! {
        () = shutdown.cancelled() => None,
        reason = node.failed() => Some(reason),
    };
    node.hand_over_and_shut_down().await;
    match failure {
        None => Ok(()),
        Some(reason) => Err(anyhow::anyhow!("the member had to stop: {reason}")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_flag_has_an_environment_variable() {
        testkit::check_flags(Args::command());
    }
}
