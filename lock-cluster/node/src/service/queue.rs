//! The proposal queue, and the batching policy that decides when a log entry is complete.
//!
//! An entry costs an fsync on a majority and a round trip, whether it holds one command or a thousand. So
//! commands wait in a [`Queue`], and the [`Collector`] takes all queued ones for one entry. They keep their
//! order: a keep-alive that arrived before an `Expire` wins. Three rules make the batches larger:
//!
//! * Before it takes the commands, the collector yields to the member's other tasks a few times
//!   ([`YIELDS_MIN`]). So calls that have arrived on a socket become part of this entry.
//! * A keep-alive may be delayed until another command comes, because it is not urgent. So may an
//!   acquire that has to wait for the lock anyway: it shares an entry with the release that it waits for.
//! * A client can allow a batching delay. Its release may then be delayed while no request waits for that
//!   lock, and its acquire while any lock has waiters (decision 0028).
//!
//! A fire-and-forget command has no caller to retry it. So if its entry fails, it is retried at the start of
//! a later entry.
//!
//! The queue is bounded. A part of it is reserved for the member's own commands, which free resources.

#[cfg(test)]
mod tests;

use std::collections::VecDeque;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};
use std::time::Duration;

use lock_api::{Problem, Reason};
use lock_core::{Command, LockState, Reply, WaitMs};
use tokio::sync::{mpsc, oneshot};

use crate::replica::Replica;
use crate::runtime::ServiceRt;

/// The most commands in one entry.
pub(super) const BATCH_COMMANDS_MAX: usize = 1_024;
/// The approximate size limit for one entry. It bounds the frames between members, and how long one entry
/// delays the next.
const BATCH_BYTES_MAX: usize = 256 << 10;
/// How long a keep-alive may be delayed: a fraction of the minimum TTL (500 ms).
const KEEP_ALIVE_DELAY: Duration = Duration::from_millis(50);
/// How long an acquire of a held lock may be delayed, in the hope of sharing an entry with the release.
const WAITING_DELAY: Duration = Duration::from_millis(2);
/// How long an acquire may be delayed if its client allows that.
const ACQUIRE_DELAY: Duration = Duration::from_millis(5);
/// How long a release may be delayed if its client allows that: on a busy cluster, the next command arrives
/// sooner.
const RELEASE_DELAY: Duration = Duration::from_millis(20);
/// How many times the collector yields before it takes the commands. The first yield lets requests be read,
/// and the second lets them be queued. Each command in the previous entry adds a yield, because its client
/// may soon send another.
const YIELDS_MIN: usize = 2;
const YIELDS_MAX: usize = 24;
/// The queue's capacity for client commands.
const QUEUE_MAX: usize = 8_192;
/// Extra capacity for the member's own commands.
const RESERVED_CAPACITY: usize = 4_096;

/// The most fire-and-forget commands kept for a retry: one for each request that may wait for a lock.
const RETRIES_MAX: usize = QUEUE_MAX + RESERVED_CAPACITY;
/// Retries take at most half of an entry's commands.
const RETRIES_PER_ENTRY_MAX: usize = BATCH_COMMANDS_MAX / 2;

/// The state machine's reply to a command, or why there is none.
pub(super) type ProposalResult = Result<Reply, Problem>;
pub(super) type ReplySender = oneshot::Sender<ProposalResult>;

/// Whether a client allows its commands to be delayed, so that they share an entry with others.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Batching {
    /// No batching delay.
    AtOnce,
    /// A release or an acquire may wait a few milliseconds for other commands.
    Delayed,
}

/// A command in the queue.
struct Proposal {
    command: Command,
    /// `None` if no caller waits for the reply.
    reply_tx: Option<ReplySender>,
    /// How long the command may wait for others to share its entry.
    delay_max: Duration,
}

/// Fire-and-forget commands whose entry failed, kept for a retry. Clones share them.
#[derive(Clone, Default)]
pub(super) struct RetryQueue(Arc<Mutex<VecDeque<Command>>>);

impl RetryQueue {
    /// Keeps the commands for a retry, and discards those beyond [`RETRIES_MAX`].
    pub(super) fn add(&self, commands: Vec<Command>) {
        let mut retries = self.commands();
        let room = RETRIES_MAX - retries.len();
        retries.extend(commands.into_iter().take(room));
    }

