//! The status of the cluster, its members, and its backup.

use axum::Json;
use axum::extract::State;
use lock_api::{AddMember, Backup, ClusterStatus, LogTail, NodeStatus, Restored};
use serde::Deserialize;
use service_kit::{ApiJson, ApiPath, ApiQuery, Problem};
use utoipa::IntoParams;

use super::access::Admin;
use super::{Api, ApiError};
use crate::config::{ConfigError, Member};

/// Show the cluster
///
/// This member's own view, at once and without asking the others. A member without a leader answers, too.
#[utoipa::path(get, path = "/v1/cluster", tag = "cluster", responses((status = 200, body = NodeStatus)))]
pub(crate) async fn status(State(api): State<Api>) -> Json<NodeStatus> {
    let hosted_by = api.host.as_deref().map(str::to_owned);
    Json(NodeStatus::new(api.service.status(), hosted_by, api.service.round_trips()))
}

/// Which entries to show beside the last ones.
#[derive(Debug, Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub(crate) struct LogQuery {
    /// Also shows up to 8 entries from this index on, unless a snapshot has replaced them.
    from: Option<u64>,
}

/// Show the end of the log
///
/// This member's own log: the last 16 applied entries that have an action, and up to 8 entries that are not
/// applied yet.
#[utoipa::path(
    get, path = "/v1/cluster/log", tag = "cluster", params(LogQuery),
    responses(
        (status = 200, body = LogTail), (status = 400, description = "invalid-request"),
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
/// The member must be running. It receives the log first; with `voter` it votes once it has all of it.
/// Repeating the request is safe.
#[utoipa::path(
    post, path = "/v1/cluster/members", tag = "cluster", request_body = AddMember, security(("admin" = [])),
    responses(
        (status = 200, body = ClusterStatus), (status = 400, description = "invalid-request"),
        (status = 401, description = "unauthorized"), (status = 403, description = "admin-disabled"),
        (status = 409, description = "membership-refused"), (status = 421, description = "not-leader"),
        (status = 503, description = "no-leader, membership-pending and others"),
    )
)]
pub(crate) async fn add_member(
    State(api): State<Api>,
    _admin: Admin,
    ApiJson(AddMember { id, peer_addr, client_addr, voter }): ApiJson<AddMember>,
) -> Result<Json<ClusterStatus>, ApiError> {
    // As text, because its parser checks the addresses.
    let member: Member = format!("{id}={peer_addr},{client_addr}")
        .parse()
        .map_err(|error: ConfigError| Problem::invalid("", error.to_string()))?;
    api.service.add_learner(member).await?;
    if voter {
        api.service.promote(id).await?;
    }
    Ok(Json(api.service.status()))
}

/// Promote a member
///
/// Makes a learner a voter, once it has received the log. Repeating the request is safe.
#[utoipa::path(
    post, path = "/v1/cluster/members/{id}/promote", tag = "cluster", params(("id" = u64, Path)),
    security(("admin" = [])),
    responses(
        (status = 200, body = ClusterStatus), (status = 401, description = "unauthorized"),
        (status = 403, description = "admin-disabled"), (status = 409, description = "membership-refused"),
        (status = 421, description = "not-leader"), (
            status = 503,
            description = "no-leader, membership-pending and others"
        ),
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
/// Voter or not, running or not. The leader may remove itself, and hands over then. Refused if too few of the
/// others answer. If one of them fails at that moment, the answer says for which member the change waits, and
/// the leader completes it. Repeating the request is safe.
#[utoipa::path(
    delete, path = "/v1/cluster/members/{id}", tag = "cluster", params(("id" = u64, Path)),
    security(("admin" = [])),
    responses(
        (status = 200, body = ClusterStatus), (status = 401, description = "unauthorized"),
        (status = 403, description = "admin-disabled"), (
            status = 409,
            description = "last-member, membership-refused"
        ),
        (status = 421, description = "not-leader"), (
            status = 503,
            description = "no-leader, membership-pending and others"
        ),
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
/// Returns what a new cluster needs if this one is lost: the highest fencing token.
#[utoipa::path(
    get, path = "/v1/cluster/backup", tag = "cluster", security(("admin" = [])),
    responses(
        (status = 200, body = Backup), (status = 401, description = "unauthorized"),
        (status = 403, description = "admin-disabled"), (status = 421, description = "not-leader"),
        (status = 503, description = "no-leader"),
    )
)]
pub(crate) async fn backup(State(api): State<Api>, _admin: Admin) -> Result<Json<Backup>, ApiError> {
    Ok(Json(Backup { last_token: api.service.last_token().await?.get() }))
}

/// The first fencing tokens after a restore.
#[derive(Debug, Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub(crate) struct RestoreQuery {
    /// All later tokens are higher than this one, which is at least the backup's [default: the backup's plus
    /// 2^32].
    token_floor: Option<u64>,
}

/// Restore a backup
///
/// Makes all later fencing tokens higher than those of the lost cluster, also than those that it granted
/// after the backup. The sessions and locks of this cluster stay as they are. Repeating the request is safe,
/// and so is a restore into a cluster that was in use: tokens only ever go up.
#[utoipa::path(
    post, path = "/v1/cluster/restore", tag = "cluster", security(("admin" = [])), params(RestoreQuery),
    request_body = Backup,
    responses(
        (status = 200, body = Restored), (status = 400, description = "invalid-request"),
        (status = 401, description = "unauthorized"), (status = 403, description = "admin-disabled"),
        (status = 409, description = "token-floor-too-high"), (status = 421, description = "not-leader"),
        (status = 503, description = "no-leader and others"),
    )
)]
pub(crate) async fn restore(
    State(api): State<Api>,
    _admin: Admin,
    ApiQuery(RestoreQuery { token_floor }): ApiQuery<RestoreQuery>,
    ApiJson(Backup { last_token }): ApiJson<Backup>,
) -> Result<Json<Restored>, ApiError> {
    let floor = api.service.restore_tokens(last_token, token_floor).await?;
    tracing::warn!(%floor, last_token, "a backup was restored: fencing tokens continue above its own");
    Ok(Json(Restored { token_floor: floor.get() }))
}
