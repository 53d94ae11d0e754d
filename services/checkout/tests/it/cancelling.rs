//! Cancelling a purchase at each stage of its saga.
//!
//! The *pivot* is the step that commits a sale: inventory confirms the hold. Before it, a cancellation undoes
//! the earlier steps. After it, a cancellation refunds the payment.

use std::assert_matches;
use std::time::Duration;

use reqwest::Method;
use testkit::{DEADLINE, Reply, TestDb, for_each_engine, send};

use crate::mock::{Call, Fault, HoldState, PaymentState};
use crate::shop::{LONG_TIMEOUT, Shop, order};

/// A shop that waits for a stuck call, so that only the test decides when the call ends.
async fn shop_with_long_timeouts(db: TestDb) -> Shop {
    Shop::open_with(db, 5, 2, |config| {
        config.budget = LONG_TIMEOUT;
        config.call_timeout = LONG_TIMEOUT;
    })
    .await
}

/// Retries a purchase until it gets 201, and returns its id. With a short budget on a slow machine, the first
/// responses say that the purchase is in progress.
async fn buy_until_sold(shop: &Shop) -> String {
    let try_to_buy = async || {
        let reply = shop.buy_retrying("k-1", &order("ann", 1)).await;
        (reply.status == 201).then_some(reply)
    };
    testkit::eventually(DEADLINE, "a ticket", try_to_buy).await.id()
}

