//! SQLite and PostgreSQL behind one type. SQLite is the default because it needs no server.
//!
//! A service writes each query **once**, with `$1` placeholders, and the macros [`with_reader!`],
//! [`with_writer!`] and [`with_tx!`] expand it for both engines. A common "any database" driver would lose
//! the types for JSON and time (decision 0006).
//!
//! ```no_run
//! # async fn example(db: &service_db::Db) -> sqlx::Result<()> {
//! use service_db::{with_reader, with_tx};
//!
//! let take_seat = db.write(|mut tx| async move {
//!     let rows_changed = with_tx!(tx, c => {
//!         sqlx::query("update event set available = available - $1 where event_id = $2 and available >= $1")
//!             .bind(1_i64)
//!             .bind("ev-1")
//!             .execute(c)
//!             .await
//!             .map(|done| done.rows_affected()) // the engines' result types differ, a number does not
//!     })?;
//!     if rows_changed == 0 {
//!         return Ok(tx.rollback(false));
//!     }
//!     Ok(tx.commit(true))
//! });
//! let is_taken = take_seat.await?;
//!
//! let rows: Vec<(String, i64)> = with_reader!(db, c => {
//!     sqlx::query_as("select event_id, available from event").fetch_all(c).await
//! })?;
//! # let _ = (is_taken, rows); Ok(())
//! # }
//! ```
//!
//! What a caller needs to know:
//!
//! * **A write costs a round trip and a commit**, whether it has one row or many. [`Batch`] combines the
//!   writes of concurrent requests.
//! * **SQLite has one writer.** Concurrent single statements share a group commit, because each commit waits
//!   for the disk (see `writer.rs`). Transactions begin with `begin immediate`: a transaction that reads
//!   first and writes later could find its snapshot stale.
//! * **PostgreSQL gets two small pools**, one for writes and one for reads, so that writers that wait for
//!   rows cannot block reads.
//! * **A transaction must not span a remote call or a wait for a lock.** This crate cannot enforce that.
//! * **A commit's response can be lost.** Then the writes may or may not have happened: check
//!   [`is_outcome_unknown`] before [`is_retryable`], and tell the client to send the same request again.

#![allow(missing_docs, reason = "a name that says everything needs no comment")]

mod agreement;
mod batch;
mod checked;
mod codes;
mod conditional;
mod db;
mod errors;
#[doc(hidden)] // Only for tests.
#[cfg(feature = "interception")]
pub mod interception;
mod macros;
mod migrate;
mod pool;
mod postgres;
mod primary;
mod slot;
mod sqlite;
mod tx;
mod work;
mod writer;

pub use agreement::{Agreement, Proposal};
pub use batch::Batch;
pub use checked::{Checked, Unreadable};
pub use conditional::{ConditionalWrite, NewRow, Value};
pub use db::{Db, Engine};
pub use errors::{
    UniqueIndex, is_outcome_unknown, is_retryable, is_serialization_failure, out_of_date, problem,
    problem_after_effect,
};
pub use kit_text::postgres_url::per_service_url;
pub use migrations::Migrations;
pub use pool::__in_time as in_time;
pub use postgres::{ServerWait, connect_to_postgres, drop_postgres_database, has_fsync};
pub use sqlite::sqlite_url;
pub use tx::{Ended, Tx};

#[doc(hidden)]
pub use db::Inner as __Inner;
#[doc(hidden)]
pub use pool::{__in_time, __snapshot_in_time};
#[doc(hidden)]
pub use tx::Inner as __TxInner;
#[doc(hidden)]
pub use work::RunSql as __Runs;
