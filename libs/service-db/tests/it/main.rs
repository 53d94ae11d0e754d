//! Integration tests for `service-db`, on SQLite and PostgreSQL.
#![allow(clippy::unwrap_used, reason = "a panic fails the test")]

mod abandoned;
mod agreement;
mod files;
mod group_commit;
mod names;
mod outages;
mod passwords;
mod servers;
mod settings;
mod shared_database;
mod stored_times;
mod support;
mod switchover;
mod transactions;
mod types_and_errors;
mod urls;
