//! [`SectionTransaction`]: the transaction of PostgreSQL in which a section reads and writes.
//!
//! The strategies that have one differ in how it begins: with locks (`row.rs`, `advisory.rs`), or
//! only with an isolation level (`isolation.rs`).
//!
//! A request that waits for a lock in the database occupies a connection. So requests that want the same
//! locks first queue in this instance, as they do for a lock service (`handoff.rs`), and only the first one
//! takes a connection. Otherwise the buyers of one event would take all connections, and the buyers of other
//! events would wait, too.

use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use service_db::{Db, Engine, Tx};
use ticketing_types::Strategy;
use ticketing_types::strategy::Isolation;
use tokio::time::{Instant, timeout_at};

use crate::GuardError;
use crate::queue::{Front, Queues};

/// SQLSTATE of a lock that was not free within `lock_timeout`.
const LOCK_NOT_AVAILABLE: &str = "55P03";

/// How long after the wait the server may take to answer. Without a limit, a host that has vanished would
/// never end it.
const ANSWER_MAX: Duration = Duration::from_secs(1);

/// How a transaction begins.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Opening {
    pub(crate) level: Isolation,
    /// Returns the statement that locks a name. `None` if the transaction takes no lock before it reads.
    pub(crate) lock: Option<fn(&str) -> String>,
}

impl Opening {
    /// Begins with a lock for each name, and has the default level.
    pub(crate) fn with_locks(lock: fn(&str) -> String) -> Self {
        Self { level: Isolation::ReadCommitted, lock: Some(lock) }
    }
}

#[derive(Debug)]
pub(crate) struct SectionTransaction {
    db: Db,
    strategy: Strategy,
    opening: Opening,
    /// What runs right after `begin`, such as the statements that take the locks.
    first_statements: String,
    wait: Duration,
    deadline: Instant,
    /// A transaction that has its locks, until the section takes it.
    open: Option<Tx>,
    /// The front of the queue for these locks. It is dropped after `open`, and then lets the next request in.
    front: Mutex<Option<Front<()>>>,
}

impl SectionTransaction {
    /// Waits for the locks of `names`, in the order of the names: otherwise two transactions could wait for
    /// each other.
    pub(crate) async fn begin(
        db: Option<&Db>,
        queues: &Arc<Queues<()>>,
        strategy: Strategy,
        opening: Opening,
        names: &[String],
        wait: Duration,
    ) -> Result<Self, GuardError> {
        let db = db.filter(|db| db.engine() == Engine::Postgres).ok_or_else(needs_postgres)?.clone();
        let deadline = Instant::now() + wait;
        let first_statements = String::new();
        let front = Mutex::default();
        let mut this = Self { db, strategy, opening, first_statements, wait, deadline, open: None, front };
        // Without locks there is nothing to wait for, and the transaction begins when the section takes it.
        if let Some(lock) = opening.lock {
            let mut names: Vec<_> = names.iter().map(String::as_str).collect();
            names.sort_unstable();
            names.dedup();
            this.first_statements = names.into_iter().map(lock).collect::<Vec<_>>().join("; ");
            // The statements are equal for requests that want the same locks, so they name the queue.
            let front = timeout_at(deadline, queues.front(&this.first_statements)).await;
            *this.front.get_mut() = Some(front.map_err(|_| GuardError::WaitTimeout)?);
            this.open = Some(this.take().await?);
        }
        Ok(this)
    }

    /// Leaves the queue. The request stands for a paused process, so the other requests of this instance wait
    /// in the database, as those of another process would.
    pub(crate) fn pause(&self) {
        drop(self.front.lock().take());
    }

    /// Gives the next transaction new time to begin, and lets it stay open while a presenter explains its
    /// read. One with locks keeps its limits, because others wait for it.
    pub(crate) fn after_breakpoint(&mut self) {
        if self.opening.lock.is_none() {
            self.deadline = Instant::now() + self.wait;
            self.first_statements = "set local idle_in_transaction_session_timeout = '1h'".to_owned();
        }
    }

    /// Returns the open transaction. If there is none, begins one.
    pub(crate) async fn take(&mut self) -> Result<Tx, GuardError> {
        if let Some(tx) = self.open.take() {
            return Ok(tx);
        }
        let locked = timeout_at(self.deadline + ANSWER_MAX, self.lock()).await;
        match locked.map_err(|_| GuardError::WaitTimeout)? {
            Ok(tx) => tx.ok_or_else(needs_postgres),
            Err(sqlx::Error::Database(error)) if error.code().as_deref() == Some(LOCK_NOT_AVAILABLE) => {
                Err(GuardError::WaitTimeout)
            }
            Err(error) => Err(GuardError::Unavailable { strategy: self.strategy, why: error.to_string() }),
        }
    }

    async fn lock(&self) -> sqlx::Result<Option<Tx>> {
        loop {
            // 0 would mean to wait for ever.
            let wait_ms = self.deadline.saturating_duration_since(Instant::now()).as_millis().max(1);
            let level = self.opening.level.sql();
            let first = &self.first_statements;
            let begin = format!("begin isolation level {level}; set local lock_timeout = {wait_ms}; {first}");
            match self.db.begin_with(&begin).await {
                // Requests that wait for other locks can occupy the connections, so this is part of the wait.
                Err(sqlx::Error::PoolTimedOut) => {}
                locked => return locked,
            }
        }
    }
}

fn needs_postgres() -> GuardError {
    GuardError::NotConfigured("this strategy needs PostgreSQL; start the shop with --database-url".to_owned())
}
