//! Tests recovery from PostgreSQL outages: ended sessions, broken connections, and a server that does not
//! accept writes. "Ready" means that [`Db::ping`] succeeds.

use std::time::Duration;

use futures::future::join_all;
use service_db::{Db, Migrations, problem, with_reader, with_writer};
use sqlx::SqlSafeStr as _;
use sqlx::migrate::{Migration, MigrationType, Migrator};
use testkit::{Cut, DEADLINE, Relay, eventually};
use tokio::sync::Barrier;

use crate::support::{
    MIGRATIONS, NewAccount, READERS, WRITERS, address_of, connect, open_error, owners, query_text, run_sql,
};

/// Runs an autocommit statement.
async fn write(db: &Db) -> sqlx::Result<()> {
    with_writer!(db, c => sqlx::query("update account set number = number + 1").execute(c).await.map(drop))
}

/// A way to use a pooled connection.
#[derive(Clone, Copy, Debug)]
enum Access {
    Read,
    Write,
    Begin,
}

/// Checks that each kind of access succeeds as the first one after `cut` breaks all pooled connections.
async fn assert_recovers_from(db: &Db, cut: impl AsyncFn()) {
    const SLOW_QUERY: &str = "select pg_sleep(0.02)";
    NewAccount::new("ana", 0).insert(db).await.unwrap();
    for access in [Access::Read, Access::Write, Access::Begin] {
        // Overlapping slow queries fill both pools.
        let open_connections = async |_| {
            with_writer!(db, c => sqlx::query(SLOW_QUERY).execute(c).await.map(drop)).unwrap();
            with_reader!(db, c => sqlx::query(SLOW_QUERY).execute(c).await.map(drop)).unwrap();
        };
        join_all((0..WRITERS).map(open_connections)).await;
        cut().await;

        let result = match access {
            Access::Read => db.ping().await,
            Access::Write => write(db).await,
            Access::Begin => db.begin_with("begin").await.map(drop),
        };
        assert!(result.is_ok(), "{access:?}: {result:?}");
    }

    // The write incremented the number exactly once.
    assert_eq!(owners(db).await, [("ana".to_owned(), 1)]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_session_that_an_administrator_has_ended_is_replaced() {
    let Some(database) = testkit::postgres().await else { return };
    assert_recovers_from(&connect(database.url()).await, async || database.end_sessions().await).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_session_that_was_idle_for_too_long_is_replaced() {
    const LIMIT: &str = "set idle_session_timeout = 250";
    const COUNT_OTHER_SESSIONS: &str = "select count(*)::text from pg_stat_activity \
        where datname = current_database() and pid <> pg_backend_pid()";
    let Some(database) = testkit::postgres().await else { return };
    let db = connect(database.url()).await;
    let let_sessions_expire = async || {
        // The sessions get the timeout only now, so that none ends while the test uses it. The barriers make
        // each statement use a different connection, so every pooled session gets it.
        let writers = &Barrier::new(WRITERS);
        let readers = &Barrier::new(READERS);
        let limit_writer = async |_| {
            with_writer!(db, c => { writers.wait().await; sqlx::query(LIMIT).execute(c).await.map(drop) })
                .unwrap();
        };
        let limit_reader = async |_| {
            with_reader!(db, c => { readers.wait().await; sqlx::query(LIMIT).execute(c).await.map(drop) })
                .unwrap();
        };
        tokio::join!(join_all((0..WRITERS).map(limit_writer)), join_all((0..READERS).map(limit_reader)));
        let all_ended =
            async || (query_text(database.url(), COUNT_OTHER_SESSIONS).await == "0").then_some(());
        eventually(DEADLINE, "the end of all sessions", all_ended).await;
    };
    assert_recovers_from(&db, let_sessions_expire).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow"]
async fn a_connection_that_a_proxy_has_closed_or_forgotten_is_replaced() {
    let check = async |cut, idle| {
        let Some(database) = testkit::postgres().await else { return };
        let relay = Relay::start("127.0.0.1:0", address_of(&database)).await.unwrap();
        let db = connect(&format!("{}?host=127.0.0.1&port={}", database.url(), relay.address.port())).await;
        assert_recovers_from(&db, async || {
            tokio::time::sleep(idle).await;
            relay.cut(cut).await;
        })
        .await;
    };

    // The pool pings a connection after 5 idle milliseconds. It treats an unanswered ping as a dead
    // connection only after an idle second.
    tokio::join!(check(Cut::Close, Duration::from_millis(10)), check(Cut::Forget, Duration::from_secs(1)));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn each_ended_session_fails_at_most_one_statement_in_steady_use_and_none_after_a_pause() {
    let Some(database) = testkit::postgres().await else { return };
    let db = connect(database.url()).await;

    // A connection in steady use gets no ping before reuse. A pause of 200 ms ends steady use.
    for (pause, failures_max) in [(Duration::from_millis(200), 0), (Duration::ZERO, WRITERS)] {
        for _ in 0..20 {
            join_all((0..WRITERS).map(async |_| write(&db).await.unwrap())).await;
        }
        database.end_sessions().await;
        tokio::time::sleep(pause).await;

        let results = join_all((0..20).map(|_| write(&db))).await;
        let errors: Vec<_> = results.into_iter().filter_map(Result::err).collect();
        assert!(errors.len() <= failures_max, "{errors:?}");
        assert!(errors.iter().all(service_db::is_outcome_unknown), "{errors:?}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn all_writers_can_be_opened_in_advance_also_if_one_is_open() {
    const COUNT_POOL_SESSIONS: &str = "select count(*)::text from pg_stat_activity \
        where datname = current_database() and application_name = 'pool'";
    let Some(database) = testkit::postgres().await else { return };
    let db = connect(&format!("{}?application_name=pool", database.url())).await;
    for _ in 0..2 {
        database.end_sessions().await;
        write(&db).await.unwrap();
        db.open_writers().await.unwrap();
        assert_eq!(query_text(database.url(), COUNT_POOL_SESSIONS).await, WRITERS.to_string());
    }
}

#[track_caller]
fn assert_nothing_was_done(result: sqlx::Result<()>) {
    let problem = problem(&result.unwrap_err());
    assert_eq!(problem.slug, "database-busy", "{problem}");
    assert!(problem.to_string().contains("nothing was done"), "{problem}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_read_only_database_is_read_and_not_ready_until_it_can_write_again() {
    let Some(database) = testkit::postgres().await else { return };
    let db = connect(database.url()).await;
    NewAccount::new("ana", 0).insert(&db).await.unwrap();

    database.administer(&["alter database {db} set default_transaction_read_only = on"]).await;
    database.end_sessions().await;
    assert!(db.ping().await.unwrap_err().to_string().contains("read-only"));
    assert_nothing_was_done(write(&db).await);
    assert_nothing_was_done(NewAccount::new("bob", 0).insert(&db).await);
    assert_eq!(owners(&db).await, [("ana".to_owned(), 0)]);
    assert!(open_error(database.url()).await.contains("default_transaction_read_only"));

    // Open sessions stay read-only after the reset, so the pool must replace them.
    database.administer(&["alter database {db} reset all"]).await;
    eventually(DEADLINE, "a successful ping", async || db.ping().await.ok()).await;
    write(&db).await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_database_with_a_full_disk_is_not_ready_until_a_write_succeeds() {
    /// Makes every update and DDL statement fail with `disk_full`.
    const SIMULATE_FULL_DISK: &str =
        "create function no_room() returns trigger language plpgsql as 'begin raise disk_full; end';
        create trigger no_room before update on account execute function no_room();
        create function no_table() returns event_trigger language plpgsql as 'begin raise disk_full; end';
        create event trigger no_table on ddl_command_start execute function no_table()";
    let Some(database) = testkit::postgres().await else { return };
    let db = connect(database.url()).await;

    run_sql(database.url(), SIMULATE_FULL_DISK).await;
    assert_nothing_was_done(write(&db).await);
    db.ping().await.unwrap_err();
    db.ping().await.unwrap_err();

    run_sql(database.url(), "drop event trigger no_table; drop trigger no_room on account").await;
    db.ping().await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow"]
async fn of_several_hosts_the_one_that_accepts_writes_is_used_also_after_a_failover() {
    const PORT: &str = "select inet_server_port()";
    let (Some(first), Some(second)) = tokio::join!(testkit::own_postgres(), testkit::own_postgres()) else {
        return;
    };
    let first_address = address_of(&first);
    let second_address = address_of(&second);

    // A standby alone is rejected, whether or not the database exists.
    connect(&format!("postgres://postgres@{first_address}/shop")).await.close().await;
    first.become_standby().await;
    assert!(open_error(&format!("postgres://postgres@{first_address}/shop")).await.contains("standby"));
    assert!(open_error(&format!("postgres://postgres@{first_address}/new")).await.contains("standby"));

    // With both hosts, reads and writes go to the second one.
    let both_hosts = format!("postgres://postgres@{first_address},{second_address}");
    connect(&format!("{both_hosts}/new?target_session_attrs=read-write")).await;
    let db = &connect(&format!("{both_hosts}/shop")).await;
    let read_and_write_ports = async || -> sqlx::Result<[i32; 2]> {
        let read = with_reader!(db, c => sqlx::query_scalar(PORT).fetch_one(c).await)?;
        Ok([read, with_writer!(db, c => sqlx::query_scalar(PORT).fetch_one(c).await)?])
    };
    assert_eq!(read_and_write_ports().await.unwrap(), [i32::from(second_address.port()); 2]);

    // Fail over to the first host.
    drop(second);
    db.ping().await.unwrap_err();
    first.administer(&["select pg_promote()"]).await;
    assert_eq!(read_and_write_ports().await.unwrap(), [i32::from(first_address.port()); 2]);
    db.ping().await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow"]
async fn a_role_that_cannot_write_is_not_ready_and_cannot_start() {
    let Some(database) = testkit::own_postgres().await else { return };
    connect(database.url()).await.close().await;
    let create_role = "create role shop login; grant all on schema public to shop; grant all \
        on all tables in schema public to shop";
    run_sql(database.url(), create_role).await;
    let url = format!("{}?user=shop", database.url());
    let db = connect(&url).await;

    // The read connection uses up the limit.
    run_sql(database.url(), "alter role shop connection limit 1").await;
    eventually(DEADLINE, "a ping to fail at the connection limit", async || {
        db.ping().await.err().filter(|error| error.to_string().contains("too many connections"))
    })
    .await;
    run_sql(database.url(), "alter role shop connection limit -1").await;
    db.ping().await.unwrap();

    // The role loses a privilege, and then gets it back.
    run_sql(database.url(), "revoke insert on account from shop").await;
    NewAccount::new("ana", 0).insert(&db).await.unwrap_err();
    for error in [db.ping().await.unwrap_err().to_string(), open_error(&url).await] {
        assert!(error.contains("may not write to the table account"), "{error}");
    }
    run_sql(database.url(), "grant insert on account to shop").await;
    db.ping().await.unwrap();
}

/// Slow, because the readiness check fails only after its real timeout.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow"]
async fn a_server_whose_commits_wait_for_a_standby_is_not_ready() {
    let Some(database) = testkit::own_postgres().await else { return };
    let db = connect(database.url()).await;
    NewAccount::new("ana", 0).insert(&db).await.unwrap();
    let require_standby = async |name: &str| {
        let set = format!("alter system set synchronous_standby_names = '{name}'");
        database.administer(&[&set, "select pg_reload_conf()"]).await;
    };

    // Commits now wait for a standby that does not exist.
    require_standby("gone").await;
    let writer = db.clone();
    let writes = tokio::spawn(async move { while write(&writer).await.is_ok() {} });
    let error = eventually(DEADLINE, "a failed check", async || db.ping().await.err()).await;
    assert!(error.to_string().contains("synchronous standby"), "{error}");

    writes.abort();
    require_standby("").await;
    eventually(DEADLINE, "readiness", async || db.ping().await.ok()).await;
}

#[tokio::test]
async fn a_migration_may_stall_for_longer_than_a_write() {
    const RECORD_TIMEOUT: &str =
        "create table seen as select current_setting('idle_in_transaction_session_timeout')";
    let Some(database) = testkit::postgres().await else { return };
    let sql = RECORD_TIMEOUT.into_sql_str();
    let migration = Migration::new(1, "seen".into(), MigrationType::Simple, sql, /* no_tx */ false);
    let postgres = Box::leak(Box::new(Migrator::with_migrations(vec![migration])));
    let db = Db::connect(database.url(), Migrations { postgres, ..MIGRATIONS }).await.unwrap();
    assert_eq!(query_text(database.url(), "select * from seen").await, "10s");

    const SHOW: &str = "show idle_in_transaction_session_timeout";
    let write_timeout: String = with_writer!(db, c => sqlx::query_scalar(SHOW).fetch_one(c).await).unwrap();
    assert_eq!(write_timeout, "2s");
}
