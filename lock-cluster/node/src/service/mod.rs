//! One member's lock service: turns client calls into state machine commands, and their replies into
//! responses.
//!
//! ```text
//!  http ──► LockService ──► Queue ──► Batcher ──► raft (one log entry per batch)
//!               ▲                                   │ committed
//!               │  wakes the waiting request        ▼
//!               └─────────────────────────────── replica (on every member)
//!                                                   │
//!            Expiry (leader only) ◄─────────────────┘ proposes `Expire` when a deadline has passed
//! ```
//!
//! * **Only the state machine decides** who gets a lock and which session has expired, so all members agree.
//! * **A timeout is an unknown outcome.** So is a leader change during a lock wait, although its error only
//!   redirects the client: the acquire is in the log, and the client must retry or release it.
//! * **A dropped acquire is abandoned in the background.** It leaves the wait queue, or releases a grant that
//!   its caller has not received. This is best effort, and the end of the session is the fallback.
//!
//! A *delivery* is one request for an acquire. A retry has the same acquire id, but a new delivery id.
//!
//! The service is generic over the runtime, so that the simulation runs the same code (see [`ServiceRt`]).

mod admin;
mod batcher;
mod expiry;
mod queue;

use std::sync::Arc;
use std::time::Duration;

use lock_api::{
    Acquire, Call, CallResponse, CallResult, Granted, KeepAlive, KeptAlive, OpenSession, Opened, Problem,
    Reason,
};
use lock_core::{
    AcquireId, AcquireStatus, Command, Delivery, EndReason, LockNames, LockState, Rejection, Reply,
    SessionId, WaitMs,
};
use rand::Rng as _;
use service_kit::traces;
use tokio::sync::oneshot::Receiver;
use tokio_util::sync::CancellationToken;
use tracing::Instrument as _;
use tracing::field::Empty;

use self::batcher::Batcher;
use self::expiry::Expiry;
pub use self::queue::Batching;
use self::queue::Queue;
use crate::faults::NodeFaults;
use crate::raft::Consensus;
use crate::replica::{ClusterClock, Replica};
use crate::runtime::{ServiceRt, Tokio};

/// The timeout for one command, including its time in the queue.
const PROPOSE_TIMEOUT: Duration = Duration::from_secs(10);
/// The grace period for applying a wait's timeout, after which the outcome is reported as unknown. A typical
/// election takes less time.
const WAIT_GRACE: Duration = Duration::from_secs(5);
/// How often a waiting request checks that this member can still commit.
const QUORUM_CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// How long a client has to retry an acquire after an unknown outcome or a leader change. The Rust client
/// needs two seconds at most.
const RETRY_WINDOW: Duration = Duration::from_secs(5);

/// The lock service of one member. Clones share it.
pub struct LockService<R: ServiceRt = Tokio> {
    inner: Arc<Inner<R>>,
}

struct Inner<R: ServiceRt> {
    consensus: Consensus<R>,
    replica: Arc<Replica>,
    queue: Arc<Queue>,
    stopped: CancellationToken,
}

impl<R: ServiceRt> Clone for LockService<R> {
    fn clone(&self) -> Self {
        Self { inner: self.inner.clone() }
    }
}

impl<R: ServiceRt> LockService<R> {
    /// Starts the service's tasks on a running Raft instance.
    pub fn start(
        consensus: Consensus<R>,
        replica: Arc<Replica>,
        clock: Arc<ClusterClock<R>>,
        faults: NodeFaults,
    ) -> Self {
        let stopped = CancellationToken::new();
        let (queue, collector) = Queue::new(replica.clone());
        let batcher = Batcher::new(collector, consensus.clone(), clock.clone(), faults);
        let queue = Arc::new(queue);

        // Dropping a handle detaches its task. All three end once `stopped` is cancelled.
        drop(R::spawn(batcher.run(stopped.clone())));
        let expiry = Expiry::new(consensus.clone(), clock, replica.clone(), queue.clone());
        drop(R::spawn(expiry.run(stopped.clone())));
        drop(R::spawn(admin::maintain_membership(consensus.clone(), stopped.clone())));
        Self { inner: Arc::new(Inner { consensus, replica, queue, stopped }) }
    }

