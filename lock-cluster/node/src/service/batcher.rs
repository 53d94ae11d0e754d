//! Batching and pipelining: proposes the [queued](super::queue) commands as log entries, and responds to
//! their callers.
//!
//! Each entry costs CPU time, so commands should share entries. But a command should not have to wait for an
//! earlier entry's round trip. So each new entry takes one of two *slots*, and holds it until it is
//! committed, or for a few milliseconds at most. With nearby members, two entries are in flight at once; with
//! distant members, many are.

use std::mem::take;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::AtomicUsize;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use lock_api::{Problem, Reason};
use lock_core::{ClusterTime, Command, Reply};
use tokio::sync::{Semaphore, oneshot};
use tokio_util::sync::CancellationToken;
use tracing::Instrument as _;
use tracing::field::Empty;

use super::queue::{Answer, BATCH_COMMANDS_MAX, Collector, NextEntry};
use crate::faults::{AfterCommit, NodeFaults};
use crate::raft::{Batch, Consensus, Pending};
use crate::replica::{BatchContent, ClusterClock};
use crate::runtime::ServiceRt;

/// With only one slot, a command that arrives during an fsync would wait for two fsyncs.
const SLOTS: usize = 2;
/// The longest time that an entry holds its slot. Nearby members commit sooner.
const SLOT_TIME_MAX: Duration = Duration::from_millis(8);
/// Extra slots while commits take longer than [`SLOT_TIME_MAX`]. Each entry then holds its slot for that
/// whole time, so with only two, commands would often wait for one.
const EXTRA_SLOTS: usize = 3;
/// The limit on commands in all in-flight entries. Further commands wait in the queue, which is bounded too.
const COMMANDS_IN_PROGRESS_MAX: usize = 2 * BATCH_COMMANDS_MAX;
/// An entry that is not applied within this time has an unknown outcome. A typical election takes less time.
const COMMIT_DEADLINE: Duration = Duration::from_secs(5);

/// The task that drains the queue.
pub(super) struct Batcher<R: ServiceRt> {
    collector: Collector,
    consensus: Consensus<R>,
    clock: Arc<ClusterClock<R>>,
    faults: NodeFaults,
}

impl<R: ServiceRt> Batcher<R> {
    pub(super) fn new(
        collector: Collector,
        consensus: Consensus<R>,
        clock: Arc<ClusterClock<R>>,
        faults: NodeFaults,
    ) -> Self {
        Self { collector, consensus, clock, faults }
    }

    pub(super) async fn run(mut self, stopped: CancellationToken) {
        let slots = Arc::new(Semaphore::new(SLOTS));
        let extra_slots = Arc::new(Semaphore::new(EXTRA_SLOTS));
        let late_entries = Arc::new(AtomicUsize::new(0));
        let in_progress = Arc::new(Semaphore::new(COMMANDS_IN_PROGRESS_MAX));
        let mut next = NextEntry::default();
        loop {
            // 1. Wait for a slot, and collect the commands of the next entry.
            let filling = async {
                let slot = match extra_slots.clone().try_acquire_owned() {
                    Ok(extra) if late_entries.load(Relaxed) > 0 => extra,
                    _ => slots.clone().acquire_owned().await.ok()?,
                };
                // Reserve room for a full entry, and keep only what this one needs.
                let mut room =
                    in_progress.clone().acquire_many_owned(BATCH_COMMANDS_MAX as u32).await.ok()?;
                self.collector.fill::<R>(&mut next).await?;
                Some((slot, room.split(next.commands.len())))
            };
            let Some(Some((slot, room))) = stopped.run_until_cancelled(filling).await else {
                break;
            };

            // 2. Submit the entry. Only this task submits, so the entries keep their order.
            let NextEntry { commands, answers, acquires, .. } = take(&mut next);
            let span = tracing::debug_span!("proposal", commands = commands.len(), raft.log_index = Empty);
            let without_caller = commands.iter().zip(&answers).filter(|(_, answer)| answer.is_none());
            let without_caller: Vec<Command> = without_caller.map(|(command, _)| command.clone()).collect();
            let failed = self.collector.failed.clone();
            let submitted = self.submit(commands).await;

            // 3. In another task, wait for the commit and respond to the callers.
            let consensus = self.consensus.clone();
            let faults = self.faults.clone();
            let late_entries = late_entries.clone();
            let finish = async move {
                let mut committing = pin!(async { consensus.outcome(submitted?).await });
                let early = R::timeout(SLOT_TIME_MAX, &mut committing).await;
                drop(slot);
                let outcome = match early {
                    Ok(outcome) => outcome,
                    Err(_) => {
                        late_entries.fetch_add(1, Relaxed);
                        let late = R::timeout(consensus.timing.scale(COMMIT_DEADLINE), committing).await;
                        late_entries.fetch_sub(1, Relaxed);
                        late.unwrap_or_else(|_| Err(Reason::OutcomeUnknown.into()))
                    }
                };
                if outcome.is_err() {
                    failed.add(without_caller);
                }
                drop(room);
                drop(acquires);
                let outcome = after_commit::<R>(&faults, outcome).await;
                answer(outcome, answers);
            };
            drop(R::spawn(finish.instrument(span)));
        }
        next.answers.extend(self.collector.close());
        answer(Err(Reason::ShuttingDown.into()), next.answers);
    }

    async fn submit(&self, commands: Vec<Command>) -> Result<Pending<R>, Problem> {
        let term = self.consensus.leader_term()?;
        let at = self.clock.now(term).unwrap_or(ClusterTime::ZERO);
        self.consensus.submit(term, Batch::encode(&BatchContent { at, commands })).await
    }
}

/// Applies the fault point `lock.after-commit`.
async fn after_commit<R: ServiceRt>(
    faults: &NodeFaults,
    outcome: Result<Vec<Reply>, Problem>,
) -> Result<Vec<Reply>, Problem> {
    match faults.after_commit() {
        None => outcome,
        Some(AfterCommit::Delay(delay)) => {
            R::sleep(delay).await;
            outcome
        }
        Some(AfterCommit::DropReply) => match outcome {
            Ok(_replies) => Err(Reason::OutcomeUnknown.into()),
            Err(problem) => Err(problem),
        },
    }
}

/// Sends each caller its reply, or all of them the same error.
fn answer(outcome: Result<Vec<Reply>, Problem>, answers: Vec<Option<oneshot::Sender<Answer>>>) {
    let replies: Vec<Answer> = match outcome {
        Ok(replies) => replies.into_iter().map(Ok).collect(),
        Err(problem) => vec![Err(problem); answers.len()],
    };
    assert_eq!(replies.len(), answers.len(), "each command of an entry has one reply");
    for (answer, reply) in answers.into_iter().zip(replies) {
        if let Some(answer) = answer {
            // The caller may have stopped waiting.
            let _ = answer.send(reply);
        }
    }
}
