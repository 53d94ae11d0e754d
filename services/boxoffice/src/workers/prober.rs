//! Asks all instances whether they are ready, and keeps the topology that the page shows.
//!
//! A request that finds an instance down notes that itself. The prober finds out that an instance is back, or runs but is
//! not ready. While a page is open, it also reads the list of locks.

use std::convert::Infallible;
use std::time::Duration;

use axum::http::StatusCode;
use futures::future::join_all;
use lock_api::{ClusterStatus, Lock, LockList};
use serde::Deserialize;
use service_kit::{NoResponse, Outgoing, repeat};

use crate::domain::topology::{ClusterView, Health, NodeView, Topology, worth_showing};
use crate::state::AppState;
use crate::upstream::Instance;

/// How long an instance may take to respond.
const TIMEOUT: Duration = Duration::from_millis(2500);

/// Probes until the front door stops.
pub(crate) async fn run(state: AppState, every: Duration) {
    let state = &state;
    repeat(every, state.shutdown.clone(), move || probe_all(state)).await;
}

async fn probe_all(state: &AppState) -> Result<(), Infallible> {
    let instances = state.services.iter().flat_map(|service| service.instances.iter());
    let (_, mut nodes) =
        tokio::join!(join_all(instances.map(probe)), join_all(state.nodes.instances.iter().map(probe_node)));
    // A node that is down cannot name its host, and that is when people want to know it.
    for (node, before) in nodes.iter_mut().zip(&state.topology.borrow().cluster.nodes) {
        if node.status.is_none() {
            node.hosted_by.clone_from(&before.hosted_by);
        }
    }
    let services = state.services.iter().map(|service| service.view()).collect();
    let topology = Topology { services, cluster: ClusterView::of(nodes) };
    if state.locks.receiver_count() > 0
        && let Some(leader) = topology.cluster.leader
        && let Some(at) = topology.cluster.nodes.iter().position(|node| node.has_id(leader))
        && let Some(locks) = read_locks(&state.nodes.instances[at]).await
    {
        state.locks.send_replace(locks);
    }
    state.topology.send_replace(topology);
    Ok(())
}

async fn probe(instance: &Instance) {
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

/// Probes a lock node and reads its status, which a node shows only to clients with the right token.
async fn probe_node(node: &Instance) -> NodeView {
    #[derive(Default, Deserialize)]
    struct Answer {
        #[serde(flatten)]
        status: Option<ClusterStatus>,
        hosted_by: Option<String>,
    }
    let response = node.send(&Outgoing::get("/v1/cluster"), TIMEOUT).await;
    if response.as_ref().is_ok_and(|response| response.status() == StatusCode::UNAUTHORIZED) {
        let detail = "it rejected the front door's token: check LOCK_CLIENT_TOKEN";
        node.note(Health::Unready, Some(detail.to_owned()));
        return NodeView { instance: node.view(), status: None, hosted_by: None };
    }
    probe(node).await;
    let answer = response.ok().and_then(|response| serde_json::from_slice(response.body()).ok());
    let Answer { status, hosted_by } = answer.unwrap_or_default();
    NodeView { instance: node.view(), status, hosted_by }
}

async fn read_locks(leader: &Instance) -> Option<Vec<Lock>> {
    let response = leader.send(&Outgoing::get("/v1/locks?limit=300"), TIMEOUT).await.ok()?;
    let list: LockList = serde_json::from_slice(response.body()).ok()?;
    Some(worth_showing(list.locks))
}
