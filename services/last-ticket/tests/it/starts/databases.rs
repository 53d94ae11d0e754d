//! Only one shop at a time runs on a database.

use sqlx_postgres::PgPool;
use testkit::{DEADLINE, eventually};

use super::{buy, startup_error};
use crate::support::{ApiClient, free_ports, program};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow"]
async fn a_second_shop_is_rejected_until_the_first_one_has_ended() {
    // Returns a row once both inventory instances hold their two shared advisory locks.
    const ALL_LOCKS_HELD: &str = "select from pg_locks join pg_database on oid = database
        where datname = current_database() and locktype = 'advisory' and mode = 'ShareLock' having count(*) = 4";

    let Some(db) = testkit::postgres().await else { return };
    let dir = tempfile::tempdir().unwrap();
    let ports = free_ports();
    let command = |folder: &str, ports: &_| {
        let mut command = program::command(&dir.path().join(folder), ports);
        command.env("DATABASE_URL", db.url());
        command
    };
    let mut first = program::spawn(command("first", &ports), &ports).await;
    ApiClient::at(&ports).event("gala", 10).await;

    // A copied data folder has the same lock cluster id, but must also be rejected.
    first.kill().await;
    let status = testkit::command("cp").args(["-a", "first", "copy"]).current_dir(&dir).status().await;
    assert!(status.unwrap().success());
    let mut first = program::spawn(command("first", &ports), &ports).await;

    // Drop all connections, as a server restart or switchover would.
    db.end_sessions().await;
    let inventory = PgPool::connect(&db.url_for("inventory")).await.unwrap();
    eventually(DEADLINE, "two locks of each instance", async || {
        sqlx::query(ALL_LOCKS_HELD).fetch_one(&inventory).await.ok()
    })
    .await;

    let assert_rejected = async |folder: &str| {
        let error = startup_error(&mut command(folder, &free_ports())).await;
        assert!(error.contains("another shop is running on this database"), "{error}");
    };
    tokio::join!(assert_rejected("second"), assert_rejected("copy"));

    // Once the first shop is gone, another may take over the database, even with a new lock cluster.
    first.kill().await;
    let _second = program::spawn(command("second", &ports), &ports).await;
    buy(&ApiClient::at(&ports), "ana").await;
}
