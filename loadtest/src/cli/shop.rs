//! The flags that select the shop for `compare`, `sale` and `throughput`.

use std::time::Duration;

use service_kit::args::PresenterArgs;
use service_kit::args::ms;

/// The shop under test.
#[derive(Debug, Clone, clap::Args)]
pub struct ShopArgs {
    /// Test this running shop [default: start a temporary one, with the `last-ticket` binary in the same
    /// folder]
    #[arg(long, env = "LOADTEST_TARGET", hide_env_values = true, value_name = "URL")]
    pub target: Option<String>,

    /// The presenter token of the running shop
    #[command(flatten)]
    pub presenter: PresenterArgs,

    /// PostgreSQL server for the temporary shop: postgres://USER@HOST:PORT. Its databases are dropped, unless
    /// the run fails [default: SQLite]
    #[arg(long, env = "LOADTEST_DATABASE_URL", hide_env_values = true, value_name = "URL")]
    pub database_url: Option<String>,

    /// Redis server for the temporary shop
    #[arg(long, env = "LOADTEST_REDIS_URL", hide_env_values = true, value_name = "URL")]
    pub redis_url: Option<String>,

    /// etcd servers for the temporary shop, comma-separated
    #[arg(long, env = "LOADTEST_ETCD_URLS", hide_env_values = true, value_name = "URLS")]
    pub etcd_urls: Option<String>,

    /// Consul server for the temporary shop
    #[arg(long, env = "LOADTEST_CONSUL_URL", hide_env_values = true, value_name = "URL")]
    pub consul_url: Option<String>,

    /// Local handoff window of the temporary shop, in milliseconds: how long an inventory instance's requests
    /// may reuse one lock grant. 0 disables it
    #[arg(
        long = "lock-pass-on-ms",
        env = "LOADTEST_LOCK_PASS_ON_MS",
        value_name = "TIME",
        value_parser = ms(0..=1_000)
    )]
    pub lock_pass_on: Option<Duration>,
}
