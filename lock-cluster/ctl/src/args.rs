//! The command line. Every flag has an environment variable. Tokens come from a file or the environment,
//! because every user of the machine can read arguments.

use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::Context;
use clap::{Args as ClapArgs, Parser, Subcommand};
use kit_text::{Secret, input};
use lock_client::ClientConfig;

/// Use and administer the lock cluster from a shell.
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
  0         done
  1         refused, or not found
  2         wrong usage, or a value out of range
  69        the cluster did not answer, or cannot grant locks
  70        the lock was lost; the command got SIGTERM, and SIGKILL 0.5 s later
  75        the lock was not granted in time
  126, 127  the command could not be run
  other     the exit code of the command; 128 + n if signal n ended it";

/// The cluster, and the token for it.
#[derive(Debug, ClapArgs)]
pub(crate) struct ClusterArgs {
    /// Base URLs of the members' client ports
    #[arg(
        long = "url",
        global = true,
        env = "LOCK_URLS",
        hide_env_values = true,
        value_delimiter = ',',
        default_value = "http://127.0.0.1:8501,http://127.0.0.1:8502,http://127.0.0.1:8503"
    )]
    urls: Vec<String>,
    /// File with the bearer token for administrative calls (else the environment variable LOCK_ADMIN_TOKEN)
    #[arg(long, global = true, env = "LOCK_ADMIN_TOKEN_FILE")]
    token_file: Option<PathBuf>,
    /// File with the bearer token of clients, if the members need one (else the environment variable
    /// LOCK_CLIENT_TOKEN); an administrator's token works, too
    #[arg(long, global = true, env = "LOCK_CLIENT_TOKEN_FILE")]
    client_token_file: Option<PathBuf>,
}

#[derive(Debug, Subcommand)]
pub(crate) enum Command {
    /// Run a command while holding a lock
    #[command(after_help = EXIT_CODES)]
    Lock(LockArgs),
    /// List the locks that are held or waited for
    List {
        /// List only names that begin with this
        #[arg(long, env = "LOCKCTL_PREFIX", default_value = "")]
        prefix: String,
        /// List at most this many locks
        #[arg(long, env = "LOCKCTL_LIMIT", default_value_t = 100)]
        limit: usize,
    },
    /// Show the holder and the waiters of a lock
    Show {
        /// The lock's name
        name: String,
    },
    /// Take a lock away from its holder
    Break {
        /// The lock's name
        name: String,
        /// The token of the grant to break; if the lock was granted again since, nothing happens
        #[arg(long, env = "LOCKCTL_FENCING_TOKEN")]
        fencing_token: u64,
    },
    /// Show the members, and check that they can grant locks
    ///
    /// The exit code is 0 only if the cluster has committed a log entry for this check within 8 seconds.
    Status,
    /// Save the last fencing token, in case this cluster is lost
    Backup {
        /// The file to write. It may replace an earlier backup, unless that one has a higher token
        file: PathBuf,
    },
    /// Make a new cluster continue after a lost one
    ///
    /// Its fencing tokens are then higher than all that the lost one granted. First stop all old members and
    /// all clients, and start empty members. Start the clients only after this command and a new backup.
    Restore {
        /// The backup of the lost cluster
        file: PathBuf,
        /// All later tokens are higher than this one, which is at least the backup's [default: the backup's
        /// plus 2^32, because more were granted after it]
        #[arg(long, env = "LOCKCTL_TOKEN_FLOOR")]
        token_floor: Option<u64>,
    },
    /// List or change the members of the cluster
    Members {
        #[command(subcommand)]
        command: Option<MembersCommand>,
    },
    /// Removed: it only names its replacement
    #[command(hide = true, disable_help_flag = true)]
    Watch {
        #[arg(allow_hyphen_values = true)]
        _ignored: Vec<String>,
    },
    /// Print the script that completes commands and flags in a shell
    Completions {
        /// The shell
        shell: clap_complete::Shell,
    },
}

#[derive(Debug, Subcommand)]
pub(crate) enum MembersCommand {
    /// List the members
    List,
    /// Add a member, which must be running
    ///
    /// Start it without --bootstrap, or with all members in --member: see `lock-node --help`.
    Add {
        /// Its id
        id: u64,
        /// host:port for the other members
        #[arg(long, env = "LOCKCTL_PEER_ADDR")]
        peer_addr: String,
        /// host:port for clients
        #[arg(long, env = "LOCKCTL_CLIENT_ADDR")]
        client_addr: String,
        /// The member receives the log and does not vote
        #[arg(long, env = "LOCKCTL_LEARNER", value_parser = clap::builder::FalseyValueParser::new())]
        learner: bool,
    },
    /// Make a learner a voter
    Promote {
        /// Its id
        id: u64,
    },
    /// Remove a member, running or not
    ///
    /// Start its replacement without --bootstrap, or with all members in --member.
    Remove {
        /// Its id
        id: u64,
    },
}

/// `lockctl lock NAME -- CMD…`
#[derive(Debug, ClapArgs)]
pub(crate) struct LockArgs {
    /// The locks to hold together: 1 to 16 names
    #[arg(required = true, num_args = 1..=16)]
    pub(crate) names: Vec<String>,
    /// How long the lock outlives a machine that fails: 500ms to 300s
    #[arg(long, env = "LOCKCTL_TTL", default_value = "5s", value_parser = duration)]
    pub(crate) ttl: Duration,
    /// How long to wait for the lock: 0 to 60s
    #[arg(long, env = "LOCKCTL_WAIT", default_value = "60s", value_parser = duration)]
    pub(crate) wait: Duration,
    /// The name of the holder in lists [default: user, host and process id]
    #[arg(long, env = "LOCKCTL_LABEL")]
    pub(crate) label: Option<String>,
    /// The command and its arguments
    #[arg(last = true, required = true)]
    pub(crate) command: Vec<std::ffi::OsString>,
}

impl ClusterArgs {
    /// The administrator's token if there is one, because the members also accept it from clients.
    pub(crate) fn client_config(&self) -> anyhow::Result<ClientConfig> {
        let mut config = ClientConfig::new(&self.urls);
        config.token = match token(self.token_file.as_deref(), "LOCK_ADMIN_TOKEN")? {
            Some(admin) => Some(admin),
            None => token(self.client_token_file.as_deref(), "LOCK_CLIENT_TOKEN")?,
        };
        Ok(config)
    }
}

/// Reads a token from the file, or else from the environment.
fn token(file: Option<&Path>, variable: &str) -> anyhow::Result<Option<String>> {
    let token = match file {
        Some(file) => {
            Some(std::fs::read_to_string(file).with_context(|| format!("reading {}", file.display()))?)
        }
        None => std::env::var(variable).ok(),
    };
    Ok(token.and_then(Secret::new).map(|token| token.expose().to_owned()))
}

/// Parses a duration. A number without a unit means seconds.
fn duration(text: &str) -> Result<Duration, String> {
    text.trim().parse().map(Duration::from_secs).or_else(|_| input::duration(text))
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
        assert_eq!(duration("2m"), Ok(Duration::from_secs(120)));
        for wrong in ["", "s", "-1s", "99999999999999999999s"] {
            assert!(duration(wrong).is_err(), "{wrong:?} was accepted");
        }
    }
}
