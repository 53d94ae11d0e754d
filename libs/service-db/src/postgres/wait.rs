//! Waits for a server that is not running yet.
//!
//! Kubernetes starts a service and its database at the same time. At first the server's name is unknown, then
//! its port refuses connections, and then it reports that it is starting up. These errors are transient. A
//! wrong password or certificate is not, so it ends the wait at once.
//!
//! The server can also crash while the service migrates or first reads its database. The service then waits
//! again, and repeats its start.

use std::{io::ErrorKind, time::Duration};

use anyhow::Context as _;
use kit_text::input::without_password;
use sqlx::Connection as _;
use tokio::time::{Instant, sleep};

use super::{
    error_code,
    hosts::{ConnectError, HostFailure, HostList},
    hosts_with_required_settings,
};
use crate::errors::is_write_rejection;

const RETRY_INTERVAL: Duration = Duration::from_millis(500);
const LOG_INTERVAL: Duration = Duration::from_secs(10);

/// The error codes `admin_shutdown`, `crash_shutdown` and `cannot_connect_now`.
const STOPPING_OR_STARTING: [&str; 3] = ["57P01", "57P02", "57P03"];

/// A service's wait for its PostgreSQL server. See [`crate::Db::server_wait`].
#[derive(Debug)]
pub struct ServerWait {
    hosts: HostList,
    /// The URL without its password.
    database: String,
    limit: Duration,
    started_at: Instant,
    next_log_at: Instant,
}

impl ServerWait {
    pub(crate) fn new(url: &str, limit: Duration) -> anyhow::Result<Self> {
        let hosts = hosts_with_required_settings(url)?;
        let started_at = Instant::now();
        let database = without_password(url).to_string();
        Ok(Self { hosts, database, limit, started_at, next_log_at: started_at })
    }

    /// Waits until the server is running. Fails if an attempt fails after the limit has passed.
    ///
    /// A server that rejects the login is running, too: [`crate::Db::connect`] then reports that error.
    pub async fn until_running(&mut self) -> anyhow::Result<()> {
        loop {
            match self.hosts.connect().await {
                Ok(connection) => _ = connection.close().await,
                Err(error) if can_waiting_help(&error, &self.hosts) => {
                    let paused = self.pause(error.into()).await;
                    paused.with_context(|| format!("cannot open {}", self.database))?;
                    continue;
                }
                Err(_) => {}
            }
            return Ok(());
        }
    }

    /// Pauses before another attempt to start the service. Returns `error` unless it shows that the server
    /// was lost, and the limit has not passed.
    pub async fn pause_after(&mut self, error: anyhow::Error) -> anyhow::Result<()> {
        let is_server_lost = error.chain().any(|cause| {
            cause.downcast_ref().is_some_and(|error| can_waiting_help(error, &self.hosts))
                || cause.downcast_ref().is_some_and(is_connection_lost)
        });
        if is_server_lost { self.pause(error).await } else { Err(error) }
    }

    async fn pause(&mut self, cause: anyhow::Error) -> anyhow::Result<()> {
        let Self { database, limit, .. } = &*self;
        if self.started_at.elapsed() >= *limit {
            return Err(cause).context(format!("PostgreSQL was not available within {limit:?}"));
        }
        if Instant::now() >= self.next_log_at {
            let cause = format!("{cause:#}");
            tracing::warn!(%database, %cause, "waiting for PostgreSQL, for at most {limit:?} in total");
            self.next_log_at = Instant::now() + LOG_INTERVAL;
        }
        sleep(RETRY_INTERVAL).await;
        Ok(())
    }
}

/// Whether no host could be used, and that is expected of a server that is not running.
pub(super) fn can_waiting_help(error: &ConnectError, hosts: &HostList) -> bool {
    // A URL can name several hosts, and a standby may be up before its primary.
    let is_not_primary =
        |failure: &&HostFailure| matches!(failure, HostFailure::ReadOnly | HostFailure::Replaced);
    let other_failures: Vec<_> = error.failures.iter().filter(|failure| !is_not_primary(failure)).collect();
    !other_failures.is_empty() && other_failures.iter().all(|failure| is_transient(failure, hosts))
}

/// Whether a statement failed because the server has stopped, or has not responded.
fn is_connection_lost(error: &sqlx::Error) -> bool {
    match error {
        sqlx::Error::Io(_) | sqlx::Error::PoolTimedOut => !is_write_rejection(error),
        _ => is_stopping_or_starting(error),
    }
}

fn is_stopping_or_starting(error: &sqlx::Error) -> bool {
    error_code(error).is_some_and(|code| STOPPING_OR_STARTING.contains(&code.as_str()))
}

/// Whether this failure is expected of a server that is not running yet.
fn is_transient(failure: &HostFailure, hosts: &HostList) -> bool {
    match failure {
        HostFailure::TimedOut(_) => true,
        HostFailure::Failed(sqlx::Error::Io(error)) => match error.kind() {
            // A socket appears when its server starts. Otherwise, the missing file is a certificate.
            ErrorKind::NotFound => hosts.options().get_host().starts_with('/'),
            // TLS reports a rejected certificate as invalid data.
            ErrorKind::InvalidData | ErrorKind::InvalidInput | ErrorKind::PermissionDenied => false,
            // Network errors, including DNS failures, which have no `ErrorKind` of their own.
            _ => true,
        },
        HostFailure::Failed(error) => is_stopping_or_starting(error),
        HostFailure::ReadOnly | HostFailure::Replaced | HostFailure::Pooler => false,
    }
}
