//! The table `fence`: what its stored tokens do to later locks, and which rows may be deleted.

use std::time::Duration;

use guard::{ClientConfig, Guards, fence};
use service_db::{Db, with_writer};
use testkit::{LockCluster, TestDb};
use ticketing_types::ChargeStrategy;

async fn fence_with(database: &TestDb, insert: &'static str) -> Db {
    let db = Db::connect(database.url(), ticketing_migrations::BILLING).await.expect("a database");
    with_writer!(db, c => sqlx::query(insert).execute(c).await.map(drop)).expect("rows");
    db
}

/// A lock cluster that has lost its data grants tokens below the stored ones.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn after_reading_a_higher_token_the_next_lock_gets_a_token_above_it() {
    const STORED: i64 = 1 << 60;
    let (cluster, database) = (LockCluster::start(1).await, testkit::sqlite());
    let db = fence_with(&database, "insert into fence (name, token) values ('p', 1 << 60)").await;
    let guards = Guards::new(ClientConfig::new(cluster.urls()));
    let enter = async || {
        let wait = Duration::from_secs(60);
        guards.enter_charge(ChargeStrategy::Raft, "payment/p".to_owned(), wait).await.expect("free")
    };
    let mut first = enter().await;
    assert!(first.rule.fencing_token() < Some(STORED));
    assert_eq!(fence::read(&db, "p", &mut first).await.expect("a read"), None);
    drop(first);

    let mut next = enter().await;
    let token = next.rule.fencing_token().expect("a token");
    assert!(token > STORED, "{token}");
    assert_eq!([token - 1, token, token + 1].map(|newest| next.learn_token(newest)), [false, false, true]);
    drop(next);
    guards.close().await;
    cluster.shutdown().await;
}

/// Without its row, a purchase or payment could be created a second time.
#[tokio::test]
async fn only_rows_without_an_owner_are_deleted() {
    let database = testkit::sqlite();
    let rows = "insert into fence (name, token, owner) values ('a', 7, null), ('b', 7, null), ('c', 7, 'p')";
    let db = fence_with(&database, rows).await;
    let token = async |name| fence::show(&db, name).await.expect("a read").0;

    fence::delete_unused(&db, "a").await;
    fence::delete_unused(&db, "c").await;
    assert_eq!([token("a").await, token("b").await, token("c").await], [0, 7, 7]);
    fence::delete_all_unused(db.clone()).await;
    assert_eq!([token("b").await, token("c").await], [0, 7]);
}
