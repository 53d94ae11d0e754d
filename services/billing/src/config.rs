//! Billing's settings and command-line flags.
//!
//! The two `settle_*` settings configure the reconciler (`workers/reconciler.rs`), the background worker that
//! finishes payments whose outcome is unknown.

use std::time::Duration;

use guard::ChargeArgs;
use service_kit::args::ServiceArgs;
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

    /// The lock cluster that protects the money.
    #[command(flatten)]
    pub locks: ChargeArgs,

    /// Lock wait timeout
    #[arg(
        long = "lock-wait-ms",
        env = "LOCK_WAIT_MS",
        value_name = "MS",
        default_value = default::LOCK_WAIT_MS,
        value_parser = ms(0..=60_000)
    )]
    pub lock_wait: Duration,

    /// Payment gateway URLs, comma-separated, or dns+http://NAME:PORT for DNS discovery
    #[arg(
        long,
        env = "GATEWAY_URLS",
        value_name = "URLS",
        value_delimiter = ',',
        default_value = default::GATEWAY_URL
    )]
    pub gateway_urls: Vec<String>,

    /// Overrides the timeout of the first gateway attempt, for tests. At most 5 seconds, so that the attempt
    /// ends before the payment's lease expires.
    #[arg(skip)]
    pub gateway_timeout: Option<Duration>,

    /// Time before billing's background worker takes over an unfinished payment
    #[arg(
        long = "settle-after-ms",
        env = "SETTLE_AFTER_MS",
        value_name = "MS",
        default_value = default::SETTLE_AFTER_MS,
        value_parser = ms(0..=3_600_000)
    )]
    pub settle_after: Duration,

    /// Interval between scans for unfinished payments
    #[arg(
        long = "settle-every-ms",
        env = "SETTLE_EVERY_MS",
        value_name = "MS",
        default_value = "500",
        value_parser = ms(10..=60_000)
    )]
    pub settle_every: Duration,
}
