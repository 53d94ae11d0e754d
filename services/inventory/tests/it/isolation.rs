//! Tests the strategies `transaction` and `serializable`, which take no lock. They run the same read and
//! write in a PostgreSQL transaction, at two isolation levels.
//!
//! The first argument of a request helper, such as `shop.place`, selects the inventory instance.

use std::time::Duration;

use futures::future::join_all;
use serde_json::json;
use sqlx::Connection as _;
use testkit::{Breakpoint, Reply};
use ticketing_types::Strategy::{self, Atomic, Optimistic, Row, Serializable, Transaction};

use crate::shop::{SECTION, Shop, cart, count_outcomes};

/// Ana reads, the buyer `rival` takes a seat, and then Ana writes. Returns the response to Ana.
async fn place_after_outdated_read(
    shop: &Shop,
    event: &str,
    strategy: Strategy,
    rival: &str,
    rival_strategy: Strategy,
) -> Reply {
    let breakpoint = Breakpoint::at(&shop.urls, SECTION).await;
    let ana = shop.place_paused(&breakpoint, 0, &format!("{event}-1"), &cart("ana", &[(event, 1)]), strategy);
    breakpoint.reached_by(1).await;
    shop.place(1, &format!("{event}-2"), &cart(rival, &[(event, 1)]), rival_strategy).await.is(201);
    breakpoint.release().await;
    ana.await.expect("no panic")
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn only_serializable_notices_an_outdated_read_whatever_the_other_buyer_uses() {
    let Some(db) = testkit::postgres().await else { return };
    let shop = Shop::open(&db, 2).await;

    // A plain transaction holds the only seat twice.
    shop.create_event("twice", 1).await;
    place_after_outdated_read(&shop, "twice", Transaction, "ben", Transaction).await.is(201);
    assert_eq!(shop.stock("twice").await.held, 2);

    for rival_strategy in [Serializable, Atomic, Optimistic, Row] {
        let [one_seat, two_seats, limited] =
            ["last", "two", "limited"].map(|name| format!("{name}-{rival_strategy}"));

        // With `serializable`, Ana reads again, and finds the last seat taken.
        shop.create_event(&one_seat, 1).await;
        place_after_outdated_read(&shop, &one_seat, Serializable, "ben", rival_strategy)
            .await
            .problem(409, "sold-out");

        // If another seat is free, she gets it.
        shop.create_event(&two_seats, 2).await;
        place_after_outdated_read(&shop, &two_seats, Serializable, "ben", rival_strategy).await.is(201);
        shop.stock(&two_seats).await.assert_consistent();

        // Her own concurrent hold counts against her limit.
        shop.create_event_with(json!({ "id": limited, "capacity": 5, "max_per_buyer": 1 })).await;
        place_after_outdated_read(&shop, &limited, Serializable, "ana", rival_strategy)
            .await
            .problem(422, "limit-reached");
    }
    shop.close().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow"]
async fn a_breakpoint_may_outlast_the_transaction_and_retry_timeouts() {
    let Some(db) = testkit::postgres().await else { return };
    let shop = Shop::open_with(&db, 1, |config| config.guard.lock_wait = Duration::from_secs(4)).await;
    shop.create_event("gala", 2).await;
    let breakpoint = Breakpoint::at(&shop.urls, SECTION).await;

    let buyers = ["ana", "ben"]
        .map(|name| shop.place_paused(&breakpoint, 0, name, &cart(name, &[("gala", 1)]), Serializable));
    breakpoint.reached_by(2).await;
    // Pause for longer than the lock wait (4 s) and the transaction timeout (5 s).
    tokio::time::sleep(Duration::from_millis(5100)).await;
    breakpoint.release().await;

    for reply in join_all(buyers).await {
        reply.expect("no panic").is(201);
    }
    shop.stock("gala").await.assert_consistent();
    shop.close().await;
}

/// Serialization failures at a read or commit need rare interleavings, so a SQL function raises them here.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn serializable_retries_after_a_failed_read_or_commit() {
    // Sequences count the calls, because a rollback does not reset them. A deferred trigger intercepts the
    // commit, and a view in place of the table `event` intercepts the read.
    const FAIL_FIRST_READ_AND_COMMIT: &str = "
        create sequence reads; create sequence commits;
        create function refuse_first(calls regclass) returns boolean language plpgsql as $$ begin
            if current_setting('transaction_isolation') = 'serializable' then
                if nextval(calls) = 1 then raise serialization_failure; end if;
            end if;
            return true;
        end $$;
        create function at_commit() returns trigger language plpgsql as $$ begin
            perform refuse_first('commits'); return null;
        end $$;
        create constraint trigger at_commit after insert on hold initially deferred for each row execute function at_commit();
        alter table event rename to stored_event;
        create view event as select * from stored_event where refuse_first('reads')";
    let Some(db) = testkit::postgres().await else { return };
    let shop = Shop::open(&db, 1).await;
    shop.create_event("gala", 1).await;
    let mut connection = sqlx_postgres::PgConnection::connect(db.url()).await.expect("a connection");
    sqlx::raw_sql(FAIL_FIRST_READ_AND_COMMIT).execute(&mut connection).await.expect("the fault is installed");

    shop.place(0, "ana", &cart("ana", &[("gala", 1)]), Serializable).await.is(201);

    // The first commit failed, and the second succeeded.
    let attempts = sqlx::query_scalar::<_, i64>("select last_value from commits").fetch_one(&mut connection);
    assert_eq!(attempts.await.expect("a number"), 2);
    shop.close().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn under_serializable_the_copies_of_a_request_are_one_hold() {
    let Some(db) = testkit::postgres().await else { return };
    let shop = Shop::open(&db, 2).await;
    shop.create_event("gala", 5).await;
    let breakpoint = Breakpoint::at(&shop.urls, SECTION).await;
    let order = cart("ana", &[("gala", 2)]);

    // Both copies read before either writes.
    let copies = [0, 1].map(|instance| shop.place_paused(&breakpoint, instance, "ana", &order, Serializable));
    breakpoint.reached_by(2).await;
    breakpoint.release().await;

    let replies: Vec<_> = join_all(copies).await.into_iter().flatten().collect();
    assert_eq!(count_outcomes(&replies), [("200".to_owned(), 1), ("201".to_owned(), 1)].into());
    assert_eq!(shop.stock("gala").await.available, 3);
    shop.close().await;
}
