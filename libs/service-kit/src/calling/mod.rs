//! Calls other services: finds an instance, sends a request, and retries it.

pub mod header_check;
pub(crate) mod identity;
pub mod instances;
pub mod outgoing;
pub mod peer;
pub(crate) mod readiness;
pub mod ready;
