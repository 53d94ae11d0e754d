//! The all-in-one shop's settings (the flags of `last-ticket`), and the per-component settings derived from
//! them.

use std::net::{Ipv4Addr, SocketAddr};
use std::path::{Path, PathBuf};
use std::time::Duration;

use boxoffice::PublicUrl;
use clap::builder::{FalseyValueParser, PathBufValueParser};
use guard::{ChargeArgs, GuardArgs, HandoffArgs, LockServerArgs};
use kit_text::Secret;
use lock_node::{Member, NodeConfig, Timing};
use service_kit::args::{LockArgs, PresenterArgs, ServiceArgs};
use service_kit::args::{OrDefault, defaults, ms};
use service_kit::hosts::Hosts;
use ticketing_types::{Strategy, default};

/// The ports of all parts, on 127.0.0.1. [`Resources`](crate::Resources) replaces defaults that are taken.
#[derive(Debug, Clone, PartialEq, Eq, clap::Args)]
pub struct Ports {
    /// Port for the web page and the API
    #[arg(long = "port", env = "PORT", value_name = "PORT", default_value = "8080")]
    pub box_office: u16,

    /// Ports for the two checkout instances
    #[arg(
        long = "checkout-ports",
        env = "CHECKOUT_PORTS",
        value_name = "PORTS",
        value_parser = ports::<2>,
        default_value = "8101,8102"
    )]
    pub checkout: [u16; 2],

    /// Ports for the two inventory instances
    #[arg(
        long = "inventory-ports",
        env = "INVENTORY_PORTS",
        value_name = "PORTS",
        value_parser = ports::<2>,
        default_value = "8201,8202"
    )]
    pub inventory: [u16; 2],

    /// Ports for the two billing instances
    #[arg(
        long = "billing-ports",
        env = "BILLING_PORTS",
        value_name = "PORTS",
        value_parser = ports::<2>,
        default_value = "8301,8302"
    )]
    pub billing: [u16; 2],

    /// Payment gateway port
    #[arg(long = "gateway-port", env = "GATEWAY_PORT", value_name = "PORT", default_value = "8401")]
    pub gateway: u16,

    /// Client ports for the three lock cluster members
    #[arg(
        long = "lock-client-ports",
        env = "LOCK_CLIENT_PORTS",
        value_name = "PORTS",
        value_parser = ports::<3>,
        default_value = "8501,8502,8503"
    )]
    pub lock_clients: [u16; 3],

    /// Raft peer ports for the three lock cluster members
    #[arg(
        long = "lock-peer-ports",
        env = "LOCK_PEER_PORTS",
        value_name = "PORTS",
        value_parser = ports::<3>,
        default_value = "8601,8602,8603"
    )]
    pub lock_peers: [u16; 3],
}

impl Ports {
    /// The number of ports.
    pub const COUNT: usize = 14;

    /// Assigns `ports` to the components, in field order.
    ///
    /// # Panics
    /// There are fewer than [`Ports::COUNT`].
    pub fn deal(ports: Vec<u16>) -> Self {
        let mut ports = ports.into_iter();
        let mut next = || ports.next().expect("a port for each listener");
        Self {
            box_office: next(),
            checkout: [next(), next()],
            inventory: [next(), next()],
            billing: [next(), next()],
            gateway: next(),
            lock_clients: [next(), next(), next()],
            lock_peers: [next(), next(), next()],
        }
    }

