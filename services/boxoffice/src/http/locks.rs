//! Read-only routes for the lock cluster and its locks. Those that change them are on the members' own ports.
//!
//! These routes are public. Billing's lock names contain purchase ids, which are enough to cancel a purchase.
//! So a list shows only the end of such an id, and cannot be filtered by a prefix of it.

use std::cmp::Reverse;
use std::sync::Arc;
use std::time::Duration;

use axum::Json;
use axum::extract::{Request, State};
use axum::http::{Method, StatusCode};
use lock_api::{ClusterStatus, Lock, LockList};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use service_core::problem::Problem;
use service_kit::extract::ApiQuery;
use ticketing_types::ProblemKind;
use ticketing_types::id::shorten_uuids;
use utoipa::ToSchema;

use crate::state::AppState;
use crate::upstream::{self, Backend};

/// The prefix of billing's lock names. A purchase id follows.
const PAYMENT_LOCK_PREFIX: &str = "payment/";
const MEMBER_TIMEOUT: Duration = Duration::from_secs(3);

/// A member's view of the cluster, and its host.
#[derive(Serialize, Deserialize, ToSchema)]
pub(super) struct NodeStatus {
    #[serde(flatten)]
    status: ClusterStatus,
    /// The program that hosts the member.
    hosted_by: Option<String>,
    /// Round-trip times to the other members. Empty if not measured.
    #[serde(default)]
    round_trips: Vec<MemberRoundTrip>,
}

/// The round-trip time to another member.
#[derive(Serialize, Deserialize, ToSchema)]
struct MemberRoundTrip {
    id: u64,
    round_trip_ms: Option<f64>,
}

/// The part of a list's query that the box office checks. The member checks the rest.
#[derive(Deserialize)]
pub(super) struct ListQuery {
    #[serde(default)]
    prefix: String,
}

/// Get the lock cluster's status.
///
/// Returns the leader's view, or another member's if there is no leader.
#[utoipa::path(
    get, path = "/v1/cluster", tag = "locks", operation_id = "show_cluster",
    responses((status = 200, body = NodeStatus, description = "Members, log and counts"))
)]
pub(super) async fn cluster(
    State(state): State<AppState>,
    request: Request,
) -> Result<Json<NodeStatus>, Problem> {
    query_cluster(&state, request).await.map(Json)
}

/// List the locks that have a holder or waiters.
///
/// Billing's locks are named `payment/<purchase id>`. Only the id's last six characters are shown, because
/// anyone who knows the id can cancel the purchase.
#[utoipa::path(
    get, path = "/v1/locks", tag = "locks", operation_id = "list_locks",
    params(
        ("prefix" = Option<String>, Query, example = "",
         description = "Filter by name prefix; nothing may follow `payment/`"),
        ("name" = Option<String>, Query, min_length = 1, max_length = 256, example = "event/example-gala",
         description = "Filter by exact name"),
        (
            "limit" = Option<u32>,
            Query,
            minimum = 1,
            maximum = 1000,
            example = 100,
            description = "The maximum number of results (default: 100)"
        ),
    ),
    responses((status = 200, body = LockList, description = "The locks, with payment ids shortened"))
)]
pub(super) async fn list(
    State(state): State<AppState>,
    ApiQuery(ListQuery { prefix }): ApiQuery<ListQuery>,
    request: Request,
) -> Result<Json<LockList>, Problem> {
    // Prefix searches would reveal an id one character at a time.
    if prefix.strip_prefix(PAYMENT_LOCK_PREFIX).is_some_and(|id| !id.is_empty()) {
        let reason = format!("payment ids are secret; use the prefix {PAYMENT_LOCK_PREFIX} or an exact name");
        return Err(Problem::invalid("/prefix", reason));
    }

    let mut list: LockList = query_cluster(&state, request).await?;
    for lock in list.locks.iter_mut().filter(|lock| lock.name.starts_with(PAYMENT_LOCK_PREFIX)) {
        lock.name = shorten_uuids(&lock.name);
    }
    Ok(Json(list))
}

/// Get a lock.
#[utoipa::path(
    get, path = "/v1/locks/{*name}", tag = "locks", operation_id = "show_lock",
    params(("name" = String, Path, min_length = 1, max_length = 256,
            example = "event/example-gala", description = "1 to 256 bytes; slashes need no encoding")),
    responses(
        (status = 200, body = Lock, description = "The lock; a free one has neither holder nor waiters"),
        (
            status = 404,
            description = "`not-found`: a name with `.` or `..` between slashes needs `/v1/locks?name=`"
        ),
    )
)]
pub(super) async fn show(State(state): State<AppState>, request: Request) -> Result<Json<Lock>, Problem> {
    query_cluster(&state, request).await.map(Json)
}

/// Tries the members in turn until one serves the request. Only the fields of `T` reach the client.
async fn query_cluster<T: DeserializeOwned>(state: &AppState, request: Request) -> Result<T, Problem> {
    let mut request = upstream::to_outgoing(request).await?;
    // A `HEAD` response would have no body to parse.
    request.method = Method::GET;

    let mut failures = Vec::new();
    for member in members_by_preference(state) {
        match member.send(&request, MEMBER_TIMEOUT).await {
            Ok(response) if response.status().is_success() => match serde_json::from_slice(response.body()) {
                Ok(body) => return Ok(body),
                Err(_) => failures.push("not a lock cluster response".to_owned()),
            },
            Ok(response) => {
                let problem = Problem::decode(response.status(), response.headers(), response.body());
                // The other members would reject an invalid request too.
                if problem.status == StatusCode::BAD_REQUEST {
                    return Err(problem);
                }
                failures.push(problem.slug.to_string());
            }
            Err(error) => failures.push(error.to_string()),
        }
    }

    Err(ProblemKind::LockClusterUnavailable
        .problem()
        .retry_after(Duration::from_secs(1))
        .detail(format!("no lock cluster member could serve the request ({})", failures.join("; "))))
}

/// Sorts the members by health. Among equally healthy ones, the last known leader comes first.
fn members_by_preference(state: &AppState) -> Vec<Arc<Backend>> {
    let leader = state.leader();
    let mut members = state.lock_cluster.backends();
    members.sort_by_cached_key(|member| {
        let is_leader = leader.as_ref().is_some_and(|leader| leader.url() == member.url());
        (member.status(), Reverse(is_leader))
    });
    members
}
