//! Tests group commit: concurrent writes can share a commit, but one's failure does not affect the others.

use std::{
    iter,
    path::Path,
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering::SeqCst},
    },
};

use futures::future::{join, join_all};
use service_db::{Batch, Db, Tx, with_tx, with_writer};
use sqlx::QueryBuilder;
use testkit::TestDb;
use tokio::sync::Semaphore;
use uuid::Uuid;

use crate::support::{NewAccount, PRIMARY_KEY, balance, connect, set_balance};

/// What a write does after its first statement.
#[derive(Clone, Copy, Debug, PartialEq)]
enum NextStep {
    Commit,
    RollBack,
    /// A statement fails, and the error is returned.
    Fail,
    /// Nothing: the write is a single statement, without an explicit transaction.
    CommitSingle,
    /// Like `CommitSingle`, but the statement fails.
    FailSingle,
    /// The file cannot grow: SQLite rolls back everything that is open.
    FillDisk,
    /// Like `FillDisk`, but the transaction ignores the error and continues.
    FillDiskAndContinue,
}

/// Runs one concurrent write per step, each setting a different account's balance to 1. The first transaction
/// stays open until the others are waiting. Returns the final balances.
async fn write_concurrently(instances: &[Db], steps: &[NextStep]) -> Vec<(NextStep, i64)> {
    let accounts: Vec<NewAccount> =
        steps.iter().map(|_| NewAccount { guarded: false, ..NewAccount::new("ann", 1) }).collect();
    for account in &accounts {
        account.insert(&instances[0]).await.unwrap();
    }

    // Closing the semaphore lets the transactions continue. `join` does that after it has polled the writes.
    let gate = Semaphore::new(0);
    let writes = iter::zip(&accounts, steps)
        .zip(instances.iter().cycle())
        .map(|((account, step), db)| write_balance(db, account.id, *step, &gate));
    let (results, ()) = join(join_all(writes), async { gate.close() }).await;

    let mut balances = Vec::new();
    for ((account, step), result) in iter::zip(&accounts, steps).zip(results) {
        let should_fail = !matches!(step, NextStep::Commit | NextStep::CommitSingle | NextStep::RollBack);
        assert_eq!(result.is_err(), should_fail, "{step:?}: {result:?}");
        balances.push((*step, balance(&instances[0], account.id).await));
    }
    balances
}

/// Sets an account's balance to 1, and ends as `step` says. An explicit transaction first waits for `gate`.
async fn write_balance(db: &Db, id: Uuid, step: NextStep, gate: &Semaphore) -> sqlx::Result<()> {
    /// Violates the table's check constraint.
    const INVALID_BALANCE: i64 = -1;

    if let NextStep::CommitSingle | NextStep::FailSingle = step {
        let balance = if step == NextStep::CommitSingle { 1 } else { INVALID_BALANCE };
        return with_writer!(db, c => {
            sqlx::query("update account set balance = $1 where account_id = $2")
                .bind(balance)
                .bind(id)
                .execute(c)
                .await
                .map(|_| ())
        });
    }

    db.write(|mut tx| async move {
        _ = gate.acquire().await;
        set_balance(&mut tx, id, 1).await?;
        match step {
            NextStep::CommitSingle | NextStep::FailSingle => unreachable!("handled above"),
            NextStep::Commit => return Ok(tx.commit(())),
            NextStep::RollBack => return Ok(tx.rollback(())),
            NextStep::Fail => set_balance(&mut tx, id, INVALID_BALANCE).await?,
            NextStep::FillDisk => fill_disk(&mut tx).await?,
            NextStep::FillDiskAndContinue => {
                fill_disk(&mut tx).await.unwrap_err();
                _ = set_balance(&mut tx, id, 1).await;
            }
        }
        Ok(tx.rollback(()))
    })
    .await
}

/// Inserts accounts with one statement, and returns their ids.
async fn insert_all(db: &Db, accounts: &[NewAccount]) -> sqlx::Result<Vec<Uuid>> {
    with_writer!(db, c => {
        let mut sql =
            QueryBuilder::new("insert into account (account_id, owner, number, guarded, opened_at) ");
        sql.push_values(accounts, |mut row, account| {
            row.push_bind(account.id)
                .push_bind(account.owner)
                .push_bind(account.number)
                .push_bind(account.guarded)
                .push_bind(account.opened_at);
        });
        sql.push(" returning account_id").build_query_scalar().fetch_all(c).await
    })
}

/// Simulates a full disk: forbids this connection to grow the file, and then inserts a large row.
async fn fill_disk(tx: &mut Tx) -> sqlx::Result<()> {
    with_tx!(tx, c => {
        async {
            sqlx::query("pragma max_page_count = 1").execute(&mut *c).await?;
            sqlx::query(
                "insert into account (account_id, owner, number, guarded, opened_at) \
                 values ($1, $2, 0, false, '')",
            )
            .bind(Uuid::new_v4())
            .bind("x".repeat(100_000))
            .execute(&mut *c)
            .await
            .map(|_| ())
        }
        .await
    })
}

fn assert_only_commits_remain(balances: &[(NextStep, i64)]) {
    for (step, balance) in balances {
        let is_committed = matches!(step, NextStep::Commit | NextStep::CommitSingle);
        let expected = if is_committed { 1 } else { 0 };
        assert_eq!(*balance, expected, "{step:?} in {balances:?}");
    }
}

