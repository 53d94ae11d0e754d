//! The flags of `loadtest compare`.
//!
//! Comma-separated lists are spelled `std::vec::Vec`, so that clap takes the whole list from one call of the
//! value parser. A plain `Vec` is a repeatable flag.

use std::path::PathBuf;
use std::time::Duration;

use clap::builder::{ArgPredicate, TypedValueParser as _};
use clap::{CommandFactory as _, Parser};
use service_core::fault_syntax::{Effect, FaultSpec};
use service_kit::args::ms;
use ticketing_types::{ChargeStrategy, PaymentKey, Strategy};

use super::command_as_typed::{CommandLine, Typed};
use super::flag_or_default::Given;
use super::parse::{self, strategies};
use super::shop::ShopArgs;
use crate::experiment::Experiment;

/// The text that follows the flags in `--help`.
pub(super) const HELP: &str = "\
Examples:
  Run the six experiments:
    loadtest compare
  Compare every strategy whose server is available:
    loadtest compare --strategies all
  Make the race easier to hit:
    loadtest compare --strategies none --widen-ms 5
  Show that a lock cannot prevent a double charge after a lost response:
    loadtest compare --experiments lost-reply
  Measure how little traffic a race needs:
    loadtest compare --experiments traffic
  Spread 1000 buyers over many events:
    loadtest compare --events 100 --capacity 10
  Run a k6 script, and audit each run:
    loadtest compare --script my.js --strategies none,raft
  Test a running shop:
    loadtest compare --quick --target http://127.0.0.1:8080";

const EXPERIMENTS_HELP: &str = "Experiments to run, comma-separated. `all` is the first six. With \
    --strategies or --no-storm, the default is last-tickets";

const CHARGE_STRATEGY_HELP: &str = "Protection against double charges, which the experiments double-click \
    and delivered-twice compare with `none`. The default is `raft`, but `unique` in the traffic experiment \
    or if nothing else needs the lock cluster. Without this flag and --strategies, both experiments also run \
    `unique`";

const PAYMENT_KEY_HELP: &str =
    "Idempotency keys for the payment gateway [default: stable; fresh for delivered-twice]";

/// Flags of `loadtest compare`.
#[derive(Debug, Clone, Parser)]
#[command(mut_arg("target", |flag| flag.visible_alias("host")))]
pub struct CompareArgs {
    // These two fields come first, because clap forgets the source of a value when it reads the value.
    /// The flags that do not have their defaults
    #[command(flatten)]
    pub given: Given,

    /// The flags of the command line
    #[command(flatten)]
    pub typed: Typed,

