//! The HTTP client, for any server.

pub mod client;
mod dns_lookups;
pub mod response_body;