    /// Stops the tasks. Waiting and later requests get an error, but commands that were already proposed can
    /// still be committed.
    pub fn stop(&self) {
        self.inner.stopped.cancel();
        // End the waits of all terms.
        self.inner.replica.end_waits_before(u64::MAX);
    }

    /// Handles one client call. Dropping an acquire's future abandons the acquire.
    pub async fn handle(&self, batching: Batching, call: Call) -> CallResult {
        let command = match call {
            Call::Open(session_id, OpenSession { ttl_ms: ttl, label, token_floor }) => {
                if let Some(floor) = token_floor {
                    self.ensure_tokens_above(floor).await?;
                }
                Command::OpenSession { session_id, ttl, label }
            }
            Call::KeepAlive(session_id, KeepAlive { acknowledged }) => {
                Command::KeepAlive { session_id, acknowledged }
            }
            Call::Close(session_id) => Command::CloseSession { session_id },
            Call::Release(session_id, acquire_id) => Command::Release { session_id, acquire_id },
            Call::Acquire(session_id, acquire) => {
                let acquire_id = acquire.acquire_id;
                let response = self.acquire_traced(batching, session_id, acquire).await?;
                return acquire_response(acquire_id, response);
            }
        };

        match self.propose(batching, command).await? {
            Reply::SessionOpened { ttl, created } => {
                Ok(CallResponse::Opened(Opened { ttl_ms: ttl, created }))
            }
            Reply::KeptAlive { ttl, broken } => {
                Ok(CallResponse::KeptAlive(KeptAlive { ttl_ms: ttl, broken }))
            }
            Reply::SessionClosed => Ok(CallResponse::Closed),
            // `Acknowledged` means that the client had already finished with this id, so there is nothing
            // left to release.
            Reply::Released | Reply::Rejected(Rejection::Acknowledged) => Ok(CallResponse::Released),
            reply => Err(error_for_reply(reply)),
        }
    }

    /// Runs [`LockService::acquire`] within the client's trace.
    pub(crate) async fn acquire_traced(
        &self,
        batching: Batching,
        session_id: SessionId,
        acquire: Acquire,
    ) -> Result<AcquireStatus, Problem> {
        let Acquire { acquire_id, names, wait_ms, traceparent } = acquire;
        let span = tracing::debug_span!(
            "acquire",
            acquire.id = %acquire_id,
            lock.name = %names,
            fencing_token = Empty,
        );
        if let Some(traceparent) = traceparent {
            traces::join(&span, "lock-node", Some(&traceparent));
        }
        self.acquire(batching, session_id, acquire_id, names, wait_ms).instrument(span).await
    }

    /// Adds a command to the leader's next batch, and waits until it is applied.
    pub async fn propose(&self, batching: Batching, command: Command) -> Result<Reply, Problem> {
        // Fail early if this member is not the leader.
        self.inner.consensus.leader_term()?;
        let reply_rx = self.inner.queue.push(command, batching)?;
        match R::timeout(self.timing().scale(PROPOSE_TIMEOUT), reply_rx).await {
            Ok(Ok(result)) => result,
            // The batcher has stopped, or the command is still in flight.
            Ok(Err(_)) | Err(_) => Err(Reason::OutcomeUnknown.into()),
        }
    }