    /// Returns each flag with its ports.
    pub(crate) fn by_flag(&mut self) -> [(&'static str, &mut [u16]); 7] {
        [
            ("--port", std::slice::from_mut(&mut self.box_office)),
            ("--checkout-ports", &mut self.checkout),
            ("--inventory-ports", &mut self.inventory),
            ("--billing-ports", &mut self.billing),
            ("--gateway-port", std::slice::from_mut(&mut self.gateway)),
            ("--lock-client-ports", &mut self.lock_clients),
            ("--lock-peer-ports", &mut self.lock_peers),
        ]
    }
}

/// Parses `N` comma-separated port numbers.
fn ports<const N: usize>(text: &str) -> Result<[u16; N], String> {
    let error = || format!("expected {N} comma-separated port numbers");
    let parsed: Result<Vec<u16>, _> = text.split(',').map(|port| port.trim().parse()).collect();
    let ports = parsed.map_err(|_| error())?;
    ports.try_into().map_err(|_| error())
}

/// Settings of the whole shop.
#[derive(Debug, Clone, clap::Args)]
pub struct ShopConfig {
    /// Folder for the SQLite databases and Raft logs, created if missing
    #[arg(
        long,
        env = "DATA_DIR",
        value_name = "DIR",
        default_value = ".last-ticket",
        value_parser = OrDefault(PathBufValueParser::new())
    )]
    pub data_dir: PathBuf,

    /// The ports of all parts.
    #[command(flatten)]
    pub ports: Ports,

    /// PostgreSQL server (postgres://USER@HOST:PORT), where each service creates its own database [default:
    /// SQLite in the data folder]
    #[arg(long, env = "DATABASE_URL", value_name = "URL", hide_env_values = true)]
    pub database_url: Option<String>,

    /// The databases to accept in place of lost ones.
    #[command(flatten)]
    pub accept: service_kit::args::AcceptArgs,

    /// The default strategy.
    #[arg(
        long,
        env = "STRATEGY",
        value_name = "NAME",
        next_line_help = true,
        help = Strategy::help("Locking strategy for requests without a Lock-Strategy header:"),
        default_value = default::STRATEGY
    )]
    pub strategy: Strategy,

    /// The third-party lock servers: Redis, etcd and Consul.
    #[command(flatten)]
    pub lock_servers: LockServerArgs,

    /// Local handoff: whether an instance passes a lock on to its own waiting buyers.
    #[command(flatten)]
    pub handoff: HandoffArgs,

    /// Lock session TTL: how long an unresponsive instance keeps its locks
    #[arg(
        long = "session-ttl-ms",
        env = "SESSION_TTL_MS",
        value_name = "MS",
        default_value = default::SESSION_TTL_MS,
        value_parser = ms(500..=300_000)
    )]
    pub session_ttl: Duration,

    /// Highest expected round-trip time between lock cluster members, and disk write latency (at most 2s).
    /// Higher values slow down leader failover
    #[arg(long, env = "LOCK_NODE_MAX_ROUND_TRIP", value_name = "TIME", default_value = "300ms")]
    pub max_round_trip: Timing,

    /// Time without progress before another instance takes over a purchase
    #[arg(
        long = "recovery-stale-ms",
        env = "RECOVERY_STALE_MS",
        value_name = "MS",
        default_value = default::RECOVERY_STALE_MS,
        value_parser = ms(100..=3_600_000)
    )]
    pub recovery_stale: Duration,

    /// Time before billing's background worker takes over an unfinished payment
    #[arg(
        long = "settle-after-ms",
        env = "SETTLE_AFTER_MS",
        value_name = "MS",
        default_value = default::SETTLE_AFTER_MS,
        value_parser = ms(0..=3_600_000)
    )]
    pub settle_after: Duration,

    /// See [`billing::Config::gateway_timeout`].
    #[arg(skip)]
    pub gateway_timeout: Option<Duration>,

    /// Disable fault injection, which is on by default for the demos
    #[arg(long, env = "NO_FAULTS", value_parser = FalseyValueParser::new())]
    pub no_faults: bool,

    /// Require lock cluster clients to send the token in this file. Use env:NAME to read it from a variable
    #[arg(
        long = "lock-client-token-file",
        env = "LOCK_CLIENT_TOKEN_FILE",
        value_name = "FILE",
        default_value = "env:LOCK_CLIENT_TOKEN",
        value_parser = OrDefault(Secret::from_flag)
    )]
    pub lock_token: std::option::Option<Secret>,

    /// Listen on all interfaces so that phones on your network can buy, and print their URL. Internal
    /// services stay on 127.0.0.1
    #[arg(long, env = "PHONES", value_parser = FalseyValueParser::new())]
    pub phones: bool,

    /// External URL of a tunnel or reverse proxy, such as `https://talk.example`. Allows that host, shows it
    /// in the QR code, and makes the presenter's token required
    #[arg(
        long,
        env = "PUBLIC_URL",
        hide_env_values = true,
        value_name = "URL",
        default_value = "",
        hide_default_value = true,
        value_parser = crate::public_url::Parser
    )]
    pub public_url: std::option::Option<String>,

    /// The host names by which clients call the shop.
    #[command(flatten)]
    pub hosts: Hosts,

    /// The presenter's token, which the box office then requires.
    #[command(flatten)]
    pub presenter: PresenterArgs,

    /// Where the files of the page come from.
    #[command(flatten)]
    pub page: boxoffice::PageArgs,

    /// The code of the presenter's link, `/#code=…`. The page exchanges it once for the token.
    #[arg(skip)]
    pub link_code: Option<Secret>,
}

