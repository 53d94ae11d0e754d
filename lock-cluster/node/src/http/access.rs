//! Which requests are answered: those of clients, and of administrators.
//!
//! Both are recognised by a bearer token. Without a client token, all requests are clients'. Without an
//! administrator's token, none is an administrator's, not even from the same machine: a reverse proxy would
//! send them all from there.

use axum::extract::{FromRequestParts, Request, State};
use axum::http::request::Parts;
use axum::middleware::Next;
use axum::response::{IntoResponse, Response};
use lock_api::{Problem, Reason};
use service_kit::{Secret, bearer};

use super::{Api, ApiError};

/// The tokens that a member accepts.
#[derive(Debug)]
pub(crate) struct Tokens {
    pub(crate) client: Option<Secret>,
    pub(crate) admin: Option<Secret>,
}

/// Answers only clients and administrators. It runs before a body is read and before a connection is
/// upgraded. Health, metrics and the API's description stay open: they contain nothing about locks.
pub(super) async fn clients_only(State(api): State<Api>, request: Request, next: Next) -> Response {
    let Tokens { client, admin } = &*api.tokens;
    let shows = |token| bearer::shows(request.headers(), token);
    if client.as_ref().is_none_or(shows) || admin.as_ref().is_some_and(shows) {
        return next.run(request).await;
    }
    bearer::unauthorized("this member answers clients that show its token: Authorization: Bearer …")
}

/// Proves that a request comes from an administrator.
pub(crate) struct Admin;

impl FromRequestParts<Api> for Admin {
    type Rejection = Response;

    async fn from_request_parts(parts: &mut Parts, api: &Api) -> Result<Self, Response> {
        let Some(expected) = &api.tokens.admin else {
            let detail = "this member was started without an administrator's token (--admin-token-file)";
            return Err(ApiError::from(Problem::new(Reason::AdminDisabled, detail)).into_response());
        };
        if bearer::shows(&parts.headers, expected) {
            Ok(Self)
        } else {
            Err(bearer::unauthorized("this call needs the administrator's token: Authorization: Bearer …"))
        }
    }
}
