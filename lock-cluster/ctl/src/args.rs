//! The command line. Every flag has an environment variable. Tokens come from a file or the environment,
//! because every user of the machine can read arguments.

use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::{Args as ClapArgs, Parser, Subcommand};
use kit_text::address::{host_and_port, url_host_and_port};
use kit_text::file::{MIB, read_text};
use kit_text::{Secret, input};
use lock_client::ClientConfig;

/// The same limit as for the token files of `lock-node`.
const TOKEN_FILE_BYTES_MAX: usize = MIB;

/// Command-line client for the lock cluster.
#[derive(Debug, Parser)]
#[command(version, after_help = EXIT_CODES)]
pub(crate) struct Args {
    #[command(flatten)]
    pub(crate) cluster: ClusterArgs,
    /// Print JSON instead of tables
    #[arg(long, global = true, env = "LOCKCTL_JSON", value_parser = clap::builder::FalseyValueParser::new())]
    pub(crate) json: bool,
    #[command(subcommand)]
    pub(crate) command: Command,
}

const EXIT_CODES: &str = "\
Exit codes:
  0         success
  1         request rejected, or not found
  2         invalid usage, or a value out of range
  69        cluster unreachable, or unable to grant locks
  70        lock lost; the command got SIGTERM, then SIGKILL within 0.5 s
  75        lock not acquired within --wait
  126, 127  command not executable, or not found
  other     the command's exit code, or 128 + N if signal N killed it";

/// The cluster, and the token for it.
#[derive(Debug, ClapArgs)]
pub(crate) struct ClusterArgs {
    /// Client URLs of the members, comma-separated
    #[arg(
        long = "url",
        global = true,
        env = "LOCK_URLS",
        hide_env_values = true,
        value_delimiter = ',',
        default_value = "http://127.0.0.1:8501,http://127.0.0.1:8502,http://127.0.0.1:8503"
    )]
    urls: Vec<String>,
    /// File containing the admin token (or set LOCK_ADMIN_TOKEN to the token)
    #[arg(long, global = true, env = "LOCK_ADMIN_TOKEN_FILE", value_name = "FILE")]
    token_file: Option<PathBuf>,
    /// File containing the client token, if the cluster requires one (or set LOCK_CLIENT_TOKEN to the token).
    /// The admin token takes precedence
    #[arg(long, global = true, env = "LOCK_CLIENT_TOKEN_FILE", value_name = "FILE")]
    client_token_file: Option<PathBuf>,
}

#[derive(Debug, Subcommand)]
pub(crate) enum Command {
    /// Run a command while holding a lock
    ///
    /// The command receives LOCK_NAME and LOCK_FENCING_TOKEN in its environment. If the lock is lost, the
    /// command is terminated.
    ///
    /// A lock prevents overlap, not repetition. For a job that must run only once, see
    /// lock-cluster/README.md#run-a-job-once-a-day
    #[command(after_help = EXIT_CODES)]
    Lock(LockArgs),
    /// List locks that have a holder or waiters
    List {
        /// List only locks with this name prefix
        #[arg(long, env = "LOCKCTL_PREFIX", default_value = "")]
        prefix: String,
        /// Maximum number of locks to list (1 to 1000)
        #[arg(long, env = "LOCKCTL_LIMIT", value_name = "N", default_value_t = 100)]
        limit: usize,
    },
    /// Show a lock's holder and waiters
    ///
    /// Exits with 1 if the lock is free.
    Show {
        /// Lock name
        name: String,
    },
    /// Force the release of a lock
    ///
    /// Also releases any locks that were acquired with it. The holder finds out at its next keep-alive.
    /// Requires the admin token.
    Break {
        /// Lock name
        name: String,
        /// The holder's fencing token, from `lockctl show`. If the lock is no longer held with this token,
        /// the command fails and changes nothing
        #[arg(long, env = "LOCKCTL_FENCING_TOKEN", value_name = "N")]
        fencing_token: u64,
    },
    /// Show member status and check cluster health
    ///
    /// Commits a no-op log entry as a health check. Exits with 69 if that does not succeed within 8 seconds.
    Status,
    /// Save the latest fencing token to a file
    ///
    /// Sessions and locks are not saved. Requires the admin token.
    Backup {
        /// File to write. An existing backup is overwritten, unless it has a higher fencing token
        file: PathBuf,
    },
    /// Restore a backup into a new cluster
    ///
    /// Raises the new cluster's fencing tokens above those of the lost one. Sessions and locks are not
    /// restored. Requires the admin token.
    ///
    /// First stop all clients and old members, and start the new members with empty data directories. Start
    /// the clients only after restoring.
    Restore {
        /// File written by `lockctl backup`
        file: PathBuf,
        /// Issue only fencing tokens above this value. Choose one above all tokens ever issued, including
        /// those since the backup [default: the leader's Unix time in microseconds]
        #[arg(long, env = "LOCKCTL_TOKEN_FLOOR", value_name = "N")]
        token_floor: Option<u64>,
    },
    /// List, add, promote or remove members
    ///
    /// Without a subcommand, lists the members. Changes require the admin token.
    Members {
        #[command(subcommand)]
        command: Option<MembersCommand>,
    },
    /// Generate a shell completion script
    Completions {
        /// Shell to generate the script for
        shell: clap_complete::Shell,
    },
}

