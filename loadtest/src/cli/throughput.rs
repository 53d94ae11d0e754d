//! The flags of `loadtest throughput`.

use std::path::PathBuf;
use std::time::Duration;

use clap::{Parser, ValueEnum};
use ticketing_types::{ChargeStrategy, Strategy};

use super::parse::{self, list, strategies};
use super::shop::ShopArgs;

pub(super) const HELP: &str = "\
Examples:
  The `last-ticket` program beside this one, on SQLite:
    loadtest throughput
  That program and another version of it, in alternating rounds:
    loadtest throughput --against old/last-ticket
  A running shop:
    loadtest throughput --target http://127.0.0.1:8080";

/// Flags of `loadtest throughput`.
#[derive(Debug, Clone, Parser)]
pub struct ThroughputArgs {
    /// Another `last-ticket` program to compare with
    #[arg(long, env = "LOADTEST_AGAINST", value_name = "PATH")]
    pub against: Option<PathBuf>,

    /// Strategies to measure, comma-separated
    #[arg(
        long,
        env = "LOADTEST_THROUGHPUT_STRATEGIES",
        default_value = "atomic,raft",
        value_parser = strategies
    )]
    pub strategies: std::vec::Vec<Strategy>,

    /// How the money is protected: none, process, raft, raft-unfenced or unique [default: that of each
    /// strategy]
    #[arg(long, env = "LOADTEST_CHARGE_STRATEGY")]
    pub charge_strategy: Option<ChargeStrategy>,

    /// What to measure, comma-separated: sales, sold-out, latency, burst (1000 buyers for 100 seats); or
    /// `all`
    #[arg(long, env = "LOADTEST_MEASURE", default_value = "all", value_parser = list::<Measurement>)]
    pub measure: std::vec::Vec<Measurement>,

    /// Events that the sales are spread over (1 to 1000)
    #[arg(
        long,
        env = "LOADTEST_THROUGHPUT_EVENTS",
        default_value_t = 1,
        value_parser = clap::value_parser!(u32).range(1..=1000)
    )]
    pub events: u32,

    /// Rounds of each program; the table has the medians (1 to 100)
    #[arg(
        long,
        env = "LOADTEST_ROUNDS",
        default_value_t = 5,
        value_parser = clap::value_parser!(u32).range(1..=100)
    )]
    pub rounds: u32,

    /// Duration of each measurement: 4 or 1.5s, at most 10m. A round has three for each strategy and program
    #[arg(
        long = "seconds",
        env = "LOADTEST_SECONDS",
        default_value = "4",
        value_parser = parse::measuring_time
    )]
    pub time: Duration,

    /// For callers of the library: the same in whole seconds. It replaces `time` unless it is 0.
    #[arg(skip)]
    pub seconds: u32,

    /// Clients that buy at the same time, each one ticket after the other (1 to 1000)
    #[arg(
        long,
        env = "LOADTEST_CLIENTS",
        default_value_t = 32,
        value_parser = clap::value_parser!(u32).range(1..=1000)
    )]
    pub clients: u32,

    /// The shop
    #[command(flatten)]
    pub shop: ShopArgs,
}

/// A measurement of `loadtest throughput`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum Measurement {
    /// Sales per second, and grants per sale
    Sales,
    /// "Sold out" answers per second
    SoldOut,
    /// The time of a purchase if there is only one client
    Latency,
    /// The time until all buyers of a burst are served
    Burst,
}
