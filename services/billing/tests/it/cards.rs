//! The test cards under four strategies that need no lock cluster, with stable and fresh idempotency keys.
//!
//! A test card's name tells the simulated gateway how to behave. A *stable* key is the same for each attempt
//! of a gateway call. A *fresh* key is new each time, so the gateway cannot recognize a retry.

use std::time::Duration;

use futures::future::join_all;
use reqwest::{Method, RequestBuilder};
use testkit::TestDb;

use crate::support::{CHARGED_ONCE, Fixture, RequestExt, Totals};

const STRATEGIES: [&str; 4] = ["none", "process", "optimistic", "atomic"];

testkit::for_each_engine! {
    on_postgres: #[ignore = "slow"];

    async fn every_card_that_pays_is_charged_once_with_stable_keys(db: TestDb) {
        let fixture = Fixture::start(&db).await;

        let cards = ["card_ok", "card_slow", "card_lost_reply", "card_flaky"];
        let cases = STRATEGIES.into_iter().flat_map(|strategy| cards.map(|card| (strategy, card)));
        join_all(cases.map(async |(strategy, card)| {
            let id = format!("{strategy}-{}", card.replace('_', "-"));
            let with_headers =
                |request: RequestBuilder| request.strategy(strategy).header("payment-key", "stable");

            let authorized = with_headers(fixture.authorize(&id, card)).reply().await;
            assert_eq!(authorized.status, 201, "{id}: {authorized:?}");
            assert_eq!(authorized.state(), "authorized");
            let retry = with_headers(fixture.authorize(&id, card)).reply().await;
            assert_eq!(retry.status, 200, "{id}: {retry:?}");

            for _ in 0..2 {
                let captured = with_headers(fixture.capture(&id)).reply().await;
                assert_eq!(captured.status, 200, "{id}: {captured:?}");
                assert_eq!(captured.state(), "captured");
            }
            assert_eq!(fixture.ledger(&id).await, CHARGED_ONCE, "{id}");
        }))
        .await;
        fixture.stop().await;
    }

    async fn a_decline_is_final_and_is_replayed(db: TestDb) {
        let fixture = Fixture::start(&db).await;

        for strategy in STRATEGIES {
            let id = format!("{strategy}-declined");
            for _ in 0..2 {
                let declined = fixture.authorize(&id, "card_declined").strategy(strategy).reply().await;
                assert_eq!(declined.outcome(), (402, "payment-declined"), "{strategy}");
            }

            let captured = fixture.capture(&id).strategy(strategy).reply().await;
            assert_eq!(captured.outcome(), (402, "payment-declined"));
            assert_eq!(fixture.get(&id).await.state(), "declined");
            assert_eq!(fixture.ledger(&id).await, Totals::default());
        }
        fixture.stop().await;
    }

    async fn a_lost_reply_with_fresh_keys_charges_twice_whatever_the_guard(db: TestDb) {
        // Use a long timeout: on a busy machine, a call that timed out would charge a third time.
        let fixture =
            Fixture::start_with(&db, |config| config.gateway_timeout = Some(Duration::from_secs(5))).await;
        for strategy in STRATEGIES {
            let id = format!("{strategy}-fresh");
            let with_headers =
                |request: RequestBuilder| request.strategy(strategy).header("payment-key", "fresh");

            assert_eq!(with_headers(fixture.authorize(&id, "card_lost_reply")).reply().await.status, 201);
            assert_eq!(with_headers(fixture.capture(&id)).reply().await.status, 200);

            let charged_twice =
                Totals { authorizations: 2, captures: 2, captured_minor: 1000, refunded_minor: 0 };
            assert_eq!(fixture.ledger(&id).await, charged_twice, "{strategy}");
        }
        fixture.stop().await;
    }
}

testkit::for_each_engine! {
    #[ignore = "slow"]
    async fn one_request_can_name_a_thousand_payments_with_the_longest_ids(db: TestDb) {
        let fixture = Fixture::start(&db).await;

        // Each id has 64 characters. Only some of the payments exist.
        let ids: Vec<_> = (0..1000).map(|number| format!("{number:064}")).collect();
        let authorized_count = 400;
        for chunk in ids[..authorized_count].chunks(50) {
            let authorizations = chunk.iter().map(|id| fixture.authorize(id, "card_ok").reply_retrying());
            join_all(authorizations).await;
        }

        let body = serde_json::json!({ "payment_ids": ids });
        let captured = fixture.request(Method::POST, "/v1/captures").json(&body).reply().await;
        assert_eq!(
            captured.body["payment_ids"].as_array().map(Vec::len),
            Some(authorized_count),
            "{captured:?}"
        );
        assert_eq!(fixture.ledger(&ids[authorized_count - 1]).await, CHARGED_ONCE);
        fixture.stop().await;
    }
}
