//! Parses the command line of `last-ticket`, and runs its default command: the whole shop in one process.

use clap::parser::ValueSource;
use clap::{ArgMatches, CommandFactory as _, FromArgMatches as _};
use kit_output::announce;
use kit_text::input::without_password;
use last_ticket::lab::{LabArgs, WorkshopArgs};
use last_ticket::{Resources, Shop, ShopConfig};
use service_kit::args::StopArgs;
use service_kit::args::only_own_variables;
use service_kit::telemetry::TelemetryArgs;
use tokio_util::sync::CancellationToken;
use tokio_util::task::AbortOnDropHandle;

use crate::public_access::PublicAccess;
use crate::service::Service;
use crate::variables::Variables;
use crate::welcome;

/// A ticket shop that demonstrates race conditions and how to prevent them
///
/// Without a command, runs the whole shop in one process: two instances each of checkout, inventory and
/// billing, a three-member lock cluster, a simulated payment gateway, and the box office (web page and API).
/// Prints `ready http://127.0.0.1:8080` once you can buy a ticket. Stop it with Ctrl-C; data is kept across
/// restarts. If a default internal port is in use, the shop picks a free one and prints it.
///
/// The service commands each run a single instance. See docker-compose.yml for a complete deployment.
#[derive(Debug, clap::Parser)]
#[command(name = "last-ticket", version, propagate_version = true, args_conflicts_with_subcommands = true)]
pub(crate) struct Args {
    /// What to run instead of everything.
    #[command(subcommand)]
    pub(crate) command: Option<Command>,

    /// Settings of the whole shop.
    #[command(flatten)]
    pub(crate) shop: ShopConfig,

    /// Logs and traces.
    #[command(flatten)]
    pub(crate) telemetry: TelemetryArgs,

    /// The delay before a stop.
    #[command(flatten)]
    pub(crate) stop: StopArgs,

    /// Number of worker threads. Use 1 if many services share a few cores [default: based on the core count]
    #[arg(
        long,
        env = "WORKER_THREADS",
        value_name = "N",
        global = true,
        value_parser = clap::value_parser!(u16).range(1..=256)
    )]
    pub(crate) worker_threads: Option<u16>,

    /// The flags that were set explicitly, on the command line or by an environment variable.
    #[arg(skip)]
    pub(crate) explicit_flags: Vec<String>,

    /// The environment variables that supplied a flag's value.
    #[arg(skip)]
    pub(crate) variables: Variables,
}

impl Args {
    /// Reads the command line and the environment of this process.
    pub(crate) fn read() -> Result<Self, clap::Error> {
        let arguments = Vec::from_iter(std::env::args_os());
        let mut command = only_own_variables(Self::command(), &arguments);

        // React projects set this variable to a path. Ignore such a value, which is not meant for the shop.
        if std::env::var("PUBLIC_URL").is_ok_and(|value| value.starts_with(['/', '.'])) {
            command = command.mut_arg("public_url", |arg| arg.env(None::<&str>));
        }

        #[expect(clippy::disallowed_methods, reason = "not a test")]
        let matches = command.try_get_matches_from_mut(arguments)?;
        let explicit_flags = explicit_flags(&command, &matches);
        let variables = Variables::used_by(&command, &matches);
        Ok(Self { explicit_flags, variables, ..Self::from_arg_matches(&matches)? })
    }

    /// Describes the environment variables in use and the data location. Returns `None` if none is in use.
    pub(crate) fn describe_variables(&self) -> Option<String> {
        let names = self.variables.list()?;
        let location = match &self.command {
            None => Some(welcome::data_location(&self.shop, &self.variables)),
            Some(Command::Service(service)) => service
                .database()
                .map(|(url, _)| without_password(url) + &self.variables.source("DATABASE_URL")),
            Some(_) => None,
        };
        let data_note = location.map_or_default(|location| format!(" Data is stored in {location}."));
        Some(format!("Settings come from these environment variables: {names}.{data_note}"))
    }
}

