//! [`HostList`]: the servers in a database URL, and how one is chosen for a new connection.
//!
//! A connection goes to the first host that accepts writes, even for reads, because a standby could return
//! stale data. The exception is a URL with a single host, which serves reads even while it is read-only.

use std::{
    fmt, io,
    sync::{
        Arc,
        atomic::{AtomicU32, AtomicUsize, Ordering::Relaxed},
    },
    time::Duration,
};

use sqlx::{ConnectOptions as _, Connection as _};
use sqlx_postgres::{PgConnectOptions, PgConnection};
use tokio::time::timeout;

use super::{
    error_code,
    parameters::Parameters,
    pin::Pin,
    settings::{self, SessionAccess},
    tls,
};
use crate::{
    errors::{READ_ONLY, cannot_write},
    pool::{Opened, WAIT_MAX},
    primary::Primary,
};

/// PgBouncer sends all its own errors with this code.
const PROTOCOL_VIOLATION: &str = "08P01";
/// The error code for a database that does not exist.
const INVALID_CATALOG_NAME: &str = "3D000";

const POOLER_ADVICE: &str = "a connection pooler such as PgBouncer does not forward the settings that the \
    shop needs; connect directly to PostgreSQL";

/// The same database on one or more hosts.
#[derive(Clone)]
pub(super) struct HostList {
    /// One entry per host, in the order of the URL. Never empty.
    options: Vec<PgConnectOptions>,
    /// The connect timeout per host.
    connect_timeout: Duration,
    /// The index of the host to try first. Remembering it lets an unresponsive host delay one connection
    /// instead of all.
    preferred: Arc<AtomicUsize>,
    pub(super) primary: Arc<Primary>,
    /// The highest WAL timeline seen on a primary. Promoting a standby starts a higher one.
    timeline: Arc<AtomicU32>,
    pub(super) pin: Arc<Pin>,
}

/// What a new connection will be used for.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Purpose {
    Read,
    Write,
}

/// Why each host cannot be used, in the order of the URL.
#[derive(Debug)]
pub(super) struct ConnectError {
    pub(super) failures: Vec<HostFailure>,
}

/// Why one host cannot be used.
#[derive(Debug)]
pub(super) enum HostFailure {
    Failed(sqlx::Error),
    TimedOut(Duration),
    ReadOnly,
    /// The host accepts writes, but a promoted standby has replaced it as the primary.
    Replaced,
    /// The host is a connection pooler that has dropped the session settings.
    Pooler,
}

impl HostList {
    pub(super) fn new(parameters: &Parameters) -> anyhow::Result<Self> {
        let options = parameters.hosts()?;
        let connect_timeout = parameters.connect_timeout()?.unwrap_or(WAIT_MAX / options.len() as u32);
        Ok(Self {
            options,
            connect_timeout,
            preferred: Arc::default(),
            primary: Arc::default(),
            timeline: Arc::default(),
            pin: Arc::default(),
        })
    }

    /// Returns the first host's options. The user, database and session settings are the same for all hosts.
    pub(super) fn options(&self) -> &PgConnectOptions {
        &self.options[0]
    }

    pub(super) fn database(&self) -> &str {
        self.options().get_database().unwrap_or_default()
    }

    pub(super) fn has_several_hosts(&self) -> bool {
        self.options.len() > 1
    }

    /// Returns the same hosts with modified options.
    pub(super) fn map_options(&self, change: impl Fn(PgConnectOptions) -> PgConnectOptions) -> Self {
        let options = self.options.iter().cloned().map(change).collect();
        Self { options, ..self.clone() }
    }

    /// Connects to a host that accepts writes.
    pub(super) async fn connect(&self) -> Result<PgConnection, ConnectError> {
        Ok(self.open(Purpose::Write).await?.connection)
    }

