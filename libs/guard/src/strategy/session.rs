//! The session pool, keep-alives and reconnects shared by the Redis, etcd and Consul clients.
//!
//! A lock belongs to a session, which expires unless kept alive. A request has exclusive use of a session
//! while it waits for and holds its lock, then returns it to the pool. So a request that stops waiting can
//! end its session, which cancels everything it asked the server for.

use std::fmt::Debug;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering::Relaxed};
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use ticketing_types::Strategy;
use tokio::runtime::Handle;
use tokio::task::AbortHandle;
use tokio::time::{sleep, timeout};

use super::{Acquiring, HeldLock, LockService, Releasing};
use crate::GuardError;

/// The timeout for every call except the lock wait.
pub(crate) const CALL_TIMEOUT: Duration = Duration::from_secs(2);
/// How often a waiting request checks that the server still responds. With [`CALL_TIMEOUT`], it gives up
/// within 3 seconds.
const CHECK_INTERVAL: Duration = Duration::from_millis(500);
/// How many keep-alives a lock holder sends per TTL.
const KEEP_ALIVES_PER_TTL: u32 = 4;
/// The shortest time between two reconnects. It exceeds [`CALL_TIMEOUT`], so most calls that were still using
/// the old connections have failed by then.
const RECONNECT_INTERVAL: Duration = Duration::from_secs(3);

/// A server's response, or an error message for the log.
pub(crate) type ServerResult<T> = Result<T, String>;

/// A server that grants locks to sessions.
pub(crate) trait SessionServer: Debug + Send + Sync + 'static {
    /// The strategy that errors and log lines name.
    const STRATEGY: Strategy;
    /// See [`LockService::has_queue`].
    const HAS_QUEUE: bool;

    /// How long the server keeps a session that is not kept alive.
    fn ttl(&self) -> Duration;

    /// Counts retried calls. The original of such a call may still reach the server, so a session opened
    /// before a retry is ended instead of reused.
    fn retried_calls(&self) -> usize {
        0
    }

    /// Replaces connections that may be dead. After a failover, a proxy or firewall can drop their packets
    /// without closing them, so only a failed call reveals it.
    fn reconnect(&self);

    /// Whether an earlier error may recur until the next reconnect.
    fn needs_reconnect(&self) -> bool {
        false
    }

    /// Opens a session and returns its id.
    fn open(&self) -> impl Future<Output = ServerResult<String>> + Send;

    /// Keeps a session and its locks alive. Returns `false` if the server has ended the session or released a
    /// lock.
    fn keep_alive(&self, session: &str, held: &[String]) -> impl Future<Output = ServerResult<bool>> + Send;

    /// Waits until the session holds all of `names`, which are sorted. Returns the fencing token, if any.
    fn lock(&self, session: &str, names: &[String])
    -> impl Future<Output = ServerResult<Option<u64>>> + Send;

    /// Releases the locks. The session can be used again.
    fn unlock(&self, session: &str, names: &[String]) -> impl Future<Output = ServerResult<()>> + Send;

    /// Ends the session, which may have some of the locks or wait for them.
    fn end(&self, session: &str, names: &[String]) -> impl Future<Output = ServerResult<()>> + Send;
}

/// Turns a [`SessionServer`] into a [`LockService`] by lending each request a session.
#[derive(Debug)]
pub(crate) struct SessionPool<S> {
    server: S,
    idle: Mutex<Vec<Arc<Session>>>,
    reconnected_at: Mutex<Option<tokio::time::Instant>>,
}

#[derive(Debug)]
struct Session {
    id: String,
    /// The session's local deadline. Measured from before the last successful keep-alive was sent, so it
    /// passes before the server's.
    alive_until: Mutex<Instant>,
    /// How many [`PauseGuard`]s exist.
    pauses: AtomicU32,
    retried_calls_at_open: usize,
}

impl Session {
    fn time_left(&self) -> Duration {
        let alive_until = *self.alive_until.lock();
        alive_until.saturating_duration_since(Instant::now())
    }

