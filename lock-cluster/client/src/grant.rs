//! Acquire attempts and grants, both of which release their locks on drop.
//!
//! An [`Attempt`] is created before its first request is sent. If it is dropped while it may hold a lock or a
//! queue position, a background task retries the release until it gets a final response or the session ends.

use std::fmt;
use std::future::Future;
use std::sync::Arc;
use std::time::Duration;

use lock_api::Call;
use lock_core::{AcquireId, LockNames};
use tokio::time::{Instant, sleep};

use crate::error::LockError;
use crate::rules;
use crate::session::{KeepAlivePause, SharedSession};
use crate::shared::Shared;
use crate::transport::CallOutcome;

/// How long a release waits for a response before it is also sent to another member. Short, because the next
/// client is waiting for the lock.
const RELEASE_HEDGE_AFTER: Duration = Duration::from_millis(1_500);
/// The delay before retrying a release that hit a cluster limit.
const RELEASE_RETRY_DELAY: Duration = Duration::from_millis(100);

/// One attempt to acquire locks, identified by its session and acquire id.
#[derive(Debug)]
pub(crate) struct Attempt {
    client: Arc<Shared>,
    pub(crate) session: Arc<SharedSession>,
    pub(crate) id: AcquireId,
    is_release_started: bool,
}

impl Attempt {
    /// Assigns an acquire id, after opening a session if necessary. Does not send the acquire.
    pub(crate) async fn begin(client: &Arc<Shared>, deadline: Instant) -> Result<Self, LockError> {
        let (session, id) = client.begin_attempt(deadline).await?;
        Ok(Self { client: client.clone(), session, id, is_release_started: false })
    }

    /// Releases in a background task; dropping the future does not stop it.
    pub(crate) fn release(mut self) -> impl Future<Output = Result<(), LockError>> + use<> {
        let task = self.spawn_release();
        async move { task.await.unwrap_or_else(|error| Err(LockError::unavailable(error.to_string()))) }
    }

    fn spawn_release(&mut self) -> tokio::task::JoinHandle<Result<(), LockError>> {
        self.is_release_started = true;
        self.client.spawn(release_with_retries(self.client.clone(), self.session.clone(), self.id))
    }
}

impl Drop for Attempt {
    fn drop(&mut self) {
        if !self.is_release_started && !self.session.read(|rules| rules.has_finished(self.id)) {
            drop(self.spawn_release());
        }
    }
}

/// Retries the release until it gets a final response, or until the session is lost, which frees its locks
/// anyway.
async fn release_with_retries(
    client: Arc<Shared>,
    session: Arc<SharedSession>,
    id: AcquireId,
) -> Result<(), LockError> {
    let next_request = || (Call::Release(session.id, id), RELEASE_HEDGE_AFTER);
    loop {
        // A keep-alive can extend the session past this deadline, in which case the loop retries.
        let deadline = Instant::now() + session.time_left();
        let outcome = tokio::select! {
            outcome = client.transport.call(deadline, next_request) => outcome,
            () = session.lost() => return Err(LockError::SessionLost),
        };
        let Ok(CallOutcome { response, .. }) = outcome else { continue };

        match session.update(|rules| rules.released(id, response)) {
            Some(result) => return Ok(result?),
            None => sleep(RELEASE_RETRY_DELAY).await,
        }
    }
}

/// Locks that are held: all names of one acquire, under one fencing token.
///
/// Dropping it releases the locks in the background; [`Grant::release`] also waits until that is done. So
/// keep it in a variable while you work. The compiler warns about a grant that is dropped at once:
///
/// ```compile_fail
/// #![deny(unused_must_use)]
/// # use std::time::Duration;
/// # async fn example(locks: lock_client::LockClient) -> Result<(), lock_client::LockError> {
/// locks.acquire(&["report".to_owned()], Duration::from_secs(5)).await?;
/// # Ok(()) }
/// ```
///
/// This holds the lock until the end of the block. `let _ =` would release it at once, without a warning:
///
/// ```no_run
/// #![deny(unused_must_use)]
/// # use std::time::Duration;
/// # async fn example(locks: lock_client::LockClient) -> Result<(), lock_client::LockError> {
/// let _grant = locks.acquire(&["report".to_owned()], Duration::from_secs(5)).await?;
/// # Ok(()) }
/// ```
#[must_use = "dropping a grant releases its locks at once; keep it with `let grant = ...` until the work is \
    done"]
pub struct Grant {
    attempt: Attempt,
    fencing_token: u64,
    names: Vec<String>,
}

impl Grant {
    pub(crate) fn new(attempt: Attempt, fencing_token: u64, names: &LockNames) -> Self {
        Self { attempt, fencing_token, names: names.iter().map(ToString::to_string).collect() }
    }

    /// The fencing token, higher than the token of every earlier grant. With it, your storage can reject a
    /// holder that was paused for too long. If you read before you write, store the token before that read,
    /// or let the write also compare a version. Otherwise the earlier holder can still write between your
    /// read and your write.
    pub fn fencing_token(&self) -> u64 {
        self.fencing_token
    }

    /// The acquisition's id within its session, as shown in lock listings.
    pub fn acquire_id(&self) -> u64 {
        self.attempt.id.get()
    }

    /// The names of the locks.
    pub fn names(&self) -> &[String] {
        &self.names
    }

    /// The id of the session that holds the locks. Keep it secret: anyone who knows it can close the session.
    pub fn session_id(&self) -> uuid::Uuid {
        self.attempt.session.id.get()
    }

    /// Completes when the locks are lost. The end of the session is reported before the cluster grants them
    /// to another client. A break by an administrator is reported with the next keep-alive.
    pub async fn lost(&self) {
        self.attempt.session.lost_or_broken(self.attempt.id).await;
    }

    /// Whether the locks are lost, according to the local clock and the last keep-alive.
    pub fn is_lost(&self) -> bool {
        self.attempt.session.is_lost() || self.is_broken()
    }

    /// The time at which the locks will be lost, unless another keep-alive succeeds.
    pub fn deadline(&self) -> std::time::Instant {
        std::time::Instant::now() + self.attempt.session.time_left()
    }

    /// Whether an administrator broke the locks. The session and its other grants stay valid.
    pub fn is_broken(&self) -> bool {
        self.attempt.session.read(|rules| rules.is_broken(self.attempt.id))
    }

    /// Stops the keep-alive of this grant's session until the returned value is dropped.
    pub fn pause_keep_alive(&self) -> KeepAlivePause {
        self.attempt.session.pause()
    }

    /// Makes the client open another session for later acquires. This grant stays valid.
    pub fn retire_session(&self) {
        self.attempt.session.update(rules::Session::retire);
    }

    /// Releases the locks, and waits until the cluster has confirmed that. Dropping the future does not stop
    /// the release.
    ///
    /// # Errors
    /// [`LockError::SessionLost`] if the session ended first. Another client may have held the locks since.
    pub async fn release(self) -> Result<(), LockError> {
        self.attempt.release().await
    }
}

// Written by hand, because the id of the session must not appear in a log.
impl fmt::Debug for Grant {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { names, fencing_token, .. } = self;
        write!(f, "Grant {{ names: {names:?}, fencing_token: {fencing_token}, .. }}")
    }
}
