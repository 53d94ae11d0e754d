//! The flags that select the shop for `compare`, `sale` and `throughput`.

use std::time::Duration;

use service_kit::PresenterArgs;
use service_kit::args::ms;

/// The shop that is measured.
#[derive(Debug, Clone, clap::Args)]
pub struct ShopArgs {
    /// URL of the front door of a running shop [default: starts the program `last-ticket` beside this one]
    #[arg(long, env = "LOADTEST_TARGET", hide_env_values = true, value_name = "URL")]
    pub target: Option<String>,

    /// The presenter's token of that front door
    #[command(flatten)]
    pub presenter: PresenterArgs,

    /// PostgreSQL server for a shop that is started: postgres://USER@HOST:PORT. The databases remain
    /// afterwards [default: SQLite in a temporary folder]
    #[arg(long, env = "LOADTEST_DATABASE_URL", hide_env_values = true)]
    pub database_url: Option<String>,

    /// Redis server for a shop that is started
    #[arg(long, env = "LOADTEST_REDIS_URL", hide_env_values = true, value_name = "URL")]
    pub redis_url: Option<String>,

    /// etcd servers for a shop that is started, comma-separated
    #[arg(long, env = "LOADTEST_ETCD_URLS", hide_env_values = true, value_name = "URLS")]
    pub etcd_urls: Option<String>,

    /// Consul server for a shop that is started
    #[arg(long, env = "LOADTEST_CONSUL_URL", hide_env_values = true, value_name = "URL")]
    pub consul_url: Option<String>,

    /// How long an inventory instance of a shop that is started may pass a lock from one request to the next,
    /// in milliseconds. 0: each request gets its own grant [default: that of `last-ticket`]
    #[arg(
        long = "lock-pass-on-ms",
        env = "LOADTEST_LOCK_PASS_ON_MS",
        value_name = "TIME",
        value_parser = ms(0..=1_000)
    )]
    pub lock_pass_on: Option<Duration>,
}
