//! An unknown outcome is resolved by a client's retry, or by the reconciler.
//!
//! An outcome is unknown if billing gets no definite response from the payment gateway. The reconciler is the
//! background worker that repeats such calls. The `settle_*` settings configure it.

use std::time::Duration;

use reqwest::RequestBuilder;
use testkit::{Breakpoint, DEADLINE, TestDb, break_commits, mend_commits};

use crate::support::{CHARGED_ONCE, Fixture, RequestExt, is_retryable_503};

/// Makes the reconciler take over an unfinished call almost at once.
pub(crate) fn reconcile_quickly(config: &mut billing::Config) {
    config.settle_after = Duration::from_millis(50);
    config.settle_every = Duration::from_millis(20);
}

/// Waits until billing reports this status for the payment.
async fn wait_for_status(fixture: &Fixture, id: &str, status: &str) {
    let has_status = async || (fixture.get(id).await.state() == status).then_some(());
    testkit::eventually(DEADLINE, &format!("{id} to be {status}"), has_status).await;
}

/// Waits until the payment's refunds in the gateway's ledger add up to `total_minor`.
async fn wait_for_refunded_total(fixture: &Fixture, id: &str, total_minor: i64) {
    let has_total = async || (fixture.ledger(id).await.refunded_minor == total_minor).then_some(());
    testkit::eventually(DEADLINE, &format!("{total_minor} of {id} to be refunded"), has_total).await;
}

