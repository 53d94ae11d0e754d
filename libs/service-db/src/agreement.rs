//! [`Agreement`]: makes all processes that use a database at the same time agree on a value, such as their
//! lock cluster.
//!
//! The first process sets the value, and all others must propose the same one. The value is pinned by a
//! shared lock rather than stored in a table. So it lapses when the last process exits, even after `kill -9`,
//! and no backup contains it (decision 0031).

use futures::future::BoxFuture;

use crate::{Db, db::Inner, pool::__in_time, postgres::AdvisoryLocks, sqlite::FileLocks};

/// The values that one instance has pinned. Dropping it releases them. On PostgreSQL it uses a dedicated
/// connection.
pub struct Agreement(Locks);

enum Locks {
    Sqlite(FileLocks),
    Postgres(Box<AdvisoryLocks>),
}

/// The result of [`Agreement::propose`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Proposal {
    /// This instance has pinned its value.
    Accepted,
    /// Another process has pinned a different value.
    Rejected,
}

impl Agreement {
    /// Creates an agreement with the other users of `db`. Nothing is pinned before [`Agreement::propose`].
    pub fn of(db: &Db) -> Self {
        Self(match db.__inner() {
            Inner::Sqlite(engine) => Locks::Sqlite(engine.file_locks()),
            Inner::Postgres(engine) => Locks::Postgres(Box::new(engine.advisory_locks())),
        })
    }

    /// Tries to pin `value` for `topic`, in place of this instance's earlier value. Call it regularly,
    /// because a server that restarts forgets its locks.
    pub fn propose(&mut self, topic: &'static str, value: i32) -> BoxFuture<'_, sqlx::Result<Proposal>> {
        Box::pin(async move {
            match &mut self.0 {
                Locks::Sqlite(locks) => Ok(locks.propose(topic, value)?),
                Locks::Postgres(locks) => __in_time(locks.propose(topic, value)).await,
            }
        })
    }
}
