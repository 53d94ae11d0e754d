//! Tests several service instances, each with its own `Db`, that migrate, write and read one database
//! concurrently.

use futures::join;
use sqlx::Connection as _;
use sqlx_sqlite::SqliteConnection;
use tokio::task::{JoinSet, yield_now};

use crate::support::{NewAccount, add_to_balance, balance, connect, set_balance, try_connect};

testkit::for_each_engine! {
    async fn instances_that_start_together_migrate_once(database: testkit::TestDb) {
        let mut startups = JoinSet::new();
        for _ in 0..4 {
            let url = database.url().to_owned();
            startups.spawn(async move { try_connect(&url).await });
        }
        while let Some(result) = startups.join_next().await {
            result.unwrap().unwrap().ping().await.unwrap();
        }
    }

    async fn two_instances_under_a_burst_lose_no_update_and_see_no_error(database: testkit::TestDb) {
        const WRITES: usize = 200;
        let instances = [connect(database.url()).await, connect(database.url()).await];
        let account = NewAccount::new("ann", 1);
        account.insert(&instances[0]).await.unwrap();

        let mut burst = JoinSet::new();
        for index in 0..WRITES {
            let db = instances[index % 2].clone();
            let id = account.id;
            burst.spawn(async move { add_to_balance(&db, id, 1).await });
        }
        while let Some(result) = burst.join_next().await {
            result.unwrap().unwrap();
        }

        assert_eq!(balance(&instances[0], account.id).await, WRITES as i64);
        assert_eq!(balance(&instances[1], account.id).await, WRITES as i64);
    }

    async fn an_open_transaction_of_one_does_not_keep_the_other_from_reading(database: testkit::TestDb) {
        let writer = connect(database.url()).await;
        let reader = connect(database.url()).await;
        let account = NewAccount::new("ann", 1);
        account.insert(&writer).await.unwrap();

        let write = writer.write(|mut tx| {
            let reader = &reader;
            async move {
                set_balance(&mut tx, account.id, 7).await?;
                assert_eq!(balance(reader, account.id).await, 0);
                Ok(tx.commit(()))
            }
        });
        write.await.unwrap();

        assert_eq!(balance(&reader, account.id).await, 7);
    }
}

/// To SQLite, a second connection is equivalent to another process.
#[tokio::test]
async fn a_write_waits_for_another_process_that_has_locked_the_file() {
    let database = testkit::sqlite();
    let db = connect(database.url()).await;
    let mut other_process = SqliteConnection::connect(database.url()).await.unwrap();
    sqlx::query("begin immediate").execute(&mut other_process).await.unwrap();
    let account = NewAccount::new("ann", 1);

    // The write starts first, and then the other process releases the lock.
    let (written, ()) = join!(account.insert(&db), async {
        yield_now().await;
        sqlx::query("rollback").execute(&mut other_process).await.unwrap();
    });
    written.unwrap();
}