    fn set_alive_until(&self, until: Instant) {
        *self.alive_until.lock() = until;
    }
}

impl<S: SessionServer> LockService for SessionPool<S> {
    fn acquire(self: Arc<Self>, names: &[String], wait: Duration) -> Acquiring<'_> {
        Box::pin(async move { self.lock(names, wait).await })
    }

    fn has_queue(&self) -> bool {
        S::HAS_QUEUE
    }
}

impl<S: SessionServer> SessionPool<S> {
    pub(crate) fn new(server: S) -> Arc<Self> {
        Arc::new(Self { server, idle: Mutex::default(), reconnected_at: Mutex::default() })
    }

    /// Acquires all of `names` in a session that no other request is using.
    async fn lock(
        self: &Arc<Self>,
        names: &[String],
        wait: Duration,
    ) -> Result<Box<dyn HeldLock>, GuardError> {
        let started_at = Instant::now();
        let unavailable = |why| GuardError::Unavailable { strategy: S::STRATEGY, why };
        // The rate limit may have skipped the reconnect after an earlier error.
        if self.server.needs_reconnect() {
            self.reconnect();
        }

        // Create `lock` before the wait, so that its drop also cleans up after an error or a cancellation.
        let session = self.take_session().await.map_err(unavailable)?;
        let request = LockRequest { pool: self.clone(), session, names: names.to_vec(), is_held: false };
        let mut lock = SessionLock { request: Some(request), token: None, keep_alive_task: None };

        // Wait for the grant. Meanwhile, frequent keep-alives detect a server that has stopped responding.
        let request = lock.request.as_mut().expect("not released yet");
        let remaining_wait = wait.saturating_sub(started_at.elapsed());
        lock.token = tokio::select! {
            result = timeout(remaining_wait, self.server.lock(&request.session.id, names)) => {
                let result = result.map_err(|_| GuardError::WaitTimeout)?;
                result.inspect_err(|_| self.reconnect()).map_err(unavailable)?
            }
            why = self.keep_alive_until_failure(&request.session, &[], CHECK_INTERVAL) => {
                return Err(unavailable(why));
            }
        };

        request.is_held = true;
        lock.keep_alive_task = Some(self.spawn_keep_alive(request.session.clone(), names.to_vec()));
        Ok(Box::new(lock))
    }

    /// Keeps held locks alive in the background. After a failure, it keeps trying until the session expires.
    fn spawn_keep_alive(self: &Arc<Self>, session: Arc<Session>, names: Vec<String>) -> AbortHandle {
        let pool = self.clone();
        let task = tokio::spawn(async move {
            let interval = pool.server.ttl() / KEEP_ALIVES_PER_TTL;
            while !session.time_left().is_zero() {
                let why = pool.keep_alive_until_failure(&session, &names, interval).await;
                tracing::warn!(strategy = %S::STRATEGY, why, "lock keep-alive failed");
            }
        });
        task.abort_handle()
    }

    /// Returns an idle session with more than half its TTL left, or opens a new one.
    async fn take_session(&self) -> ServerResult<Arc<Session>> {
        let half_ttl = self.server.ttl() / 2;
        let idle = {
            let mut idle = self.idle.lock();
            idle.retain(|session| session.time_left() > half_ttl);
            idle.pop()
        };
        if let Some(session) = idle {
            return Ok(session);
        }

        let alive_until = Instant::now() + self.server.ttl();
        let id = self.call(self.server.open()).await?;
        Ok(Arc::new(Session {
            id,
            retried_calls_at_open: self.server.retried_calls(),
            alive_until: Mutex::new(alive_until),
            pauses: AtomicU32::new(0),
        }))
    }

