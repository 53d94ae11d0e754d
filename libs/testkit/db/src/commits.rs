//! Simulates unacknowledged commits, as after a database crash.

/// Makes a PostgreSQL server close each connection that commits a change of `table`. The client does not know
/// then whether the commit succeeded. [`mend_commits`] ends this.
pub async fn break_commits(url: &str, table: &str) {
    let trigger = format!(
        "create or replace function break() returns trigger language plpgsql as $$
             begin perform pg_terminate_backend(pg_backend_pid()); return null; end $$;
         create constraint trigger break_at_commit after insert or update on {table}
             deferrable initially deferred for each row execute function break();"
    );
    run(url, trigger).await;
}

/// Ends the effect of [`break_commits`].
pub async fn mend_commits(url: &str, table: &str) {
    run(url, format!("drop trigger break_at_commit on {table};")).await;
}

async fn run(url: &str, statements: String) {
    let connection = sqlx_postgres::PgPool::connect(url).await.expect("a connection");
    let statements = sqlx::raw_sql(sqlx::AssertSqlSafe(statements));
    statements.execute(&connection).await.expect("a trigger");
    connection.close().await;
}
