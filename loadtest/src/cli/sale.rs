//! The flags of `loadtest sale`.

use std::path::PathBuf;

use clap::Parser;
use goose::config::GooseConfiguration;
use ticketing_types::{ChargeStrategy, Strategy};

use super::{Given, ShopArgs, Typed, parse};

pub(super) const HELP: &str = "\
Examples:
  loadtest sale --events 1 --capacity 500 --report-file sale.html
  loadtest sale --events 1 --capacity 500 --strategy none
  loadtest sale --events 1 --capacity 500 --double-clicks 20 --charge-strategy none
  loadtest sale --script loadtest/scripts/steady.toml
  loadtest sale --users 200 --increase-rate 20 --run-time 1m

A sale is a closed-loop test: each user waits for its response before it buys again. So a stalled shop gets few requests, \
and the percentiles understate the stall (coordinated omission). Limit it with --threshold 'ticket_max<2s'. For a fixed \
arrival rate (open loop), use `loadtest run loadtest/scripts/arrival-rate.js` or `loadtest compare --experiments traffic`.

The flags from \"Load test\" on belong to goose: https://book.goose.rs explains them. Thresholds of --threshold and of the \
script both apply. The controllers are closed, unless you ask for one with --telnet-port, --telnet-host, --websocket or \
--no-autostart.

These flags of goose work, too: --dashboard-host, --dashboard-auth-token, --dashboard-control, --dashboard-no-auth, \
--dashboard-max-clients, --no-percentiles-over-time. These have no effect here: --no-gzip, --sticky-follow, \
--accept-invalid-certs, --no-threshold-abort, --threshold-abort-delay, --no-granular-report.";

/// Flags of `loadtest sale`, and the options of goose.
#[derive(Debug, Clone, Parser)]
#[command(mut_arg("test_plan", |flag| flag.value_parser(parse::test_plan)))]
pub struct SaleArgs {
    // These two fields come first, because clap forgets the source of a value when it reads the value.
    /// The flags that replace the values of the script
    #[command(flatten)]
    pub given: Given,

    /// The flags of the command line
    #[command(flatten)]
    pub typed: Typed,

    /// TOML file with stages of virtual users and with thresholds
    #[arg(long, env = "LOADTEST_SCRIPT", value_name = "FILE")]
    pub script: Option<PathBuf>,

    /// How the shop protects its seats
    #[arg(long, env = "LOADTEST_STRATEGY", default_value = "raft")]
    pub strategy: Strategy,

    /// How the shop protects the money: none, process, raft, raft-unfenced or unique [default: that of the
    /// script, or of the strategy]
    #[arg(long, env = "LOADTEST_CHARGE_STRATEGY")]
    pub charge_strategy: Option<ChargeStrategy>,

    /// Events that the buyers are spread over (1 to 1000); replaces those of the script
    #[arg(
        long,
        env = "LOADTEST_EVENTS",
        default_value_t = 20,
        value_parser = clap::value_parser!(u32).range(1..=1000)
    )]
    pub events: u32,

    /// Seats of each event (1 to 1000000); replaces those of the script
    #[arg(
        long,
        env = "LOADTEST_CAPACITY",
        default_value_t = 100,
        value_parser = clap::value_parser!(u32).range(1..=1_000_000)
    )]
    pub capacity: u32,

    /// The share of the buyers who click twice, in percent: they send their purchase twice at the same
    /// moment, and must be charged once [default: that of the script, or 0]
    #[arg(long, env = "LOADTEST_DOUBLE_CLICKS", value_name = "PERCENT", value_parser = parse::percent)]
    pub double_clicks: Option<u32>,

    /// Also print the settings, all counts, and the tables of goose. A pipe or a file always gets them
    #[arg(long, env = "LOADTEST_DETAILS", value_parser = clap::builder::FalseyValueParser::new())]
    pub details: bool,

    /// The shop
    #[command(flatten)]
    pub shop: ShopArgs,

    /// The options of goose
    #[command(flatten)]
    pub goose: GooseConfiguration,
}
