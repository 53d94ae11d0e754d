//! The `/v1/locks` routes, which list, inspect and break locks.
//!
//! The name of a lock is everything after `/v1/locks/`, percent-decoded once: `a/../b` is not `b`, and `%2F`
//! is a slash like any other. To break the lock `a`, send a POST to `a/break`. This slash must not be
//! encoded: `a%2Fbreak` is the name of a lock.
//!
//! URL libraries resolve `.` and `..` in a path before they send it. So these two names are given as a query:
//! `GET /v1/locks?name=..`, `POST /v1/locks/break?name=..`.

use axum::Json;
use axum::extract::State;
use axum::http::{StatusCode, Uri};
use lock_api::{Break, Broken, Lock, LockList};
use lock_core::{Command, FencingToken, LockName, LockState, Reply};
use serde::Deserialize;
use service_core::problem::Problem;
use service_kit::extract::{ApiJson, ApiPath, ApiQuery};
use utoipa::IntoParams;

use super::access::Admin;
use super::{Api, ApiError};
use crate::service::{Batching, error_for_reply};

const LIMIT_DEFAULT: usize = 100;
const LIMIT_MAX: usize = 1_000;
/// The most waiters listed per lock. A thousand locks may have four thousand waiters each, and the read
/// blocks the state machine.
const WAITERS_PER_LOCK_MAX: usize = 100;
/// The most waiters in one response, which limits its size to about a megabyte.
const WAITERS_TOTAL_MAX: usize = 1_000;

/// Which locks to list.
#[derive(Debug, Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub(crate) struct ListQuery {
    /// Return only locks with this name prefix.
    #[serde(default)]
    prefix: String,
    /// Return only the lock with this exact name.
    name: Option<String>,
    /// Maximum number of locks to return, 1 to 1000. Defaults to 100.
    limit: Option<usize>,
}

/// The name of the lock to break, with the path `/v1/locks/break`.
#[derive(Debug, Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub(crate) struct BreakQuery {
    /// Lock name, for use with `/v1/locks/break`. Needed for `.` and `..`, which cannot appear in a path.
    name: Option<String>,
}

/// List locks
///
/// Returns the locks that have a holder or waiters, sorted by name. The read is linearizable.
#[utoipa::path(
    get, path = "/v1/locks", tag = "locks", params(ListQuery),
    responses(
        (status = 200, body = LockList),
        (status = 400, description = "invalid-request"),
        (status = 421, description = "not-leader"),
        (status = 503, description = "no-leader"),
    )
)]
pub(crate) async fn list(
    State(api): State<Api>,
    ApiQuery(ListQuery { prefix, name, limit }): ApiQuery<ListQuery>,
) -> Result<Json<LockList>, ApiError> {
    let limit = limit.unwrap_or(LIMIT_DEFAULT);
    if !(1..=LIMIT_MAX).contains(&limit) {
        return Err(Problem::invalid("/limit", format!("must be 1 to {LIMIT_MAX}, not {limit}")).into());
    }

    let locks = match name {
        None => {
            let query = |state: &LockState| {
                state.locks_in_brief(&prefix, limit, WAITERS_PER_LOCK_MAX, WAITERS_TOTAL_MAX)
            };
            api.service.read(query).await?
        }
        Some(name) => {
            let name = parse_name(&name)?;
            let query = |state: &LockState| state.lock_in_brief(name.as_str(), WAITERS_PER_LOCK_MAX);
            api.service.read(query).await?.into_iter().collect()
        }
    };
    Ok(Json(LockList { locks: locks.into_iter().map(Lock::from).collect() }))
}

/// Get a lock
///
/// Returns the lock's holder and waiters. Locks need not be created, so an unused name returns a free lock.
/// The read is linearizable.
#[utoipa::path(
    get, path = "/v1/locks/{name}", tag = "locks",
    params(("name" = String, Path, description = "Lock name, 1 to 256 bytes. Slashes need no encoding.")),
    responses(
        (status = 200, body = Lock),
        (status = 400, description = "invalid-request"),
        (status = 421, description = "not-leader"),
        (status = 503, description = "no-leader"),
    )
)]
pub(crate) async fn show(
    State(api): State<Api>,
    ApiPath(name): ApiPath<String>,
) -> Result<Json<Lock>, ApiError> {
    let name = parse_name(&name)?;
    let query = |state: &LockState| state.lock_in_brief(name.as_str(), WAITERS_PER_LOCK_MAX);
    let lock = api.service.read(query).await?;
    let free_lock = || Lock { name: name.to_string(), holder: None, waiters: Vec::new(), waiters_total: 0 };
    Ok(Json(lock.map_or_else(free_lock, Lock::from)))
}

/// Break a lock
///
/// Forces the release of the lock held with this fencing token, and of any locks acquired with it. They pass
/// to the next waiters. The old holder finds out at its next keep-alive, so only a fencing token check can
/// stop its writes until then.
#[utoipa::path(
    post, path = "/v1/locks/{name}/break", tag = "locks",
    params(("name" = String, Path, description = "Lock name"), BreakQuery),
    request_body = Break, security(("admin" = [])),
    responses(
        (status = 200, body = Broken),
        (status = 401, description = "unauthorized"),
        (status = 403, description = "admin-disabled"),
        (status = 409, description = "stale-fencing-token"),
        (status = 421, description = "not-leader"),
        (status = 503, description = "no-leader, overloaded, outcome-unknown, shutting-down"),
    )
)]
pub(crate) async fn break_lock(
    State(api): State<Api>,
    uri: Uri,
    ApiPath(path_tail): ApiPath<String>,
    ApiQuery(query): ApiQuery<BreakQuery>,
    _admin: Admin,
    ApiJson(Break { fencing_token }): ApiJson<Break>,
) -> Result<Json<Broken>, ApiError> {
    let name = match path_tail.strip_suffix("/break") {
        // `path_tail` is decoded, so only the raw path tells `/break` from `%2Fbreak`.
        Some(name) if uri.path().ends_with("/break") => parse_name(name)?,
        None if path_tail == "break" => parse_name(&query.name.unwrap_or_default())?,
        _ => return Err(method_not_allowed(&uri).into()),
    };

    let fencing_token = FencingToken::new(fencing_token);
    match api.service.propose(Batching::AtOnce, Command::Break { name, fencing_token }).await? {
        Reply::Broken { acquire_id, names, .. } => Ok(Json(Broken {
            acquire_id: acquire_id.get(),
            names: names.iter().map(ToString::to_string).collect(),
        })),
        reply => Err(error_for_reply(reply).into()),
    }
}

/// Rejects `/v1/locks/` without a name.
pub(crate) async fn empty_name() -> Problem {
    // Parsing always fails here, and gives the same kind of error as for any invalid name.
    parse_name("").err().unwrap_or_else(Problem::internal)
}

fn parse_name(name: &str) -> Result<LockName, Problem> {
    LockName::parse(name).map_err(|error| Problem::invalid("/name", error.to_string()))
}

fn method_not_allowed(uri: &Uri) -> Problem {
    Problem::new(StatusCode::METHOD_NOT_ALLOWED, "method-not-allowed")
        .detail(format!("POST is not allowed on {}; to break a lock, use /v1/locks/NAME/break", uri.path()))
}
