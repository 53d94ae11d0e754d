//! A payment's lifecycle without concurrency: what authorize (reserve the money), capture (take it) and void
//! (release it) do, and how retries behave. The gateway's ledger shows what was really charged.

use reqwest::Method;
use serde_json::json;
use testkit::TestDb;

use crate::support::{CHARGED_ONCE, Fixture, RequestExt, Totals, eur};

testkit::for_each_engine! {
    async fn a_payment_goes_from_authorized_to_captured(db: TestDb) {
        let fixture = Fixture::start(&db).await;

        assert_eq!(fixture.get("p-1").await.outcome(), (404, "payment-not-found"));

        let authorized = fixture.authorize("p-1", "card_ok").strategy("atomic").reply().await;
        assert_eq!(authorized.status, 201);
        assert_eq!(authorized.body["amount"], eur(500));
        assert_eq!(authorized.body["buyer"], "alice");
        assert_eq!(fixture.get("p-1").await.state(), "authorized");

        assert_eq!(fixture.capture("p-1").strategy("atomic").reply().await.state(), "captured");
        assert_eq!(fixture.get("p-1").await.state(), "captured");

        // A late retry of the authorization reports the current status.
        assert_eq!(fixture.authorize("p-1", "card_ok").strategy("atomic").reply().await.state(), "captured");
        assert_eq!(fixture.ledger("p-1").await, CHARGED_ONCE);
        fixture.stop().await;
    }

    async fn a_batch_capture_omits_payments_that_are_not_authorized(db: TestDb) {
        let fixture = Fixture::start(&db).await;

        for (id, strategy) in [("p-1", "atomic"), ("p-2", "none"), ("p-void", "atomic")] {
            let authorized = fixture.authorize(id, "card_ok").strategy(strategy).reply().await;
            assert_eq!(authorized.status, 201);
        }
        assert_eq!(fixture.void("p-void").strategy("atomic").reply().await.status, 200);

        let ids = json!({"payment_ids": ["p-1", "p-2", "p-void", "p-unknown"]});
        let capture_batch =
            async || fixture.request(Method::POST, "/v1/captures").json(&ids).reply().await.body;
        let mut captured: Vec<String> =
            serde_json::from_value(capture_batch().await["payment_ids"].take()).expect("ids");
        captured.sort();
        assert_eq!(captured, ["p-1", "p-2"]);
        assert_eq!(capture_batch().await, json!({"payment_ids": []}), "no payment is captured twice");

        for id in ["p-1", "p-2"] {
            assert_eq!(fixture.get(id).await.state(), "captured");
            assert_eq!(fixture.ledger(id).await, CHARGED_ONCE);
        }
        assert_eq!(fixture.ledger("p-void").await.captures, 0);
        fixture.stop().await;
    }

    /// The request waits six seconds for the lost call's lease to expire.
    #[ignore = "slow"]
    async fn a_single_capture_resolves_a_batch_whose_response_was_lost(db: TestDb) {
        let fixture = Fixture::start(&db).await;

        assert_eq!(fixture.authorize("p-3", "card_ok").strategy("atomic").reply().await.status, 201);

        // The gateway captures the money, but billing gets no response.
        fixture.inject_gateway_fault("gateway.after-charge", "drop-reply").await;
        let lost = fixture
            .request(Method::POST, "/v1/captures")
            .json(&json!({"payment_ids": ["p-3"]}))
            .reply()
            .await;
        assert_eq!(lost.outcome(), (503, "payment-unknown"));

        fixture.clear_gateway_fault("gateway.after-charge").await;
        let captured = fixture.capture("p-3").strategy("atomic").reply_retrying().await;
        assert_eq!(captured.state(), "captured");
        assert_eq!(fixture.ledger("p-3").await, CHARGED_ONCE);
        fixture.stop().await;
    }

    async fn the_same_id_with_another_body_is_a_mismatch(db: TestDb) {
        let fixture = Fixture::start(&db).await;

        assert_eq!(fixture.authorize("p-1", "card_ok").strategy("atomic").reply().await.status, 201);

        // Each body differs in one value: the buyer, the amount, the currency or the card.
        let different_bodies = [
            json!({"buyer": "bob", "amount": eur(500), "card": "card_ok"}),
            json!({"buyer": "alice", "amount": eur(501), "card": "card_ok"}),
            json!({"buyer": "alice", "amount": {"amount_minor": 500, "currency": "USD"}, "card": "card_ok"}),
            json!({"buyer": "alice", "amount": eur(500), "card": "card_slow"}),
        ];
        for body in different_bodies {
            let reply = fixture.authorize("p-1", "card_ok").strategy("atomic").json(&body).reply().await;
            assert_eq!(reply.outcome(), (422, "payment-mismatch"), "{body}");
        }
        assert_eq!(fixture.ledger("p-1").await.authorizations, 1);
        fixture.stop().await;
    }

    async fn a_void_gives_the_money_back_and_closes_the_payment(db: TestDb) {
        let fixture = Fixture::start(&db).await;

        assert_eq!(fixture.authorize("p-1", "card_ok").strategy("atomic").reply().await.status, 201);

        for _ in 0..2 {
            let voided = fixture.void("p-1").strategy("atomic").reply().await;
            assert_eq!(voided.status, 200);
            assert_eq!(voided.state(), "voided");
        }

        let reply = fixture.authorize("p-1", "card_ok").strategy("atomic").reply().await;
        assert_eq!(reply.outcome(), (409, "payment-voided"));
        let reply = fixture.capture("p-1").strategy("atomic").reply().await;
        assert_eq!(reply.outcome(), (409, "payment-voided"));
        assert_eq!(fixture.ledger("p-1").await.captures, 0);
        fixture.stop().await;
    }

    async fn a_void_before_the_payment_closes_its_id(db: TestDb) {
        let fixture = Fixture::start(&db).await;

        for strategy in ["none", "process", "optimistic", "atomic"] {
            let id = format!("p-{strategy}");
            assert_eq!(fixture.void(&id).strategy(strategy).reply().await.state(), "voided");
            let reply = fixture.authorize(&id, "card_ok").strategy(strategy).reply().await;
            assert_eq!(reply.outcome(), (409, "payment-voided"));
            assert_eq!(fixture.void(&id).strategy(strategy).reply().await.status, 200);
            assert_eq!(fixture.ledger(&id).await, Totals::default());

            let view = fixture.get(&id).await;
            assert!(view.body.get("buyer").is_none(), "{view:?}");
        }
        fixture.stop().await;
    }

    async fn captured_money_is_refunded_not_voided(db: TestDb) {
        let fixture = Fixture::start(&db).await;
        fixture.authorize_and_capture("p-1").await;

        let voided = fixture.void("p-1").strategy("atomic").reply().await;
        assert_eq!(voided.outcome(), (409, "payment-captured"));

        // An unknown payment cannot be captured.
        assert_eq!(fixture.capture("p-2").strategy("atomic").reply().await.status, 404);
        fixture.stop().await;
    }

    async fn audit_records_include_refunds_and_omit_unknown_payments(db: TestDb) {
        let fixture = Fixture::start(&db).await;
        fixture.authorize_and_capture("p-1").await;

        fixture.refund("p-1", "r-1", 200).reply().await;

        let request = fixture.request(Method::POST, "/v1/audit-records");
        let records = request.json(&json!({"payment_ids": ["p-1", "p-2"]})).reply().await;

        // The ledger has the authorization, the capture and the refund, in this order.
        let ledger = fixture.http.get(format!("{}/v1/ledger/p-1", fixture.gateway_url)).reply().await.body;
        let authorization_entry = &ledger[0];
        let refund_entry = &ledger[2];
        let details = json!({
            "request": {"buyer": "alice", "amount": eur(500), "card": "card_ok"},
            "authorization_id": authorization_entry["id"],
            "refunds": [{"entry_id": refund_entry["id"], "amount": eur(200)}],
        });
        let expected = json!({
            "payments": [{
                "id": "p-1",
                "status": "captured",
                "captured_minor": 500,
                "refunded_minor": 200,
                "details": details
            }],
        });
        assert_eq!(records.body, expected);
        fixture.stop().await;
    }
}
