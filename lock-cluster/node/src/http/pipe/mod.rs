//! The server side of the *pipe*: a binary protocol that multiplexes session calls over one connection.
//!
//! `GET /v1/pipe` with the right `Upgrade` header gets a 101 response, and from then on a separate task
//! serves the connection (`connection.rs`). The crate [`lock_api`] describes the protocol.

mod connection;

use std::sync::Arc;

use axum::extract::{Request, State};
use axum::http::{HeaderMap, HeaderValue, StatusCode, header};
use axum::response::{IntoResponse, Response};
use hyper::upgrade::OnUpgrade;
use hyper_util::rt::TokioIo;
use lock_api::{BATCHING_DELAY, Call, PROTOCOL};
use prometheus_client::encoding::EncodeLabelSet;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::metrics::histogram::Histogram;
use service_core::problem::Problem;
use service_kit::connection_slots::Slot;
use service_kit::metrics::Metrics;
use service_kit::metrics::latency_histogram;
use tokio::net::TcpStream;
use tokio_util::task::TaskTracker;

#[cfg(test)]
pub(super) use self::connection::handle_call;
use super::Api;
use crate::service::Batching;

/// The tasks and metrics of a member's pipes. Clones share them.
#[derive(Clone)]
pub(crate) struct Pipes {
    tasks: TaskTracker,
    open_count: Gauge,
    durations: Family<CallLabels, Histogram, fn() -> Histogram>,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
struct CallLabels {
    call: &'static str,
}

impl Pipes {
    pub(super) fn new(metrics: &Metrics) -> Self {
        let pipes = Self {
            tasks: TaskTracker::new(),
            open_count: Gauge::default(),
            durations: Family::new_with_constructor(latency_histogram as fn() -> Histogram),
        };
        metrics.register(|registry| {
            registry.register("lock_pipes", "Open binary protocol connections", pipes.open_count.clone());
            let help = "Binary protocol call latency, by call";
            registry.register("lock_pipe_call_duration_seconds", help, pipes.durations.clone());
        });
        pipes
    }

    /// Returns the latency histogram for this kind of call.
    fn histogram_for(&self, call: &Call) -> Histogram {
        let call = match call {
            Call::Open(..) => "open",
            Call::KeepAlive(..) => "keep-alive",
            Call::Close(..) => "close",
            Call::Acquire(..) => "acquire",
            Call::Release(..) => "release",
        };
        self.durations.get_or_create_owned(&CallLabels { call })
    }

    /// Waits until all pipes have ended.
    pub(crate) async fn closed(&self) {
        self.tasks.close();
        self.tasks.wait().await;
    }
}

/// Upgrade to the binary protocol
///
/// Upgrades the connection to `lock-pipe/5`, which multiplexes session calls as binary frames.
#[utoipa::path(
    get, path = "/v1/pipe", operation_id = "open_pipe", tag = "sessions",
    responses(
        (status = 101, description = "The connection now uses the binary protocol"),
        (status = 426, description = "upgrade-required"),
    )
)]
pub(crate) async fn open(State(api): State<Api>, mut request: Request) -> Response {
    let headers = request.headers();
    let wants_upgrade =
        header_contains(headers, "connection", "upgrade") && header_contains(headers, "upgrade", PROTOCOL);
    let batching =
        if header_contains(headers, "prefer", BATCHING_DELAY) { Batching::Delayed } else { Batching::AtOnce };

    let extensions = request.extensions_mut();
    let connection = extensions.remove::<OnUpgrade>().zip(extensions.remove::<Arc<Slot>>());
    let (upgrade, slot) = match connection {
        Some(connection) if wants_upgrade => connection,
        _ => return with_upgrade_headers(upgrade_required().into_response()),
    };

    // The upgrade completes only after the 101 response is sent, so another task must wait for it.
    let tasks = api.pipes.tasks.clone();
    tasks.spawn(upgrade_and_serve(api, upgrade, slot, batching));
    with_upgrade_headers(StatusCode::SWITCHING_PROTOCOLS.into_response())
}

/// Takes the TCP connection over from hyper, and serves it as a pipe. `slot` is the connection's place within
/// the port's connection limit.
async fn upgrade_and_serve(api: Api, upgrade: OnUpgrade, slot: Arc<Slot>, batching: Batching) {
    let result = tokio::select! {
        result = upgrade => result,
        () = api.closing.cancelled() => return,
    };
    let upgraded = match result {
        Ok(upgraded) => upgraded,
        Err(error) => {
            tracing::debug!(%error, "a connection ended before it became a pipe");
            return;
        }
    };
    let Ok(parts) = upgraded.downcast::<TokioIo<TcpStream>>() else {
        tracing::error!("a pipe's connection is not a TCP connection");
        return;
    };

    api.pipes.open_count.inc();
    connection::serve(&api, &slot, batching, parts.io.into_inner(), &parts.read_buf).await;
    api.pipes.open_count.dec();
}

pub(super) fn upgrade_required() -> Problem {
    Problem::new(StatusCode::UPGRADE_REQUIRED, "upgrade-required")
        .detail(format!("send the headers Connection: upgrade and Upgrade: {PROTOCOL}"))
}

/// Whether the comma-separated header `name` contains `token`, ignoring case (RFC 9110 §7.6.1 and §7.8, RFC
/// 7240 §2).
fn header_contains(headers: &HeaderMap, name: &str, token: &str) -> bool {
    let values = headers.get_all(name).into_iter().filter_map(|value| value.to_str().ok());
    values.flat_map(|value| value.split(',')).any(|word| word.trim().eq_ignore_ascii_case(token))
}

fn with_upgrade_headers(mut response: Response) -> Response {
    let headers = response.headers_mut();
    headers.insert(header::CONNECTION, HeaderValue::from_static("upgrade"));
    headers.insert(header::UPGRADE, HeaderValue::from_static(PROTOCOL));
    response
}
