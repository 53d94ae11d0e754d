//! [`LockedTransaction`]: a transaction of PostgreSQL that begins with locks. `row` and `advisory` differ in one statement.

use std::time::Duration;

use service_db::{Db, Tx};
use ticketing_types::Strategy;
use tokio::time::{Instant, timeout_at};

use super::{advisory, row};
use crate::GuardError;

/// SQLSTATE of a lock that was not free within `lock_timeout`.
const LOCK_NOT_AVAILABLE: &str = "55P03";

/// How long after the wait the server may take to answer. Without a limit, a host that has vanished would never end it.
const ANSWER_MAX: Duration = Duration::from_secs(1);

#[derive(Debug)]
pub(crate) struct LockedTransaction {
    db: Db,
    strategy: Strategy,
    /// The statements that take the locks.
    locks: String,
    deadline: Instant,
    /// `None` after the section has taken it.
    open: Option<Tx>,
}

impl LockedTransaction {
    /// Waits for the locks of `names`, in the order of the names: otherwise two transactions could wait for each other.
    pub(crate) async fn begin(
        db: Option<&Db>,
        strategy: Strategy,
        names: &[String],
        wait: Duration,
    ) -> Result<Self, GuardError> {
        let db = db.ok_or(GuardError::NotConfigured("this strategy needs PostgreSQL".to_owned()))?.clone();
        let mut names: Vec<_> = names.iter().map(String::as_str).collect();
        names.sort_unstable();
        let lock = if strategy == Strategy::Row { row::lock } else { advisory::lock };
        let locks = names.into_iter().map(lock).collect::<Vec<_>>().join("; ");
        let mut locked = Self { db, strategy, locks, deadline: Instant::now() + wait, open: None };
        locked.open = Some(locked.take().await?);
        Ok(locked)
    }

    /// Returns the open transaction. If a refused write has ended it, begins another one.
    pub(crate) async fn take(&mut self) -> Result<Tx, GuardError> {
        if let Some(tx) = self.open.take() {
            return Ok(tx);
        }
        let locked = timeout_at(self.deadline + ANSWER_MAX, self.lock()).await;
        match locked.map_err(|_| GuardError::WaitTimeout)? {
            Ok(Some(tx)) => Ok(tx),
            Ok(None) => Err(GuardError::NotConfigured(
                "this strategy uses locks of PostgreSQL, and the shop runs on SQLite; start it with --database-url"
                    .to_owned(),
            )),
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
            match self
                .db
                .begin_with(&format!("begin; set local lock_timeout = {wait_ms}; {}", self.locks))
                .await
            {
                // Requests that wait for a lock occupy the connections, so this is part of the wait.
                Err(sqlx::Error::PoolTimedOut) => {}
                locked => return locked,
            }
        }
    }
}
