//! The flags of `loadtest`.

mod command_as_typed;
mod flag_or_default;
pub(crate) mod parse;
mod race;
mod unused_flags;

use std::path::PathBuf;
use std::time::Duration;

use clap::builder::{ArgPredicate, TypedValueParser as _};
use clap::{Parser, Subcommand, ValueEnum};
use goose::config::GooseConfiguration;
use goose_k6::RunArgs;
use service_kit::PresenterArgs;
use service_kit::args::ms;
use ticketing_types::{ChargeStrategy, Effect, FaultSpec, PaymentKey, Strategy};

pub use self::command_as_typed::Typed;
pub(crate) use self::command_as_typed::{CommandLine, quoted};
pub use self::flag_or_default::Given;
use self::parse::{list, strategies};
pub(crate) use self::race::CURL;
pub use self::race::RaceArgs;
use crate::experiment::Experiment;

const EXIT_HELP: &str = "\
Exit status (`loadtest run` has those of k6):
  0  no promise was broken. Damage is expected where a protection is missing,
     as with `none`, or with `raft-unfenced` and a paused holder
  1  a promise was broken
  2  unknown: records or answers are missing, or the buyers did not compete
  3  wrong usage, a problem of the environment, or the run was cut short
  4  a threshold was missed
`loadtest throughput` only measures, and checks no promise.";

/// Sends concurrent buyers to a shop, and counts oversold seats and double charges.
#[derive(Debug, Parser)]
#[command(name = "loadtest", version, after_help = EXIT_HELP)]
pub struct Args {
    /// The measurement
    #[command(subcommand)]
    pub command: Command,
}

/// The measurements.
#[derive(Debug, Subcommand)]
pub enum Command {
    /// Run six experiments with goose, without and with the locks
    ///
    /// With --script, it runs a k6 script with each strategy instead.
    #[command(after_help = COMPARE_HELP)]
    Compare(CompareArgs),
    /// Find out whether your own shop oversells
    ///
    /// It also finds out whether a repeated purchase gets a second ticket.
    #[command(after_help = race::HELP)]
    Race(RaceArgs),
    /// Run a k6 script on goose, against any HTTP server
    #[command(after_help = RUN_HELP)]
    Run(RunArgs),
    /// Run a goose load test: buyers arrive steadily, for many events
    #[command(after_help = SALE_HELP)]
    Sale(Box<SaleArgs>),
    /// Measure sales per second, response times and memory
    #[command(after_help = THROUGHPUT_HELP)]
    Throughput(ThroughputArgs),
    /// Print the script that completes commands and flags in a shell
    Completions {
        /// The shell
        shell: clap_complete::Shell,
    },
}

const RUN_HELP: &str = "\
Examples:
  loadtest run loadtest/scripts/last-ticket.js -e STRATEGY=none
  loadtest run script.js --vus 50 --duration 30s
  loadtest run script.js --stage 10s:100 --stage 5s:0 --report-file report.html
  loadtest run script.js --out json=results.json --out csv=results.csv.gz

Exit status, as in k6:
  0         passed, even with a failed check or an exception in an iteration
  99        a threshold was missed
  100, 101  setup or teardown timed out
  104       a wrong option
  105       interrupted; teardown still runs, unless you interrupt again
  107       an error in the script, an unsupported feature, or an exceeded limit
  108, 110  test.abort(), test.fail()
  255       anything else

docs/reference/k6.md lists what is supported.";

/// The shop that is measured.
#[derive(Debug, Clone, clap::Args)]
pub struct ShopArgs {
    /// URL of the front door of a running shop [default: starts the program `last-ticket` beside this one]
    #[arg(long, env = "LOADTEST_TARGET", hide_env_values = true, value_name = "URL")]
    pub target: Option<String>,

    /// The presenter's token of that front door
    #[command(flatten)]
    pub presenter: PresenterArgs,

    /// PostgreSQL server for a shop that is started: postgres://USER@HOST:PORT. The databases remain
    /// afterwards [default: SQLite in a temporary folder]
    #[arg(long, env = "LOADTEST_DATABASE_URL", hide_env_values = true)]
    pub database_url: Option<String>,

    /// Redis server for a shop that is started
    #[arg(long, env = "LOADTEST_REDIS_URL", hide_env_values = true, value_name = "URL")]
    pub redis_url: Option<String>,

    /// etcd servers for a shop that is started, comma-separated
    #[arg(long, env = "LOADTEST_ETCD_URLS", hide_env_values = true, value_name = "URLS")]
    pub etcd_urls: Option<String>,

    /// Consul server for a shop that is started
    #[arg(long, env = "LOADTEST_CONSUL_URL", hide_env_values = true, value_name = "URL")]
    pub consul_url: Option<String>,

