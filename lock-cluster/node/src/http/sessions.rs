//! The JSON routes for sessions and acquisitions. They use the same [`LockService`](crate::LockService) calls
//! as the binary protocol in `pipe/mod.rs`.

use axum::Json;
use axum::body::HttpBody;
use axum::extract::{FromRequest, Request, State};
use axum::http::StatusCode;
use lock_api::{Acquire, Call, CallResponse, Granted, KeepAlive, KeptAlive, OpenSession, Opened, Reason};
use lock_core::{AcquireId, AcquireStatus, EndReason, SessionId};
use service_kit::extract::{ApiJson, ApiPath};

use super::{Api, ApiError};
use crate::service::{Batching, acquire_response};

/// An open session, including its secret id.
#[derive(serde::Serialize, utoipa::ToSchema)]
pub(crate) struct OwnSession {
    /// Session id.
    #[schema(value_type = uuid::Uuid)]
    session_id: SessionId,
    #[serde(flatten)]
    opened: Opened,
}

/// Open a session
///
/// The client chooses the session id, a random UUID. Keep it secret: anyone who knows it can release the
/// session's locks. Repeating the request renews the session.
#[utoipa::path(
    put, path = "/v1/sessions/{session_id}", tag = "sessions",
    params(("session_id" = uuid::Uuid, Path, description = "Session id")), request_body = OpenSession,
    responses(
        (status = 201, body = OwnSession),
        (status = 200, body = OwnSession, description = "The session was already open, and has been renewed"),
        (status = 400, description = "invalid-request"),
        (status = 421, description = "not-leader"),
        (status = 429, description = "too-many-sessions"),
        (status = 503, description = "no-leader, overloaded, outcome-unknown, shutting-down"),
    )
)]
pub(crate) async fn open(
    State(api): State<Api>,
    ApiPath(session_id): ApiPath<SessionId>,
    ApiJson(open): ApiJson<OpenSession>,
) -> Result<(StatusCode, Json<OwnSession>), ApiError> {
    match api.service.handle(Batching::AtOnce, Call::Open(session_id, open)).await? {
        CallResponse::Opened(opened) => {
            let status = if opened.created { StatusCode::CREATED } else { StatusCode::OK };
            Ok((status, Json(OwnSession { session_id, opened })))
        }
        other => Err(mismatched_response(&other)),
    }
}

/// Keep a session alive
///
/// Restarts the session's TTL, and reports any broken locks. The request body is optional.
#[utoipa::path(
    post, path = "/v1/sessions/{session_id}/keep-alive", tag = "sessions",
    params(("session_id" = uuid::Uuid, Path, description = "Session id")), request_body = KeepAlive,
    responses(
        (status = 200, body = KeptAlive),
        (status = 409, description = "never-answered"),
        (status = 410, description = "session-expired"),
        (status = 421, description = "not-leader"),
        (status = 503, description = "no-leader, overloaded, outcome-unknown, shutting-down"),
    )
)]
pub(crate) async fn keep_alive(
    State(api): State<Api>,
    ApiPath(session_id): ApiPath<SessionId>,
    request: Request,
) -> Result<Json<KeptAlive>, ApiError> {
    let keep_alive = if request.body().is_end_stream() {
        KeepAlive::default()
    } else {
        let ApiJson(body) = ApiJson::<KeepAlive>::from_request(request, &api).await?;
        body
    };
    match api.service.handle(Batching::AtOnce, Call::KeepAlive(session_id, keep_alive)).await? {
        CallResponse::KeptAlive(alive) => Ok(Json(alive)),
        other => Err(mismatched_response(&other)),
    }
}

/// Close a session
///
/// Releases all of the session's locks, and cancels its waiting acquisitions. Safe to retry.
#[utoipa::path(
    delete, path = "/v1/sessions/{session_id}", tag = "sessions",
    params(("session_id" = uuid::Uuid, Path, description = "Session id")),
    responses(
        (status = 204, description = "Closed, or already closed"),
        (status = 421, description = "not-leader"),
        (status = 503, description = "no-leader, overloaded, outcome-unknown, shutting-down"),
    )
)]
pub(crate) async fn close(
    State(api): State<Api>,
    ApiPath(session_id): ApiPath<SessionId>,
) -> Result<StatusCode, ApiError> {
    api.service.handle(Batching::AtOnce, Call::Close(session_id)).await?;
    Ok(StatusCode::NO_CONTENT)
}

