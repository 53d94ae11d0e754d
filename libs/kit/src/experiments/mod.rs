//! Disturbs a service on purpose: injects faults, and stops a request at a breakpoint.

pub mod breakpoints;
pub(crate) mod fault_syntax;
pub mod faults;
