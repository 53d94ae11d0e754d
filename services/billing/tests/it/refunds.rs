//! Refunds are idempotent, and never exceed the captured amount.
//!
//! `authorize_and_capture` charges 500 cents. `refund` takes a payment id, a refund id and cents.

use futures::future::join_all;
use reqwest::Method;
use serde_json::json;
use testkit::{Breakpoint, TestDb};

use crate::support::{Fixture, RequestExt, eur};

/// Refunds directly at the gateway, as support staff would. Billing is not told.
async fn refund_at_gateway(fixture: &Fixture, payment_id: &str, key: &str, amount_minor: i64) {
    let body = json!({"key": key, "reference": payment_id, "amount": eur(amount_minor)});
    let url = format!("{}/v1/refunds", fixture.gateway_url);
    fixture.http.post(url).json(&body).reply().await.is(201);
}

testkit::for_each_engine! {
    async fn a_refund_is_done_once_however_often_it_is_asked_for(db: TestDb) {
        let fixture = Fixture::start(&db).await;
        fixture.authorize_and_capture("p-1").await;

        let replies = join_all((0..10).map(|_| fixture.refund("p-1", "r-1", 200).reply_retrying())).await;
        for reply in &replies {
            assert!(reply.is_success(), "{reply:?}");
            assert_eq!(reply.body, replies[0].body, "all get the same response");
        }
        assert_eq!(replies[0].body["refundable_minor"], 300);

        // A retry gets the original response even after another refund.
        fixture.refund("p-1", "r-2", 100).reply().await;
        let retry = fixture.refund("p-1", "r-1", 200).reply().await;
        assert_eq!(retry.status, 200);
        assert_eq!(retry.body, replies[0].body);
        assert_eq!(fixture.ledger("p-1").await.refunded_minor, 300);
        assert_eq!(fixture.get("p-1").await.body["refunded_minor"], 300);
        fixture.stop().await;
    }

    async fn refunds_at_once_never_exceed_what_was_captured(db: TestDb) {
        let fixture = Fixture::start(&db).await;
        fixture.authorize_and_capture("p-1").await;

        let ids: Vec<_> = (0..16).map(|n| format!("r-{n}")).collect();
        let replies = join_all(ids.iter().map(|id| fixture.refund("p-1", id, 100).reply_retrying())).await;

        // Only five of the 16 refunds fit into the 500 cents.
        assert_eq!(replies.iter().filter(|reply| reply.status == 201).count(), 5, "{replies:?}");
        let rejected_count = replies.iter().filter(|reply| reply.outcome() == (422, "over-refund")).count();
        assert_eq!(rejected_count, 11);
        assert_eq!(fixture.ledger("p-1").await.refunded_minor, 500);
        fixture.stop().await;
    }

    async fn a_refund_that_was_made_at_the_gateway_is_copied_once(db: TestDb) {
        let fixture = Fixture::start(&db).await;
        fixture.authorize_and_capture("p-1").await;

        // The second rejection makes billing read both refunds from the ledger. It already knows the first.
        for (key, refundable) in [("support-1", 400), ("support-2", 300)] {
            refund_at_gateway(&fixture, "p-1", key, 100).await;

            // This amount fits billing's records, so only the gateway can reject it.
            let reply = fixture.refund("p-1", &format!("after-{key}"), refundable + 100).reply().await;
            assert_eq!(reply.problem(422, "over-refund").body["refundable"], refundable);
            assert_eq!(fixture.get("p-1").await.body["refunded_minor"], 500 - refundable);
        }
        assert_eq!(fixture.ledger("p-1").await.refunded_minor, 200);
        fixture.stop().await;
    }

    async fn a_refund_of_the_remainder_subtracts_an_unseen_refund_at_the_gateway(db: TestDb) {
        let fixture = Fixture::start(&db).await;
        fixture.authorize_and_capture("p-1").await;
        refund_at_gateway(&fixture, "p-1", "staff", 200).await;

        let request = fixture.request(reqwest::Method::POST, "/v1/payments/p-1/refunds");
        request.json(&json!({ "id": "rest" })).reply().await.is(201);
        assert_eq!(fixture.ledger("p-1").await.refunded_minor, 500);
        fixture.stop().await;
    }

    async fn a_refund_with_a_lost_response_is_not_copied_as_one_made_at_the_gateway(db: TestDb) {
        let fixture = Fixture::start(&db).await;
        fixture.authorize_and_capture("p-1").await;
        fixture.inject_gateway_fault("gateway.after-charge", "drop-reply").await;
        fixture.refund("p-1", "lost", 100).reply().await.is(503);
        fixture.clear_gateway_fault("gateway.after-charge").await;
        refund_at_gateway(&fixture, "p-1", "staff", 200).await;

        let rejected = fixture.refund("p-1", "too-much", 400).reply().await;
        assert_eq!(rejected.body["refundable"], 200, "each refund counts once: {}", rejected.text);
        fixture.stop().await;
    }

    async fn two_attempts_of_a_rejected_refund_free_its_amount_once(db: TestDb) {
        let fixture = Fixture::start(&db).await;
        fixture.authorize_and_capture("p-1").await;

        fixture.refund("p-1", "r-1", 200).reply_retrying().await;
        refund_at_gateway(&fixture, "p-1", "support", 250).await;

        // Both attempts find the refund pending before the gateway rejects it.
        let breakpoint =
            Breakpoint::at(std::slice::from_ref(&fixture.gateway_url), "gateway.before-charge").await;
        let attempts = [(); 2].map(|()| breakpoint.holds(fixture.refund("p-1", "r-2", 100)).reply_retrying());
        let release_both = async {
            breakpoint.reached_by(2).await;
            breakpoint.release().await;
        };
        let (replies, ()) = futures::join!(join_all(attempts), release_both);

        for reply in replies {
            reply.problem(422, "over-refund");
        }

        // Only the first refund and the direct one count.
        assert_eq!(fixture.get("p-1").await.body["refunded_minor"], 200 + 250);
        fixture.stop().await;
    }

    async fn an_invalid_refund_gets_a_specific_error(db: TestDb) {
        let fixture = Fixture::start(&db).await;
        fixture.authorize_and_capture("p-1").await;

        let too_much = fixture.refund("p-1", "r-1", 501).reply().await;
        assert_eq!(too_much.outcome(), (422, "over-refund"));
        assert_eq!(too_much.body["refundable"], 500);
        assert_eq!(fixture.refund("p-1", "r-1", i64::MAX).reply().await.outcome(), (422, "over-refund"));
        assert_eq!(fixture.refund("p-1", "r-1", 200).reply().await.status, 201, "the id is not used up");

        // The id is now bound to 200 cents, and 300 remain.
        assert_eq!(fixture.refund("p-1", "r-1", 100).reply().await.outcome(), (422, "refund-mismatch"));
        let too_much = fixture.refund("p-1", "r-2", 301).reply().await;
        assert_eq!(too_much.body["refundable"], 300);

        let dollars = json!({"id": "r-3", "amount": {"amount_minor": 1, "currency": "USD"}});
        let reply = fixture.refund("p-1", "r-3", 1).json(&dollars).reply().await;
        assert_eq!(reply.outcome(), (422, "currency-mismatch"));

        assert_eq!(fixture.refund("p-9", "r-1", 1).reply().await.outcome(), (404, "payment-not-found"));

        // Nothing is refundable before the capture.
        let authorized = fixture.authorize("p-2", "card_ok").strategy("atomic").reply().await;
        assert_eq!(authorized.status, 201);
        let too_early = fixture.refund("p-2", "r-1", 1).reply().await;
        assert_eq!(too_early.outcome(), (422, "over-refund"));
        assert_eq!(too_early.body["refundable"], 0);
        assert_eq!(fixture.ledger("p-1").await.refunded_minor, 200);
        fixture.stop().await;
    }

    async fn refunding_the_remainder_waits_for_a_pending_refund_and_needs_its_own_id(db: TestDb) {
        let fixture = Fixture::start(&db).await;

        let refund_remainder = |refund_id: &str| {
            fixture.request(Method::POST, "/v1/payments/p-1/refunds").json(&json!({ "id": refund_id }))
        };
        fixture.authorize_and_capture("p-1").await;

        // The gateway fails, so the first refund stays pending.
        let pending = fixture.refund("p-1", "r-1", 200).header("fault", "gateway.before-charge=error=503");
        assert_eq!(pending.reply().await.outcome(), (503, "payment-unknown"));

        // The remainder is unknown while the first refund is pending.
        let too_early = refund_remainder("r-2").reply().await;
        assert_eq!(too_early.outcome(), (503, "payment-in-progress"), "{too_early:?}");
        fixture.refund("p-1", "r-1", 200).reply_retrying().await;

        assert_eq!(refund_remainder("r-1").reply().await.outcome(), (422, "refund-mismatch"));
        assert_eq!(refund_remainder("r-2").reply_retrying().await.body["amount"], eur(300));
        fixture.stop().await;
    }

    async fn a_refund_without_an_amount_returns_the_remainder_even_if_zero(db: TestDb) {
        let fixture = Fixture::start(&db).await;

        let refund_remainder = |id: &str, refund_id: &str| {
            let path = format!("/v1/payments/{id}/refunds");
            fixture.request(Method::POST, &path).json(&json!({ "id": refund_id }))
        };
        fixture.authorize_and_capture("p-1").await;
        assert_eq!(fixture.refund("p-1", "r-1", 200).reply().await.status, 201);

        let replies = join_all((0..10).map(|_| refund_remainder("p-1", "r-2").reply_retrying())).await;
        assert!(replies.iter().all(|reply| reply.body["amount"] == eur(300)), "{replies:?}");

        let empty_refund = refund_remainder("p-1", "r-3").reply().await;
        assert_eq!(empty_refund.status, 200);
        assert_eq!(empty_refund.body["amount"], eur(0));
        assert_eq!(fixture.ledger("p-1").await.refunded_minor, 500);

        // A payment of zero can also be refunded, but only after its capture.
        let free_payment = fixture
            .authorize("free", "card_ok")
            .json(&json!({"buyer": "alice", "amount": eur(0), "card": "card_ok"}));
        assert_eq!(free_payment.strategy("atomic").reply().await.status, 201);
        let reply = refund_remainder("free", "r-1").reply().await;
        assert_eq!(reply.outcome(), (422, "over-refund"), "not captured yet");
        assert_eq!(fixture.capture("free").strategy("atomic").reply().await.status, 200);
        assert_eq!(refund_remainder("free", "r-1").reply().await.status, 200);
        fixture.stop().await;
    }
}
