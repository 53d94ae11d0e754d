//! The flags of `loadtest compare`.

use std::path::PathBuf;
use std::time::Duration;

use clap::Parser;
use clap::builder::{ArgPredicate, TypedValueParser as _};
use service_kit::args::ms;
use ticketing_types::{ChargeStrategy, Effect, FaultSpec, PaymentKey, Strategy};

use super::parse::{self, strategies};
use super::{Given, ShopArgs, Typed};
use crate::experiment::Experiment;

pub(super) const HELP: &str = "\
Examples:
  All experiments, with five rounds of each race:
    loadtest compare
  Every strategy whose server or database is there:
    loadtest compare --strategies all
  Make the race easier to hit:
    loadtest compare --strategies none --widen-ms 5
  A lock does not prevent a second charge after a lost reply:
    loadtest compare --experiments lost-reply
  How little traffic a race needs:
    loadtest compare --experiments traffic
  1000 buyers who are spread over many events:
    loadtest compare --events 100 --capacity 10
  A k6 script, with an audit after each run:
    loadtest compare --script my.js --strategies none,raft
  A running shop:
    loadtest compare --quick --target http://127.0.0.1:8080";

/// Flags of `loadtest compare`.
#[derive(Debug, Clone, Parser)]
pub struct CompareArgs {
    // These two fields come first, because clap forgets the source of a value when it reads the value.
    /// The flags that do not have their defaults
    #[command(flatten)]
    pub given: Given,

    /// The flags of the command line
    #[command(flatten)]
    pub typed: Typed,

    /// Run this k6 script instead of the experiments, by default in one round. It gets BASE_URL, STRATEGY and
    /// PRESENTER_TOKEN in __ENV, and the events that it creates or buys from are audited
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

