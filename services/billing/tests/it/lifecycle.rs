//! One payment, one caller: what each call means in each status.

use reqwest::Method;
use serde_json::json;
use testkit::TestDb;

use crate::support::{Ask, ONCE, Totals, World, eur};

testkit::for_each_engine! {
    async fn a_payment_goes_from_authorized_to_captured(db: TestDb) {
        let world = World::start(&db).await;
        let call = |call: reqwest::RequestBuilder| call.header("lock-strategy", "atomic");
        assert_eq!(world.get("p-1").await.outcome(), (404, "payment-not-found"));
        let authorized = call(world.put("p-1", "card_ok")).answer().await;
        assert_eq!(authorized.status, 201);
        assert_eq!(authorized.body["amount"], eur(500));
        assert_eq!(authorized.body["buyer"], "alice");
        assert_eq!(world.get("p-1").await.state(), "authorized");
        assert_eq!(call(world.capture("p-1")).answer().await.state(), "captured");
        assert_eq!(world.get("p-1").await.state(), "captured");
        assert_eq!(call(world.put("p-1", "card_ok")).answer().await.state(), "captured");
        assert_eq!(world.ledger("p-1").await, ONCE);
        world.stop().await;
    }

    async fn many_are_captured_at_once_and_the_others_are_left_out(db: TestDb) {
        let world = World::start(&db).await;
        for (id, strategy) in [("p-1", "atomic"), ("p-2", "none"), ("p-void", "atomic")] {
            assert_eq!(world.put(id, "card_ok").header("lock-strategy", strategy).answer().await.status, 201);
        }
        assert_eq!(world.void("p-void").header("lock-strategy", "atomic").answer().await.status, 200);
        let ids = json!({"payment_ids": ["p-1", "p-2", "p-void", "p-unknown"]});
        let capture = async || world.call(Method::POST, "/v1/captures").json(&ids).answer().await.body;
        let mut captured: Vec<String> =
            serde_json::from_value(capture().await["payment_ids"].take()).expect("ids");
        captured.sort();
        assert_eq!(captured, ["p-1", "p-2"]);
        assert_eq!(capture().await, json!({"payment_ids": []}), "they are captured already");
        for id in ["p-1", "p-2"] {
            assert_eq!(world.get(id).await.state(), "captured");
            assert_eq!(world.ledger(id).await, ONCE);
        }
        assert_eq!(world.ledger("p-void").await.captures, 0);
        world.stop().await;
    }

    /// The request waits six seconds, until the claim of the lost call has ended.
    #[thorough::only]
    async fn after_a_lost_answer_to_many_captures_a_request_for_one_payment_finds_out(db: TestDb) {
        let world = World::start(&db).await;
        assert_eq!(world.put("p-3", "card_ok").header("lock-strategy", "atomic").answer().await.status, 201);
        world.gateway_fault("gateway.after-charge", Some("drop-reply")).await;
        let lost =
            world.call(Method::POST, "/v1/captures").json(&json!({"payment_ids": ["p-3"]})).answer().await;
        assert_eq!(lost.outcome(), (503, "payment-unknown"));
        world.gateway_fault("gateway.after-charge", None).await;
        let captured = world.capture("p-3").header("lock-strategy", "atomic").answer_retrying().await;
        assert_eq!((captured.state(), world.ledger("p-3").await), ("captured", ONCE));
        world.stop().await;
    }

    async fn the_same_id_with_another_body_is_a_mismatch(db: TestDb) {
        let world = World::start(&db).await;
        let call = |call: reqwest::RequestBuilder| call.header("lock-strategy", "atomic");
        assert_eq!(call(world.put("p-1", "card_ok")).answer().await.status, 201);
        let other = [
            json!({"buyer": "bob", "amount": eur(500), "card": "card_ok"}),
            json!({"buyer": "alice", "amount": eur(501), "card": "card_ok"}),
            json!({"buyer": "alice", "amount": {"amount_minor": 500, "currency": "USD"}, "card": "card_ok"}),
            json!({"buyer": "alice", "amount": eur(500), "card": "card_slow"}),
        ];
        for body in other {
            let answer = call(world.put("p-1", "card_ok")).json(&body).answer().await;
            assert_eq!(answer.outcome(), (422, "payment-mismatch"), "{body}");
        }
        assert_eq!(world.ledger("p-1").await.authorizations, 1);
        world.stop().await;
    }

    async fn a_void_gives_the_money_back_and_closes_the_payment(db: TestDb) {
        let world = World::start(&db).await;
        let call = |call: reqwest::RequestBuilder| call.header("lock-strategy", "atomic");
        assert_eq!(call(world.put("p-1", "card_ok")).answer().await.status, 201);
        for _ in 0..2 {
            let voided = call(world.void("p-1")).answer().await;
            assert_eq!((voided.status, voided.state()), (200, "voided"));
        }
        assert_eq!(call(world.put("p-1", "card_ok")).answer().await.outcome(), (409, "payment-voided"));
        assert_eq!(call(world.capture("p-1")).answer().await.outcome(), (409, "payment-voided"));
        assert_eq!(world.ledger("p-1").await.captures, 0);
        world.stop().await;
    }

    async fn a_void_before_the_payment_closes_its_id(db: TestDb) {
        let world = World::start(&db).await;
        for strategy in ["none", "process", "optimistic", "atomic"] {
            let id = format!("p-{strategy}");
            let call = |call: reqwest::RequestBuilder| call.header("lock-strategy", strategy);
            assert_eq!(call(world.void(&id)).answer().await.state(), "voided");
            assert_eq!(call(world.put(&id, "card_ok")).answer().await.outcome(), (409, "payment-voided"));
            assert_eq!(call(world.void(&id)).answer().await.status, 200);
            assert_eq!(world.ledger(&id).await, Totals::default());
            let view = world.get(&id).await;
            assert!(view.body.get("buyer").is_none(), "{view:?}");
        }
        world.stop().await;
    }

    async fn captured_money_is_refunded_not_voided(db: TestDb) {
        let world = World::start(&db).await;
        world.captured("p-1").await;
        let voided = world.void("p-1").header("lock-strategy", "atomic").answer().await;
        assert_eq!(voided.outcome(), (409, "payment-captured"));
        assert_eq!(world.capture("p-2").header("lock-strategy", "atomic").answer().await.outcome().0, 404);
        world.stop().await;
    }

    async fn the_audit_reads_every_row_and_leaves_out_what_it_never_heard_of(db: TestDb) {
        let world = World::start(&db).await;
        world.captured("p-1").await;
        world.refund("p-1", "r-1", 200).answer().await;
        let call = world.call(reqwest::Method::POST, "/v1/audit-records");
        let records = call.json(&json!({"payment_ids": ["p-1", "p-2"]})).answer().await;
        let ledger = world.http.get(format!("{}/v1/ledger/p-1", world.gateway_url)).answer().await.body;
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
        world.stop().await;
    }
}
