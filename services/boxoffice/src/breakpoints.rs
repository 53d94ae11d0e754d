//! Sets a purchase's breakpoints on all instances that it may reach. A breakpoint pauses a request, for
//! example inside a critical section.

use std::time::{Duration, Instant};

use axum::body::to_bytes;
use axum::http::{HeaderMap, HeaderValue, Method, header};
use axum::response::IntoResponse as _;
use buyers::{Order, PurchaseResponse, Services};
use futures::future::join_all;
use service_core::breakpoints::BreakpointSettings;
use service_core::problem::Problem;
use service_kit::instances::Status;
use service_kit::outgoing::Outgoing;
use ticketing_types::ProblemKind;
use ticketing_types::stepping::{Report, Step};

use crate::state::AppState;
use crate::upstream::Upstream;

/// Much shorter than the 15 seconds after which breakpoints expire.
const INSTANCE_TIMEOUT: Duration = Duration::from_secs(2);

/// Sends the settings to the service with which `name` begins. `target` is the path of that name. Returns the
/// report of the request that waits.
pub(crate) async fn set(
    state: &AppState,
    name: &str,
    target: &str,
    settings: &BreakpointSettings,
) -> Result<Option<Report>, Problem> {
    let Some(service) = name.split_once('.').and_then(|(service, _)| state.upstream(service)) else {
        return Err(Problem::not_found(
            "a breakpoint name must begin with a service and a dot, as in inventory.ana",
        ));
    };

    // After each critical section, it is checkout that continues, and the gateway that may lose a reply.
    let is_of = |upstream: &Upstream, it: &String| {
        upstream.name == if it == Step::Unlocked.breakpoint() { "checkout" } else { service.name }
    };
    let involved = state.upstreams().filter(|it| [service.name, "checkout", "gateway"].contains(&it.name));
    let mut calls = Vec::new();
    for upstream in involved {
        let wait_at = settings.wait_at.iter().filter(|it| is_of(upstream, it)).cloned().collect();
        let own = BreakpointSettings { wait_at, ..settings.clone() };
        let request = json_request(Method::PUT, target, &own);
        // An instance that does not respond gets the settings with their next renewal.
        for instance in upstream.backends().into_iter().filter(|it| it.status() < Status::Unreachable) {
            let request = request.clone();
            calls.push(async move {
                let response = instance.send(&request, INSTANCE_TIMEOUT).await.ok()?;
                Some((upstream.name, response, Instant::now()))
            });
        }
    }
    let responses = Vec::from_iter(join_all(calls).await.into_iter().flatten());

    let mut found = None;
    for (name, response, received_at) in &responses {
        let is_needed = *name != "gateway" || settings.drop_reply_at.is_some();
        if !response.status().is_success() && is_needed {
            return Err(Problem::decode(response.status(), response.headers(), response.body()));
        }
        if let Ok(report) = serde_json::from_slice::<Report>(response.body()) {
            let waited_us = report.waited_us + received_at.elapsed().as_micros() as u64;
            found = Some(Report { waited_us, ..report });
        }
    }
    if found.is_none() && !responses.iter().any(|(name, ..)| *name == service.name) {
        let detail = format!("no instance of {} responded; retry the request", service.name);
        return Err(ProblemKind::InstancesUnavailable
            .problem()
            .retry_after(Duration::from_secs(1))
            .detail(detail));
    }
    Ok(found)
}

/// A scene bypasses the public port, whose timeouts and shutdown would end its purchases.
impl Services for AppState {
    type Error = Problem;

    async fn set_breakpoints(
        &self,
        name: &str,
        settings: &BreakpointSettings,
    ) -> Result<Option<Report>, Problem> {
        set(self, name, &format!("/v1/breakpoints/{name}"), settings).await
    }

    async fn send_purchase(&self, order: &Order, headers: HeaderMap, timeout: Duration) -> PurchaseResponse {
        let mut request = json_request(Method::POST, Order::PATH, &order.body());
        request.headers.extend(order.headers());
        request.headers.extend(headers);
        let response = self.checkout().send_within(&request, true, timeout).await.into_response();
        let (head, body) = response.into_parts();
        let body = to_bytes(body, PurchaseResponse::LEN_MAX).await.unwrap_or_default();
        PurchaseResponse::from_parts(head.status, &head.headers, &body)
    }
}

fn json_request(method: Method, target: &str, body: &impl serde::Serialize) -> Outgoing {
    let mut request = Outgoing::new(method, target);
    request.headers.insert(header::CONTENT_TYPE, HeaderValue::from_static("application/json"));
    request.body = serde_json::to_vec(body).expect("plain data").into();
    request
}
