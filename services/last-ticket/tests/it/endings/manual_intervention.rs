//! A purchase that needs manual intervention reports it, as do the audit and the metrics.

use reqwest::Method;
use serde_json::{Value, json};
use sqlx::Connection as _;
use sqlx_sqlite::SqliteConnection;
use testkit::{DEADLINE, eventually};

use super::{COMPLETION_TIMEOUT, Purchase, says_nothing_was_done};
use crate::support::client::{ApiClient, send_retrying};
use crate::support::deployment::{Deployment, Topology};

/// Backs up a service's SQLite database, and returns the copy's URL.
async fn back_up(deployment: &Deployment, service: &str) -> String {
    let copy = deployment.database("backup");
    let mut original = SqliteConnection::connect(&deployment.database(service)).await.unwrap();
    let vacuum = sqlx::query("vacuum into $1").bind(copy.strip_prefix("sqlite://").unwrap());
    vacuum.execute(&mut original).await.unwrap();
    original.close().await.unwrap();
    copy
}

/// Copies the start ids, as if no instance had started since the backup. The shop cannot detect such a copy.
async fn copy_start_ids(from: &str, to: &str) {
    const COPY: &str =
        "attach $1 as other; insert or ignore into database_start select * from other.database_start";
    let mut target = SqliteConnection::connect(to).await.unwrap();
    sqlx::query(COPY).bind(from.strip_prefix("sqlite://").unwrap()).execute(&mut target).await.unwrap();
    target.close().await.unwrap();
}

/// Waits until the purchase asks for an operator's decision, and returns it.
async fn wait_until_stuck(api: &ApiClient, purchase: &Purchase) -> Value {
    eventually(COMPLETION_TIMEOUT, "the reason", async || {
        api.purchase_of(&purchase.name).await.filter(|view| view["reason"] == "needs-decision")
    })
    .await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_cancellation_that_billing_rejects_needs_an_operator_and_finishes_after_the_repair() {
    let variables = &[("PURCHASE_BUDGET_MS", "0"), ("LOCK_WAIT_MS", "1000"), ("RECOVERY_STALE_MS", "500")];
    let mut deployment = Deployment::start_with(Topology::Embedded, None, variables).await;
    let api = &deployment.api.clone();
    let backup = back_up(&deployment, "billing").await;
    let purchase = Purchase::prepare(api, "stranded", "card_ok").await;
    let id = purchase.finish(api).await["id"].take();

    // Billing is restored from the backup, and so does not know the payment.
    let billing_instances = [("billing", 1), ("billing", 2)];
    for instance in billing_instances {
        deployment.kill(instance).await;
    }
    copy_start_ids(&deployment.database("billing"), &backup).await;
    for instance in billing_instances {
        deployment.restart_with(instance, "--database-url", &backup).await;
    }
    api.cancel(&id).await.is(202);

    // The purchase, the audit (invariant I6: purchases finish) and the metrics all report the problem.
    let stuck = wait_until_stuck(api, &purchase).await;
    assert_eq!(stuck["status"], "pending", "{stuck}");
    assert!(stuck["detail"].as_str().unwrap().contains("billing refused"), "{stuck}");
    let audit = api.get(&format!("/v1/audit/{}", purchase.name)).await.body;
    let finding = audit["invariants"]["I6"]["detail"].as_str().unwrap();
    assert!(finding.contains("needs an operator's decision"), "{audit}");
    eventually(DEADLINE, "the metric", async || {
        let metrics = api.get("/metrics").await.text;
        let counts_one = |line: &str| line.starts_with("purchases_needing_decision") && line.ends_with(" 1");
        metrics.lines().any(counts_one).then_some(())
    })
    .await;

    // The repair: billing restarts with its original database.
    for instance in billing_instances {
        deployment.kill(instance).await;
    }
    copy_start_ids(&backup, &deployment.database("billing")).await;
    for instance in billing_instances {
        deployment.restart(instance).await;
    }
    let finished = purchase.finish(api).await;
    assert_eq!(finished["status"], "cancelled");
    assert_eq!(finished.get("reason"), None);
    assert_eq!(finished.get("detail"), None);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow"]
async fn a_purchase_with_a_lost_authorization_finishes_after_a_manual_void() {
    // With a shorter `RECOVERY_STALE_MS`, the other checkout instance could take the purchase over on a busy
    // machine, and bypass the breakpoint.
    let variables = &[("LOCK_WAIT_MS", "1000"), ("RECOVERY_STALE_MS", "4000")];
    let mut deployment = Deployment::start_with(Topology::Embedded, None, variables).await;
    let api = &deployment.api.clone();
    let backup = back_up(&deployment, "gateway").await;
    let purchase = Purchase::prepare(api, "forgotten", "card_ok").await;

    // Between authorization and capture, the payment gateway is restored from the backup.
    let breakpoint = api.breakpoint("checkout.after-authorize").await;
    let request = breakpoint.holds(purchase.request(api));
    // The short lock wait timeout can cause 503s.
    let buyer_task = tokio::spawn(testkit::retry_provoked(request, says_nothing_was_done));
    breakpoint.reached_by(1).await;
    copy_start_ids(&deployment.database("gateway"), &backup).await;
    deployment.restart_with(("gateway", 1), "--database-url", &backup).await;
    breakpoint.release().await;
    buyer_task.await.unwrap();

    let stuck = wait_until_stuck(api, &purchase).await;
    assert!(stuck["detail"].as_str().unwrap().contains("no such authorization"), "{stuck}");
    assert_eq!(api.cancel(&stuck["id"]).await.is(202).body["reason"], "needs-decision");

    // Void the payment by hand, as docs/reference/failures.md advises.
    let void =
        json!({ "key": format!("by-hand-{}", stuck["id"].as_str().unwrap()), "reference": stuck["id"] });
    send_retrying(api.request_on(api.ports().gateway, Method::POST, "/v1/voids").json(&void)).await.is(201);
    let is_cancelled =
        async || api.purchase_of(&purchase.name).await.filter(|view| view["status"] == "cancelled");
    let finished = eventually(COMPLETION_TIMEOUT, "the purchase to be cancelled", is_cancelled).await;
    assert_eq!(finished["tickets"][0]["invalid"], true, "{finished}");

    // Invariant I11 requires the services' records of a purchase to agree.
    let audit = api.get(&format!("/v1/audit/{}?wait=30s", purchase.name)).await.body;
    let invariants = audit["invariants"].as_object().unwrap().iter();
    let violated: Vec<_> =
        invariants.filter(|(_, invariant)| invariant["verdict"] != "pass").map(|(name, _)| name).collect();
    assert_eq!(audit["charged"], 0, "no card is charged: {audit}");
    assert_eq!(violated, ["I11"], "only the lost authorization is reported: {audit}");
}
