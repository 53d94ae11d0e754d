//! The prober: periodically checks the readiness of all service instances and lock cluster members (*nodes*),
//! and publishes the result as the topology that the web page shows.
//!
//! The checks are those of [`service_kit::instances`]. While a page is open, the prober also reads the list
//! of locks.
//!
//! Without a quorum, these checks take seconds, just when the page most needs to be current. A member's
//! status needs no quorum, so the prober keeps polling it meanwhile.

use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use axum::http::StatusCode;
use buyers::topology::{ClusterView, Health, InstanceView, NodeView};
use database_ids::Mismatch;
use futures::future::{join_all, pending};
use lock_api::{ClusterStatus, Lock, LockList};
use serde::Deserialize;
use service_kit::outgoing::Outgoing;
use service_kit::tasks::repeat;

use crate::domain::topology::most_contended;
use crate::state::AppState;
use crate::upstream::{Backend, Upstream};

const MEMBER_TIMEOUT: Duration = Duration::from_millis(2500);

/// Probes until the box office stops.
pub(crate) async fn run(state: AppState, interval: Duration) {
    let state = &state;
    let unchecked_view =
        |node: &Arc<Backend>| NodeView { instance: node.view(), status: None, hosted_by: None };
    update_nodes(state, |nodes| nodes.extend(state.lock_cluster.backends().iter().map(unchecked_view)));

    repeat(interval, state.shutdown.clone(), move || probe_all(state, interval)).await;
}

/// Runs one complete check, and notifies the topology's subscribers.
async fn probe_all(state: &AppState, interval: Duration) -> Result<(), !> {
    let keep_polling = async {
        join_all(node_indexes(state).map(|index| poll_status(state, index, interval))).await;
        // Only the check may end the `select!`, even if there is no member to poll.
        pending().await
    };
    let http_statuses = tokio::select! {
        http_statuses = check_all(state) => http_statuses,
        never = keep_polling => never,
    };

    state.database_mismatch.send_replace(Mismatch::find(state.services.iter().map(|service| &service.peer)));
    state.topology.send_modify(|topology| {
        topology.services = state.services.iter().map(Upstream::view).collect();
        let results = state.lock_cluster.backends().into_iter().zip(http_statuses);
        for (view, (node, http_status)) in topology.cluster.nodes.iter_mut().zip(results) {
            view.instance = instance_view(&node, http_status);
        }
    });
    let unready_reasons = state.unready_reasons();
    state.log.checked(&state.topology.borrow(), &unready_reasons);
    Ok(())
}

/// Runs the readiness checks, and reads the members' statuses and, if a page is open, the locks. Returns the
/// result of [`read_status`] for each member.
async fn check_all(state: &AppState) -> Vec<Option<StatusCode>> {
    let readiness_checks = join_all(state.upstreams().map(Upstream::check));
    let status_reads = join_all(node_indexes(state).map(|index| read_status(state, index)));
    let (_, http_statuses) = tokio::join!(readiness_checks, status_reads);

    let is_page_open = state.locks.receiver_count() > 0;
    if is_page_open
        && let Some(leader) = state.leader()
        && let Some(locks) = read_locks(&leader).await
    {
        state.locks.send_replace(locks);
    }
    http_statuses
}

/// Returns the members' indexes, which are the same among the backends and in the topology.
fn node_indexes(state: &AppState) -> Range<usize> {
    0..state.lock_cluster.backends().len()
}

/// Describes a member's health. `http_status` is from its response to `GET /v1/cluster`.
fn instance_view(node: &Backend, http_status: Option<StatusCode>) -> InstanceView {
    if http_status != Some(StatusCode::UNAUTHORIZED) {
        return node.view();
    }
    let detail = "it rejected the box office's token: check LOCK_CLIENT_TOKEN".to_owned();
    InstanceView { health: Health::Unready, detail: Some(detail), ..node.view() }
}

/// Rereads a member's status until this future is dropped.
async fn poll_status(state: &AppState, index: usize, interval: Duration) {
    loop {
        tokio::time::sleep(interval).await;
        read_status(state, index).await;
    }
}

/// Reads a member's status into the topology. Returns the HTTP status of its response.
async fn read_status(state: &AppState, index: usize) -> Option<StatusCode> {
    #[derive(Default, Deserialize)]
    struct StatusBody {
        #[serde(flatten)]
        status: Option<ClusterStatus>,
        hosted_by: Option<String>,
    }

    let backends = state.lock_cluster.backends();
    let response = backends[index].send(&Outgoing::get("/v1/cluster"), MEMBER_TIMEOUT).await.ok();
    let body = response.as_ref().and_then(|response| serde_json::from_slice(response.body()).ok());
    let StatusBody { status, hosted_by } = body.unwrap_or_default();

    update_nodes(state, |nodes| {
        // Keep the last known host while a member is down, which is when people need it.
        if status.is_some() {
            nodes[index].hosted_by = hosted_by;
        }
        nodes[index].status = status;
    });
    response.map(|response| response.status())
}

/// Updates the members without notifying subscribers, who wait for a complete check.
fn update_nodes(state: &AppState, update: impl FnOnce(&mut Vec<NodeView>)) {
    state.topology.send_if_modified(|topology| {
        let mut nodes = std::mem::take(&mut topology.cluster.nodes);
        update(&mut nodes);
        topology.cluster = ClusterView::from_nodes(nodes);
        false
    });
}

/// Reads up to 300 locks from the leader, and keeps those with the longest queues.
async fn read_locks(leader: &Backend) -> Option<Vec<Lock>> {
    let response = leader.send(&Outgoing::get("/v1/locks?limit=300"), MEMBER_TIMEOUT).await.ok()?;
    let list: LockList = serde_json::from_slice(response.body()).ok()?;
    Some(most_contended(list.locks))
}
