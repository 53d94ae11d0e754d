//! Inventory's settings and command-line flags.

use std::time::Duration;

use guard::GuardArgs;
use service_kit::args::ServiceArgs;
use service_kit::args::ms;
use ticketing_types::{HoldTtlMs, default};

/// Settings of an inventory instance.
#[derive(Debug, Clone, clap::Args)]
#[command(
    mut_arg("listen", |arg| arg.default_value("127.0.0.1:8201")),
    mut_arg("instance", |arg| arg.default_value("inventory-1")),
    mut_arg("database_url", |arg| arg.default_value("sqlite://data/inventory.db"))
)]
pub struct Config {
    /// What every service has: address, name, database.
    #[command(flatten)]
    pub service: ServiceArgs,

    /// How critical sections are guarded.
    #[command(flatten)]
    pub guard: GuardArgs,

    /// How long seats stay reserved, unless the request sets its own TTL
    #[arg(
        long = "hold-ttl-ms",
        env = "HOLD_TTL_MS",
        value_name = "MS",
        default_value = default::HOLD_TTL_MS,
        value_parser = ms(1..=HoldTtlMs::MAX.into())
    )]
    pub hold_ttl: Duration,

    /// Interval between scans for expired holds
    #[arg(
        long = "expiry-every-ms",
        env = "EXPIRY_EVERY_MS",
        value_name = "MS",
        default_value = "500",
        value_parser = ms(10..=60_000)
    )]
    pub expiry_every: Duration,
}
