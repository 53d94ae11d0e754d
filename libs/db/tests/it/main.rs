//! Both engines through the same code.
#![allow(clippy::unwrap_used, reason = "in a test a panic is a verdict")]

mod abandoned;
mod agreement;
mod files;
mod group_commit;
mod names;
mod outages;
mod passwords;
mod recipes;
mod servers;
mod settings;
mod shared_database;
mod support;
mod switchover;
mod transactions;
mod types_and_errors;
mod urls;
