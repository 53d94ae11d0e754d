//! The audit's card statements, which list each buyer's charges and refunds for an event.

use serde_json::json;

use crate::support::SharedShop;
use crate::support::client::{cart, send_retrying};

#[tokio::test]
async fn a_statement_shows_the_sum_of_its_buyers_refunds_and_voided_authorizations() {
    let shop = SharedShop::join().await;
    let event = shop.api.event("refunds", 7).await;
    let buy = |buyer, key| send_retrying(shop.api.purchase(key, &cart(buyer, "card_ok", &["refunds"])));

    // Both buyers keep one ticket. The second also buys and cancels two more.
    buy("paying", "kept").await.is(201);
    buy("refunded", "kept").await.is(201);
    for key in ["first", "second"] {
        let purchase = buy("refunded", key).await.is(201);
        shop.api.cancel(&purchase.body["id"]).await;
    }
    // A third buyer pays for one ticket, and two more authorizations expire.
    for (key, card) in [("kept", "card_ok"), ("first", "card_expiring"), ("second", "card_expiring")] {
        send_retrying(shop.api.purchase(key, &cart("voided", card, &["refunds"]))).await;
    }
    shop.api.settled_audit(&event).await;

    let statements = &shop.api.get("/v1/audit/refunds/statements").await.is(200).body["statements"];
    let price = json!({"amount_minor": 4900, "currency": "EUR"});
    assert_eq!(statements[0], json!({"buyer": "paying", "charges": [price]}));
    let charges = json!([price, price, price]);
    let two_prices = json!({"amount_minor": 2 * 4900, "currency": "EUR"});
    assert_eq!(statements[1]["charges"], charges);
    assert_eq!(statements[1]["refunded"], two_prices);
    assert_eq!(statements[2], json!({"buyer": "voided", "charges": charges, "voided": two_prices}));
}

#[tokio::test]
async fn an_event_without_buyers_has_no_statements_and_an_unknown_one_is_404() {
    let shop = SharedShop::join().await;
    shop.api.event("no-buyers", 1).await;

    let reply = shop.api.get("/v1/audit/no-buyers/statements").await.is(200);
    assert_eq!(reply.body, json!({"statements": []}));
    shop.api.get("/v1/audit/no-such-event/statements").await.problem(404, "event-not-found");
}
