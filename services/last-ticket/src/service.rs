//! The commands that run one instance of one service, such as `last-ticket inventory`.
//!
//! An instance waits for its database, starts its member of the lock cluster if it hosts one, and
//! then starts the service. If PostgreSQL is lost during those steps, it repeats them. The member stops
//! last, because the service needs locks until it ends.

use std::time::Duration;

use clap::builder::{ArgPredicate, NonEmptyStringValueParser};
use kit_output::announce;
use kit_text::input;
use last_ticket::EmbeddedMember;
use lock_node::cli::EmbeddedNodeArgs;
use service_db::{Db, Migrations};
use service_kit::args::{LockArgs, ServiceArgs};
use service_kit::args::{OrDefault, ms};
use service_kit::server::Running;
use tokio_util::sync::CancellationToken;
use tokio_util::task::AbortOnDropHandle;

use crate::public_access::{PublicAccess, random_secret};
use crate::welcome;

/// One instance of one service.
#[derive(Debug, Clone, clap::Subcommand)]
pub(crate) enum Service {
    /// Run the inventory service (events, seat holds and tickets)
    Inventory(Box<Hosting<inventory::Config>>),
    /// Run the billing service (payments and refunds)
    Billing(Box<Hosting<billing::Config>>),
    /// Run the checkout service (coordinates purchases)
    Checkout(Box<Hosting<checkout::Config>>),
    /// Run the simulated payment gateway
    Gateway(Box<Gateway>),
    /// Run the box office (web page, public API and audit)
    Boxoffice(Box<BoxOffice>),
}

/// The flags of a card gateway in its own process.
#[derive(Debug, Clone, clap::Args)]
pub(crate) struct Gateway {
    #[command(flatten)]
    config: card_gateway::Config,

    #[command(flatten)]
    wait: WaitArgs,
}

/// The flags of a box office in its own process.
#[derive(Debug, Clone, clap::Args)]
pub(crate) struct BoxOffice {
    #[command(flatten)]
    config: boxoffice::Config,

    /// External URL that browsers use. Allows that host, shows it in the QR code, and makes the presenter's
    /// token required. The presenter's link is printed once the shop is ready
    #[arg(
        long,
        env = "PUBLIC_URL",
        hide_env_values = true,
        value_name = "URL",
        value_parser = ticketing_types::shop_url
    )]
    public_url: Option<String>,

    /// Base URL for the presenter's link [default: the public URL]
    #[arg(
        long,
        env = "LOCAL_URL",
        hide_env_values = true,
        value_name = "URL",
        value_parser = ticketing_types::shop_url
    )]
    local_url: Option<String>,
}

/// The flags of a service that can host a member of the lock cluster. The members then replace its default
/// lock URLs.
#[derive(Debug, Clone, clap::Args)]
#[command(
    mut_arg("lock_urls", |arg| arg.default_value_if("embed_lock_node", ArgPredicate::IsPresent, None::<&str>))
)]
pub(crate) struct Hosting<C: clap::Args> {
    #[command(flatten)]
    pub(crate) config: C,

    #[command(flatten)]
    wait: WaitArgs,

    #[command(
        flatten,
        next_help_heading = "Embedded lock cluster member (--lock-urls defaults to the --member list)"
    )]
    member: HostArgs,
}

#[derive(Debug, Clone, clap::Args)]
struct WaitArgs {
    /// How long to wait for PostgreSQL at startup (at most 1h). A plain number means milliseconds
    #[arg(
        long = "database-wait-ms",
        env = "DATABASE_WAIT_MS",
        value_name = "TIME",
        default_value = "2m",
        value_parser = OrDefault(ms(0..=3_600_000))
    )]
    database_wait: Duration,
}

#[derive(Debug, Clone, clap::Args)]
struct HostArgs {
    #[command(flatten)]
    node: EmbeddedNodeArgs,

    /// Embed the member only if --instance has this name, so that all replicas can share the same flags, as
    /// in a StatefulSet [default: any instance]
    #[arg(
        long,
        env = "EMBED_LOCK_NODE_IN",
        value_name = "INSTANCE",
        value_parser = NonEmptyStringValueParser::new(),
        // With the default instance name, every replica could consider itself the host.
        requires_all = ["embed_lock_node", "instance"]
    )]
    embed_lock_node_in: Option<String>,
}

impl Service {
    /// Runs the service until `shutdown` is cancelled. Prints `ready http://<address>` when it listens.
    ///
    /// # Errors
    /// The service cannot start, or a part of it failed.
    pub(crate) async fn run(self, shutdown: CancellationToken) -> anyhow::Result<()> {
        self.check_lock_urls()?;
        if let Self::Inventory(args) = &self {
            check_strategy(&args.config, &args.member.node)?;
        }

        let server_wait = self.database().map(|(url, limit)| Db::server_wait(url, limit)).transpose()?;
        let Some(mut wait) = server_wait.flatten() else { return self.serve(shutdown).await };
        while shutdown.run_until_cancelled(wait.until_running()).await.transpose()?.is_some() {
            // The attempt's own token ends the tasks that a failed start leaves behind.
            let attempt = shutdown.child_token();
            let Err(error) = self.clone().serve(attempt.clone()).await else { break };
            attempt.cancel();
            wait.pause_after(error).await?;
        }
        Ok(())
    }

