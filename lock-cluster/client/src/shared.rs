//! The state behind a `LockClient`. Tracks the current session, and opens a new one when needed.

use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use lock_api::{Call, Done, OpenSession};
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
use crate::transport::{CallOutcome, Transport};

/// The hedging delay for opening a session.
const OPEN_HEDGE_AFTER: Duration = Duration::from_millis(1_500);
/// How long an open continues after the caller's deadline. Otherwise callers with short deadlines, such as
/// readiness checks, would never get a session from a distant cluster.
const OPEN_GRACE: Duration = Duration::from_secs(15);
/// How long `close` waits for pending releases.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(3);

/// State shared by a client's clones, attempts and background tasks.
#[derive(Debug)]
pub(crate) struct Shared {
    pub(crate) transport: Arc<Transport>,
    ttl: TtlMs,
    label: Label,
    log: Arc<SessionLog>,
    highest_token: AtomicU64,
    session: Mutex<Option<Arc<SharedSession>>>,
    /// Held while opening a session, so that concurrent acquires open only one.
    opening: Arc<tokio::sync::Mutex<()>>,
    closing: CancellationToken,
    tasks: TaskTracker,
    /// Needed to release a grant that is dropped outside a runtime.
    runtime: Handle,
}

impl Shared {
    pub(crate) fn new(transport: Transport, ttl: TtlMs, label: Label, token_floor: u64) -> Self {
        Self {
            transport: Arc::new(transport),
            ttl,
            log: Arc::new(SessionLog::new(label.clone())),
            label,
            highest_token: AtomicU64::new(token_floor),
            session: Mutex::default(),
            opening: Arc::default(),
            closing: CancellationToken::new(),
            tasks: TaskTracker::new(),
            runtime: Handle::current(),
        }
    }

    /// Makes the tokens of the next session higher than this one.
    pub(crate) fn remember_token(&self, token: u64) {
        self.highest_token.fetch_max(token, Ordering::Relaxed);
    }

    pub(crate) async fn close(&self) {
        self.closing.cancel();
        self.tasks.close();
        if timeout(CLOSE_TIMEOUT, self.tasks.wait()).await.is_err() {
            let label = self.label.as_str();
            tracing::warn!(service.instance = label, "some locks are still held until their session expires");
        }
    }

    pub(crate) fn spawn<T: Send + 'static>(
        &self,
        work: impl Future<Output = T> + Send + 'static,
    ) -> JoinHandle<T> {
        self.tasks.spawn_on(work, &self.runtime)
    }

    pub(crate) fn session(&self) -> Option<Arc<SharedSession>> {
        self.session.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    /// Begins an attempt, in a new session if the current one accepts no more.
    pub(crate) async fn begin(
        self: &Arc<Self>,
        deadline: Instant,
    ) -> Result<(Arc<SharedSession>, AcquireId), LockError> {
        let begin = || {
            let session = self.session()?;
            let id = session.begin()?;
            self.log.note_live_session();
            Some((session, id))
        };
        loop {
            if self.closing.is_cancelled() {
                return Err(LockError::unavailable("the lock client is closed"));
            }
            if let Some(attempt) = begin() {
                return Ok(attempt);
            }
            let opening = timeout_at(deadline, self.opening.clone().lock_owned()).await;
            let opening = opening.map_err(|_| self.no_session())?;
            if let Some(attempt) = begin() {
                return Ok(attempt);
            }
            // Open in a separate task, so the session is still kept alive and eventually closed if this
            // future is dropped.
            let task = self.spawn(open_session(self.clone(), deadline, opening));
            let opened = timeout_at(deadline, task).await.map_err(|_| self.no_session())?;
            opened.unwrap_or_else(|stopped| Err(LockError::unavailable(stopped.to_string())))?;
        }
    }

    fn no_session(&self) -> LockError {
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

/// Opens a session and makes it the current one.
async fn open_session(
    shared: Arc<Shared>,
    deadline: Instant,
    _opening: OwnedMutexGuard<()>,
) -> Result<(), LockError> {
    // Completely random, because the id is a secret.
    let id = SessionId::new(Uuid::new_v4());
    let highest_token = shared.highest_token.load(Ordering::Relaxed);
    let token_floor = (highest_token > 0).then(|| FencingToken::new(highest_token));
    let open = OpenSession { ttl_ms: shared.ttl, label: shared.label.clone(), token_floor };
    let next_request = || (Call::Open(id, open.clone()), OPEN_HEDGE_AFTER);
    let unwanted = async {
        sleep_until(deadline).await;
        shared.closing.cancelled().await;
    };
    // Reopening a session renews it, so its TTL counts from the request that got the response.
    let CallOutcome { answer, sent_at, .. } = tokio::select! {
        answered = shared.transport.call(deadline + OPEN_GRACE, next_request) => answered?,
        () = unwanted => return Err(shared.no_session()),
    };
    let Done::Opened(opened) = answer? else {
        return Err(LockError::unavailable("a member's response does not match the request"));
    };
    let session = Arc::new(SharedSession::new(rules::Session::new(id, opened.ttl_ms, sent_at)));
    let log = shared.log.clone();
    shared.spawn(session::run(session.clone(), log, shared.transport.clone(), shared.closing.clone()));
    let before = shared.session.lock().unwrap_or_else(PoisonError::into_inner).replace(session);
    if let Some(before) = before {
        before.change(rules::Session::retire);
    }
    Ok(())
}
