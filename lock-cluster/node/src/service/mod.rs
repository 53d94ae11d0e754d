//! The lock service of one member: calls become commands, and the replies to commands become answers.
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
//! * **Nothing is decided here.** Applying a command decides who gets a lock and which session has ended, on
//!   every member alike.
//! * **The outcome of a proposed command is unknown until it is applied.** It is never reported as failed.
//! * **A dropped request leaves nothing behind.** Dropping an acquire removes it from the queue, or releases
//!   a grant that was not answered.
//!
//! The service is generic over the runtime, so that the simulation runs the same code (see [`ServiceRt`]).

mod admin;
mod batcher;
mod expiry;
mod queue;

use std::sync::Arc;
use std::time::Duration;

use lock_api::{
    Acquire, Answer, Call, Done, Granted, KeepAlive, KeptAlive, OpenSession, Opened, Problem, Reason,
};
use lock_core::{
    AcquireAnswer, AcquireId, Command, Delivery, EndReason, LockNames, LockState, Refusal, Reply, SessionId,
    WaitMs,
};
use rand::Rng as _;
use service_kit::traces;
use tokio::sync::oneshot::Receiver;
use tokio_util::sync::CancellationToken;
use tracing::Instrument as _;
use tracing::field::Empty;

use self::batcher::Batcher;
use self::expiry::Expiry;
pub(crate) use self::queue::Batching;
use self::queue::Queue;
use crate::faults::NodeFaults;
use crate::raft::Consensus;
use crate::replica::{ClusterClock, Replica};
use crate::runtime::{ServiceRt, Tokio};

