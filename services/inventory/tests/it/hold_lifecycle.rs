//! Confirming, releasing, expiring and cancelling holds. Each takes effect only once.
//!
//! A *hold* reserves seats while the buyer pays. The first argument of a request helper, such as
//! `shop.place`, selects the inventory instance.

use std::time::Duration;

use futures::future::{join, join_all};
use serde_json::json;
use testkit::{TestDb, break_commits, eventually, mend_commits};
use ticketing_types::Strategy;

use crate::shop::{Shop, Stock, cart, cart_with_ttl, count_outcomes};

/// How long to wait for holds to end. It is below the default TTL of 60 seconds, which would end any hold.
const HOLD_END_TIMEOUT: Duration = Duration::from_secs(50);

/// Waits until the event has no held seats, and returns its stock.
async fn wait_until_no_holds(shop: &Shop, event: &str) -> Stock {
    eventually(HOLD_END_TIMEOUT, "no hold is left", async || {
        let stock = shop.stock(event).await;
        (stock.held == 0).then_some(stock)
    })
    .await
}

testkit::for_each_engine! {
    async fn a_confirmed_hold_gives_the_same_tickets_again_and_cannot_be_released(db: TestDb) {
        let shop = Shop::open(&db, 2).await;
        shop.create_event("a", 5).await;
        shop.create_event("b", 5).await;

        shop.place(0, "h", &cart("ann", &[("a", 2), ("b", 1), ("a", 1)]), Strategy::Atomic).await.is(201);
        let confirmed = shop.confirm(0, "h").await;
        let tickets = confirmed.is(200).body["tickets"].as_array().expect("tickets").clone();
        let ticket_count = |event: &str| tickets.iter().filter(|ticket| ticket["event_id"] == event).count();
        assert_eq!(ticket_count("a"), 3);
        assert_eq!(ticket_count("b"), 1);

        let mut distinct_ids: Vec<_> =
            tickets.iter().map(|ticket| ticket["id"].as_str().expect("an id")).collect();
        distinct_ids.sort_unstable();
        distinct_ids.dedup();
        assert_eq!(distinct_ids.len(), 4);

        let retry = shop.confirm(1, "h").await.is(200);
        assert_eq!(retry.body["tickets"].as_array(), Some(&tickets));

        shop.release(0, "h").await.problem(409, "hold-confirmed");
        let stock = shop.stock("a").await;
        assert_eq!(stock.available, 2);
        assert_eq!(stock.held, 0);
        assert_eq!(stock.sold, 3);
        shop.close().await;
    }

    async fn a_repeated_cancellation_returns_its_seats_once(db: TestDb) {
        let shop = Shop::open(&db, 1).await;
        shop.create_event_with(json!({ "id": "a", "capacity": 5, "resell_cancelled": true })).await;

        // Keep a second sale, so that seats that are returned twice would still fit within the capacity.
        for id in ["cancelled", "kept"] {
            shop.place(0, id, &cart("ann", &[("a", 2)]), Strategy::Atomic).await.is(201);
            shop.confirm(0, id).await.is(200);
        }

        for _ in 0..2 {
            assert!(shop.cancel(0, "cancelled").await.is_success());
            assert_eq!(shop.stock("a").await.available, 3);
        }
        shop.close().await;
    }

    async fn an_unknown_hold_cannot_be_confirmed_and_releasing_it_closes_the_id(db: TestDb) {
        let shop = Shop::open(&db, 2).await;
        shop.create_event("e", 5).await;

        shop.confirm(0, "h").await.problem(404, "hold-not-found");
        shop.release(0, "h").await.is(204);
        shop.release(1, "h").await.is(204);
        shop.confirm(0, "h").await.problem(409, "hold-closed");

        // A request that was overtaken by its own release must hold no seats.
        let order = cart("ann", &[("e", 1)]);
        shop.place(1, "h", &order, Strategy::Atomic).await.problem(409, "hold-closed");
        assert_eq!(shop.stock("e").await.available, 5);
        shop.close().await;
    }

    async fn a_released_hold_gives_its_stock_back_once(db: TestDb) {
        let shop = Shop::open(&db, 2).await;
        for strategy in [Strategy::None, Strategy::Process, Strategy::Atomic, Strategy::Optimistic] {
            let event = format!("e-{strategy}");
            let id = format!("h-{strategy}");
            shop.create_event(&event, 5).await;
            let order = cart("ann", &[(&event, 2), (&event, 1)]);
            shop.place(0, &id, &order, strategy).await.is(201);

            let replies = join_all((0..10).map(|instance| shop.release(instance, &id))).await;
            assert_eq!(count_outcomes(&replies).get("204"), Some(&10), "{strategy}");
            let stock = wait_until_no_holds(&shop, &event).await;
            assert_eq!(stock.available, 5, "{strategy}");
            assert_eq!(stock.sold, 0, "{strategy}");

            shop.confirm(0, &id).await.problem(409, "hold-closed");
            shop.place(0, &id, &order, strategy).await.problem(409, "hold-closed");
        }
        shop.close().await;
    }

    async fn an_expired_hold_returns_its_seats_once_with_two_expiry_workers(db: TestDb) {
        let shop = Shop::open(&db, 2).await;
        for strategy in [Strategy::None, Strategy::Process, Strategy::Atomic, Strategy::Optimistic] {
            let a = format!("a-{strategy}");
            let b = format!("b-{strategy}");
            shop.create_event(&a, 70).await;
            shop.create_event(&b, 70).await;

            let hold_count = if testkit::is_thorough() { 60 } else { 10 };
            for number in 0..hold_count {
                let order = cart_with_ttl(50, "ann", &[(&a, 1), (&b, 1)]);
                shop.place(0, &format!("h-{strategy}-{number}"), &order, strategy).await.is(201);
            }

            for event in [&a, &b] {
                let stock = wait_until_no_holds(&shop, event).await;
                // Under `none` and `process`, a buyer's write can overwrite the seats that an expiry
                // returned.
                if strategy.never_oversells() {
                    assert_eq!(stock.available, 70, "{strategy}");
                    assert_eq!(stock.sold, 0, "{strategy}");
                }
            }

            // An expired hold cannot be confirmed or placed again, but releasing it succeeds.
            let id = format!("h-{strategy}-0");
            shop.confirm(0, &id).await.problem(409, "hold-expired");
            let order = cart_with_ttl(50, "ann", &[(&a, 1), (&b, 1)]);
            shop.place(0, &id, &order, strategy).await.problem(409, "hold-expired");
            shop.release(0, &id).await.is(204);
        }
        shop.close().await;
    }

    /// `store/tests.rs` has the race between a confirmation and the worker.
    async fn an_expired_hold_cannot_be_confirmed_even_before_the_worker_ends_it(db: TestDb) {
        let shop = Shop::open_with(&db, 1, |config| config.expiry_every = Duration::from_secs(3600)).await;
        shop.create_event("e", 1).await;

        shop.place(0, "h", &cart_with_ttl(1, "ann", &[("e", 1)]), Strategy::Atomic).await.is(201);
        tokio::time::sleep(Duration::from_millis(2)).await;
        shop.confirm(0, "h").await.problem(409, "hold-expired");
        assert_eq!(shop.stock("e").await.sold, 0);
        shop.close().await;
    }

    async fn exactly_one_of_a_concurrent_confirm_and_release_wins(db: TestDb) {
        let shop = Shop::open(&db, 2).await;
        shop.create_event("e", 40).await;

        let mut sold = 0;
        for number in 0..40 {
            let id = format!("h{number}");
            shop.place(0, &id, &cart("ann", &[("e", 1)]), Strategy::Atomic).await.is(201);
            let (confirm, release) = join(shop.confirm(number, &id), shop.release(number + 1, &id)).await;

            if confirm.status == 200 {
                sold += 1;
                release.problem(409, "hold-confirmed");
            } else {
                confirm.problem(409, "hold-closed");
                release.is(204);
            }
        }

        let stock = wait_until_no_holds(&shop, "e").await;
        stock.assert_consistent();
        assert_eq!(stock.sold, sold);
        shop.close().await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_unacknowledged_commit_is_an_unknown_outcome_that_a_retry_resolves() {
    let Some(db) = testkit::postgres().await else {
        return;
    };
    let shop = Shop::open(&db, 1).await;
    shop.create_event("e", 5).await;
    let order = cart("ann", &[("e", 1)]);

    // PostgreSQL now closes the connection at each commit that changes a hold.
    break_commits(db.url(), "hold").await;
    let placed = shop.place(0, "h", &order, Strategy::Atomic).await;
    let placed = placed.problem(503, "outcome-unknown");
    assert!(placed.headers.contains_key("retry-after"));
    shop.release(0, "other").await.problem(503, "outcome-unknown");
    mend_commits(db.url(), "hold").await;
    shop.place(0, "h", &order, Strategy::Atomic).await.is(201);
    shop.release(0, "other").await.is(204);

    break_commits(db.url(), "hold").await;
    shop.confirm(0, "h").await.problem(503, "outcome-unknown");
    mend_commits(db.url(), "hold").await;
    shop.confirm(0, "h").await.is(200);
    shop.stock("e").await.assert_consistent();
    shop.close().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_release_whose_read_contradicts_its_write_is_not_reported_as_done() {
    /// Drops the release's tombstone, so the write concludes that the hold exists. The following read then
    /// finds no hold, like a read from an outdated server during a failover.
    const IGNORE_INSERTS: &str =
        "create trigger hidden before insert on hold begin select raise(ignore); end";
    let db = testkit::sqlite();
    let shop = Shop::open(&db, 1).await;
    let pool = sqlx_sqlite::SqlitePool::connect(db.url()).await.expect("the database");
    sqlx::raw_sql(IGNORE_INSERTS).execute(&pool).await.expect("a trigger");

    shop.release(0, "h").await.problem(503, "database-busy");
    shop.close().await;
}
