//! The flags of `loadtest throughput`.
//!
//! Lists are spelled `std::vec::Vec`, so that clap takes the whole list from one call of the value parser.

use std::path::PathBuf;
use std::time::Duration;

use clap::{Parser, ValueEnum};
use ticketing_types::{ChargeStrategy, Strategy};

use super::parse::{self, list, strategies};
use super::shop::ShopArgs;

/// The text that follows the flags in `--help`.
pub(super) const HELP: &str = "\
Examples:
  Measure a temporary shop on SQLite:
    loadtest throughput
  Compare two builds, in alternating rounds:
    loadtest throughput --against old/last-ticket
  Measure a running shop:
    loadtest throughput --target http://127.0.0.1:8080";

/// Flags of `loadtest throughput`.
#[derive(Debug, Clone, Parser)]
#[command(mut_arg("target", |flag| flag.visible_alias("host")))]
pub struct ThroughputArgs {
    /// Compare with another `last-ticket` binary
    #[arg(long, env = "LOADTEST_AGAINST", value_name = "PATH")]
    pub against: Option<PathBuf>,

    /// The strategies to measure
    #[arg(
        long,
        env = "LOADTEST_THROUGHPUT_STRATEGIES",
        default_value = "atomic,raft",
        value_parser = strategies,
        value_name = "LIST",
        help = Strategy::help("Strategies to measure, comma-separated, or `all`")
    )]
    pub strategies: std::vec::Vec<Strategy>,

    /// The protection against double charges
    #[arg(
        long,
        env = "LOADTEST_CHARGE_STRATEGY",
        value_name = "STRATEGY",
        help = ChargeStrategy::help("Protection against double charges [default: depends on the strategy]")
    )]
    pub charge_strategy: Option<ChargeStrategy>,

    /// What to measure
    #[arg(
        long,
        env = "LOADTEST_MEASURE",
        default_value = "all",
        value_parser = list::<Measurement>,
        value_name = "LIST",
        help = parse::list_help::<Measurement>("What to measure, comma-separated, or `all`")
    )]
    pub measure: std::vec::Vec<Measurement>,

    /// Number of events to spread the sales over (1 to 1000)
    #[arg(
        long,
        env = "LOADTEST_THROUGHPUT_EVENTS",
        default_value_t = 1,
        value_parser = parse::whole(1..=1000),
        value_name = "N"
    )]
    pub events: u32,

    /// Rounds per binary; the table shows medians (1 to 100)
    #[arg(
        long,
        env = "LOADTEST_ROUNDS",
        default_value_t = 5,
        value_parser = parse::whole(1..=100),
        value_name = "N"
    )]
    pub rounds: u32,

    /// Duration of each measurement except burst, such as 4 or 1.5s; at most 10m
    #[arg(
        long = "seconds",
        env = "LOADTEST_SECONDS",
        default_value = "4",
        value_parser = parse::measuring_time
    )]
    pub time: Duration,

    /// Concurrent clients, each buying in a loop (1 to 1000)
    #[arg(
        long,
        env = "LOADTEST_CLIENTS",
        default_value_t = 32,
        value_parser = parse::whole(1..=1000),
        value_name = "N"
    )]
    pub clients: u32,

    /// The shop
    #[command(flatten)]
    pub shop: ShopArgs,
}

/// A measurement of `loadtest throughput`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum Measurement {
    /// Sales per second
    Sales,
    /// "Sold out" responses per second
    SoldOut,
    /// Purchase latency with one client
    Latency,
    /// 1000 buyers for 100 seats
    Burst,
}
