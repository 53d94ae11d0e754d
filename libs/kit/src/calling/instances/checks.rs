//! Health checks for a service's instances, whether they come from a fixed list or from DNS.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::future::join_all;
use http::Response;
use tokio::sync::watch;
use tokio::time::sleep;

use super::identity_check::{service_in, why_wrong};
use super::instance::KnownInstances;
use super::{Instance, Status};
use crate::calling::outgoing::{NoResponse, Outgoing};
use crate::input::without_password;
use crate::serving::problem::Problem;
use crate::serving::readiness::{CHECK_TIMEOUT, STOPPING};

/// The check interval for a serving instance.
const PAUSE: Duration = Duration::from_secs(1);
/// The check interval for any other instance. It is short, because an experiment that follows a fault may
/// need both instances.
const PAUSE_WHILE_UNHEALTHY: Duration = Duration::from_millis(200);
/// Longer than an instance's own dependency timeout, so that one whose database hangs counts as unready
/// rather than silent.
const TIMEOUT: Duration = CHECK_TIMEOUT.saturating_add(Duration::from_millis(500));

/// The `/healthz` timeout. It must be shorter than our own callers' health check timeout.
const REACH_WITHIN: Duration = Duration::from_secs(1);

/// Checks the instances until dropped. Unhealthy ones have their own loop, so that they do not delay the
/// others' checks.
pub(super) async fn run(known: watch::Receiver<KnownInstances>, http: reqwest::Client) {
    let repeat = async |pause, is_serving| {
        loop {
            sleep(pause).await;
            let all = known.borrow().instances.clone();
            check_where(&all, &http, move |status| (status == Status::Serving) == is_serving).await;
        }
    };
    tokio::join!(repeat(PAUSE, true), repeat(PAUSE_WHILE_UNHEALTHY, false));
}

/// Checks the instances whose status matches, and aborts in-flight requests to those that are lost.
pub(super) async fn check_where(
    all: &[Arc<Instance>],
    http: &reqwest::Client,
    is_wanted: impl Fn(Status) -> bool,
) {
    let wanted: Vec<_> = all.iter().filter(|instance| is_wanted(instance.status())).collect();
    join_all(wanted.iter().map(|instance| check(instance, http))).await;
    report_wrong_urls(all);
    // Without a healthier instance to fail over to, a request's best chance is to keep waiting.
    if all.iter().any(|instance| instance.status() < Status::Unreachable) {
        for instance in wanted.iter().filter(|instance| instance.is_lost()) {
            instance.abort_requests();
        }
    }
}

pub(super) async fn check(instance: &Instance, http: &reqwest::Client) {
    let answer = instance.send_unchecked(http, &Outgoing::get("/readyz"), TIMEOUT).await;
    instance.note_found(answer.as_ref().ok().and_then(service_in));
    match answer {
        Ok(response) => instance.change_health(|health| {
            let (status, reason) = read(&response);
            health.note_check(status, reason);
            health.details = serde_json::from_slice(response.body()).unwrap_or_default();
        }),
        Err(error) => instance.change_health(|health| health.note_missed_check(&error)),
    }
}

/// Finds out which program is at each URL. Unlike a check, it does not wait for the instances' own
/// dependencies.
pub(super) async fn identify(all: &[Arc<Instance>], http: &reqwest::Client) {
    join_all(all.iter().map(async |instance| {
        if let Ok(answer) = Outgoing::get("/healthz").send(http, instance.url(), REACH_WITHIN).await {
            instance.note_found(service_in(&answer));
        }
    }))
    .await;
    report_wrong_urls(all);
}

fn report_wrong_urls(all: &[Arc<Instance>]) {
    for instance in all {
        instance.report(instance.why_wrong().as_deref());
    }
}

/// Checks that the instance is reachable, using `/healthz`, which has no dependencies.
pub(super) async fn reach(instance: &Instance, service: &str, http: &reqwest::Client) -> Result<(), String> {
    let why = match Outgoing::get("/healthz").send(http, instance.url(), REACH_WITHIN).await {
        Ok(response) => match why_wrong(service, service_in(&response).as_deref()) {
            Some(why) => why,
            None if response.status().is_success() => return Ok(()),
            None => format!("it returned {}", response.status()),
        },
        Err(NoResponse::NotSent(why) | NoResponse::Lost(why)) => why,
        Err(NoResponse::Timeout) => "it did not respond in time".to_owned(),
    };
    Err(format!("{}: {why}", without_password(instance.url())))
}

fn read(response: &Response<Bytes>) -> (Status, Option<String>) {
    if response.status().is_success() {
        return (Status::Serving, None);
    }
    let problem = Problem::decode(response.status(), response.headers(), response.body());
    let reason = problem.detail.clone().filter(|detail| !detail.is_empty());
    let reason = reason.unwrap_or_else(|| format!("it returned {}", response.status()));
    let is_only_stopping = reason.strip_prefix("not ready: ") == Some(STOPPING);
    (if is_only_stopping { Status::Stopping } else { Status::Unready }, Some(reason))
}