    /// Acquires all of `names`, waiting up to `wait`. Dropping the future abandons the acquire. After an
    /// unknown outcome, the acquire keeps its queue position for a few seconds, and the caller should retry
    /// with the same id.
    pub async fn acquire(
        &self,
        batching: Batching,
        session_id: SessionId,
        acquire_id: AcquireId,
        names: LockNames,
        wait: WaitMs,
    ) -> Result<AcquireStatus, Problem> {
        let Inner { consensus, replica, queue, .. } = &*self.inner;
        let term = consensus.leader_term()?;

        // Register before proposing, or the grant could be applied before anyone listens for it.
        let delivery = Delivery::new(R::thread_rng().next_u64());
        let mut wake_rx = replica.register(session_id, acquire_id, delivery, term).ok_or_else(|| {
            Problem::new(Reason::Overloaded, "too many acquisitions are waiting on this member; retry later")
        })?;
        let mut abandon_guard = AbandonOnDrop::new(replica, queue, session_id, acquire_id, delivery);

        let command = Command::Acquire { session_id, acquire_id, names, wait, delivery };
        let result = match self.propose(batching, command).await {
            Ok(Reply::Acquire(AcquireStatus::Queued)) => self.wait_for_grant(&mut wake_rx, wait).await,
            Ok(Reply::Acquire(response)) => Ok(response),
            Ok(Reply::Rejected(rejection)) => Err(rejection.into()),
            Ok(other) => unreachable!("an acquire never gets the response {other:?}"),
            Err(error) => Err(error),
        };

        match &result {
            // A stopping member cannot propose, so the next leader abandons the acquire if it still waits.
            Err(error) if error.reason == Reason::ShuttingDown => abandon_guard.disarm(),
            Err(error) if error.reason.outcome_unknown() => abandon_guard.defer_for_retry(consensus.clone()),
            _ => abandon_guard.disarm(),
        }
        if let Ok(AcquireStatus::Granted { fencing_token, .. }) = &result {
            tracing::Span::current().record("fencing_token", fencing_token.get());
        }
        result
    }

    /// Waits until the replica reports how a queued acquire ended.
    async fn wait_for_grant(
        &self,
        wake_rx: &mut Receiver<AcquireStatus>,
        wait: WaitMs,
    ) -> Result<AcquireStatus, Problem> {
        let started_at = R::now();
        let wait_max = Duration::from_millis(wait.get()) + self.timing().scale(WAIT_GRACE);
        loop {
            match R::timeout(QUORUM_CHECK_INTERVAL, &mut *wake_rx).await {
                Ok(Ok(response)) => return Ok(response),
                Ok(Err(_closed)) if self.inner.stopped.is_cancelled() => {
                    return Err(Reason::ShuttingDown.into());
                }
                // A new term has begun, with this or another member as its leader.
                Ok(Err(_closed)) => {
                    let not_leader = self.inner.consensus.leader_term().err();
                    return Err(not_leader.unwrap_or_else(|| Reason::OutcomeUnknown.into()));
                }
                Err(_elapsed) => {
                    let is_overdue = R::since(started_at) > wait_max;
                    if is_overdue || self.inner.consensus.cannot_commit() {
                        return Err(Reason::OutcomeUnknown.into());
                    }
                }
            }
        }
    }

    /// Performs a linearizable read (ReadIndex): `query` sees every command that completed before this call.
    pub async fn read<T>(&self, query: impl FnOnce(&LockState) -> T) -> Result<T, Problem> {
        self.inner.consensus.read_index().await?;
        Ok(self.inner.replica.look(query))
    }
}

/// A drop guard that abandons an acquire unless it was disarmed.
///
/// A disconnect, a cancelled handler and a timeout all drop the acquire's future. At that moment, the acquire
/// may be unproposed, waiting for its locks, or already granted. A [`Command::Abandon`] behind it in the
/// command queue covers all three cases. That command names the *delivery*, a random id of this attempt, so
/// it cannot affect the client's retry over another connection.
pub(crate) struct AbandonOnDrop {
    replica: Arc<Replica>,
    queue: Arc<Queue>,
    session_id: SessionId,
    acquire_id: AcquireId,
    delivery: Delivery,
    armed: bool,
}

