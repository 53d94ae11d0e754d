//! The layout of `-h` and `--help`, a tip for a usage error, and the values that a shell completes.

use std::ffi::OsString;

use clap::error::{ContextKind, ContextValue};
use clap::{Command, CommandFactory as _, ValueEnum as _};
use exercises::{Lang, Language};
use kit_output::{Help, Summary, complete_values};
use ticketing_types::Strategy;

use crate::cli::Args;

/// The end of `last-ticket --help`.
const EXAMPLES: &str = "\
Examples:
  last-ticket                   Run the shop at http://127.0.0.1:8080
  last-ticket --strategy none   Run it without locking, so that it can oversell
  last-ticket --phones          Let an audience buy from their phones
  last-ticket lab 1             See the race condition in your terminal";

/// The end of `workshop --help`.
const WORKSHOP_FOOTER: &str = "\
Your files and progress are saved in the current folder, or in ./my-workshop if it contains unrelated files.

The global flags --log-format, --otlp-endpoint, --worker-threads and --stop-delay-ms also apply, as do \
LOG_FORMAT, OTEL_EXPORTER_OTLP_ENDPOINT, WORKER_THREADS and STOP_DELAY_MS. See `last-ticket --help`.

Examples:
  last-ticket workshop --plan short
  last-ticket workshop --lang es --language javascript";

// Flags that appear in several summaries, each with its short description.
const LANG: (&str, &str) = ("--lang LANG", "Display language: en or es");
const LANGUAGE: (&str, &str) = ("--language NAME", "python, javascript or rust");
const LISTEN: (&str, &str) = ("--listen ADDR", "Address to listen on");
const INSTANCE: (&str, &str) = ("--instance NAME", "Instance name");
const DATABASE: (&str, &str) = ("--database-url URL", "Database URL");
const LOCKS: (&str, &str) = ("--lock-urls URLS", "Lock cluster URLs, comma-separated");
const STRATEGY: (&str, &str) = ("--strategy NAME", "Locking strategy");
const INVENTORY: (&str, &str) = ("--inventory-urls URLS", "Inventory URLs, comma-separated");
const BILLING: (&str, &str) = ("--billing-urls URLS", "Billing URLs, comma-separated");
const PUBLIC_URL: (&str, &str) = ("--public-url URL", "External URL of a tunnel or reverse proxy");

