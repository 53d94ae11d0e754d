//! Tests commits, rollbacks, retries and cancelled transactions.

use std::{
    future::pending,
    sync::atomic::{AtomicBool, Ordering},
    time::Duration,
};

use futures::join;
use service_db::{is_outcome_unknown, is_retryable, with_reader, with_snapshot, with_tx, with_writer};
use tokio::sync::{Barrier, Notify};

use crate::support::{NewAccount, add_to_balance, balance, connect, owners, run_sql, set_balance};

testkit::for_each_engine! {
    async fn a_commit_persists_its_writes_and_a_rollback_discards_them(database: testkit::TestDb) {
        let db = connect(database.url()).await;
        db.ping().await.unwrap();
        NewAccount::new("ann", 1).insert(&db).await.unwrap();
        NewAccount::new("ann", 2).insert(&db).await.unwrap();
        NewAccount::new("bob", 5).insert(&db).await.unwrap();

        // `owners` sums each owner's account numbers.
        let before = [("ann".to_owned(), 3), ("bob".to_owned(), 5)];
        let transaction = db.write(|mut tx| {
            let db = &db;
            let before = &before;
            async move {
                let deleted = with_tx!(tx, c => {
                    sqlx::query("delete from account").execute(c).await.map(|done| done.rows_affected())
                })?;
                // Readers continue meanwhile, and see what was committed.
                assert_eq!(owners(db).await, *before);
                Ok(tx.rollback(deleted))
            }
        });
        assert_eq!(transaction.await.unwrap(), 3);
        assert_eq!(owners(&db).await, before);
        db.close().await;
    }

    async fn a_snapshot_does_not_see_what_is_committed_between_its_queries(database: testkit::TestDb) {
        const COUNT: &str = "select count(*) from account";
        let db = connect(database.url()).await;
        for expected in [0, 1] {
            let counts: (i64, i64) = with_snapshot!(db, c => {
                let before = sqlx::query_scalar(COUNT).fetch_one(&mut *c).await?;
                NewAccount::new("ann", expected).insert(&db).await?;
                Ok((before, sqlx::query_scalar(COUNT).fetch_one(&mut *c).await?))
            })
            .unwrap();
            assert_eq!(counts, (expected, expected));
        }
        db.close().await;
    }

    async fn a_statement_after_an_error_is_a_mistake_and_not_a_busy_database(database: testkit::TestDb) {
        let db = connect(database.url()).await;
        let transaction = db.write(|mut tx| async move {
            with_tx!(tx, c => sqlx::query("select nonsense").execute(c).await.map(drop)).unwrap_err();
            with_tx!(tx, c => sqlx::query("select 1").execute(c).await.map(drop))?;
            Ok(tx.commit(()))
        });

        let error = transaction.await.unwrap_err();
        assert!(!is_retryable(&error), "{error}");
        assert!(error.to_string().contains("transaction"), "{error}");
    }

    async fn several_queries_share_one_transaction_by_reborrowing(database: testkit::TestDb) {
        let db = connect(database.url()).await;
        NewAccount::new("ann", 1).insert(&db).await.unwrap();
        let transaction = db.write(|mut tx| async move {
            let number: i64 = with_tx!(tx, c => async {
                sqlx::query("update account set number = number + 1").execute(&mut *c).await?;
                sqlx::query_scalar("select number from account").fetch_one(&mut *c).await
            }.await)?;
            Ok(tx.commit(number))
        });
        assert_eq!(transaction.await.unwrap(), 2);
    }

    async fn a_caller_that_is_dropped_leaves_nothing_and_does_not_keep_others_from_writing(
        database: testkit::TestDb
    ) {
        let db = connect(database.url()).await;
        let account = NewAccount::new("ann", 1);
        account.insert(&db).await.unwrap();

        // Cancel a transaction after its write, before its commit.
        let has_written = Notify::new();
        let stuck_write = db.write(|mut tx| {
            let has_written = &has_written;
            async move {
                set_balance(&mut tx, account.id, 99).await?;
                has_written.notify_one();
                pending::<()>().await;
                Ok(tx.commit(()))
            }
        });
        tokio::select! {
            _ = stuck_write => unreachable!("it waits for ever"),
            () = has_written.notified() => {}
        }

        add_to_balance(&db, account.id, 1).await.unwrap();
        assert_eq!(balance(&db, account.id).await, 1);
    }

    async fn closing_waits_for_the_transaction_in_progress(database: testkit::TestDb) {
        let db = connect(database.url()).await;
        let account = NewAccount::new("ann", 1);
        account.insert(&db).await.unwrap();

        let begun = Notify::new();
        let closing = Notify::new();
        let is_written = AtomicBool::new(false);
        let write = async {
            let transaction = db.write(|mut tx| {
                let begun = &begun;
                let closing = &closing;
                let is_postgres = db.engine() == service_db::Engine::Postgres;
                async move {
                    if is_postgres {
                        // A stall must not end this transaction, because a closed pool allows no retry.
                        const NO_LIMIT: &str = "set local idle_in_transaction_session_timeout = 0";
                        with_tx!(tx, c => sqlx::query(NO_LIMIT).execute(c).await.map(drop))?;
                    }
                    begun.notify_one();
                    closing.notified().await;
                    set_balance(&mut tx, account.id, 7).await?;
                    Ok(tx.commit(()))
                }
            });
            transaction.await.unwrap();
            is_written.store(true, Ordering::Relaxed);
        };

        let close = async {
            begun.notified().await;
            // `close` is polled first, so it is already waiting when the transaction continues.
            join!(db.close(), async { closing.notify_one() });
            assert!(is_written.load(Ordering::Relaxed));
        };

        join!(write, close);
        assert_eq!(balance(&connect(database.url()).await, account.id).await, 7);
    }
}

