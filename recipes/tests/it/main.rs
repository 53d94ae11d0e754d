//! Tests the manual's SQL on PostgreSQL.
#![allow(clippy::unwrap_used, reason = "a panic fails the test")]

mod recipes;
