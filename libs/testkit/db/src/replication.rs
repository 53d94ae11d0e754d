//! PostgreSQL replication for failover tests: turns a server into a standby, and switches over to one.
//!
//! This changes the whole server, so the databases must come from [`own_postgres`](crate::own_postgres).

use sqlx::{AssertSqlSafe, Connection as _};

use crate::{DEADLINE, TestDb, eventually};

impl TestDb {
    /// Replaces the server with a standby that `pg_basebackup` has made, on the same port.
    /// `select pg_promote()` makes it writable again.
    pub async fn become_standby(&self) {
        self.restart_as_standby(None).await;
    }

    /// Replaces this server, which must not be a standby yet, with a standby that replicates `primary`.
    pub async fn follow(&self, primary: &Self) {
        self.restart_as_standby(Some(primary)).await;
    }

    /// Makes this server read-only, and promotes its standby once it has all commits. This server stays up.
    pub async fn switch_over_to(&self, standby: &Self) {
        // Make new transactions read-only, and wait for the setting to take effect.
        self.administer(&["alter system set default_transaction_read_only = on", "select pg_reload_conf()"])
            .await;
        let now_if_read_only = "select now()::text where current_setting('transaction_read_only') = 'on'";
        let read_only_since = self.wait_for_row(now_if_read_only).await;

        // Wait for the transactions that began earlier, because they can still write.
        let older_transactions = format!(
            "select from pg_stat_activity \
             where backend_type = 'client backend' and xact_start < '{read_only_since}'"
        );
        self.wait_for_row(&format!("select '' where not exists ({older_transactions})")).await;

        // Promote the standby once it has received the whole write-ahead log (WAL).
        let wal_end = self.wait_for_row("select pg_current_wal_flush_lsn()::text").await;
        standby.wait_for_row(&format!("select '' where pg_last_wal_receive_lsn() >= '{wal_end}'")).await;
        standby.administer(&["select pg_promote()"]).await;
    }

    /// Returns `HOST:PORT` of the server.
    pub fn host(&self) -> &str {
        // The URL ends in `@HOST:PORT/DATABASE`.
        self.url().rsplit(['/', '@']).nth(1).expect("a URL with a user and a database")
    }

    /// Restarts this server from a base backup of `primary`, or of itself if that is `None`.
    async fn restart_as_standby(&self, primary: Option<&Self>) {
        let primary = primary.map(Self::postgres_database);
        self.postgres_database().prepare_standby(primary).expect("a copy of the server");
        self.restart();
        self.wait_for_row("select '' where pg_is_in_recovery()").await;
    }

    /// Repeats a query in new sessions until it returns a row, and returns that row's first column.
    async fn wait_for_row(&self, sql: &str) -> String {
        eventually(DEADLINE, sql, async || {
            let mut admin = self.postgres_database().connect_admin().await.ok()?;
            let result = sqlx::query_scalar(AssertSqlSafe(sql)).fetch_one(&mut admin).await;
            admin.close().await.ok()?;
            result.ok()
        })
        .await
    }
}
