//! Refunds are idempotent, and never exceed the captured amount.

use futures::future::join_all;
use reqwest::Method;
use serde_json::json;
use testkit::{Breakpoint, TestDb};

use crate::support::{Fixture, RequestExt, eur};

testkit::for_each_engine! {
    async fn a_refund_is_done_once_however_often_it_is_asked_for(db: TestDb) {
        let fixture = Fixture::start(&db).await;
        fixture.captured("p-1").await;
        let replies = join_all((0..10).map(|_| fixture.refund("p-1", "r-1", 200).reply_retrying())).await;
        for reply in &replies {
            assert!(reply.is_success(), "{reply:?}");
            assert_eq!(reply.body, replies[0].body, "all get the same answer");
        }
        assert_eq!(replies[0].body["refundable_minor"], 300);
        fixture.refund("p-1", "r-2", 100).reply().await;
        let again = fixture.refund("p-1", "r-1", 200).reply().await;
        assert_eq!((again.status, &again.body), (200, &replies[0].body), "also later");
        assert_eq!(fixture.ledger("p-1").await.refunded_minor, 300);
        assert_eq!(fixture.get("p-1").await.body["refunded_minor"], 300);
        fixture.stop().await;
    }

    async fn refunds_at_once_never_exceed_what_was_captured(db: TestDb) {
        let fixture = Fixture::start(&db).await;
        fixture.captured("p-1").await;
        let ids: Vec<_> = (0..16).map(|n| format!("r-{n}")).collect();
        let replies = join_all(ids.iter().map(|id| fixture.refund("p-1", id, 100).reply_retrying())).await;
        assert_eq!(replies.iter().filter(|reply| reply.status == 201).count(), 5, "{replies:?}");
        let refused = replies.iter().filter(|reply| reply.outcome() == (422, "over-refund")).count();
        assert_eq!(refused, 11);
        assert_eq!(fixture.ledger("p-1").await.refunded_minor, 500);
        fixture.stop().await;
    }

    async fn a_refund_that_was_made_at_the_gateway_is_copied_once(db: TestDb) {
        let fixture = Fixture::start(&db).await;
        fixture.captured("p-1").await;
        // The second rejection makes billing read both refunds from the ledger. It already knows the first.
        for (key, left) in [("support-1", 400), ("support-2", 300)] {
            let by_hand = json!({"key": key, "reference": "p-1", "amount": eur(100)});
            let url = format!("{}/v1/refunds", fixture.gateway_url);
            fixture.http.post(url).json(&by_hand).reply().await.is(201);

            // This amount fits billing's records, so only the gateway can reject it.
            let refused = fixture.refund("p-1", &format!("after-{key}"), left + 100).reply().await;
            assert_eq!(refused.problem(422, "over-refund").body["refundable"], left);
            assert_eq!(fixture.get("p-1").await.body["refunded_minor"], 500 - left);
        }
        assert_eq!(fixture.ledger("p-1").await.refunded_minor, 200);
        fixture.stop().await;
    }

    async fn two_attempts_of_a_rejected_refund_free_its_amount_once(db: TestDb) {
        let fixture = Fixture::start(&db).await;
        fixture.captured("p-1").await;
        fixture.refund("p-1", "r-1", 200).reply_retrying().await;
        let by_hand = json!({"key": "support", "reference": "p-1", "amount": eur(250)});
        fixture.http.post(format!("{}/v1/refunds", fixture.gateway_url)).json(&by_hand).reply().await.is(201);

        // Both attempts find the refund pending before the gateway rejects it.
        let stop = Breakpoint::at(std::slice::from_ref(&fixture.gateway_url), "gateway.before-charge").await;
        let tries = [(); 2].map(|()| stop.holds(fixture.refund("p-1", "r-2", 100)).reply_retrying());
        let refuse_both = async {
            stop.reached_by(2).await;
            stop.release().await;
        };
        let (replies, ()) = futures::join!(join_all(tries), refuse_both);
        for reply in replies {
            reply.problem(422, "over-refund");
        }
        assert_eq!(fixture.get("p-1").await.body["refunded_minor"], 450);
        fixture.stop().await;
    }

    async fn an_invalid_refund_gets_a_specific_error(db: TestDb) {
        let fixture = Fixture::start(&db).await;
        fixture.captured("p-1").await;
        let over = fixture.refund("p-1", "r-1", 501).reply().await;
        assert_eq!(over.outcome(), (422, "over-refund"));
        assert_eq!(over.body["refundable"], 500);
        assert_eq!(fixture.refund("p-1", "r-1", i64::MAX).reply().await.outcome(), (422, "over-refund"));
        assert_eq!(fixture.refund("p-1", "r-1", 200).reply().await.status, 201, "the id is not used up");
        assert_eq!(fixture.refund("p-1", "r-1", 100).reply().await.outcome(), (422, "refund-mismatch"));
        let over = fixture.refund("p-1", "r-2", 301).reply().await;
        assert_eq!(over.body["refundable"], 300);
        let dollars = json!({"id": "r-3", "amount": {"amount_minor": 1, "currency": "USD"}});
        let reply = fixture.refund("p-1", "r-3", 1).json(&dollars).reply().await;
        assert_eq!(reply.outcome(), (422, "currency-mismatch"));
        assert_eq!(fixture.refund("p-9", "r-1", 1).reply().await.outcome(), (404, "payment-not-found"));

        let authorized = fixture.put("p-2", "card_ok").header("lock-strategy", "atomic").reply().await;
        assert_eq!(authorized.status, 201);
        let early = fixture.refund("p-2", "r-1", 1).reply().await;
        assert_eq!(early.outcome(), (422, "over-refund"));
        assert_eq!(early.body["refundable"], 0);
        assert_eq!(fixture.ledger("p-1").await.refunded_minor, 200);
        fixture.stop().await;
    }

    async fn refunding_the_remainder_waits_for_a_pending_refund_and_needs_its_own_id(db: TestDb) {
        let fixture = Fixture::start(&db).await;
        let rest = |refund_id: &str| {
            fixture.call(Method::POST, "/v1/payments/p-1/refunds").json(&json!({ "id": refund_id }))
        };
        fixture.captured("p-1").await;
        let unanswered = fixture.refund("p-1", "r-1", 200).header("fault", "gateway.before-charge=error=503");
        assert_eq!(unanswered.reply().await.outcome(), (503, "payment-unknown"));
        // The remainder is known only if the reconciler has already finished the first refund.
        let early = rest("r-2").reply().await;
        let refunded = fixture.ledger("p-1").await.refunded_minor;
        assert!(early.outcome() == (503, "payment-in-progress") || refunded == 500, "{early:?}");
        fixture.refund("p-1", "r-1", 200).reply_retrying().await;
        assert_eq!(rest("r-1").reply().await.outcome(), (422, "refund-mismatch"));
        assert_eq!(rest("r-2").reply_retrying().await.body["amount"], eur(300));
        fixture.stop().await;
    }

    async fn a_refund_without_an_amount_returns_the_remainder_even_if_zero(db: TestDb) {
        let fixture = Fixture::start(&db).await;
        let rest = |id: &str, refund_id: &str| {
            let path = format!("/v1/payments/{id}/refunds");
            fixture.call(Method::POST, &path).json(&json!({ "id": refund_id }))
        };
        fixture.captured("p-1").await;
        assert_eq!(fixture.refund("p-1", "r-1", 200).reply().await.status, 201);
        let replies = join_all((0..10).map(|_| rest("p-1", "r-2").reply_retrying())).await;
        assert!(replies.iter().all(|reply| reply.body["amount"] == eur(300)), "{replies:?}");
        let nothing = rest("p-1", "r-3").reply().await;
        assert_eq!((nothing.status, &nothing.body["amount"]), (200, &eur(0)));
        assert_eq!(fixture.ledger("p-1").await.refunded_minor, 500);

        let free = fixture
            .put("free", "card_ok")
            .json(&json!({"buyer": "alice", "amount": eur(0), "card": "card_ok"}));
        assert_eq!(free.header("lock-strategy", "atomic").reply().await.status, 201);
        assert_eq!(rest("free", "r-1").reply().await.outcome(), (422, "over-refund"), "not captured yet");
        assert_eq!(fixture.capture("free").header("lock-strategy", "atomic").reply().await.status, 200);
        assert_eq!(rest("free", "r-1").reply().await.status, 200);
        fixture.stop().await;
    }
}
