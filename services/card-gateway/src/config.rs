//! The gateway's settings and command-line flags.

use std::time::Duration;

use service_kit::args::ServiceArgs;
use service_kit::args::ms;

/// Settings of the card gateway.
#[derive(Debug, Clone, clap::Args)]
#[command(
    mut_arg("listen", |arg| arg.default_value("127.0.0.1:8401")),
    mut_arg("instance", |arg| arg.default_value("gateway-1")),
    mut_arg("database_url", |arg| arg.default_value("sqlite://data/gateway.db"))
)]
pub struct Config {
    /// What every service has: address, name, database.
    #[command(flatten)]
    pub service: ServiceArgs,

    /// Response delay for the test card card_slow. Billing's first attempt times out after 1000 ms
    #[arg(
        long = "late-ms",
        env = "LATE_MS",
        value_name = "MS",
        default_value = "1500",
        value_parser = ms(0..=60_000)
    )]
    pub late: Duration,
}