/// Each command's short summary for `-h`, and the headings under which `--help` groups the flags.
pub(crate) const HELP: Help = Help {
    summaries: &[
        Summary {
            command: "last-ticket",
            flags: &[
                ("--port PORT", "Port for the web page and the API"),
                ("--data-dir DIR", "Data folder"),
                ("--phones", "Let phones on your network buy tickets"),
                PUBLIC_URL,
            ],
            examples: &[],
        },
        Summary {
            command: "last-ticket workshop",
            flags: &[LANG, LANGUAGE, ("--plan NAME", "short (90 minutes) or whole (half a day)")],
            examples: &["last-ticket workshop", "last-ticket workshop --lang es --language javascript"],
        },
        Summary {
            command: "last-ticket lab",
            flags: &[
                LANG,
                ("--why", "Print only the explanation"),
                ("--commands", "Print shell commands to run the lab by hand"),
                ("--target URL", "Use a running shop instead of starting one"),
            ],
            examples: &["last-ticket lab 1", "last-ticket lab 1 --lang es"],
        },
        Summary {
            command: "last-ticket exercise",
            flags: &[
                ("--watch", "Rerun whenever you save"),
                ("--hint", "Print a hint"),
                ("--solution", "Print a solution"),
                LANGUAGE,
                LANG,
            ],
            examples: &["last-ticket exercise init", "last-ticket exercise 1 --lang es"],
        },
        Summary {
            command: "last-ticket inventory",
            flags: &[LISTEN, INSTANCE, DATABASE, LOCKS, STRATEGY],
            examples: &["last-ticket inventory --listen 127.0.0.1:8202 --instance inventory-2"],
        },
        Summary {
            command: "last-ticket billing",
            flags: &[LISTEN, INSTANCE, DATABASE, LOCKS, ("--gateway-urls URLS", "Payment gateway")],
            examples: &["last-ticket billing --listen 127.0.0.1:8302 --instance billing-2"],
        },
        Summary {
            command: "last-ticket checkout",
            flags: &[LISTEN, INSTANCE, DATABASE, LOCKS, INVENTORY, BILLING],
            examples: &["last-ticket checkout --listen 127.0.0.1:8102 --instance checkout-2"],
        },
        Summary { command: "last-ticket gateway", flags: &[LISTEN, DATABASE], examples: &[] },
        Summary {
            command: "last-ticket boxoffice",
            flags: &[
                LISTEN,
                PUBLIC_URL,
                ("--checkout-urls URLS", "Checkout URLs, comma-separated"),
                INVENTORY,
                BILLING,
                ("--gateway-url URL", "Payment gateway"),
                LOCKS,
            ],
            examples: &[],
        },
    ],
    headings: &[
        ("Network", "--port --listen --instance --phones --public-url --local-url --allowed-hosts"),
        ("Storage", "--data-dir --database-url --database-wait-ms"),
        ("Upstream services", "--checkout-urls --inventory-urls --billing-urls --gateway-url --gateway-urls"),
        (
            "Locking",
            "--strategy --lock-urls --lock-wait-ms --session-ttl-ms --lock-pass-on-ms --max-round-trip \
             --redis-url --etcd-urls --consul-url",
        ),
        ("Access control", "--presenter-token-file --lock-client-token-file --no-faults --enable-faults"),
        (
            "Internal ports",
            "--checkout-ports --inventory-ports --billing-ports --gateway-port --lock-client-ports \
             --lock-peer-ports",
        ),
        (
            "Timeouts and recovery",
            "--call-timeout-ms --answer-within-ms --purchase-budget-ms --hold-ttl-ms --expiry-every-ms \
             --probe-every-ms --recovery-stale-ms --recovery-every-ms --recovery-parallel --settle-after-ms \
             --settle-every-ms --late-ms",
        ),
        ("Logging and runtime", "--log-format --otlp-endpoint --worker-threads --stop-delay-ms --page-dir"),
    ],
};

/// Adds a tip if `--lang` has a value of `--language`, or the reverse.
pub(crate) fn suggest_other_language_flag(error: &mut clap::Error, arguments: &[OsString]) {
    let has_both_flags = arguments.iter().any(|word| word == "workshop" || word == "exercise");
    let context = |kind| error.get(kind).map_or_default(ToString::to_string);
    let flag = context(ContextKind::InvalidArg);
    let value = context(ContextKind::InvalidValue);

    let ignore_case = true;
    let tip = match flag.split(' ').next() {
        Some("--lang") if has_both_flags && Language::from_str(&value, ignore_case).is_ok() => {
            format!("for the programming language, use `--language {value}`")
        }
        Some("--language") if Lang::from_str(&value, ignore_case).is_ok() => {
            format!("for the display language, use `--lang {value}`")
        }
        _ => return,
    };
    error.insert(ContextKind::Suggested, ContextValue::StyledStrs(vec![tip.into()]));
}

/// Returns the command tree used for shell completions.
pub(crate) fn command_for_completions() -> Command {
    complete_values(Args::command(), "strategy", &Strategy::NAMES.into())
}

/// Returns the command tree used to render help. `workshop --help` only mentions the global flags in its
/// footer, because they are meant for operators.
pub(crate) fn command() -> Command {
    let mut program = Args::command().after_help(EXAMPLES);
    program.build(); // gives each subcommand its inherited flags

    if let Some(workshop) = program.find_subcommand_mut("workshop") {
        let without_globals =
            workshop.clone().mut_args(|arg| if arg.is_global_set() { arg.hide(true) } else { arg });
        *workshop = without_globals.after_help(WORKSHOP_FOOTER);
    }
    program
}
