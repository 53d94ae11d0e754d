//! Asks all instances whether they are ready, and keeps the topology that the page shows.
//!
//! A request that finds an instance down notes that itself. The prober finds out that an instance is back, or runs but is
//! not ready. While a page is open, it also reads the list of locks.
//!
//! Without a majority, these checks take seconds. The status of each lock node needs no majority, so it is read again
//! meanwhile: that is when the page must be up to date.

use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use axum::http::StatusCode;
use futures::future::{join_all, pending};
use lock_api::{ClusterStatus, Lock, LockList};
use serde::Deserialize;
use service_kit::{NoResponse, Outgoing, repeat};

use crate::domain::topology::{ClusterView, Health, NodeView, worth_showing};
use crate::state::AppState;
use crate::upstream::{Backend, Upstream};

/// How long an instance may take to respond.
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
        let instances: Vec<_> = state.services.iter().flat_map(Upstream::backends).collect();
        let probes = join_all(instances.iter().map(|instance| probe(instance)));
        tokio::join!(probes, join_all(positions().map(|at| probe_node(state, at))));
        if state.locks.receiver_count() > 0
            && let Some(leader) = state.leader()
            && let Some(locks) = read_locks(&leader).await
        {
            state.locks.send_replace(locks);
        }
    };
    let meanwhile = async {
        join_all(positions().map(|at| follow_status(state, at, every))).await;
        pending::<()>().await;
    };
    tokio::select! {
        () = checks => {}
        () = meanwhile => {}
    }
    state.topology.send_modify(|topology| {
        topology.services = state.services.iter().map(|service| service.view()).collect();
        for (view, node) in topology.cluster.nodes.iter_mut().zip(state.nodes.backends().iter()) {
            view.instance = node.view();
        }
    });
    Ok(())
}

async fn probe(instance: &Backend) {
    let (health, detail) = match instance.send(&Outgoing::get("/readyz"), TIMEOUT).await {
        Ok(response) if response.status().is_success() => (Health::Up, None),
        Ok(response) => {
            #[derive(Deserialize)]
            struct Problem {
                detail: String,
            }
            let problem = serde_json::from_slice(response.body()).ok();
            let detail = problem.map(|Problem { detail }| detail);
            (Health::Unready, Some(detail.unwrap_or_else(|| format!("it responded {}", response.status()))))
        }
        Err(NoResponse::NotSent(_)) => return, // already noted
        Err(NoResponse::Lost(why)) => (Health::Down, Some(why)),
        Err(NoResponse::Timeout) => (Health::Unready, Some("it did not respond in time".to_owned())),
    };
    instance.note(health, detail);
}

/// Reads the status of a lock node, and probes it.
async fn probe_node(state: &AppState, at: usize) {
    let node = &state.nodes.backends()[at];
    if read_status(state, at).await == Some(StatusCode::UNAUTHORIZED) {
        let detail = "it rejected the front door's token: check LOCK_CLIENT_TOKEN";
        node.note(Health::Unready, Some(detail.to_owned()));
    } else {
        probe(node).await;
    }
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
