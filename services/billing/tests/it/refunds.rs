//! Giving money back: never more than was taken, and each refund once.

use futures::future::join_all;
use reqwest::Method;
use serde_json::json;
use testkit::{Breakpoint, TestDb};

use crate::support::{Ask, World, eur};

testkit::for_each_engine! {
    async fn a_refund_is_done_once_however_often_it_is_asked_for(db: TestDb) {
        let world = World::start(&db).await;
        world.captured("p-1").await;
        let answers = join_all((0..10).map(|_| world.refund("p-1", "r-1", 200).answer_retrying())).await;
        for answer in &answers {
            assert!(answer.is_success(), "{answer:?}");
            assert_eq!(answer.body, answers[0].body, "all get the same answer");
        }
        assert_eq!(answers[0].body["refundable_minor"], 300);
        world.refund("p-1", "r-2", 100).answer().await;
        let again = world.refund("p-1", "r-1", 200).answer().await;
        assert_eq!((again.status, &again.body), (200, &answers[0].body), "also later");
        assert_eq!(world.ledger("p-1").await.refunded_minor, 300);
        assert_eq!(world.get("p-1").await.body["refunded_minor"], 300);
        world.stop().await;
    }

    async fn refunds_at_once_never_exceed_what_was_captured(db: TestDb) {
        let world = World::start(&db).await;
        world.captured("p-1").await;
        let ids: Vec<_> = (0..16).map(|n| format!("r-{n}")).collect();
        let answers = join_all(ids.iter().map(|id| world.refund("p-1", id, 100).answer_retrying())).await;
        assert_eq!(answers.iter().filter(|answer| answer.status == 201).count(), 5, "{answers:?}");
        let refused = answers.iter().filter(|answer| answer.outcome() == (422, "over-refund")).count();
        assert_eq!(refused, 11);
        assert_eq!(world.ledger("p-1").await.refunded_minor, 500);
        world.stop().await;
    }

    async fn a_refund_that_was_made_at_the_gateway_is_copied_once(db: TestDb) {
        let world = World::start(&db).await;
        world.captured("p-1").await;
        // The second refusal makes billing read both refunds from the ledger, and it already knows the first.
        for (key, left) in [("support-1", 400), ("support-2", 300)] {
            let by_hand = json!({"key": key, "reference": "p-1", "amount": eur(100)});
            let url = format!("{}/v1/refunds", world.gateway_url);
            world.http.post(url).json(&by_hand).answer().await.is(201);

            // This amount fits billing's records, so only the gateway can refuse it.
            let refused = world.refund("p-1", &format!("after-{key}"), left + 100).answer().await;
            assert_eq!(refused.problem(422, "over-refund").body["refundable"], left);
            assert_eq!(world.get("p-1").await.body["refunded_minor"], 500 - left);
        }
        assert_eq!(world.ledger("p-1").await.refunded_minor, 200);
        world.stop().await;
    }

    async fn two_tries_of_a_refused_refund_free_its_amount_once(db: TestDb) {
        let world = World::start(&db).await;
        world.captured("p-1").await;
        world.refund("p-1", "r-1", 200).answer_retrying().await;
        let by_hand = json!({"key": "support", "reference": "p-1", "amount": eur(250)});
        world.http.post(format!("{}/v1/refunds", world.gateway_url)).json(&by_hand).answer().await.is(201);

        // Both tries find the refund pending, before the gateway refuses it.
        let stop = Breakpoint::at(std::slice::from_ref(&world.gateway_url), "gateway.before-charge").await;
        let tries = [(); 2].map(|()| stop.holds(world.refund("p-1", "r-2", 100)).answer_retrying());
        let refuse_both = async {
            stop.reached_by(2).await;
            stop.release().await;
        };
        let (answers, ()) = futures::join!(join_all(tries), refuse_both);
        for answer in answers {
            answer.problem(422, "over-refund");
        }
        assert_eq!(world.get("p-1").await.body["refunded_minor"], 450);
        world.stop().await;
    }

    async fn a_refund_that_cannot_be_says_why(db: TestDb) {
        let world = World::start(&db).await;
        world.captured("p-1").await;
        let over = world.refund("p-1", "r-1", 501).answer().await;
        assert_eq!(over.outcome(), (422, "over-refund"));
        assert_eq!(over.body["refundable"], 500);
        assert_eq!(world.refund("p-1", "r-1", i64::MAX).answer().await.outcome(), (422, "over-refund"));
        assert_eq!(world.refund("p-1", "r-1", 200).answer().await.status, 201, "the id is not used up");
        assert_eq!(world.refund("p-1", "r-1", 100).answer().await.outcome(), (422, "refund-mismatch"));
        let over = world.refund("p-1", "r-2", 301).answer().await;
        assert_eq!(over.body["refundable"], 300);
        let dollars = json!({"id": "r-3", "amount": {"amount_minor": 1, "currency": "USD"}});
        let answer = world.refund("p-1", "r-3", 1).json(&dollars).answer().await;
        assert_eq!(answer.outcome(), (422, "currency-mismatch"));
        assert_eq!(world.refund("p-9", "r-1", 1).answer().await.outcome(), (404, "payment-not-found"));

        let authorized = world.put("p-2", "card_ok").header("lock-strategy", "atomic").answer().await;
        assert_eq!(authorized.status, 201);
        let early = world.refund("p-2", "r-1", 1).answer().await;
        assert_eq!((early.outcome(), &early.body["refundable"]), ((422, "over-refund"), &json!(0)));
        assert_eq!(world.ledger("p-1").await.refunded_minor, 200);
        world.stop().await;
    }

    async fn all_that_is_left_waits_for_a_pending_refund_and_is_not_an_earlier_part(db: TestDb) {
        let world = World::start(&db).await;
        let rest = |refund_id: &str| {
            world.call(Method::POST, "/v1/payments/p-1/refunds").json(&json!({ "id": refund_id }))
        };
        world.captured("p-1").await;
        let unanswered = world.refund("p-1", "r-1", 200).header("fault", "gateway.before-charge=error=503");
        assert_eq!(unanswered.answer().await.outcome(), (503, "payment-unknown"));
        // The worker may have ended the first refund by now, and only then is the rest known.
        let early = rest("r-2").answer().await;
        let refunded = world.ledger("p-1").await.refunded_minor;
        assert!(early.outcome() == (503, "payment-in-progress") || refunded == 500, "{early:?}");
        world.refund("p-1", "r-1", 200).answer_retrying().await;
        assert_eq!(rest("r-1").answer().await.outcome(), (422, "refund-mismatch"));
        assert_eq!(rest("r-2").answer_retrying().await.body["amount"], eur(300));
        world.stop().await;
    }

    async fn without_an_amount_all_that_is_left_is_given_back_and_nothing_for_nothing(db: TestDb) {
        let world = World::start(&db).await;
        let rest = |id: &str, refund_id: &str| {
            world.call(Method::POST, &format!("/v1/payments/{id}/refunds")).json(&json!({ "id": refund_id }))
        };
        world.captured("p-1").await;
        assert_eq!(world.refund("p-1", "r-1", 200).answer().await.status, 201);
        let answers = join_all((0..10).map(|_| rest("p-1", "r-2").answer_retrying())).await;
        assert!(answers.iter().all(|answer| answer.body["amount"] == eur(300)), "{answers:?}");
        let nothing = rest("p-1", "r-3").answer().await;
        assert_eq!((nothing.status, &nothing.body["amount"]), (200, &eur(0)));
        assert_eq!(world.ledger("p-1").await.refunded_minor, 500);

        let free = world
            .put("free", "card_ok")
            .json(&json!({"buyer": "alice", "amount": eur(0), "card": "card_ok"}));
        assert_eq!(free.header("lock-strategy", "atomic").answer().await.status, 201);
        assert_eq!(rest("free", "r-1").answer().await.outcome(), (422, "over-refund"), "not captured yet");
        assert_eq!(world.capture("free").header("lock-strategy", "atomic").answer().await.status, 200);
        assert_eq!(rest("free", "r-1").answer().await.status, 200);
        world.stop().await;
    }
}