testkit::for_each_engine! {
    on_postgres: #[ignore = "slow"];

    async fn an_unknown_outcome_is_never_a_decline_and_can_be_retried(db: TestDb) {
        let fixture = Fixture::start(&db).await;

        for strategy in ["process", "optimistic", "atomic"] {
            let id = format!("p-{strategy}");
            let send = |request: RequestBuilder| request.strategy(strategy).reply();

            // The responses to the authorization are lost.
            fixture.inject_gateway_fault("gateway.after-charge", "drop-reply").await;
            let unknown = send(fixture.authorize(&id, "card_ok")).await;
            assert_eq!(unknown.outcome(), (503, "payment-unknown"), "{strategy}");
            assert!(unknown.headers.contains_key("retry-after"));
            assert_eq!(fixture.get(&id).await.state(), "authorizing");
            assert_eq!(send(fixture.capture(&id)).await.outcome(), (409, "payment-not-authorized"));
            fixture.clear_gateway_fault("gateway.after-charge").await;
            assert_eq!(send(fixture.authorize(&id, "card_ok")).await.status, 201);

            // The responses to the capture are lost.
            fixture.inject_gateway_fault("gateway.after-charge", "drop-reply").await;
            assert_eq!(send(fixture.capture(&id)).await.outcome(), (503, "payment-unknown"));
            assert_eq!(fixture.get(&id).await.state(), "authorized", "the capture is not known yet");
            fixture.clear_gateway_fault("gateway.after-charge").await;
            assert_eq!(send(fixture.capture(&id)).await.state(), "captured");
            assert_eq!(fixture.ledger(&id).await, CHARGED_ONCE, "{strategy}");
        }
        fixture.stop().await;
    }

    async fn an_error_after_the_charge_charges_once(db: TestDb) {
        let fixture = Fixture::start(&db).await;

        let send_failing_at = |request: RequestBuilder, point: &str| {
            request.strategy("process").header("fault", format!("billing.{point}=error=500")).reply()
        };

        assert_eq!(send_failing_at(fixture.authorize("p-1", "card_ok"), "after-authorize").await.status, 500);
        assert_eq!(fixture.authorize("p-1", "card_ok").strategy("process").reply().await.status, 200);

        assert_eq!(send_failing_at(fixture.capture("p-1"), "after-capture").await.status, 500);
        assert_eq!(fixture.capture("p-1").strategy("process").reply().await.state(), "captured");
        assert_eq!(fixture.ledger("p-1").await, CHARGED_ONCE);
        fixture.stop().await;
    }

    async fn failing_refunds_do_not_starve_other_refunds(db: TestDb) {
        let fixture = Fixture::start_with(&db, reconcile_quickly).await;
        for id in ["p-stuck", "p-ref", "p-later"] {
            fixture.authorize_and_capture(id).await;
        }

        // Leave four refunds pending.
        fixture.inject_gateway_fault("gateway.before-charge", "error=503").await;
        for (payment, refund) in
            [("p-stuck", "r-1"), ("p-stuck", "r-2"), ("p-ref", "r-1"), ("p-later", "r-1")]
        {
            assert_eq!(fixture.refund(payment, refund, 200).reply().await.status, 503);
        }

        // From now on, the gateway fails only for the oldest payment.
        fixture.fail_gateway_for("p-stuck").await;
        for id in ["p-ref", "p-later"] {
            wait_for_refunded_total(&fixture, id, 200).await;
        }
        assert_eq!(fixture.ledger("p-stuck").await.refunded_minor, 0);

        // Once the gateway recovers, both stuck refunds of 200 succeed.
        fixture.clear_gateway_fault("gateway.before-charge").await;
        wait_for_refunded_total(&fixture, "p-stuck", 400).await;
        fixture.stop().await;
    }

    async fn a_failing_payment_does_not_starve_refunds(db: TestDb) {
        let fixture = Fixture::start_with(&db, |config| {
            // Make the payment due again right after each failure. Run only one reconciler, because a second
            // would find the payment leased and move on to the refunds.
            config.settle_after = Duration::ZERO;
            let is_first = config.service.instance == "billing-1";
            config.settle_every = if is_first { Duration::from_millis(20) } else { Duration::from_secs(600) };
        })
        .await;
        fixture.authorize_and_capture("p-ref").await;

        // Leave a payment and a refund unfinished. Then the gateway recovers, but only for the refund.
        fixture.inject_gateway_fault("gateway.before-charge", "error=503").await;
        assert_eq!(fixture.authorize("p-stuck", "card_ok").strategy("atomic").reply().await.status, 503);
        assert_eq!(fixture.refund("p-ref", "r-1", 200).reply().await.status, 503);
        fixture.fail_gateway_for("p-stuck").await;

        wait_for_refunded_total(&fixture, "p-ref", 200).await;
        assert_eq!(fixture.get("p-stuck").await.state(), "authorizing");
        fixture.stop().await;
    }

    async fn a_void_first_resolves_a_capture_with_an_unknown_outcome(db: TestDb) {
        let fixture = Fixture::start(&db).await;

        assert_eq!(fixture.authorize("p-1", "card_ok").strategy("atomic").reply().await.status, 201);
        fixture.inject_gateway_fault("gateway.after-charge", "drop-reply").await;
        let reply = fixture.capture("p-1").strategy("atomic").reply().await;
        assert_eq!(reply.outcome(), (503, "payment-unknown"));
        fixture.clear_gateway_fault("gateway.after-charge").await;

        assert_eq!(fixture.void("p-1").strategy("atomic").reply().await.outcome(), (409, "payment-captured"));
        assert_eq!(fixture.get("p-1").await.state(), "captured");
        assert_eq!(fixture.ledger("p-1").await, CHARGED_ONCE);
        fixture.stop().await;
    }

    async fn unfinished_payments_are_reconciled_after_a_restart(db: TestDb) {
        let fixture = Fixture::start(&db).await;
        fixture.authorize_and_capture("p-ref").await;

        fixture.inject_gateway_fault("gateway.after-charge", "drop-reply").await;
        // More payments than the reconciler reads in one scan, which is 64.
        let authorizations = (0..66).map(|n| {
            let request = fixture.authorize(&format!("p-{n}"), "card_ok").strategy("raft");
            async move { request.reply().await.status }
        });
        let statuses = futures::future::join_all(authorizations).await;
        assert!(statuses.iter().all(|status| *status == 503), "{statuses:?}");
        fixture.inject_gateway_fault("gateway.before-charge", "error=503").await;
        assert_eq!(fixture.refund("p-ref", "r-1", 200).reply().await.status, 503);
        fixture.stop().await;

        let fixture = Fixture::start_with(&db, reconcile_quickly).await;
        for id in ["p-0", "p-65"] {
            wait_for_status(&fixture, id, "authorized").await;
        }
        wait_for_refunded_total(&fixture, "p-ref", 200).await;
        fixture.stop().await;
    }

    async fn a_client_disconnect_does_not_stop_its_charge(db: TestDb) {
        let fixture = Fixture::start(&db).await;

        let breakpoint = Breakpoint::at(&fixture.urls, "billing.after-authorize").await;
        let client =
            tokio::spawn(breakpoint.holds(fixture.authorize("p-1", "card_ok").strategy("atomic")).send());
        breakpoint.reached_by(1).await;

        // The client disconnects after the gateway call, before its result is recorded.
        client.abort();
        assert!(client.await.is_err());
        // Give a faulty implementation time to drop the charge. A correct one passes without this sleep.
        tokio::time::sleep(Duration::from_millis(200)).await;
        breakpoint.release().await;

        wait_for_status(&fixture, "p-1", "authorized").await;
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
    fixture.authorize_and_capture("p-ref").await;

    // PostgreSQL now closes the connection at each commit that changes a payment.
    break_commits(&url, "payment").await;
    for request in
        [fixture.authorize("p-1", "card_ok").strategy("atomic"), fixture.refund("p-ref", "r-1", 200)]
    {
        let unknown = request.reply().await;
        assert_eq!(unknown.outcome(), (503, "outcome-unknown"), "{unknown:?}");
        assert!(is_retryable_503(&unknown));
    }
    mend_commits(&url, "payment").await;
    assert_eq!(fixture.authorize("p-1", "card_ok").strategy("atomic").reply().await.status, 201);
    assert_eq!(fixture.refund("p-ref", "r-1", 200).reply().await.status, 201);

    break_commits(&url, "payment").await;
    assert_eq!(fixture.capture("p-1").strategy("atomic").reply().await.outcome(), (503, "outcome-unknown"));
    mend_commits(&url, "payment").await;
    assert_eq!(fixture.capture("p-1").strategy("atomic").reply().await.state(), "captured");
    assert_eq!(fixture.ledger("p-1").await, CHARGED_ONCE);
    fixture.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_gateway_that_reads_an_old_ledger_does_not_void_a_payment() {
    let db = testkit::sqlite();
    let fixture = Fixture::start(&db).await;

    let ledger = sqlx_sqlite::SqlitePool::connect(&db.url_for("gateway")).await.expect("the ledger");
    let edit_ledger = async |sql: &'static str| sqlx::raw_sql(sql).execute(&ledger).await.expect(sql);
    assert_eq!(fixture.authorize("p-1", "card_ok").strategy("atomic").reply().await.status, 201);

    // Hide the authorization from the gateway, as a lagging database would.
    edit_ledger("update entry set reference = 'not-visible'").await;
    assert_eq!(fixture.capture("p-1").strategy("atomic").reply().await.outcome(), (503, "payment-unknown"));

    edit_ledger("update entry set reference = 'p-1'").await;
    assert_eq!(fixture.capture("p-1").strategy("atomic").reply_retrying().await.state(), "captured");
    assert_eq!(fixture.ledger("p-1").await, CHARGED_ONCE);
    fixture.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_refund_reports_a_capture_missing_from_the_ledger_and_succeeds_after_the_repair() {
    let db = testkit::sqlite();
    let fixture = Fixture::start(&db).await;

    let ledger = sqlx_sqlite::SqlitePool::connect(&db.url_for("gateway")).await.expect("the ledger");
    let edit_ledger = async |sql: &'static str| sqlx::raw_sql(sql).execute(&ledger).await.expect(sql);
    assert_eq!(fixture.authorize("p-1", "card_ok").strategy("atomic").reply().await.status, 201);
    assert_eq!(fixture.capture("p-1").strategy("atomic").reply_retrying().await.state(), "captured");
    let body = serde_json::json!({ "id": "r-1" });
    let refund_all = || fixture.request(reqwest::Method::POST, "/v1/payments/p-1/refunds").json(&body);

    // The gateway loses the payment's entries.
    edit_ledger("update entry set reference = 'lost'").await;
    let reply = refund_all().reply().await;
    assert!(reply.text.contains("the payment gateway rejected the call: its ledger"), "{}", reply.text);

    edit_ledger("update entry set reference = 'p-1'").await;
    assert_eq!(refund_all().reply_retrying().await.status, 201);
    fixture.stop().await;
}
