//! Health checks for a service's instances, whether they come from a fixed list or from DNS.
//!
//! A *check* is a `GET /readyz`, whose result sets the instance's [`Status`]. `/healthz` only shows whether
//! an instance is reachable, and which service it belongs to.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::future::join_all;
use http::{HeaderMap, Response};
use kit_text::input::without_password;
use service_core::problem::Problem;
use tokio::sync::watch;
use tokio::time::sleep;

use super::identity_check::{service_in, why_wrong};
use super::instance::KnownInstances;
use super::{Instance, Status};
use crate::calling::outgoing::{NoResponse, Outgoing};
use crate::calling::readiness::{CHECK_TIMEOUT, STOPPING};

const SERVING_CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// Short, so that a recovered instance gets requests again before the next experiment starts.
const UNHEALTHY_CHECK_INTERVAL: Duration = Duration::from_millis(200);
/// Longer than an instance's timeout for checking its own dependencies, so that one whose database hangs
/// counts as [`Status::Unready`] rather than [`Status::Silent`].
const READYZ_TIMEOUT: Duration = CHECK_TIMEOUT.saturating_add(Duration::from_millis(500));

/// The `/healthz` timeout. It must be shorter than our own callers' health check timeout.
const HEALTHZ_TIMEOUT: Duration = Duration::from_secs(1);

/// Checks the instances until dropped. Unhealthy ones have their own loop, so that they do not delay the
/// others' checks.
pub(super) async fn run(known: watch::Receiver<KnownInstances>, http: reqwest::Client) {
    let check_periodically = async |interval, should_check: fn(Status) -> bool| {
        loop {
            sleep(interval).await;
            let instances = known.borrow().instances.clone();
            check_where(&instances, &http, should_check).await;
        }
    };
    tokio::join!(
        check_periodically(SERVING_CHECK_INTERVAL, |status| status == Status::Serving),
        check_periodically(UNHEALTHY_CHECK_INTERVAL, |status| status != Status::Serving),
    );
}

/// Checks the instances whose status matches, and aborts in-flight requests to those that are *lost*:
/// unresponsive for several seconds.
pub(super) async fn check_where(
    instances: &[Arc<Instance>],
    http: &reqwest::Client,
    should_check: impl Fn(Status) -> bool,
) {
    let selected: Vec<_> = instances.iter().filter(|instance| should_check(instance.status())).collect();
    join_all(selected.iter().map(|instance| check(instance, http))).await;
    log_wrong_urls(instances);

    // Without a healthier instance to fail over to, a request's best chance is to keep waiting.
    // `Status` is ordered from best to worst.
    let can_fail_over = instances.iter().any(|instance| instance.status() < Status::Unreachable);
    if can_fail_over {
        for instance in selected.iter().filter(|instance| instance.is_lost()) {
            instance.abort_requests();
        }
    }
}

/// Checks one instance, and records its health and the service that responded.
pub(super) async fn check(instance: &Instance, http: &reqwest::Client) {
    let result = instance.send_even_if_wrong(http, &Outgoing::get("/readyz"), READYZ_TIMEOUT).await;
    instance.record_service(result.as_ref().ok().and_then(service_in));
    instance.record_health_headers(result.as_ref().ok());

    match result {
        Ok(response) => instance.change_health(|health| {
            let (status, reason) = parse_readiness(&response);
            health.record_check(status, reason);
            health.details = serde_json::from_slice(response.body()).unwrap_or_default();
        }),
        Err(error) => instance.change_health(|health| health.record_missed_check(&error)),
    }
}

/// Finds out which program is at each URL. Unlike a check, it does not wait for the instances' own
/// dependencies. Returns the response headers of the instances that are running.
pub(super) async fn identify(
    instances: &[Arc<Instance>],
    http: &reqwest::Client,
    request: &Outgoing,
) -> Vec<HeaderMap> {
    let responses = join_all(instances.iter().map(async |instance| {
        let response = request.send(http, instance.url(), HEALTHZ_TIMEOUT).await.ok();
        if let Some(response) = &response {
            instance.record_service(service_in(response));
        }
        // Another process, even one of another shop, can have taken over a discovered address.
        if instance.identity.is_none() {
            instance.record_health_headers(response.as_ref());
        }
        // A proxy responds with 5xx while its instance is down.
        response.filter(|response| instance.why_wrong().is_none() && !response.status().is_server_error())
    }))
    .await;
    log_wrong_urls(instances);
    responses.into_iter().flatten().map(|response| response.into_parts().0.headers).collect()
}

fn log_wrong_urls(instances: &[Arc<Instance>]) {
    for instance in instances {
        instance.log_wrong_url(instance.why_wrong().as_deref());
    }
}

/// Checks that the instance is reachable, using `/healthz`, which has no dependencies.
pub(super) async fn ping(instance: &Instance, service: &str, http: &reqwest::Client) -> Result<(), String> {
    let reason = match Outgoing::get("/healthz").send(http, instance.url(), HEALTHZ_TIMEOUT).await {
        Ok(response) => match why_wrong(service, service_in(&response).as_deref()) {
            Some(reason) => reason,
            None if response.status().is_success() => return Ok(()),
            None => format!("it returned {}", response.status()),
        },
        Err(NoResponse::NotSent(reason) | NoResponse::Lost(reason)) => reason,
        Err(NoResponse::Timeout) => "it did not respond in time".to_owned(),
    };
    Err(format!("{}: {reason}", without_password(instance.url())))
}

/// Returns the status that a `/readyz` response implies, and the reason if the instance is not serving.
fn parse_readiness(response: &Response<Bytes>) -> (Status, Option<String>) {
    if response.status().is_success() {
        return (Status::Serving, None);
    }

    let problem = Problem::decode(response.status(), response.headers(), response.body());
    let reason = problem.detail.clone().filter(|detail| !detail.is_empty());
    let reason = reason.unwrap_or_else(|| format!("it returned {}", response.status()));

    // `serving/readiness.rs` writes "not ready: " followed by all causes. A stopping instance with a failed
    // dependency therefore does not match, and counts as unready.
    let is_only_stopping = reason.strip_prefix("not ready: ") == Some(STOPPING);
    let status = if is_only_stopping { Status::Stopping } else { Status::Unready };
    (status, Some(reason))
}
