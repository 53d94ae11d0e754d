//! [`LockClient`]: acquires locks through a session, the lease that all its clones share.
//!
//! An acquire makes one or more *attempts*. The transport resends an attempt under the same id until it gets
//! a final response. A new attempt begins if the cluster has ended the previous one, or if its session is
//! lost or unusable.

use std::sync::Arc;
use std::time::Duration;

use lock_api::{Acquire, Call};
use lock_core::limits::WAIT_MS_MAX;
use lock_core::{Label, LockNames, TtlMs, WaitMs};
use tokio::time::{Instant, timeout_at};
use uuid::Uuid;

use crate::config::ClientConfig;
use crate::error::LockError;
use crate::grant::{Attempt, Grant};
use crate::rules::{self, Acquired};
use crate::session::KeepAlivePause;
use crate::shared::Shared;
use crate::transport::{CallOutcome, Transport};

/// How long an acquire keeps trying after its wait timeout: two elections on a busy cluster.
const RESPONSE_GRACE: Duration = Duration::from_secs(4);
/// How long after its wait timeout an acquire is hedged to the next member.
const ACQUIRE_HEDGE_AFTER: Duration = Duration::from_millis(2_500);

/// A client of the lock cluster. Clones share one session.
///
/// The session is closed in the background after the last clone and the last [`Grant`] were dropped.
#[derive(Clone, Debug)]
pub struct LockClient {
    shared: Arc<Shared>,
}

impl LockClient {
    /// Creates a client of the cluster at `config.urls`. The first acquire opens the session, so a process
    /// can start before its lock cluster.
    ///
    /// # Errors
    /// [`LockError::Invalid`] if there is no URL or a malformed one, or if the time to live or the label is
    /// out of range.
    pub async fn connect(config: ClientConfig) -> Result<Self, LockError> {
        Self::with_transport(Transport::new(&config)?, &config)
    }

    /// Like [`LockClient::connect`], for a program that takes many uncontended locks, and drops its grants.
    ///
    /// To write fewer log entries, the cluster may delay this client's calls: an acquire by up to 5 ms while
    /// any lock has waiters, and a release by up to 20 ms while its own lock has none. So do not wait
    /// for [`Grant::release`] in a loop.
    ///
    /// # Errors
    /// Those of [`LockClient::connect`].
    pub async fn connect_with_batching_delay(config: ClientConfig) -> Result<Self, LockError> {
        Self::with_transport(Transport::new(&config)?.with_batching_delay(), &config)
    }

    pub(crate) fn with_transport(transport: Transport, config: &ClientConfig) -> Result<Self, LockError> {
        let ttl = TtlMs::new(millis(config.ttl)).map_err(out_of_range("session TTL"))?;
        let label = Label::parse(&config.label).map_err(out_of_range("session label"))?;
        Ok(Self { shared: Arc::new(Shared::new(transport, ttl, label, config.token_floor)) })
    }

    /// Acquires all of `names` or none. Waits up to `wait` for them, and some seconds longer while the
    /// cluster has no leader. Dropping the future gives up the place in the queue.
    ///
    /// # Errors
    /// [`LockError::Held`] or [`LockError::WaitTimeout`] if another session holds one of the locks;
    /// [`LockError::Unavailable`] if no member responded; [`LockError::Invalid`] if the names or the wait are
    /// out of range.
    pub async fn acquire(&self, names: &[String], wait: Duration) -> Result<Grant, LockError> {
        self.acquire_traced(names, wait, None).await
    }

