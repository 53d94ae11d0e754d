//! Simulates a commit that is never acknowledged, as when the database crashes. Tests use this to check how a
//! service handles a write with an unknown outcome.

/// Makes a PostgreSQL server close each connection that commits an insert or update on `table`, so the client
/// cannot tell whether the commit succeeded. [`mend_commits`] undoes this.
pub async fn break_commits(url: &str, table: &str) {
    // A deferred trigger fires during the commit. This one terminates its own backend process.
    let create_trigger = format!(
        "create or replace function break() returns trigger language plpgsql as $$
             begin perform pg_terminate_backend(pg_backend_pid()); return null; end $$;
         create constraint trigger break_at_commit after insert or update on {table}
             deferrable initially deferred for each row execute function break();"
    );
    execute_sql(url, create_trigger).await;
}

/// Removes the trigger of [`break_commits`], so that commits work again.
pub async fn mend_commits(url: &str, table: &str) {
    execute_sql(url, format!("drop trigger break_at_commit on {table};")).await;
}

async fn execute_sql(url: &str, statements: String) {
    let pool = sqlx_postgres::PgPool::connect(url).await.expect("a connection");
    let statements = sqlx::raw_sql(sqlx::AssertSqlSafe(statements));
    statements.execute(&pool).await.expect("a trigger");
    pool.close().await;
}