#[derive(Debug, Subcommand)]
pub(crate) enum MembersCommand {
    /// List members and their replication lag
    List,
    /// Add a running member to the cluster
    ///
    /// First start the member without --bootstrap, or with all members in --member: see `lock-node --help`.
    Add {
        /// Id of the new member
        id: u64,
        /// Address that other members connect to
        #[arg(long, env = "LOCKCTL_PEER_ADDR", value_name = "HOST:PORT", value_parser = host_and_port)]
        peer_addr: String,
        /// Address that clients connect to
        #[arg(long, env = "LOCKCTL_CLIENT_ADDR", value_name = "HOST:PORT", value_parser = url_host_and_port)]
        client_addr: String,
        /// Add the member as a learner, which receives the log but does not vote
        #[arg(long, env = "LOCKCTL_LEARNER", value_parser = clap::builder::FalseyValueParser::new())]
        learner: bool,
    },
    /// Promote a learner to a voting member
    Promote {
        /// Member id
        id: u64,
    },
    /// Remove a member from the cluster
    ///
    /// The member need not be running. Start any replacement without --bootstrap, or with all members in
    /// --member.
    Remove {
        /// Member id
        id: u64,
    },
}

/// `lockctl lock NAME -- CMD…`
#[derive(Debug, ClapArgs)]
pub(crate) struct LockArgs {
    /// Lock names (1 to 16), acquired all or none
    #[arg(required = true, num_args = 1..=16)]
    pub(crate) names: Vec<String>,
    /// Session TTL: the lock expires this long after the last keep-alive (500ms to 300s)
    #[arg(long, env = "LOCKCTL_TTL", value_name = "TIME", default_value = "5s", value_parser = duration)]
    pub(crate) ttl: Duration,
    /// Maximum time to wait for the lock (0 to 60s); with 0, fail at once if it is held
    #[arg(long, env = "LOCKCTL_WAIT", value_name = "TIME", default_value = "60s", value_parser = duration)]
    pub(crate) wait: Duration,
    /// Holder name shown by `list` and `show` [default: user, host and process id]
    #[arg(long, env = "LOCKCTL_LABEL")]
    pub(crate) label: Option<String>,
    /// Command to run, with its arguments
    #[arg(last = true, required = true)]
    pub(crate) command: Vec<std::ffi::OsString>,
}

impl ClusterArgs {
    /// Builds the client configuration. Prefers the admin token, which members also accept for client
    /// requests.
    pub(crate) fn client_config(&self) -> anyhow::Result<ClientConfig> {
        let mut config = ClientConfig::new(&self.urls);
        config.token = match read_token(self.token_file.as_deref(), "LOCK_ADMIN_TOKEN")? {
            Some(admin_token) => Some(admin_token),
            None => read_token(self.client_token_file.as_deref(), "LOCK_CLIENT_TOKEN")?,
        };
        Ok(config)
    }
}

/// Reads a token from the file, or else from the environment. An empty file means no token.
fn read_token(file: Option<&Path>, env_var: &str) -> anyhow::Result<Option<String>> {
    let token = match file {
        Some(file) => Some(read_text(file, TOKEN_FILE_BYTES_MAX)?),
        None => std::env::var(env_var).ok(),
    };

    // `Secret` strips what an editor may add, such as a byte order mark or a final newline.
    let Some(secret) = token.and_then(Secret::new) else { return Ok(None) };
    let source = file.map_or(env_var.to_owned(), |file| file.display().to_string());
    Ok(Some(secret.into_token(source)?.expose().to_owned()))
}

/// Parses a duration. A number without a unit means seconds.
fn duration(text: &str) -> Result<Duration, String> {
    input::duration_or_number(text, "s")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_flag_has_an_environment_variable() {
        use clap::CommandFactory;
        testkit::check_flags(Args::command());
    }

    #[test]
    fn durations_have_units() {
        assert_eq!(duration("250ms"), Ok(Duration::from_millis(250)));
        assert_eq!(duration("5"), Ok(Duration::from_secs(5)));
        assert_eq!(duration("1.5"), Ok(Duration::from_millis(1_500)));
        assert_eq!(duration("2m"), Ok(Duration::from_secs(120)));
        for invalid in ["", "s", "-1s", "99999999999999999999s"] {
            assert!(duration(invalid).is_err(), "{invalid:?} was accepted");
        }
    }
}
