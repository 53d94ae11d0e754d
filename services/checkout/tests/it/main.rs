//! Checkout as a whole, on a fresh database of each engine and a free port.
//!
//! Inventory and billing are played by one small server inside the test ([`mock`]), because these tests are
//! about what happens when they are slow, unsure, busy or gone at a chosen moment, and about counting what
//! they did. [`real_services`] runs against the real ones.
#![allow(clippy::unwrap_used, reason = "in a test a panic is a verdict")]

mod admission;
mod announced_ids;
mod bad_input;
mod buying;
mod cancelling;
mod mock;
mod real_services;
mod recovery;
mod retries;
mod shop;
mod store;
mod updates;
