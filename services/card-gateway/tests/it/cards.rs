//! Tests the payment gateway's test cards, as a merchant sees them. `k-1` is an idempotency key, and
//! `p-1` a reference (payment id).

use std::time::{Duration, Instant};

use testkit::{DEADLINE, TestDb};

use crate::support::{
    AUTHORIZED_ONCE, CAPTURED_ONCE, Gateway, NOT_CHARGED, SLOW_CARD_DELAY, Totals, authorize_body,
    capture_body,
};

testkit::for_each_engine! {
    async fn card_ok_pays(db: TestDb) {
        let gateway = Gateway::start(&db).await;
        let authorized = gateway.authorize("k-1", "p-1", "card_ok").await;
        assert_eq!(authorized.status, 201);
        assert_eq!(gateway.capture("k-2", "p-1", &authorized.id()).await.status, 201);
        assert_eq!(gateway.totals("p-1").await, Some(CAPTURED_ONCE));
        gateway.stop().await;
    }

    async fn card_declined_is_declined_again_with_the_same_key_and_with_another(db: TestDb) {
        let gateway = Gateway::start(&db).await;
        for key in ["k-1", "k-1", "k-2"] {
            let declined = gateway.authorize(key, "p-1", "card_declined").await;
            assert_eq!(declined.outcome(), (402, "card-declined"));
        }
        assert_eq!(gateway.totals("p-1").await, Some(NOT_CHARGED));
        gateway.stop().await;
    }

    async fn card_lost_reply_charges_and_drops_the_connection_once_per_step(db: TestDb) {
        let gateway = Gateway::start(&db).await;
        let call = authorize_body("k-1", "p-1", "card_lost_reply");
        let lost = gateway.try_call("/v1/authorizations", call.clone()).await;
        assert!(lost.is_err(), "expected a closed connection: {lost:?}");
        assert_eq!(gateway.totals("p-1").await, Some(AUTHORIZED_ONCE), "the money is reserved anyway");

        // A retry with the same key gets the stored result.
        let authorized = gateway.call("/v1/authorizations", call).await;
        assert_eq!(authorized.status, 200);
        assert_eq!(authorized.headers["idempotent-replayed"], "true");

        // The first capture loses its response in the same way.
        let call = capture_body("k-2", "p-1", &authorized.id());
        assert!(gateway.try_call("/v1/captures", call.clone()).await.is_err());
        assert_eq!(gateway.totals("p-1").await, Some(CAPTURED_ONCE));
        assert_eq!(gateway.call("/v1/captures", call).await.status, 200);
        assert_eq!(gateway.totals("p-1").await, Some(CAPTURED_ONCE));
        gateway.stop().await;
    }

    async fn card_lost_reply_with_a_new_key_takes_the_money_twice(db: TestDb) {
        let gateway = Gateway::start(&db).await;
        let call = authorize_body("k-1", "p-1", "card_lost_reply");
        let lost = gateway.try_call("/v1/authorizations", call).await;
        assert!(lost.is_err());
        let authorized = gateway.authorize("k-2", "p-1", "card_lost_reply").await;
        assert_eq!(authorized.status, 201, "a new key is a new authorization");

        let call = capture_body("k-3", "p-1", &authorized.id());
        assert!(gateway.try_call("/v1/captures", call).await.is_err());
        assert_eq!(gateway.capture("k-4", "p-1", &authorized.id()).await.status, 201);

        let charged_twice =
            Totals { authorizations: 2, captures: 2, captured_minor: 1000, refunded_minor: 0 };
        assert_eq!(gateway.totals("p-1").await, Some(charged_twice));
        gateway.stop().await;
    }

    async fn card_slow_is_late(db: TestDb) {
        let gateway = Gateway::start(&db).await;

        let sent_at = Instant::now();
        let first = gateway.authorize("k-1", "p-1", "card_slow").await;
        assert!(sent_at.elapsed() >= SLOW_CARD_DELAY);

        let replay = gateway.authorize("k-1", "p-1", "card_slow").await;
        assert_eq!(first.status, 201);
        assert_eq!(replay.status, 200);
        assert_eq!(first.id(), replay.id());
        gateway.stop().await;
    }

    async fn card_slow_has_charged_before_it_responds_and_a_retry_does_not_wait(db: TestDb) {
        // The delay is so long that the first response never arrives during this test.
        let gateway = Gateway::start_with_delay(&db, Duration::from_secs(3600)).await;
        let retry = testkit::eventually(DEADLINE, "the charge, and the response to a retry", async || {
            // Retry only once the first request is in the ledger.
            gateway.totals("p-1").await?;
            Some(gateway.authorize("k-1", "p-1", "card_slow").await)
        });

        tokio::select! {
            first = gateway.authorize("k-1", "p-1", "card_slow") => panic!("not delayed: {first:?}"),
            replay = retry => assert_eq!(replay.status, 200),
        }
    }

    async fn card_flaky_fails_before_charging_once_per_reference_also_across_a_restart(db: TestDb) {
        let gateway = Gateway::start(&db).await;
        let failed = gateway.authorize("k-1", "p-1", "card_flaky").await;
        assert_eq!(failed.outcome(), (503, "processor-unavailable"));
        assert!(failed.headers.contains_key("retry-after"));
        assert_eq!(gateway.totals("p-1").await, Some(NOT_CHARGED), "nothing was charged");
        gateway.stop().await;

        let gateway = Gateway::start(&db).await;
        assert_eq!(gateway.authorize("k-1", "p-1", "card_flaky").await.status, 201);
        assert_eq!(gateway.authorize("k-2", "p-2", "card_flaky").await.status, 503);
        gateway.stop().await;
    }
}
