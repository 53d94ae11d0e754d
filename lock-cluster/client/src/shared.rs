//! The state behind a `LockClient`. Tracks the current session, and opens a new one when needed.
//!
//! A session is the lease that owns the client's locks. A new one is needed if the current one may have
//! expired, was retired, or has too many unacknowledged acquires.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use lock_api::{Call, CallResponse, OpenSession, Reason};
use lock_core::limits::CLIENT_TOKEN_FLOOR_MAX;
use lock_core::{AcquireId, FencingToken, Label, SessionId, TtlMs};
use tokio::runtime::Handle;
use tokio::sync::OwnedMutexGuard;
use tokio::task::JoinHandle;
use tokio::time::{Instant, sleep_until, timeout, timeout_at};
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;
use uuid::Uuid;

use crate::error::LockError;
use crate::rules;
use crate::session::{self, SessionLog, SharedSession};
use crate::token_floor::TokenFloor;
use crate::transport::{CallOutcome, Transport};

/// How long opening a session waits for a response before another member is also asked.
const OPEN_HEDGE_AFTER: Duration = Duration::from_millis(1_500);
/// How long an open continues after the caller's deadline. Otherwise callers with short deadlines, such as
/// readiness checks, would never get a session from a distant cluster.
const OPEN_GRACE: Duration = Duration::from_secs(15);
/// How long `close` waits for the background tasks.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(3);

/// State shared by a client's clones, attempts and background tasks.
#[derive(Debug)]
pub(crate) struct Shared {
    pub(crate) transport: Arc<Transport>,
    ttl: TtlMs,
    label: Label,
    log: Arc<SessionLog>,
    token_floor: Mutex<TokenFloor>,
    session: Mutex<Option<Arc<SharedSession>>>,
    /// Held while opening a session, so that concurrent acquires open only one.
    open_lock: Arc<tokio::sync::Mutex<()>>,
    /// Cancelled when the client is closed or dropped.
    closing: CancellationToken,
    tasks: TaskTracker,
    /// Needed to release a grant that is dropped outside a runtime.
    runtime: Handle,
}

impl Shared {
    pub(crate) fn new(transport: Transport, ttl: TtlMs, label: Label, token_floor: u64) -> Self {
        let mut floor = TokenFloor::default();
        floor.raise(token_floor);
        Self {
            transport: Arc::new(transport),
            ttl,
            log: Arc::new(SessionLog::new(label.clone())),
            label,
            token_floor: Mutex::new(floor),
            session: Mutex::default(),
            open_lock: Arc::default(),
            closing: CancellationToken::new(),
            tasks: TaskTracker::new(),
            runtime: Handle::current(),
        }
    }

    /// Returns the floor for the tokens of the next session.
    pub(crate) fn token_floor(&self) -> MutexGuard<'_, TokenFloor> {
        self.token_floor.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Tells the keep-alive tasks to close their sessions, and waits for all background tasks, up to
    /// [`CLOSE_TIMEOUT`].
    pub(crate) async fn close(&self) {
        self.closing.cancel();
        self.tasks.close();
        if timeout(CLOSE_TIMEOUT, self.tasks.wait()).await.is_err() {
            let label = self.label.as_str();
            tracing::warn!(service.instance = label, "some locks are still held until their session expires");
        }
    }

