//! Program startup and shutdown: open file limits and signals.

pub mod limits;
pub mod shutdown;
