//! The flags of `loadtest sale`.

use std::path::PathBuf;

use clap::{CommandFactory as _, Parser};
use goose::config::GooseConfiguration;
use ticketing_types::{ChargeStrategy, Strategy};

use super::Carts;
use super::command_as_typed::{CommandLine, Typed};
use super::flag_or_default::Given;
use super::parse;
use super::shop::ShopArgs;

/// The text that follows the flags in `--help`.
pub(super) const HELP: &str = "\
Examples:
  loadtest sale --quick --report-file sale.html
  loadtest sale --quick --strategy none
  loadtest sale --quick --charge-strategy none
  loadtest sale --script loadtest/scripts/steady.toml --strict
  loadtest sale --users 200 --increase-rate 20 --run-time 1m
  loadtest sale --strategies atomic,raft --rate 100 --events 1 --capacity 500

Without --rate, users wait for responses (closed loop), so percentiles \
understate a stall (coordinated omission). Add --threshold 'ticket_max<2s'.

The flags from \"Load test\" onwards are goose's: see https://book.goose.rs. Controllers listen only with \
--telnet-port, --telnet-host, --websocket or --no-autostart. Also supported: --dashboard-host, \
--dashboard-auth-token, --dashboard-control, --dashboard-no-auth, --dashboard-max-clients, \
--no-percentiles-over-time. Ignored: --no-gzip, --sticky-follow, --accept-invalid-certs, \
--no-threshold-abort, --threshold-abort-delay, --no-granular-report.";

/// Flags of `loadtest sale`, and the options of goose.
#[derive(Debug, Clone, Parser)]
#[command(mut_arg("test_plan", |flag| flag.value_parser(parse::test_plan)))]
#[command(mut_arg("users", |flag| flag.visible_alias("vus")))]
#[command(mut_arg("run_time", |flag| flag.visible_alias("duration")))]
pub struct SaleArgs {
    // These two fields come first, because clap forgets the source of a value when it reads the value.
    /// The flags that replace the values of the script
    #[command(flatten)]
    pub given: Given,

    /// The flags of the command line
    #[command(flatten)]
    pub typed: Typed,

    /// A 15-second sale that sells out, with double clicks. Changes the defaults to --users 20 --run-time 10s
    /// --capacity 4 --double-clicks 20
    // Not `LOADTEST_QUICK`, which people set for `compare`.
    #[arg(long, env = "LOADTEST_SALE_QUICK", value_parser = clap::builder::FalseyValueParser::new())]
    pub quick: bool,

    /// TOML file with load stages and thresholds. The flags above override it
    #[arg(long, env = "LOADTEST_SCRIPT", value_name = "FILE")]
    pub script: Option<PathBuf>,

    /// The protection against overselling
    #[arg(
        long,
        env = "LOADTEST_STRATEGY",
        default_value = "raft",
        help = Strategy::help("Protection against overselling")
    )]
    pub strategy: Strategy,

    /// Run the same sale with each of these strategies, and compare their damage and latency.
    /// Comma-separated, or `all`. The charge strategy is then `unique` by default
    // These variables have a prefix, because `compare` has the plain names.
    #[arg(long, env = "LOADTEST_SALE_STRATEGIES", value_parser = parse::strategies, value_name = "LIST")]
    pub strategies: Option<std::vec::Vec<Strategy>>,

    /// Rounds for each of --strategies (1 to 100) [default: 3]
    #[arg(long, env = "LOADTEST_SALE_ROUNDS", value_name = "N")]
    #[arg(value_parser = parse::whole(1..=100))]
    pub rounds: Option<u32>,

    /// Buyers per second, who arrive at random however slow the shop is (1 to 10000). Without --run-time, the
    /// sale ends a second after they want more seats than there are
    #[arg(long, env = "LOADTEST_SALE_RATE", value_name = "N")]
    #[arg(value_parser = parse::rate)]
    pub rate: Option<u32>,

    /// Seats per purchase: a number, or a range such as 1-4 [default: 1]
    #[arg(long, env = "LOADTEST_SALE_QUANTITY", value_name = "SEATS")]
    pub quantity: Option<Carts>,

    /// The protection against double charges
    #[arg(
        long,
        env = "LOADTEST_CHARGE_STRATEGY",
        value_name = "STRATEGY",
        help = ChargeStrategy::help("Protection against double charges [default: depends on --strategy]")
    )]
    pub charge_strategy: Option<ChargeStrategy>,

    /// Number of events (1 to 1000)
    #[arg(
        long,
        env = "LOADTEST_EVENTS",
        default_value_t = 20,
        value_parser = parse::whole(1..=1000),
        value_name = "N"
    )]
    pub events: u32,

    /// Seats per event (1 to 1000000)
    #[arg(
        long,
        env = "LOADTEST_CAPACITY",
        default_value_t = 40,
        value_parser = parse::whole(1..=1_000_000),
        value_name = "N",
        visible_alias = "seats"
    )]
    pub capacity: u32,

    /// Percentage of buyers who send their purchase twice simultaneously [default: 0]
    #[arg(long, env = "LOADTEST_DOUBLE_CLICKS", value_name = "PERCENT", value_parser = parse::percent)]
    pub double_clicks: Option<u32>,

    /// Also print the settings, all counts and goose's tables. Implied when the output is not a terminal
    #[arg(long, env = "LOADTEST_DETAILS", value_parser = clap::builder::FalseyValueParser::new())]
    pub details: bool,

    /// For CI: exit with 2 if the result is untested, even if a threshold was met. To test charges too, add
    /// --double-clicks and --threshold 'double_charged==0'
    #[arg(long, env = "LOADTEST_STRICT", value_parser = clap::builder::FalseyValueParser::new())]
    pub strict: bool,

    /// The shop
    #[command(flatten)]
    pub shop: ShopArgs,

    /// The options of goose
    #[command(flatten)]
    pub goose: GooseConfiguration,
}

impl SaleArgs {
    /// Returns this command as the user typed it.
    pub(crate) fn command_line(&self) -> CommandLine {
        self.typed.command_line("sale", &Self::command())
    }

    /// Returns this command with flags in place of environment variables, for use in another shell.
    pub(crate) fn command_line_with_variables(&self) -> CommandLine {
        let definition = Self::command();
        self.typed.with_variables(&definition).command_line("sale", &definition)
    }

    /// Returns the flag `--long` as the user spelled it, which may be an alias or its short form. clap does
    /// not record that, so this searches the process's arguments.
    pub(crate) fn flag_as_typed(long: &str) -> String {
        let command = Self::command();
        let mut other_spellings = Vec::new();
        if let Some(flag) = command.get_arguments().find(|flag| flag.get_long() == Some(long)) {
            other_spellings
                .extend(flag.get_all_aliases().into_iter().flatten().map(|alias| format!("--{alias}")));
            other_spellings.extend(flag.get_short().map(|short| format!("-{short}")));
        }

        let is_typed =
            |spelling: &String| std::env::args_os().any(|word| word.to_string_lossy().starts_with(spelling));
        other_spellings.into_iter().find(is_typed).unwrap_or_else(|| format!("--{long}"))
    }
}
