//! Buyers who want the same PostgreSQL lock queue in their instance's memory, and only the first waits in
//! the database. So they do not exhaust the connection pool.

use std::time::Duration;

use futures::future::join_all;
use guard::{ClientConfig, Guards};
use service_db::{Db, with_reader, with_tx};
use testkit::{DEADLINE, eventually};
use ticketing_types::Strategy;

use crate::shop::{Shop, cart, count_outcomes};

/// Far more than an instance's connection pool size.
const BUYERS: u64 = 20;
/// The longest wait for a lock that inventory allows.
const LOCK_WAIT: Duration = Duration::from_secs(60);
const COUNT_BLOCKED_CONNECTIONS: &str =
    "select count(*) from pg_stat_activity where datname = current_database() and wait_event_type = 'Lock'";

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn another_event_sells_while_more_buyers_than_connections_wait_for_a_lock_of_the_database() {
    let Some(server) = testkit::postgres().await else { return };
    let shop = Shop::open_with(&server, 1, |config| config.guard.lock_wait = LOCK_WAIT).await;
    let db = Db::connect(server.url(), migrations::INVENTORY).await.expect("a database");
    let other_instance = Guards::new(ClientConfig::default()).in_database(db.clone());

    for strategy in [Strategy::Row, Strategy::Advisory] {
        let gala = format!("gala-{strategy}");
        let opera = format!("opera-{strategy}");
        shop.create_event(&gala, 5).await;
        shop.create_event(&opera, 1).await;

        // Another instance holds the lock of the gala. PostgreSQL must not end its idle transaction.
        let mut holder =
            other_instance.enter(strategy, &[format!("event/{gala}")], LOCK_WAIT).await.expect("a free lock");
        let mut tx = holder.transaction().await.expect("a lock").expect("the lock's transaction");
        let no_timeout = "set local idle_in_transaction_session_timeout = 0";
        with_tx!(tx, c => sqlx::query(no_timeout).execute(c).await.map(drop)).expect("a setting");

        let buy =
            async |id: String, event: &str| shop.place(0, &id, &cart(&id, &[(event, 1)]), strategy).await;
        let gala_buyers = join_all((0..BUYERS).map(|number| buy(format!("{gala}-{number}"), &gala)));
        let buy_opera_then_unlock = async {
            let are_all_waiting = async || {
                shop.requests_in_flight().await >= BUYERS && count_blocked_connections(&db).await > 0
            };
            eventually(DEADLINE, "the waiting buyers", async || are_all_waiting().await.then_some(())).await;

            // The opera still sells, because only one of the gala's buyers occupies a connection.
            buy(format!("{opera}-ann"), &opera).await.is(201);
            assert_eq!(count_blocked_connections(&db).await, 1, "{strategy}");
            drop((tx, holder));
        };
        let (replies, ()) = tokio::join!(gala_buyers, buy_opera_then_unlock);

        // The gala has 5 seats for its 20 buyers.
        let counts = count_outcomes(&replies);
        assert_eq!(counts, [("201".to_owned(), 5), ("409 sold-out".to_owned(), 15)].into(), "{strategy}");
    }
    shop.close().await;
}

/// Returns how many connections are waiting for a lock inside PostgreSQL.
async fn count_blocked_connections(db: &Db) -> i64 {
    with_reader!(db, c => sqlx::query_scalar(COUNT_BLOCKED_CONNECTIONS).fetch_one(c).await).expect("a count")
}
