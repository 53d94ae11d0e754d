//! The command line of `loadtest`. Each subcommand's flags have their own module, except those of `run`,
//! which `goose-k6` defines.

mod carts;
mod command_as_typed;
mod compare;
mod flag_or_default;
pub(crate) mod parse;
mod proxy_route;
mod race;
mod sale;
mod shop;
mod throughput;
mod unused_flags;

use clap::{Parser, Subcommand};
use goose_k6::RunArgs;

pub use self::carts::Carts;
pub(crate) use self::command_as_typed::CommandLine;
pub use self::command_as_typed::Typed;
pub use self::compare::CompareArgs;
pub use self::flag_or_default::Given;
pub(crate) use self::proxy_route::ProxyRoute;
pub(crate) use self::race::CURL;
pub use self::race::RaceArgs;
pub use self::sale::SaleArgs;
pub use self::shop::ShopArgs;
pub use self::throughput::{Measurement, ThroughputArgs};

const EXIT_HELP: &str = "\
Exit status:
  0  something was tested, and no guarantee was violated. This includes
     overselling with an unsafe strategy such as `none`
  1  an invariant was violated, although the strategy guarantees it
  2  evidence is missing (`unknown`), a named strategy could not run, a
     threshold was not tested, or nothing was. With --strict, `untested`
  3  a usage or environment error, or an interrupted run
  4  a threshold was missed
`race` and `run` list their own statuses. `throughput` checks no invariants.";

/// Sends concurrent buyers to a shop, and counts oversold seats and double charges.
#[derive(Debug, Parser)]
#[command(name = "loadtest", version, after_help = EXIT_HELP)]
pub struct Args {
    /// The subcommand
    #[command(subcommand)]
    pub command: Command,
}

/// The subcommands.
#[derive(Debug, Subcommand)]
pub enum Command {
    /// Compare the shop with and without locks, in six experiments
    ///
    /// With --script, run a k6 script once per strategy instead.
    #[command(after_help = compare::HELP)]
    Compare(CompareArgs),
    /// Test whether your own shop oversells or charges twice
    ///
    /// Buyers compete for the last seat, and repeat their purchases. With a payment stub, it also counts the
    /// charges, and loses payment replies.
    #[command(after_help = race::HELP)]
    Race(Box<RaceArgs>),
    /// Run a k6 script on goose, against any HTTP server
    #[command(after_help = RUN_HELP)]
    Run(RunArgs),
    /// Run a goose load test with steady traffic, then audit the shop
    #[command(after_help = sale::HELP)]
    Sale(Box<SaleArgs>),
    /// Measure sales per second, latency and memory
    #[command(after_help = throughput::HELP)]
    Throughput(ThroughputArgs),
    /// Print a shell completion script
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
  104       an invalid option
  105       interrupted; teardown still runs, unless you interrupt again
  107       a script error, an unsupported feature, or an exceeded limit
  108, 110  test.abort(), test.fail()
  255       anything else

docs/reference/k6.md lists what is supported.";

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use clap::{CommandFactory as _, ValueEnum as _};
    use ticketing_types::Strategy;

    use super::*;
    use crate::experiment::Experiment;

    #[test]
    fn every_flag_has_an_environment_variable() {
        // `sale` is exempt, because goose's options have no environment variables.
        let sale = clap::Command::new("sale");
        testkit::check_flags(Args::command().mut_subcommand("sale", |_| sale));
    }

    #[test]
    fn the_default_compares_six_strategies() {
        let Command::Compare(args) = testkit::parse_flags::<Args>(["loadtest", "compare"]).command else {
            panic!("expected `compare`");
        };
        assert_eq!(args.capacity, 100);
        assert_eq!(args.buyers, 1000);
        assert_eq!(args.rounds, 5);
        let names: Vec<_> = args.strategies.iter().map(|strategy| strategy.name()).collect();
        assert_eq!(names, ["none", "process", "raft-unfenced", "raft", "atomic", "optimistic"]);
        assert_eq!(args.widen_ms, 0);

        let command = testkit::parse_flags::<Args>(["loadtest", "compare", "--strategies", "all"]).command;
        assert_matches!(command, Command::Compare(args) if args.strategies == Strategy::ALL);
    }

    #[test]
    fn a_quick_comparison_has_all_experiments_at_their_full_size() {
        let args = testkit::parse_flags::<CompareArgs>(["compare", "--quick"]);
        assert_eq!(args.experiments.len(), 6);
        assert_eq!(args.strategies.len(), 4);
        assert_eq!(args.capacity, 100);
        assert_eq!(args.buyers, 1000);
        assert_eq!(args.rounds, 1);
        assert_eq!(testkit::parse_flags::<CompareArgs>(["compare", "--quick", "--rounds=3"]).rounds, 3);
    }

