//! Authenticates the presenter: the person who gives a talk, and who alone may break the shop on purpose.
//!
//! The presenter's requests carry a secret token, which [`authorize`] checks before any handler runs. The
//! page gets that token with [`sign_in`], from a link that the shop prints at startup.

use std::sync::Once;
use std::time::Instant;

use axum::Json;
use axum::extract::{MatchedPath, Request, State};
use axum::http::{HeaderMap, StatusCode, header};
use axum::middleware::Next;
use axum::response::{IntoResponse as _, Response};
use serde::Serialize;
use service_kit::{Secret, bearer};

use crate::domain::access_policy::{Caller, allowed_caller};
use crate::state::AppState;

const PROXY_HEADERS: [&str; 3] = ["forwarded", "x-forwarded-for", "x-forwarded-host"];

const TOKEN_LOCATION_HINT: &str = "Under Docker Compose, `docker compose exec boxoffice cat \
    /secrets/presenter` prints the token. On Kubernetes, `helm status` shows how to get it. Otherwise it \
    is set by PRESENTER_TOKEN or --presenter-token-file; without these, the shop's startup message says \
    where it is";

/// Responds 401 if a request needs the presenter's token and lacks it. A front door without a token allows
/// every request.
pub(super) async fn authorize(State(token): State<Option<Secret>>, request: Request, next: Next) -> Response {
    let Some(token) = token else {
        warn_if_proxied(request.headers());
        return next.run(request).await;
    };

    let path = request.extensions().get::<MatchedPath>().map(MatchedPath::as_str);
    // A request without a route continues, and gets 404.
    let is_open =
        path.is_none_or(|path| allowed_caller(request.method(), path, request.headers()) == Caller::Anyone);
    if is_open || bearer::shows(request.headers(), &token) {
        return next.run(request).await;
    }
    bearer::unauthorized(&format!(
        "this needs the presenter's token (Authorization: Bearer …). {TOKEN_LOCATION_HINT}"
    ))
}

/// Warns once if a request came through a proxy. Some tunnels replace the host name with `localhost`, so no
/// error tells the presenter that the shop needs `--public-url`.
fn warn_if_proxied(headers: &HeaderMap) {
    static WARNING: Once = Once::new();
    if PROXY_HEADERS.iter().any(|name| headers.contains_key(*name)) {
        WARNING.call_once(|| {
            tracing::warn!(
                "a request came through a tunnel or proxy, and everyone who reaches that can act as the \
                 presenter. To require the presenter's token, start the shop with --public-url"
            );
        });
    }
}

/// Check whether the caller has presenter access.
#[utoipa::path(
    get, path = "/v1/presenter", tag = "page", operation_id = "check_presenter",
    responses((status = 204, description = "The request has the presenter's token, or the shop needs none"))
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
/// The code follows `#code=` in the presenter's link. It works once, within an hour of the front door's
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