testkit::for_each_engine! {
    async fn a_refused_write_leaves_nothing_and_its_neighbours_are_committed(database: TestDb) {
        use NextStep::{Commit, CommitSingle, Fail, FailSingle, RollBack};
        let instances = [connect(database.url()).await, connect(database.url()).await];
        let steps = [Commit, RollBack, Commit, Fail, Commit];
        assert_only_commits_remain(&write_concurrently(&instances, &steps).await);
        assert_only_commits_remain(&write_concurrently(&instances, &[RollBack, Fail, RollBack]).await);
        let steps = [RollBack, FailSingle, CommitSingle, FailSingle, Fail, CommitSingle, RollBack, Commit];
        assert_only_commits_remain(&write_concurrently(&instances, &steps).await);
    }

    async fn rows_that_wait_together_share_a_statement_and_a_refused_one_harms_no_other(database: TestDb) {
        let db = connect(database.url()).await;
        let existing = NewAccount::new("ann", 0);
        existing.insert(&db).await.unwrap();
        let statements = Arc::new(AtomicUsize::new(0));
        let batch = Batch::start((db.clone(), statements.clone()), |(db, statements), accounts| {
            statements.fetch_add(1, SeqCst);
            Box::pin(insert_all(db, accounts))
        });

        // In the second round, one row reuses the id of an existing account.
        for duplicate_index in [None, Some(7)] {
            let mut accounts: Vec<NewAccount> =
                (0..20).map(|_| NewAccount { guarded: false, ..NewAccount::new("eve", 0) }).collect();
            if let Some(index) = duplicate_index {
                accounts[index].id = existing.id;
            }

            let results = join_all(accounts.iter().map(|account| batch.write(account.clone()))).await;
            for (index, (account, result)) in iter::zip(&accounts, results).enumerate() {
                if duplicate_index == Some(index) {
                    let error = result.unwrap_err();
                    assert!(PRIMARY_KEY.violated_by(&error), "{error:?}");
                } else {
                    // Each caller gets the result for its own row.
                    assert_eq!(result.unwrap(), account.id);
                }
                assert_eq!(balance(&db, account.id).await, 0);
            }
            if duplicate_index.is_none() {
                assert!(statements.load(SeqCst) < accounts.len());
            }
        }
    }

    async fn a_rejection_is_based_only_on_committed_data(database: TestDb) {
        let db = connect(database.url()).await;
        for number in 0..50 {
            let account = NewAccount::new("ann", number);

            // Of two identical inserts, the loser must be able to read the winner's row at once.
            let insert = async || {
                let is_first = account.insert(&db).await.is_ok();
                // This fails if the account is not there yet.
                balance(&db, account.id).await;
                is_first
            };
            let (first_won, second_won) = join(insert(), insert()).await;
            assert_ne!(first_won, second_won);

            // A transaction that rolls back must not have seen an uncommitted balance.
            let read = async || {
                let read = db.write(|mut tx| async move {
                    let select = "select balance from account where account_id = $1";
                    let balance: i64 = with_tx!(tx, c => {
                        sqlx::query_scalar(select).bind(account.id).fetch_one(c).await
                    })?;
                    Ok(tx.rollback(balance))
                });
                (read.await.unwrap(), balance(&db, account.id).await)
            };
            let write = db.write(|mut tx| async move {
                set_balance(&mut tx, account.id, 1).await?;
                Ok(tx.commit(()))
            });
            let (result, (seen_in_tx, committed)) = join(write, read()).await;
            result.unwrap();
            assert!(seen_in_tx <= committed);
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_full_disk_loses_nothing_acknowledged_and_commits_nothing_refused() {
    use NextStep::{Commit, FillDisk, FillDiskAndContinue};
    let database = testkit::sqlite();
    let db = [connect(database.url()).await];
    assert_only_commits_remain(&write_concurrently(&db, &[Commit, FillDisk, Commit]).await);
    assert_only_commits_remain(&write_concurrently(&db, &[Commit, FillDiskAndContinue, Commit]).await);
    assert_only_commits_remain(&write_concurrently(&db, &[FillDiskAndContinue]).await);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn single_statements_of_two_instances_that_wait_at_the_same_time_share_a_commit() {
    let database = testkit::sqlite();
    let instances = [connect(database.url()).await, connect(database.url()).await];
    let wal_path = format!("{}-wal", database.url().trim_start_matches("sqlite://"));

    // The single statements queue up while the first transaction holds the write connection.
    let steps: Vec<NextStep> = iter::once(NextStep::Commit).chain([NextStep::CommitSingle; 20]).collect();
    assert_only_commits_remain(&write_concurrently(&instances, &steps).await);

    // Subtract the commits that created the accounts, and the first transaction's.
    let group_commits = count_commits(Path::new(&wal_path)) - steps.len() - 1;
    assert!((1..=2).contains(&group_commits), "{group_commits}");
}

/// Counts the commits in a write-ahead log (<https://www.sqlite.org/fileformat.html#the_write_ahead_log>).
fn count_commits(path: &Path) -> usize {
    const WAL_HEADER_LEN: usize = 32;
    const PAGE_SIZE_OFFSET: usize = 8;
    const FRAME_HEADER_LEN: usize = 24;
    /// This field of a frame header is nonzero only in a commit's last frame.
    const DATABASE_SIZE_OFFSET: usize = 4;

    let wal = std::fs::read(path).unwrap();
    let read_u32 = |offset: usize| u32::from_be_bytes(wal[offset..offset + 4].try_into().unwrap());
    let frame_len = FRAME_HEADER_LEN + read_u32(PAGE_SIZE_OFFSET) as usize;
    let frame_offsets = (WAL_HEADER_LEN..wal.len()).step_by(frame_len);
    frame_offsets.filter(|frame| read_u32(frame + DATABASE_SIZE_OFFSET) > 0).count()
}
