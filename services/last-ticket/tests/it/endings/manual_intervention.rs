//! A purchase that cannot continue says so, and so do the audit and the metrics.

use reqwest::Method;
use serde_json::json;
use testkit::{DEADLINE, eventually};

use super::{ENDS_WITHIN, Purchase, says_nothing_was_done};
use crate::support::client::send_retrying;
use crate::support::deployment::{Programs, Wiring};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_cancellation_that_billing_refuses_asks_for_a_person_and_ends_after_the_repair() {
    let variables = &[("PURCHASE_BUDGET_MS", "0"), ("LOCK_WAIT_MS", "1000"), ("RECOVERY_STALE_MS", "500")];
    let mut programs = Programs::start_with(Wiring::Embedded, None, variables).await;
    let door = &programs.door.clone();
    let purchase = Purchase::prepare(door, "stranded", "card_ok").await;
    let id = purchase.end(door).await["id"].take();

    // Billing gets an empty database, and so does not know the payment.
    let (billing, empty) = ([("billing", 1), ("billing", 2)], programs.database("empty"));
    for instance in billing {
        programs.restart_with(instance, "--database-url", &empty).await;
    }
    door.cancel(&id).await.is(202);
    let needs_decision =
        async || door.purchase_of(&purchase.name).await.filter(|it| it["reason"] == "needs-decision");
    let stuck = eventually(ENDS_WITHIN, "the reason", needs_decision).await;
    assert!(
        stuck["status"] == "pending" && stuck["detail"].as_str().unwrap().contains("billing refused"),
        "{stuck}"
    );
    let audit = door.get(&format!("/v1/audit/{}", purchase.name)).await.body;
    assert!(
        audit["invariants"]["I6"]["detail"].as_str().unwrap().contains("needs an operator's decision"),
        "{audit}"
    );
    eventually(DEADLINE, "the metric", async || {
        let metrics = door.get("/metrics").await.text;
        metrics
            .lines()
            .any(|line| line.starts_with("purchases_needing_decision") && line.ends_with(" 1"))
            .then_some(())
    })
    .await;

    for instance in billing {
        programs.kill(instance).await;
        programs.restart(instance).await;
    }
    let ended = purchase.end(door).await;
    assert_eq!(
        (ended["status"].as_str(), ended.get("reason"), ended.get("detail")),
        (Some("cancelled"), None, None)
    );
}

#[thorough::only]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_purchase_whose_authorization_is_lost_asks_for_a_person_who_can_end_it() {
    // With a quicker recovery, the other checkout could take the purchase over on a busy machine, and pass
    // the breakpoint.
    let variables = &[("LOCK_WAIT_MS", "1000"), ("RECOVERY_STALE_MS", "4000")];
    let mut programs = Programs::start_with(Wiring::Embedded, None, variables).await;
    let door = &programs.door.clone();
    let purchase = Purchase::prepare(door, "forgotten", "card_ok").await;

    // The money is reserved and not captured yet, when the card gateway gets a database from before the sale.
    let stop = door.breakpoint("checkout.after-authorize").await;
    let request = stop.holds(purchase.request(door));
    // The short wait for a lock provokes refusals.
    let buying = tokio::spawn(testkit::retry_provoked(request, says_nothing_was_done));
    stop.reached_by(1).await;
    programs.restart_with(("gateway", 1), "--database-url", &programs.database("empty")).await;
    stop.release().await;
    buying.await.unwrap();
    let needs_decision =
        async || door.purchase_of(&purchase.name).await.filter(|it| it["reason"] == "needs-decision");
    let stuck = eventually(ENDS_WITHIN, "the reason", needs_decision).await;
    assert!(stuck["detail"].as_str().unwrap().contains("no such authorization"), "{stuck}");
    assert_eq!(door.cancel(&stuck["id"]).await.is(202).body["reason"], "needs-decision");

    // What docs/reference/failures.md advises.
    let void =
        json!({ "key": format!("by-hand-{}", stuck["id"].as_str().unwrap()), "reference": stuck["id"] });
    send_retrying(door.request_on(door.ports().gateway, Method::POST, "/v1/voids").json(&void)).await.is(201);
    let is_cancelled =
        async || door.purchase_of(&purchase.name).await.filter(|it| it["status"] == "cancelled");
    let ended = eventually(ENDS_WITHIN, "its end", is_cancelled).await;
    assert_eq!(ended["tickets"][0]["invalid"], true, "{ended}");
    let audit = door.get(&format!("/v1/audit/{}?wait=30s", purchase.name)).await.body;
    let invariants = audit["invariants"].as_object().unwrap().iter();
    let broken: Vec<_> = invariants.filter(|(_, it)| it["verdict"] != "pass").map(|(name, _)| name).collect();
    assert!(audit["charged"] == 0 && broken == ["I11"], "only the lost authorization is reported: {audit}");
}
