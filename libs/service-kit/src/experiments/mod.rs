//! Fault injection and request breakpoints, for tests and demonstrations.

pub mod breakpoints;
pub(crate) mod fault_syntax;
pub mod faults;