    /// Sends keep-alives, except during a simulated pause. Returns why one failed.
    async fn keep_alive_until_failure(
        &self,
        session: &Session,
        held: &[String],
        interval: Duration,
    ) -> String {
        loop {
            sleep(interval.min(self.server.ttl() / KEEP_ALIVES_PER_TTL)).await;
            if session.pauses.load(Relaxed) > 0 {
                continue;
            }

            let sent_at = Instant::now();
            match self.call(self.server.keep_alive(&session.id, held)).await {
                Ok(true) => session.set_alive_until(sent_at + self.server.ttl()),
                Ok(false) => {
                    session.set_alive_until(sent_at);
                    return "the session expired or was revoked".to_owned();
                }
                Err(why) => return why,
            }
        }
    }

    /// Waits at most [`CALL_TIMEOUT`] for a call, and reconnects if it fails.
    async fn call<T>(&self, call: impl Future<Output = ServerResult<T>>) -> ServerResult<T> {
        let result = timeout(CALL_TIMEOUT, call).await;
        let result = result.unwrap_or_else(|_| Err(format!("no response within {CALL_TIMEOUT:?}")));
        result.inspect_err(|_| self.reconnect())
    }

    /// Reconnects, unless that was done recently: a slow server must not get a flood of new connections.
    fn reconnect(&self) {
        let mut reconnected_at = self.reconnected_at.lock();
        if reconnected_at.is_none_or(|at| at.elapsed() >= RECONNECT_INTERVAL) {
            *reconnected_at = Some(tokio::time::Instant::now());
            self.server.reconnect();
        }
    }
}

/// A request's state on the server: its locks, or its places in their queues.
#[derive(Debug)]
struct LockRequest<S> {
    pool: Arc<SessionPool<S>>,
    session: Arc<Session>,
    names: Vec<String>,
    is_held: bool,
}

impl<S: SessionServer> LockRequest<S> {
    /// Releases the locks and returns the session to the pool. Ends the session instead if one of its calls
    /// may still take effect: after an unfinished lock wait, a failed unlock, or a retry.
    async fn release(self) {
        let Self { pool, session, names, is_held } = self;
        let server = &pool.server;
        let was_unlocked = is_held && pool.call(server.unlock(&session.id, &names)).await.is_ok();
        let is_reusable = was_unlocked && session.retried_calls_at_open == server.retried_calls();
        if is_reusable {
            pool.idle.lock().push(session);
        } else if let Err(why) = pool.call(server.end(&session.id, &names)).await {
            tracing::warn!(strategy = %S::STRATEGY, why, "cannot close the lock session; it will expire");
        }
    }
}

/// Owns a [`LockRequest`], and releases it in the background when dropped.
#[derive(Debug)]
struct SessionLock<S: SessionServer> {
    /// `None` after its release.
    request: Option<LockRequest<S>>,
    token: Option<u64>,
    keep_alive_task: Option<AbortHandle>,
}

impl<S: SessionServer> HeldLock for SessionLock<S> {
    fn fencing_token(&self) -> Option<u64> {
        self.token
    }

    fn is_lost(&self) -> bool {
        self.request.as_ref().is_none_or(|request| request.session.time_left().is_zero())
    }

    fn pause_keep_alive(&self) -> Box<dyn Send> {
        Box::new(self.request.as_ref().map(|request| {
            request.session.pauses.fetch_add(1, Relaxed);
            PauseGuard(request.session.clone())
        }))
    }

    fn release(mut self: Box<Self>) -> Releasing {
        Box::pin(self.request.take().expect("a lock is released once").release())
    }
}

impl<S: SessionServer> Drop for SessionLock<S> {
    fn drop(&mut self) {
        if let Some(keep_alive_task) = &self.keep_alive_task {
            keep_alive_task.abort();
        }
        if let (Some(request), Ok(runtime)) = (self.request.take(), Handle::try_current()) {
            runtime.spawn(request.release());
        }
    }
}

/// Suspends a session's keep-alives until it is dropped.
struct PauseGuard(Arc<Session>);

impl Drop for PauseGuard {
    fn drop(&mut self) {
        self.0.pauses.fetch_sub(1, Relaxed);
    }
}

#[cfg(test)]
mod tests;
