//! A purchase that cannot continue says so, and so do the audit and the metrics.

use testkit::eventually;

use super::{ENDS_WITHIN, Purchase};
use crate::support::programs::{Programs, Wiring};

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
        audit["invariants"]["I6"]["detail"].as_str().unwrap().contains("needs the decision of a person"),
        "{audit}"
    );
    eventually(ENDS_WITHIN, "the metric", async || {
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
