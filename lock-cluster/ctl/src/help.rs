//! The layout of `lockctl`'s `-h` and `--help`.
//!
//! Each [`Summary`] selects the flags and examples for one command's short help. The flags themselves are
//! defined in `args.rs`.

use kit_output::{Help, Summary};

// Flags that several commands share, as (usage, description).
const URL_FLAG: (&str, &str) = ("--url URLS", "Member URLs [default: 127.0.0.1:8501 to 8503]");
const JSON_FLAG: (&str, &str) = ("--json", "Print JSON instead of tables");
const TOKEN_FLAG: (&str, &str) = ("--token-file FILE", "File containing the admin token");

pub(crate) const HELP: Help = Help {
    summaries: &[
        Summary {
            command: "lockctl",
            flags: &[URL_FLAG, JSON_FLAG],
            examples: &["lockctl lock deploy -- ./deploy.sh"],
        },
        Summary {
            command: "lockctl lock",
            flags: &[
                ("--wait TIME", "Maximum time to wait for the lock"),
                ("--ttl TIME", "Lock expiry after the last keep-alive"),
                URL_FLAG,
            ],
            examples: &["lockctl lock deploy --wait 30s -- ./deploy.sh"],
        },
        Summary {
            command: "lockctl list",
            flags: &[
                ("--prefix TEXT", "List only locks with this name prefix"),
                ("--limit N", "Maximum number of locks to list"),
                URL_FLAG,
                JSON_FLAG,
            ],
            examples: &[],
        },
        Summary { command: "lockctl show", flags: &[URL_FLAG, JSON_FLAG], examples: &[] },
        Summary {
            command: "lockctl break",
            flags: &[
                ("--fencing-token N", "The holder's fencing token, from `lockctl show`"),
                TOKEN_FLAG,
                URL_FLAG,
            ],
            examples: &["lockctl break deploy --fencing-token 17 --token-file admin-token"],
        },
        Summary { command: "lockctl status", flags: &[URL_FLAG, JSON_FLAG], examples: &[] },
        Summary {
            command: "lockctl backup",
            flags: &[TOKEN_FLAG, URL_FLAG],
            examples: &["lockctl backup locks.backup --token-file admin-token"],
        },
        Summary {
            command: "lockctl restore",
            flags: &[TOKEN_FLAG, URL_FLAG],
            examples: &["lockctl restore locks.backup --token-file admin-token"],
        },
        Summary { command: "lockctl members", flags: &[TOKEN_FLAG, URL_FLAG, JSON_FLAG], examples: &[] },
        Summary { command: "lockctl members list", flags: &[URL_FLAG, JSON_FLAG], examples: &[] },
        Summary {
            command: "lockctl members add",
            flags: &[
                ("--peer-addr H:P", "HOST:PORT that other members connect to"),
                ("--client-addr H:P", "HOST:PORT that clients connect to"),
                ("--learner", "Add as a non-voting member"),
                TOKEN_FLAG,
                URL_FLAG,
            ],
            examples: &["lockctl members add 4 --peer-addr 127.0.0.1:8604 --client-addr 127.0.0.1:8504"],
        },
        Summary { command: "lockctl members promote", flags: &[TOKEN_FLAG, URL_FLAG], examples: &[] },
        Summary { command: "lockctl members remove", flags: &[TOKEN_FLAG, URL_FLAG], examples: &[] },
    ],
    headings: &[("Connection", "--url --token-file --client-token-file")],
};