    /// Returns the URL of the service's database, and how long to wait for its server. The box office has
    /// none.
    pub(crate) fn database(&self) -> Option<(&str, Duration)> {
        let (service, wait) = match self {
            Self::Inventory(args) => (&args.config.service, &args.wait),
            Self::Billing(args) => (&args.config.service, &args.wait),
            Self::Checkout(args) => (&args.config.service, &args.wait),
            Self::Gateway(args) => (&args.config.service, &args.wait),
            Self::Boxoffice(_) => return None,
        };
        Some((&service.database_url, wait.database_wait))
    }

    /// Rejects a malformed URL, which the lock client would report only when it first connects.
    fn check_lock_urls(&self) -> anyhow::Result<()> {
        let cluster = match self {
            Self::Inventory(args) => &args.config.guard.cluster,
            Self::Billing(args) => &args.config.locks.cluster,
            Self::Checkout(args) => &args.config.locks.cluster,
            // The gateway takes no locks, and the box office checks all its URLs.
            Self::Gateway(_) | Self::Boxoffice(_) => return Ok(()),
        };
        for url in cluster.lock_urls.iter().filter(|url| !url.trim().is_empty()) {
            input::http_url(url).map_err(|cause| anyhow::anyhow!("--lock-urls: {cause}"))?;
        }
        Ok(())
    }

    /// Starts the embedded member, if any, and then the service. Returns once both have stopped.
    async fn serve(self, shutdown: CancellationToken) -> anyhow::Result<()> {
        let service_shutdown = shutdown.clone();
        let startup_shutdown = shutdown.clone();
        // Only a box office sets these.
        let mut access = None;
        let mut presenter_url = None;

        let (member, startup) = match self {
            Self::Inventory(args) => {
                let Hosting { mut config, member, .. } = *args;
                let service = &config.service;
                let cluster = &mut config.guard.cluster;
                let member = member.start(service, inventory::MIGRATIONS, cluster, shutdown);
                (member.await?, inventory::start(config, service_shutdown))
            }
            Self::Billing(args) => {
                let Hosting { mut config, member, .. } = *args;
                let service = &config.service;
                let cluster = &mut config.locks.cluster;
                let member = member.start(service, billing::MIGRATIONS, cluster, shutdown);
                (member.await?, billing::start(config, service_shutdown))
            }
            Self::Checkout(args) => {
                let Hosting { mut config, member, .. } = *args;
                let service = &config.service;
                let cluster = &mut config.locks.cluster;
                let member = member.start(service, checkout::MIGRATIONS, cluster, shutdown);
                (member.await?, checkout::start(config, service_shutdown))
            }
            Self::Gateway(args) => (None, card_gateway::start(args.config, service_shutdown)),
            Self::Boxoffice(args) => {
                let BoxOffice { mut config, public_url, local_url } = *args;
                access = public_url.map(|url| PublicAccess::for_box_office(url, &mut config));
                presenter_url = local_url;
                require_token_if_exposed(&mut config);
                (None, boxoffice::start(config, service_shutdown))
            }
        };

        // Do not return early: the member must be stopped even if the service fails.
        let result = match startup_shutdown.run_until_cancelled(startup).await {
            Some(Ok(running)) => announce_and_join(running, access, presenter_url).await,
            Some(Err(error)) => Err(error),
            None => Ok(()),
        };
        if let Some(member) = member {
            member.stop().await?;
        }
        result
    }
}

impl HostArgs {
    /// Starts the member if this instance hosts it. If another replica does, only points `cluster` at the
    /// members.
    async fn start(
        self,
        service: &ServiceArgs,
        migrations: Migrations,
        cluster: &mut LockArgs,
        shutdown: CancellationToken,
    ) -> anyhow::Result<Option<EmbeddedMember>> {
        let other_host = self.embed_lock_node_in.filter(|host| *host != service.instance);
        let Some(host) = other_host else {
            return EmbeddedMember::start(self.node, service, migrations, cluster, shutdown).await;
        };

        tracing::info!(
            instance = service.instance,
            host,
            "another instance hosts the member of the lock cluster"
        );
        cluster.fill_in(self.node.client_urls(), self.node.client_token()?);
        Ok(None)
    }
}

/// Prints the startup message, and waits for the service to stop. A box office with public `access` delays
/// its message until the whole shop is ready.
async fn announce_and_join(
    running: Running,
    access: Option<PublicAccess>,
    presenter_url: Option<String>,
) -> anyhow::Result<()> {
    let Some(access) = access else {
        announce!("ready http://{}", running.addr);
        return running.join().await;
    };

    let print_welcome = welcome::print_when_ready(running.addr, access, presenter_url);
    let _welcome_task = AbortOnDropHandle::new(tokio::spawn(print_welcome));
    running.join().await
}

/// Generates and prints a presenter's token if the box office has none and is reachable from the network.
/// Otherwise anyone there could create events.
fn require_token_if_exposed(config: &mut boxoffice::Config) {
    let token = &mut config.presenter.presenter_token;
    if token.is_none() && !config.listen.ip().is_loopback() {
        let token = token.insert(random_secret());
        announce!("presenter's token {}", token.expose());
    }
}

/// Rejects a strategy that this inventory instance cannot serve, before it or its member creates data.
fn check_strategy(config: &inventory::Config, node: &EmbeddedNodeArgs) -> anyhow::Result<()> {
    let mut guard = config.guard.clone();
    if node.embed_lock_node.is_some() {
        // The real member URLs are filled in later. The check only needs a non-empty list.
        guard.cluster = service_kit::args::defaults();
    }
    guard.check(&config.service.database_url)
}
