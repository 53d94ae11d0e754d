//! Tests PostgreSQL statements whose callers were cancelled.
//!
//! The server keeps running such a statement. The pool must neither open extra sessions meanwhile, nor reuse
//! a connection whose transaction is still open.

use std::time::Duration;

use futures::future::join_all;
use service_db::{Db, with_reader, with_writer};
use sqlx::{Connection as _, Executor as _};
use sqlx_postgres::PgConnection;
use testkit::{Cut, DEADLINE, Relay, eventually};
use tokio::time::timeout;

use crate::support::{READERS, WRITERS, address_of, connect, query_text};

/// Much shorter than the `lock_timeout` of a session, so a statement still waits when its caller gives up.
const CALLER_TIMEOUT: Duration = Duration::from_millis(200);
const COUNT_BLOCKED: &str = "select count(*)::text from pg_stat_activity
    where datname = current_database() and wait_event_type = 'Lock'";

async fn read(db: &Db) -> sqlx::Result<()> {
    with_reader!(db, c => sqlx::query("select from account").execute(c).await.map(drop))
}

async fn write(db: &Db) -> sqlx::Result<()> {
    with_writer!(db, c => sqlx::query("delete from account").execute(c).await.map(drop))
}

/// The table is locked until the result is dropped.
async fn lock_table(url: &str) -> PgConnection {
    let mut holder = PgConnection::connect(url).await.unwrap();
    holder.execute("begin; lock table account").await.unwrap();
    holder
}

async fn wait_for_blocked_sessions(url: &str, count: usize) {
    let has_count = async || (query_text(url, COUNT_BLOCKED).await == count.to_string()).then_some(());
    eventually(DEADLINE, &format!("{count} waiting sessions"), has_count).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow"]
async fn callers_that_give_up_behind_a_locked_table_cause_no_further_sessions() {
    let Some(database) = testkit::postgres().await else { return };
    let db = connect(database.url()).await;
    let holder = lock_table(database.url()).await;

    // Each round abandons far more statements than the pools have connections.
    let mut full_rounds = 0;
    eventually(DEADLINE, "five rounds in which all connections wait", async || {
        let read_and_write = async || tokio::join!(read(&db), write(&db));
        join_all((0..40).map(|_| timeout(CALLER_TIMEOUT, read_and_write()))).await;
        let waiting: usize = query_text(database.url(), COUNT_BLOCKED).await.parse().unwrap();
        assert!(waiting <= WRITERS + READERS, "{waiting} sessions wait");
        if waiting == WRITERS + READERS {
            full_rounds += 1;
        }
        (full_rounds == 5).then_some(())
    })
    .await;

    // Both pools recover once the table is unlocked.
    drop(holder);
    read(&db).await.unwrap();
    write(&db).await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_connection_of_an_abandoned_snapshot_is_used_again_without_its_transaction() {
    const PID_AND_ISOLATION: &str = "select pg_backend_pid(), current_setting('transaction_isolation')";
    let Some(database) = testkit::postgres().await else { return };
    let db = connect(database.url()).await;

    // Abandon a snapshot as soon as it has reported its session's process id.
    let (pid_tx, pid_rx) = tokio::sync::oneshot::channel::<i32>();
    let snapshot = async {
        service_db::with_snapshot!(db, c => {
            pid_tx.send(sqlx::query_scalar(PID_AND_ISOLATION).fetch_one(c).await?).unwrap();
            std::future::pending::<sqlx::Result<()>>().await
        })
    };
    let pid = tokio::select! {
        result = snapshot => panic!("{result:?}"),
        pid = pid_rx => pid.unwrap(),
    };

    // Read on both connections until that session is reused. The snapshot's level was `repeatable read`.
    let read_state = async || -> (i32, String) {
        with_reader!(db, c => sqlx::query_as(PID_AND_ISOLATION).fetch_one(c).await).unwrap()
    };
    let (_, isolation) = eventually(DEADLINE, "the same session", async || {
        join_all([read_state(), read_state()]).await.into_iter().find(|(session, _)| *session == pid)
    })
    .await;
    assert_eq!(isolation, "read committed");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_waiting_session_ends_with_its_socket() {
    const SUPPORTS_SOCKET_CHECK: &str =
        "select (current_setting('server_version_num')::int >= 140000 and version() ~ 'linux')::text";
    let Some(database) = testkit::postgres().await else { return };
    connect(database.url()).await.close().await;
    if query_text(database.url(), SUPPORTS_SOCKET_CHECK).await != "true" {
        return testkit::skip_on_this_system("PostgreSQL 14 or newer on Linux");
    }

    let _holder = lock_table(database.url()).await;
    let mut waiter = service_db::connect_to_postgres(database.url()).await.unwrap();
    tokio::select! {
        result = waiter.execute("set lock_timeout = 0; select from account") => panic!("{result:?}"),
        () = wait_for_blocked_sessions(database.url(), 1) => {}
    }

    drop(waiter);
    wait_for_blocked_sessions(database.url(), 0).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow"]
async fn connections_that_die_silently_during_abandoned_reads_are_replaced() {
    let Some(database) = testkit::postgres().await else { return };
    let relay = Relay::start("127.0.0.1:0", address_of(&database)).await.unwrap();
    let db = connect(&format!("{}?host=127.0.0.1&port={}", database.url(), relay.address.port())).await;
    let holder = lock_table(database.url()).await;
    tokio::select! {
        result = join_all([read(&db), read(&db)]) => panic!("{result:?}"),
        () = wait_for_blocked_sessions(database.url(), READERS) => {}
    }

    // The reads are now abandoned, and the proxy silently stops forwarding their connections.
    relay.cut(Cut::Forget).await;
    drop(holder);
    eventually(DEADLINE, "a read", async || read(&db).await.ok()).await;
}
