//! `GET /v1/cluster/log`: the last Raft log entries of each member (node) of the lock cluster, so that the
//! web page can show them side by side.

use std::time::Duration;

use axum::Json;
use axum::extract::State;
use futures::future::join_all;
use lock_api::LogTail;
use serde::{Deserialize, Serialize};
use service_core::problem::Problem;
use service_kit::extract::ApiQuery;
use service_kit::outgoing::Outgoing;
use ticketing_types::id::shorten_uuids;
use utoipa::{IntoParams, ToSchema};

use crate::state::AppState;

/// Short, because connections to a killed container hang instead of being refused.
const MEMBER_TIMEOUT: Duration = Duration::from_secs(1);

#[derive(Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub(super) struct LogQuery {
    /// Also return up to 8 entries starting at this index, to see what replaced an entry.
    #[param(minimum = 0, example = 0)]
    from: Option<i64>,
}

/// The logs of the lock cluster's members.
#[derive(Serialize, ToSchema)]
pub(super) struct Logs {
    /// Omits members that did not respond.
    nodes: Vec<LogTail>,
}

/// Get the tail of each member's Raft log.
///
/// Returns the last 16 entries that change a lock, the leader or the membership, plus up to 8 unapplied
/// entries. Only one action per entry is shown, so a lock's release may be missing.
#[utoipa::path(
    get, path = "/v1/cluster/log", tag = "locks", operation_id = "show_logs", params(LogQuery),
    responses((status = 200, body = Logs, description = "The logs, with ids in lock names shortened"))
)]
pub(super) async fn show(
    State(state): State<AppState>,
    ApiQuery(LogQuery { from }): ApiQuery<LogQuery>,
) -> Result<Json<Logs>, Problem> {
    if from.is_some_and(i64::is_negative) {
        return Err(Problem::invalid("/from", "an index must be 0 or more"));
    }

    let query = from.map_or_default(|index| format!("?from={index}"));
    let request = Outgoing::get(format!("/v1/cluster/log{query}"));
    let members = state.lock_cluster.backends();
    let responses = join_all(members.iter().map(|member| member.send(&request, MEMBER_TIMEOUT))).await;

    let mut nodes = Vec::new();
    for response in responses.into_iter().flatten() {
        if let Ok(mut tail) = serde_json::from_slice(response.body()) {
            redact_lock_names(&mut tail);
            nodes.push(tail);
        }
    }
    Ok(Json(Logs { nodes }))
}

/// Shortens the ids in lock names. This route is public, and a payment's lock name contains the purchase id,
/// which is enough to cancel the purchase.
fn redact_lock_names(tail: &mut LogTail) {
    for action in tail.entries.iter_mut().flat_map(|entry| &mut entry.action) {
        action.name = action.name.as_deref().map(shorten_uuids);
    }
}
