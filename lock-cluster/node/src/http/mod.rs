//! The client port: JSON over HTTP, and a multiplexed binary protocol (the *pipe*).
//!
//! Handlers parse a request, pass it to the [`LockService`], and convert the result into a response. Every
//! error, including axum's own, is a problem document (RFC 9457).
//!
//! | method, path | response |
//! |---|---|
//! | `PUT /v1/sessions/{id}` | 201; 200 if the session was open |
//! | `POST /v1/sessions/{id}/keep-alive` | 200 |
//! | `DELETE /v1/sessions/{id}` | 204 |
//! | `POST /v1/sessions/{id}/acquisitions` | 201 when granted; the request waits as long as the acquisition does |
//! | `DELETE /v1/sessions/{id}/acquisitions/{acquire_id}` | 204 |
//! | `GET /v1/pipe`, upgraded | the five calls above in binary, many at once: see [`lock_api`] |
//! | `GET /v1/locks`, `GET /v1/locks/{name}` | 200, linearizable |
//! | `POST /v1/locks/{name}/break` | 200 (administrators) |
//! | `GET /v1/cluster`, `GET /v1/cluster/log` | 200, from any member |
//! | `POST /v1/cluster/members`, `POST /v1/cluster/members/{id}/promote`, `DELETE /v1/cluster/members/{id}` | 200 (administrators) |
//! | `GET /v1/cluster/backup`, `POST /v1/cluster/restore` | 200 (administrators) |
//!
//! When a client disconnects, the server drops the handler. That drops the service's future, which abandons a
//! pending acquire.

mod access;
mod cluster;
mod error;
mod locks;
mod metrics;
mod openapi;
mod pipe;
mod restore_floor;
mod sessions;
mod waiter_limit;

use std::sync::Arc;

use axum::routing::{delete, get, post, put};
use axum::{Router, middleware};
use lock_api::Role;
use service_core::faults::Faults;
use service_kit::limits;
use service_kit::metrics::Metrics;
use service_kit::service::HttpService;
use tokio_util::sync::CancellationToken;
use utoipa::OpenApi as _;

pub(crate) use self::access::Tokens;
use self::error::ApiError;
use self::pipe::Pipes;
use self::waiter_limit::WaiterLimit;
use crate::latency_monitor::DiskMonitor;
use crate::service::LockService;

const REQUESTS_IN_FLIGHT_MAX: usize = 16_384;

/// The handlers' shared state.
#[derive(Clone)]
pub(crate) struct Api {
    service: LockService,
    tokens: Arc<Tokens>,
    /// The program that hosts this member.
    host: Option<Arc<str>>,
    waiter_limit: WaiterLimit,
    pipes: Pipes,
    metrics: Metrics,
    /// Ends the pipes, which would otherwise delay the shutdown.
    closing: CancellationToken,
}

impl Api {
    pub(crate) fn new(
        service: LockService,
        tokens: Tokens,
        host: Option<Arc<str>>,
        closing: CancellationToken,
    ) -> Self {
        let metrics = Metrics::new("lock-node", &instance_name(&service));
        metrics::register(&metrics, &service);
        Self {
            service,
            tokens: Arc::new(tokens),
            host,
            waiter_limit: WaiterLimit::new(limits::connections_max()),
            pipes: Pipes::new(&metrics),
            metrics,
            closing,
        }
    }

    /// Waits until all pipes have ended, after `closing` was cancelled.
    pub(crate) async fn pipes_closed(&self) {
        self.pipes.closed().await;
    }

    /// Handles a call as if it were the only one on a pipe.
    #[cfg(test)]
    pub(crate) async fn call_over_pipe(&self, call: lock_api::Call) -> lock_api::CallResult {
        pipe::handle_call(self, &waiter_limit::PipePermit::default(), crate::service::Batching::AtOnce, call)
            .await
    }

    /// Takes all permits for waiting connections, so that no further connection may wait.
    #[cfg(test)]
    pub(crate) fn exhaust_waiter_limit(&self) -> Vec<tokio::sync::OwnedSemaphorePermit> {
        std::iter::from_fn(|| self.waiter_limit.try_acquire().ok()).collect()
    }
}

fn instance_name(service: &LockService) -> String {
    format!("lock-node-{}", service.status().id)
}

/// All routes of the client port.
pub(crate) fn router(api: Api, faults: Faults, disk: DiskMonitor) -> Router {
    let timing = api.service.timing();
    let mut http = HttpService::new("lock-node", &instance_name(&api.service))
        .faults(faults)
        .in_flight_max(REQUESTS_IN_FLIGHT_MAX)
        .ready_if("leader", api.service.clone(), |service| async move { check_leader(&service) })
        .ready_if("disk", disk, move |disk| async move { disk.check(timing) });
    http.metrics = api.metrics.clone();
    http.router((routes(api), openapi::Document::openapi()))
}

/// The readiness check that fails unless this member knows a working leader.
fn check_leader(service: &LockService) -> Result<(), &'static str> {
    if let Some(reason) = service.suspension() {
        return Err(reason);
    }
    let status = service.status();
    match status.leader {
        Some(_) => Ok(()),
        // A leader names itself in `leader` only while a majority follows it.
        None if status.role == Role::Leader => {
            Err("this leader cannot reach a quorum, or cannot commit entries")
        }
        None => Err("no leader is known"),
    }
}

/// The lock API's own routes, which require the client token if one is configured.
fn routes(api: Api) -> Router {
    Router::new()
        .route("/v1/sessions/{session_id}", put(sessions::open).delete(sessions::close))
        .route("/v1/sessions/{session_id}/keep-alive", post(sessions::keep_alive))
        .route("/v1/sessions/{session_id}/acquisitions", post(sessions::acquire))
        .route("/v1/sessions/{session_id}/acquisitions/{acquire_id}", delete(sessions::release))
        .route(lock_api::PATH, get(pipe::open))
        .route("/v1/locks", get(locks::list))
        // A wildcard matches at least one character. Without this route, the empty name would be an unknown
        // path.
        .route("/v1/locks/", get(locks::empty_name).post(locks::empty_name))
        // Nothing can follow a wildcard, so `break_lock` itself checks that the path ends with `/break`.
        .route("/v1/locks/{*name}", get(locks::show).post(locks::break_lock))
        .route("/v1/cluster", get(cluster::status))
        .route("/v1/cluster/log", get(cluster::log))
        .route("/v1/cluster/members", post(cluster::add_member))
        .route("/v1/cluster/members/{id}", delete(cluster::remove_member))
        .route("/v1/cluster/members/{id}/promote", post(cluster::promote_member))
        .route("/v1/cluster/backup", get(cluster::backup))
        .route("/v1/cluster/restore", post(cluster::restore))
        .layer(middleware::from_fn_with_state(api.clone(), access::require_client_token))
        .with_state(api)
}