    /// Like [`LockClient::acquire`], but the leader also adds its span to the trace in `traceparent` (W3C
    /// Trace Context).
    ///
    /// # Errors
    /// Those of [`LockClient::acquire`].
    #[tracing::instrument(level = "debug", skip_all, fields(lock.name = ?names, fencing_token))]
    pub async fn acquire_traced(
        &self,
        names: &[String],
        wait: Duration,
        traceparent: Option<String>,
    ) -> Result<Grant, LockError> {
        // Only validate `wait` here. Each request below carries the time that is left of it.
        WaitMs::new(millis(wait)).map_err(out_of_range("wait timeout"))?;
        let names = LockNames::parse(names).map_err(out_of_range("lock names"))?;

        let started_at = Instant::now();
        // Allow a distant cluster three commits: the session, the acquire and the wait's expiry.
        let deadline = || started_at + wait + RESPONSE_GRACE + 3 * self.response_time();
        let explain = |error| self.shared.explain(error);
        let mut has_replaced_session = false;
        loop {
            let attempt = Attempt::begin(&self.shared, deadline()).await.map_err(explain)?;
            let session = &attempt.session;
            let acquire_id = attempt.id;

            // The transport calls this again for each retry.
            let next_request = || {
                let remaining_wait = wait.saturating_sub(started_at.elapsed());
                let wait_ms = WaitMs::new(millis(remaining_wait).min(WAIT_MS_MAX)).unwrap_or(WaitMs::ZERO);
                let names = names.clone();
                let traceparent = traceparent.clone();
                let acquire = Acquire { acquire_id, names, wait_ms, traceparent };
                (Call::Acquire(session.id, acquire), remaining_wait + ACQUIRE_HEDGE_AFTER)
            };
            let CallOutcome { response, in_doubt, .. } = tokio::select! {
                outcome = self.shared.transport.call(deadline(), next_request) => outcome.map_err(explain)?,
                () = session.lost() => continue,
            };

            match session.update(|rules| rules.acquired(acquire_id, response, in_doubt)) {
                Acquired::Granted(granted) if !session.is_lost() => {
                    let token = granted.fencing_token.get();
                    self.shared.token_floor().raise(token);
                    tracing::Span::current().record("fencing_token", token);
                    return Ok(Grant::new(attempt, token, &granted.names));
                }
                // The grant came too late for its session, or the cluster ended the attempt. Queue again.
                Acquired::Granted(_) | Acquired::Ended => {}
                // Retry in a new session, but only once.
                Acquired::SessionUnusable(_) if !has_replaced_session => has_replaced_session = true,
                Acquired::SessionUnusable(problem) | Acquired::Rejected(problem) => {
                    return Err(problem.into());
                }
                Acquired::Held if wait.is_zero() => return Err(LockError::Held),
                Acquired::Held => return Err(LockError::WaitTimeout),
            }
        }
    }

    /// Checks whether this client can get locks now. Opens a session if there is none, and releases an
    /// unused acquire id. That affects no lock, but needs a leader and a quorum, as an acquire does.
    ///
    /// # Errors
    /// The error that an acquire would return.
    pub async fn check(&self, within: Duration) -> Result<(), LockError> {
        let deadline = Instant::now() + within;
        let attempt = Attempt::begin(&self.shared, deadline).await?;
        let timed_out = |_| LockError::unavailable("request timed out");
        timeout_at(deadline, attempt.release()).await.map_err(timed_out)?
    }

    /// Returns the leader's latest response time for a session open or keep-alive, or zero before the first.
    /// Acquiring a free lock takes about as long. Use it to scale your deadlines for a distant cluster.
    pub fn response_time(&self) -> Duration {
        self.shared.transport.response_time()
    }

    /// Makes the tokens of later acquires higher than `token`. Call it when your storage rejects a write
    /// because it has already seen `token`: a cluster that lost its data restarts from a lower one.
    ///
    /// The cluster rejects a token above 2^61, unless its own have reached it. The client then logs a warning
    /// and drops that floor, so that one damaged row does not block other locks.
    pub fn raise_token_floor(&self, token: u64) {
        if !self.shared.token_floor().raise(token) {
            return;
        }
        // The floor is sent only when a session opens, so retire this one. Its grants stay valid.
        if let Some(session) = self.shared.session() {
            session.update(rules::Session::retire);
        }
    }

    /// Returns the open session's id. Keep it secret: anyone who knows it can close the session.
    pub fn session_id(&self) -> Option<Uuid> {
        self.shared.session().filter(|session| !session.is_lost()).map(|session| session.id.get())
    }

    /// Stops the keep-alive of the open session until the returned value is dropped.
    pub fn pause_keep_alive(&self) -> Option<KeepAlivePause> {
        self.shared.session().map(|session| session.pause())
    }

    /// Closes the session, which releases all its locks, and waits up to three seconds for that. Later
    /// acquires fail with [`LockError::Unavailable`].
    pub async fn close(&self) {
        self.shared.close().await;
    }
}

fn millis(time: Duration) -> u64 {
    u64::try_from(time.as_millis()).unwrap_or(u64::MAX)
}

/// Returns a `map_err` function that names the invalid argument.
fn out_of_range<E: std::fmt::Display>(what: &str) -> impl Fn(E) -> LockError {
    move |error| LockError::invalid("invalid-request", format!("{what}: {error}"))
}
