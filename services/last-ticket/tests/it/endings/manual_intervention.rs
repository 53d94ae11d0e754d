//! A purchase that needs manual intervention reports it, as do the audit and the metrics.

use reqwest::Method;
use serde_json::json;
use testkit::{DEADLINE, eventually};

use super::{COMPLETION_TIMEOUT, Purchase, says_nothing_was_done};
use crate::support::client::send_retrying;
use crate::support::deployment::{Deployment, Topology};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_cancellation_that_billing_rejects_needs_an_operator_and_finishes_after_the_repair() {
    let variables = &[("PURCHASE_BUDGET_MS", "0"), ("LOCK_WAIT_MS", "1000"), ("RECOVERY_STALE_MS", "500")];
    let mut deployment = Deployment::start_with(Topology::Embedded, None, variables).await;
    let api = &deployment.api.clone();
    let purchase = Purchase::prepare(api, "stranded", "card_ok").await;
    let id = purchase.end(api).await["id"].take();

    // Billing gets an empty database, and so does not know the payment.
    let (billing, empty) = ([("billing", 1), ("billing", 2)], deployment.database("empty"));
    for instance in billing {
        deployment.restart_with(instance, "--database-url", &empty).await;
    }
    api.cancel(&id).await.is(202);
    let needs_decision =
        async || api.purchase_of(&purchase.name).await.filter(|it| it["reason"] == "needs-decision");
    let stuck = eventually(COMPLETION_TIMEOUT, "the reason", needs_decision).await;
    assert_eq!(stuck["status"], "pending", "{stuck}");
    assert!(stuck["detail"].as_str().unwrap().contains("billing refused"), "{stuck}");
    let audit = api.get(&format!("/v1/audit/{}", purchase.name)).await.body;
    assert!(
        audit["invariants"]["I6"]["detail"].as_str().unwrap().contains("needs an operator's decision"),
        "{audit}"
    );
    eventually(DEADLINE, "the metric", async || {
        let metrics = api.get("/metrics").await.text;
        metrics
            .lines()
            .any(|line| line.starts_with("purchases_needing_decision") && line.ends_with(" 1"))
            .then_some(())
    })
    .await;

    for instance in billing {
        deployment.kill(instance).await;
        deployment.restart(instance).await;
    }
    let ended = purchase.end(api).await;
    assert_eq!(ended["status"], "cancelled");
    assert_eq!(ended.get("reason"), None);
    assert_eq!(ended.get("detail"), None);
}

#[thorough::only]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_purchase_with_a_lost_authorization_finishes_after_a_manual_void() {
    // With a quicker recovery, the other checkout could take the purchase over on a busy machine, and pass
    // the breakpoint.
    let variables = &[("LOCK_WAIT_MS", "1000"), ("RECOVERY_STALE_MS", "4000")];
    let mut deployment = Deployment::start_with(Topology::Embedded, None, variables).await;
    let api = &deployment.api.clone();
    let purchase = Purchase::prepare(api, "forgotten", "card_ok").await;

    // Between authorization and capture, the payment gateway loses its data, as if restored from an old
    // backup.
    let stop = api.breakpoint("checkout.after-authorize").await;
    let request = stop.holds(purchase.request(api));
    // The short lock wait timeout can cause 503s.
    let buying = tokio::spawn(testkit::retry_provoked(request, says_nothing_was_done));
    stop.reached_by(1).await;
    deployment.restart_with(("gateway", 1), "--database-url", &deployment.database("empty")).await;
    stop.release().await;
    buying.await.unwrap();
    let needs_decision =
        async || api.purchase_of(&purchase.name).await.filter(|it| it["reason"] == "needs-decision");
    let stuck = eventually(COMPLETION_TIMEOUT, "the reason", needs_decision).await;
    assert!(stuck["detail"].as_str().unwrap().contains("no such authorization"), "{stuck}");
    assert_eq!(api.cancel(&stuck["id"]).await.is(202).body["reason"], "needs-decision");

    // Void the payment by hand, as docs/reference/failures.md advises.
    let void =
        json!({ "key": format!("by-hand-{}", stuck["id"].as_str().unwrap()), "reference": stuck["id"] });
    send_retrying(api.request_on(api.ports().gateway, Method::POST, "/v1/voids").json(&void)).await.is(201);
    let is_cancelled =
        async || api.purchase_of(&purchase.name).await.filter(|it| it["status"] == "cancelled");
    let ended = eventually(COMPLETION_TIMEOUT, "its end", is_cancelled).await;
    assert_eq!(ended["tickets"][0]["invalid"], true, "{ended}");
    let audit = api.get(&format!("/v1/audit/{}?wait=30s", purchase.name)).await.body;
    let invariants = audit["invariants"].as_object().unwrap().iter();
    let broken: Vec<_> = invariants.filter(|(_, it)| it["verdict"] != "pass").map(|(name, _)| name).collect();
    assert_eq!(audit["charged"], 0, "only the lost authorization is reported: {audit}");
    assert_eq!(broken, ["I11"], "only the lost authorization is reported: {audit}");
}
