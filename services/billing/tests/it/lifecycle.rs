//! One payment, one caller: what each call means in each status.

use reqwest::Method;
use serde_json::json;
use testkit::TestDb;

use crate::support::{CHARGED_ONCE, Fixture, RequestExt, Totals, eur};

testkit::for_each_engine! {
    async fn a_payment_goes_from_authorized_to_captured(db: TestDb) {
        let fixture = Fixture::start(&db).await;
        let call = |call: reqwest::RequestBuilder| call.header("lock-strategy", "atomic");
        assert_eq!(fixture.get("p-1").await.outcome(), (404, "payment-not-found"));
        let authorized = call(fixture.put("p-1", "card_ok")).reply().await;
        assert_eq!(authorized.status, 201);
        assert_eq!(authorized.body["amount"], eur(500));
        assert_eq!(authorized.body["buyer"], "alice");
        assert_eq!(fixture.get("p-1").await.state(), "authorized");
        assert_eq!(call(fixture.capture("p-1")).reply().await.state(), "captured");
        assert_eq!(fixture.get("p-1").await.state(), "captured");
        assert_eq!(call(fixture.put("p-1", "card_ok")).reply().await.state(), "captured");
        assert_eq!(fixture.ledger("p-1").await, CHARGED_ONCE);
        fixture.stop().await;
    }

    async fn a_batch_capture_omits_payments_that_are_not_authorized(db: TestDb) {
        let fixture = Fixture::start(&db).await;
        for (id, strategy) in [("p-1", "atomic"), ("p-2", "none"), ("p-void", "atomic")] {
            let authorized = fixture.put(id, "card_ok").header("lock-strategy", strategy).reply().await;
            assert_eq!(authorized.status, 201);
        }
        assert_eq!(fixture.void("p-void").header("lock-strategy", "atomic").reply().await.status, 200);
        let ids = json!({"payment_ids": ["p-1", "p-2", "p-void", "p-unknown"]});
        let capture = async || fixture.call(Method::POST, "/v1/captures").json(&ids).reply().await.body;
        let mut captured: Vec<String> =
            serde_json::from_value(capture().await["payment_ids"].take()).expect("ids");
        captured.sort();
        assert_eq!(captured, ["p-1", "p-2"]);
        assert_eq!(capture().await, json!({"payment_ids": []}), "they are captured already");
        for id in ["p-1", "p-2"] {
            assert_eq!(fixture.get(id).await.state(), "captured");
            assert_eq!(fixture.ledger(id).await, CHARGED_ONCE);
        }
        assert_eq!(fixture.ledger("p-void").await.captures, 0);
        fixture.stop().await;
    }

    /// The request waits six seconds for the lost call's lease to expire.
    #[thorough::only]
    async fn a_single_capture_resolves_a_batch_whose_response_was_lost(db: TestDb) {
        let fixture = Fixture::start(&db).await;
        assert_eq!(fixture.put("p-3", "card_ok").header("lock-strategy", "atomic").reply().await.status, 201);
        fixture.gateway_fault("gateway.after-charge", Some("drop-reply")).await;
        let lost =
            fixture.call(Method::POST, "/v1/captures").json(&json!({"payment_ids": ["p-3"]})).reply().await;
        assert_eq!(lost.outcome(), (503, "payment-unknown"));
        fixture.gateway_fault("gateway.after-charge", None).await;
        let captured = fixture.capture("p-3").header("lock-strategy", "atomic").reply_retrying().await;
        assert_eq!(captured.state(), "captured");
        assert_eq!(fixture.ledger("p-3").await, CHARGED_ONCE);
        fixture.stop().await;
    }

    async fn the_same_id_with_another_body_is_a_mismatch(db: TestDb) {
        let fixture = Fixture::start(&db).await;
        let call = |call: reqwest::RequestBuilder| call.header("lock-strategy", "atomic");
        assert_eq!(call(fixture.put("p-1", "card_ok")).reply().await.status, 201);
        let other = [
            json!({"buyer": "bob", "amount": eur(500), "card": "card_ok"}),
            json!({"buyer": "alice", "amount": eur(501), "card": "card_ok"}),
            json!({"buyer": "alice", "amount": {"amount_minor": 500, "currency": "USD"}, "card": "card_ok"}),
            json!({"buyer": "alice", "amount": eur(500), "card": "card_slow"}),
        ];
        for body in other {
            let reply = call(fixture.put("p-1", "card_ok")).json(&body).reply().await;
            assert_eq!(reply.outcome(), (422, "payment-mismatch"), "{body}");
        }
        assert_eq!(fixture.ledger("p-1").await.authorizations, 1);
        fixture.stop().await;
    }

    async fn a_void_gives_the_money_back_and_closes_the_payment(db: TestDb) {
        let fixture = Fixture::start(&db).await;
        let call = |call: reqwest::RequestBuilder| call.header("lock-strategy", "atomic");
        assert_eq!(call(fixture.put("p-1", "card_ok")).reply().await.status, 201);
        for _ in 0..2 {
            let voided = call(fixture.void("p-1")).reply().await;
            assert_eq!((voided.status, voided.state()), (200, "voided"));
        }
        assert_eq!(call(fixture.put("p-1", "card_ok")).reply().await.outcome(), (409, "payment-voided"));
        assert_eq!(call(fixture.capture("p-1")).reply().await.outcome(), (409, "payment-voided"));
        assert_eq!(fixture.ledger("p-1").await.captures, 0);
        fixture.stop().await;
    }

    async fn a_void_before_the_payment_closes_its_id(db: TestDb) {
        let fixture = Fixture::start(&db).await;
        for strategy in ["none", "process", "optimistic", "atomic"] {
            let id = format!("p-{strategy}");
            let call = |call: reqwest::RequestBuilder| call.header("lock-strategy", strategy);
            assert_eq!(call(fixture.void(&id)).reply().await.state(), "voided");
            assert_eq!(call(fixture.put(&id, "card_ok")).reply().await.outcome(), (409, "payment-voided"));
            assert_eq!(call(fixture.void(&id)).reply().await.status, 200);
            assert_eq!(fixture.ledger(&id).await, Totals::default());
            let view = fixture.get(&id).await;
            assert!(view.body.get("buyer").is_none(), "{view:?}");
        }
        fixture.stop().await;
    }

    async fn captured_money_is_refunded_not_voided(db: TestDb) {
        let fixture = Fixture::start(&db).await;
        fixture.captured("p-1").await;
        let voided = fixture.void("p-1").header("lock-strategy", "atomic").reply().await;
        assert_eq!(voided.outcome(), (409, "payment-captured"));
        assert_eq!(fixture.capture("p-2").header("lock-strategy", "atomic").reply().await.outcome().0, 404);
        fixture.stop().await;
    }

    async fn audit_records_include_refunds_and_omit_unknown_payments(db: TestDb) {
        let fixture = Fixture::start(&db).await;
        fixture.captured("p-1").await;
        fixture.refund("p-1", "r-1", 200).reply().await;
        let call = fixture.call(reqwest::Method::POST, "/v1/audit-records");
        let records = call.json(&json!({"payment_ids": ["p-1", "p-2"]})).reply().await;
        let ledger = fixture.http.get(format!("{}/v1/ledger/p-1", fixture.gateway_url)).reply().await.body;
        let euros = |amount_minor| json!({"amount_minor": amount_minor, "currency": "EUR"});
        let details = json!({
            "request": {"buyer": "alice", "amount": euros(500), "card": "card_ok"},
            "authorization_id": ledger[0]["id"],
            "refunds": [{"entry_id": ledger[2]["id"], "amount": euros(200)}],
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