    /// How long an inventory instance of a shop that is started may pass a lock from one request to the next,
    /// in milliseconds. 0: each request gets its own grant [default: that of `last-ticket`]
    #[arg(
        long = "lock-pass-on-ms",
        env = "LOADTEST_LOCK_PASS_ON_MS",
        value_name = "TIME",
        value_parser = ms(0..=1_000)
    )]
    pub lock_pass_on: Option<Duration>,
}

const THROUGHPUT_HELP: &str = "\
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

const COMPARE_HELP: &str = "\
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

const SALE_HELP: &str = "\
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

#[cfg(test)]
mod tests {
    use clap::CommandFactory as _;

    use super::*;

    #[test]
    fn every_flag_has_an_environment_variable() {
        // The options of goose have none.
        let sale = clap::Command::new("sale");
        testkit::check_flags(Args::command().mut_subcommand("sale", |_| sale));
    }

    #[test]
    fn the_default_compares_six_strategies() {
        let Command::Compare(args) = testkit::parse_flags::<Args>(["loadtest", "compare"]).command else {
            panic!("compare");
        };
        assert_eq!((args.capacity, args.buyers, args.rounds), (100, 1000, 5));
        let names: Vec<_> = args.strategies.iter().map(|s| s.name()).collect();
        assert_eq!(names, ["none", "process", "raft-unfenced", "raft", "atomic", "optimistic"]);
        assert_eq!(args.widen_ms, 0);
        let all = testkit::parse_flags::<Args>(["loadtest", "compare", "--strategies", "all"]).command;
        assert!(matches!(all, Command::Compare(args) if args.strategies == Strategy::ALL));
    }

    #[test]
    fn a_quick_comparison_has_all_experiments_at_their_full_size() {
        let args = testkit::parse_flags::<CompareArgs>(["compare", "--quick"]);
        assert_eq!((args.experiments.len(), args.strategies.len()), (6, 3));
        assert_eq!((args.capacity, args.buyers, args.rounds), (100, 1000, 1));
        assert_eq!(testkit::parse_flags::<CompareArgs>(["compare", "--quick", "--rounds=3"]).rounds, 3);
    }

    #[test]
    fn traffic_runs_only_if_it_is_named() {
        let has_traffic = ["--seed=1", "--quick", "--experiments=all", "--experiments=All, traffic"]
            .map(|flag| testkit::parse_flags::<CompareArgs>(["compare", flag]).experiments)
            .map(|experiments| (experiments.len(), experiments.contains(&Experiment::Traffic)));
        assert_eq!(has_traffic, [(6, false), (6, false), (6, false), (7, true)]);
        assert_eq!(testkit::parse_flags::<CompareArgs>(["compare", "--rates=30, 2,30"]).rates, [2, 30]);
        assert!(testkit::try_parse_flags::<CompareArgs>(["compare", "--rates=0.5"]).is_err());
    }

    #[test]
    fn a_comparison_of_chosen_strategies_has_its_details() {
        let flags = ["--seed=1", "--quick", "--details", "--strategies=raft"];
        assert_eq!(
            flags.map(|flag| testkit::parse_flags::<CompareArgs>(["compare", flag]).details),
            [false, false, true, true]
        );
    }

    #[test]
    fn a_sale_takes_the_options_of_goose() {
        let args = ["loadtest", "sale", "-u", "20", "--run-time", "1m", "--report-file", "sale.html"];
        let Command::Sale(args) = testkit::parse_flags::<Args>(args).command else { panic!("sale") };
        assert_eq!((args.goose.users, args.goose.report_file), (Some(20), vec!["sale.html".to_owned()]));
    }

    #[test]
    fn lists_and_durations_are_read_as_people_type_them() {
        let args = testkit::parse_flags::<CompareArgs>([
            "compare",
            "--strategies=None, raft",
            "--widen-ms=1.5s",
            "--max-p99-ms=1m30s",
        ]);
        assert_eq!(args.strategies, [Strategy::None, Strategy::Raft]);
        assert_eq!((args.widen_ms, args.max_p99_ms), (1500, Some(90_000.0)));
        assert_eq!(
            testkit::parse_flags::<ThroughputArgs>(["throughput", "--seconds=500ms"]).time.as_millis(),
            500
        );
        assert!(testkit::try_parse_flags::<CompareArgs>(["compare", "--max-p99-ms=nan"]).is_err());
    }

    #[test]
    fn invalid_values_are_refused() {
        for bad in
            [["--buyers", "0"], ["--rounds", "0"], ["--capacity", "1000001"], ["--strategies", "mutex"]]
        {
            assert!(
                testkit::try_parse_flags::<Args>(["loadtest", "compare"].into_iter().chain(bad)).is_err(),
                "{bad:?}"
            );
        }
    }
}
