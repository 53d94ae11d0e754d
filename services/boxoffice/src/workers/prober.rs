//! Asks all instances whether they are ready, and keeps the topology that the page shows.
//!
//! The checks are those of [`service_kit::instances`], which all callers use. While a page is open, the
//! prober also reads the list of locks.
//!
//! Without a majority, these checks take seconds. The status of each lock node needs no majority, so it is
//! read again meanwhile: that is when the page must be up to date.

use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use axum::http::StatusCode;
use futures::future::{join_all, pending};
use lock_api::{ClusterStatus, Lock, LockList};
use serde::Deserialize;
use service_kit::{Outgoing, repeat};

use crate::domain::topology::{ClusterView, Health, InstanceView, NodeView, worth_showing};
use crate::state::AppState;
use crate::upstream::{Backend, Upstream};

/// How long a lock node may take to respond.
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
        let (_, answers) = tokio::join!(checks, join_all(positions().map(|at| read_status(state, at))));
        if state.locks.receiver_count() > 0
            && let Some(leader) = state.leader()
            && let Some(locks) = read_locks(&leader).await
        {
            state.locks.send_replace(locks);
        }
        answers
    };
    let meanwhile = async {
        join_all(positions().map(|at| follow_status(state, at, every))).await;
        pending().await
    };
    let answers = tokio::select! {
        answers = checks => answers,
        never = meanwhile => never,
    };
    state.topology.send_modify(|topology| {
        topology.services = state.services.iter().map(|service| service.view()).collect();
        for ((view, node), answer) in
            topology.cluster.nodes.iter_mut().zip(state.nodes.backends()).zip(answers)
        {
            view.instance = view_of_node(&node, answer);
        }
    });
    Ok(())
}

/// Returns a lock node as the topology shows it. `answer` is what it has said when it was asked for its
/// status.
fn view_of_node(node: &Backend, answer: Option<StatusCode>) -> InstanceView {
    if answer != Some(StatusCode::UNAUTHORIZED) {
        return node.view();
    }
    let detail = "it rejected the front door's token: check LOCK_CLIENT_TOKEN".to_owned();
    InstanceView { health: Health::Unready, detail: Some(detail), ..node.view() }
}

async fn follow_status(state: &AppState, at: usize, every: Duration) {
    loop {
        tokio::time::sleep(every).await;
        read_status(state, at).await;
    }
}

/// Puts the status of a lock node into the topology. Returns the HTTP status of its response.
async fn read_status(state: &AppState, at: usize) -> Option<StatusCode> {
    #[derive(Default, Deserialize)]
    struct Answer {
        #[serde(flatten)]
        status: Option<ClusterStatus>,
        hosted_by: Option<String>,
    }
    let response = state.nodes.backends()[at].send(&Outgoing::get("/v1/cluster"), TIMEOUT).await.ok();
    let answer = response.as_ref().and_then(|response| serde_json::from_slice(response.body()).ok());
    let Answer { status, hosted_by } = answer.unwrap_or_default();
    change_nodes(state, |nodes| {
        // A node that is down cannot name its host, and that is when people want to know it.
        if status.is_some() {
            nodes[at].hosted_by = hosted_by;
        }
        nodes[at].status = status;
    });
    response.map(|response| response.status())
}

/// Does not wake the requests that wait for the end of a whole check.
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
    Some(worth_showing(list.locks))
}
