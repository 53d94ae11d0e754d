//! The layout of `-h` and `--help`.

use kit_output::{Help, Summary};

const URL: (&str, &str) = ("--url URLS", "Member URLs [default: 127.0.0.1:8501 to 8503]");
const JSON: (&str, &str) = ("--json", "Print JSON instead of tables");
const TOKEN: (&str, &str) = ("--token-file FILE", "File containing the admin token");

pub(crate) const HELP: Help = Help {
    summaries: &[
        Summary {
            command: "lockctl",
            flags: &[URL, JSON],
            examples: &["lockctl lock nightly -- ./backup.sh"],
        },
        Summary {
            command: "lockctl lock",
            flags: &[
                ("--wait TIME", "Maximum time to wait for the lock"),
                ("--ttl TIME", "Lock expiry after the last keep-alive"),
                URL,
            ],
            examples: &["lockctl lock nightly --wait 30s -- ./backup.sh"],
        },
        Summary {
            command: "lockctl list",
            flags: &[
                ("--prefix TEXT", "List only locks with this name prefix"),
                ("--limit N", "Maximum number of locks to list"),
                URL,
                JSON,
            ],
            examples: &[],
        },
        Summary { command: "lockctl show", flags: &[URL, JSON], examples: &[] },
        Summary {
            command: "lockctl break",
            flags: &[("--fencing-token N", "The holder's fencing token, from `lockctl show`"), TOKEN, URL],
            examples: &["lockctl break nightly --fencing-token 17 --token-file admin-token"],
        },
        Summary { command: "lockctl status", flags: &[URL, JSON], examples: &[] },
        Summary {
            command: "lockctl backup",
            flags: &[TOKEN, URL],
            examples: &["lockctl backup locks.backup --token-file admin-token"],
        },
        Summary {
            command: "lockctl restore",
            flags: &[TOKEN, URL],
            examples: &["lockctl restore locks.backup --token-file admin-token"],
        },
        Summary { command: "lockctl members", flags: &[TOKEN, URL, JSON], examples: &[] },
        Summary { command: "lockctl members list", flags: &[URL, JSON], examples: &[] },
        Summary {
            command: "lockctl members add",
            flags: &[
                ("--peer-addr H:P", "HOST:PORT that other members connect to"),
                ("--client-addr H:P", "HOST:PORT that clients connect to"),
                ("--learner", "Add as a non-voting member"),
                TOKEN,
                URL,
            ],
            examples: &["lockctl members add 4 --peer-addr 127.0.0.1:8604 --client-addr 127.0.0.1:8504"],
        },
        Summary { command: "lockctl members promote", flags: &[TOKEN, URL], examples: &[] },
        Summary { command: "lockctl members remove", flags: &[TOKEN, URL], examples: &[] },
    ],
    headings: &[("Connection", "--url --token-file --client-token-file")],
};
