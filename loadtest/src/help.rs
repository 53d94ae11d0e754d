//! The layout of `-h` and `--help`, and our texts for the flags of goose.

use clap::error::{ContextKind, ContextValue, ErrorKind};
use clap::{Command, CommandFactory as _};
use kit_output::{Help, Summary};
use loadtest::cli::Args;

const TARGET: (&str, &str) = ("--target URL", "Use this running shop instead of a new one");
const CAPACITY: (&str, &str) = ("--capacity N", "Seats of each event");
const REPORT: (&str, &str) = ("--report-file FILE", "Write a report: .html, .md or .json");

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
                ("--quick", "Run only what the last table needs, in one round"),
                ("--details", "Print the counts and the speeds of each side"),
                ("--strategies LIST", "Compare these, such as none,raft; or all"),
                ("--buyers N", "Buyers who send at the same moment"),
                CAPACITY,
                ("--rounds N", "Rounds of each side"),
                ("--script FILE.js", "Run this k6 script instead of the experiments"),
                ("--out DIR", "Folder of the report"),
                TARGET,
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
                ("--data BODY", "The body; {buyer} becomes the number of the buyer"),
                ("--header HEADER", "Add a header, as in curl"),
                ("--buyers N", "Buyers [default: 20 more than the seats]"),
                ("--count URL", "Read the true number of tickets from this URL"),
                ("--count-command CMD", "Or from a command, such as psql"),
                ("--rounds N", "Repeat the test; needs --reset"),
                ("--reset URL", "Send a POST to this URL before each round"),
                ("--init FILE", "Write a script, for a shop with a login or a cart"),
            ],
            examples: &[r#"loadtest race http://127.0.0.1:3000/buy --seats 10 -d '{"user": {buyer}}'"#],
        },
        Summary {
            command: "loadtest run",
            flags: &[
                ("--env NAME=VALUE", "Pass a variable to the script"),
                ("--vus N", "Number of virtual users"),
                ("--duration TIME", "Duration of the test, such as 30s"),
                ("--iterations N", "Iterations that all virtual users share"),
                ("--out json=FILE", "Write each sample to a file; also csv=FILE"),
                REPORT,
            ],
            examples: &[
                "loadtest run loadtest/scripts/last-ticket.js -e STRATEGY=none",
                "loadtest run script.js --vus 50 --duration 30s",
            ],
        },
        Summary {
            command: "loadtest sale",
            flags: &[
                ("--users N", "Users who buy at the same time [default: 50]"),
                ("--run-time TIME", "Duration of the sale [default: 30s]"),
                ("--strategy NAME", "How seats are protected"),
                ("--events N", "Events on sale"),
                CAPACITY,
                ("--double-clicks PERCENT", "Buyers who send their purchase twice"),
                ("--script FILE", "TOML file with stages and thresholds"),
                REPORT,
                TARGET,
            ],
            examples: &[
                "loadtest sale --events 1 --capacity 500 --report-file sale.html",
                "loadtest sale --events 1 --capacity 500 --strategy none",
            ],
        },
        Summary {
            command: "loadtest throughput",
            flags: &[
                ("--strategies LIST", "Strategies to measure"),
                ("--measure LIST", "sales, sold-out, latency, burst"),
                ("--rounds N", "Rounds; the table has the medians"),
                ("--against PATH", "Another `last-ticket` program to compare with"),
                TARGET,
            ],
            examples: &["loadtest throughput --measure sales --rounds 1"],
        },
    ],
    headings: &[
        ("The purchase", "--request --header --data --data-raw --data-binary --cookie --insecure"),
        ("The verdict", "--count --count-command --count-wait --queued --sold-text --refused-text"),
        (
            "The load",
            "--seats --buyers --rates --twice --clients --events --capacity --vus --duration --iterations \
             --stage --rounds --reset --reset-command --seconds --seed --retry-ms --no-storm --double-clicks \
             --rps --min-iteration-duration",
        ),
        ("Protections", "--strategy --strategies --charge-strategy --payment-key --widen-ms"),
        ("The script", "--init --script --env --config --include-system-env-vars --no-setup --no-teardown"),
        (
            "The requests",
            "--user-agent --max-redirects --batch --batch-per-host --throw --discard-response-bodies \
             --no-connection-reuse --no-vu-connection-reuse",
        ),
        (
            "Results",
            "--details --out --max-p99-ms --report-file --dashboard --dashboard-port --tag --system-tags \
             --quiet --no-thresholds",
        ),
        (
            "The summary",
            "--summary-mode --summary-export --summary-trend-stats --summary-time-unit --no-summary",
        ),
        (
            "The shop",
            "--target --presenter-token-file --database-url --redis-url --etcd-urls --consul-url \
             --lock-pass-on-ms",
        ),
        ("Limits", "--busy-limit --together-limit --memory-limit-mib"),
        ("Without effect", "--no-color --no-usage-report"),
    ],
};

/// Flags of goose whose own line is wrong for a sale, or says too little.
const GOOSE_TEXTS: [(&str, &str); 12] = [
    ("host", "The same as --target"),
    ("users", "Users who buy at the same time [default: 50]"),
    ("increase_rate", "Users that start per second [default: 10]"),
    ("run_time", "How long the sale runs after all users have started [default: 30s]"),
    (
        "test_plan",
        "Steps of users and time: \"10,60s;0,30s\" starts 10 users in 60 s, and stops them in 30 s",
    ),
    ("report_file", "Write a report: .html, .md or .json; repeatable"),
    (
        "threshold",
        "A rule that the sale must meet, such as 'oversold==0', 'ticket_p99<500' (milliseconds to a \
         ticket) or 'error-rate<1' (percent); repeatable",
    ),
    (
        "co_mitigation",
        "Also count the requests that a stalled shop has prevented: average, maximum, minimum or disabled. \
         This does not correct the latency thresholds",
    ),
    ("timeout", "Timeout of a purchase, in seconds"),
    ("quiet", "Show no progress during the sale"),
    ("dashboard", "Show the sale on goose's live dashboard, a page on 127.0.0.1"),
    ("dashboard_port", "The port of that page [default: 5118]"),
];

/// Replaces clap's advice for an unknown flag of `run`, which is to pass it as the name of the script.
pub(crate) fn explain_flag_of_k6(error: &mut clap::Error) {
    if error.kind() == ErrorKind::UnknownArgument {
        let advice = "not all flags of k6 are supported. `loadtest run --help` lists those that are";
        error.insert(ContextKind::Suggested, ContextValue::StyledStrs(vec![advice.into()]));
    }
}

/// Returns the command line as the help describes it.
pub(crate) fn command() -> Command {
    Args::command().mut_subcommand("sale", |mut sale| {
        for (id, text) in GOOSE_TEXTS {
            sale = sale.mut_args(|arg| if arg.get_id() == id { arg.help(text) } else { arg });
        }
        sale.mut_args(|arg| match arg.get_id().as_str() {
            "dashboard" | "dashboard_port" => arg,
            // The end of the help names these.
            id if id.starts_with("dashboard") => arg.hide(true),
            "no_gzip" | "sticky_follow" | "accept_invalid_certs" => arg.hide(true),
            "no_threshold_abort" | "threshold_abort_delay" => arg.hide(true),
            "no_percentiles_over_time" | "no_granular_report" => arg.hide(true),
            id if id.ends_with("_format") => arg.help("json, csv, raw or pretty [default: json]"),
            _ => arg,
        })
    })
}
