//! Calls other services: finds an instance, sends a request, and retries it.

pub(crate) mod dns_lookups;
pub(crate) mod header_check;
pub(crate) mod http_client;
pub mod instances;
pub(crate) mod outgoing;
pub mod peer;
pub mod ready;
pub mod response_body;
pub(crate) mod retries;
