//! Disarms the faults that a page has armed, when that page is closed or the front door stops.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::time::{Duration, Instant};

use axum::http::Method;
use futures::future::join_all;
use service_kit::{NoResponse, Outgoing, repeat};
use tokio::sync::Mutex;

use crate::stage::domain::pages::{Owner, Pages};
use crate::state::AppState;
use crate::upstream::Upstream;

const EVERY: Duration = Duration::from_millis(500);
/// The timeout per instance.
const TIMEOUT: Duration = Duration::from_secs(2);

/// The pages that have armed fault points, by point. Locked while a point changes, so that a rule and its
/// owner change together.
pub(crate) type PageFaults = Mutex<BTreeMap<String, Owner>>;

/// Disarms the fault points of closed pages. On shutdown, disarms those of all pages.
pub(crate) async fn run(faults: &PageFaults, state: &AppState, pages: &Pages) {
    let round = async || {
        disarm(faults, state, |owner| pages.has_left(owner, Instant::now())).await;
        Ok::<_, Infallible>(())
    };
    repeat(EVERY, state.shutdown.clone(), round).await;
    disarm(faults, state, |_| true).await;
}

/// Disarms the chosen owners' fault points. A point that may still be armed somewhere keeps its owner, so the
/// next call retries it.
pub(crate) async fn disarm(faults: &PageFaults, state: &AppState, is_chosen: impl Fn(&mut Owner) -> bool) {
    let mut owners = faults.lock().await;
    let points: Vec<_> =
        owners.iter_mut().filter_map(|(point, owner)| is_chosen(owner).then(|| point.clone())).collect();
    for point in points {
        let request = Outgoing::new(Method::DELETE, format!("/v1/faults/{point}"));
        let instances = state.upstream_of_fault(&point).map(Upstream::backends).unwrap_or_default();
        let responses = join_all(instances.iter().map(|instance| instance.send(&request, TIMEOUT))).await;
        let is_disarmed = responses.iter().all(|response| match response {
            Ok(response) => !response.status().is_server_error(),
            // An instance that is down has lost its faults.
            Err(error) => matches!(error, NoResponse::NotSent(_)),
        });
        if is_disarmed {
            owners.remove(&point);
        }
    }
}
