//! An unknown outcome is resolved by a client's retry, or by the reconciler.

use std::time::Duration;

use reqwest::RequestBuilder;
use testkit::{Breakpoint, DEADLINE, TestDb, break_commits, mend_commits};

use crate::support::{CHARGED_ONCE, Fixture, RequestExt, is_busy};

fn atomic(call: RequestBuilder) -> RequestBuilder {
    call.header("lock-strategy", "atomic")
}

testkit::for_each_engine! {
    on_postgres: #[thorough::only];

    async fn an_unknown_outcome_is_never_a_decline_and_can_be_retried(db: TestDb) {
        let fixture = Fixture::start(&db).await;
        for strategy in ["process", "optimistic", "atomic"] {
            let id = format!("p-{strategy}");
            let call = |call: RequestBuilder| call.header("lock-strategy", strategy).reply();
            fixture.gateway_fault("gateway.after-charge", Some("drop-reply")).await;
            let unknown = call(fixture.put(&id, "card_ok")).await;
            assert_eq!(unknown.outcome(), (503, "payment-unknown"), "{strategy}");
            assert!(unknown.headers.contains_key("retry-after"));
            assert_eq!(fixture.get(&id).await.state(), "authorizing");
            assert_eq!(call(fixture.capture(&id)).await.outcome(), (409, "payment-not-authorized"));
            fixture.gateway_fault("gateway.after-charge", None).await;
            assert_eq!(call(fixture.put(&id, "card_ok")).await.status, 201);

            fixture.gateway_fault("gateway.after-charge", Some("drop-reply")).await;
            assert_eq!(call(fixture.capture(&id)).await.outcome(), (503, "payment-unknown"));
            assert_eq!(fixture.get(&id).await.state(), "authorized", "the capture is not known yet");
            fixture.gateway_fault("gateway.after-charge", None).await;
            assert_eq!(call(fixture.capture(&id)).await.state(), "captured");
            assert_eq!(fixture.ledger(&id).await, CHARGED_ONCE, "{strategy}");
        }
        fixture.stop().await;
    }

    async fn an_error_after_the_charge_charges_once(db: TestDb) {
        let fixture = Fixture::start(&db).await;
        let process = |call: RequestBuilder| call.header("lock-strategy", "process");
        let crash = |call: RequestBuilder, point: &str| {
            process(call).header("fault", format!("billing.{point}=error=500")).reply()
        };
        assert_eq!(crash(fixture.put("p-1", "card_ok"), "after-authorize").await.status, 500);
        assert_eq!(process(fixture.put("p-1", "card_ok")).reply().await.status, 200);
        assert_eq!(crash(fixture.capture("p-1"), "after-capture").await.status, 500);
        assert_eq!(process(fixture.capture("p-1")).reply().await.state(), "captured");
        assert_eq!(fixture.ledger("p-1").await, CHARGED_ONCE);
        fixture.stop().await;
    }

    async fn the_reconciler_resolves_calls_that_no_client_retries(db: TestDb) {
        let fixture = Fixture::start_with(&db, |config| {
            config.settle_after = Duration::from_millis(50);
            config.settle_every = Duration::from_millis(20);
        })
        .await;
        assert_eq!(atomic(fixture.put("p-cap", "card_ok")).reply().await.status, 201);
        assert_eq!(atomic(fixture.put("p-void", "card_ok")).reply().await.status, 201);
        fixture.captured("p-ref").await;

        fixture.gateway_fault("gateway.after-charge", Some("drop-reply")).await;
        assert_eq!(atomic(fixture.put("p-auth", "card_ok")).reply().await.status, 503);
        assert_eq!(atomic(fixture.put("p-dec", "card_declined")).reply().await.status, 503);
        assert_eq!(atomic(fixture.capture("p-cap")).reply().await.status, 503);
        assert_eq!(atomic(fixture.void("p-void")).reply().await.status, 503);
        assert_eq!(fixture.refund("p-ref", "r-1", 200).reply().await.status, 503);
        fixture.gateway_fault("gateway.after-charge", None).await;

        for (id, status) in [("p-auth", "authorized"), ("p-dec", "declined"), ("p-cap", "captured")] {
            let settled = async || (fixture.get(id).await.state() == status).then_some(());
            testkit::eventually(DEADLINE, &format!("{id} to be {status}"), settled).await;
        }
        let voided = async || {
            let url = format!("{}/v1/ledger/p-void", fixture.gateway_url);
            let lines = fixture.http.get(url).reply().await;
            (lines.body.as_array()?.last()?["kind"] == "void").then_some(())
        };
        testkit::eventually(DEADLINE, "the void at the gateway", voided).await;
        let refunded = async || (fixture.ledger("p-ref").await.refunded_minor == 200).then_some(());
        testkit::eventually(DEADLINE, "the refund at the gateway", refunded).await;
        assert_eq!(fixture.ledger("p-cap").await, CHARGED_ONCE);
        assert_eq!(fixture.ledger("p-auth").await.authorizations, 1);
        fixture.stop().await;
    }

    async fn failing_refunds_do_not_starve_other_refunds(db: TestDb) {
        let fixture = Fixture::start_with(&db, |config| {
            config.settle_after = Duration::from_millis(50);
            config.settle_every = Duration::from_millis(20);
        })
        .await;
        for id in ["p-stuck", "p-ref", "p-later"] {
            fixture.captured(id).await;
        }
        fixture.gateway_fault("gateway.before-charge", Some("error=503")).await;
        for (payment, refund) in
            [("p-stuck", "r-1"), ("p-stuck", "r-2"), ("p-ref", "r-1"), ("p-later", "r-1")]
        {
            assert_eq!(fixture.refund(payment, refund, 200).reply().await.status, 503);
        }
        // From now on, the gateway fails only for the oldest payment.
        fixture.fail_gateway_for("p-stuck").await;
        for id in ["p-ref", "p-later"] {
            let refunded = async || (fixture.ledger(id).await.refunded_minor == 200).then_some(());
            testkit::eventually(DEADLINE, &format!("the refund of {id} behind one that is stuck"), refunded)
                .await;
        }
        assert_eq!(fixture.ledger("p-stuck").await.refunded_minor, 0);

        fixture.gateway_fault("gateway.before-charge", None).await;
        let refunded = async || (fixture.ledger("p-stuck").await.refunded_minor == 400).then_some(());
        testkit::eventually(DEADLINE, "those that were stuck", refunded).await;
        fixture.stop().await;
    }

    async fn a_failing_payment_does_not_starve_refunds(db: TestDb) {
        let fixture = Fixture::start_with(&db, |config| {
            // Make the payment due again right after each failure. Run only one reconciler, because a second
            // would find the payment leased and move on to the refunds.
            config.settle_after = Duration::ZERO;
            let one = config.service.instance == "billing-1";
            config.settle_every = if one { Duration::from_millis(20) } else { Duration::from_secs(600) };
        })
        .await;
        fixture.captured("p-ref").await;
        fixture.gateway_fault("gateway.before-charge", Some("error=503")).await;
        assert_eq!(atomic(fixture.put("p-stuck", "card_ok")).reply().await.status, 503);
        assert_eq!(fixture.refund("p-ref", "r-1", 200).reply().await.status, 503);
        fixture.fail_gateway_for("p-stuck").await;
        let refunded = async || (fixture.ledger("p-ref").await.refunded_minor == 200).then_some(());
        testkit::eventually(DEADLINE, "the refund of another payment", refunded).await;
        assert_eq!(fixture.get("p-stuck").await.state(), "authorizing");
        fixture.stop().await;
    }

    async fn a_void_first_resolves_a_capture_with_an_unknown_outcome(db: TestDb) {
        let fixture = Fixture::start(&db).await;
        assert_eq!(atomic(fixture.put("p-1", "card_ok")).reply().await.status, 201);
        fixture.gateway_fault("gateway.after-charge", Some("drop-reply")).await;
        assert_eq!(atomic(fixture.capture("p-1")).reply().await.outcome(), (503, "payment-unknown"));
        fixture.gateway_fault("gateway.after-charge", None).await;
        assert_eq!(atomic(fixture.void("p-1")).reply().await.outcome(), (409, "payment-captured"));
        assert_eq!(fixture.get("p-1").await.state(), "captured");
        assert_eq!(fixture.ledger("p-1").await, CHARGED_ONCE);
        fixture.stop().await;
    }

    async fn a_void_that_finds_an_unrecorded_capture_leaves_it_to_the_reconciler(db: TestDb) {
        let fixture = Fixture::start_with(&db, |config| {
            // Longer than the void takes, so that the reconciler does not race with it.
            config.settle_after = Duration::from_secs(3);
            config.settle_every = Duration::from_millis(20);
        })
        .await;
        assert_eq!(fixture.put("p-1", "card_ok").reply().await.status, 201);
        // Simulate the result of a race: the gateway has a capture that billing has not recorded.
        let lines = fixture.http.get(format!("{}/v1/ledger/p-1", fixture.gateway_url)).reply().await.body;
        let capture = serde_json::json!({
            "key": "p-1:capture", "reference": "p-1", "authorization_id": lines[0]["id"],
            "amount": lines[0]["amount"]
        });
        let captured =
            fixture.http.post(format!("{}/v1/captures", fixture.gateway_url)).json(&capture).reply().await;
        assert_eq!(captured.status, 201);
        assert_eq!(fixture.void("p-1").reply().await.outcome(), (409, "payment-captured"));
        let captured = async || (fixture.get("p-1").await.state() == "captured").then_some(());
        testkit::eventually(DEADLINE, "the capture to be recorded", captured).await;
        assert_eq!(fixture.ledger("p-1").await, CHARGED_ONCE);
        fixture.stop().await;
    }

    async fn unfinished_payments_are_reconciled_after_a_restart(db: TestDb) {
        let fixture = Fixture::start(&db).await;
        fixture.captured("p-ref").await;
        fixture.gateway_fault("gateway.after-charge", Some("drop-reply")).await;
        // More payments than the reconciler reads in one scan.
        let payments = (0..66).map(|n| {
            let call = fixture.put(&format!("p-{n}"), "card_ok").header("lock-strategy", "raft");
            async move { call.reply().await.status }
        });
        assert!(futures::future::join_all(payments).await.iter().all(|status| *status == 503));
        fixture.gateway_fault("gateway.before-charge", Some("error=503")).await;
        assert_eq!(fixture.refund("p-ref", "r-1", 200).reply().await.status, 503);
        fixture.stop().await;

        let fixture = Fixture::start_with(&db, |config| {
            config.settle_after = Duration::from_millis(50);
            config.settle_every = Duration::from_millis(20);
        })
        .await;
        for id in ["p-0", "p-65"] {
            let authorized = async || (fixture.get(id).await.state() == "authorized").then_some(());
            testkit::eventually(DEADLINE, &format!("{id} to be authorized"), authorized).await;
        }
        let refunded = async || (fixture.ledger("p-ref").await.refunded_minor == 200).then_some(());
        testkit::eventually(DEADLINE, "a refund", refunded).await;
        fixture.stop().await;
    }

    async fn a_client_disconnect_does_not_stop_its_charge(db: TestDb) {
        let fixture = Fixture::start(&db).await;
        let stop = Breakpoint::at(&fixture.urls, "billing.after-authorize").await;
        let client = tokio::spawn(stop.holds(atomic(fixture.put("p-1", "card_ok"))).send());
        stop.reached_by(1).await;
        client.abort();
        assert!(client.await.is_err());
        // Give a faulty implementation time to drop the charge. A correct one passes without this sleep.
        tokio::time::sleep(Duration::from_millis(200)).await;
        stop.release().await;
        let authorized = async || (fixture.get("p-1").await.state() == "authorized").then_some(());
        testkit::eventually(DEADLINE, "the charge to be recorded", authorized).await;
        assert_eq!(fixture.ledger("p-1").await.authorizations, 1);
        fixture.stop().await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_unacknowledged_commit_is_an_unknown_outcome_that_a_retry_resolves() {
    let Some(db) = testkit::postgres().await else {
        return;
    };
    let fixture = Fixture::start(&db).await;
    let url = db.url_for("billing");
    fixture.captured("p-ref").await;

    break_commits(&url, "payment").await;
    for call in [atomic(fixture.put("p-1", "card_ok")), fixture.refund("p-ref", "r-1", 200)] {
        let unknown = call.reply().await;
        assert_eq!(unknown.outcome(), (503, "outcome-unknown"), "{unknown:?}");
        assert!(is_busy(&unknown));
    }
    mend_commits(&url, "payment").await;
    assert_eq!(atomic(fixture.put("p-1", "card_ok")).reply().await.status, 201);
    assert_eq!(fixture.refund("p-ref", "r-1", 200).reply().await.status, 201);

    break_commits(&url, "payment").await;
    assert_eq!(atomic(fixture.capture("p-1")).reply().await.outcome(), (503, "outcome-unknown"));
    mend_commits(&url, "payment").await;
    assert_eq!(atomic(fixture.capture("p-1")).reply().await.state(), "captured");
    assert_eq!(fixture.ledger("p-1").await, CHARGED_ONCE);
    fixture.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_gateway_that_reads_an_old_ledger_does_not_void_a_payment() {
    let db = testkit::sqlite();
    let fixture = Fixture::start(&db).await;
    let ledger = sqlx_sqlite::SqlitePool::connect(&db.url_for("gateway")).await.expect("the ledger");
    let edit = async |sql: &'static str| sqlx::raw_sql(sql).execute(&ledger).await.expect(sql);
    assert_eq!(atomic(fixture.put("p-1", "card_ok")).reply().await.status, 201);

    edit("update entry set reference = 'not-visible'").await;
    assert_eq!(atomic(fixture.capture("p-1")).reply().await.outcome(), (503, "payment-unknown"));
    edit("update entry set reference = 'p-1'").await;
    assert_eq!(atomic(fixture.capture("p-1")).reply_retrying().await.state(), "captured");
    assert_eq!(fixture.ledger("p-1").await, CHARGED_ONCE);
    fixture.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_refund_reports_a_capture_missing_from_the_ledger_and_succeeds_after_the_repair() {
    let db = testkit::sqlite();
    let fixture = Fixture::start(&db).await;
    let ledger = sqlx_sqlite::SqlitePool::connect(&db.url_for("gateway")).await.expect("the ledger");
    let edit = async |sql: &'static str| sqlx::raw_sql(sql).execute(&ledger).await.expect(sql);
    assert_eq!(atomic(fixture.put("p-1", "card_ok")).reply().await.status, 201);
    assert_eq!(atomic(fixture.capture("p-1")).reply_retrying().await.state(), "captured");
    let body = serde_json::json!({ "id": "r-1" });
    let refund_all = || fixture.call(reqwest::Method::POST, "/v1/payments/p-1/refunds").json(&body);

    edit("update entry set reference = 'lost'").await;
    let refused = refund_all().reply().await;
    assert!(refused.text.contains("the card gateway has refused: its ledger"), "{}", refused.text);
    edit("update entry set reference = 'p-1'").await;
    assert_eq!(refund_all().reply_retrying().await.status, 201);
    fixture.stop().await;
}
