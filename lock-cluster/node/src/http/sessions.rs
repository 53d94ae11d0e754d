//! The JSON routes for sessions and acquisitions. They use the same [`LockService`](crate::LockService) calls
//! as the binary protocol in `pipe/mod.rs`.

use axum::Json;
use axum::body::HttpBody;
use axum::extract::{FromRequest, Request, State};
use axum::http::StatusCode;
use lock_api::{Acquire, Call, Done, Granted, KeepAlive, KeptAlive, OpenSession, Opened, Reason};
use lock_core::{AcquireAnswer, AcquireId, EndReason, SessionId};
use service_kit::{ApiJson, ApiPath};

use super::{Api, ApiError};
use crate::service::{Batching, granted};

/// An open session. Only the client that has sent its id gets this answer.
#[derive(serde::Serialize, utoipa::ToSchema)]
pub(crate) struct OwnSession {
    #[schema(value_type = uuid::Uuid)]
    session_id: SessionId,
    #[serde(flatten)]
    opened: Opened,
}

/// Open a session
///
/// The client chooses the id, a random UUID, and keeps it secret. Opening it again keeps the session alive.
#[utoipa::path(
    put, path = "/v1/sessions/{session_id}", tag = "sessions",
    params(("session_id" = uuid::Uuid, Path)), request_body = OpenSession,
    responses(
        (status = 201, body = OwnSession), (
            status = 200,
            body = OwnSession,
            description = "it was open before"
        ),
        (status = 400, description = "invalid-request"), (
            status = 421,
            description = "not-leader, with `leader`"
        ),
        (status = 429, description = "too-many-sessions"), (
            status = 503,
            description = "no-leader and others, with Retry-After"
        ),
    )
)]
pub(crate) async fn open(
    State(api): State<Api>,
    ApiPath(session_id): ApiPath<SessionId>,
    ApiJson(open): ApiJson<OpenSession>,
) -> Result<(StatusCode, Json<OwnSession>), ApiError> {
    match api.service.answer(Call::Open(session_id, open)).await? {
        Done::Opened(opened) => {
            let status = if opened.created { StatusCode::CREATED } else { StatusCode::OK };
            Ok((status, Json(OwnSession { session_id, opened })))
        }
        other => Err(unexpected(&other)),
    }
}

/// Keep a session alive
///
/// The body may be left out.
#[utoipa::path(
    post, path = "/v1/sessions/{session_id}/keep-alive", tag = "sessions",
    params(("session_id" = uuid::Uuid, Path)), request_body = KeepAlive,
    responses(
        (status = 200, body = KeptAlive), (
            status = 409,
            description = "never-answered: it acknowledges an id that was never answered"
        ),
        (status = 410, description = "session-expired"),
        (status = 421, description = "not-leader"), (status = 503, description = "no-leader and others"),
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
        ApiJson::from_request(request, &api).await?.0
    };
    match api.service.answer(Call::KeepAlive(session_id, keep_alive)).await? {
        Done::KeptAlive(alive) => Ok(Json(alive)),
        other => Err(unexpected(&other)),
    }
}

/// Close a session
///
/// Releases all its locks and removes it from all queues.
#[utoipa::path(
    delete, path = "/v1/sessions/{session_id}", tag = "sessions", params(("session_id" = uuid::Uuid, Path)),
    responses(
        (status = 204, description = "closed, now or before"), (status = 421, description = "not-leader"),
        (status = 503, description = "no-leader and others"),
    )
)]
pub(crate) async fn close(
    State(api): State<Api>,
    ApiPath(session_id): ApiPath<SessionId>,
) -> Result<StatusCode, ApiError> {
    api.service.answer(Call::Close(session_id)).await?;
    Ok(StatusCode::NO_CONTENT)
}

/// Acquire locks
///
/// Grants all of the locks or none, and answers when the wait is over. A client that disconnects gives up its
/// request. The same `acquire_id` gets the same answer again, from any member that leads, until the client
/// acknowledges it.
#[utoipa::path(
    post, path = "/v1/sessions/{session_id}/acquisitions", tag = "sessions",
    params(("session_id" = uuid::Uuid, Path)), request_body = Acquire,
    responses(
        (status = 201, body = Granted),
        (
            status = 409,
            description = "lock-held (wait_ms 0), already-released with `reason`, already-acknowledged, \
                names-differ"
        ),
        (status = 410, description = "session-expired"), (status = 421, description = "not-leader"),
        (status = 429, description = "too-many-unacknowledged, too-many-waiters, …"),
        (status = 503, description = "lock-wait-timeout, no-leader and others"),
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
    let _connection = api.waiting.begin()?;
    let acquire_id = acquire.acquire_id;
    let answer = api.service.acquire_traced(Batching::AtOnce, session_id, acquire).await?;
    let reason = match answer {
        AcquireAnswer::Ended(EndReason::Released) => Some("released"),
        AcquireAnswer::Ended(EndReason::Abandoned) => Some("abandoned"),
        AcquireAnswer::Ended(EndReason::Broken) => Some("broken"),
        _ => None,
    };
    let done = granted(acquire_id, answer).map_err(|problem| ApiError::from(problem).because(reason))?;
    match done {
        Done::Granted(granted) => {
            span.record("fencing_token", granted.fencing_token.get());
            Ok((StatusCode::CREATED, Json(granted)))
        }
        other => Err(unexpected(&other)),
    }
}

/// Release
///
/// Releases the locks of the acquisition, or removes it from the queue. If the id is new, it is closed, so
/// that an acquire that arrives late cannot be granted.
#[utoipa::path(
    delete, path = "/v1/sessions/{session_id}/acquisitions/{acquire_id}", tag = "sessions",
    params(("session_id" = uuid::Uuid, Path), ("acquire_id" = u64, Path)),
    responses(
        (status = 204, description = "released, now or before"), (status = 404, description = "not-held"),
        (status = 410, description = "session-expired"), (status = 421, description = "not-leader"),
        (status = 503, description = "no-leader and others"),
    )
)]
pub(crate) async fn release(
    State(api): State<Api>,
    ApiPath((session_id, acquire_id)): ApiPath<(SessionId, AcquireId)>,
) -> Result<StatusCode, ApiError> {
    api.service.answer(Call::Release(session_id, acquire_id)).await?;
    Ok(StatusCode::NO_CONTENT)
}

fn unexpected(done: &Done) -> ApiError {
    tracing::error!(?done, "a call got the answer to another one");
    lock_api::Problem::from(Reason::Internal).into()
}