    #[test]
    fn traffic_runs_only_if_it_is_named() {
        // (flag, number of experiments, whether `traffic` is among them)
        let cases = [
            ("--seed=1", 6, false),
            ("--quick", 6, false),
            ("--experiments=all", 6, false),
            ("--experiments=All, traffic", 7, true),
        ];
        for (flag, count, has_traffic) in cases {
            let experiments = testkit::parse_flags::<CompareArgs>(["compare", flag]).experiments;
            assert_eq!(experiments.len(), count, "{flag}");
            assert_eq!(experiments.contains(&Experiment::Traffic), has_traffic, "{flag}");
        }

        // Its rates are sorted, deduplicated whole numbers.
        assert_eq!(testkit::parse_flags::<CompareArgs>(["compare", "--rates=30, 2,30"]).rates, [2, 30]);
        assert!(testkit::try_parse_flags::<CompareArgs>(["compare", "--rates=0.5"]).is_err());
    }

    #[test]
    fn the_strategies_flag_implies_details() {
        let has_details = |flag| testkit::parse_flags::<CompareArgs>(["compare", flag]).details;

        assert!(!has_details("--seed=1"));
        assert!(!has_details("--quick"));
        assert!(has_details("--details"));
        assert!(has_details("--strategies=raft"));
    }

    #[test]
    fn a_sale_takes_the_options_of_goose() {
        let args = ["loadtest", "sale", "-u", "20", "--run-time", "1m", "--report-file", "sale.html"];
        let Command::Sale(args) = testkit::parse_flags::<Args>(args).command else {
            panic!("expected `sale`")
        };
        assert_eq!(args.goose.users, Some(20));
        assert_eq!(args.goose.report_file, vec!["sale.html".to_owned()]);
    }

    #[test]
    fn a_sibling_commands_flag_is_an_alias_only_if_it_means_the_same() {
        let parse = |words: &str| testkit::try_parse_flags::<Args>(format!("loadtest {words}").split(' '));
        for (alias, original) in [
            ("compare --seats 5 --host shop", "compare --capacity 5 --target shop"),
            ("sale --seats 5 --duration 5s --vus 3", "sale --capacity 5 --run-time 5s --users 3"),
            ("run a.js --run-time 5s --users 3", "run a.js --duration 5s --vus 3"),
            ("run a.js --insecure", "run a.js --insecure-skip-tls-verify"),
            ("throughput --host shop", "throughput --target shop"),
        ] {
            assert_eq!(format!("{:?}", parse(alias).unwrap()), format!("{:?}", parse(original).unwrap()));
        }

        // Buyers and users are not the same: a virtual user of `sale` acts as many buyers in turn.
        for words in ["sale --buyers 5", "compare --users 5"] {
            assert!(parse(words).is_err(), "{words}");
        }
    }

    #[test]
    fn the_help_has_a_line_for_each_strategy_and_experiment() {
        let strategies: Vec<_> = Strategy::ALL.iter().map(Strategy::to_string).collect();
        let experiments = Experiment::value_variants().iter().map(|experiment| experiment.name()).collect();
        for (command, names) in [
            ("compare", &experiments),
            ("compare", &strategies),
            ("sale", &strategies),
            ("throughput", &strategies),
        ] {
            let help = Args::command().find_subcommand_mut(command).unwrap().render_help().to_string();
            for name in names {
                assert!(help.contains(&format!("  {name}  ")), "{command} does not list {name}:\n{help}");
            }
        }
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
        assert_eq!(args.widen_ms, 1500);
        assert_eq!(args.max_p99_ms, Some(90_000.0));

        let args = testkit::parse_flags::<ThroughputArgs>(["throughput", "--seconds=500ms"]);
        assert_eq!(args.time.as_millis(), 500);

        assert!(testkit::try_parse_flags::<CompareArgs>(["compare", "--max-p99-ms=nan"]).is_err());
    }

    #[test]
    fn invalid_values_are_rejected() {
        let invalid_flags =
            [["--buyers", "0"], ["--rounds", "0"], ["--capacity", "1000001"], ["--strategies", "mutex"]];
        for [flag, value] in invalid_flags {
            let result = testkit::try_parse_flags::<Args>(["loadtest", "compare", flag, value]);
            assert!(result.is_err(), "{flag} {value}");
        }
    }
}