    /// Spawns a background task that [`Shared::close`] waits for.
    pub(crate) fn spawn<T: Send + 'static>(
        &self,
        work: impl Future<Output = T> + Send + 'static,
    ) -> JoinHandle<T> {
        self.tasks.spawn_on(work, &self.runtime)
    }

    /// Returns the most recently opened session, which may be lost by now.
    pub(crate) fn session(&self) -> Option<Arc<SharedSession>> {
        self.session.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    /// Assigns the id for a new acquire attempt, in a new session if the current one accepts no more.
    pub(crate) async fn begin_attempt(
        self: &Arc<Self>,
        deadline: Instant,
    ) -> Result<(Arc<SharedSession>, AcquireId), LockError> {
        let try_begin = || {
            let session = self.session()?;
            let id = session.begin()?;
            self.log.record_live_session();
            Some((session, id))
        };
        loop {
            if self.closing.is_cancelled() {
                return Err(LockError::unavailable("the lock client is closed"));
            }
            if let Some(attempt) = try_begin() {
                return Ok(attempt);
            }

            let open_guard = timeout_at(deadline, self.open_lock.clone().lock_owned()).await;
            let open_guard = open_guard.map_err(|_| self.open_timeout_error())?;
            // Another caller may have opened a session during the wait for the lock.
            if let Some(attempt) = try_begin() {
                return Ok(attempt);
            }

            // Open in a separate task, so the session is still kept alive and eventually closed if this
            // future is dropped.
            let task = self.spawn(open_session(self.clone(), deadline, open_guard));
            let opened = timeout_at(deadline, task).await.map_err(|_| self.open_timeout_error())?;
            opened.unwrap_or_else(|join_error| Err(LockError::unavailable(join_error.to_string())))?;
        }
    }

    /// Adds the likely cause to a timeout, if the cluster is too slow for the TTL.
    pub(crate) fn explain(&self, error: LockError) -> LockError {
        match (error, self.transport.slowness_advice(Duration::from_millis(self.ttl.get()))) {
            (LockError::Unavailable { detail }, Some(advice)) => {
                LockError::unavailable(format!("{detail}; {advice}"))
            }
            (error, _) => error,
        }
    }

    /// Returns the error for a session that did not open in time, with the transport's last failure if any.
    fn open_timeout_error(&self) -> LockError {
        let failure = self.transport.last_failure();
        LockError::unavailable(failure.as_deref().unwrap_or("timed out opening a session"))
    }
}

impl Drop for Shared {
    fn drop(&mut self) {
        // This tells the keep-alive task, which does not own `Shared`, to close the session.
        self.closing.cancel();
    }
}

/// Opens a session and makes it the current one. If the cluster rejects the token floor, this only drops it,
/// and the caller tries again.
async fn open_session(
    shared: Arc<Shared>,
    deadline: Instant,
    _open_guard: OwnedMutexGuard<()>,
) -> Result<(), LockError> {
    // A random (v4) UUID, because anyone who guesses the id can close the session.
    let id = SessionId::new(Uuid::new_v4());
    let floor = shared.token_floor().get();
    let token_floor = (floor > 0).then(|| FencingToken::new(floor));
    let open = OpenSession { ttl_ms: shared.ttl, label: shared.label.clone(), token_floor };
    let next_request = || (Call::Open(id, open.clone()), OPEN_HEDGE_AFTER);

    // After the caller's deadline, give up as soon as the client closes.
    let abandoned = async {
        sleep_until(deadline).await;
        shared.closing.cancelled().await;
    };
    // A retried open renews the session, so the TTL counts from when the successful request was sent.
    let CallOutcome { response, sent_at, .. } = tokio::select! {
        outcome = shared.transport.call(deadline + OPEN_GRACE, next_request) => outcome?,
        () = abandoned => return Err(shared.open_timeout_error()),
    };
    // The TTL and the label are valid by their types, so only the floor can be invalid.
    if floor > CLIENT_TOKEN_FLOOR_MAX
        && response.as_ref().is_err_and(|problem| problem.reason == Reason::InvalidRequest)
    {
        shared.token_floor().drop_rejected(floor);
        tracing::warn!(
            service.instance = shared.label.as_str(),
            token_floor = floor,
            "the lock cluster rejected a token floor above 2^61, so it is ignored: repair the row with \
             this token"
        );
        return Ok(());
    }
    let CallResponse::Opened(opened) = response? else {
        return Err(LockError::unavailable("a member's response does not match the request"));
    };

    let session = Arc::new(SharedSession::new(rules::Session::new(id, opened.ttl_ms, sent_at)));
    let log = shared.log.clone();
    shared.spawn(session::run(session.clone(), log, shared.transport.clone(), shared.closing.clone()));

    // The previous session takes no new attempts, and is closed when its last one has finished.
    let previous = shared.session.lock().unwrap_or_else(PoisonError::into_inner).replace(session);
    if let Some(previous) = previous {
        previous.update(rules::Session::retire);
    }
    Ok(())
}
