//! The `/v1/cluster` routes: status, recent log entries, membership changes, backup and restore.

use axum::Json;
use axum::extract::State;
use kit_text::address::{host_and_port, url_host_and_port};
use lock_api::{AddMember, Backup, ClusterStatus, LogTail, NodeStatus, Restored, RoundTrip};
use serde::Deserialize;
use service_core::problem::Problem;
use service_kit::extract::{ApiJson, ApiPath, ApiQuery};
use utoipa::IntoParams;

use super::access::Admin;
use super::restore_floor::default_floor;
use super::{Api, ApiError};
use crate::config::Member;

/// Get cluster status
///
/// Returns this member's local view, which may be stale. Works on any member, even without a leader.
#[utoipa::path(get, path = "/v1/cluster", tag = "cluster", responses((status = 200, body = NodeStatus)))]
pub(crate) async fn status(State(api): State<Api>) -> Json<NodeStatus> {
    let hosted_by = api.host.as_deref().map(str::to_owned);
    let round_trips = api.service.round_trips().into_iter();
    let round_trips =
        round_trips.map(|(id, time)| RoundTrip { id, round_trip_ms: time.as_micros() as f64 / 1_000.0 });
    Json(NodeStatus { status: api.service.status(), hosted_by, round_trips: round_trips.collect() })
}

/// Which entries to show beside the last ones.
#[derive(Debug, Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub(crate) struct LogQuery {
    /// Also return up to 8 entries starting at this index, unless they have been compacted into a snapshot.
    from: Option<u64>,
}

/// Get recent log entries
///
/// Returns entries from this member's Raft log: the last 16 applied entries that have an action, and up to 8
/// that are not yet applied.
#[utoipa::path(
    get, path = "/v1/cluster/log", tag = "cluster", params(LogQuery),
    responses(
        (status = 200, body = LogTail),
        (status = 400, description = "invalid-request"),
        (status = 503, description = "shutting-down"),
    )
)]
pub(crate) async fn log(
    State(api): State<Api>,
    ApiQuery(LogQuery { from }): ApiQuery<LogQuery>,
) -> Result<Json<LogTail>, ApiError> {
    Ok(Json(api.service.log_tail(from)?))
}

/// Add a member
///
/// The member must be running. It joins as a learner; with `voter`, it is promoted once it has caught up.
/// Safe to retry.
#[utoipa::path(
    post, path = "/v1/cluster/members", tag = "cluster", request_body = AddMember, security(("admin" = [])),
    responses(
        (status = 200, body = ClusterStatus),
        (status = 400, description = "invalid-request"),
        (status = 401, description = "unauthorized"),
        (status = 403, description = "admin-disabled"),
        (status = 409, description = "membership-refused"),
        (status = 421, description = "not-leader"),
        (status = 503, description = "no-leader, membership-pending, shutting-down"),
    )
)]
pub(crate) async fn add_member(
    State(api): State<Api>,
    _admin: Admin,
    ApiJson(AddMember { id, peer_addr, client_addr, voter }): ApiJson<AddMember>,
) -> Result<Json<ClusterStatus>, ApiError> {
    let peer_addr = host_and_port(&peer_addr).map_err(|cause| Problem::invalid("/peer_addr", cause))?;
    let client_addr =
        url_host_and_port(&client_addr).map_err(|cause| Problem::invalid("/client_addr", cause))?;

    api.service.add_learner(Member { id, peer_addr, client_addr }).await?;
    if voter {
        api.service.promote(id).await?;
    }
    Ok(Json(api.service.status()))
}

/// Promote a learner
///
/// Makes a learner a voting member once it has caught up with the log. Safe to retry.
#[utoipa::path(
    post, path = "/v1/cluster/members/{id}/promote", tag = "cluster",
    params(("id" = u64, Path, description = "Member id")), security(("admin" = [])),
    responses(
        (status = 200, body = ClusterStatus),
        (status = 401, description = "unauthorized"),
        (status = 403, description = "admin-disabled"),
        (status = 409, description = "membership-refused"),
        (status = 421, description = "not-leader"),
        (status = 503, description = "no-leader, membership-pending, shutting-down"),
    )
)]
pub(crate) async fn promote_member(
    State(api): State<Api>,
    _admin: Admin,
    ApiPath(id): ApiPath<u64>,
) -> Result<Json<ClusterStatus>, ApiError> {
    api.service.promote(id).await?;
    Ok(Json(api.service.status()))
}

