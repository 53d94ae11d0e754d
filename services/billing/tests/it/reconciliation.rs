//! An unknown outcome is settled by a retry of the client, or by the settling worker.

use std::time::Duration;

use reqwest::RequestBuilder;
use testkit::{Breakpoint, DEADLINE, TestDb, break_commits, mend_commits};

use crate::support::{Ask, ONCE, World, is_busy};

fn atomic(call: RequestBuilder) -> RequestBuilder {
    call.header("lock-strategy", "atomic")
}

testkit::for_each_engine! {
    on_postgres: #[thorough::only];

    async fn an_unknown_outcome_is_never_a_decline_and_can_be_asked_again(db: TestDb) {
        let world = World::start(&db).await;
        for strategy in ["process", "optimistic", "atomic"] {
            let id = format!("p-{strategy}");
            let call = |call: RequestBuilder| call.header("lock-strategy", strategy).answer();
            world.gateway_fault("gateway.after-charge", Some("drop-reply")).await;
            let unknown = call(world.put(&id, "card_ok")).await;
            assert_eq!(unknown.outcome(), (503, "payment-unknown"), "{strategy}");
            assert!(unknown.headers.contains_key("retry-after"));
            assert_eq!(world.get(&id).await.state(), "authorizing");
            assert_eq!(call(world.capture(&id)).await.outcome(), (409, "payment-not-authorized"));
            world.gateway_fault("gateway.after-charge", None).await;
            assert_eq!(call(world.put(&id, "card_ok")).await.status, 201);

            world.gateway_fault("gateway.after-charge", Some("drop-reply")).await;
            assert_eq!(call(world.capture(&id)).await.outcome(), (503, "payment-unknown"));
            assert_eq!(world.get(&id).await.state(), "authorized", "the capture is not known yet");
            world.gateway_fault("gateway.after-charge", None).await;
            assert_eq!(call(world.capture(&id)).await.state(), "captured");
            assert_eq!(world.ledger(&id).await, ONCE, "{strategy}");
        }
        world.stop().await;
    }

    async fn an_error_after_the_charge_charges_once(db: TestDb) {
        let world = World::start(&db).await;
        let process = |call: RequestBuilder| call.header("lock-strategy", "process");
        let crash = |call: RequestBuilder, point: &str| {
            process(call).header("fault", format!("billing.{point}=error=500")).answer()
        };
        assert_eq!(crash(world.put("p-1", "card_ok"), "after-authorize").await.status, 500);
        assert_eq!(process(world.put("p-1", "card_ok")).answer().await.status, 200);
        assert_eq!(crash(world.capture("p-1"), "after-capture").await.status, 500);
        assert_eq!(process(world.capture("p-1")).answer().await.state(), "captured");
        assert_eq!(world.ledger("p-1").await, ONCE);
        world.stop().await;
    }

    async fn the_worker_settles_what_callers_left_behind(db: TestDb) {
        let world = World::start_with(&db, |config| {
            config.settle_after = Duration::from_millis(50);
            config.settle_every = Duration::from_millis(20);
        })
        .await;
        assert_eq!(atomic(world.put("p-cap", "card_ok")).answer().await.status, 201);
        assert_eq!(atomic(world.put("p-void", "card_ok")).answer().await.status, 201);
        world.captured("p-ref").await;

        world.gateway_fault("gateway.after-charge", Some("drop-reply")).await;
        assert_eq!(atomic(world.put("p-auth", "card_ok")).answer().await.status, 503);
        assert_eq!(atomic(world.put("p-dec", "card_declined")).answer().await.status, 503);
        assert_eq!(atomic(world.capture("p-cap")).answer().await.status, 503);
        assert_eq!(atomic(world.void("p-void")).answer().await.status, 503);
        assert_eq!(world.refund("p-ref", "r-1", 200).answer().await.status, 503);
        world.gateway_fault("gateway.after-charge", None).await;

        for (id, status) in [("p-auth", "authorized"), ("p-dec", "declined"), ("p-cap", "captured")] {
            let settled = async || (world.get(id).await.state() == status).then_some(());
            testkit::eventually(DEADLINE, &format!("{id} to be {status}"), settled).await;
        }
        let voided = async || {
            let url = format!("{}/v1/ledger/p-void", world.gateway_url);
            let lines = world.http.get(url).answer().await;
            (lines.body.as_array()?.last()?["kind"] == "void").then_some(())
        };
        testkit::eventually(DEADLINE, "the void at the gateway", voided).await;
        let refunded = async || (world.ledger("p-ref").await.refunded_minor == 200).then_some(());
        testkit::eventually(DEADLINE, "the refund at the gateway", refunded).await;
        assert_eq!(world.ledger("p-cap").await, ONCE);
        assert_eq!(world.ledger("p-auth").await.authorizations, 1);
        world.stop().await;
    }

    async fn refunds_that_never_go_through_keep_no_other_waiting(db: TestDb) {
        let world = World::start_with(&db, |config| {
            config.settle_after = Duration::from_millis(50);
            config.settle_every = Duration::from_millis(20);
        })
        .await;
        for id in ["p-stuck", "p-ref", "p-later"] {
            world.captured(id).await;
        }
        world.gateway_fault("gateway.before-charge", Some("error=503")).await;
        for (payment, refund) in
            [("p-stuck", "r-1"), ("p-stuck", "r-2"), ("p-ref", "r-1"), ("p-later", "r-1")]
        {
            assert_eq!(world.refund(payment, refund, 200).answer().await.status, 503);
        }
        // From here on it answers for all but the oldest.
        world.gateway_refuses("p-stuck").await;
        for id in ["p-ref", "p-later"] {
            let refunded = async || (world.ledger(id).await.refunded_minor == 200).then_some(());
            testkit::eventually(DEADLINE, &format!("the refund of {id} behind one that is stuck"), refunded)
                .await;
        }
        assert_eq!(world.ledger("p-stuck").await.refunded_minor, 0);

        world.gateway_fault("gateway.before-charge", None).await;
        let refunded = async || (world.ledger("p-stuck").await.refunded_minor == 400).then_some(());
        testkit::eventually(DEADLINE, "those that were stuck", refunded).await;
        world.stop().await;
    }

    async fn refunds_go_through_beside_a_payment_that_does_not(db: TestDb) {
        let world = World::start_with(&db, |config| {
            // The payment is due again as soon as the gateway has not answered, and there is one worker only:
            // a second one would find the payment claimed, and continue.
            config.settle_after = Duration::ZERO;
            let one = config.service.instance == "billing-1";
            config.settle_every = if one { Duration::from_millis(20) } else { Duration::from_secs(600) };
        })
        .await;
        world.captured("p-ref").await;
        world.gateway_fault("gateway.before-charge", Some("error=503")).await;
        assert_eq!(atomic(world.put("p-stuck", "card_ok")).answer().await.status, 503);
        assert_eq!(world.refund("p-ref", "r-1", 200).answer().await.status, 503);
        world.gateway_refuses("p-stuck").await;
        let refunded = async || (world.ledger("p-ref").await.refunded_minor == 200).then_some(());
        testkit::eventually(DEADLINE, "the refund of another payment", refunded).await;
        assert_eq!(world.get("p-stuck").await.state(), "authorizing");
        world.stop().await;
    }

    async fn a_void_of_a_doubtful_capture_finds_out_first(db: TestDb) {
        let world = World::start(&db).await;
        assert_eq!(atomic(world.put("p-1", "card_ok")).answer().await.status, 201);
        world.gateway_fault("gateway.after-charge", Some("drop-reply")).await;
        assert_eq!(atomic(world.capture("p-1")).answer().await.outcome(), (503, "payment-unknown"));
        world.gateway_fault("gateway.after-charge", None).await;
        assert_eq!(atomic(world.void("p-1")).answer().await.outcome(), (409, "payment-captured"));
        assert_eq!(world.get("p-1").await.state(), "captured");
        assert_eq!(world.ledger("p-1").await, ONCE);
        world.stop().await;
    }

    async fn a_void_that_finds_the_money_taken_leaves_a_capture_to_be_settled(db: TestDb) {
        let world = World::start_with(&db, |config| {
            // Longer than the void takes: the worker is not to be one more racer.
            config.settle_after = Duration::from_secs(3);
            config.settle_every = Duration::from_millis(20);
        })
        .await;
        assert_eq!(world.put("p-1", "card_ok").answer().await.status, 201);
        // What a race can leave: the gateway has the capture, and this row does not know it.
        let lines = world.http.get(format!("{}/v1/ledger/p-1", world.gateway_url)).answer().await.body;
        let capture = serde_json::json!({
            "key": "p-1:capture", "reference": "p-1", "authorization_id": lines[0]["id"],
            "amount": lines[0]["amount"]
        });
        let captured =
            world.http.post(format!("{}/v1/captures", world.gateway_url)).json(&capture).answer().await;
        assert_eq!(captured.status, 201);
        assert_eq!(world.void("p-1").answer().await.outcome(), (409, "payment-captured"));
        let captured = async || (world.get("p-1").await.state() == "captured").then_some(());
        testkit::eventually(DEADLINE, "the capture to be recorded", captured).await;
        assert_eq!(world.ledger("p-1").await, ONCE);
        world.stop().await;
    }

    async fn payments_that_a_stopped_instance_left_behind_are_settled_at_the_next_start(db: TestDb) {
        let world = World::start(&db).await;
        world.captured("p-ref").await;
        world.gateway_fault("gateway.after-charge", Some("drop-reply")).await;
        // More than the worker reads in one round.
        let payments = (0..66).map(|n| {
            let call = world.put(&format!("p-{n}"), "card_ok").header("lock-strategy", "raft");
            async move { call.answer().await.status }
        });
        assert!(futures::future::join_all(payments).await.iter().all(|status| *status == 503));
        world.gateway_fault("gateway.before-charge", Some("error=503")).await;
        assert_eq!(world.refund("p-ref", "r-1", 200).answer().await.status, 503);
        world.stop().await;

        let world = World::start_with(&db, |config| {
            config.settle_after = Duration::from_millis(50);
            config.settle_every = Duration::from_millis(20);
        })
        .await;
        for id in ["p-0", "p-65"] {
            let authorized = async || (world.get(id).await.state() == "authorized").then_some(());
            testkit::eventually(DEADLINE, &format!("{id} to be authorized"), authorized).await;
        }
        let refunded = async || (world.ledger("p-ref").await.refunded_minor == 200).then_some(());
        testkit::eventually(DEADLINE, "a refund", refunded).await;
        world.stop().await;
    }

    async fn a_caller_that_hangs_up_does_not_stop_its_charge(db: TestDb) {
        let world = World::start(&db).await;
        let stop = Breakpoint::at(&world.urls, "billing.after-authorize").await;
        let hasty = tokio::spawn(stop.holds(atomic(world.put("p-1", "card_ok"))).send());
        stop.reached_by(1).await;
        hasty.abort();
        assert!(hasty.await.is_err());
        // The pause only gives a wrong instance time to drop the charge.
        tokio::time::sleep(Duration::from_millis(200)).await;
        stop.release().await;
        let authorized = async || (world.get("p-1").await.state() == "authorized").then_some(());
        testkit::eventually(DEADLINE, "the charge to be recorded", authorized).await;
        assert_eq!(world.ledger("p-1").await.authorizations, 1);
        world.stop().await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_commit_without_an_answer_is_an_unknown_outcome_and_the_same_request_again_tells() {
    let Some(db) = testkit::postgres().await else {
        return;
    };
    let world = World::start(&db).await;
    let url = db.url_for("billing");
    world.captured("p-ref").await;

    break_commits(&url, "payment").await;
    for call in [atomic(world.put("p-1", "card_ok")), world.refund("p-ref", "r-1", 200)] {
        let unknown = call.answer().await;
        assert_eq!(unknown.outcome(), (503, "outcome-unknown"), "{unknown:?}");
        assert!(is_busy(&unknown));
    }
    mend_commits(&url, "payment").await;
    assert_eq!(atomic(world.put("p-1", "card_ok")).answer().await.status, 201);
    assert_eq!(world.refund("p-ref", "r-1", 200).answer().await.status, 201);

    break_commits(&url, "payment").await;
    assert_eq!(atomic(world.capture("p-1")).answer().await.outcome(), (503, "outcome-unknown"));
    mend_commits(&url, "payment").await;
    assert_eq!(atomic(world.capture("p-1")).answer().await.state(), "captured");
    assert_eq!(world.ledger("p-1").await, ONCE);
    world.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_gateway_that_reads_an_old_ledger_does_not_void_a_payment() {
    let db = testkit::sqlite();
    let world = World::start(&db).await;
    let ledger = sqlx_sqlite::SqlitePool::connect(&db.url_for("gateway")).await.expect("the ledger");
    let edit = async |sql: &'static str| sqlx::raw_sql(sql).execute(&ledger).await.expect(sql);
    assert_eq!(atomic(world.put("p-1", "card_ok")).answer().await.status, 201);

    edit("update entry set reference = 'not-visible'").await;
    assert_eq!(atomic(world.capture("p-1")).answer().await.outcome(), (503, "payment-unknown"));
    edit("update entry set reference = 'p-1'").await;
    assert_eq!(atomic(world.capture("p-1")).answer_retrying().await.state(), "captured");
    assert_eq!(world.ledger("p-1").await, ONCE);
    world.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_refund_names_the_gateway_that_has_lost_its_capture_and_succeeds_after_the_repair() {
    let db = testkit::sqlite();
    let world = World::start(&db).await;
    let ledger = sqlx_sqlite::SqlitePool::connect(&db.url_for("gateway")).await.expect("the ledger");
    let edit = async |sql: &'static str| sqlx::raw_sql(sql).execute(&ledger).await.expect(sql);
    assert_eq!(atomic(world.put("p-1", "card_ok")).answer().await.status, 201);
    assert_eq!(atomic(world.capture("p-1")).answer_retrying().await.state(), "captured");
    let body = serde_json::json!({ "id": "r-1" });
    let refund_all = || world.call(reqwest::Method::POST, "/v1/payments/p-1/refunds").json(&body);

    edit("update entry set reference = 'lost'").await;
    let refused = refund_all().answer().await;
    assert!(refused.text.contains("the card gateway has refused: its ledger"), "{}", refused.text);
    edit("update entry set reference = 'p-1'").await;
    assert_eq!(refund_all().answer_retrying().await.status, 201);
    world.stop().await;
}
