//! `GET /v1/cluster/log`: the last entries of each member, side by side.

use std::time::Duration;

use axum::Json;
use axum::extract::State;
use futures::future::join_all;
use lock_api::LogTail;
use serde::{Deserialize, Serialize};
use service_kit::{ApiQuery, Outgoing, Problem};
use ticketing_types::id::shorten_uuids;
use utoipa::{IntoParams, ToSchema};

use crate::state::AppState;

/// The timeout per member. Connections to a killed container hang instead of being refused.
const TIMEOUT: Duration = Duration::from_secs(1);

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
    let query = from.map(|index| format!("?from={index}")).unwrap_or_default();
    let request = Outgoing::get(format!("/v1/cluster/log{query}"));
    let responses = join_all(state.nodes.backends().iter().map(|node| node.send(&request, TIMEOUT))).await;
    let mut nodes: Vec<LogTail> = responses
        .iter()
        .flatten()
        .filter_map(|response| serde_json::from_slice(response.body()).ok())
        .collect();
    for action in nodes.iter_mut().flat_map(|node| &mut node.entries).flat_map(|entry| &mut entry.action) {
        // A payment's lock name contains the purchase id, which is enough to cancel the purchase.
        action.name = action.name.as_deref().map(shorten_uuids);
    }
    Ok(Json(Logs { nodes }))
}
