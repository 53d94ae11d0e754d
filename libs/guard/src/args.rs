//! Command-line flags for locking, and the [`Guards`] built from them.
//!
//! Inventory takes [`GuardArgs`]; checkout and billing take [`ChargeArgs`]. The *lock servers* are Redis,
//! etcd and Consul, with which the shop compares its own lock cluster. In a *local handoff*, a lock goes
//! directly to the next request of the same instance.

use std::time::Duration;

use lock_client::ClientConfig;
use service_db::Db;
use service_kit::args::LockArgs;
use service_kit::args::ms;
use ticketing_types::{ChargeStrategy, Strategy, default};

use crate::Guards;

/// The servers of the strategies `redis`, `etcd` and `consul`. A strategy without its server is not
/// available.
#[derive(Debug, Clone, Default, clap::Args)]
#[allow(rustdoc::broken_intra_doc_links, reason = "the brackets mark an optional part in --help")]
pub struct LockServerArgs {
    /// Redis URL for the `redis` strategy (redis://[USER:PASSWORD@]HOST:PORT, or rediss:// for TLS)
    #[arg(long, env = "REDIS_URL", value_name = "URL", hide_env_values = true)]
    pub redis_url: Option<String>,

    /// etcd endpoints for the `etcd` strategy, comma-separated (http://[USER:PASSWORD@]HOST:PORT)
    #[arg(long, env = "ETCD_URLS", value_name = "URLS", hide_env_values = true, value_delimiter = ',')]
    pub etcd_urls: Vec<String>,

    /// Consul agent URL for the `consul` strategy (http://HOST:PORT). The token is read from
    /// CONSUL_HTTP_TOKEN or CONSUL_HTTP_TOKEN_FILE
    #[arg(long, env = "CONSUL_URL", value_name = "URL", hide_env_values = true)]
    pub consul_url: Option<String>,
}

/// How a service guards its critical sections.
#[derive(Debug, Clone, clap::Args)]
pub struct GuardArgs {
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

    /// How to reach the lock cluster.
    #[command(flatten)]
    pub cluster: LockArgs,

    /// The servers of other strategies.
    #[command(flatten)]
    pub lock_servers: LockServerArgs,

    /// Lock wait timeout
    #[arg(
        long = "lock-wait-ms",
        env = "LOCK_WAIT_MS",
        value_name = "MS",
        default_value = default::LOCK_WAIT_MS,
        value_parser = ms(0..=60_000)
    )]
    pub lock_wait: Duration,

    /// Lock session TTL: how long an unresponsive instance keeps its locks
    #[arg(
        long = "session-ttl-ms",
        env = "SESSION_TTL_MS",
        value_name = "MS",
        default_value = default::SESSION_TTL_MS,
        value_parser = ms(500..=300_000)
    )]
    pub session_ttl: Duration,

    /// Whether a lock is passed on inside an instance.
    #[command(flatten)]
    pub handoff: HandoffArgs,
}

/// Whether a lock is passed on inside an instance. It applies to the lock cluster, Redis, etcd and Consul
/// alike.
#[derive(Debug, Clone, Copy, clap::Args)]
pub struct HandoffArgs {
    /// Local handoff window: how long an inventory instance may hand a lock from request to request before
    /// releasing it. 0 disables handoff
    #[arg(
        long = "lock-pass-on-ms",
        env = "LOCK_PASS_ON_MS",
        value_name = "MS",
        default_value = "25",
        value_parser = ms(0..=1_000)
    )]
    pub window: Duration,
}

/// How checkout and billing reach the lock cluster. They also work without one.
#[derive(Debug, Clone, clap::Args)]
#[command(mut_arg("lock_urls", |arg| arg.default_value(None::<&str>).help(
    "Lock cluster client URLs, comma-separated [default: none, which selects the `unique` charge strategy]"
)))]
pub struct ChargeArgs {
    /// How to reach the lock cluster.
    #[command(flatten)]
    pub cluster: LockArgs,

    /// Lock session TTL: how long an unresponsive instance keeps its locks
    #[arg(
        long = "session-ttl-ms",
        env = "SESSION_TTL_MS",
        value_name = "MS",
        default_value = default::SESSION_TTL_MS,
        value_parser = ms(500..=300_000)
    )]
    pub session_ttl: Duration,
}

impl GuardArgs {
    /// Builds the strategies of an instance. Fencing tokens will be higher than `token_floor`, the highest
    /// one in the instance's database, even if the lock cluster lost its data.
    ///
    /// # Errors
    /// A URL is not valid.
    pub fn guards(&self, instance: &str, token_floor: u64, db: Db) -> anyhow::Result<Guards> {
        let cluster =
            ClientConfig { token_floor, ..client_config(&self.cluster, instance, self.session_ttl) };
        Guards::new(cluster)
            .with_handoff(self.handoff.window)
            .in_database(db)
            .with_lock_servers(&self.lock_servers, self.session_ttl)
    }
}

impl ChargeArgs {
    /// Builds the charge strategies of an instance.
    pub fn guards(&self, instance: &str) -> Guards {
        let guards = Guards::for_charges(client_config(&self.cluster, instance, self.session_ttl));
        let has_lock_cluster = guards.charge_strategy(ChargeStrategy::Raft) == ChargeStrategy::Raft;
        if !has_lock_cluster {
            tracing::warn!(
                instance,
                "no --lock-urls: this instance uses the charge strategy `unique` in place of `raft`"
            );
        }
        guards
    }
}

/// Returns the lock client's settings. The instance name becomes the label of its session.
fn client_config(cluster: &LockArgs, instance: &str, ttl: Duration) -> ClientConfig {
    ClientConfig {
        ttl,
        label: instance.to_owned(),
        token: cluster.lock_token.as_ref().map(|token| token.expose().to_owned()),
        ..ClientConfig::new(cluster.lock_urls.clone())
    }
}