    /// Tries each host in turn until one accepts writes. For reads, a read-only host is also accepted if it
    /// is the only host.
    pub(super) async fn open(&self, purpose: Purpose) -> Result<Opened<PgConnection>, ConnectError> {
        let preferred = self.preferred.load(Relaxed);
        let host_count = self.options.len();
        let allows_read_only = purpose == Purpose::Read && host_count == 1;

        let mut failures = Vec::new();
        for index in (preferred..host_count).chain(0..preferred) {
            let mut guard = PreferredHostGuard { preferred: &self.preferred, next: (index + 1) % host_count };
            let failure = match timeout(self.connect_timeout, self.start_session(index)).await {
                Ok(Ok((connection, SessionAccess::Writable(server)))) => {
                    guard.next = index;
                    self.primary.set(server);
                    return Ok(Opened { connection, is_short_lived: false, primary: Some(server) });
                }
                Ok(Ok((connection, SessionAccess::ReadOnly))) if allows_read_only => {
                    return Ok(Opened { connection, is_short_lived: true, primary: self.primary.get() });
                }
                Ok(Ok((connection, access))) => {
                    _ = timeout(self.connect_timeout, connection.close()).await;
                    match access {
                        SessionAccess::ReadOnly => HostFailure::ReadOnly,
                        SessionAccess::Replaced => HostFailure::Replaced,
                        _ => HostFailure::Pooler,
                    }
                }
                Ok(Err(error)) => HostFailure::Failed(error),
                Err(_) => HostFailure::TimedOut(self.connect_timeout),
            };
            failures.push(failure);
        }

        // Restore the order of the URL.
        failures.rotate_right(preferred);
        Err(ConnectError { failures })
    }

    /// Connects to one host, and finds out what the session can do.
    async fn start_session(&self, index: usize) -> sqlx::Result<(PgConnection, SessionAccess)> {
        let mut connection = tls::with_current_files(&self.options[index]).connect().await?;
        let access = settings::prepare(&mut connection).await?;

        // A writable server on an older timeline than one seen before is a former primary.
        if self.has_several_hosts()
            && matches!(access, SessionAccess::Writable(_))
            && let Some(timeline) = settings::timeline(&mut connection).await
            && timeline < self.timeline.fetch_max(timeline, Relaxed)
        {
            return Ok((connection, SessionAccess::Replaced));
        }

        if matches!(access, SessionAccess::Writable(_) | SessionAccess::ReadOnly) {
            self.pin.check(&mut connection).await?;
        }
        Ok((connection, access))
    }
}

/// Records which host to try next when dropped, so that this also happens on cancellation.
struct PreferredHostGuard<'a> {
    preferred: &'a AtomicUsize,
    next: usize,
}

impl Drop for PreferredHostGuard<'_> {
    fn drop(&mut self) {
        self.preferred.store(self.next, Relaxed);
    }
}

impl ConnectError {
    /// Whether a host responded that the database does not exist.
    pub(super) fn is_database_missing(&self) -> bool {
        self.failures.iter().any(|failure| {
            matches!(
                failure,
                HostFailure::Failed(error) if error_code(error).as_deref() == Some(INVALID_CATALOG_NAME)
            )
        })
    }
}

/// Written by hand, because the options contain the password.
impl fmt::Debug for HostList {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("HostList").finish_non_exhaustive()
    }
}

/// The resulting error is always retryable, because no statement was sent.
impl From<ConnectError> for sqlx::Error {
    fn from(error: ConnectError) -> Self {
        let has_read_only_host =
            error.failures.iter().any(|failure| matches!(failure, HostFailure::ReadOnly));
        if has_read_only_host { cannot_write(error) } else { io::Error::other(error).into() }
    }
}

impl std::error::Error for ConnectError {}

impl fmt::Display for ConnectError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if let [failure] = self.failures.as_slice() {
            return write!(f, "cannot connect: {failure}");
        }
        f.write_str("cannot connect")?;
        for (number, failure) in (1..).zip(&self.failures) {
            write!(f, "; host {number}: {failure}")?;
        }
        Ok(())
    }
}

impl fmt::Display for HostFailure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Failed(error) if error_code(error).as_deref() == Some(PROTOCOL_VIOLATION) => {
                write!(f, "{error}; {POOLER_ADVICE}")
            }
            // The driver's message would reveal the offending character of the password.
            Self::Failed(sqlx::Error::Configuration(reason))
                if reason.to_string().contains("saslprep password") =>
            {
                f.write_str("the password has a character that SASLprep (RFC 4013) does not allow")
            }
            Self::Failed(error) => match tls::remedy(&error.to_string()) {
                Some(remedy) => write!(f, "{error}; {remedy}"),
                None => error.fmt(f),
            },
            Self::TimedOut(limit) => write!(f, "the server did not respond within {limit:.0?}"),
            Self::ReadOnly => f.write_str(READ_ONLY),
            Self::Replaced => {
                f.write_str("this server is a former primary with stale data; make it a standby")
            }
            Self::Pooler => f.write_str(POOLER_ADVICE),
        }
    }
}