/// Returns the long flags, such as `--port`, whose values come from the command line or the environment.
fn explicit_flags(command: &clap::Command, matches: &ArgMatches) -> Vec<String> {
    let mut flags = Vec::new();
    for arg in command.get_arguments() {
        let source = matches.value_source(arg.get_id().as_str());
        let is_explicit = source.is_some_and(|source| source != ValueSource::DefaultValue);
        if is_explicit && let Some(name) = arg.get_long() {
            flags.push(format!("--{name}"));
        }
    }
    flags
}

/// A lab, an exercise, or one service.
#[derive(Debug, clap::Subcommand)]
pub(crate) enum Command {
    /// Take the workshop: labs and exercises, step by step
    ///
    /// Resumes where you left off.
    Workshop(WorkshopArgs),
    /// Run a lab: a race condition, with and without protection
    Lab(LabArgs),
    /// Fix a race in your own program, in any language
    ///
    /// The exercise judge tests your program by interleaving its calls in different orders.
    Exercise(exercises::ExerciseArgs),
    /// One service.
    #[command(flatten)]
    Service(Service),
    /// Generate a shell completion script
    Completions {
        /// Shell to generate the script for
        shell: clap_complete::Shell,
    },
}

/// Runs all services until `shutdown` is cancelled. Ports set by `explicit_flags` are never reassigned.
///
/// # Errors
/// A component failed, at startup or later.
pub(crate) async fn run_all(
    config: ShopConfig,
    explicit_flags: &[String],
    variables: &Variables,
    shutdown: CancellationToken,
) -> anyhow::Result<()> {
    let may_move = |flag: &str| !explicit_flags.iter().any(|explicit| explicit == flag);
    let reservation = Resources::take(config, may_move);
    let Some(mut resources) = shutdown.run_until_cancelled(reservation).await.transpose()? else {
        return Ok(());
    };

    let access = PublicAccess::for_shop(&mut resources.config)?;
    let message = welcome::shop_message(&resources, access.as_ref(), variables);
    let public_url = resources.config.url_for_phones();

    // A failing component cancels only this child token, so a startup error is not mistaken for Ctrl-C.
    let stop = shutdown.child_token();
    let shop = tokio::select! {
        biased;
        () = shutdown.cancelled() => return Ok(()),
        started = Shop::start_in(resources, stop.clone()) => started?,
    };

    let purchase_instructions = welcome::first_purchase(&shop.box_office(), &shop.box_office()).await;
    announce!("{message}\n\n{purchase_instructions}\n");
    let _network_watcher =
        access.map(|access| AbortOnDropHandle::new(tokio::spawn(access.watch_network(public_url))));

    stop.cancelled().await;
    announce!("stopping");
    shop.stop().await
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_flag_has_an_environment_variable() {
        testkit::check_flags(Args::command());
    }

    #[test]
    fn services_have_their_own_defaults() {
        let service =
            |args: &[&str]| match testkit::parse_flags::<Args>(["last-ticket"].iter().chain(args)).command {
                Some(Command::Service(service)) => Some(service),
                _ => None,
            };

        let Some(Service::Inventory(args)) = service(&["inventory"]) else { panic!("inventory") };
        assert_eq!(args.config.service.listen.to_string(), "127.0.0.1:8201");
        assert_eq!(args.config.service.instance, "inventory-1");

        let Some(Service::Billing(args)) = service(&["billing", "--instance", "b"]) else {
            panic!("billing")
        };
        assert_eq!(args.config.service.instance, "b");
        assert_eq!(args.config.gateway_urls.len(), 1);

        let Some(Service::Checkout(args)) = service(&["checkout"]) else { panic!("checkout") };
        assert_eq!(args.config.service.database_url, "sqlite://data/checkout.db");

        assert!(service(&[]).is_none());
    }
}
