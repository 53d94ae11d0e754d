//! Proposes the commands of the [queue](super::queue) as log entries, and answers their callers.
//!
//! Each entry costs processor time, so commands should share entries. But a command should not wait
//! for the round trip of another one. So a new entry needs one of two *slots*, and keeps it until it
//! is committed, or for a few milliseconds at most. With near members, two entries are in progress
//! at once; with distant members, many are.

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

/// With one slot, a command that arrives during an fsync would wait for two.
const SLOTS: usize = 2;
/// How long an entry keeps its slot. Near members commit sooner.
const SLOT_TIME_MAX: Duration = Duration::from_millis(8);
/// Further slots while an entry takes longer than that, so that a command rarely waits for one.
const EXTRA_SLOTS: usize = 3;
/// The commands of all entries in progress. Further ones wait in the queue, which is limited, too.
const COMMANDS_IN_PROGRESS_MAX: usize = 2 * BATCH_COMMANDS_MAX;
/// After so long the outcome of an entry is reported as unknown. Longer than an election.
const COMMIT_DEADLINE: Duration = Duration::from_secs(5);

/// The task that empties the queue.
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
                // Room for a full entry, of which this one keeps what it needs.
                let mut room =
                    in_progress.clone().acquire_many_owned(BATCH_COMMANDS_MAX as u32).await.ok()?;
                self.collector.fill::<R>(&mut next).await?;
                Some((slot, room.split(next.commands.len())))
            };
            let Some(Some((slot, room))) = stopped.run_until_cancelled(filling).await else {
                break;
            };

            // 2. Submit the entry. Only this task does that, so the entries keep their order.
            let NextEntry { commands, answers, acquires, .. } = take(&mut next);
            let span = tracing::debug_span!("proposal", commands = commands.len(), raft.log_index = Empty);
            let without_caller = commands.iter().zip(&answers).filter(|(_, answer)| answer.is_none());
            let without_caller: Vec<Command> = without_caller.map(|(command, _)| command.clone()).collect();
            let failed = self.collector.failed.clone();
            let submitted = self.submit(commands).await;

            // 3. In another task, wait for the commit and answer the callers.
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

/// The fault point `lock.after-commit`.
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

/// Answers each caller with its reply, or all of them with the same problem.
fn answer(outcome: Result<Vec<Reply>, Problem>, answers: Vec<Option<oneshot::Sender<Answer>>>) {
    let replies: Vec<Answer> = match outcome {
        Ok(replies) => replies.into_iter().map(Ok).collect(),
        Err(problem) => vec![Err(problem); answers.len()],
    };
    assert_eq!(replies.len(), answers.len(), "each command of an entry has one reply");
    for (answer, reply) in answers.into_iter().zip(replies) {
        if let Some(answer) = answer {
            // The caller may not wait any more.
            let _ = answer.send(reply);
        }
    }
}
