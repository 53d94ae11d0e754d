//! Flags that several programs share. Each flag has an environment variable and a default.
//!
//! A service has one struct for its flags and its settings. Programs fill it from the command line; tests,
//! and the program that starts all services, begin with [`defaults`] and set the fields.

use std::ffi::{OsStr, OsString};
use std::net::SocketAddr;
use std::ops::RangeInclusive;
use std::time::Duration;

use axum::http::HeaderValue;
use clap::builder::{FalseyValueParser, StringValueParser, TypedValueParser};
use clap::{Arg, Command, parser::ValueSource};
use kit_text::{Secret, input};
use tokio_util::sync::CancellationToken;

use crate::serving::bearer;
use crate::serving::hosts::Hosts;
use crate::starting::shutdown::{exit_in_time, watch_signals};

/// Settings of every service with a database. A service sets its own defaults with `mut_arg`.
#[derive(Debug, Clone, clap::Args)]
pub struct ServiceArgs {
    /// Address to listen on (IP:PORT; port 0 picks a free port)
    #[arg(long, env = "LISTEN", value_name = "ADDR", default_value = "127.0.0.1:0")]
    pub listen: SocketAddr,

    /// Instance name in logs, metrics and responses
    #[arg(long, env = "INSTANCE", value_name = "NAME", default_value = "")]
    pub instance: String,

    /// The host names of this service.
    #[command(flatten)]
    pub hosts: Hosts,

    /// Database URL (sqlite://PATH or postgres://USER@HOST:PORT/NAME), shared by all instances of the
    /// service. The database is created if missing
    #[arg(
        long,
        env = "DATABASE_URL",
        value_name = "URL",
        hide_env_values = true,
        default_value = "",
        value_parser = OrDefault(StringValueParser::new())
    )]
    pub database_url: String,

    /// The databases to accept in place of lost ones.
    #[command(flatten)]
    pub accept: AcceptArgs,

    /// Enable fault injection (the Fault header and /v1/faults). Not for production
    #[arg(long, env = "ENABLE_FAULTS", value_parser = FalseyValueParser::new())]
    pub enable_faults: bool,
}

/// The way to continue after a database was lost.
#[derive(Debug, Clone, clap::Args)]
pub struct AcceptArgs {
    /// Continue although a database was lost or is an older copy. The error names the ids
    #[arg(long, env = "ACCEPT_DATABASES", value_name = "IDS", value_delimiter = ',')]
    pub accept_databases: Vec<String>,
}

impl ServiceArgs {
    /// An instance on a free port of this machine, without faults.
    pub fn new(instance: impl Into<String>, database_url: impl Into<String>) -> Self {
        Self { instance: instance.into(), database_url: database_url.into(), ..defaults() }
    }
}

/// How to reach the lock cluster.
#[derive(Debug, Clone, clap::Args)]
pub struct LockArgs {
    /// Lock cluster client URLs, comma-separated
    #[arg(
        long,
        env = "LOCK_URLS",
        value_name = "URLS",
        value_delimiter = ',',
        default_value = "http://127.0.0.1:8501,http://127.0.0.1:8502,http://127.0.0.1:8503"
    )]
    pub lock_urls: Vec<String>,

    /// File containing the lock cluster's client token, or env:NAME to read it from a variable
    // Spelling out `std::option::Option` stops clap from unwrapping the type: the parser returns an `Option`.
    #[arg(
        long = "lock-client-token-file",
        env = "LOCK_CLIENT_TOKEN_FILE",
        value_name = "FILE",
        default_value = "env:LOCK_CLIENT_TOKEN",
        value_parser = OrDefault(Secret::from_flag)
    )]
    pub lock_token: std::option::Option<Secret>,
}

impl LockArgs {
    /// Uses these URLs if none are set, and this token if none is set.
    pub fn fill_in(&mut self, urls: Vec<String>, token: Option<Secret>) {
        if self.lock_urls.iter().all(|url| url.trim().is_empty()) {
            self.lock_urls = urls;
        }
        self.lock_token = self.lock_token.take().or(token);
    }
}

/// The presenter's token: the box office requires it, and programs that work for the presenter send it.
#[derive(Debug, Clone, clap::Args)]
pub struct PresenterArgs {
    /// File containing the presenter's token, or env:NAME to read it from a variable. The token authorizes
    /// creating events, running rounds and injecting faults
    #[arg(
        long = "presenter-token-file",
        env = "PRESENTER_TOKEN_FILE",
        value_name = "FILE",
        default_value = "env:PRESENTER_TOKEN",
        value_parser = OrDefault(Secret::from_flag)
    )]
    pub presenter_token: std::option::Option<Secret>,
}

impl PresenterArgs {
    /// Returns the `Authorization` header with the token, if there is one.
    ///
    /// # Errors
    /// The token has characters that are not allowed in a header.
    pub fn authorization(&self) -> anyhow::Result<Option<HeaderValue>> {
        self.presenter_token.as_ref().map(bearer::authorization).transpose()
    }
}

