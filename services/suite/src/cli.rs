//! The command line of `last-ticket`.

use std::ffi::OsString;
use std::net::{IpAddr, Ipv4Addr, SocketAddr, UdpSocket};
use std::path::Path;

use anyhow::Context as _;
use clap::builder::ArgPredicate;
use last_ticket::lab::LabArgs;
use last_ticket::{EmbeddedMember, Suite, SuiteConfig};
use lock_node::cli::EmbeddedNodeArgs;
use service_kit::{Secret, TelemetryArgs};
use tokio_util::sync::CancellationToken;

/// A ticket shop that shows race conditions, and how to prevent them
///
/// Without a command it starts everything in one process: two instances each of inventory, billing and checkout, a
/// cluster of three lock nodes, a card gateway and the front door. It prints `ready http://127.0.0.1:8080` when you can
/// buy a ticket. Press Ctrl-C to stop; the next start continues with the same data.
///
/// `last-ticket lab` lists the labs of the workshop. Each other command starts one instance of one service;
/// `docker-compose.yml` shows how they fit together.
#[derive(Debug, clap::Parser)]
#[command(name = "last-ticket", version, propagate_version = true, args_conflicts_with_subcommands = true)]
pub(crate) struct Args {
    /// What to run instead of everything.
    #[command(subcommand)]
    pub(crate) command: Option<Command>,

    /// Settings of the whole shop.
    #[command(flatten)]
    pub(crate) suite: SuiteConfig,

    /// Logs and traces.
    #[command(flatten)]
    pub(crate) telemetry: TelemetryArgs,
}

/// Returns the arguments of this process. A link to the program that has the name of a service starts that service.
pub(crate) fn arguments() -> Vec<OsString> {
    let mut args: Vec<_> = std::env::args_os().collect();
    let service = match args.first().and_then(|program| Path::new(program).file_name()?.to_str()) {
        Some(name @ ("inventory" | "billing" | "checkout" | "boxoffice")) => name.into(),
        Some("card-gateway") => "gateway".into(),
        _ => return args,
    };
    args.splice(..1, ["last-ticket".into(), service]);
    args
}

/// A lab, or one service.
#[derive(Debug, clap::Subcommand)]
pub(crate) enum Command {
    /// Run a lab of the workshop: a race condition, without and with protection
    Lab(LabArgs),
    /// One service.
    #[command(flatten)]
    Service(Service),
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
    /// Start the card gateway: stands in for a card processor
    Gateway(Box<card_gateway::Config>),
    /// Start the front door: the page, the public API, the audit and the rounds
    Boxoffice(Box<boxoffice::Config>),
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
    #[allow(clippy::print_stdout)]
    pub(crate) async fn run(self, shutdown: CancellationToken) -> anyhow::Result<()> {
        let stop = shutdown.clone();
        let (member, start) = match self {
            Self::Inventory(args) => {
                let Hosting { mut config, node } = *args;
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
            Self::Boxoffice(mut config) => {
                let token = &mut config.presenter.presenter_token;
                // Others in the network can reach this address. Without a token they could create events.
                if token.is_none() && !config.listen.ip().is_loopback() {
                    println!("presenter's token {}", token.insert(random_token()).expose());
                }
                (None, boxoffice::start(*config, stop))
            }
        };
        let served = match start.await {
            Ok(running) => {
                println!("ready http://{}", running.addr);
                running.join().await
            }
            Err(error) => Err(error),
        };
        if let Some(member) = member {
            member.stop().await?;
        }
        served
    }
}

/// Runs all services until `shutdown` is cancelled.
///
/// # Errors
/// A part cannot start, or failed.
#[allow(clippy::print_stdout)]
pub(crate) async fn run_all(mut config: SuiteConfig, shutdown: CancellationToken) -> anyhow::Result<()> {
    let mut phones = None;
    if config.phones {
        let address = SocketAddr::new(network_address()?, config.ports.front_door);
        let token = config.presenter.presenter_token.get_or_insert_with(random_token);
        phones = Some((address, token.clone()));
    }
    // A part that fails cancels only this token, so that the error of a failed start is not taken for Ctrl-C.
    let stop = shutdown.child_token();
    let suite = tokio::select! {
        started = Suite::start(config, stop.clone()) => started?,
        () = shutdown.cancelled() => return Ok(()),
    };
    let door = suite.front_door();
    println!("ready {door}\n");
    match phones {
        Some((address, token)) => println!(
            "  for the presenter   http://{address}/#token={}
  for phones          http://{address}/buy",
            token.expose()
        ),
        None => println!(
            "  page                {door}/
  start a race        curl -s {door}/v1/rounds -H 'content-type: application/json' -d '{{\"strategy\":\"none\",\"capacity\":10,\"buyers\":100}}'
  compare strategies  cargo run --release --bin loadtest -- compare --target {door}"
        ),
    }
    println!("  API                 {door}/docs\n  stop                Ctrl-C\n");
    stop.cancelled().await;
    println!("stopping");
    suite.stop().await
}

fn random_token() -> Secret {
    Secret::new(uuid::Uuid::new_v4().simple().to_string()).expect("not empty")
}

/// Returns the address of this machine in its network.
fn network_address() -> anyhow::Result<IpAddr> {
    // Connecting a UDP socket sends nothing. It chooses the local address for packets to another network.
    let socket = UdpSocket::bind((Ipv4Addr::UNSPECIFIED, 0))?;
    socket.connect((Ipv4Addr::new(192, 0, 2, 1), 9)).context(
        "phones cannot reach this machine, because it has no network: join a wireless network, or leave out --phones",
    )?;
    Ok(socket.local_addr()?.ip())
}

#[cfg(test)]
mod tests {
    use clap::{CommandFactory as _, Parser as _};

    use super::*;

    #[test]
    fn every_flag_has_an_environment_variable() {
        testkit::check_flags(Args::command());
    }

    #[test]
    fn phones_get_an_address_in_the_network_or_the_reason_why_there_is_none() {
        match network_address() {
            Ok(address) => assert!(!address.is_loopback() && !address.is_unspecified(), "{address}"),
            Err(error) => assert!(error.to_string().contains("no network"), "{error:#}"),
        }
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
