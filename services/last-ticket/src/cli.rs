//! The command line of `last-ticket`.

use std::ffi::OsString;
use std::path::Path;

use clap::builder::ArgPredicate;
use clap::parser::ValueSource;
use clap::{CommandFactory as _, FromArgMatches as _};
use kit_output::announce;
use last_ticket::lab::LabArgs;
use last_ticket::{EmbeddedMember, Resources, Shop, ShopConfig};
use lock_node::cli::EmbeddedNodeArgs;
use service_kit::{TelemetryArgs, input};
use tokio_util::sync::CancellationToken;
use tokio_util::task::AbortOnDropHandle;

use crate::welcome::{self, Invitation, random_secret};

/// A ticket shop that shows race conditions, and how to prevent them
///
/// Without a command it starts everything in one process: two instances each of inventory, billing and checkout, a
/// cluster of three lock nodes, a card gateway and the front door. It prints `ready http://127.0.0.1:8080` when you can
/// buy a ticket. Press Ctrl-C to stop; the next start continues with the same data. If a default port of an
/// inner part is taken, it chooses a free one and prints it.
///
/// `last-ticket lab` lists the labs of the workshop, and `last-ticket exercise` its exercises. Each other command
/// starts one instance of one service; `docker-compose.yml` shows how they fit together.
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

    /// Threads that run the requests. One is fastest where many services share a few cores [default: by the number of cores]
    #[arg(long, env = "WORKER_THREADS", global = true, value_parser = clap::value_parser!(u16).range(1..=256))]
    pub(crate) worker_threads: Option<u16>,

    /// The flags that have their value from the command line or from a variable.
    #[arg(skip)]
    pub(crate) named: Vec<String>,
}

impl Args {
    /// Reads the command line and the environment of this process.
    pub(crate) fn read() -> Result<Self, clap::Error> {
        let mut command = Self::command();
        let matches = command.try_get_matches_from_mut(arguments())?;
        let named = command.get_arguments().filter(|arg| {
            matches
                .value_source(arg.get_id().as_str())
                .is_some_and(|source| source != ValueSource::DefaultValue)
        });
        let named = named.filter_map(|arg| Some(format!("--{}", arg.get_long()?))).collect();
        Ok(Self { named, ..Self::from_arg_matches(&matches)? })
    }
}

/// Returns the arguments of this process. A link to the program that has the name of a service starts that service.
fn arguments() -> Vec<OsString> {
    let mut args: Vec<_> = std::env::args_os().collect();
    let service = match args.first().and_then(|program| Path::new(program).file_name()?.to_str()) {
        Some(name @ ("inventory" | "billing" | "checkout" | "boxoffice")) => name.into(),
        Some("card-gateway") => "gateway".into(),
        _ => return args,
    };
    args.splice(..1, ["last-ticket".into(), service]);
    args
}

/// A lab, an exercise, or one service.
#[derive(Debug, clap::Subcommand)]
pub(crate) enum Command {
    /// Run a lab of the workshop: a race condition, without and with protection
    Lab(LabArgs),
    /// Fix a race in your own program, in any language; a judge tries the orders of its calls
    Exercise(exercises::ExerciseArgs),
    /// One service.
    #[command(flatten)]
    Service(Service),
    /// Print the script that completes commands and flags in a shell
    Completions {
        /// The shell
        shell: clap_complete::Shell,
    },
}

/// One instance of one service.
#[derive(Debug, clap::Subcommand)]
pub(crate) enum Service {
    /// Start inventory: events, holds and tickets
    Inventory(Box<Hosting<inventory::Config>>),
    /// Start billing: authorizes, captures, voids and refunds payments
    Billing(Box<Hosting<billing::Config>>),
    /// Start checkout: buys tickets with the help of inventory and billing
    Checkout(Box<Hosting<checkout::Config>>),
    /// Start the card gateway: simulates the company that charges cards
    Gateway(Box<card_gateway::Config>),
    /// Start the front door: the page, the public API, the audit and the rounds
    Boxoffice(Box<FrontDoor>),
}

/// The flags of a front door in its own process.
#[derive(Debug, clap::Args)]
pub(crate) struct FrontDoor {
    #[command(flatten)]
    config: boxoffice::Config,

    /// Address at which browsers reach this front door, outside its container or proxy. With it, the front door waits until
    /// the shop can sell, then prints the presenter's link [default: none]
    #[arg(long, env = "PUBLIC_URL", hide_env_values = true, value_name = "URL", value_parser = input::http_url)]
    public_url: Option<String>,
}

/// The flags of a service that can host a member of the lock cluster. The members then replace its default lock URLs.
#[derive(Debug, clap::Args)]
#[command(mut_arg("lock_urls", |arg| arg.default_value_if("embed_lock_node", ArgPredicate::IsPresent, None::<&str>)))]
pub(crate) struct Hosting<C: clap::Args> {
    #[command(flatten)]
    config: C,

    #[command(
        flatten,
        next_help_heading = "Embedded lock node (its members are the default of --lock-urls)"
    )]
    node: EmbeddedNodeArgs,
}

