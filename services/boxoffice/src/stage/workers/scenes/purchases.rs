//! The two purchases of a scene, which the presenter runs step by step. This module sends them to checkout,
//! controls their breakpoints, and reads what they have changed.

use std::time::{Duration, Instant};

use axum::http::{HeaderMap, HeaderValue, Method, StatusCode, header};
use chrono::Utc;
use futures::future::join_all;
use lock_api::Lock;
use serde::de::IgnoredAny;
use serde_json::{Value, json};
use service_kit::breakpoints::BreakpointSettings;
use service_kit::instances::Status;
use service_kit::{Outgoing, Problem};
use ticketing_types::ProblemKind;
use ticketing_types::header::{BREAKPOINTS, IDEMPOTENCY_KEY};
use ticketing_types::stepping::{GuardedRow, Report, TIME_MAX};
use tokio_util::task::AbortOnDropHandle;

use crate::domain::audit::{Statements, evaluate};
use crate::records;
use crate::stage::domain::scene::{Challenge, LockState, Scene};
use crate::state::AppState;

/// The timeout per call. All calls of one poll must together take less than the breakpoints' lease.
const CALL_TIMEOUT: Duration = Duration::from_secs(2);

/// The requests behind a scene.
pub(super) struct Purchases {
    /// In the same order as the scene's columns.
    purchases: [Purchase; 2],
}

struct Purchase {
    breakpoints_name: String,
    headers: HeaderMap,
    body: Value,
    /// The task that sends the request. `None` until the first step.
    request: Option<AbortOnDropHandle<Completion>>,
}

/// How and when a purchase request ended.
struct Completion {
    /// `ticket`, `pending`, or an error's slug.
    outcome: String,
    ended_at: Instant,
}

impl Purchases {
    /// Prepares the purchases. Each is sent with its first step.
    pub(super) fn new(scene: &Scene) -> Self {
        let random_hex = || format!("{:032x}", rand::random::<u128>());
        let header_value = |text: &str| HeaderValue::from_str(text).expect("hexadecimal digits");

        // Keys are scoped per buyer, so the two requests are one purchase only if they have the same buyer.
        let key = random_hex();
        let purchases = scene.setup.challenge.buyers().map(|buyer| {
            let breakpoints_name = random_hex();
            let mut headers = HeaderMap::from(&scene.setup.context());
            headers.insert(IDEMPOTENCY_KEY, header_value(&key));
            headers.insert(BREAKPOINTS, header_value(&breakpoints_name));
            let items = json!([{ "event_id": scene.event_id, "quantity": 1 }]);
            Purchase {
                breakpoints_name,
                headers,
                body: json!({ "buyer": buyer, "items": items, "card": "card_ok" }),
                request: None,
            }
        });
        Self { purchases }
    }

    /// Lets the purchases run as far as the scene allows, and records how far they are.
    pub(super) async fn advance(&mut self, state: &AppState, scene: &mut Scene) -> Result<(), Problem> {
        for (index, purchase) in self.purchases.iter_mut().enumerate() {
            if scene.columns[index].has_ended() {
                continue;
            }

            let reports = purchase.set_breakpoints(state, |service| scene.orders(index, service)).await?;
            let column = &mut scene.columns[index];
            for (report, ended_at) in reports {
                column.record_step(report, ended_at);
            }

            match &mut purchase.request {
                None if column.started > 0 => purchase.send(state),
                Some(request) if request.is_finished() => {
                    let completion = request.await.unwrap_or_else(|_| Completion {
                        outcome: ProblemKind::OutcomeUnknown.slug().to_owned(),
                        ended_at: Instant::now(),
                    });
                    column.record_outcome(completion.outcome, completion.ended_at);
                }
                _ => {}
            }
        }
        Ok(())
    }