/// The server terminates the session during the commit, without reporting the outcome.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_commit_whose_connection_breaks_is_an_unknown_outcome() {
    let Some(database) = testkit::postgres().await else { return };
    let db = connect(database.url()).await;
    testkit::break_commits(database.url(), "account").await;

    let error = NewAccount::new("ann", 1).insert(&db).await.unwrap_err();
    assert!(is_outcome_unknown(&error), "{error:?}");
    assert!(!is_retryable(&error), "{error:?}");
}

/// The server sleeps instead of responding. The clock is paused, so each timeout expires at once.
#[tokio::test]
async fn a_server_that_never_responds_keeps_neither_its_caller_nor_the_others_waiting() {
    const SLEEP: &str = "select pg_sleep(600)";
    /// On the paused clock, the timeouts of a read, a write and `close` must add up to less than this.
    const TOTAL_TIMEOUT: Duration = Duration::from_secs(60);
    let Some(database) = testkit::postgres().await else { return };
    let db = connect(database.url()).await;
    NewAccount::new("ann", 1).insert(&db).await.unwrap();
    db.ping().await.unwrap();
    tokio::time::pause();
    let read_write_close = async {
        let read = with_reader!(db, c => sqlx::query(SLEEP).execute(c).await.map(|_| ()));
        let written = with_writer!(db, c => sqlx::query(SLEEP).execute(c).await.map(|_| ()));
        db.close().await;
        (read, written)
    };
    let (read, written) = tokio::time::timeout(TOTAL_TIMEOUT, read_write_close)
        .await
        .expect("the read, write and close end in time");

    read.unwrap_err();
    let write_error = written.unwrap_err();
    assert!(is_outcome_unknown(&write_error), "{write_error:?}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_transaction_is_retried_if_its_connection_breaks_before_the_commit() {
    let Some(database) = testkit::postgres().await else { return };
    let db = connect(database.url()).await;
    let account = NewAccount::new("ann", 1);
    account.insert(&db).await.unwrap();

    let is_first_attempt = AtomicBool::new(true);
    let transaction = db.write(|mut tx| {
        let is_first_attempt = &is_first_attempt;
        async move {
            set_balance(&mut tx, account.id, 7).await?;
            if is_first_attempt.swap(false, Ordering::Relaxed) {
                with_tx!(tx, c => {
                    sqlx::query("select pg_terminate_backend(pg_backend_pid())").execute(c).await.map(|_| ())
                })?;
            }
            Ok(tx.commit(()))
        }
    });
    transaction.await.unwrap();
    assert_eq!(balance(&db, account.id).await, 7);
}

/// PostgreSQL aborts one of the two, and `Db::write` retries it. SQLite has one writer, so cannot deadlock.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn two_deadlocked_transactions_both_succeed_eventually() {
    let Some(database) = testkit::postgres().await else { return };
    let db = connect(database.url()).await;
    let ann = NewAccount::new("ann", 1);
    let bob = NewAccount::new("bob", 1);
    ann.insert(&db).await.unwrap();
    bob.insert(&db).await.unwrap();

    // Each transaction locks one row, waits for the other to do the same, and then needs the other row.
    let both_begun = Barrier::new(2);
    let is_first_attempt = [AtomicBool::new(true), AtomicBool::new(true)];
    let write = |index: usize, ids: [uuid::Uuid; 2]| {
        let db = &db;
        let both_begun = &both_begun;
        let is_first_attempt = &is_first_attempt[index];
        db.write(move |mut tx| async move {
            set_balance(&mut tx, ids[0], 7).await?;
            if is_first_attempt.swap(false, Ordering::Relaxed) {
                both_begun.wait().await;
            }
            set_balance(&mut tx, ids[1], 7).await?;
            Ok(tx.commit(()))
        })
    };

    let (first, second) = join!(write(0, [ann.id, bob.id]), write(1, [bob.id, ann.id]));
    first.unwrap();
    second.unwrap();
}

#[tokio::test]
async fn a_serialization_failure_keeps_the_connections_open() {
    const INSERT: &str = "insert into seat select count(*) from seat returning pg_backend_pid()";
    let Some(server) = testkit::postgres().await else { return };
    let db = connect(server.url()).await;
    run_sql(server.url(), "create table seat (number bigint)").await;
    let insert = async || {
        let begin = "begin isolation level serializable; set local idle_in_transaction_session_timeout = 0";
        let mut tx = db.begin_with(begin).await.unwrap().unwrap();
        let session: i32 = with_tx!(tx, c => sqlx::query_scalar(INSERT).fetch_one(c).await).unwrap();
        (tx, session)
    };

    // Each transaction reads the table that the other one writes, so only one can commit.
    let (first, _) = insert().await;
    let (second, session) = insert().await;
    first.commit(()).finish().await.unwrap();
    assert!(is_retryable(&second.commit(()).finish().await.unwrap_err()));

    let (_third, next_session) = insert().await;
    assert_eq!(next_session, session);
}

#[tokio::test]
async fn a_snapshot_may_take_30_seconds() {
    let folder = tempfile::tempdir().unwrap();
    let db = connect(&service_db::sqlite_url(&folder.path().join("slow.db"))).await;

    // 11 seconds exceed the timeout of an ordinary read, and 31 that of a snapshot.
    for (seconds, should_succeed) in [(11, true), (31, false)] {
        let read = with_snapshot!(db, _c => {
            tokio::time::pause();
            tokio::time::sleep(Duration::from_secs(seconds)).await;
            tokio::time::resume();
            Ok(())
        });
        assert_eq!(read.is_ok(), should_succeed, "{seconds} seconds");
    }
}