/// Remove a member
///
/// Removes a voter or learner, which need not be running. A leader that removes itself transfers leadership.
/// The request is rejected if the remaining voters would have no quorum. If a voter fails during the change,
/// the `membership-pending` response names it, and the leader completes the change later. Safe to retry.
#[utoipa::path(
    delete, path = "/v1/cluster/members/{id}", tag = "cluster",
    params(("id" = u64, Path, description = "Member id")), security(("admin" = [])),
    responses(
        (status = 200, body = ClusterStatus),
        (status = 401, description = "unauthorized"),
        (status = 403, description = "admin-disabled"),
        (status = 409, description = "last-member, membership-refused"),
        (status = 421, description = "not-leader"),
        (status = 503, description = "no-leader, membership-pending, shutting-down"),
    )
)]
pub(crate) async fn remove_member(
    State(api): State<Api>,
    _admin: Admin,
    ApiPath(id): ApiPath<u64>,
) -> Result<Json<ClusterStatus>, ApiError> {
    api.service.remove_member(id).await?;
    Ok(Json(api.service.status()))
}

/// Back up the cluster
///
/// Returns the highest fencing token, which is all that a replacement cluster needs.
#[utoipa::path(
    get, path = "/v1/cluster/backup", tag = "cluster", security(("admin" = [])),
    responses(
        (status = 200, body = Backup),
        (status = 401, description = "unauthorized"),
        (status = 403, description = "admin-disabled"),
        (status = 421, description = "not-leader"),
        (status = 503, description = "no-leader"),
    )
)]
pub(crate) async fn backup(State(api): State<Api>, _admin: Admin) -> Result<Json<Backup>, ApiError> {
    let last_token = api.service.last_token().await?;
    Ok(Json(Backup { last_token: last_token.get() }))
}

/// The first fencing tokens after a restore.
#[derive(Debug, Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub(crate) struct RestoreQuery {
    /// Issue only fencing tokens above this value, which must be at least `last_token`. Defaults to the
    /// leader's Unix time in microseconds, and is required if tokens are already ahead of that time.
    token_floor: Option<u64>,
}

/// Restore a backup
///
/// Raises fencing tokens above those of the lost cluster, including those granted since the backup. Existing
/// sessions and locks are unaffected. Tokens never decrease, so it is safe to retry, or to restore into a
/// cluster that has been used.
#[utoipa::path(
    post, path = "/v1/cluster/restore", tag = "cluster", security(("admin" = [])), params(RestoreQuery),
    request_body = Backup,
    responses(
        (status = 200, body = Restored),
        (status = 400, description = "invalid-request"),
        (status = 401, description = "unauthorized"),
        (status = 403, description = "admin-disabled"),
        (status = 409, description = "token-floor-too-high"),
        (status = 421, description = "not-leader"),
        (status = 503, description = "no-leader, overloaded, outcome-unknown, shutting-down"),
    )
)]
pub(crate) async fn restore(
    State(api): State<Api>,
    _admin: Admin,
    ApiQuery(RestoreQuery { token_floor }): ApiQuery<RestoreQuery>,
    ApiJson(Backup { last_token }): ApiJson<Backup>,
) -> Result<Json<Restored>, ApiError> {
    let floor = match token_floor {
        Some(floor) => floor,
        None => default_floor(last_token.max(api.service.last_token().await?.get()))?,
    };
    let floor = api.service.restore_tokens(last_token, floor).await?;
    tracing::warn!(%floor, last_token, "a backup was restored: fencing tokens continue above its own");
    Ok(Json(Restored { token_floor: floor.get() }))
}