/// How long a command may take, in the queue and in Raft together.
const PROPOSE_DEADLINE: Duration = Duration::from_secs(10);
/// How long after the end of a wait its end must have been applied: longer than an election. After that the
/// outcome is reported as unknown.
const WAIT_GRACE: Duration = Duration::from_secs(5);
/// How often a waiting request checks whether this member still reaches a majority.
const CONTACT_CHECK: Duration = Duration::from_secs(1);
/// How long a client may take to repeat an acquire after an unknown outcome or a change of leader. The Rust
/// client needs two seconds at most.
const REPEAT_WITHIN: Duration = Duration::from_secs(5);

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
    /// Starts the tasks of the service on a member whose consensus is running.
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
        drop(R::spawn(batcher.run(stopped.clone())));
        let expiry = Expiry::new(consensus.clone(), clock, replica.clone(), queue.clone());
        drop(R::spawn(expiry.run(stopped.clone())));
        drop(R::spawn(admin::maintain_membership(consensus.clone(), stopped.clone())));
        Self { inner: Arc::new(Inner { consensus, replica, queue, stopped }) }
    }

    /// Stops the tasks. All waiting and later requests get the answer that the member is shutting down.
    pub fn stop(&self) {
        self.inner.stopped.cancel();
        self.inner.replica.end_waits_before(u64::MAX);
    }

    /// Answers one call of a client. Dropping the future of an acquire gives it up.
    pub async fn answer(&self, call: Call) -> Answer {
        self.answer_with(Batching::AtOnce, call).await
    }

    /// [`LockService::answer`] for a client that may allow a batching delay.
    pub(crate) async fn answer_with(&self, batching: Batching, call: Call) -> Answer {
        let command = match call {
            Call::Open(session_id, OpenSession { ttl_ms: ttl, label, token_floor }) => {
                if let Some(floor) = token_floor {
                    self.continue_above(floor).await?;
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
                let answer = self.acquire_traced(batching, session_id, acquire).await?;
                return granted(acquire_id, answer);
            }
        };
        match self.propose_with(batching, command).await? {
            Reply::SessionOpened { ttl, created } => Ok(Done::Opened(Opened { ttl_ms: ttl, created })),
            Reply::KeptAlive { ttl, broken } => Ok(Done::KeptAlive(KeptAlive { ttl_ms: ttl, broken })),
            Reply::SessionClosed => Ok(Done::Closed),
            // To a release of an id that the client has finished with: it holds nothing under that id.
            Reply::Released | Reply::Refused(Refusal::Acknowledged) => Ok(Done::Released),
            reply => Err(refused(reply)),
        }
    }

    /// Runs [`LockService::acquire`] as a part of the client's trace.
    pub(crate) async fn acquire_traced(
        &self,
        batching: Batching,
        session_id: SessionId,
        acquire: Acquire,
    ) -> Result<AcquireAnswer, Problem> {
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
        self.acquire_with(batching, session_id, acquire_id, names, wait_ms).instrument(span).await
    }

    /// Puts a command into the leader's next batch, and waits until it is applied.
    pub async fn propose(&self, command: Command) -> Result<Reply, Problem> {
        self.propose_with(Batching::AtOnce, command).await
    }

    async fn propose_with(&self, batching: Batching, command: Command) -> Result<Reply, Problem> {
        self.inner.consensus.leader_term()?;
        let answered = self.inner.queue.ask(command, batching)?;
        match R::timeout(self.timing().scale(PROPOSE_DEADLINE), answered).await {
            Ok(Ok(answer)) => answer,
            // The batcher has stopped, or the command is still in progress.
            Ok(Err(_)) | Err(_) => Err(Reason::OutcomeUnknown.into()),
        }
    }

    /// Acquires all of `names`, and waits up to `wait` in the queue. Dropping the future gives the acquire
    /// up. After an error the acquire keeps its place for some seconds, and the caller should repeat it with
    /// the same id.
    pub async fn acquire(
        &self,
        session_id: SessionId,
        acquire_id: AcquireId,
        names: LockNames,
        wait: WaitMs,
    ) -> Result<AcquireAnswer, Problem> {
        self.acquire_with(Batching::AtOnce, session_id, acquire_id, names, wait).await
    }

    async fn acquire_with(
        &self,
        batching: Batching,
        session_id: SessionId,
        acquire_id: AcquireId,
        names: LockNames,
        wait: WaitMs,
    ) -> Result<AcquireAnswer, Problem> {
        let Inner { consensus, replica, queue, .. } = &*self.inner;
        let term = consensus.leader_term()?;
        let delivery = Delivery::new(R::thread_rng().next_u64());
        let mut woken = replica
            .register(session_id, acquire_id, delivery, term)
            .ok_or_else(|| Problem::new(Reason::Overloaded, "too many acquires wait at this member"))?;
        let mut abandon = AbandonOnDrop::new(replica, queue, session_id, acquire_id, delivery);

        let command = Command::Acquire { session_id, acquire_id, names, wait, delivery };
        let acquired = match self.propose_with(batching, command).await {
            Ok(Reply::Acquire(AcquireAnswer::Queued)) => self.await_turn(&mut woken, wait).await,
            Ok(Reply::Acquire(answer)) => Ok(answer),
            Ok(Reply::Refused(refusal)) => Err(refusal.into()),
            Ok(other) => unreachable!("an acquire is never answered with {other:?}"),
            Err(error) => Err(error),
        };
        match &acquired {
            // This member can propose nothing more, so that is left to the next leader.
            Err(error) if error.reason == Reason::ShuttingDown => abandon.disarm(),
            Err(error) if error.reason.outcome_unknown() => abandon.later(consensus.clone()),
            _ => abandon.disarm(),
        }
        if let Ok(AcquireAnswer::Granted { fencing_token, .. }) = &acquired {
            tracing::Span::current().record("fencing_token", fencing_token.get());
        }
        acquired
    }

    /// Waits until the replica reports how a queued acquire ended.
    async fn await_turn(
        &self,
        woken: &mut Receiver<AcquireAnswer>,
        wait: WaitMs,
    ) -> Result<AcquireAnswer, Problem> {
        let began = R::now();
        let wait_max = Duration::from_millis(wait.get()) + self.timing().scale(WAIT_GRACE);
        loop {
            match R::timeout(CONTACT_CHECK, &mut *woken).await {
                Ok(Ok(answer)) => return Ok(answer),
                Ok(Err(_ended)) if self.inner.stopped.is_cancelled() => {
                    return Err(Reason::ShuttingDown.into());
                }
                // Another member leads, or this one again in a later term.
                Ok(Err(_ended)) => {
                    let elsewhere = self.inner.consensus.leader_term().err();
                    return Err(elsewhere.unwrap_or_else(|| Reason::OutcomeUnknown.into()));
                }
                Err(_) if R::since(began) > wait_max || self.inner.consensus.has_lost_quorum() => {
                    return Err(Reason::OutcomeUnknown.into());
                }
                Err(_) => {}
            }
        }
    }

    /// Reads the state as it is after everything that was answered before this call (ReadIndex).
    pub async fn read<T>(&self, look: impl FnOnce(&LockState) -> T) -> Result<T, Problem> {
        self.inner.consensus.read_index().await?;
        Ok(self.inner.replica.look(look))
    }
}

