//! Checkout's background workers.

pub mod captures;
pub mod recovery;