    /// Add a variable to __ENV of the script; repeatable
    #[arg(
        short,
        long,
        env = "LOADTEST_ENV",
        hide_env_values = true,
        value_name = "NAME=VALUE",
        requires = "script"
    )]
    pub env: Vec<String>,

    /// Run only what the last table needs: one round; the last tickets with the strategies none,
    /// raft-unfenced and raft, with the charge strategy unique, and without the retry storm. traffic has
    /// fewer buyers
    #[arg(long, env = "LOADTEST_QUICK", value_parser = clap::builder::FalseyValueParser::new())]
    pub quick: bool,

    /// Also print the settings, and the counts and the speeds of each side. This is the default with
    /// --strategies, and a pipe or a file always gets them
    #[arg(
        long,
        env = "LOADTEST_DETAILS",
        default_value_if("strategies", ArgPredicate::IsPresent, "true"),
        value_parser = clap::builder::FalseyValueParser::new()
    )]
    pub details: bool,

    /// Experiments, comma-separated: last-tickets, double-click, delivered-twice, lost-reply, paused-holder,
    /// leader-fails, or `all` for these six; and traffic, which runs only if it is named. With --strategies
    /// or --no-storm, the default is last-tickets
    #[arg(
        long,
        env = "LOADTEST_EXPERIMENTS",
        default_value = "all",
        default_value_if("strategies", ArgPredicate::IsPresent, "last-tickets"),
        default_value_if("no_storm", "true", "last-tickets"),
        value_parser = parse::experiments
    )]
    pub experiments: std::vec::Vec<Experiment>,

    /// Strategies for the last tickets, comma-separated, in the order of the report; or `all`
    #[arg(
        long,
        env = "LOADTEST_STRATEGIES",
        default_value = "none,process,raft-unfenced,raft,atomic,optimistic",
        default_value_if("quick", "true", "none,raft-unfenced,raft"),
        value_parser = strategies
    )]
    pub strategies: std::vec::Vec<Strategy>, // the long path makes clap pass on the parser's own Vec

    /// Buyers per second for one event in the experiment traffic, comma-separated (at most 10 rates, each 1
    /// to 1000)
    #[arg(
        long,
        env = "LOADTEST_RATES",
        value_name = "LIST",
        default_value = "1,3,10,30,100,1000",
        value_parser = parse::rates
    )]
    pub rates: std::vec::Vec<u32>,

    /// Events that the buyers of a round are spread over (1 to 1000)
    #[arg(
        long,
        env = "LOADTEST_EVENTS",
        default_value_t = 1,
        value_parser = clap::value_parser!(u32).range(1..=1000)
    )]
    pub events: u32,

    /// Seats of each event of the last tickets (1 to 1000000). For traffic: the seats of the hall that it
    /// makes its estimate for, by default 2000
    #[arg(
        long,
        env = "LOADTEST_CAPACITY",
        default_value_t = 100,
        value_parser = clap::value_parser!(u32).range(1..=1_000_000)
    )]
    pub capacity: u32,

    /// Buyers of each burst; the experiments about money use at most 50, and leader-fails always 120 (1
    /// to 5000)
    #[arg(
        long,
        env = "LOADTEST_BUYERS",
        default_value_t = 1000,
        value_parser = clap::value_parser!(u32).range(1..=5000)
    )]
    pub buyers: u32,

    /// Rounds of each side; the report has each and the medians. paused-holder and leader-fails have one, and
    /// traffic one for each rate (1 to 100)
    #[arg(
        long,
        env = "LOADTEST_ROUNDS",
        default_value_t = 5,
        default_value_if("script", ArgPredicate::IsPresent, "1"),
        default_value_if("quick", "true", "1"),
        value_parser = clap::value_parser!(u32).range(1..=100)
    )]
    pub rounds: u32,

    /// First seed. Round n uses seed + n, so all strategies have the same buyers
    #[arg(long, env = "LOADTEST_SEED", default_value_t = 1)]
    pub seed: u64,

    /// Folder for report.html and report.json, or for script.json (created if it does not exist)
    #[arg(long, env = "LOADTEST_OUT", default_value = "loadtest-report")]
    pub out: PathBuf,

    /// The shop
    #[command(flatten)]
    pub shop: ShopArgs,

    /// How the money is protected: none, process, raft, raft-unfenced or unique. double-click and
    /// delivered-twice compare it with none, and raft also with raft-unfenced [default: raft; unique for
    /// traffic, or if nothing else in the run needs the lock cluster]
    #[arg(long, env = "LOADTEST_CHARGE_STRATEGY")]
    pub charge_strategy: Option<ChargeStrategy>,

    /// How long a buyer retries with the same key after a 503 or a lost answer, in milliseconds. The
    /// buyer honours Retry-After, and makes a last attempt at the end of this time. 0: no retries
    #[arg(
        long = "retry-ms",
        env = "LOADTEST_RETRY_MS",
        value_name = "TIME",
        default_value = "60000",
        value_parser = ms(0..=600_000)
    )]
    pub retry_for: Duration,

    /// How payment keys are made: stable or fresh [default: stable; fresh for delivered-twice]
    #[arg(long, env = "LOADTEST_PAYMENT_KEY")]
    pub payment_key: Option<PaymentKey>,

    /// Delay between inventory's read and its write, in milliseconds. It makes the race easier to hit
    #[arg(
        long,
        env = "LOADTEST_WIDEN_MS",
        default_value_t = 0,
        value_parser = ms(0..=10_000).map(|time| time.as_millis() as u64)
    )]
    pub widen_ms: u64,

    /// Skip the retry storm after each round of the last tickets
    #[arg(long, env = "LOADTEST_NO_STORM", value_parser = clap::builder::FalseyValueParser::new())]
    pub no_storm: bool,

    /// Exit with 4 when a strategy's median p99 latency is above this many milliseconds. paused-holder and
    /// leader-fails pause on purpose, and do not count
    #[arg(long, env = "LOADTEST_MAX_P99_MS", value_parser = parse::milliseconds)]
    pub max_p99_ms: Option<f64>,
}

impl CompareArgs {
    /// Returns the fault of `--widen-ms`.
    pub(crate) fn widening(&self) -> Option<FaultSpec> {
        let effect = Effect::Delay(Duration::from_millis(self.widen_ms));
        if self.widen_ms == 0 {
            return None;
        }
        Some(FaultSpec { point: "inventory.critical-section".to_owned(), effect, percent: 100 })
    }

    /// Returns the charge strategy of all sides that do not compare it.
    pub(crate) fn charge_strategy(&self) -> ChargeStrategy {
        let needs_cluster = self.experiments != [Experiment::LastTickets]
            || self
                .strategies
                .iter()
                .any(|strategy| strategy.default_charge_strategy() == ChargeStrategy::Raft);
        self.charge_strategy.unwrap_or(if needs_cluster {
            ChargeStrategy::Raft
        } else {
            ChargeStrategy::Unique
        })
    }
}