impl ShopConfig {
    /// A shop with SQLite files in this folder, on free ports.
    ///
    /// # Errors
    /// There are not enough free ports.
    pub fn on_free_ports(data_dir: &Path) -> anyhow::Result<Self> {
        let ports = Ports::deal(kit_host::free_ports(Ports::COUNT)?);
        Ok(Self { data_dir: data_dir.to_owned(), ports, ..defaults() })
    }

    /// Returns the URL at which phones reach this shop.
    pub fn url_for_phones(&self) -> PublicUrl {
        match &self.public_url {
            Some(url) => PublicUrl::Fixed(url.clone()),
            None if self.phones => PublicUrl::InNetwork(self.ports.box_office),
            None => PublicUrl::Unknown,
        }
    }

    /// If no presenter's token is configured, loads or creates one in the data folder, and returns its path.
    /// Persisting the token keeps the presenter signed in across restarts.
    ///
    /// # Errors
    /// The file cannot be read or created.
    pub fn keep_presenter_token(&mut self) -> anyhow::Result<Option<PathBuf>> {
        if self.presenter.presenter_token.is_some() {
            return Ok(None);
        }

        let file = self.data_dir.join("presenter-token");
        self.presenter.presenter_token =
            Some(crate::secret::read_or_create(&file)?.into_token(file.display())?);
        Ok(Some(file))
    }

    /// Returns the settings of lock cluster member `id` (1, 2 or 3).
    pub(crate) fn lock_node(&self, id: u64, peer_secret: &Secret) -> NodeConfig {
        let addresses = self.ports.lock_peers.iter().zip(&self.ports.lock_clients);
        let members = (1..).zip(addresses).map(|(id, (peer, client))| Member {
            id,
            peer_addr: loopback(*peer).to_string(),
            client_addr: loopback(*client).to_string(),
        });

        let index = id as usize - 1;
        NodeConfig {
            id,
            client_addr: loopback(self.ports.lock_clients[index]),
            peer_addr: loopback(self.ports.lock_peers[index]),
            hosts: self.hosts.clone(),
            members: members.collect(),
            peer_secret: Some(peer_secret.clone()),
            client_token: self.lock_token.clone(),
            enable_faults: !self.no_faults,
            ..NodeConfig::alone(self.data_dir.join(format!("lock-node-{id}")))
        }
    }

    pub(crate) fn gateway(&self) -> card_gateway::Config {
        card_gateway::Config { service: self.service("gateway", 0, self.ports.gateway), ..defaults() }
    }

