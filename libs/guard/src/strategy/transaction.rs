//! [`SectionTransaction`]: the PostgreSQL transaction in which a section reads and writes.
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

/// How long after the wait deadline the server may still respond. Without this limit, a vanished host would
/// block the request forever.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(1);

/// How a transaction begins.
#[derive(Debug, Clone, Copy)]
pub(crate) struct BeginOptions {
    pub(crate) level: Isolation,
    /// Returns the statement that locks a name. `None` if the transaction takes no lock before it reads.
    pub(crate) lock_statement: Option<fn(&str) -> String>,
}

impl BeginOptions {
    /// Returns options that lock each name, at the default isolation level.
    pub(crate) fn with_locks(lock_statement: fn(&str) -> String) -> Self {
        Self { level: Isolation::ReadCommitted, lock_statement: Some(lock_statement) }
    }
}

/// A critical section's transaction, and what is needed to begin it again after a rejected write.
#[derive(Debug)]
pub(crate) struct SectionTransaction {
    db: Db,
    strategy: Strategy,
    options: BeginOptions,
    /// What runs right after `begin`, such as the statements that take the locks.
    setup_sql: String,
    /// The lock wait timeout, from which `deadline` is computed.
    wait: Duration,
    deadline: Instant,
    /// A transaction that already holds its locks, kept until the section takes it.
    open_tx: Option<Tx>,
    /// This request's place at the front of the local queue. Declared after `open_tx`, so the transaction is
    /// dropped before the next request proceeds.
    front: Mutex<Option<Front<()>>>,
}

impl SectionTransaction {
    /// Prepares the transaction. If it takes locks, also begins it and waits for them, in sorted order to
    /// prevent deadlocks.
    pub(crate) async fn begin(
        db: Option<&Db>,
        queues: &Arc<Queues<()>>,
        strategy: Strategy,
        options: BeginOptions,
        names: &[String],
        wait: Duration,
    ) -> Result<Self, GuardError> {
        let db = db.filter(|db| db.engine() == Engine::Postgres).ok_or_else(needs_postgres)?.clone();
        let deadline = Instant::now() + wait;
        let mut transaction = Self {
            db,
            strategy,
            options,
            setup_sql: String::new(),
            wait,
            deadline,
            open_tx: None,
            front: Mutex::default(),
        };
        // Without locks there is nothing to wait for, and the transaction begins when the section takes it.
        let Some(lock_statement) = options.lock_statement else { return Ok(transaction) };

        let mut names: Vec<_> = names.iter().map(String::as_str).collect();
        names.sort_unstable();
        names.dedup();
        transaction.setup_sql = names.into_iter().map(lock_statement).collect::<Vec<_>>().join("; ");

        // Wait in the local queue. Requests for the same locks have identical SQL, so that is its key.
        let front = timeout_at(deadline, queues.wait_for_front(&transaction.setup_sql)).await;
        let front = front.map_err(|_| GuardError::WaitTimeout)?;
        *transaction.front.get_mut() = Some(front);

        // Then wait in the database.
        transaction.open_tx = Some(transaction.take().await?);
        Ok(transaction)
    }

    /// Simulates a process pause by leaving the local queue. This instance's other requests then wait in the
    /// database, as another process's would.
    pub(crate) fn pause(&self) {
        drop(self.front.lock().take());
    }

    /// Resets the deadline and extends the next transaction's idle timeout, so that it survives while a live
    /// demonstration stops at breakpoints. A transaction with locks keeps its limits, because other requests
    /// may be waiting for them.
    pub(crate) fn after_breakpoint(&mut self) {
        if self.options.lock_statement.is_none() {
            self.deadline = Instant::now() + self.wait;
            self.setup_sql = "set local idle_in_transaction_session_timeout = '1h'".to_owned();
        }
    }

    /// Returns the open transaction. If there is none, begins one.
    pub(crate) async fn take(&mut self) -> Result<Tx, GuardError> {
        if let Some(tx) = self.open_tx.take() {
            return Ok(tx);
        }

        let result = timeout_at(self.deadline + RESPONSE_TIMEOUT, self.begin_and_lock()).await;
        match result.map_err(|_| GuardError::WaitTimeout)? {
            Ok(tx) => tx.ok_or_else(needs_postgres),
            Err(sqlx::Error::Database(error)) if error.code().as_deref() == Some(LOCK_NOT_AVAILABLE) => {
                Err(GuardError::WaitTimeout)
            }
            Err(error) => Err(GuardError::Unavailable { strategy: self.strategy, why: error.to_string() }),
        }
    }

    /// Begins a transaction and runs `setup_sql` in it. Returns `None` if the database is not PostgreSQL.
    async fn begin_and_lock(&self) -> sqlx::Result<Option<Tx>> {
        loop {
            // A `lock_timeout` of 0 would disable the timeout.
            let wait_ms = self.deadline.saturating_duration_since(Instant::now()).as_millis().max(1);
            let level = self.options.level.sql();
            let setup = &self.setup_sql;
            let sql = format!("begin isolation level {level}; set local lock_timeout = {wait_ms}; {setup}");
            match self.db.begin_with(&sql).await {
                // Requests waiting for other locks can exhaust the pool, so treat this as part of the lock
                // wait.
                Err(sqlx::Error::PoolTimedOut) => {}
                result => return result,
            }
        }
    }
}

fn needs_postgres() -> GuardError {
    GuardError::NotConfigured("this strategy needs PostgreSQL; start the shop with --database-url".to_owned())
}
