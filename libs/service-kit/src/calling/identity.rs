//! `GET /instance`: tells a caller which instance it has reached, and at which address.
//!
//! A caller that [finds instances by DNS](crate::calling::instances) sends its requests to that address.
//! Later, another program can get the same address. So each process has a random id, each of these requests
//! names the id that it expects, and any other process rejects the request.
//!
//! A URL in a fixed list can name the wrong service. So a request to such a URL names the service that it
//! expects.

use std::net::SocketAddr;
use std::sync::LazyLock;

use axum::routing::{MethodRouter, get};
use axum::{Extension, Json};
use http::{HeaderMap, HeaderName, StatusCode};
use serde::{Deserialize, Serialize};
use service_core::problem::Problem;

use crate::starting::shutdown;

pub(crate) const PATH: &str = "/instance";
/// The request header with the id of the process for which the request is meant.
pub(crate) const EXPECTED_RUN: HeaderName = HeaderName::from_static("expected-run");

/// The request header with the name of the service for which the request is meant.
pub(crate) const EXPECTED_SERVICE: HeaderName = HeaderName::from_static("expected-service");
/// Names the instance that sent the response, so that clients can see the load balancing.
pub(crate) const SERVED_BY: HeaderName = HeaderName::from_static("served-by");
/// The problem slug for a request that is meant for another service.
pub(crate) const WRONG_SERVICE: &str = "wrong-service";

/// The random id of this process. A *run* lasts from the start of a process to its exit.
static RUN_ID: LazyLock<u64> = LazyLock::new(rand::random);

/// A connection's local address. Each request from the network has it as an extension.
#[derive(Debug, Clone, Copy)]
pub(crate) struct LocalAddr(pub(crate) SocketAddr);

/// What an instance says about itself.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct Identity {
    pub(crate) service: String,
    pub(crate) instance: String,
    /// A random id, generated each time the process starts.
    pub(crate) run_id: u64,
    /// Where the instance accepted the connection. Behind a load balancer, the caller has connected to
    /// another address.
    pub(crate) address: SocketAddr,
    /// Whether the process has received SIGTERM, and keeps serving for `--stop-delay-ms`.
    pub(crate) stopping: bool,
}

impl Identity {
    /// Ignores the address, because one instance can have several, such as one for IPv4 and one for IPv6.
    pub(crate) fn is_same_instance(&self, other: &Self) -> bool {
        self.run_id == other.run_id && self.instance == other.instance
    }
}

/// Returns the handler of [`PATH`].
pub(crate) fn route(service: &str, instance: &str) -> MethodRouter {
    let service = service.to_owned();
    let instance = instance.to_owned();
    get(move |Extension(LocalAddr(local)): Extension<LocalAddr>| async move {
        // A socket that listens on `[::]` reports 10.0.0.7 as ::ffff:10.0.0.7.
        let address = SocketAddr::new(local.ip().to_canonical(), local.port());
        Json(Identity { service, instance, run_id: *RUN_ID, address, stopping: shutdown::is_announced() })
    })
}

/// Rejects a request that is meant for another process.
pub(crate) fn check_run_id(headers: &HeaderMap) -> Result<(), Problem> {
    let Some(expected) = headers.get(EXPECTED_RUN) else { return Ok(()) };
    if expected.to_str().is_ok_and(|id| id.parse() == Ok(*RUN_ID)) {
        return Ok(());
    }
    Err(Problem::new(StatusCode::MISDIRECTED_REQUEST, "wrong-instance")
        .detail("this request is for a previous instance at this address; nothing was done"))
}

/// Rejects a request that is meant for another service. The problem names the actual service.
pub(crate) fn check_service(headers: &HeaderMap, service: &str) -> Result<(), Problem> {
    if headers.get(EXPECTED_SERVICE).is_none_or(|expected| expected == service) {
        return Ok(());
    }
    Err(Problem::new(StatusCode::MISDIRECTED_REQUEST, WRONG_SERVICE)
        .detail(format!("this is {service}, but the request is for another service; nothing was done"))
        .with("service", service))
}