    /// Returns the settings of inventory instance 0 or 1.
    pub(crate) fn inventory(&self, instance: usize) -> inventory::Config {
        inventory::Config {
            service: self.service("inventory", instance, self.ports.inventory[instance]),
            guard: GuardArgs {
                strategy: self.strategy,
                cluster: self.cluster(),
                lock_servers: self.lock_servers.clone(),
                session_ttl: self.session_ttl,
                handoff: self.handoff,
                ..defaults()
            },
            ..defaults()
        }
    }

    /// Returns the settings of billing instance 0 or 1.
    pub(crate) fn billing(&self, instance: usize) -> billing::Config {
        billing::Config {
            service: self.service("billing", instance, self.ports.billing[instance]),
            strategy: self.strategy,
            locks: ChargeArgs { cluster: self.cluster(), session_ttl: self.session_ttl },
            gateway_urls: urls(&[self.ports.gateway]),
            gateway_timeout: self.gateway_timeout,
            settle_after: self.settle_after,
            ..defaults()
        }
    }

    /// Returns the settings of checkout instance 0 or 1.
    pub(crate) fn checkout(&self, instance: usize) -> checkout::Config {
        checkout::Config {
            service: self.service("checkout", instance, self.ports.checkout[instance]),
            strategy: self.strategy,
            locks: ChargeArgs { cluster: self.cluster(), session_ttl: self.session_ttl },
            inventory_urls: urls(&self.ports.inventory),
            billing_urls: urls(&self.ports.billing),
            recovery_stale: self.recovery_stale,
            ..defaults()
        }
    }

    /// Returns the settings of the box office, the only component that may listen beyond 127.0.0.1.
    pub(crate) fn boxoffice(&self) -> boxoffice::Config {
        let ip = if self.phones { Ipv4Addr::UNSPECIFIED } else { Ipv4Addr::LOCALHOST };
        boxoffice::Config {
            listen: (ip, self.ports.box_office).into(),
            hosts: self.hosts.clone(),
            presenter: self.presenter.clone(),
            page: self.page.clone(),
            public_url: self.url_for_phones(),
            link_code: self.link_code.clone(),
            checkout_urls: urls(&self.ports.checkout),
            inventory_urls: urls(&self.ports.inventory),
            billing_urls: urls(&self.ports.billing),
            gateway_url: format!("http://{}", loopback(self.ports.gateway)),
            cluster: self.cluster(),
            ..defaults()
        }
    }

    /// Returns `--database-url`, from which each service derives its own URL, or `None` if it is blank.
    pub fn server_url(&self) -> Option<&str> {
        let url = self.database_url.as_deref().filter(|url| !url.trim().is_empty())?.trim_start();

        // Keep whitespace after a database name: earlier versions created databases whose names include it.
        // A name can only follow a `/` or `?` after the host, or be an SQLite path.
        let may_have_name = url.starts_with("sqlite:") || url.replacen("://", "", 1).contains(['/', '?']);
        Some(if may_have_name { url } else { url.trim_end() })
    }

    /// Returns the settings that all services with a database have. Instance 0 is named `{name}-1`.
    fn service(&self, name: &str, instance: usize, port: u16) -> ServiceArgs {
        let database_url = match self.server_url() {
            Some(server) => service_db::per_service_url(server, name),
            None => service_db::sqlite_url(&self.data_dir.join(format!("{name}.db"))),
        };
        let instance = format!("{name}-{}", instance + 1);
        ServiceArgs {
            listen: loopback(port),
            hosts: self.hosts.clone(),
            accept: self.accept.clone(),
            enable_faults: !self.no_faults,
            ..ServiceArgs::new(instance, database_url)
        }
    }

    /// Returns the settings with which a client reaches the lock cluster.
    fn cluster(&self) -> LockArgs {
        LockArgs { lock_urls: urls(&self.ports.lock_clients), lock_token: self.lock_token.clone() }
    }
}

fn loopback(port: u16) -> SocketAddr {
    SocketAddr::from(([127, 0, 0, 1], port))
}

fn urls(ports: &[u16]) -> Vec<String> {
    ports.iter().map(|port| format!("http://{}", loopback(*port))).collect()
}
