//! Disarms the fault points (fault injection hooks) that a page has armed, when its browser tab is closed or
//! the box office stops. Otherwise a demonstration could leave the shop broken.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use axum::http::Method;
use futures::future::join_all;
use service_kit::outgoing::{NoResponse, Outgoing};
use service_kit::tasks::repeat;
use tokio::sync::Mutex;

use crate::stage::domain::pages::{Owner, Pages};
use crate::state::AppState;
use crate::upstream::Upstream;

const POLL_INTERVAL: Duration = Duration::from_millis(500);
const INSTANCE_TIMEOUT: Duration = Duration::from_secs(2);

/// The pages that have armed fault points, by point. Locked while a point changes, so that a rule and its
/// owner change together.
pub(crate) type PageFaults = Mutex<BTreeMap<String, Owner>>;

/// Disarms the fault points of closed pages. On shutdown, disarms those of all pages.
pub(crate) async fn run(faults: &PageFaults, state: &AppState, pages: &Pages) {
    let disarm_abandoned = async || {
        disarm(faults, state, |owner| pages.has_left(owner, Instant::now())).await;
        Ok::<_, !>(())
    };
    repeat(POLL_INTERVAL, state.shutdown.clone(), disarm_abandoned).await;
    disarm_all(faults, state).await;
}

/// Disarms the fault points of all pages, open or closed.
pub(crate) async fn disarm_all(faults: &PageFaults, state: &AppState) {
    disarm(faults, state, |_| true).await;
}

/// Disarms the fault points whose owner matches `should_disarm`. A point that may still be armed somewhere
/// keeps its owner, so the next call retries it.
async fn disarm(faults: &PageFaults, state: &AppState, should_disarm: impl Fn(&mut Owner) -> bool) {
    let mut owners = faults.lock().await;
    let mut points = Vec::new();
    for (point, owner) in owners.iter_mut() {
        if should_disarm(owner) {
            points.push(point.clone());
        }
    }

    for point in points {
        if try_disarm_point(state, &point).await {
            owners.remove(&point);
            state.log.fault_cleared(&point);
        }
    }
}

/// Disarms a fault point on every instance of its service. Returns `false` if it may still be armed on one.
async fn try_disarm_point(state: &AppState, point: &str) -> bool {
    let request = Outgoing::new(Method::DELETE, format!("/v1/faults/{point}"));
    let instances = state.upstream_of_fault(point).map_or_default(Upstream::backends);
    let responses =
        join_all(instances.iter().map(|instance| instance.send(&request, INSTANCE_TIMEOUT))).await;

    responses.iter().all(|response| match response {
        Ok(response) => !response.status().is_server_error(),
        // An unreachable instance is assumed to be down, and faults do not survive a restart.
        Err(error) => matches!(error, NoResponse::NotSent(_)),
    })
}
