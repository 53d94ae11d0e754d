//! [`HostList`]: the servers in a database URL, and how one is chosen for a new connection.
//!
//! A connection goes to the first host that accepts writes, even for reads, because a standby could return
//! stale data.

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
    code_of,
    parameters::Parameters,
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
const INVALID_CATALOG_NAME: &str = "3D000";

const NO_POOLER: &str = "a connection pooler such as PgBouncer does not forward the settings that the shop \
    needs; connect directly to PostgreSQL";

/// The same database on one or more hosts.
#[derive(Clone)]
pub(super) struct HostList {
    options: Vec<PgConnectOptions>,
    /// The connect timeout per host.
    connect_max: Duration,
    /// The host to try first. Remembering it lets an unresponsive host delay one connection instead of all.
    first: Arc<AtomicUsize>,
    pub(super) primary: Arc<Primary>,
    /// The highest WAL timeline seen on a primary. Promoting a standby starts a higher one.
    timeline: Arc<AtomicU32>,
}

/// Why each host cannot be used, in the order of the URL.
#[derive(Debug)]
pub(super) struct NotConnected(pub(super) Vec<Cause>);

#[derive(Debug)]
pub(super) enum Cause {
    Failed(sqlx::Error),
    TimedOut(Duration),
    ReadOnly,
    Replaced,
    Pooler,
}

impl HostList {
    pub(super) fn new(parameters: &Parameters) -> anyhow::Result<Self> {
        let options = parameters.hosts()?;
        let connect_max = parameters.connect_timeout()?.unwrap_or(WAIT_MAX / options.len() as u32);
        Ok(Self {
            options,
            connect_max,
            first: Arc::default(),
            primary: Arc::default(),
            timeline: Arc::default(),
        })
    }

    /// The options that all hosts share.
    pub(super) fn options(&self) -> &PgConnectOptions {
        &self.options[0]
    }

    pub(super) fn database(&self) -> &str {
        self.options().get_database().unwrap_or_default()
    }

    pub(super) fn are_several(&self) -> bool {
        self.options.len() > 1
    }

    /// Returns the same hosts with modified options.
    pub(super) fn with(&self, change: impl Fn(PgConnectOptions) -> PgConnectOptions) -> Self {
        let options = self.options.iter().cloned().map(change).collect();
        Self { options, ..self.clone() }
    }

    /// Connects to a host that accepts writes.
    pub(super) async fn connect(&self) -> Result<PgConnection, NotConnected> {
        Ok(self.open(false).await?.connection)
    }

    /// Tries each host in turn until one accepts writes. If `only_reads` is set and there is just one host,
    /// it may be read-only.
    pub(super) async fn open(&self, only_reads: bool) -> Result<Opened<PgConnection>, NotConnected> {
        let first = self.first.load(Relaxed);
        let count = self.options.len();
        let mut causes = Vec::new();
        for at in (first..count).chain(0..first) {
            let mut attempt = Attempt { first: &self.first, next: (at + 1) % count };
            causes.push(match timeout(self.connect_max, self.start_session(at)).await {
                Ok(Ok((connection, SessionAccess::Writable(server)))) => {
                    attempt.next = at;
                    self.primary.set(server);
                    return Ok(Opened { connection, is_short_lived: false, primary: Some(server) });
                }
                Ok(Ok((connection, SessionAccess::ReadOnly))) if only_reads && count == 1 => {
                    return Ok(Opened { connection, is_short_lived: true, primary: self.primary.get() });
                }
                Ok(Ok((connection, session))) => {
                    _ = timeout(self.connect_max, connection.close()).await;
                    match session {
                        SessionAccess::ReadOnly => Cause::ReadOnly,
                        SessionAccess::Replaced => Cause::Replaced,
                        _ => Cause::Pooler,
                    }
                }
                Ok(Err(error)) => Cause::Failed(error),
                Err(_) => Cause::TimedOut(self.connect_max),
            });
        }
        causes.rotate_right(first);
        Err(NotConnected(causes))
    }

    async fn start_session(&self, at: usize) -> sqlx::Result<(PgConnection, SessionAccess)> {
        let mut connection = self.options[at].connect().await?;
        let session = settings::prepare(&mut connection).await?;
        if self.are_several()
            && matches!(session, SessionAccess::Writable(_))
            && let Some(timeline) = settings::timeline(&mut connection).await
            && timeline < self.timeline.fetch_max(timeline, Relaxed)
        {
            return Ok((connection, SessionAccess::Replaced));
        }
        Ok((connection, session))
    }
}

/// Records which host to try next when dropped, so that this also happens on cancellation.
struct Attempt<'a> {
    first: &'a AtomicUsize,
    next: usize,
}

impl Drop for Attempt<'_> {
    fn drop(&mut self) {
        self.first.store(self.next, Relaxed);
    }
}

impl NotConnected {
    /// Whether a host responded that the database does not exist.
    pub(super) fn is_database_missing(&self) -> bool {
        self.0.iter().any(|cause| {
            matches!(
                cause,
                Cause::Failed(error) if code_of(error).as_deref() == Some(INVALID_CATALOG_NAME)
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

/// Whatever the cause is, no statement was sent.
impl From<NotConnected> for sqlx::Error {
    fn from(error: NotConnected) -> Self {
        match error.0.iter().any(|cause| matches!(cause, Cause::ReadOnly)) {
            true => cannot_write(error),
            false => io::Error::other(error).into(),
        }
    }
}

impl std::error::Error for NotConnected {}

impl fmt::Display for NotConnected {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if let [cause] = self.0.as_slice() {
            return write!(f, "cannot connect: {cause}");
        }
        f.write_str("cannot connect")?;
        for (number, cause) in (1..).zip(&self.0) {
            write!(f, "; host {number}: {cause}")?;
        }
        Ok(())
    }
}

impl fmt::Display for Cause {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Failed(error) if code_of(error).as_deref() == Some(PROTOCOL_VIOLATION) => {
                write!(f, "{error}; {NO_POOLER}")
            }
            // The driver's message would show the character.
            Self::Failed(sqlx::Error::Configuration(why))
                if why.to_string().contains("saslprep password") =>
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
            Self::Pooler => f.write_str(NO_POOLER),
        }
    }
}
