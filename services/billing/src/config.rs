//! The settings of an instance, which are also its flags.

use std::time::Duration;

use guard::ChargeArgs;
use service_kit::ServiceArgs;
use service_kit::args::ms;
use ticketing_types::{Strategy, default};

/// Settings of a billing instance.
#[derive(Debug, Clone, clap::Args)]
#[command(
    mut_arg("listen", |arg| arg.default_value("127.0.0.1:8301")),
    mut_arg("instance", |arg| arg.default_value("billing-1")),
    mut_arg("database_url", |arg| arg.default_value("sqlite://data/billing.db"))
)]
pub struct Config {
    /// What every service has: address, name, database.
    #[command(flatten)]
    pub service: ServiceArgs,

    /// Strategy for requests without a `Lock-Strategy` header
    #[arg(long, env = "STRATEGY", default_value = default::STRATEGY)]
    pub strategy: Strategy,

    /// The lock cluster that protects the money.
    #[command(flatten)]
    pub locks: ChargeArgs,

    /// How long a request waits for a lock, in milliseconds
    #[arg(
        long = "lock-wait-ms",
        env = "LOCK_WAIT_MS",
        default_value = default::LOCK_WAIT_MS,
        value_parser = ms(0..=60_000)
    )]
    pub lock_wait: Duration,

    /// URLs of the card gateway, comma-separated, or dns+http://NAME:PORT to find its instances by DNS
    #[arg(long, env = "GATEWAY_URLS", value_delimiter = ',', default_value = default::GATEWAY_URL)]
    pub gateway_urls: Vec<String>,

    /// Replaces the timeout of the first call to the gateway, for tests. At most 5 seconds, so that it ends
    /// before the claim.
    #[arg(skip)]
    pub gateway_timeout: Option<Duration>,

    /// Age at which the worker takes over an unfinished payment, in milliseconds
    #[arg(
        long = "settle-after-ms",
        env = "SETTLE_AFTER_MS",
        default_value = default::SETTLE_AFTER_MS,
        value_parser = ms(0..=3_600_000)
    )]
    pub settle_after: Duration,

    /// How often the worker looks for unfinished payments, in milliseconds
    #[arg(
        long = "settle-every-ms",
        env = "SETTLE_EVERY_MS",
        default_value = "500",
        value_parser = ms(10..=60_000)
    )]
    pub settle_every: Duration,
}
