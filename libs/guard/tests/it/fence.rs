//! The table `fence`: what its stored tokens do to later locks, and which rows may be deleted.
//!
//! Checkout and billing keep one row per purchase key or payment id. It has the highest fencing token of any
//! reader, and its *owner*: the purchase or payment that was created, if any.

use std::time::Duration;

use guard::{ClientConfig, Guards, fence};
use service_db::{Db, with_writer};
use testkit::{DEADLINE, LockCluster, TestDb};
use ticketing_types::{ChargeStrategy, Strategy};

async fn connect_and_insert(database: &TestDb, insert: &'static str) -> Db {
    let db = Db::connect(database.url(), migrations::BILLING).await.expect("a database");
    with_writer!(db, c => sqlx::query(insert).execute(c).await.map(drop)).expect("rows");
    db
}

/// A lock cluster that has lost its data grants tokens below the stored ones.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn after_reading_a_higher_token_the_next_lock_gets_a_token_above_it() {
    const STORED_TOKEN: i64 = 1 << 60;
    let cluster = LockCluster::start(1).await;
    let database = testkit::sqlite();
    let db = connect_and_insert(&database, "insert into fence (name, token) values ('p', 1 << 60)").await;
    let guards = Guards::new(ClientConfig::new(cluster.urls()));
    let enter = async || {
        let wait = Duration::from_secs(60);
        guards.enter_charge(ChargeStrategy::Raft, "payment/p".to_owned(), wait).await.expect("free")
    };

    let mut first = enter().await;
    assert!(first.rule.fencing_token() < Some(STORED_TOKEN));
    assert_eq!(fence::read(&db, "p", &mut first).await.expect("a read"), None);
    drop(first);

    // That read found the stored token, and raised the client's token floor to it.
    let mut next = enter().await;
    let token = next.rule.fencing_token().expect("a token");
    assert!(token > STORED_TOKEN, "{token}");

    // `learn_token` returns whether the holder's token is stale: lower than the stored one.
    assert!(!next.learn_token(token - 1));
    assert!(!next.learn_token(token));
    assert!(next.learn_token(token + 1));

    drop(next);
    guards.close().await;
    cluster.shutdown().await;
}

/// Requests that share a grant share its token, so the database would reject the next write, too.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_lock_with_a_stale_token_is_not_handed_off() {
    let cluster = LockCluster::start(1).await;
    // A long TTL and handoff window, so that only a stale token can prevent the handoff.
    let config = ClientConfig { ttl: DEADLINE, ..ClientConfig::new(cluster.urls()) };
    let guards = Guards::new(config).with_handoff(DEADLINE);
    let names = ["event/1".to_owned()];
    let enter =
        async || guards.enter(Strategy::Raft, &names, Duration::from_secs(60)).await.expect("the lock");

    let mut first = enter().await;
    let token = first.rule.fencing_token().expect("a token");
    assert!(!first.learn_token(token));
    // With `biased`, the next request is in the queue before the holder leaves.
    let (mut second, ()) = tokio::join!(biased; enter(), async { drop(first) });
    assert_eq!(second.rule.fencing_token(), Some(token), "a lock with a valid token is handed off");

    let stored = token + 1_000;
    assert!(second.learn_token(stored));
    let (third, ()) = tokio::join!(biased; enter(), async { drop(second) });
    assert!(third.rule.fencing_token() > Some(stored), "the stale token was handed off: {:?}", third.rule);

    drop(third);
    guards.close().await;
    cluster.shutdown().await;
}

/// Without its row, a purchase or payment could be created a second time.
#[tokio::test]
async fn only_rows_without_an_owner_are_deleted() {
    let database = testkit::sqlite();
    let rows = "insert into fence (name, token, owner) values ('a', 7, null), ('b', 7, null), ('c', 7, 'p')";
    let db = connect_and_insert(&database, rows).await;
    // A missing row reads as token 0.
    let stored_token = async |name| {
        let (token, _owner) = fence::show(&db, name).await.expect("a read");
        token
    };

    fence::delete_unused(&db, "a").await;
    fence::delete_unused(&db, "c").await;
    assert_eq!(stored_token("a").await, 0);
    assert_eq!(stored_token("b").await, 7, "only the named row is deleted");
    assert_eq!(stored_token("c").await, 7, "a row with an owner stays");

    fence::delete_all_unused(db.clone()).await;
    assert_eq!(stored_token("b").await, 0);
    assert_eq!(stored_token("c").await, 7, "a row with an owner stays");
}
