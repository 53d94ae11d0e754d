//! The default log shows whether there was damage.

use super::*;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow"]
async fn the_default_log_shows_a_second_charge_an_expired_hold_and_the_counts_of_a_round() {
    let (mut log, api) = ShopLog::start("").await;
    api.event("gala", 5).await;

    let purchase = api.purchase("k", &cart("ana", "card_lost_reply", &["gala"]));
    send_retrying(purchase.header("payment-key", "fresh")).await.is(201);
    log.wait_for("gateway", json!({ "message": "card authorized" })).await;
    log.wait_for("gateway", json!({ "message": "card authorized again for the same payment" })).await;

    let hold = json!({ "buyer": "ben", "items": [{ "event_id": "gala", "quantity": 2 }], "ttl_ms": 1000 });
    send_retrying(api.request_on(api.ports().inventory[0], Method::PUT, "/v1/holds/h").json(&hold))
        .await
        .is(201);
    log.wait_for("inventory-", json!({ "buyer": "ben", "seats": 2, "reason": "hold-expired" })).await;

    for strategy in ["none", "atomic"] {
        let round = json!({ "strategy": strategy, "capacity": 2, "buyers": 20, "retry_storm": false });
        api.post("/v1/rounds", &round).await.is(202);
        let line =
            log.wait_for("boxoffice-1", json!({ "message": "a round ended", "strategy": strategy })).await;

        let audit = api.get(&format!("/v1/audit/{}", line["event"].as_str().unwrap())).await.body;
        assert_eq!(line["seats"], 2);
        assert_eq!(line["tickets"], audit["sold"]);
        assert_eq!(line["oversold"], audit["oversold"]);
        assert_eq!(line["extra_charges"], audit["double_charged"]);
        assert_eq!(line["level"], if audit["verdict"] == "pass" { "INFO" } else { "WARN" });
        assert_eq!(line["audit"] == "no damage", audit["verdict"] == "pass", "{line}");
        assert_eq!(line["failed_checks"].is_string(), audit["verdict"] == "fail", "{line}");
    }
}
