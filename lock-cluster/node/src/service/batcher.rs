//! Proposes the commands of the [queue](super::queue) as log entries, and answers their callers.
//!
//! Two entries are in progress at once. With one, a command that arrives during an fsync would wait for two.

use std::mem::take;
use std::sync::Arc;
use std::time::Duration;

use lock_api::{Problem, Reason};
use lock_core::{ClusterTime, Command, Reply};
use tokio::sync::{Semaphore, oneshot};
use tokio_util::sync::CancellationToken;
use tracing::Instrument as _;
use tracing::field::Empty;

use super::queue::{Answer, Collector, NextEntry};
use crate::faults::{AfterCommit, NodeFaults};
use crate::raft::{Batch, Consensus, Pending};
use crate::replica::{BatchContent, ClusterClock};
use crate::runtime::ServiceRt;

/// Entries in progress at once. The [`Collector`] remembers one: the other is the one that it fills.
const IN_FLIGHT: usize = 2;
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
        let in_flight = Arc::new(Semaphore::new(IN_FLIGHT));
        let mut next = NextEntry::default();
        loop {
            let filling = async {
                let permit = in_flight.clone().acquire_owned().await.ok()?;
                self.collector.fill::<R>(&mut next).await?;
                Some(permit)
            };
            let Some(Some(permit)) = stopped.run_until_cancelled(filling).await else {
                break;
            };
            let NextEntry { commands, answers, .. } = take(&mut next);
            let span = tracing::debug_span!("proposal", commands = commands.len(), raft.log_index = Empty);
            let submitted = self.submit(commands).await;
            let (consensus, faults) = (self.consensus.clone(), self.faults.clone());
            let finish = async move {
                let outcome = match submitted {
                    Ok(pending) => R::timeout(COMMIT_DEADLINE, consensus.outcome(pending))
                        .await
                        .unwrap_or_else(|_| Err(Reason::OutcomeUnknown.into())),
                    Err(error) => Err(error),
                };
                drop(permit);
                answer(after_commit::<R>(&faults, outcome).await, answers);
            };
            drop(R::spawn(finish.instrument(span)));
        }
        next.answers.extend(self.collector.close());
        answer(Err(Reason::ShuttingDown.into()), next.answers);
    }

    async fn submit(&self, commands: Vec<Command>) -> Result<Pending<R>, Problem> {
        let term = self.consensus.leading()?;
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
        Some(AfterCommit::DropReply) => outcome.and(Err(Reason::OutcomeUnknown.into())),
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
