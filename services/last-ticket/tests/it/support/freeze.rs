//! Stops an instance with SIGSTOP.

use std::time::Duration;

use sqlx::{ConnectOptions as _, Connection as _};
use sqlx_sqlite::SqliteConnectOptions;
use testkit::{DEADLINE, eventually};

use super::deployment::{Deployment, ProcessName};

/// An SQLite file counts as locked if its write lock is unavailable for this long.
const LOCK_PROBE_TIMEOUT: Duration = Duration::from_millis(300);

/// Freezes an instance at an arbitrary moment, except during a SQLite write.
///
/// A process frozen in mid-write keeps the file lock, which no other process can break (a limit documented in
/// `docs/operations.md`). So if the file is locked, the process is resumed and frozen again.
pub(crate) async fn freeze(deployment: &Deployment, name: ProcessName) {
    let (service, _) = name;
    let program = deployment.get(name);
    let database_url = deployment.database(service);

    eventually(DEADLINE, "a freeze outside of a write to SQLite", async || {
        program.pause().await;
        if database_url.starts_with("sqlite:") && is_locked(&database_url).await {
            eprintln!("{name:?} was frozen while its SQLite file was locked, and continues");
            program.resume().await;
            return None;
        }
        Some(())
    })
    .await;
}

/// Probes the write lock. A slow write by the other instance is a false positive, which only costs a retry.
async fn is_locked(url: &str) -> bool {
    let options = url.parse::<SqliteConnectOptions>().unwrap().busy_timeout(LOCK_PROBE_TIMEOUT);
    let write = async {
        let mut connection = options.connect().await?;
        sqlx::raw_sql("begin immediate; rollback").execute(&mut connection).await?;
        connection.close().await
    };
    write.await.inspect_err(|error| eprintln!("cannot write to {url}: {error}")).is_err()
}
