//! Checkout's settings and command-line flags.

use std::time::Duration;

use clap::builder::{RangedU64ValueParser, TypedValueParser as _};
use guard::ChargeArgs;
use service_kit::args::ServiceArgs;
use service_kit::args::ms;
use ticketing_types::{HoldTtlMs, Strategy, default};

/// Settings of a checkout instance.
#[derive(Debug, Clone, clap::Args)]
#[command(
    mut_arg("listen", |arg| arg.default_value("127.0.0.1:8101")),
    mut_arg("instance", |arg| arg.default_value("checkout-1")),
    mut_arg("database_url", |arg| arg.default_value("sqlite://data/checkout.db"))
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

    /// Lock wait timeout. Use the same value for inventory and billing
    #[arg(
        long = "lock-wait-ms",
        env = "LOCK_WAIT_MS",
        value_name = "MS",
        default_value = default::LOCK_WAIT_MS,
        value_parser = ms(0..=60_000)
    )]
    pub lock_wait: Duration,

    /// Inventory URLs, comma-separated, or dns+http://NAME:PORT for DNS discovery
    #[arg(
        long,
        env = "INVENTORY_URLS",
        value_name = "URLS",
        value_delimiter = ',',
        default_value = default::INVENTORY_URLS
    )]
    pub inventory_urls: Vec<String>,

    /// Billing URLs, comma-separated, or dns+http://NAME:PORT for DNS discovery
    #[arg(
        long,
        env = "BILLING_URLS",
        value_name = "URLS",
        value_delimiter = ',',
        default_value = default::BILLING_URLS
    )]
    pub billing_urls: Vec<String>,

    /// Timeout for service calls that do not wait for a lock
    #[arg(
        long = "call-timeout-ms",
        env = "CALL_TIMEOUT_MS",
        value_name = "MS",
        default_value = "5000",
        value_parser = ms(1..=60_000)
    )]
    pub call_timeout: Duration,

    /// How long seats stay reserved for a purchase
    #[arg(
        long = "hold-ttl-ms",
        env = "HOLD_TTL_MS",
        value_name = "MS",
        default_value = default::HOLD_TTL_MS,
        value_parser = RangedU64ValueParser::<u64>::new()
            .range(1..=HoldTtlMs::MAX.into())
            .try_map(HoldTtlMs::try_from)
    )]
    pub hold_ttl: HoldTtlMs,

    /// Time that an admitted purchase may take, on top of --lock-wait-ms, before checkout returns 202. Their
    /// sum is also the admission queue timeout
    #[arg(
        long = "purchase-budget-ms",
        env = "PURCHASE_BUDGET_MS",
        value_name = "MS",
        default_value = "15000",
        value_parser = ms(0..=600_000)
    )]
    pub budget: Duration,

    /// Time without progress before another instance takes over a purchase
    #[arg(
        long = "recovery-stale-ms",
        env = "RECOVERY_STALE_MS",
        value_name = "MS",
        default_value = default::RECOVERY_STALE_MS,
        value_parser = ms(100..=3_600_000)
    )]
    pub recovery_stale: Duration,

    /// Interval between scans for unfinished purchases
    #[arg(
        long = "recovery-every-ms",
        env = "RECOVERY_EVERY_MS",
        value_name = "MS",
        default_value = "500",
        value_parser = ms(10..=60_000)
    )]
    pub recovery_every: Duration,

    /// Maximum number of purchases to recover concurrently
    #[arg(
        long,
        env = "RECOVERY_PARALLEL",
        value_name = "N",
        default_value = "64",
        value_parser = clap::value_parser!(u16).range(1..)
    )]
    pub recovery_parallel: u16,
}
