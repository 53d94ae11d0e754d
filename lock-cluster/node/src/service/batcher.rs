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
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio_util::sync::CancellationToken;
use tracing::Instrument as _;
use tracing::field::Empty;

use super::queue::{BATCH_COMMANDS_MAX, Collector, NextEntry, ProposalResult, ReplySender};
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
const COMMANDS_IN_FLIGHT_MAX: usize = 2 * BATCH_COMMANDS_MAX;
/// An entry that is not applied within this time has an unknown outcome. A typical election takes less time.
const COMMIT_TIMEOUT: Duration = Duration::from_secs(5);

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

    /// Proposes entries until `stopped` is cancelled or the queue is closed.
    pub(super) async fn run(mut self, stopped: CancellationToken) {
        let slots = Arc::new(Semaphore::new(SLOTS));
        let extra_slots = Arc::new(Semaphore::new(EXTRA_SLOTS));
        // The number of in-flight entries that have taken longer than `SLOT_TIME_MAX`.
        let late_entries = Arc::new(AtomicUsize::new(0));
        let command_capacity = Arc::new(Semaphore::new(COMMANDS_IN_FLIGHT_MAX));
        // Declared outside `collect`, so that cancelling that future loses no reply channel.
        let mut entry = NextEntry::default();
        loop {
            // 1. Wait for a slot, and collect the commands of the next entry.
            let collect = async {
                let slot = match extra_slots.clone().try_acquire_owned() {
                    Ok(extra) if late_entries.load(Relaxed) > 0 => extra,
                    _ => slots.clone().acquire_owned().await.ok()?,
                };
                // Reserve room for a full entry, and keep only what this one needs.
                let mut command_permits =
                    command_capacity.clone().acquire_many_owned(BATCH_COMMANDS_MAX as u32).await.ok()?;
                self.collector.fill::<R>(&mut entry).await?;
                Some((slot, command_permits.split(entry.commands.len())))
            };
            let Some((slot, command_permits)) = stopped.run_until_cancelled(collect).await.flatten() else {
                break;
            };

            // 2. Submit the entry. Only this task submits, so the entries keep their order.
            let NextEntry { commands, reply_txs, acquires, .. } = take(&mut entry);
            let span = tracing::debug_span!("proposal", commands = commands.len(), raft.log_index = Empty);
            let without_caller = commands_without_caller(&commands, &reply_txs);
            let retries = self.collector.retries.clone();
            let submitted = self.submit(commands).await;

            // 3. In another task, wait for the commit and respond to the callers.
            let consensus = self.consensus.clone();
            let faults = self.faults.clone();
            let late_entries = late_entries.clone();
            let finish = async move {
                let outcome = wait_for_commit(&consensus, submitted, slot, &late_entries).await;
                if outcome.is_err() {
                    retries.add(without_caller);
                }
                // The entry is no longer in flight, even if a fault delays its replies.
                drop(command_permits);
                drop(acquires);
                let outcome = inject_after_commit_fault::<R>(&faults, outcome).await;
                send_replies(outcome, reply_txs);
            };
            drop(R::spawn(finish.instrument(span)));
        }

        // Fail the commands that were never submitted.
        entry.reply_txs.extend(self.collector.close());
        send_replies(Err(Reason::ShuttingDown.into()), entry.reply_txs);
    }

    /// Stamps the commands with the cluster time, and hands them to Raft as one entry.
    async fn submit(&self, commands: Vec<Command>) -> Result<Pending<R>, Problem> {
        let term = self.consensus.leader_term()?;
        // A new leader may not know the time yet. Zero leaves the state machine's time unchanged.
        let at = self.clock.now(term).unwrap_or(ClusterTime::ZERO);
        self.consensus.submit(term, Batch::encode(&BatchContent { at, commands })).await
    }
}

/// Copies the fire-and-forget commands, which the member itself must retry if their entry fails.
fn commands_without_caller(commands: &[Command], reply_txs: &[Option<ReplySender>]) -> Vec<Command> {
    commands
        .iter()
        .zip(reply_txs)
        .filter(|(_, reply_tx)| reply_tx.is_none())
        .map(|(command, _)| command.clone())
        .collect()
}

/// Waits until a submitted entry is committed and applied, and returns its replies. Frees `slot` after
/// [`SLOT_TIME_MAX`] at the latest. An entry that takes longer is counted in `late_entries`.
async fn wait_for_commit<R: ServiceRt>(
    consensus: &Consensus<R>,
    submitted: Result<Pending<R>, Problem>,
    slot: OwnedSemaphorePermit,
    late_entries: &AtomicUsize,
) -> Result<Vec<Reply>, Problem> {
    let mut commit = pin!(async { consensus.outcome(submitted?).await });
    let early_result = R::timeout(SLOT_TIME_MAX, &mut commit).await;
    drop(slot);
    if let Ok(outcome) = early_result {
        return outcome;
    }

    late_entries.fetch_add(1, Relaxed);
    let late_result = R::timeout(consensus.timing.scale(COMMIT_TIMEOUT), commit).await;
    late_entries.fetch_sub(1, Relaxed);
    late_result.unwrap_or_else(|_elapsed| Err(Reason::OutcomeUnknown.into()))
}

/// Applies the fault point `lock.after-commit`.
async fn inject_after_commit_fault<R: ServiceRt>(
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
fn send_replies(outcome: Result<Vec<Reply>, Problem>, reply_txs: Vec<Option<ReplySender>>) {
    let replies: Vec<ProposalResult> = match outcome {
        Ok(replies) => replies.into_iter().map(Ok).collect(),
        Err(problem) => vec![Err(problem); reply_txs.len()],
    };
    assert_eq!(replies.len(), reply_txs.len(), "each command of an entry has one reply");
    for (reply_tx, reply) in reply_txs.into_iter().zip(replies) {
        if let Some(reply_tx) = reply_tx {
            // The caller may have stopped waiting.
            let _ = reply_tx.send(reply);
        }
    }
}
