//! A primary and its standby, for servers of [`own_postgres`](crate::own_postgres).

use sqlx::{AssertSqlSafe, Connection as _};

use crate::{DEADLINE, TestDb, eventually};

impl TestDb {
    /// Replaces the server with a standby that `pg_basebackup` has made, on the same port.
    /// `select pg_promote()` ends that.
    pub async fn become_standby(&self) {
        self.restart_as_standby(None).await;
    }

    /// Replaces this server, which is not a standby, with one that receives each change of `primary`.
    pub async fn follow(&self, primary: &Self) {
        self.restart_as_standby(Some(primary)).await;
    }

    /// Makes this server read-only, and promotes its standby when that has all commits. This server stays up.
    pub async fn switch_over_to(&self, standby: &Self) {
        self.administer(&["alter system set default_transaction_read_only = on", "select pg_reload_conf()"])
            .await;
        let since =
            self.wait_for("select now()::text where current_setting('transaction_read_only') = 'on'").await;
        // A transaction that began earlier can still write.
        let older = format!(
            "select from pg_stat_activity where backend_type = 'client backend' and xact_start < '{since}'"
        );
        self.wait_for(&format!("select '' where not exists ({older})")).await;
        let end = self.wait_for("select pg_current_wal_flush_lsn()::text").await;
        standby.wait_for(&format!("select '' where pg_last_wal_receive_lsn() >= '{end}'")).await;
        standby.administer(&["select pg_promote()"]).await;
    }

    /// Returns `HOST:PORT` of the server.
    pub fn host(&self) -> &str {
        self.url().rsplit(['/', '@']).nth(1).expect("a URL with a user and a database")
    }

    async fn restart_as_standby(&self, primary: Option<&Self>) {
        self.on_server().prepare_standby(primary.map(Self::on_server)).expect("a copy of the server");
        self.restart();
        self.wait_for("select '' where pg_is_in_recovery()").await;
    }

    /// Repeats a query in new sessions until it returns a row.
    async fn wait_for(&self, sql: &str) -> String {
        eventually(DEADLINE, sql, async || {
            let mut admin = self.on_server().admin().await.ok()?;
            let text = sqlx::query_scalar(AssertSqlSafe(sql)).fetch_one(&mut admin).await;
            admin.close().await.and(text).ok()
        })
        .await
    }
}