for_each_engine! {
    on_postgres: #[ignore = "slow"];

    async fn a_completed_purchase_is_refunded_in_full_and_once(db: TestDb) {
        let shop = Shop::open_two_instances(db, 5).await;
        let bought = shop.buy_retrying("k-1", &order("ann", 2)).await;
        let id = bought.id();

        // The refund's first response is lost, so checkout calls billing twice.
        shop.mock.inject(Call::Refund, Fault::LostReply);
        let cancelled = shop.cancel(&id).await;
        assert_eq!(cancelled.status, 200);
        assert_eq!(cancelled.state(), "cancelled");
        assert_eq!(cancelled.body["tickets"].as_array().unwrap().len(), 2);
        assert_eq!(shop.mock.paid_minor(&id), 0);
        assert_eq!(shop.mock.calls(Call::Refund), 2);
        // The seats stay sold.
        assert_eq!(shop.mock.hold(&id), Some(HoldState::Confirmed));
        assert_eq!(shop.mock.sold(), 2);

        // A second cancellation makes no further refund call.
        let repeated = shop.cancel(&id).await;
        assert_eq!(repeated.status, 200);
        assert_eq!(repeated.state(), "cancelled");
        assert_eq!(shop.mock.calls(Call::Refund), 2);

        // A retry still gets the original sale's response.
        let replay = shop.buy_retrying("k-1", &order("ann", 2)).await;
        assert_eq!(replay.status, 201);
        assert_eq!(replay.text, bought.text);
        let records = shop.get("/v1/audit-records/gala").await.body;
        assert_eq!(records["purchases"][0]["status"], "cancelled");
    }

    async fn a_rejected_purchase_stays_as_it_is(db: TestDb) {
        let shop = Shop::open(db, 1).await;
        let id = shop.buy_retrying("k-1", &order("ann", 2)).await.id();

        let cancelled = shop.cancel(&id).await;
        assert_eq!(cancelled.status, 200);
        assert_eq!(cancelled.state(), "rejected");
        assert_eq!(cancelled.body["reason"], "sold-out");
    }

    async fn an_unknown_purchase_is_404(db: TestDb) {
        let shop = Shop::open(db, 1).await;
        for reply in [shop.cancel("nothing").await, shop.get("/v1/purchases/nothing").await] {
            assert_eq!(reply.outcome(), (404, "purchase-not-found"));
        }
    }

    async fn cancelling_before_the_pivot_compensates(db: TestDb) {
        let shop = shop_with_long_timeouts(db).await;
        shop.mock.inject(Call::Authorize, Fault::Stuck);
        let buyer = tokio::spawn(send(shop.buy_request("k-1", &order("ann", 1))));
        shop.mock.wait_for_first_call(Call::Authorize).await;
        let purchases = shop.get("/v1/purchases?buyer=ann").await.body;
        let id = purchases["purchases"][0]["id"].as_str().unwrap().to_owned();

        let cancelled = shop.cancel(&id).await;
        assert_eq!(cancelled.status, 200);
        assert_eq!(cancelled.state(), "rejected");
        assert_eq!(shop.mock.hold(&id), Some(HoldState::Released));

        shop.mock.unblock();
        assert_eq!(shop.mock.payment(&id), Some(PaymentState::Voided));
        let replay = shop.buy_retrying("k-1", &order("ann", 1)).await;
        assert_eq!(replay.outcome(), (409, "purchase-cancelled"));
        assert_eq!(shop.cancel(&id).await.status, 200);

        // The replaced driver keeps running, but cannot change anything.
        buyer.await.unwrap();
        let mock = shop.mock.clone();
        shop.close().await;
        assert_eq!(mock.payment(&id), Some(PaymentState::Voided));
        assert_eq!(mock.sold(), 0);
    }

    async fn cancelling_after_the_pivot_captures_and_then_refunds(db: TestDb) {
        let shop = shop_with_long_timeouts(db).await;
        shop.mock.inject(Call::Capture, Fault::Stuck);
        let id = shop.buy_retrying("k-1", &order("ann", 1)).await.id();
        shop.mock.wait_for_first_call(Call::Capture).await;

        let cancelled = shop.cancel(&id).await;
        assert_eq!(cancelled.status, 200);
        assert_eq!(cancelled.state(), "cancelled");
        shop.mock.unblock();
        assert_eq!(shop.mock.paid_minor(&id), 0);
        assert_eq!(shop.mock.calls(Call::Refund), 1);
        assert_eq!(shop.buy_retrying("k-1", &order("ann", 1)).await.status, 201);
    }

    async fn a_stuck_refund_continues_in_the_background(db: TestDb) {
        let shop = Shop::open_with(db, 5, 2, |config| {
            config.lock_wait = Duration::ZERO;
            config.budget = Duration::from_secs(3);
            config.call_timeout = LONG_TIMEOUT;
        })
        .await;
        let id = buy_until_sold(&shop).await;

        shop.mock.inject(Call::Refund, Fault::Stuck);
        let cancelled = shop.cancel(&id).await;
        assert_eq!(cancelled.status, 202);
        assert_eq!(cancelled.state(), "pending");
        assert_eq!(cancelled.header("location"), Some(format!("/v1/purchases/{id}").as_str()));

        let replay = shop.buy_retrying("k-1", &order("ann", 1)).await;
        assert_eq!(replay.status, 201);
        assert!(replay.replayed());

        shop.mock.unblock();
        shop.wait_for_status(&id, "cancelled").await;
        assert_eq!(shop.mock.paid_minor(&id), 0);
    }

    async fn concurrent_cancellations_refund_once(db: TestDb) {
        let shop = Shop::open_two_instances(db, 5).await;
        let id = shop.buy_retrying("k-1", &order("ann", 1)).await.id();

        let replies: Vec<Reply> = futures::future::join_all((0..10).map(|_| shop.cancel(&id))).await;
        assert!(replies.iter().all(|reply| matches!(reply.status, 200 | 202)));

        shop.wait_for_status(&id, "cancelled").await;
        assert_eq!(shop.mock.paid_minor(&id), 0);
        assert_eq!(shop.mock.calls(Call::Refund), 1);
        testkit::eventually(DEADLINE, "200", async || (shop.cancel(&id).await.status == 200).then_some(()))
            .await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_response_waits_past_the_budget_until_the_cancellation_is_saved() {
    let db = testkit::sqlite();
    let store = crate::store::open(&db).await;
    let shop = Shop::open_with(db, 5, 1, |config| {
        config.lock_wait = Duration::ZERO;
        config.budget = Duration::from_millis(50);
    })
    .await;
    let id = buy_until_sold(&shop).await;
    shop.wait_until_idle().await;

    // SQLite has one writer, so the cancellation waits for this transaction.
    let transaction = store.db.write(|tx| async {
        let cancelling =
            tokio::spawn(send(shop.request(Method::POST, &format!("/v1/purchases/{id}/cancel"))));
        // Give a faulty implementation time to respond. A correct one passes without this sleep.
        tokio::time::sleep(Duration::from_millis(300)).await;
        assert!(!cancelling.is_finished(), "{:?}", cancelling.await);
        Ok(tx.commit(cancelling))
    });
    let cancelling = transaction.await.unwrap();

    let reply = cancelling.await.unwrap();
    assert_matches!(reply.body["status"].as_str(), Some("pending" | "cancelled"), "{reply:?}");
    shop.wait_for_status(&id, "cancelled").await;
}
