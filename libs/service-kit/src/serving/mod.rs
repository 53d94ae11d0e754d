//! The server side of a service: listening, middleware, request parsing and error responses.

pub mod bearer;
pub(crate) mod connection_slots;
pub mod extract;
pub mod hosts;
pub(crate) mod identity;
pub mod problem;
pub(crate) mod readiness;
pub mod server;
pub mod service;
pub(crate) mod tasks;
