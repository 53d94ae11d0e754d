//! Answers requests: from the port, through the layers of a service, to its errors.

pub mod bearer;
pub mod connection_slots;
pub mod extract;
pub mod hosts;
pub(crate) mod identity;
pub mod problem;
pub(crate) mod readiness;
pub mod server;
pub mod service;
pub(crate) mod tasks;