    /// Run this k6 script once per strategy, instead of the experiments, and audit the events that it uses.
    /// __ENV has BASE_URL, STRATEGY and PRESENTER_TOKEN
    #[arg(
        long,
        env = "LOADTEST_COMPARE_SCRIPT",
        value_name = "FILE.js",
        conflicts_with_all = [
            "experiments",
            "events",
            "capacity",
            "buyers",
            "seed",
            "retry_for",
            "no_storm",
            "max_p99_ms",
            "quick",
            "rates"
        ]
    )]
    pub script: Option<PathBuf>,

    /// Add a variable to the script's __ENV; repeatable
    #[arg(
        short,
        long,
        env = "LOADTEST_ENV",
        hide_env_values = true,
        value_name = "NAME=VALUE",
        requires = "script"
    )]
    pub env: Vec<String>,

    /// Run one round with fewer strategies (none, raft-unfenced, raft and atomic) and no retry storm.
    /// last-tickets then uses the charge strategy unique, and traffic sends fewer buyers
    #[arg(long, env = "LOADTEST_QUICK", value_parser = clap::builder::FalseyValueParser::new())]
    pub quick: bool,

    /// Also print the settings, and each strategy's counts and latencies. Implied by --strategies, and when
    /// the output is not a terminal
    #[arg(
        long,
        env = "LOADTEST_DETAILS",
        default_value_if("strategies", ArgPredicate::IsPresent, "true"),
        value_parser = clap::builder::FalseyValueParser::new()
    )]
    pub details: bool,

    /// The experiments to run
    #[arg(
        long,
        env = "LOADTEST_EXPERIMENTS",
        default_value = "all",
        default_value_if("strategies", ArgPredicate::IsPresent, "last-tickets"),
        default_value_if("no_storm", "true", "last-tickets"),
        value_parser = parse::experiments,
        help = parse::list_help::<Experiment>(EXPERIMENTS_HELP)
    )]
    pub experiments: std::vec::Vec<Experiment>,

    /// The strategies of `last-tickets` or of the script, in report order
    #[arg(
        long,
        env = "LOADTEST_STRATEGIES",
        default_value = "none,process,raft-unfenced,raft,atomic,optimistic",
        default_value_if("quick", "true", "none,raft-unfenced,raft,atomic"),
        value_parser = strategies,
        value_name = "LIST",
        help = Strategy::help("Strategies for last-tickets or --script, comma-separated, or `all`")
    )]
    pub strategies: std::vec::Vec<Strategy>,

    /// Arrival rates for traffic, in buyers per second, comma-separated (up to 10 rates, each 1 to 1000)
    #[arg(
        long,
        env = "LOADTEST_RATES",
        value_name = "LIST",
        default_value = "1,3,10,30,100,1000",
        value_parser = parse::rates
    )]
    pub rates: std::vec::Vec<u32>,

    /// Number of events in last-tickets (1 to 1000)
    #[arg(
        long,
        env = "LOADTEST_EVENTS",
        default_value_t = 1,
        value_parser = parse::whole(1..=1000),
        value_name = "N"
    )]
    pub events: u32,

    /// Seats per event in last-tickets (1 to 1000000). For traffic, the venue size in its estimate, by
    /// default 2000
    #[arg(
        long,
        env = "LOADTEST_CAPACITY",
        default_value_t = 100,
        value_parser = parse::whole(1..=1_000_000),
        value_name = "N",
        visible_alias = "seats"
    )]
    pub capacity: u32,

    /// Simultaneous buyers per round (1 to 5000). The double-charge experiments use at most 50, and
    /// leader-fails always sends 120
    #[arg(
        long,
        env = "LOADTEST_BUYERS",
        default_value_t = 1000,
        value_parser = parse::whole(1..=5000),
        value_name = "N"
    )]
    pub buyers: u32,

    /// Rounds per strategy (1 to 100). paused-holder, leader-fails and each traffic rate run once; --quick
    /// and --script default to 1
    #[arg(
        long,
        env = "LOADTEST_ROUNDS",
        default_value_t = 5,
        default_value_if("script", ArgPredicate::IsPresent, "1"),
        default_value_if("quick", "true", "1"),
        value_parser = parse::whole(1..=100),
        value_name = "N"
    )]
    pub rounds: u32,

    /// Random seed. Round n uses seed + n, so all strategies get the same buyers
    #[arg(long, env = "LOADTEST_SEED", default_value_t = 1, value_name = "N")]
    pub seed: u64,

    /// Folder for report.html and report.json, or script.json; created if missing
    #[arg(long, env = "LOADTEST_OUT", default_value = "loadtest-report", value_name = "DIR")]
    pub out: PathBuf,

    /// The shop
    #[command(flatten)]
    pub shop: ShopArgs,

    /// The protection against double charges
    #[arg(
        long,
        env = "LOADTEST_CHARGE_STRATEGY",
        value_name = "STRATEGY",
        help = ChargeStrategy::help(CHARGE_STRATEGY_HELP)
    )]
    pub charge_strategy: Option<ChargeStrategy>,

    /// How long a buyer retries after a 503 or a lost response, in milliseconds. Retries reuse the
    /// idempotency key and honour Retry-After, with a last attempt at the deadline. 0 disables them
    #[arg(
        long = "retry-ms",
        env = "LOADTEST_RETRY_MS",
        value_name = "TIME",
        default_value = "60000",
        value_parser = ms(0..=600_000)
    )]
    pub retry_for: Duration,

    /// How the payment gateway's idempotency keys are generated
    #[arg(long, env = "LOADTEST_PAYMENT_KEY", value_name = "KIND", help = PaymentKey::help(PAYMENT_KEY_HELP))]
    pub payment_key: Option<PaymentKey>,

    /// Widen the race window: a delay between inventory's read and write, in milliseconds
    #[arg(
        long,
        env = "LOADTEST_WIDEN_MS",
        default_value_t = 0,
        value_parser = ms(0..=10_000).map(|time| time.as_millis() as u64),
        value_name = "TIME"
    )]
    pub widen_ms: u64,

    /// Skip the retry storm, a duplicate-request test after each round of last-tickets
    #[arg(long, env = "LOADTEST_NO_STORM", value_parser = clap::builder::FalseyValueParser::new())]
    pub no_storm: bool,

    /// Exit with 4 if a strategy's p99 latency (the median over its rounds) exceeds this many milliseconds.
    /// Ignores paused-holder and leader-fails
    #[arg(long, env = "LOADTEST_MAX_P99_MS", value_parser = parse::milliseconds, value_name = "TIME")]
    pub max_p99_ms: Option<f64>,

    /// For CI: exit with 2 if an experiment or a safe strategy is untested
    // Not `LOADTEST_STRICT`, which people set for `sale`.
    #[arg(long, env = "LOADTEST_COMPARE_STRICT", value_parser = clap::builder::FalseyValueParser::new())]
    pub strict: bool,
}

impl CompareArgs {
    /// Returns this command as the user typed it.
    pub(crate) fn command_line(&self) -> CommandLine {
        self.typed.command_line("compare", &Self::command())
    }

    /// Returns the delay fault that implements `--widen-ms`.
    pub(crate) fn widening_fault(&self) -> Option<FaultSpec> {
        if self.widen_ms == 0 {
            return None;
        }
        let effect = Effect::Delay(Duration::from_millis(self.widen_ms));
        Some(FaultSpec { point: "inventory.critical-section".to_owned(), effect, percent: 100 })
    }

    /// Returns the charge strategy for experiments that do not vary it. The default uses the lock cluster
    /// only if the run needs the cluster anyway.
    pub(crate) fn charge_strategy(&self) -> ChargeStrategy {
        if let Some(explicit) = self.charge_strategy {
            return explicit;
        }

        let has_other_experiments = self.experiments != [Experiment::LastTickets];
        let implies_raft = |strategy: &Strategy| strategy.default_charge_strategy() == ChargeStrategy::Raft;
        let needs_cluster = has_other_experiments || self.strategies.iter().any(implies_raft);
        if needs_cluster { ChargeStrategy::Raft } else { ChargeStrategy::Unique }
    }
}
