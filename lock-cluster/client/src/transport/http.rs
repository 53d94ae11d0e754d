//! The transport's HTTP layer: connects to a member of the lock cluster, and parses its error responses.
//!
//! A *pipe*, the multiplexed connection of [`lock_api`], begins as an HTTP upgrade. In a [`Reply`], the outer
//! error is a transport failure, and the inner one is the member's rejection.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use http_body_util::{BodyExt as _, Limited};
use lock_api::{Leader, PROTOCOL, Problem, Reason};
use reqwest::{Client, RequestBuilder, Response, StatusCode, Upgraded};
use serde::Deserialize;
use tokio::task::JoinSet;
use tokio::time::timeout;

use crate::error::LockError;
use crate::lazy_pipe::Reply;

/// Enough for TCP and TLS at a round trip of 2 seconds, the longest that the members support.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);
/// The limit on concurrent connection attempts for one pipe.
const CONNECT_ATTEMPTS_MAX: usize = 8;
/// The limit for a response's body. The longest list of locks has about 3 MiB.
const BODY_BYTES_MAX: usize = 4 << 20;
/// The transport failure for a longer body. The member may have executed the request.
pub(super) const TOO_LARGE: &str = "the response exceeds the limit of 4 MiB";

pub(super) fn client() -> Result<Client, LockError> {
    // Disable connection pooling: behind a load balancer, a reused connection would always lead to the
    // same follower.
    let builder = || {
        Client::builder()
            .tcp_nodelay(true)
            .no_proxy()
            .connect_timeout(CONNECT_TIMEOUT)
            .pool_max_idle_per_host(0)
    };
    // reqwest fails to build a client on a machine without CA certificates, although plain HTTP needs none.
    let http = builder().build().or_else(|_| builder().tls_certs_only([]).build());
    http.map_err(|error| LockError::invalid("http-client", error.to_string()))
}

/// Opens a connection for a pipe. An attempt can hang or lose its first packet, so another starts after each
/// `delay`, which grows up to `delay_max`. The first result wins.
pub(super) async fn connect(
    request: Arc<RequestBuilder>,
    mut delay: Duration,
    delay_max: Duration,
) -> Reply<Upgraded> {
    let mut attempts = JoinSet::new();
    loop {
        if attempts.len() < CONNECT_ATTEMPTS_MAX {
            let request = request.try_clone().ok_or("the URL or the token is not valid")?;
            attempts.spawn(upgrade(request));
        }
        if let Ok(Some(opened)) = timeout(delay, attempts.join_next()).await {
            return opened.map_err(|join_error| join_error.to_string())?;
        }
        delay = (delay * 3 / 2).min(delay_max);
    }
}

/// Makes one attempt to upgrade an HTTP connection to the pipe protocol.
async fn upgrade(request: RequestBuilder) -> Reply<Upgraded> {
    let response = request.send().await.map_err(root_cause)?;
    match response.status() {
        StatusCode::SWITCHING_PROTOCOLS => Ok(Ok(response.upgrade().await.map_err(root_cause)?)),
        // A final error, because all members expect the same token.
        StatusCode::UNAUTHORIZED | StatusCode::FORBIDDEN => Ok(Err(read_problem(response).await?)),
        _ => Err(format!("cannot upgrade to {PROTOCOL}: {}", read_problem(response).await?)),
    }
}

/// Parses an error response (RFC 9457). Accepts any body, because a proxy may have sent it.
pub(crate) async fn read_problem(response: Response) -> Result<Problem, String> {
    #[derive(Default, Deserialize)]
    #[serde(default)]
    struct Body {
        r#type: String,
        detail: String,
        leader: Option<Leader>,
    }

    let status = response.status();
    let body = read_body(response).await?;
    let Body { r#type, mut detail, leader } = serde_json::from_slice(&body).unwrap_or_default();
    if detail.is_empty() {
        detail = format!("unexpected HTTP status {status}");
    }
    let slug = r#type.rsplit('/').next().unwrap_or_default();
    let reason = Reason::read(slug, status.as_u16());
    Ok(Problem { reason, detail, leader })
}

/// Reads a body of at most [`BODY_BYTES_MAX`], so that a wrong URL cannot fill the memory.
pub(crate) async fn read_body(response: Response) -> Result<Bytes, String> {
    match Limited::new(reqwest::Body::from(response), BODY_BYTES_MAX).collect().await {
        Ok(chunks) => Ok(chunks.to_bytes()),
        // `Limited` returns either the body's error or its own.
        Err(error) => Err(error.downcast().map_or(TOO_LARGE.to_owned(), |error| root_cause(*error))),
    }
}

/// Returns an error's root cause. reqwest's own message only repeats the URL.
pub(crate) fn root_cause(error: reqwest::Error) -> String {
    let mut cause: &dyn std::error::Error = &error;
    while let Some(source) = cause.source() {
        cause = source;
    }
    cause.to_string()
}
