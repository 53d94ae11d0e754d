//! The layer of `testkit` for tests with a database. It includes all of [`testkit_core`].
//!
//! * [`for_each_engine!`] runs a test on SQLite and on PostgreSQL ([`TestDb`]).
//! * [`break_commits`] makes a PostgreSQL server close the connection during a commit.
//! * [`EXPLAIN_PREPARED`] and [`looks_up_by`] check the plan of a prepared statement.
#![allow(clippy::print_stderr, reason = "the test harness captures it")]

mod commits;
mod database;
mod plans;
mod replication;
mod server;

pub use commits::{break_commits, mend_commits};
pub use database::{TestDb, each_engine, own_postgres, postgres, sqlite};
pub use plans::{EXPLAIN_PREPARED, looks_up_by};
pub use testkit_core::*;
