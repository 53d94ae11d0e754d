//! Calling a purchase off, at every point of its way.

use std::time::Duration;

use reqwest::Method;
use testkit::{DEADLINE, Reply, TestDb, for_each_engine, send};

use crate::mock::{Call, HoldState, PaymentState, Trouble, World};
use crate::shop::{LONG_LIMIT, Shop, order};

/// A shop that waits for a stuck call, so that only the test decides when the call ends.
async fn patient(db: TestDb) -> Shop {
    Shop::open_with(db, 5, 2, |config| (config.budget, config.call_timeout) = (LONG_LIMIT, LONG_LIMIT)).await
}

fn refunds(world: &World) -> usize {
    world.calls(Call::Refund)
}

for_each_engine! {
    on_postgres: #[thorough::only];

    async fn a_completed_purchase_is_refunded_in_full_and_once(db: TestDb) {
        let shop = Shop::open_with(db, 5, 2, |_| {}).await;
        let bought = shop.buy_retrying("k-1", &order("ann", 2)).await;
        let id = bought.id();
        shop.world.next(Call::Refund, Trouble::LostReply);
        let cancelled = shop.cancel(&id).await;
        assert_eq!((cancelled.status, cancelled.state()), (200, "cancelled"));
        assert_eq!(cancelled.body["tickets"].as_array().unwrap().len(), 2);
        assert_eq!((shop.world.paid_minor(&id), refunds(&shop.world)), (0, 2));
        // The seats stay sold.
        assert_eq!((shop.world.hold(&id), shop.world.sold()), (Some(HoldState::Confirmed), 2));

        let again = shop.cancel(&id).await;
        assert_eq!((again.status, again.state()), (200, "cancelled"));
        assert_eq!(refunds(&shop.world), 2);
        // A retry gets the answer that the buyer got when the purchase was completed.
        let replay = shop.buy_retrying("k-1", &order("ann", 2)).await;
        assert_eq!((replay.status, &replay.text), (201, &bought.text));
        let records = shop.get("/v1/audit-records/gala").await.body;
        assert_eq!(records["purchases"][0]["status"], "cancelled");
    }

    async fn a_rejected_purchase_stays_as_it_is(db: TestDb) {
        let shop = Shop::open(db, 1).await;
        let id = shop.buy_retrying("k-1", &order("ann", 2)).await.id();
        let cancelled = shop.cancel(&id).await;
        assert_eq!((cancelled.status, cancelled.state()), (200, "rejected"));
        assert_eq!(cancelled.body["reason"], "sold-out");
    }

    async fn what_never_was_is_404(db: TestDb) {
        let shop = Shop::open(db, 1).await;
        for answer in [shop.cancel("nothing").await, shop.get("/v1/purchases/nothing").await] {
            assert_eq!(answer.outcome(), (404, "purchase-not-found"));
        }
    }

    async fn before_the_pivot_it_is_undone(db: TestDb) {
        let shop = patient(db).await;
        shop.world.next(Call::Authorize, Trouble::Stuck);
        let buyer = tokio::spawn(send(shop.buying("k-1", &order("ann", 1))));
        let authorizations = async || (shop.world.calls(Call::Authorize) == 1).then_some(());
        testkit::eventually(DEADLINE, "an authorization that is stuck", authorizations).await;
        let purchases = shop.get("/v1/purchases?buyer=ann").await.body;
        let id = purchases["purchases"][0]["id"].as_str().unwrap().to_owned();
        let cancelled = shop.cancel(&id).await;
        assert_eq!((cancelled.status, cancelled.state()), (200, "rejected"));
        assert_eq!(shop.world.hold(&id), Some(HoldState::Released));
        shop.world.go_on();
        assert_eq!(shop.world.payment(&id), Some(PaymentState::Voided));
        let replay = shop.buy_retrying("k-1", &order("ann", 1)).await;
        assert_eq!(replay.outcome(), (409, "purchase-cancelled"));
        assert_eq!(shop.cancel(&id).await.status, 200);
        // The replaced driver has continued, and could change nothing.
        buyer.await.unwrap();
        let world = shop.world.clone();
        shop.close().await;
        assert_eq!((world.payment(&id), world.sold()), (Some(PaymentState::Voided), 0));
    }

    async fn after_the_pivot_it_is_completed_first_and_then_refunded(db: TestDb) {
        let shop = patient(db).await;
        shop.world.next(Call::Capture, Trouble::Stuck);
        let id = shop.buy_retrying("k-1", &order("ann", 1)).await.id();
        let captures = async || (shop.world.calls(Call::Capture) == 1).then_some(());
        testkit::eventually(DEADLINE, "a capture that is stuck", captures).await;
        let cancelled = shop.cancel(&id).await;
        assert_eq!((cancelled.status, cancelled.state()), (200, "cancelled"));
        shop.world.go_on();
        assert_eq!((shop.world.paid_minor(&id), refunds(&shop.world)), (0, 1));
        assert_eq!(shop.buy_retrying("k-1", &order("ann", 1)).await.status, 201);
    }

    async fn a_refund_that_does_not_come_through_goes_on_without_the_client(db: TestDb) {
        let shop = Shop::open_with(db, 5, 2, |config| {
            (config.lock_wait, config.budget, config.call_timeout) =
                (Duration::ZERO, Duration::from_secs(3), LONG_LIMIT);
        })
        .await;
        // On a slow machine, the first answers say that the purchase is in progress.
        let bought = async || {
            Some(shop.buy_retrying("k-1", &order("ann", 1)).await).filter(|answer| answer.status == 201)
        };
        let id = testkit::eventually(DEADLINE, "a ticket", bought).await.id();
        shop.world.next(Call::Refund, Trouble::Stuck);
        let cancelled = shop.cancel(&id).await;
        assert_eq!((cancelled.status, cancelled.state()), (202, "pending"));
        assert_eq!(cancelled.header("location"), Some(format!("/v1/purchases/{id}").as_str()));
        let replay = shop.buy_retrying("k-1", &order("ann", 1)).await;
        assert_eq!((replay.status, replay.replayed()), (201, true));
        shop.world.go_on();
        shop.wait_for_status(&id, "cancelled").await;
        assert_eq!(shop.world.paid_minor(&id), 0);
    }

    async fn ten_at_once_refund_once(db: TestDb) {
        let shop = Shop::open_with(db, 5, 2, |_| {}).await;
        let id = shop.buy_retrying("k-1", &order("ann", 1)).await.id();
        let answers: Vec<Reply> = futures::future::join_all((0..10).map(|_| shop.cancel(&id))).await;
        assert!(answers.iter().all(|answer| matches!(answer.status, 200 | 202)));
        shop.wait_for_status(&id, "cancelled").await;
        assert_eq!((shop.world.paid_minor(&id), refunds(&shop.world)), (0, 1));
        testkit::eventually(DEADLINE, "200", async || (shop.cancel(&id).await.status == 200).then_some(()))
            .await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_answer_waits_until_the_cancellation_is_saved_also_beyond_the_budget() {
    let db = testkit::sqlite();
    let store = crate::store::open(&db).await;
    let shop = Shop::open_with(db, 5, 1, |config| {
        (config.lock_wait, config.budget) = (Duration::ZERO, Duration::from_millis(50))
    })
    .await;
    let bought =
        async || Some(shop.buy_retrying("k-1", &order("ann", 1)).await).filter(|answer| answer.status == 201);
    let id = testkit::eventually(DEADLINE, "a ticket", bought).await.id();
    shop.rest().await;
    // SQLite has one writer, so the cancellation waits for this transaction.
    let cancelling = store.db.write(|tx| async {
        let cancelling =
            tokio::spawn(send(shop.request(Method::POST, &format!("/v1/purchases/{id}/cancel"))));
        // The pause only gives a wrong instance time to answer.
        tokio::time::sleep(Duration::from_millis(300)).await;
        assert!(!cancelling.is_finished(), "{:?}", cancelling.await);
        Ok(tx.commit(cancelling))
    });
    let answer = cancelling.await.unwrap().await.unwrap();
    assert!(matches!(answer.body["status"].as_str(), Some("pending" | "cancelled")), "{answer:?}");
    shop.wait_for_status(&id, "cancelled").await;
}