    /// Reads the contested database row, its lock and the card statements into `scene`.
    pub(super) async fn observe(&self, state: &AppState, scene: &mut Scene) {
        let [first, _] = &self.purchases;
        let call = match scene.setup.challenge {
            Challenge::SellTwice => state.inventory().peer.get(format!("/v1/events/{}/row", scene.event_id)),
            Challenge::PayTwice => state
                .checkout()
                .peer
                .post("/v1/fence/lookup")
                .context(first.headers.clone())
                .json(&first.body),
        };
        let guarded =
            call.timeout(CALL_TIMEOUT).send::<GuardedRow>().await.ok().map(|response| response.body);
        if scene.setup.has_lock() {
            scene.record_lock(fetch_lock_state(state, guarded.as_ref()).await.unwrap_or(LockState::Unknown));
        }
        scene.row = guarded.map(|guarded| guarded.row);

        if scene.needs_audit() {
            scene.statements = None;
            let read_records = records::read(&state.services, &scene.event_id, records::Search::AllCarts);
            if let Ok(Ok(records)) = tokio::time::timeout(CALL_TIMEOUT, read_records).await {
                scene.statements = Statements::from_records(&records).map(|all| all.statements);
                scene.record_audit(&evaluate(&scene.event_id, &records, Utc::now()));
            }
        }
    }

    /// Lets both purchases run to completion. An instance that misses this call releases them when its
    /// breakpoints expire.
    pub(super) async fn release(self, state: &AppState) {
        let calls = self
            .purchases
            .iter()
            .map(|purchase| purchase.set_breakpoints(state, |_| BreakpointSettings::default()));
        join_all(calls).await;
    }
}

impl Purchase {
    /// Sends the purchase to checkout in a background task.
    fn send(&mut self, state: &AppState) {
        let checkout = state.checkout().peer.clone();
        let headers = self.headers.clone();
        let body = self.body.clone();
        let task = tokio::spawn(async move {
            let call = checkout.post("/v1/purchases").context(headers).json(&body).timeout(TIME_MAX);
            // The presenter may talk for longer than the lock wait timeout, so retry as any client would.
            let outcome = match call.retry_for::<IgnoredAny>(TIME_MAX).await {
                Ok(response) if response.status == StatusCode::CREATED => "ticket".to_owned(),
                Ok(_) => "pending".to_owned(),
                Err(error) => Problem::from(error).slug.to_string(),
            };
            Completion { outcome, ended_at: Instant::now() }
        });
        self.request = Some(AbortOnDropHandle::new(task));
    }

    /// Sets the breakpoints on all reachable instances, because any of them may get the request. Returns the
    /// steps that they report, and when each ended.
    async fn set_breakpoints(
        &self,
        state: &AppState,
        orders: impl Fn(&str) -> BreakpointSettings,
    ) -> Result<Vec<(Report, Instant)>, Problem> {
        let mut calls = Vec::new();
        // Billing has no breakpoints, and only forwards their name.
        for service in state.services.iter().filter(|service| service.name != "billing") {
            let mut request =
                Outgoing::new(Method::PUT, format!("/v1/breakpoints/{}", self.breakpoints_name));
            request.headers.insert(header::CONTENT_TYPE, HeaderValue::from_static("application/json"));
            request.body = serde_json::to_vec(&orders(service.name)).expect("plain data").into();

            let reachable =
                service.backends().into_iter().filter(|instance| instance.status() < Status::Unreachable);
            for instance in reachable {
                let request = request.clone();
                calls.push(async move {
                    let result = instance.send(&request, CALL_TIMEOUT).await;
                    result.map(|response| (response, Instant::now()))
                });
            }
        }

        let mut reports = Vec::new();
        // An instance that does not respond gets the breakpoints with the next poll.
        for (response, received_at) in join_all(calls).await.into_iter().flatten() {
            if !response.status().is_success() {
                return Err(Problem::decode(response.status(), response.headers(), response.body()));
            }
            if let Ok(report) = serde_json::from_slice::<Report>(response.body()) {
                let paused_for = Duration::from_micros(report.waited_us);
                let ended_at = received_at.checked_sub(paused_for).unwrap_or(received_at);
                reports.push((report, ended_at));
            }
        }
        Ok(reports)
    }
}

/// Reads the row's lock from the lock cluster's leader.
async fn fetch_lock_state(state: &AppState, row: Option<&GuardedRow>) -> Option<LockState> {
    let request = Outgoing::get(format!("/v1/locks/{}", row?.lock));
    let response = state.leader()?.send(&request, CALL_TIMEOUT).await.ok()?;
    let lock: Lock = serde_json::from_slice(response.body()).ok()?;
    Some(lock.holder.map_or(LockState::Free, |holder| LockState::Held { token: holder.fencing_token }))
}
