//! A purchase is deleted if inventory was busy, unless a buyer already knows its id.
//!
//! Each test gets the id from one kind of response while the purchase waits for its seats. Then inventory
//! responds "busy". The purchase list also reveals ids, which `buying.rs` tests.

use std::time::Duration;

use testkit::{DEADLINE, TestDb, eventually, for_each_engine};

use crate::mock::{Call, Fault};
use crate::shop::{LONG_TIMEOUT, Shop, order};

/// Opens a shop whose requests wait up to `budget` for their purchase.
async fn open_shop(db: TestDb, budget: Duration) -> Shop {
    Shop::open_with(db, 100, 1, |config| {
        config.budget = budget;
        config.lock_wait = Duration::ZERO;
        // The recovery worker continues a purchase after a fifth of this time.
        config.recovery_stale = Duration::from_secs(1);
    })
    .await
}

/// Lets the stuck hold fail as "busy", and asserts that the purchase is completed rather than deleted.
async fn assert_survives_busy_inventory(shop: &Shop, id: &str) {
    shop.mock.unblock();
    eventually(DEADLINE, "the purchase to be completed", async || {
        let reply = shop.get(&format!("/v1/purchases/{id}")).await;
        assert_ne!(reply.status, 404, "a buyer has the id of a purchase that was deleted");
        (reply.state() == "completed").then_some(())
    })
    .await;
}

for_each_engine! {
    on_postgres: #[ignore = "slow"];

    async fn an_id_returned_to_a_retry_stays_valid(db: TestDb) {
        let shop = open_shop(db, LONG_TIMEOUT).await;
        // The second fault is for the recovery worker, in case the lease expires on a busy machine.
        shop.mock.inject(Call::PlaceHold, Fault::StuckThenBusy).inject(Call::PlaceHold, Fault::Stuck);
        tokio::spawn(shop.buy_request("k-1", &order("ann", 1)).send());
        let is_waiting = async || (shop.mock.calls(Call::PlaceHold) > 0).then_some(());
        eventually(DEADLINE, "the stuck hold", is_waiting).await;

        let retry = shop.buy_retrying("k-1", &order("ann", 1)).await;
        assert_eq!(retry.outcome(), (409, "purchase-in-progress"));

        assert_survives_busy_inventory(&shop, &retry.id()).await;
    }

    async fn an_id_that_came_with_202_stays_valid(db: TestDb) {
        let shop = open_shop(db, Duration::from_millis(100)).await;

        // On a busy machine, the budget may run out before the purchase is saved. That response has no id.
        let mut attempt = 0;
        let pending = eventually(DEADLINE, "a 202 response", async || {
            attempt += 1;
            shop.mock.inject(Call::PlaceHold, Fault::StuckThenBusy);
            let reply = shop.buy_retrying(&attempt.to_string(), &order("ann", 1)).await;
            (reply.status == 202).then_some(reply)
        })
        .await;

        assert_survives_busy_inventory(&shop, &pending.id()).await;
    }
}