    pub(super) fn commands(&self) -> MutexGuard<'_, VecDeque<Command>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// The commands that wait for the next entry.
pub(super) struct Queue {
    sender: mpsc::Sender<Proposal>,
    pub(super) retries: RetryQueue,
    replica: Arc<Replica>,
}

impl Queue {
    pub(super) fn new(replica: Arc<Replica>) -> (Self, Collector) {
        let (sender, receiver) = mpsc::channel(QUEUE_MAX + RESERVED_CAPACITY);
        let retries = RetryQueue::default();
        let queue = Self { sender, retries: retries.clone(), replica: replica.clone() };
        let collector =
            Collector { receiver, retries, replica, yields: YIELDS_MIN, acquires_in_flight: Vec::new() };
        (queue, collector)
    }

    pub(super) fn len(&self) -> usize {
        self.sender.max_capacity() - self.sender.capacity()
    }

    /// Queues a client's command. Fails if only the reserve is left.
    pub(super) fn push(
        &self,
        command: Command,
        batching: Batching,
    ) -> Result<oneshot::Receiver<ProposalResult>, Problem> {
        let is_full_for_clients = self.sender.capacity() <= RESERVED_CAPACITY;
        // A closed queue is left to `enqueue`, which reports the shutdown.
        if is_full_for_clients && !self.sender.is_closed() {
            return Err(Reason::Overloaded.into());
        }

        let delay_max = self.replica.look(|state| delay_max(state, &command, batching));
        let (reply_tx, reply_rx) = oneshot::channel();
        self.enqueue(Proposal { command, reply_tx: Some(reply_tx), delay_max })?;
        Ok(reply_rx)
    }

    /// Queues one of the member's own commands, even if the queue is full for clients.
    pub(super) fn push_reserved(
        &self,
        command: Command,
    ) -> Result<oneshot::Receiver<ProposalResult>, Problem> {
        let (reply_tx, reply_rx) = oneshot::channel();
        self.enqueue(Proposal { command, reply_tx: Some(reply_tx), delay_max: Duration::ZERO })?;
        Ok(reply_rx)
    }

    /// Queues a fire-and-forget command (an `Abandon`). Never blocks, because it is called from `drop`.
    pub(super) fn push_without_reply(&self, command: Command) {
        if let Err(error) = self.enqueue(Proposal { command, reply_tx: None, delay_max: Duration::ZERO }) {
            tracing::warn!(%error, "an acquire without a client stays until its session ends");
        }
    }

    fn enqueue(&self, proposal: Proposal) -> Result<(), Problem> {
        self.sender.try_send(proposal).map_err(|error| match error {
            mpsc::error::TrySendError::Full(_) => Reason::Overloaded.into(),
            mpsc::error::TrySendError::Closed(_) => Reason::ShuttingDown.into(),
        })
    }
}

/// The receiving end of the [`Queue`], which collects commands into entries.
pub(super) struct Collector {
    receiver: mpsc::Receiver<Proposal>,
    pub(super) retries: RetryQueue,
    replica: Arc<Replica>,
    /// How many times to yield for the next entry; see [`YIELDS_MIN`].
    yields: usize,
    /// The acquires in in-flight entries, which are not applied yet.
    acquires_in_flight: Vec<Weak<Vec<Command>>>,
}

impl Collector {
    /// Waits for a command, then moves queued ones into `entry` until it is full. Keeps waiting for more
    /// while all of them may be delayed. Returns `None` if the queue is closed.
    pub(super) async fn fill<R: ServiceRt>(&mut self, entry: &mut NextEntry) -> Option<()> {
        let first = self.receiver.recv().await?;
        // Retries come first: a release must not pass the lock to a waiter whose client has gone.
        for _ in 0..RETRIES_PER_ENTRY_MAX {
            let Some(command) = self.retries.commands().pop_front() else { break };
            entry.add(Proposal { command, reply_tx: None, delay_max: Duration::ZERO });
        }
        entry.add(first);

        for _ in 0..self.yields {
            R::let_others_run().await;
        }

        let started_at = R::now();
        loop {
            while entry.has_room()
                && let Ok(proposal) = self.receiver.try_recv()
            {
                entry.add(proposal);
            }
            let delay_left = entry.delay_max.saturating_sub(R::since(started_at));
            if delay_left.is_zero() || !entry.has_room() || self.has_awaited_release(&entry.commands) {
                break;
            }
            if let Ok(proposal) = R::timeout(delay_left, self.receiver.recv()).await {
                entry.add(proposal?);
            }
        }

        self.yields = (YIELDS_MIN + entry.commands.len()).min(YIELDS_MAX);
        self.track_acquires(entry);
        Some(())
    }