/// Acquire locks
///
/// Acquires all of the locks or none, blocking for up to `wait_ms`. Disconnecting normally cancels the
/// request, but it may still be granted, so retry or release it. A retry with the same `acquire_id` refers to
/// the same acquisition, even after a leader change, until the client acknowledges that id in a keep-alive.
///
/// `lock-held` occurs only if `wait_ms` is 0. `already-released` includes a `reason`: `released`, `abandoned`
/// or `broken`.
#[utoipa::path(
    post, path = "/v1/sessions/{session_id}/acquisitions", tag = "sessions",
    params(("session_id" = uuid::Uuid, Path, description = "Session id")), request_body = Acquire,
    responses(
        (status = 201, body = Granted),
        (status = 409, description = "lock-held, already-released, already-acknowledged, names-differ"),
        (status = 410, description = "session-expired"),
        (status = 421, description = "not-leader"),
        (
            status = 429,
            description = "too-many-unacknowledged, too-many-waiters, too-many-acquisitions, too-many-names"
        ),
        (
            status = 503,
            description = "lock-wait-timeout, no-leader, overloaded, outcome-unknown, shutting-down"
        ),
    )
)]
pub(crate) async fn acquire(
    State(api): State<Api>,
    ApiPath(session_id): ApiPath<SessionId>,
    ApiJson(acquire): ApiJson<Acquire>,
) -> Result<(StatusCode, Json<Granted>), ApiError> {
    let span = tracing::Span::current();
    // Log the names escaped, because they may contain line breaks.
    span.record("lock.name", tracing::field::debug(acquire.names.to_string()));

    let _permit = api.waiter_limit.try_acquire()?;
    let acquire_id = acquire.acquire_id;
    let response = api.service.acquire_traced(Batching::AtOnce, session_id, acquire).await?;

    let reason = already_released_reason(&response);
    let done = acquire_response(acquire_id, response)
        .map_err(|problem| ApiError::from(problem).with_reason(reason))?;
    match done {
        CallResponse::Granted(granted) => {
            span.record("fencing_token", granted.fencing_token.get());
            Ok((StatusCode::CREATED, Json(granted)))
        }
        other => Err(mismatched_response(&other)),
    }
}

/// Release locks
///
/// Releases the acquisition's locks, or cancels it if it is still waiting. An unknown `acquire_id` returns
/// 404 and becomes unusable, so a delayed acquire request cannot be granted.
#[utoipa::path(
    delete, path = "/v1/sessions/{session_id}/acquisitions/{acquire_id}", tag = "sessions",
    params(
        ("session_id" = uuid::Uuid, Path, description = "Session id"),
        ("acquire_id" = u64, Path, description = "Id of the acquisition within its session"),
    ),
    responses(
        (status = 204, description = "Released, or already released"),
        (status = 404, description = "not-held"),
        (status = 410, description = "session-expired"),
        (status = 421, description = "not-leader"),
        (status = 503, description = "no-leader, overloaded, outcome-unknown, shutting-down"),
    )
)]
pub(crate) async fn release(
    State(api): State<Api>,
    ApiPath((session_id, acquire_id)): ApiPath<(SessionId, AcquireId)>,
) -> Result<StatusCode, ApiError> {
    api.service.handle(Batching::AtOnce, Call::Release(session_id, acquire_id)).await?;
    Ok(StatusCode::NO_CONTENT)
}

/// Returns the `reason` field of the error `already-released`, if `response` leads to that error.
fn already_released_reason(response: &AcquireStatus) -> Option<&'static str> {
    match response {
        AcquireStatus::Ended(EndReason::Released) => Some("released"),
        AcquireStatus::Ended(EndReason::Abandoned) => Some("abandoned"),
        AcquireStatus::Ended(EndReason::Broken) => Some("broken"),
        _ => None,
    }
}

/// Reports a bug: the service returned the response type of another call.
fn mismatched_response(done: &CallResponse) -> ApiError {
    tracing::error!(?done, "a response does not match its request");
    lock_api::Problem::from(Reason::Internal).into()
}
