//! Authenticates the presenter: the person who gives a talk, and who alone may break the shop on purpose.
//!
//! The presenter's requests carry a secret token, which [`authorize`] checks before any handler runs. The
//! page gets that token with [`sign_in`], from a link that the shop prints at startup.

use std::time::Instant;

use axum::Json;
use axum::extract::{MatchedPath, Request, State};
use axum::http::{HeaderMap, StatusCode, header};
use axum::middleware::Next;
use axum::response::{IntoResponse as _, Response};
use kit_text::Secret;
use serde::Serialize;
use service_kit::bearer;

use crate::domain::access_policy::{Caller, allowed_caller, is_local};
use crate::state::AppState;

const PUBLIC_URL_HINT: &str = "this is for the presenter only. Open the shop at 127.0.0.1, without a tunnel \
    or proxy. To present through one, restart the shop with its URL, as in --public-url \
    https://talk.example, and use the presenter's link that the shop then prints. For an HTTP/1.0 client \
    such as ab, restart it with PRESENTER_TOKEN, and send that token";

const TOKEN_LOCATION_HINT: &str = "Under Docker Compose, `docker compose exec boxoffice cat \
    /secrets/presenter` prints the token. On Kubernetes, `helm status` shows how to get it. Otherwise it \
    is set by PRESENTER_TOKEN or --presenter-token-file; without these, the shop's startup message says \
    where it is";

/// Responds 401 to a guest's request for something that only the presenter may do.
pub(super) async fn authorize(State(token): State<Option<Secret>>, request: Request, next: Next) -> Response {
    let headers = request.headers();
    let path = request.extensions().get::<MatchedPath>().map(MatchedPath::as_str);
    // A request without a route continues, and gets 404.
    let is_open = path.is_none_or(|path| allowed_caller(request.method(), path, headers) == Caller::Anyone);
    match token {
        Some(token) if !is_open && !bearer::has_token(headers, &token) => bearer::unauthorized(&format!(
            "this needs the presenter's token (Authorization: Bearer …). {TOKEN_LOCATION_HINT}"
        )),
        None if !is_open && !is_local(request.version(), headers) => bearer::unauthorized(PUBLIC_URL_HINT),
        _ => next.run(request).await,
    }
}

/// Check whether the caller has presenter access.
#[utoipa::path(
    get, path = "/v1/presenter", tag = "page", operation_id = "check_presenter",
    responses((status = 204, description = "The caller is the presenter"))
)]
pub(super) async fn check() -> StatusCode {
    // `authorize` already rejected all other callers.
    StatusCode::NO_CONTENT
}

#[derive(Serialize, utoipa::ToSchema)]
struct SignedIn {
    /// The presenter's token.
    token: String,
}

/// Exchange a sign-in code for the presenter's token.
///
/// The code follows `#code=` in the presenter's link. It works once, within an hour of the box office's
/// startup.
#[utoipa::path(
    post, path = "/v1/sign-in", tag = "page", security(("link" = [])),
    responses(
        (status = 200, body = SignedIn, description = "The token. The code is no longer valid"),
        (status = 401, description = "`unauthorized`: the code is wrong, used or expired")
    )
)]
pub(super) async fn sign_in(State(state): State<AppState>, headers: HeaderMap) -> Response {
    let Some(token) = state.sign_in_link.as_ref().and_then(|link| link.redeem(&headers, Instant::now()))
    else {
        return bearer::unauthorized(&format!(
            "this link is used, older than an hour, or from an earlier start; use the presenter's token. \
             {TOKEN_LOCATION_HINT}"
        ));
    };

    let body = SignedIn { token: token.expose().to_owned() };
    ([(header::CACHE_CONTROL, "no-store")], Json(body)).into_response()
}
