//! Instances that share a database.

use futures::join;
use sqlx::Connection as _;
use sqlx_sqlite::SqliteConnection;
use tokio::task::{JoinSet, yield_now};

use crate::support::{NewAccount, add, balance, connect, set_balance, try_connect};

testkit::for_each_engine! {
    async fn instances_that_start_together_migrate_once(database: testkit::TestDb) {
        let mut starting = JoinSet::new();
        for _ in 0..4 {
            let url = database.url().to_owned();
            starting.spawn(async move { try_connect(&url).await });
        }
        while let Some(started) = starting.join_next().await {
            started.unwrap().unwrap().ping().await.unwrap();
        }
    }

    async fn two_instances_under_a_burst_lose_no_update_and_see_no_error(database: testkit::TestDb) {
        let instances = [connect(database.url()).await, connect(database.url()).await];
        let account = NewAccount::of("ann", 1);
        account.insert(&instances[0]).await.unwrap();
        let mut burst = JoinSet::new();
        for n in 0..200 {
            let (db, id) = (instances[n % 2].clone(), account.id);
            burst.spawn(async move { add(&db, id, 1).await });
        }
        while let Some(added) = burst.join_next().await {
            added.unwrap().unwrap();
        }
        assert_eq!(balance(&instances[0], account.id).await, 200);
        assert_eq!(balance(&instances[1], account.id).await, 200);
    }

    async fn an_open_transaction_of_one_does_not_keep_the_other_from_reading(database: testkit::TestDb) {
        let (one, other) = (connect(database.url()).await, connect(database.url()).await);
        let account = NewAccount::of("ann", 1);
        account.insert(&one).await.unwrap();
        let written = one.write(|mut tx| {
            let other = &other;
            async move {
                set_balance(&mut tx, account.id, 7).await?;
                assert_eq!(balance(other, account.id).await, 0);
                Ok(tx.commit(()))
            }
        });
        written.await.unwrap();
        assert_eq!(balance(&other, account.id).await, 7);
    }
}

/// To SQLite, a second connection is equivalent to another process.
#[tokio::test]
async fn a_write_waits_for_another_process_that_has_locked_the_file() {
    let database = testkit::sqlite();
    let db = connect(database.url()).await;
    let mut other_process = SqliteConnection::connect(database.url()).await.unwrap();
    sqlx::query("begin immediate").execute(&mut other_process).await.unwrap();
    let account = NewAccount::of("ann", 1);
    let (written, ()) = join!(account.insert(&db), async {
        yield_now().await;
        sqlx::query("rollback").execute(&mut other_process).await.unwrap();
    });
    written.unwrap();
}
