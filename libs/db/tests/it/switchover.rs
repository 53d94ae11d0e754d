//! A standby is promoted, and the old primary stays up with stale data.

use service_db::{Db, is_retryable, with_tx, with_writer};
use testkit::{DEADLINE, Relay, eventually};
use tokio::sync::Barrier;

use crate::support::{NewAccount, address_of, connect, owners, query_text};

#[thorough::only]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn all_connections_follow_the_primary_and_none_returns_to_the_old_one() {
    let (Some(old), Some(new)) = tokio::join!(testkit::own_postgres(), testkit::own_postgres()) else {
        return;
    };
    let proxy = Relay::start("127.0.0.1:0", address_of(&old)).await.unwrap();
    let url = format!("postgres://postgres@{},{}/postgres", old.host(), new.host());
    let (only_reads, writes) = (connect(&url).await, connect(&url).await);
    let behind_proxy = connect(&format!("postgres://postgres@{}/postgres", proxy.address)).await;
    for db in [&only_reads, &writes, &behind_proxy] {
        db.ping().await.unwrap();
    }
    new.follow(&old).await;
    new.administer(&["select pg_promote()"]).await;
    proxy.lead_to(address_of(&new));
    // Unlike after `alter system`, the sessions that are open can still write.
    let begin = async || {
        writes.begin_with("begin; set local idle_in_transaction_session_timeout = 0").await.unwrap().unwrap()
    };
    let (mut begun, begun_too) = (begin().await, begin().await);
    old.administer(&["alter role postgres set default_transaction_read_only = on"]).await;

    NewAccount::of("ana", 1).insert(&writes).await.unwrap();
    assert_eq!(owners(&only_reads).await.len(), 1);
    with_tx!(begun, c => sqlx::query("delete from account").execute(c).await.map(drop)).unwrap();
    assert!(is_retryable(&begun.commit(()).finish().await.unwrap_err()));
    // A write rejection, which the old server can still send, must not make that server the primary again.
    const REFUSE: &str = "do $$ begin raise read_only_sql_transaction; end $$";
    with_writer!(writes, c => sqlx::query(REFUSE).execute(c).await.map(drop)).unwrap_err();
    assert!(is_retryable(&begun_too.commit(()).finish().await.unwrap_err()));
    a_write_in_progress_has_an_unknown_outcome(&behind_proxy).await;
    assert_eq!(owners(&behind_proxy).await.len(), 1);

    old.administer(&["set default_transaction_read_only = off", "alter role postgres reset all"]).await;
    drop(new);
    let is_refused =
        async || writes.ping().await.err().filter(|why| why.to_string().contains("former primary"));
    eventually(DEADLINE, "the refusal of the old primary", is_refused).await;
    NewAccount::of("bob", 1).insert(&writes).await.unwrap_err();
    assert_eq!(
        query_text(&format!("postgres://postgres@{}", old.host()), "select count(*)::text from account")
            .await,
        "0"
    );
}

/// One write takes the pooled connection, so the other one opens a connection to the new primary.
async fn a_write_in_progress_has_an_unknown_outcome(db: &Db) {
    const SQL: &str = "select count(*) from account";
    let both = &Barrier::new(2);
    let count = async || -> sqlx::Result<i64> {
        with_writer!(db, c => { both.wait().await; sqlx::query_scalar(SQL).fetch_one(c).await })
    };
    for result in <[_; 2]>::from(tokio::join!(count(), count())) {
        match result {
            Ok(accounts) => assert_eq!(accounts, 1),
            Err(error) => assert!(service_db::is_outcome_unknown(&error), "{error}"),
        }
    }
}
