//! [`Sessions`]: what the clients of Redis, etcd and Consul have in common.
//!
//! A lock belongs to a session, which the server ends if it is not kept alive. Each request has a session for
//! itself while it waits for its lock and holds it; the next request uses the session again. So a request
//! that stops waiting can end its session, and the server forgets everything that the request has asked for.

use std::fmt::Debug;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering::Relaxed};
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use ticketing_types::Strategy;
use tokio::runtime::Handle;
use tokio::time::{sleep, timeout};

use super::{Acquiring, HeldLock, LockService, Releasing};
use crate::GuardError;

/// How long a server may take for anything but a lock.
pub(crate) const CALL_MAX: Duration = Duration::from_secs(2);
/// How often a waiting request checks that the server still answers: with [`CALL_MAX`], it gives up within 3
/// seconds.
const CHECK_EVERY: Duration = Duration::from_millis(500);

/// The shortest time between two reconnects. It exceeds [`CALL_MAX`], so most calls that were still using the
/// old connections have failed by then.
const RECONNECT_EVERY: Duration = Duration::from_secs(3);

/// An answer of a server, or the reason why there is none, for the log.
pub(crate) type Answer<T> = Result<T, String>;

/// A server that grants locks to sessions.
pub(crate) trait LockServer: Debug + Send + Sync + 'static {
    const STRATEGY: Strategy;
    /// See [`LockService::has_queue`].
    const HAS_QUEUE: bool;

    /// How long the server keeps a session that is not kept alive.
    fn ttl(&self) -> Duration;

    /// Counts the calls that were sent again because they had no answer. Their first copy may still arrive,
    /// so a session from before is ended after its use.
    fn repeated_calls(&self) -> usize {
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
    fn open(&self) -> impl Future<Output = Answer<String>> + Send;

    /// Keeps a session and its locks alive. Returns `false` if the server has ended the session or released a
    /// lock.
    fn keep_alive(&self, session: &str, held: &[String]) -> impl Future<Output = Answer<bool>> + Send;

    /// Waits until the session has all locks, which are sorted, and returns their fencing token.
    fn lock(&self, session: &str, names: &[String]) -> impl Future<Output = Answer<Option<u64>>> + Send;

    /// Releases the locks. The session can be used again.
    fn unlock(&self, session: &str, names: &[String]) -> impl Future<Output = Answer<()>> + Send;

    /// Ends the session, which may have some of the locks or wait for them.
    fn end(&self, session: &str, names: &[String]) -> impl Future<Output = Answer<()>> + Send;
}

#[derive(Debug)]
pub(crate) struct Sessions<S> {
    server: S,
    idle: Mutex<Vec<Arc<Session>>>,
    reconnected_at: Mutex<Option<tokio::time::Instant>>,
}

#[derive(Debug)]
struct Session {
    id: String,
    /// By our clock, measured from before the last keep-alive was sent: earlier than by the server's.
    alive_until: Mutex<Instant>,
    pauses: AtomicU32,
    /// [`LockServer::repeated_calls`] when it was opened.
    repeated_calls: usize,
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

impl<S: LockServer> LockService for Sessions<S> {
    fn acquire(self: Arc<Self>, names: &[String], wait: Duration) -> Acquiring<'_> {
        Box::pin(async move { self.lock(names, wait).await })
    }

    fn has_queue(&self) -> bool {
        S::HAS_QUEUE
    }
}

impl<S: LockServer> Sessions<S> {
    pub(crate) fn new(server: S) -> Arc<Self> {
        Arc::new(Self { server, idle: Mutex::default(), reconnected_at: Mutex::default() })
    }

    async fn lock(
        self: &Arc<Self>,
        names: &[String],
        wait: Duration,
    ) -> Result<Box<dyn HeldLock>, GuardError> {
        let called = Instant::now();
        let unavailable = |why| GuardError::Unavailable { strategy: S::STRATEGY, why };
        // The rate limit may have skipped the reconnect after an earlier error.
        if self.server.needs_reconnect() {
            self.reconnect();
        }
        let session = self.session().await.map_err(unavailable)?;
        let place = Place { sessions: self.clone(), session, names: names.to_vec(), is_held: false };
        let mut lock = Lock { place: Some(place), token: None, keeper: None };

        let place = lock.place.as_mut().expect("not released yet");
        let left = wait.saturating_sub(called.elapsed());
        lock.token = tokio::select! {
            locked = timeout(left, self.server.lock(&place.session.id, names)) => {
                let locked = locked.map_err(|_| GuardError::WaitTimeout)?;
                locked.inspect_err(|_| self.reconnect()).map_err(unavailable)?
            }
            why = self.keep_alive(&place.session, &[], CHECK_EVERY) => return Err(unavailable(why)),
        };
        place.is_held = true;
        let sessions = self.clone();
        let session = place.session.clone();
        let names = names.to_vec();
        let keeper = tokio::spawn(async move {
            while !session.time_left().is_zero() {
                let why = sessions.keep_alive(&session, &names, sessions.server.ttl() / 4).await;
                tracing::warn!(strategy = %S::STRATEGY, why, "lock keep-alive failed");
            }
        });
        lock.keeper = Some(keeper.abort_handle());
        Ok(Box::new(lock))
    }