    /// Remembers the acquires of `entry` while it is in flight, and forgets those of finished entries.
    fn track_acquires(&mut self, entry: &mut NextEntry) {
        let acquires = entry.commands.iter().filter(|command| matches!(command, Command::Acquire { .. }));
        entry.acquires = Arc::new(acquires.cloned().collect());
        self.acquires_in_flight.retain(|acquires| acquires.strong_count() > 0);
        self.acquires_in_flight.push(Arc::downgrade(&entry.acquires));
    }

    /// Whether an acquire may be waiting for one of the releases in `commands`. Unapplied acquires are not in
    /// the state, so one that would have to wait for any lock counts as waiting for these releases.
    fn has_awaited_release(&self, commands: &[Command]) -> bool {
        self.replica.look(|state| {
            let has_waiter =
                |commands: &[Command]| commands.iter().any(|command| has_to_wait(state, command));
            let mut in_flight = self.acquires_in_flight.iter().filter_map(Weak::upgrade);
            let has_unapplied_waiter =
                has_waiter(commands) || in_flight.any(|acquires| has_waiter(&acquires));

            commands.iter().any(|command| match *command {
                Command::Release { session_id, acquire_id } => {
                    has_unapplied_waiter || !state.holds_without_waiters(session_id, acquire_id)
                }
                _ => false,
            })
        })
    }

    /// Closes the queue, and returns the reply channels of the remaining commands.
    pub(super) fn close(&mut self) -> impl Iterator<Item = Option<ReplySender>> {
        self.receiver.close();
        std::iter::from_fn(|| Some(self.receiver.try_recv().ok()?.reply_tx))
    }
}

/// The commands of the next entry.
pub(super) struct NextEntry {
    pub(super) commands: Vec<Command>,
    /// One element for each command; `None` if no caller waits for its reply.
    pub(super) reply_txs: Vec<Option<ReplySender>>,
    /// The acquires among the commands. The [`Collector`] considers them until this is dropped.
    pub(super) acquires: Arc<Vec<Command>>,
    /// The estimated size of the encoded commands.
    bytes: usize,
    /// The shortest delay that any of the commands allows.
    delay_max: Duration,
}

impl Default for NextEntry {
    fn default() -> Self {
        Self {
            commands: Vec::new(),
            reply_txs: Vec::new(),
            acquires: Arc::default(),
            bytes: 0,
            delay_max: Duration::MAX,
        }
    }
}

impl NextEntry {
    fn has_room(&self) -> bool {
        self.commands.len() < BATCH_COMMANDS_MAX && self.bytes < BATCH_BYTES_MAX
    }

    fn add(&mut self, Proposal { command, reply_tx, delay_max }: Proposal) {
        self.delay_max = self.delay_max.min(delay_max);
        self.bytes += estimated_bytes(&command);
        self.commands.push(command);
        self.reply_txs.push(reply_tx);
    }
}

/// Returns how long a command may wait for others.
fn delay_max(state: &LockState, command: &Command, batching: Batching) -> Duration {
    match (command, batching) {
        (Command::KeepAlive { .. }, _) => KEEP_ALIVE_DELAY,
        _ if has_to_wait(state, command) => WAITING_DELAY,
        // A contended lock limits the throughput anyway. The delayed acquires share an entry with its next
        // release.
        (Command::Acquire { .. }, Batching::Delayed) if state.counts().waiters > 0 => ACQUIRE_DELAY,
        (Command::Release { .. }, Batching::Delayed) => RELEASE_DELAY,
        _ => Duration::ZERO,
    }
}

/// Whether the command is an acquire that would be queued behind another, according to the applied state.
fn has_to_wait(state: &LockState, command: &Command) -> bool {
    match command {
        Command::Acquire { session_id, acquire_id, names, wait, .. } if *wait > WaitMs::ZERO => {
            state.would_wait(*session_id, *acquire_id, names)
        }
        _ => false,
    }
}

/// The encoded size of a command, roughly.
fn estimated_bytes(command: &Command) -> usize {
    const FIXED_BYTES: usize = 48;
    const LENGTH_PREFIX_BYTES: usize = 2;

    let text_bytes = match command {
        Command::Acquire { names, .. } => {
            names.iter().map(|name| name.as_str().len() + LENGTH_PREFIX_BYTES).sum()
        }
        Command::OpenSession { label, .. } => label.as_str().len(),
        Command::Break { name, .. } => name.as_str().len(),
        _ => 0,
    };
    FIXED_BYTES + text_bytes
}
