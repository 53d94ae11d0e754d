//! Checkout's integration tests, on both database engines.
//!
//! An in-process server ([`mock`]) stands in for inventory and billing, so that a test can inject a fault
//! into a chosen call and count the calls. [`real_services`] uses the real ones.
#![allow(clippy::unwrap_used, reason = "in a test a panic is a verdict")]

mod admission;
mod announced_ids;
mod audit;
mod bad_input;
mod buying;
mod cancelling;
mod mock;
mod outcomes;
mod real_services;
mod recovery;
mod retries;
mod shop;
mod store;
mod updates;
