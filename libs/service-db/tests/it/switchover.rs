//! Tests a PostgreSQL switchover: a standby is promoted, and the old primary stays up with stale data.

use service_db::{Db, is_retryable, with_tx, with_writer};
use testkit::{DEADLINE, Relay, eventually};
use tokio::sync::Barrier;

use crate::support::{NewAccount, address_of, connect, owners, query_text};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow"]
async fn all_connections_follow_the_primary_and_none_returns_to_the_old_one() {
    let (Some(old_primary), Some(new_primary)) =
        tokio::join!(testkit::own_postgres(), testkit::own_postgres())
    else {
        return;
    };

    // Three instances use the old primary: two know both hosts, and one knows only a proxy.
    let proxy = Relay::start("127.0.0.1:0", address_of(&old_primary)).await.unwrap();
    let url = format!("postgres://postgres@{},{}/postgres", old_primary.host(), new_primary.host());
    let reader = connect(&url).await;
    let writer = connect(&url).await;
    let behind_proxy = connect(&format!("postgres://postgres@{}/postgres", proxy.address)).await;
    for db in [&reader, &writer, &behind_proxy] {
        db.ping().await.unwrap();
    }

    // Promote the standby.
    new_primary.follow(&old_primary).await;
    new_primary.administer(&["select pg_promote()"]).await;
    proxy.lead_to(address_of(&new_primary));

    // Begin two transactions on the old primary, then make it read-only. Unlike after `alter system`, the
    // sessions that are open can still write.
    let begin = async || {
        writer.begin_with("begin; set local idle_in_transaction_session_timeout = 0").await.unwrap().unwrap()
    };
    let mut first_tx = begin().await;
    let second_tx = begin().await;
    old_primary.administer(&["alter role postgres set default_transaction_read_only = on"]).await;

    // New writes and reads go to the new primary.
    NewAccount::new("ana", 1).insert(&writer).await.unwrap();
    assert_eq!(owners(&reader).await.len(), 1);

    // A transaction on the old primary cannot commit.
    with_tx!(first_tx, c => sqlx::query("delete from account").execute(c).await.map(drop)).unwrap();
    assert!(is_retryable(&first_tx.commit(()).finish().await.unwrap_err()));

    // A write rejection, which the old server can still send, must not make that server the primary again.
    const RAISE_READ_ONLY: &str = "do $$ begin raise read_only_sql_transaction; end $$";
    with_writer!(writer, c => sqlx::query(RAISE_READ_ONLY).execute(c).await.map(drop)).unwrap_err();
    assert!(is_retryable(&second_tx.commit(()).finish().await.unwrap_err()));

    // The instance behind the proxy follows once it opens a new connection.
    assert_no_stale_write_is_acknowledged(&behind_proxy).await;
    assert_eq!(owners(&behind_proxy).await.len(), 1);

    // The old primary stays rejected, even when it is writable again and the new one is gone.
    old_primary
        .administer(&["set default_transaction_read_only = off", "alter role postgres reset all"])
        .await;
    drop(new_primary);
    let former_primary_error =
        async || writer.ping().await.err().filter(|error| error.to_string().contains("former primary"));
    eventually(DEADLINE, "the refusal of the old primary", former_primary_error).await;
    NewAccount::new("bob", 1).insert(&writer).await.unwrap_err();
    let old_url = format!("postgres://postgres@{}", old_primary.host());
    assert_eq!(query_text(&old_url, "select count(*)::text from account").await, "0");
}

/// Runs two statements at once on the write pool. One takes the pooled connection to the old primary, so the
/// other connects to the new one. Only the new primary has an account, so a count of 0 must not be returned.
async fn assert_no_stale_write_is_acknowledged(db: &Db) {
    const SQL: &str = "select count(*) from account";
    let barrier = &Barrier::new(2);
    let count = async || -> sqlx::Result<i64> {
        with_writer!(db, c => { barrier.wait().await; sqlx::query_scalar(SQL).fetch_one(c).await })
    };

    let (first, second) = tokio::join!(count(), count());
    for result in [first, second] {
        match result {
            Ok(accounts) => assert_eq!(accounts, 1),
            Err(error) => assert!(service_db::is_outcome_unknown(&error), "{error}"),
        }
    }
}
