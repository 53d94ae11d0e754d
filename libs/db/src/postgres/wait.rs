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
    code_of,
    hosts::{Cause, HostList, NotConnected},
    parameters::Parameters,
    settings,
};

const RETRY_EVERY: Duration = Duration::from_millis(500);
const LOG_EVERY: Duration = Duration::from_secs(10);

/// The error codes `admin_shutdown`, `crash_shutdown` and `cannot_connect_now`.
const STOPPING_OR_STARTING: [&str; 3] = ["57P01", "57P02", "57P03"];

/// See [`crate::Db::wait_for_server`].
pub(crate) async fn wait_for_server(url: &str, limit: Duration) -> anyhow::Result<()> {
    let hosts = HostList::new(&Parameters::of(url)?)?.with(|options| options.options(settings::ALWAYS));
    let began = Instant::now();
    let mut next_log = began;
    while let Some(cause) = reason_to_wait(&hosts).await {
        if began.elapsed() >= limit {
            return Err(cause).context(format!("PostgreSQL was not available within {limit:?}"));
        }
        if Instant::now() >= next_log {
            next_log = Instant::now() + LOG_EVERY;
            let database = without_password(url);
            tracing::warn!(%database, %cause, "waiting for PostgreSQL, for at most {limit:?} in total");
        }
        sleep(RETRY_EVERY).await;
    }
    Ok(())
}

/// Connects once. Returns the error if waiting can help.
async fn reason_to_wait(hosts: &HostList) -> Option<NotConnected> {
    let error = match hosts.connect().await {
        Ok(connection) => {
            _ = connection.close().await;
            return None;
        }
        Err(error) => error,
    };
    // A URL can name several hosts, and a standby may be up before its primary.
    let is_standby = |cause: &&Cause| matches!(cause, Cause::ReadOnly | Cause::Replaced);
    let others: Vec<_> = error.0.iter().filter(|cause| !is_standby(cause)).collect();
    let is_transient = !others.is_empty() && others.iter().all(|cause| is_temporary(cause, hosts));
    is_transient.then_some(error)
}

fn is_temporary(cause: &Cause, hosts: &HostList) -> bool {
    match cause {
        Cause::TimedOut(_) => true,
        Cause::Failed(sqlx::Error::Io(error)) => match error.kind() {
            // A socket appears when its server starts. Otherwise, the missing file is a certificate.
            ErrorKind::NotFound => hosts.options().get_host().starts_with('/'),
            // TLS reports a rejected certificate as invalid data.
            ErrorKind::InvalidData | ErrorKind::InvalidInput | ErrorKind::PermissionDenied => false,
            // Network errors, including DNS failures, which have no `ErrorKind` of their own.
            _ => true,
        },
        Cause::Failed(error) => {
            code_of(error).is_some_and(|code| STOPPING_OR_STARTING.contains(&code.as_str()))
        }
        Cause::ReadOnly | Cause::Replaced | Cause::Pooler => false,
    }
}
