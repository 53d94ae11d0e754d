//! The layout of `-h` and `--help`.

use clap::{Command, CommandFactory as _};
use kit_output::{Help, Summary};

use crate::cli::Args;

/// The end of `workshop --help`.
const AFTER_WORKSHOP: &str = "\
You do not need the flags that all commands accept: --log-format, --otlp-endpoint, --worker-threads and \
--stop-delay-ms, or the variables LOG_FORMAT, OTEL_EXPORTER_OTLP_ENDPOINT, WORKER_THREADS and STOP_DELAY_MS. \
`last-ticket --help` explains them.

Your files and your progress are in the current folder, or in my-workshop if that folder has other files.

Examples:
  last-ticket workshop --plan short
  last-ticket workshop --lang es --language javascript";

const LANG: (&str, &str) = ("--lang LANG", "Language of the texts: en or es");
const LANGUAGE: (&str, &str) = ("--language NAME", "python, javascript or rust");
const LISTEN: (&str, &str) = ("--listen ADDR", "Address to listen on");
const INSTANCE: (&str, &str) = ("--instance NAME", "Name in logs and answers");
const DATABASE: (&str, &str) = ("--database-url URL", "Database");
const LOCKS: (&str, &str) = ("--lock-urls URLS", "The members of the lock cluster");
const STRATEGY: (&str, &str) = ("--strategy NAME", "How seats are protected");
const INVENTORY: (&str, &str) = ("--inventory-urls URLS", "The instances of inventory");
const BILLING: (&str, &str) = ("--billing-urls URLS", "The instances of billing");
const PUBLIC_URL: (&str, &str) = ("--public-url URL", "Let phones buy through this tunnel or proxy");

pub(crate) const HELP: Help = Help {
    summaries: &[
        Summary {
            command: "last-ticket",
            flags: &[
                ("--port PORT", "Port of the page and the API"),
                ("--data-dir DIR", "Folder of the data"),
                ("--phones", "Let phones in the same network buy"),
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
                ("--why", "Print the explanation only"),
                ("--commands", "Print the commands to do the same by hand"),
                ("--target URL", "Use this running shop instead of a new one"),
            ],
            examples: &["last-ticket lab 1", "last-ticket lab 1 --lang es"],
        },
        Summary {
            command: "last-ticket exercise",
            flags: &[
                ("--watch", "Judge again whenever you save"),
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
            flags: &[LISTEN, INSTANCE, DATABASE, LOCKS, ("--gateway-urls URLS", "The card gateway")],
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
                ("--checkout-urls URLS", "The instances of checkout"),
                INVENTORY,
                BILLING,
                ("--gateway-url URL", "The card gateway"),
                LOCKS,
            ],
            examples: &[],
        },
    ],
    headings: &[
        ("Address", "--port --listen --instance --phones --public-url --local-url --allowed-hosts"),
        ("Data", "--data-dir --database-url --database-wait-ms"),
        ("Other services", "--checkout-urls --inventory-urls --billing-urls --gateway-url --gateway-urls"),
        (
            "Locks",
            "--strategy --lock-urls --lock-wait-ms --session-ttl-ms --lock-pass-on-ms --max-round-trip \
             --redis-url --etcd-urls --consul-url",
        ),
        ("Access", "--presenter-token-file --lock-client-token-file --no-faults --enable-faults"),
        (
            "Ports of the inner parts",
            "--checkout-ports --inventory-ports --billing-ports --gateway-port --lock-client-ports \
             --lock-peer-ports",
        ),
        (
            "Timeouts and recovery",
            "--call-timeout-ms --answer-within-ms --purchase-budget-ms --hold-ttl-ms --expiry-every-ms \
             --probe-every-ms --recovery-stale-ms --recovery-every-ms --recovery-parallel --settle-after-ms \
             --settle-every-ms --late-ms",
        ),
        ("Logs and the process", "--log-format --otlp-endpoint --worker-threads --stop-delay-ms --page-dir"),
    ],
};

/// Returns the commands as the help describes them. The workshop inherits flags that are for operators, and
/// its help only names those.
pub(crate) fn command() -> Command {
    let mut program = Args::command();
    program.build(); // gives each subcommand its inherited flags
    if let Some(workshop) = program.find_subcommand_mut("workshop") {
        let own = workshop.clone().mut_args(|arg| if arg.is_global_set() { arg.hide(true) } else { arg });
        *workshop = own.after_help(AFTER_WORKSHOP);
    }
    program
}
