//! The server side of a service: listening, middleware and request parsing.

pub mod bearer;
pub mod connection_slots;
pub mod extract;
pub(crate) mod fault_routes;
pub mod hosts;
pub(crate) mod readiness;
pub mod server;
pub mod service;
pub mod tasks;
