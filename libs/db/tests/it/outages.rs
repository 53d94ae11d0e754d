//! A PostgreSQL server that ends sessions, or does not accept writes.

use std::time::Duration;

use futures::future::join_all;
use service_db::{Db, Migrations, problem, with_reader, with_writer};
use sqlx::SqlSafeStr as _;
use sqlx::migrate::{Migration, MigrationType, Migrator};
use testkit::{Cut, DEADLINE, Relay, eventually};
use tokio::sync::Barrier;

use crate::support::{MIGRATIONS, NewAccount, address_of, connect, open_error, owners, query_text, run};

/// Runs an autocommit statement.
async fn write(db: &Db) -> sqlx::Result<()> {
    with_writer!(db, c => sqlx::query("update account set number = number + 1").execute(c).await.map(drop))
}

/// Checks that each kind of access succeeds as the first one after `cut` breaks all pooled connections.
async fn works_after(db: &Db, cut: impl AsyncFn()) {
    const SLOW: &str = "select pg_sleep(0.02)";
    NewAccount::of("ana", 0).insert(db).await.unwrap();
    for access in ["read", "write", "begin"] {
        let open = async |_| {
            with_writer!(db, c => sqlx::query(SLOW).execute(c).await.map(drop)).unwrap();
            with_reader!(db, c => sqlx::query(SLOW).execute(c).await.map(drop)).unwrap();
        };
        join_all((0..4).map(open)).await;
        cut().await;
        let result = match access {
            "read" => db.ping().await,
            "write" => write(db).await,
            _ => db.begin_with("begin").await.map(drop),
        };
        result.expect(access);
    }
    assert_eq!(owners(db).await, [("ana".to_owned(), 1)]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_session_that_an_administrator_has_ended_is_replaced() {
    let Some(database) = testkit::postgres().await else { return };
    works_after(&connect(database.url()).await, async || database.end_sessions().await).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_session_that_was_idle_for_too_long_is_replaced() {
    const LIMIT: &str = "set idle_session_timeout = 250";
    const OTHERS: &str = "select count(*)::text from pg_stat_activity where datname = current_database() \
        and pid <> pg_backend_pid()";
    let Some(database) = testkit::postgres().await else { return };
    let db = connect(database.url()).await;
    let let_sessions_expire = async || {
        // The sessions get the timeout only now, so that none ends while the test uses it. The barriers make
        // each statement use another connection, so all of both pools get it.
        let (writers, readers) = (&Barrier::new(4), &Barrier::new(2));
        let limit_writer = async |_| {
            with_writer!(db, c => { writers.wait().await; sqlx::query(LIMIT).execute(c).await.map(drop) })
                .unwrap();
        };
        let limit_reader = async |_| {
            with_reader!(db, c => { readers.wait().await; sqlx::query(LIMIT).execute(c).await.map(drop) })
                .unwrap();
        };
        tokio::join!(join_all((0..4).map(limit_writer)), join_all((0..2).map(limit_reader)));
        let all_ended = async || (query_text(database.url(), OTHERS).await == "0").then_some(());
        eventually(DEADLINE, "the end of all sessions", all_ended).await;
    };
    works_after(&db, let_sessions_expire).await;
}

#[thorough::only]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_connection_that_a_proxy_has_closed_or_forgotten_is_replaced() {
    let check = async |cut, idle| {
        let Some(database) = testkit::postgres().await else { return };
        let relay = Relay::start("127.0.0.1:0", address_of(&database)).await.unwrap();
        let db = connect(&format!("{}?host=127.0.0.1&port={}", database.url(), relay.address.port())).await;
        works_after(&db, async || {
            tokio::time::sleep(idle).await;
            relay.cut(cut).await;
        })
        .await;
    };
    tokio::join!(check(Cut::Close, Duration::from_millis(10)), check(Cut::Forget, Duration::from_secs(1)));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn each_ended_session_fails_at_most_one_statement_in_steady_use_and_none_after_a_pause() {
    let Some(database) = testkit::postgres().await else { return };
    let db = connect(database.url()).await;
    for (pause, failures_max) in [(Duration::from_millis(200), 0), (Duration::ZERO, 4)] {
        for _ in 0..20 {
            join_all((0..4).map(async |_| write(&db).await.unwrap())).await;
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
    const ALL: &str = "select count(*)::text from pg_stat_activity where datname = current_database() \
        and application_name = 'pool'";
    let Some(database) = testkit::postgres().await else { return };
    let db = connect(&format!("{}?application_name=pool", database.url())).await;
    for _ in 0..2 {
        database.end_sessions().await;
        write(&db).await.unwrap();
        db.open_writers().await.unwrap();
        assert_eq!(query_text(database.url(), ALL).await, "4");
    }
}

#[track_caller]
fn assert_nothing_was_done(written: sqlx::Result<()>) {
    let problem = problem(&written.unwrap_err());
    assert_eq!(problem.slug, "database-busy", "{problem}");
    assert!(problem.to_string().contains("nothing was done"), "{problem}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_read_only_database_is_read_and_not_ready_until_it_can_write_again() {
    let Some(database) = testkit::postgres().await else { return };
    let db = connect(database.url()).await;
    NewAccount::of("ana", 0).insert(&db).await.unwrap();
    database.administer(&["alter database {db} set default_transaction_read_only = on"]).await;
    database.end_sessions().await;
    assert!(db.ping().await.unwrap_err().to_string().contains("read-only"));
    assert_nothing_was_done(write(&db).await);
    assert_nothing_was_done(NewAccount::of("bob", 0).insert(&db).await);
    assert_eq!(owners(&db).await, [("ana".to_owned(), 0)]);
    assert!(open_error(database.url()).await.contains("default_transaction_read_only"));

    // Sessions that are open keep the setting.
    database.administer(&["alter database {db} reset all"]).await;
    eventually(DEADLINE, "ready", async || db.ping().await.ok()).await;
    write(&db).await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_database_with_a_full_disk_is_not_ready_until_a_write_succeeds() {
    /// Makes every update and DDL statement fail with `disk_full`.
    const FILL: &str =
        "create function no_room() returns trigger language plpgsql as 'begin raise disk_full; end';
        create trigger no_room before update on account execute function no_room();
        create function no_table() returns event_trigger language plpgsql as 'begin raise disk_full; end';
        create event trigger no_table on ddl_command_start execute function no_table()";
    let Some(database) = testkit::postgres().await else { return };
    let db = connect(database.url()).await;
    run(database.url(), FILL).await;
    assert_nothing_was_done(write(&db).await);
    db.ping().await.unwrap_err();
    db.ping().await.unwrap_err();
    run(database.url(), "drop event trigger no_table; drop trigger no_room on account").await;
    db.ping().await.unwrap();
}

#[thorough::only]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn of_several_hosts_the_one_that_accepts_writes_is_used_also_after_a_failover() {
    const PORT: &str = "select inet_server_port()";
    let (Some(first), Some(second)) = tokio::join!(testkit::own_postgres(), testkit::own_postgres()) else {
        return;
    };
    let (one, other) = (address_of(&first), address_of(&second));
    connect(&format!("postgres://postgres@{one}/shop")).await.close().await;
    first.become_standby().await;
    assert!(open_error(&format!("postgres://postgres@{one}/shop")).await.contains("standby"));
    assert!(open_error(&format!("postgres://postgres@{one}/new")).await.contains("standby"));

    let both = format!("postgres://postgres@{one},{other}");
    connect(&format!("{both}/new?target_session_attrs=read-write")).await;
    let db = &connect(&format!("{both}/shop")).await;
    let ports = async || -> sqlx::Result<[i32; 2]> {
        let read = with_reader!(db, c => sqlx::query_scalar(PORT).fetch_one(c).await)?;
        Ok([read, with_writer!(db, c => sqlx::query_scalar(PORT).fetch_one(c).await)?])
    };
    assert_eq!(ports().await.unwrap(), [i32::from(other.port()); 2]);
    drop(second);
    db.ping().await.unwrap_err();
    first.administer(&["select pg_promote()"]).await;
    assert_eq!(ports().await.unwrap(), [i32::from(one.port()); 2]);
    db.ping().await.unwrap();
}

#[thorough::only]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_role_that_cannot_write_is_not_ready_and_cannot_start() {
    let Some(database) = testkit::own_postgres().await else { return };
    connect(database.url()).await.close().await;
    let rights = "create role shop login; grant all on schema public to shop; grant all \
        on all tables in schema public to shop";
    run(database.url(), rights).await;
    let url = format!("{}?user=shop", database.url());
    let db = connect(&url).await;

    // The read connection uses up the limit.
    run(database.url(), "alter role shop connection limit 1").await;
    eventually(DEADLINE, "the limit of connections", async || {
        db.ping().await.err().filter(|error| error.to_string().contains("too many connections"))
    })
    .await;
    run(database.url(), "alter role shop connection limit -1").await;
    db.ping().await.unwrap();

    run(database.url(), "revoke insert on account from shop").await;
    NewAccount::of("ana", 0).insert(&db).await.unwrap_err();
    for why in [db.ping().await.unwrap_err().to_string(), open_error(&url).await] {
        assert!(why.contains("may not write to the table account"), "{why}");
    }
    run(database.url(), "grant insert on account to shop").await;
    db.ping().await.unwrap();
}

/// Slow, because the readiness check fails only after its real timeout.
#[thorough::only]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_server_whose_commits_wait_for_a_standby_is_not_ready() {
    let Some(database) = testkit::own_postgres().await else { return };
    let db = connect(database.url()).await;
    NewAccount::of("ana", 0).insert(&db).await.unwrap();
    let standby = async |name: &str| {
        let set = format!("alter system set synchronous_standby_names = '{name}'");
        database.administer(&[&set, "select pg_reload_conf()"]).await;
    };
    standby("gone").await;
    let writer = db.clone();
    let writes = tokio::spawn(async move { while write(&writer).await.is_ok() {} });
    let why = eventually(DEADLINE, "a failed check", async || db.ping().await.err()).await;
    assert!(why.to_string().contains("synchronous standby"), "{why}");
    writes.abort();
    standby("").await;
    eventually(DEADLINE, "readiness", async || db.ping().await.ok()).await;
}

#[tokio::test]
async fn a_migration_may_stall_for_longer_than_a_write() {
    const SAVE: &str = "create table seen as select current_setting('idle_in_transaction_session_timeout')";
    let Some(database) = testkit::postgres().await else { return };
    let migration = Migration::new(1, "seen".into(), MigrationType::Simple, SAVE.into_sql_str(), false);
    let postgres = Box::leak(Box::new(Migrator::with_migrations(vec![migration])));
    let db = Db::connect(database.url(), Migrations { postgres, ..MIGRATIONS }).await.unwrap();
    assert_eq!(query_text(database.url(), "select * from seen").await, "10s");

    const SHOW: &str = "show idle_in_transaction_session_timeout";
    let of_a_write: String = with_writer!(db, c => sqlx::query_scalar(SHOW).fetch_one(c).await).unwrap();
    assert_eq!(of_a_write, "2s");
}
