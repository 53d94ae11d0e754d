//! Waits for a server that is not running yet.
//!
//! Kubernetes starts a service and its database at the same time. At first the server's name is unknown, then
//! its port refuses connections, and then it reports that it is starting up. These errors are transient. A
//! wrong password or certificate is not, so it ends the wait at once.

use std::{io::ErrorKind, time::Duration};

use anyhow::Context as _;
use service_kit::input::without_password;
use sqlx::Connection as _;
use tokio::time::{Instant, sleep};

use super::{
    error_code,
    hosts::{ConnectError, HostFailure, HostList},
    hosts_with_required_settings,
};

const RETRY_INTERVAL: Duration = Duration::from_millis(500);
const LOG_INTERVAL: Duration = Duration::from_secs(10);

/// The error codes `admin_shutdown`, `crash_shutdown` and `cannot_connect_now`.
const STOPPING_OR_STARTING: [&str; 3] = ["57P01", "57P02", "57P03"];

/// See [`crate::Db::wait_for_server`].
pub(crate) async fn wait_for_server(url: &str, limit: Duration) -> anyhow::Result<()> {
    let hosts = hosts_with_required_settings(url)?;
    let started_at = Instant::now();
    let mut next_log_at = started_at;
    while let Some(cause) = reason_to_wait(&hosts).await {
        if started_at.elapsed() >= limit {
            return Err(cause).context(format!("PostgreSQL was not available within {limit:?}"));
        }
        if Instant::now() >= next_log_at {
            next_log_at = Instant::now() + LOG_INTERVAL;
            let database = without_password(url);
            tracing::warn!(%database, %cause, "waiting for PostgreSQL, for at most {limit:?} in total");
        }
        sleep(RETRY_INTERVAL).await;
    }
    Ok(())
}

/// Connects once. Returns the error if waiting can help.
async fn reason_to_wait(hosts: &HostList) -> Option<ConnectError> {
    let error = match hosts.connect().await {
        Ok(connection) => {
            _ = connection.close().await;
            return None;
        }
        Err(error) => error,
    };

    // A URL can name several hosts, and a standby may be up before its primary.
    let is_not_primary =
        |failure: &&HostFailure| matches!(failure, HostFailure::ReadOnly | HostFailure::Replaced);
    let other_failures: Vec<_> = error.failures.iter().filter(|failure| !is_not_primary(failure)).collect();
    let can_waiting_help =
        !other_failures.is_empty() && other_failures.iter().all(|failure| is_transient(failure, hosts));
    can_waiting_help.then_some(error)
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
        HostFailure::Failed(error) => {
            error_code(error).is_some_and(|code| STOPPING_OR_STARTING.contains(&code.as_str()))
        }
        HostFailure::ReadOnly | HostFailure::Replaced | HostFailure::Pooler => false,
    }
}
