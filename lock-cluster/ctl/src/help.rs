//! The layout of `-h` and `--help`.

use kit_output::{Help, Summary};

const URL: (&str, &str) = ("--url URLS", "The members [default: ports 8501 to 8503 here]");
const JSON: (&str, &str) = ("--json", "Print JSON instead of tables");
const TOKEN: (&str, &str) = ("--token-file FILE", "File with the administrator's token");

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
                ("--wait TIME", "How long to wait for the lock"),
                ("--ttl TIME", "How long the lock outlives a failed machine"),
                URL,
            ],
            examples: &["lockctl lock nightly --wait 30s -- ./backup.sh"],
        },
        Summary {
            command: "lockctl list",
            flags: &[
                ("--prefix TEXT", "List only names that begin with this"),
                ("--limit N", "List at most this many locks"),
                URL,
                JSON,
            ],
            examples: &[],
        },
        Summary { command: "lockctl show", flags: &[URL, JSON], examples: &[] },
        Summary {
            command: "lockctl break",
            flags: &[("--fencing-token N", "The holder's token, which `lockctl show` prints"), TOKEN, URL],
            examples: &["lockctl break nightly --fencing-token 17 --token-file admin-token"],
        },
        Summary { command: "lockctl status", flags: &[URL, JSON], examples: &[] },
        Summary { command: "lockctl backup", flags: &[TOKEN, URL], examples: &[] },
        Summary { command: "lockctl restore", flags: &[TOKEN, URL], examples: &[] },
        Summary { command: "lockctl members", flags: &[TOKEN, URL, JSON], examples: &[] },
        Summary { command: "lockctl members list", flags: &[URL, JSON], examples: &[] },
        Summary {
            command: "lockctl members add",
            flags: &[
                ("--peer-addr H:P", "Its host:port for the other members"),
                ("--client-addr H:P", "Its host:port for clients"),
                ("--learner", "It receives the log and does not vote"),
                TOKEN,
                URL,
            ],
            examples: &["lockctl members add 4 --peer-addr 127.0.0.1:8604 --client-addr 127.0.0.1:8504"],
        },
        Summary { command: "lockctl members promote", flags: &[TOKEN, URL], examples: &[] },
        Summary { command: "lockctl members remove", flags: &[TOKEN, URL], examples: &[] },
    ],
    headings: &[("The cluster", "--url --token-file --client-token-file")],
};
