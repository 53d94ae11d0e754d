//! The layout of `-h` and `--help`, our help texts for goose's flags, and the values that a shell completes.

use clap::builder::PossibleValue;
use clap::error::{ContextKind, ContextValue, ErrorKind};
use clap::{Command, CommandFactory as _, ValueEnum};
use kit_output::{Help, Summary, complete_values};
use loadtest::cli::{Args, Measurement};
use loadtest::experiment::Experiment;
use ticketing_types::{ChargeStrategy, PaymentKey, Strategy};

// Flags that several summaries list, as `(usage, description)`.
const TARGET_FLAG: (&str, &str) = ("--target URL", "Test this running shop");
const CAPACITY_FLAG: (&str, &str) = ("--capacity N", "Seats per event");
const REPORT_FLAG: (&str, &str) = ("--report-file FILE", "Write a report: .html, .md or .json");

/// `summaries` has each command's short help: its main flags and examples. `headings` groups the flags of the
/// long help, as `(heading, space-separated flags)`.
pub(crate) const HELP: Help = Help {
    summaries: &[
        Summary {
            command: "loadtest",
            flags: &[],
            examples: &["loadtest compare --quick", "loadtest race -h"],
        },
        Summary {
            command: "loadtest compare",
            flags: &[
                ("--quick", "Run one round with fewer strategies"),
                ("--details", "Print each strategy's counts and latencies"),
                ("--strategies LIST", "Strategies to compare, such as none,raft or all"),
                ("--buyers N", "Simultaneous buyers per round"),
                CAPACITY_FLAG,
                ("--rounds N", "Rounds per strategy"),
                ("--script FILE.js", "Run this k6 script instead of the experiments"),
                ("--out DIR", "Report folder"),
                TARGET_FLAG,
            ],
            examples: &[
                "loadtest compare --quick",
                "loadtest compare --strategies none,raft --buyers 100 --capacity 10",
            ],
        },
        Summary {
            command: "loadtest race",
            flags: &[
                (
                    "--seats N",
                    "The exact number of free seats. The test buys all of them, so use a test copy of your \
                     shop",
                ),
                ("--data BODY", "Request body; {buyer} becomes the buyer's number"),
                ("--header HEADER", "Add a header, as in curl"),
                ("--buyers N", "Buyers [default: 20 more than the seats]"),
                ("--count URL", "Read the true number of tickets from this URL"),
                ("--count-command CMD", "Or from a command, such as psql"),
                ("--charges URL", "Read the number of charges from this URL"),
                ("--payment-proxy ROUTE", "Lose a payment stub's replies; ROUTE is PORT=URL"),
                ("--init FILE", "Write a script, for a shop with a login or a cart"),
            ],
            examples: &[r#"loadtest race http://127.0.0.1:3000/buy --seats 10 -d '{"user": {buyer}}'"#],
        },
        Summary {
            command: "loadtest run",
            flags: &[
                ("--env NAME=VALUE", "Pass a variable to the script"),
                ("--vus N", "Number of virtual users"),
                ("--duration TIME", "Test duration, such as 30s"),
                ("--iterations N", "Total iterations, shared by all users"),
                ("--out json=FILE", "Write each sample to a file; also csv=FILE"),
                REPORT_FLAG,
            ],
            examples: &[
                "loadtest run loadtest/scripts/last-ticket.js -e STRATEGY=none",
                "loadtest run script.js --vus 50 --duration 30s",
            ],
        },
        Summary {
            command: "loadtest sale",
            flags: &[
                ("--quick", "Sell out in 15 seconds, with double clicks"),
                ("--users N", "Concurrent users [default: 50]"),
                ("--run-time TIME", "Duration [default: 30s]"),
                ("--strategy NAME", "Seat protection"),
                ("--strategies LIST", "Compare the cost of several"),
                ("--rate N", "Buyers per second, in place of --users"),
                CAPACITY_FLAG,
                ("--double-clicks PCT", "Percentage of buyers who click twice"),
                ("--script FILE", "TOML file with stages and thresholds"),
                ("--strict", "Exit with 2 if the result is untested"),
                REPORT_FLAG,
                TARGET_FLAG,
            ],
            examples: &[
                "loadtest sale --quick --report-file sale.html",
                "loadtest sale --quick --strategy none",
            ],
        },
        Summary {
            command: "loadtest throughput",
            flags: &[
                ("--strategies LIST", "Strategies to measure"),
                ("--measure LIST", "sales, sold-out, latency, burst"),
                ("--rounds N", "Rounds; the table shows medians"),
                ("--against PATH", "Compare with another `last-ticket` binary"),
                TARGET_FLAG,
            ],
            examples: &["loadtest throughput --measure sales --rounds 1"],
        },
    ],
    headings: &[
        ("Purchase request", "--request --header --data --data-raw --data-binary --cookie --insecure"),
        ("Verdict", "--count --count-command --count-wait --queued --sold-text --refused-text --seat-field"),
        ("After the purchase", "--confirm --cancel --hold-seconds --max-per-buyer"),
        ("Payments", "--charges --charges-command --payment-proxy --replay-keys"),
        (
            "Load",
            "--seats --buyers --rates --twice --clients --events --capacity --vus --duration --iterations \
             --stage --rounds --reset --reset-command --seconds --seed --retry-ms --no-storm --double-clicks \
             --rate --quantity --rps --min-iteration-duration",
        ),
        ("Strategies", "--strategy --strategies --charge-strategy --payment-key --widen-ms"),
        ("Script", "--init --script --env --config --include-system-env-vars --no-setup --no-teardown"),
        (
            "Requests",
            "--user-agent --max-redirects --batch --batch-per-host --throw --discard-response-bodies \
             --no-connection-reuse --no-vu-connection-reuse",
        ),
        (
            "Results",
            "--details --out --max-p99-ms --report-file --dashboard --dashboard-port --tag --system-tags \
             --quiet --no-thresholds --strict",
        ),
        ("Summary", "--summary-mode --summary-export --summary-trend-stats --summary-time-unit --no-summary"),
        (
            "Shop",
            "--target --presenter-token-file --database-url --redis-url --etcd-urls --consul-url \
             --lock-pass-on-ms",
        ),
        ("Limits", "--busy-limit --together-limit --memory-limit-mib"),
        ("Ignored", "--no-color --no-usage-report"),
    ],
};

/// `loadtest sale` includes the flags of goose, the load testing library. These `(argument id, help)` pairs
/// replace the help texts that are wrong or too terse for a sale.
const GOOSE_TEXTS: [(&str, &str); 12] = [
    ("host", "The same as --target"),
    ("users", "Concurrent users [default: 50]"),
    ("increase_rate", "Users started per second [default: 10]"),
    ("run_time", "Duration after the ramp-up [default: 30s]"),
    ("test_plan", "USERS,TIME steps: \"10,60s;0,30s\" ramps up to 10 users in 60 s, and down in 30 s"),
    ("report_file", "Write a report: .html, .md or .json; repeatable"),
    (
        "threshold",
        "Exit with 4 if this rule fails: 'oversold==0', 'ticket_p99<500' (ms), 'error-rate<1' (%). An \
         untested rule exits with 2. Repeatable; adds to the script's rules",
    ),
    (
        "co_mitigation",
        "Coordinated omission mitigation: average, maximum, minimum or disabled. This does not correct the \
         latency thresholds",
    ),
    ("timeout", "Purchase timeout, in seconds"),
    ("quiet", "Hide the live progress"),
    ("dashboard", "Serve goose's live dashboard on 127.0.0.1"),
    ("dashboard_port", "Dashboard port [default: 5118]"),
];

/// Replaces clap's tip for an unknown `run` flag, which would suggest passing it as the script name.
pub(crate) fn explain_unknown_k6_flag(error: &mut clap::Error) {
    if error.kind() == ErrorKind::UnknownArgument {
        let advice = "not all k6 flags are supported. `loadtest run --help` lists those that are";
        error.insert(ContextKind::Suggested, ContextValue::StyledStrs(vec![advice.into()]));
    }
}

/// Returns the command definition used for shell completions.
pub(crate) fn command_for_completions() -> Command {
    let names = |names: &[&'static str]| names.iter().map(PossibleValue::new).collect::<Vec<_>>();
    let mut command = Args::command();
    for (flag, values) in [
        ("strategy", names(Strategy::NAMES)),
        ("strategies", [names(Strategy::NAMES), names(&["all"])].concat()),
        ("charge-strategy", names(ChargeStrategy::NAMES)),
        ("payment-key", names(PaymentKey::NAMES)),
        ("experiments", variants_or_all::<Experiment>()),
        ("measure", variants_or_all::<Measurement>()),
        ("summary-time-unit", names(&["s", "ms", "us"])),
    ] {
        command = complete_values(command, flag, &values.into());
    }
    command
}

fn variants_or_all<T: ValueEnum>() -> Vec<PossibleValue> {
    let variants = T::value_variants().iter().filter_map(T::to_possible_value);
    // Drop the descriptions, because the script for fish does not escape their quotes.
    variants.map(|variant| variant.help(None)).chain(["all".into()]).collect()
}

/// Returns the command definition used for help output, with goose's flags reworded or hidden.
pub(crate) fn command() -> Command {
    Args::command().mut_subcommand("sale", |mut sale| {
        for (id, text) in GOOSE_TEXTS {
            sale = sale.mut_args(|arg| if arg.get_id() == id { arg.help(text) } else { arg });
        }
        sale.mut_args(|arg| match arg.get_id().as_str() {
            "dashboard" | "dashboard_port" => arg,
            // The help's footer lists these.
            id if id.starts_with("dashboard") => arg.hide(true),
            "no_gzip" | "sticky_follow" | "accept_invalid_certs" => arg.hide(true),
            "no_threshold_abort" | "threshold_abort_delay" => arg.hide(true),
            "no_percentiles_over_time" | "no_granular_report" => arg.hide(true),
            id if id.ends_with("_format") => arg.help("json, csv, raw or pretty [default: json]"),
            _ => arg,
        })
    })
}
