//! Buyers wait for a PostgreSQL lock inside their instance, so they do not exhaust its connection pool.

use std::time::Duration;

use futures::future::join_all;
use guard::{ClientConfig, Guards};
use service_db::{Db, with_reader, with_tx};
use testkit::{DEADLINE, eventually};
use ticketing_types::Strategy;

use crate::shop::{Shop, cart, outcomes};

/// Far more than an instance's connection pool size.
const BUYERS: u64 = 20;
/// The longest wait for a lock that inventory allows.
const LOCK_WAIT: Duration = Duration::from_secs(60);
const WAITING_IN_DATABASE: &str =
    "select count(*) from pg_stat_activity where datname = current_database() and wait_event_type = 'Lock'";

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn another_event_sells_while_more_buyers_than_connections_wait_for_a_lock_of_the_database() {
    let Some(server) = testkit::postgres().await else { return };
    let shop = Shop::open_with(&server, 1, |config| config.guard.lock_wait = LOCK_WAIT).await;
    let db = Db::connect(server.url(), ticketing_migrations::INVENTORY).await.expect("a database");
    let other_instance = Guards::new(ClientConfig::default()).in_database(db.clone());
    for strategy in [Strategy::Row, Strategy::Advisory] {
        let (gala, opera) = (format!("gala-{strategy}"), format!("opera-{strategy}"));
        shop.event(&gala, 5).await;
        shop.event(&opera, 1).await;

        // Another instance holds the lock of the gala. PostgreSQL must not end its idle transaction.
        let mut holder =
            other_instance.enter(strategy, &[format!("event/{gala}")], LOCK_WAIT).await.expect("free");
        let mut tx = holder.transaction().await.expect("a lock").expect("its transaction");
        let no_limit = "set local idle_in_transaction_session_timeout = 0";
        with_tx!(tx, c => sqlx::query(no_limit).execute(c).await.map(drop)).expect("a setting");

        let buy =
            async |id: String, event: &str| shop.place(0, &id, &cart(&id, &[(event, 1)]), strategy).await;
        let crowd = join_all((0..BUYERS).map(|number| buy(format!("{gala}-{number}"), &gala)));
        let meanwhile = async {
            let all_wait = async || shop.open_requests().await >= BUYERS && waiting_in(&db).await > 0;
            eventually(DEADLINE, "the waiting buyers", async || all_wait().await.then_some(())).await;
            buy(format!("{opera}-ann"), &opera).await.is(201);
            assert_eq!(waiting_in(&db).await, 1, "{strategy}");
            drop((tx, holder));
        };
        let counts = outcomes(&tokio::join!(crowd, meanwhile).0);
        assert_eq!(counts, [("201".to_owned(), 5), ("409 sold-out".to_owned(), 15)].into(), "{strategy}");
    }
    shop.close().await;
}

async fn waiting_in(db: &Db) -> i64 {
    with_reader!(db, c => sqlx::query_scalar(WAITING_IN_DATABASE).fetch_one(c).await).expect("a count")
}