/// Abandons an acquire when it is dropped, unless it was disarmed.
///
/// A client that disconnects, a cancelled handler and a timeout around the call all drop the acquire's
/// future. At that moment the command may not be proposed yet, wait in the queue, or have been granted
/// already. A [`Command::Abandon`] behind it in the same queue covers all cases. It names the *delivery*, so
/// that it has no effect on a client that has only changed connections and repeated the acquire.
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

    /// The caller gets an answer, or the acquire was never proposed.
    fn disarm(&mut self) {
        self.armed = false;
    }

    /// The caller gets no decision: abandons the delivery only after the time for a repetition.
    /// That time begins again while this leader has no majority, because it refuses a repetition then.
    fn later<R: ServiceRt>(&mut self, consensus: Consensus<R>) {
        self.armed = false;
        let queue = self.queue.clone();
        let abandon = self.command();
        drop(R::spawn(async move {
            let mut began = R::now();
            while R::since(began) < consensus.timing.scale(REPEAT_WITHIN) {
                R::sleep(CONTACT_CHECK).await;
                if consensus.has_lost_quorum() {
                    began = R::now();
                }
            }
            queue.tell(abandon);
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
            self.queue.tell(self.command());
        }
    }
}

/// The answer to an acquire that has ended.
pub(crate) fn granted(acquire_id: AcquireId, answer: AcquireAnswer) -> Answer {
    let over = |detail| Err(Problem::new(Reason::AlreadyReleased, detail));
    match answer {
        AcquireAnswer::Granted { fencing_token, names } => {
            Ok(Done::Granted(Granted { acquire_id, fencing_token, names }))
        }
        AcquireAnswer::Ended(reason) => match reason {
            EndReason::Held => Err(Reason::LockHeld.into()),
            EndReason::TimedOut => Err(Reason::LockWaitTimeout.into()),
            EndReason::Released => over("this acquisition was released and will not hold again"),
            EndReason::Abandoned => {
                over("this acquisition was given up, because its client disconnected; use a new acquire_id")
            }
            EndReason::Broken => over("an administrator broke this acquisition"),
            EndReason::SessionClosed | EndReason::SessionExpired => Err(Refusal::SessionExpired.into()),
        },
        AcquireAnswer::Queued => Err(refused(Reply::Acquire(answer))),
    }
}

/// The problem with a command that was not carried out.
pub(crate) fn refused(reply: Reply) -> Problem {
    match reply {
        Reply::Refused(refusal) => refusal.into(),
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
        /// Registers as many waiting requests as there may be, until the result is dropped.
        pub(crate) fn fill_up(&self) -> Vec<AbandonOnDrop> {
            let Inner { replica, queue, .. } = &*self.inner;
            let waiting = (0..).map_while(|id| {
                let session_id = SessionId::new(uuid::Uuid::nil());
                let delivery = Delivery::new(id);
                replica.register(session_id, AcquireId::new(id), delivery, u64::MAX)?;
                let mut waiting =
                    AbandonOnDrop::new(replica, queue, session_id, AcquireId::new(id), delivery);
                waiting.disarm();
                Some(waiting)
            });
            waiting.collect()
        }
    }
}
