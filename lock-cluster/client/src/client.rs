//! The client: opens sessions, and acquires locks through them.

use std::future::Future;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use lock_api::{Acquire, Call, Done, OpenSession};
use lock_core::limits::WAIT_MS_MAX;
use lock_core::{FencingToken, Label, LockNames, SessionId, TtlMs, WaitMs};
use tokio::runtime::Handle;
use tokio::task::JoinHandle;
use tokio::time::{Instant, timeout, timeout_at};
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;
use uuid::Uuid;

use crate::clock;
use crate::config::ClientConfig;
use crate::error::LockError;
use crate::grant::{Attempt, Grant};
use crate::rules::{self, Acquired};
use crate::session::{self, KeepAlivePause, Session};
use crate::transport::Transport;

/// How long after its wait an acquire still looks for an answer: two elections of a busy cluster.
const ANSWER_GRACE: Duration = Duration::from_secs(4);
/// How long after the wait one node may take to answer.
const ACQUIRE_GRACE: Duration = Duration::from_millis(2_500);
/// How long one node may take to open a session.
const OPEN_MAX: Duration = Duration::from_millis(1_500);
/// How long [`LockClient::close`] waits for releases in progress.
const CLOSE_MAX: Duration = Duration::from_secs(3);

/// A client of the lock cluster. Clones share one session.
///
/// The session is closed in the background after the last clone and the last [`Grant`] were dropped.
#[derive(Clone, Debug)]
pub struct LockClient {
    inner: Arc<Inner>,
}

/// What clones, attempts and background tasks share.
#[derive(Debug)]
pub(crate) struct Inner {
    pub(crate) transport: Arc<Transport>,
    ttl: TtlMs,
    label: Label,
    highest_token: AtomicU64,
    session: Mutex<Option<Arc<Session>>>,
    /// Locked while a session is opened, so that many first acquires at the same time open only one.
    opening: tokio::sync::Mutex<()>,
    closing: CancellationToken,
    tasks: TaskTracker,
    /// For the release of a grant that is dropped outside of a runtime.
    runtime: Handle,
}

impl LockClient {
    /// Creates a client of the cluster at `config.urls`. The first acquire opens the session, so a process can start before
    /// its lock cluster.
    ///
    /// # Errors
    /// [`LockError::Invalid`] if there is no URL or a malformed one, or if the time to live or the label is out of range.
    pub async fn connect(config: ClientConfig) -> Result<Self, LockError> {
        let inner = Inner {
            transport: Arc::new(Transport::new(&config)?),
            ttl: TtlMs::new(millis(config.ttl)).map_err(out_of_range("the time to live"))?,
            label: Label::parse(&config.label).map_err(out_of_range("the label"))?,
            highest_token: AtomicU64::new(config.token_floor),
            session: Mutex::default(),
            opening: tokio::sync::Mutex::default(),
            closing: CancellationToken::new(),
            tasks: TaskTracker::new(),
            runtime: Handle::current(),
        };
        Ok(Self { inner: Arc::new(inner) })
    }

    /// Acquires all of `names` or none. Waits up to `wait` for them, and some seconds longer while the cluster has no
    /// leader. Dropping the future gives up the place in the queue.
    ///
    /// # Errors
    /// [`LockError::Held`] or [`LockError::WaitTimeout`] if another session holds one of the locks;
    /// [`LockError::Unavailable`] if no node answered; [`LockError::Invalid`] if the names or the wait are out of range.
    pub async fn acquire(&self, names: &[String], wait: Duration) -> Result<Grant, LockError> {
        self.acquire_traced(names, wait, None).await
    }

