//! Bearer token authentication for clients and administrators.
//!
//! If no client token is configured, every request counts as a client's. If no admin token is configured, the
//! admin routes are disabled. Loopback requests get no exception, because a reverse proxy makes all requests
//! look local.

use axum::extract::{FromRequestParts, Request, State};
use axum::http::request::Parts;
use axum::middleware::Next;
use axum::response::{IntoResponse, Response};
use kit_text::Secret;
use lock_api::{Problem, Reason};
use service_kit::bearer;

use super::{Api, ApiError};

pub(super) const ADMIN_DISABLED: &str =
    "the admin API is disabled; start this member with --admin-token-file to enable it";
pub(super) const WRONG_ADMIN_TOKEN: &str =
    "the admin token is missing or invalid; send it as Authorization: Bearer TOKEN";

/// The tokens that a member accepts.
#[derive(Debug)]
pub(crate) struct Tokens {
    pub(crate) client: Option<Secret>,
    pub(crate) admin: Option<Secret>,
}

/// Middleware that admits only clients and administrators, before a body is read or a connection is upgraded.
/// The health, metrics and OpenAPI routes stay open, because they reveal no lock or session.
pub(super) async fn require_client_token(State(api): State<Api>, request: Request, next: Next) -> Response {
    let Tokens { client, admin } = &*api.tokens;
    let has_token = |token| bearer::has_token(request.headers(), token);
    let is_client = client.as_ref().is_none_or(has_token);
    if is_client || admin.as_ref().is_some_and(has_token) {
        return next.run(request).await;
    }
    bearer::unauthorized("the client token is missing or invalid; send it as Authorization: Bearer TOKEN")
}

/// An extractor that succeeds only for an administrator's request.
pub(crate) struct Admin;

impl FromRequestParts<Api> for Admin {
    type Rejection = Response;

    async fn from_request_parts(parts: &mut Parts, api: &Api) -> Result<Self, Response> {
        let Some(expected) = &api.tokens.admin else {
            return Err(ApiError::from(Problem::new(Reason::AdminDisabled, ADMIN_DISABLED)).into_response());
        };
        if bearer::has_token(&parts.headers, expected) {
            Ok(Self)
        } else {
            Err(bearer::unauthorized(WRONG_ADMIN_TOKEN))
        }
    }
}
