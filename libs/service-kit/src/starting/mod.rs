//! Program startup and shutdown: flags, ports, open file limits and signals.

pub mod args;
pub(crate) mod free_ports;
pub(crate) mod installed_postgres;
pub mod limits;
pub(crate) mod reserved_port;
pub mod shutdown;
