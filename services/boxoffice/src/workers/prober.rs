//! Asks all instances whether they are ready, and keeps the topology that the page shows.
//!
//! The checks are those of [`service_kit::instances`], which all callers use. While a page is open, the
//! prober also reads the list of locks.
//!
//! Without a quorum, these checks take seconds, just when the page most needs to be current. A member's
//! status needs no quorum, so the prober keeps polling it meanwhile.

use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use axum::http::StatusCode;
use futures::future::{join_all, pending};
use lock_api::{ClusterStatus, Lock, LockList};
use serde::Deserialize;
use service_kit::{Outgoing, repeat};

use crate::domain::topology::{ClusterView, Health, InstanceView, NodeView, most_contended};
use crate::state::AppState;
use crate::upstream::{Backend, Upstream};

/// The timeout per member.
const TIMEOUT: Duration = Duration::from_millis(2500);

/// Probes until the front door stops.
pub(crate) async fn run(state: AppState, every: Duration) {
    let state = &state;
    let unknown = |node: &Arc<Backend>| NodeView { instance: node.view(), status: None, hosted_by: None };
    change_nodes(state, |nodes| nodes.extend(state.nodes.backends().iter().map(unknown)));
    repeat(every, state.shutdown.clone(), move || probe_all(state, every)).await;
}

async fn probe_all(state: &AppState, every: Duration) -> Result<(), Infallible> {
    let positions = || 0..state.nodes.backends().len();
    let checks = async {
        let checks = join_all(state.services.iter().chain([&state.nodes]).map(Upstream::check));
        let (_, codes) = tokio::join!(checks, join_all(positions().map(|at| read_status(state, at))));
        if state.locks.receiver_count() > 0
            && let Some(leader) = state.leader()
            && let Some(locks) = read_locks(&leader).await
        {
            state.locks.send_replace(locks);
        }
        codes
    };
    let meanwhile = async {
        join_all(positions().map(|at| poll_status(state, at, every))).await;
        pending().await
    };
    let codes = tokio::select! {
        codes = checks => codes,
        never = meanwhile => never,
    };
    state.topology.send_modify(|topology| {
        topology.services = state.services.iter().map(|service| service.view()).collect();
        for ((view, node), code) in topology.cluster.nodes.iter_mut().zip(state.nodes.backends()).zip(codes) {
            view.instance = view_of_node(&node, code);
        }
    });
    Ok(())
}

/// Returns a member's topology entry. `code` is the HTTP status of its response to `GET /v1/cluster`.
fn view_of_node(node: &Backend, code: Option<StatusCode>) -> InstanceView {
    if code != Some(StatusCode::UNAUTHORIZED) {
        return node.view();
    }
    let detail = "it rejected the front door's token: check LOCK_CLIENT_TOKEN".to_owned();
    InstanceView { health: Health::Unready, detail: Some(detail), ..node.view() }
}

async fn poll_status(state: &AppState, at: usize, every: Duration) {
    loop {
        tokio::time::sleep(every).await;
        read_status(state, at).await;
    }
}

/// Reads a member's status into the topology. Returns the HTTP status of its response.
async fn read_status(state: &AppState, at: usize) -> Option<StatusCode> {
    #[derive(Default, Deserialize)]
    struct StatusBody {
        #[serde(flatten)]
        status: Option<ClusterStatus>,
        hosted_by: Option<String>,
    }
    let response = state.nodes.backends()[at].send(&Outgoing::get("/v1/cluster"), TIMEOUT).await.ok();
    let body = response.as_ref().and_then(|response| serde_json::from_slice(response.body()).ok());
    let StatusBody { status, hosted_by } = body.unwrap_or_default();
    change_nodes(state, |nodes| {
        // Keep the last known host while a member is down, which is when people need it.
        if status.is_some() {
            nodes[at].hosted_by = hosted_by;
        }
        nodes[at].status = status;
    });
    response.map(|response| response.status())
}

/// Updates the members without notifying subscribers, who wait for a complete check.
fn change_nodes(state: &AppState, change: impl FnOnce(&mut Vec<NodeView>)) {
    state.topology.send_if_modified(|topology| {
        let mut nodes = std::mem::take(&mut topology.cluster.nodes);
        change(&mut nodes);
        topology.cluster = ClusterView::of(nodes);
        false
    });
}

async fn read_locks(leader: &Backend) -> Option<Vec<Lock>> {
    let response = leader.send(&Outgoing::get("/v1/locks?limit=300"), TIMEOUT).await.ok()?;
    let list: LockList = serde_json::from_slice(response.body()).ok()?;
    Some(most_contended(list.locks))
}
