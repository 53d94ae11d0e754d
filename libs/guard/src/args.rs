//! The flags of a service that guards its critical sections.

use std::time::Duration;

use lock_client::ClientConfig;
use service_db::Db;
use service_kit::LockArgs;
use service_kit::args::ms;
use ticketing_types::{ChargeStrategy, Strategy, default};

use crate::Guards;

/// The servers of the strategies `redis`, `etcd` and `consul`. A strategy without its server is not
/// available.
#[derive(Debug, Clone, Default, clap::Args)]
#[allow(rustdoc::broken_intra_doc_links, reason = "the brackets mark an optional part in --help")]
pub struct RivalArgs {
    /// Redis server for the strategy `redis` (redis://[USER:PASSWORD@]HOST:PORT, or rediss:// for TLS)
    #[arg(long, env = "REDIS_URL", hide_env_values = true)]
    pub redis_url: Option<String>,

    /// Members of an etcd cluster for the strategy `etcd`, comma-separated (http://[USER:PASSWORD@]HOST:PORT)
    #[arg(long, env = "ETCD_URLS", hide_env_values = true, value_delimiter = ',')]
    pub etcd_urls: Vec<String>,

    /// Consul agent for the strategy `consul` (http://HOST:PORT). Its token comes from CONSUL_HTTP_TOKEN or
    /// CONSUL_HTTP_TOKEN_FILE
    #[arg(long, env = "CONSUL_URL", hide_env_values = true)]
    pub consul_url: Option<String>,
}

/// How a service guards its critical sections.
#[derive(Debug, Clone, clap::Args)]
pub struct GuardArgs {
    /// Strategy for requests without a `Lock-Strategy` header
    #[arg(long, env = "STRATEGY", default_value = default::STRATEGY)]
    pub strategy: Strategy,

    /// How to reach the lock cluster.
    #[command(flatten)]
    pub cluster: LockArgs,

    /// The servers of other strategies.
    #[command(flatten)]
    pub rivals: RivalArgs,

    /// How long a request waits for a lock, in milliseconds
    #[arg(
        long = "lock-wait-ms",
        env = "LOCK_WAIT_MS",
        default_value = default::LOCK_WAIT_MS,
        value_parser = ms(0..=60_000)
    )]
    pub lock_wait: Duration,

    /// How long a lock service keeps the locks of an instance that stopped responding, in milliseconds
    #[arg(
        long = "session-ttl-ms",
        env = "SESSION_TTL_MS",
        default_value = default::SESSION_TTL_MS,
        value_parser = ms(500..=300_000)
    )]
    pub session_ttl: Duration,

    /// Whether a lock is passed on inside an instance.
    #[command(flatten)]
    pub passing: PassingArgs,
}

/// Whether a lock is passed on inside an instance. It applies to the lock cluster, Redis, etcd and Consul
/// alike.
#[derive(Debug, Clone, Copy, clap::Args)]
pub struct PassingArgs {
    /// How long an inventory instance may pass a lock from one of its requests to the next before it releases
    /// the lock, in milliseconds. 0: each request gets its own grant
    #[arg(
        long = "lock-pass-on-ms",
        env = "LOCK_PASS_ON_MS",
        default_value = "25",
        value_parser = ms(0..=1_000)
    )]
    pub pass_on: Duration,
}

/// How checkout and billing reach the lock cluster. They also work without one.
#[derive(Debug, Clone, clap::Args)]
#[command(mut_arg("lock_urls", |arg| arg.default_value(None::<&str>).help(
    "Client URLs of the lock cluster's members, comma-separated [default: none; the charge strategy is then \
     `unique`]"
)))]
pub struct ChargeArgs {
    /// How to reach the lock cluster.
    #[command(flatten)]
    pub cluster: LockArgs,

    /// How long the lock cluster keeps the locks of an instance that stopped responding, in milliseconds
    #[arg(
        long = "session-ttl-ms",
        env = "SESSION_TTL_MS",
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
            .passing_on(self.passing.pass_on)
            .in_database(db)
            .with_rivals(&self.rivals, self.session_ttl)
    }
}

impl ChargeArgs {
    /// Builds the charge strategies of an instance.
    pub fn guards(&self, instance: &str) -> Guards {
        let guards = Guards::for_charges(client_config(&self.cluster, instance, self.session_ttl));
        if guards.charge_strategy(ChargeStrategy::Raft) != ChargeStrategy::Raft {
            tracing::warn!(
                instance,
                "no --lock-urls: this instance uses the charge strategy `unique` in place of `raft`"
            );
        }
        guards
    }
}

fn client_config(cluster: &LockArgs, instance: &str, ttl: Duration) -> ClientConfig {
    ClientConfig {
        ttl,
        label: instance.to_owned(),
        token: cluster.lock_token.as_ref().map(|token| token.expose().to_owned()),
        ..ClientConfig::new(cluster.lock_urls.clone())
    }
}
