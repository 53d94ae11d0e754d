//! Billing's background workers.

pub(crate) mod reconciler;