/// How a program stops.
#[derive(Debug, Clone, clap::Args)]
pub struct StopArgs {
    /// Keep serving for this long after SIGTERM, so that callers can switch to other instances
    #[arg(
        long = "stop-delay-ms",
        env = "STOP_DELAY_MS",
        value_name = "MS",
        default_value = "0",
        global = true,
        value_parser = OrDefault(ms(0..=60_000))
    )]
    pub stop_delay: Duration,
}

impl StopArgs {
    /// Returns a token that Ctrl-C cancels at once, and SIGTERM after the delay. See [`exit_in_time`].
    pub fn on_signal(&self) -> anyhow::Result<CancellationToken> {
        watch_signals(self.stop_delay).inspect(exit_in_time)
    }
}

/// Returns the settings that a program has without any flag. Ignores the environment, so that tests can rely
/// on them.
pub fn defaults<A: clap::Args>() -> A {
    #[expect(clippy::disallowed_methods, reason = "the command reads no variables")]
    let matches = without_variables(A::augment_args(Command::new("defaults"))).get_matches_from(["defaults"]);
    A::from_arg_matches(&matches).expect("every flag has a default")
}

/// Makes a command and its subcommands ignore the environment.
pub fn without_variables(command: Command) -> Command {
    command.mut_subcommands(without_variables).mut_args(|arg| {
        // A secret's default, `env:NAME`, also reads a variable. With an empty name it reads none.
        let reads_variable =
            arg.get_default_values().iter().any(|value| value.as_encoded_bytes().starts_with(b"env:"));
        let arg = arg.env(None::<&'static str>);
        if reads_variable { arg.default_value("env:") } else { arg }
    })
}

/// Makes a program ignore the variables that are not meant for it. `arguments` is its command line.
///
/// If the first argument is a subcommand, the flags of the main command do not apply. But clap would
/// still read their variables, and fail on a value that it cannot parse.
pub fn only_own_variables(command: Command, arguments: &[OsString]) -> Command {
    let runs_subcommand = arguments.get(1).is_some_and(|first| command.find_subcommand(first).is_some());
    command.mut_args(|arg| {
        let is_unused = runs_subcommand && !arg.is_global_set();
        if is_unused || arg.get_env().is_some_and(is_service_link) {
            arg.env(None::<&'static str>)
        } else {
            arg
        }
    })
}

/// Whether Kubernetes has set this variable. For a Service named `gateway`, all pods of the
/// namespace get a "service link" such as `GATEWAY_PORT=tcp://10.96.0.7:8401`.
fn is_service_link(variable: &OsStr) -> bool {
    let value = std::env::var(variable).unwrap_or_default();
    variable.to_string_lossy().ends_with("_PORT")
        && matches!(value.split_once("://"), Some(("tcp" | "udp" | "sctp", _)))
}

/// A parser for which an empty variable counts as not set. Compose and shell scripts pass on a variable that
/// is not set as an empty one.
#[derive(Debug, Clone)]
pub struct OrDefault<P>(pub P);

impl<P: TypedValueParser> TypedValueParser for OrDefault<P> {
    type Value = P::Value;

    fn parse_ref(
        &self,
        command: &Command,
        arg: Option<&Arg>,
        value: &OsStr,
    ) -> Result<P::Value, clap::Error> {
        self.0.parse_ref(command, arg, value)
    }

    // This is clap's variant of `parse_ref` that also gets the source of the value.
    fn parse_ref_(
        &self,
        command: &Command,
        arg: Option<&Arg>,
        value: &OsStr,
        source: ValueSource,
    ) -> Result<P::Value, clap::Error> {
        let is_empty_variable = source == ValueSource::EnvVariable && value.is_empty();
        let default = arg.and_then(|arg| arg.get_default_values().first());
        match default {
            Some(default) if is_empty_variable => self.0.parse_ref(command, arg, default.as_ref()),
            _ => self.0.parse_ref(command, arg, value),
        }
    }
}

/// Parses a duration within a range of milliseconds. A number without a unit means milliseconds.
pub fn ms(range: RangeInclusive<u64>) -> impl TypedValueParser<Value = Duration> {
    move |text: &str| -> Result<Duration, String> {
        let time = input::duration_or_number(text, "ms")?;
        match u64::try_from(time.as_millis()) {
            Ok(ms) if range.contains(&ms) => Ok(time),
            _ => Err(format!("expected {} to {} milliseconds", range.start(), range.end())),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn settings_without_flags_are_the_documented_defaults() {
        assert_eq!(defaults::<LockArgs>().lock_urls.len(), 3);
        assert!(!ServiceArgs::new("inventory-1", "sqlite://unused").enable_faults);
    }
}