    /// Like [`LockClient::acquire`], but the leader also adds its part to the trace in `traceparent` (W3C Trace Context).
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
        WaitMs::new(millis(wait)).map_err(out_of_range("the wait"))?;
        let names = LockNames::parse(names).map_err(out_of_range("the names"))?;
        let begun = Instant::now();
        let deadline = begun + wait + ANSWER_GRACE;
        let mut has_new_session = false;
        loop {
            let attempt = self.inner.begin(deadline).await?;
            let (session, acquire_id) = (&attempt.session, attempt.id);
            let next_try = || {
                let wait = wait.saturating_sub(begun.elapsed());
                let wait_ms = WaitMs::new(millis(wait).min(WAIT_MS_MAX)).unwrap_or(WaitMs::ZERO);
                let (names, traceparent) = (names.clone(), traceparent.clone());
                let acquire = Acquire { acquire_id, names, wait_ms, traceparent };
                (Call::Acquire(session.id, acquire), wait + ACQUIRE_GRACE)
            };
            let (answer, in_doubt) = tokio::select! {
                answer = self.inner.transport.call(deadline, next_try) => answer?,
                () = session.lost() => continue,
            };
            match session.change(|rules| rules.acquired(acquire_id, answer, in_doubt)) {
                Acquired::Granted(granted) if !session.is_lost() => {
                    let token = granted.fencing_token.get();
                    self.inner.highest_token.fetch_max(token, Ordering::Relaxed);
                    tracing::Span::current().record("fencing_token", token);
                    return Ok(Grant::new(attempt, token, &granted.names));
                }
                // A new attempt, at the end of the queue, for the rest of the wait.
                Acquired::Granted(_) | Acquired::Ended => {}
                Acquired::SessionUnusable(_) if !has_new_session => has_new_session = true,
                Acquired::SessionUnusable(problem) | Acquired::Refused(problem) => return Err(problem.into()),
                Acquired::Held if wait.is_zero() => return Err(LockError::Held),
                Acquired::Held => return Err(LockError::WaitTimeout),
            }
        }
    }

    /// Checks whether this client can get locks now. Opens a session if there is none, and releases an acquire that was
    /// never sent. Like an acquire, this needs a leader and a majority.
    ///
    /// # Errors
    /// The error that an acquire would return.
    pub async fn check(&self, within: Duration) -> Result<(), LockError> {
        let deadline = Instant::now() + within;
        let attempt = self.inner.begin(deadline).await?;
        let late = |_| LockError::unavailable("no answer in time");
        timeout_at(deadline, attempt.release()).await.map_err(late)?
    }

    /// Makes the tokens of later acquires higher than `token`. Call it when the storage has refused a write because it has
    /// seen this token: a cluster that has lost its data counts from a lower one.
    pub fn raise_token_floor(&self, token: u64) {
        self.inner.highest_token.fetch_max(token, Ordering::Relaxed);
        // The cluster learns the floor when a session is opened. Grants of the old session continue.
        if let Some(session) = self.inner.session() {
            session.change(rules::Session::retire);
        }
    }

    /// The id of the open session. It is a secret of this client: with it, others could end the session.
    pub fn session_id(&self) -> Option<Uuid> {
        self.inner.session().filter(|session| !session.is_lost()).map(|session| session.id.get())
    }

    /// Stops the keep-alive of the open session until the returned value is dropped.
    pub fn pause_keep_alive(&self) -> Option<KeepAlivePause> {
        self.inner.session().map(|session| session.pause())
    }

    /// Closes the session, which releases all its locks, and waits up to three seconds for that. Later acquires fail with
    /// [`LockError::Unavailable`].
    pub async fn close(&self) {
        self.inner.closing.cancel();
        self.inner.tasks.close();
        if timeout(CLOSE_MAX, self.inner.tasks.wait()).await.is_err() {
            tracing::warn!("some locks are still held until their session expires");
        }
    }
}

impl Inner {
    pub(crate) fn spawn<T: Send + 'static>(
        &self,
        work: impl Future<Output = T> + Send + 'static,
    ) -> JoinHandle<T> {
        self.tasks.spawn_on(work, &self.runtime)
    }

    fn session(&self) -> Option<Arc<Session>> {
        self.session.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    /// Begins an attempt, in a new session if the current one accepts no more.
    async fn begin(self: &Arc<Self>, deadline: Instant) -> Result<Attempt, LockError> {
        let begin = || {
            let session = self.session()?;
            let id = session.begin()?;
            Some(Attempt::new(self.clone(), session, id))
        };
        loop {
            if self.closing.is_cancelled() {
                return Err(LockError::unavailable("the lock client is closed"));
            }
            if let Some(attempt) = begin() {
                return Ok(attempt);
            }
            let late = |_| LockError::unavailable("no session could be opened in time");
            let _opening = timeout_at(deadline, self.opening.lock()).await.map_err(late)?;
            if let Some(attempt) = begin() {
                return Ok(attempt);
            }
            // In its own task: a session that is opened after this future was dropped is still kept alive, and closed.
            let opened = self.spawn(open_session(self.clone(), deadline)).await;
            opened.unwrap_or_else(|stopped| Err(LockError::unavailable(stopped.to_string())))?;
        }
    }
}

impl Drop for Inner {
    fn drop(&mut self) {
        // This tells the keep-alive task, which does not own `Inner`, to close the session.
        self.closing.cancel();
    }
}

/// Opens a session and makes it the current one.
async fn open_session(inner: Arc<Inner>, deadline: Instant) -> Result<(), LockError> {
    // Completely random, because the id is a secret.
    let id = SessionId::new(Uuid::new_v4());
    let highest_token = inner.highest_token.load(Ordering::Relaxed);
    let token_floor = (highest_token > 0).then(|| FencingToken::new(highest_token));
    let open = OpenSession { ttl_ms: inner.ttl, label: inner.label.clone(), token_floor };
    // A repeated open keeps the session alive, so its time counts from the try that was answered.
    let mut sent_at = clock::now();
    let next_try = || {
        sent_at = clock::now();
        (Call::Open(id, open.clone()), OPEN_MAX)
    };
    let (answer, _) = inner.transport.call(deadline, next_try).await?;
    let Done::Opened(opened) = answer? else {
        return Err(LockError::unavailable("a node sent the answer to another call"));
    };
    let session = Arc::new(Session::new(rules::Session::new(id, opened.ttl_ms, sent_at)));
    inner.spawn(session::run(session.clone(), inner.transport.clone(), inner.closing.clone()));
    let before = inner.session.lock().unwrap_or_else(PoisonError::into_inner).replace(session);
    if let Some(before) = before {
        before.change(rules::Session::retire);
    }
    Ok(())
}

fn millis(time: Duration) -> u64 {
    u64::try_from(time.as_millis()).unwrap_or(u64::MAX)
}

fn out_of_range<E: std::fmt::Display>(what: &str) -> impl Fn(E) -> LockError {
    move |error| LockError::invalid("invalid-request", format!("{what}: {error}"))
}