impl AbandonOnDrop {
    fn new(
        replica: &Arc<Replica>,
        queue: &Arc<Queue>,
        session_id: SessionId,
        acquire_id: AcquireId,
        delivery: Delivery,
    ) -> Self {
        Self { replica: replica.clone(), queue: queue.clone(), session_id, acquire_id, delivery, armed: true }
    }

    /// Prevents the `Abandon`. Dropping the guard still unregisters the request.
    fn disarm(&mut self) {
        self.armed = false;
    }

    /// After an unknown outcome, gives the client [`RETRY_WINDOW`] to retry, and then abandons the delivery.
    /// The window restarts while this leader cannot commit, because the retry would be rejected.
    fn defer_for_retry<R: ServiceRt>(&mut self, consensus: Consensus<R>) {
        self.armed = false;
        let queue = self.queue.clone();
        let abandon = self.command();
        drop(R::spawn(async move {
            let mut started_at = R::now();
            while R::since(started_at) < consensus.timing.scale(RETRY_WINDOW) {
                R::sleep(QUORUM_CHECK_INTERVAL).await;
                if consensus.cannot_commit() {
                    started_at = R::now();
                }
            }
            queue.push_without_reply(abandon);
        }));
    }

    fn command(&self) -> Command {
        let Self { session_id, acquire_id, delivery, .. } = *self;
        Command::Abandon { session_id, acquire_id, delivery }
    }
}

impl Drop for AbandonOnDrop {
    fn drop(&mut self) {
        self.replica.forget(self.session_id, self.acquire_id, self.delivery);
        if self.armed {
            self.queue.push_without_reply(self.command());
        }
    }
}

/// Converts a finished acquire into its response.
pub(crate) fn acquire_response(acquire_id: AcquireId, response: AcquireStatus) -> CallResult {
    let already_released = |detail| Err(Problem::new(Reason::AlreadyReleased, detail));
    match response {
        AcquireStatus::Granted { fencing_token, names } => {
            Ok(CallResponse::Granted(Granted { acquire_id, fencing_token, names }))
        }
        AcquireStatus::Ended(reason) => match reason {
            EndReason::Held => Err(Reason::LockHeld.into()),
            EndReason::TimedOut => Err(Reason::LockWaitTimeout.into()),
            EndReason::Released => {
                already_released("this acquisition was already released; use a new acquire_id")
            }
            EndReason::Abandoned => already_released(
                "this acquisition was abandoned because its client disconnected; use a new acquire_id",
            ),
            EndReason::Broken => {
                already_released("an administrator broke this acquisition; use a new acquire_id")
            }
            EndReason::SessionClosed | EndReason::SessionExpired => Err(Rejection::SessionExpired.into()),
        },
        AcquireStatus::Queued => Err(error_for_reply(Reply::Acquire(response))),
    }
}

/// Converts the reply to a rejected command into an error.
pub(crate) fn error_for_reply(reply: Reply) -> Problem {
    match reply {
        Reply::Rejected(rejection) => rejection.into(),
        reply => {
            tracing::error!(?reply, "a command got the reply to another one");
            Reason::Internal.into()
        }
    }
}

#[cfg(test)]
mod test_support {
    use super::*;

    impl<R: ServiceRt> LockService<R> {
        /// Fills the table of waiting requests until the result is dropped.
        pub(crate) fn fill_waiter_table(&self) -> Vec<AbandonOnDrop> {
            let Inner { replica, queue, .. } = &*self.inner;
            let session_id = SessionId::new(uuid::Uuid::nil());
            let guards = (0..).map_while(|id| {
                let acquire_id = AcquireId::new(id);
                let delivery = Delivery::new(id);
                replica.register(session_id, acquire_id, delivery, u64::MAX)?;
                // Even a disarmed guard unregisters its request when it is dropped.
                let mut guard = AbandonOnDrop::new(replica, queue, session_id, acquire_id, delivery);
                guard.disarm();
                Some(guard)
            });
            guards.collect()
        }
    }
}