    /// Returns an idle session, or opens one.
    async fn session(&self) -> Answer<Arc<Session>> {
        let fresh = self.server.ttl() / 2;
        let idle = {
            let mut idle = self.idle.lock();
            idle.retain(|session| session.time_left() > fresh);
            idle.pop()
        };
        if let Some(session) = idle {
            return Ok(session);
        }
        let alive_until = Instant::now() + self.server.ttl();
        let id = self.call(self.server.open()).await?;
        let repeated_calls = self.server.repeated_calls();
        Ok(Arc::new(Session {
            id,
            repeated_calls,
            alive_until: Mutex::new(alive_until),
            pauses: AtomicU32::new(0),
        }))
    }

    /// Keeps a session alive until that fails, and returns the reason.
    async fn keep_alive(&self, session: &Session, held: &[String], every: Duration) -> String {
        loop {
            sleep(every.min(self.server.ttl() / 4)).await;
            if session.pauses.load(Relaxed) > 0 {
                continue;
            }
            let sent = Instant::now();
            match self.call(self.server.keep_alive(&session.id, held)).await {
                Ok(true) => session.set_alive_until(sent + self.server.ttl()),
                Ok(false) => {
                    session.set_alive_until(sent);
                    return "the session expired or was revoked".to_owned();
                }
                Err(why) => return why,
            }
        }
    }

    /// Waits at most [`CALL_MAX`] for a call, and reconnects if it fails.
    async fn call<T>(&self, call: impl Future<Output = Answer<T>>) -> Answer<T> {
        let answer = timeout(CALL_MAX, call).await;
        let answer = answer.unwrap_or_else(|_| Err(format!("no response within {CALL_MAX:?}")));
        answer.inspect_err(|_| self.reconnect())
    }

    /// Reconnects, unless that was done recently: a slow server must not get a flood of new connections.
    fn reconnect(&self) {
        let mut reconnected_at = self.reconnected_at.lock();
        if reconnected_at.is_none_or(|at| at.elapsed() >= RECONNECT_EVERY) {
            *reconnected_at = Some(tokio::time::Instant::now());
            self.server.reconnect();
        }
    }
}

/// What a request has at the server: locks, or a place in their queues.
#[derive(Debug)]
struct Place<S> {
    sessions: Arc<Sessions<S>>,
    session: Arc<Session>,
    names: Vec<String>,
    is_held: bool,
}

impl<S: LockServer> Place<S> {
    async fn leave(self) {
        let Self { sessions, session, names, is_held } = self;
        let server = &sessions.server;
        if is_held
            && sessions.call(server.unlock(&session.id, &names)).await.is_ok()
            && session.repeated_calls == server.repeated_calls()
        {
            sessions.idle.lock().push(session);
        } else if let Err(why) = sessions.call(server.end(&session.id, &names)).await {
            tracing::warn!(strategy = %S::STRATEGY, why, "cannot close the lock session; it will expire");
        }
    }
}

#[derive(Debug)]
struct Lock<S: LockServer> {
    /// `None` after its release.
    place: Option<Place<S>>,
    token: Option<u64>,
    keeper: Option<tokio::task::AbortHandle>,
}

impl<S: LockServer> HeldLock for Lock<S> {
    fn fencing_token(&self) -> Option<u64> {
        self.token
    }

    fn is_lost(&self) -> bool {
        self.place.as_ref().is_none_or(|place| place.session.time_left().is_zero())
    }

    fn pause_keep_alive(&self) -> Box<dyn Send> {
        Box::new(self.place.as_ref().map(|place| {
            place.session.pauses.fetch_add(1, Relaxed);
            Pause(place.session.clone())
        }))
    }

    fn release(mut self: Box<Self>) -> Releasing {
        Box::pin(self.place.take().expect("a lock is released once").leave())
    }
}

impl<S: LockServer> Drop for Lock<S> {
    fn drop(&mut self) {
        if let Some(keeper) = &self.keeper {
            keeper.abort();
        }
        if let (Some(place), Ok(runtime)) = (self.place.take(), Handle::try_current()) {
            runtime.spawn(place.leave());
        }
    }
}

struct Pause(Arc<Session>);

impl Drop for Pause {
    fn drop(&mut self) {
        self.0.pauses.fetch_sub(1, Relaxed);
    }
}

#[cfg(test)]
mod tests;