impl Service {
    /// Runs the service until `shutdown` is cancelled. Prints `ready http://<address>` when it listens.
    ///
    /// # Errors
    /// The service cannot start, or a part of it failed.
    pub(crate) async fn run(self, shutdown: CancellationToken) -> anyhow::Result<()> {
        let stop = shutdown.clone();
        let mut invitation = None;
        let (member, start) = match self {
            Self::Inventory(args) => {
                let Hosting { mut config, node } = *args;
                check_strategy(&config, &node)?;
                let (service, cluster) = (&config.service, &mut config.guard.cluster);
                let member = EmbeddedMember::start(node, service, inventory::MIGRATIONS, cluster, shutdown);
                (member.await?, inventory::start(config, stop))
            }
            Self::Billing(args) => {
                let Hosting { mut config, node } = *args;
                let (service, cluster) = (&config.service, &mut config.locks.cluster);
                let member = EmbeddedMember::start(node, service, billing::MIGRATIONS, cluster, shutdown);
                (member.await?, billing::start(config, stop))
            }
            Self::Checkout(args) => {
                let Hosting { mut config, node } = *args;
                let (service, cluster) = (&config.service, &mut config.locks.cluster);
                let member = EmbeddedMember::start(node, service, checkout::MIGRATIONS, cluster, shutdown);
                (member.await?, checkout::start(config, stop))
            }
            Self::Gateway(config) => (None, card_gateway::start(*config, stop)),
            Self::Boxoffice(args) => {
                let FrontDoor { mut config, public_url } = *args;
                invitation = public_url.map(|url| Invitation::to(url, &mut config)).transpose()?;
                let token = &mut config.presenter.presenter_token;
                // Others in the network can reach this address. Without a token they could create events.
                if token.is_none() && !config.listen.ip().is_loopback() {
                    announce!("presenter's token {}", token.insert(random_secret()).expose());
                }
                (None, boxoffice::start(config, stop))
            }
        };
        let served = match (start.await, invitation) {
            (Ok(running), Some(invitation)) => {
                let _printing =
                    AbortOnDropHandle::new(tokio::spawn(invitation.print_when_ready(running.addr)));
                running.join().await
            }
            (Ok(running), None) => {
                announce!("ready http://{}", running.addr);
                running.join().await
            }
            (Err(error), _) => Err(error),
        };
        if let Some(member) = member {
            member.stop().await?;
        }
        served
    }
}

/// Refuses a strategy that this instance of inventory cannot serve, before it or its lock node creates data.
fn check_strategy(config: &inventory::Config, node: &EmbeddedNodeArgs) -> anyhow::Result<()> {
    let mut guard = config.guard.clone();
    if node.embed_lock_node.is_some() {
        // The instance gets the URLs of the members later. The check only needs to know that there are some.
        guard.cluster = service_kit::args::defaults();
    }
    guard.check(&config.service.database_url)
}

/// Runs all services until `shutdown` is cancelled. The ports of the `named` flags are binding.
///
/// # Errors
/// A part cannot start, or failed.
pub(crate) async fn run_all(
    config: ShopConfig,
    named: &[String],
    shutdown: CancellationToken,
) -> anyhow::Result<()> {
    let resources = Resources::take(config, |flag| !named.iter().any(|named| named == flag));
    let Some(mut resources) = shutdown.run_until_cancelled(resources).await.transpose()? else {
        return Ok(());
    };
    let phones =
        resources.config.phones.then(|| Invitation::for_phones(&mut resources.config)).transpose()?;
    let moved = welcome::moved_ports(&resources);
    // A part that fails cancels only this token, so that the error of a failed start is not taken for Ctrl-C.
    let stop = shutdown.child_token();
    let shop = tokio::select! {
        biased;
        () = shutdown.cancelled() => return Ok(()),
        started = Shop::start_in(resources, stop.clone()) => started?,
    };
    welcome::print(&shop.front_door(), phones, &moved);
    stop.cancelled().await;
    announce!("stopping");
    shop.stop().await
}

#[cfg(test)]
mod tests {
    use clap::Parser as _;

    use super::*;

    #[test]
    fn every_flag_has_an_environment_variable() {
        testkit::check_flags(Args::command());
    }

    #[test]
    fn services_have_their_own_defaults() {
        let service = |args: &[&str]| match Args::parse_from(["last-ticket"].iter().chain(args)).command {
            Some(Command::Service(service)) => Some(service),
            _ => None,
        };
        let Some(Service::Inventory(args)) = service(&["inventory"]) else { panic!("inventory") };
        assert_eq!(args.config.service.listen.to_string(), "127.0.0.1:8201");
        assert_eq!(args.config.service.instance, "inventory-1");
        let Some(Service::Billing(args)) = service(&["billing", "--instance", "b"]) else {
            panic!("billing")
        };
        assert_eq!((args.config.service.instance.as_str(), args.config.gateway_urls.len()), ("b", 1));
        let Some(Service::Checkout(args)) = service(&["checkout"]) else { panic!("checkout") };
        assert_eq!(args.config.service.database_url, "sqlite://data/checkout.db");
        assert!(service(&[]).is_none());
    }
}
