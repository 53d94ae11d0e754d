//! Tests of the payment gateway over HTTP, on SQLite and PostgreSQL.

mod cards;
mod input;
mod ledger;
mod support;
