//! Why fencing tokens exist. An inventory holds the lock, has read that one seat is free, and is paused
//! (SIGSTOP, like a long garbage collection) for longer than its session lives. The cluster grants the lock
//! to the other instance, which sells the seat. Then the first instance continues, and is about to write.

use reqwest::Method;
use serde_json::json;
use testkit::Breakpoint;
use ticketing_types::audit::AuditReport;
use ticketing_types::{EventId, Strategy};

use crate::support::client::{assert_audit_passes, local_url, send_retrying};
use crate::support::deployment::{Deployment, ProcessName, Topology};
use crate::support::freeze::freeze;
use crate::support::{ApiClient, Reply};

/// The instance to pause. It hosts no lock cluster member, and only the second checkout instance calls it.
const PAUSED: ProcessName = ("inventory", 2);
/// The index of the paused inventory instance, and of its checkout, in the lists of ports.
const PAUSED_INDEX: usize = 1;
/// The index of the instances that keep running.
const RUNNING_INDEX: usize = 0;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_paused_holder_is_rejected_with_fencing_and_oversells_without_it() {
    // On a busy machine, a shorter session could end before the pause.
    let deployment = Deployment::start_with(Topology::Paired, None, &[("SESSION_TTL_MS", "4000")]).await;
    let api = deployment.api.clone();

    // Inventory itself reports the stale token.
    let event = api.event("paused-hold", 1).await;
    let hold = json!({ "buyer": "early", "items": [{ "event_id": event, "quantity": 1 }] });
    let hold =
        api.request_on(api.ports().inventory[PAUSED_INDEX], Method::PUT, "/v1/holds/early").json(&hold);
    let (early, late) = race_with_paused_holder(&deployment, &event, Strategy::Raft, hold).await;
    early.problem(409, "stale-fencing-token");
    late.is(201);
    assert_sold_once(&api.settled_audit(&event).await);

    // Through a checkout, the buyer learns that the seat is gone.
    let event = api.event("paused-purchase", 1).await;
    let purchase = purchase_at(&api, &event, PAUSED_INDEX, "early");
    let (early, late) = race_with_paused_holder(&deployment, &event, Strategy::Raft, purchase).await;
    early.problem(409, "sold-out");
    late.is(201);
    assert_sold_once(&api.settled_audit(&event).await);

    // Without fencing, the stale write succeeds and both buyers get the seat.
    let event = api.event("unfenced", 1).await;
    let purchase = purchase_at(&api, &event, PAUSED_INDEX, "early");
    let (early, late) = race_with_paused_holder(&deployment, &event, Strategy::RaftUnfenced, purchase).await;
    early.is(201);
    late.is(201);
    assert_eq!(api.settled_audit(&event).await.oversold, 1);
}

/// Sends `early`, pauses its inventory instance inside the critical section, buys through the other instance,
/// and resumes the first. Returns the early and the late buyer's responses.
async fn race_with_paused_holder(
    deployment: &Deployment,
    event: &EventId,
    strategy: Strategy,
    early: reqwest::RequestBuilder,
) -> (Reply, Reply) {
    let api = &deployment.api;
    let breakpoint =
        Breakpoint::at(&[local_url(api.ports().inventory[PAUSED_INDEX])], "inventory.critical-section").await;
    let early = tokio::spawn(send_retrying(breakpoint.holds(early).header("lock-strategy", strategy.name())));
    breakpoint.reached_by(1).await;

    // Pause the instance only once it is known to hold the lock.
    let lock_path = format!("/v1/locks/event/{event}");
    let lock = api.retry_at_lock_leader(Method::GET, &lock_path, |request| request).await.is(200);
    assert_eq!(lock.body["holder"]["label"], "inventory-2", "{}", lock.body);
    freeze(deployment, PAUSED).await;

    // The late buyer waits in the queue until the session of the paused instance has expired.
    let late = purchase_at(api, event, RUNNING_INDEX, "late").header("lock-strategy", strategy.name());
    let late = send_retrying(late).await;

    deployment.get(PAUSED).resume().await;
    breakpoint.release().await;
    (early.await.expect("the first buyer's request"), late)
}

/// Builds a purchase request to the checkout instance with this index, which calls only its paired inventory.
fn purchase_at(api: &ApiClient, event: &EventId, checkout: usize, buyer: &str) -> reqwest::RequestBuilder {
    let body = json!({
        "buyer": buyer, "items": [{ "event_id": event, "quantity": 1 }], "card": "card_ok"
    });
    let request = api.request_on(api.ports().checkout[checkout], Method::POST, "/v1/purchases");
    request.header("idempotency-key", format!("{buyer}-{event}")).json(&body)
}

#[track_caller]
fn assert_sold_once(audit: &AuditReport) {
    assert_audit_passes(audit);
    assert_eq!(audit.capacity, 1, "{audit:?}");
    assert_eq!(audit.sold, 1, "{audit:?}");
    assert_eq!(audit.oversold, 0, "{audit:?}");
    assert_eq!(audit.charged, 1, "{audit:?}");
    assert!(audit.stale_tokens_rejected >= 1, "{audit:?}");
}
