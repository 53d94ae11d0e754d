//! Finds what a temporary shop or a test needs on this machine: free ports, and PostgreSQL's programs.

mod free_ports;
mod installed_postgres;
pub mod reserved_port;

pub use free_ports::free_ports;
pub use installed_postgres::installed_postgres;
