//! The replicated state, and how a command changes it.
//!
//! The sessions and their acquisitions (requests for locks) are the source of truth. A snapshot contains
//! these, the limits, two counters and the time. The `Index` adds each lock's queue and the deadlines for
//! fast lookups, and can be rebuilt from the sessions.
//!
//! A command first removes acquisitions from their queues. Only then are the freed locks granted. So if two
//! sessions expire together, neither gets a lock from the other.

mod acquisition;
mod expiry;
mod grant;
mod index;
mod invariants;
mod query;
mod queue;
mod requests;
mod session;
mod snapshot;

use std::collections::BTreeMap;

use crate::command::Command;
use crate::event::Event;
use crate::id::{FencingToken, SessionId};
use crate::limits::{Limits, TOKEN_FLOOR_MAX};
use crate::name::LockName;
use crate::reply::{Rejection, Reply};
use crate::time::ClusterTime;

use index::Index;
use queue::{AcquisitionKey, Arrival};
use session::Session;

pub use snapshot::{RestoreError, Snapshot};

/// All sessions and locks of a cluster.
#[derive(Debug)]
pub struct LockState {
    limits: Limits,
    now: ClusterTime,
    /// The latest granted token, or the token floor if that is higher. It never decreases, because databases
    /// compare tokens.
    last_token: FencingToken,
    /// The sequence number of the latest acquisition that entered the queues.
    last_arrival: Arrival,
    sessions: BTreeMap<SessionId, Session>,
    index: Index,
    /// The number of commands since the invariants were last checked.
    #[cfg(debug_assertions)]
    applied_since_check: usize,
}

/// The result of a command.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Applied {
    /// The reply for the client.
    pub reply: Reply,
    /// What happened, in this order.
    pub events: Vec<Event>,
}

/// What a command has changed so far.
#[derive(Debug, Default)]
struct Changes {
    events: Vec<Event>,
    /// Names whose queue has a new first acquisition.
    freed: Vec<LockName>,
}

impl Default for LockState {
    fn default() -> Self {
        Self::new()
    }
}

impl LockState {
    /// Creates the state of a new cluster.
    pub fn new() -> Self {
        Self::with_limits(Limits::STANDARD)
    }

    /// Creates a state with other limits, for tests. All replicas need the same limits.
    pub fn with_limits(limits: Limits) -> Self {
        Self::with_sessions(limits, ClusterTime::ZERO, FencingToken::ZERO, Arrival::ZERO, BTreeMap::new())
    }

    /// Assembles a state from its persistent parts, and builds the index.
    fn with_sessions(
        limits: Limits,
        now: ClusterTime,
        last_token: FencingToken,
        last_arrival: Arrival,
        sessions: BTreeMap<SessionId, Session>,
    ) -> Self {
        Self {
            limits,
            now,
            last_token,
            last_arrival,
            index: Index::build(&sessions),
            sessions,
            #[cfg(debug_assertions)]
            applied_since_check: 0,
        }
    }

    /// Applies one command with the leader's timestamp `at`. Cluster time is monotonic: an earlier timestamp
    /// is treated as the current time.
    ///
    /// # Panics
    /// If an invariant is violated. The member must stop then, because its next grant could be wrong.
    pub fn apply(&mut self, at: ClusterTime, command: Command) -> Applied {
        self.now = self.now.max(at);
        let mut changes = Changes::default();

        let result = match command {
            Command::OpenSession { session_id, ttl, label } => self.open_session(session_id, ttl, label),
            Command::KeepAlive { session_id, acknowledged } => self.keep_alive(session_id, acknowledged),
            Command::CloseSession { session_id } => Ok(self.close_session(session_id, &mut changes)),
            Command::Acquire { session_id, acquire_id, names, wait, delivery } => {
                let key = AcquisitionKey { session_id, acquire_id };
                self.acquire(key, names, wait, delivery, &mut changes)
            }
            Command::Abandon { session_id, acquire_id, delivery } => {
                self.abandon(AcquisitionKey { session_id, acquire_id }, delivery, &mut changes)
            }
            Command::Release { session_id, acquire_id } => {
                self.release(AcquisitionKey { session_id, acquire_id }, &mut changes)
            }
            Command::Break { name, fencing_token } => self.break_lock(&name, fencing_token, &mut changes),
            Command::Expire => Ok(self.expire(&mut changes)),
            Command::RaiseTokenFloor { floor } => self.raise_token_floor(floor),
        };
        self.grant_free_locks(&mut changes);

        #[cfg(debug_assertions)]
        self.check_invariants_periodically();
        Applied { reply: result.unwrap_or_else(Reply::Rejected), events: changes.events }
    }

    /// Makes all future tokens higher than `floor`. Never lowers the counter.
    fn raise_token_floor(&mut self, floor: FencingToken) -> Result<Reply, Rejection> {
        if floor.get() > TOKEN_FLOOR_MAX {
            return Err(Rejection::TokenFloorTooHigh);
        }
        self.last_token = self.last_token.max(floor);
        Ok(Reply::TokenFloor { floor: self.last_token })
    }

    /// Returns the latest time of all applied commands.
    pub fn now(&self) -> ClusterTime {
        self.now
    }

    /// Returns the latest granted token, or the token floor if that is higher. The next token will exceed it.
    pub fn last_token(&self) -> FencingToken {
        self.last_token
    }

    /// Checks the invariants after every command while the state is small, and less often when it is large,
    /// because a check reads the whole state.
    #[cfg(debug_assertions)]
    fn check_invariants_periodically(&mut self) {
        /// The amortized cost of the checks, in sessions and acquisitions read per command.
        const ENTRIES_PER_COMMAND: usize = 64;

        self.applied_since_check += 1;
        let entries = self.sessions.len() + self.index.acquisitions;
        if self.applied_since_check * ENTRIES_PER_COMMAND > entries {
            self.applied_since_check = 0;
            self.check_invariants();
        }
    }
}
