//! SQLite: one file, one writer, any number of readers.
//!
//! Write-ahead logging lets readers continue while one connection writes. `synchronous = full` writes a commit to the disk
//! before it is answered.
//!
//! Instances of a service that run in one process share one connection that writes, and commit their single statements together
//! (see [`crate::writer`]). Between processes SQLite's own lock decides who writes.
//!
//! sqlx has no migration lock for SQLite, so a lock on a file next to the database stands in for it.

mod agreement;
mod path;
mod room;

use std::{
    collections::BTreeMap,
    os::unix::fs::MetadataExt as _,
    path::{Path, PathBuf},
    sync::{Arc, Weak},
    time::Duration,
};

use anyhow::{Context as _, ensure};
use parking_lot::{Mutex, MutexGuard};
use sqlx::{ConnectOptions as _, Connection as _, migrate::Migrator};
use sqlx_sqlite::{SqliteConnectOptions, SqliteConnection, SqliteJournalMode, SqliteSynchronous};

pub(crate) use self::agreement::FileLocks;
pub use self::path::sqlite_url;
use self::path::{has_unused_query, path_of, uri_of, with_suffix};
use crate::{errors::cannot_write, migrate, pool::Pool, tx::SqliteTx, writer::Writer};

/// How long a statement waits for another process's write lock before it fails as busy.
const BUSY_TIMEOUT: Duration = Duration::from_secs(5);
/// Rows that a reader's thread may fetch before its caller takes them. With a full buffer, each further row wakes the thread.
/// But each value is allocated on that thread and freed on another, which was slower with thousands of rows ahead.
const ROWS_AHEAD: usize = 128;
/// Each connection is a thread.
const READERS_MAX: u32 = 4;
/// SQLite opens no file with a longer absolute path.
const PATH_LEN_MAX: usize = 504;

/// One instance's access to a file.
#[derive(Debug)]
pub struct SqliteDb {
    /// Absolute.
    path: PathBuf,
    readers: Arc<Pool<SqliteConnection>>,
    /// `None` once closed.
    writer: Mutex<Option<Arc<Writer>>>,
}

impl SqliteDb {
    pub(crate) async fn open(url: &str, migrator: &Migrator) -> anyhow::Result<Self> {
        let path = absolute_path_of(url)?;
        room::check_rights(&path)?;
        if has_unused_query(url) {
            tracing::warn!(file = %path.display(), "the query of a SQLite URL has no effect");
        }
        if let Some(parent) = path.parent() {
            std::fs::create_dir_all(parent).with_context(|| format!("cannot make {}", parent.display()))?;
        }
        let options = SqliteConnectOptions::new()
            .filename(uri_of(&path))
            .create_if_missing(true)
            .journal_mode(SqliteJournalMode::Wal)
            .synchronous(SqliteSynchronous::Full)
            // On macOS, a plain sync leaves the data in the drive's cache, where a power failure loses it.
            .pragma("fullfsync", "on")
            .busy_timeout(BUSY_TIMEOUT)
            .foreign_keys(true);

        let lock = lock_for_migration(&path).await?;
        // With foreign keys, dropping a table would search for references to each of its rows.
        let mut migrating = options.clone().foreign_keys(false).connect().await?;
        let migrated = migrate::run(&mut migrating, migrator).await;
        migrating.close().await?;
        migrated?;
        drop(lock);

        let writer = writer_of(&path, options.clone())?;
        // Not `read_only`: such a connection cannot recover a log that a killed process left behind.
        let readers =
            Pool::local(options.pragma("query_only", "on").row_buffer_size(ROWS_AHEAD), READERS_MAX);
        Ok(Self { path, readers, writer: Mutex::new(Some(writer)) })
    }

    pub(crate) async fn check(url: &str, migrator: &Migrator) -> anyhow::Result<()> {
        let path = absolute_path_of(url)?;
        // Only a first start that was killed leaves a rollback journal, and a reader cannot open the file then.
        if !path.exists() || with_suffix(&path, "-journal").exists() {
            return Ok(());
        }
        let _lock = lock_for_migration(&path).await?;
        let mut connection =
            SqliteConnectOptions::new().filename(uri_of(&path)).read_only(true).connect().await?;
        let history = sqlx::query("select 1 from sqlite_schema where name = $1").bind(migrate::HISTORY);
        if history.fetch_optional(&mut connection).await?.is_some() {
            migrate::missing(&mut connection, migrator).await?;
        }
        Ok(connection.close().await?)
    }

    /// Connections for reads.
    pub fn readers(&self) -> &Arc<Pool<SqliteConnection>> {
        &self.readers
    }

    pub(crate) fn file_locks(&self) -> FileLocks {
        FileLocks::new(self.path.clone())
    }

    /// Begins a transaction. A single statement shares one with others.
    pub(crate) async fn begin(&self, is_single: bool) -> sqlx::Result<SqliteTx> {
        let writer = self.writer().as_deref().cloned().ok_or(sqlx::Error::PoolClosed)?;
        Ok(match is_single {
            true => SqliteTx::Shared(writer),
            false => {
                SqliteTx::Own { work: writer.connection.begin("begin immediate").await?, has_failed: false }
            }
        })
    }

    /// Checks that the file can be read, and that its disk has room.
    pub(crate) async fn ping(&self) -> sqlx::Result<()> {
        crate::__read!(self, c => sqlx::query("select 1").execute(c).await)?;
        let writer = self.writer().as_ref().ok_or(sqlx::Error::PoolClosed)?.connection.clone();
        let (path, has_refused) = (self.path.clone(), writer.has_refused());
        let checked = tokio::task::spawn_blocking(move || room::check(&path, has_refused)).await;
        checked
            .map_err(|_| sqlx::Error::WorkerCrashed)?
            .map_err(|error| cannot_write(format!("its disk accepts no more data: {error}")))?;
        if has_refused {
            writer.set_refused(false);
        }
        Ok(())
    }

    /// Notes that a write was refused, for all instances of this process.
    pub(crate) fn note_refusal(&self) {
        if let Some(writer) = self.writer().as_ref() {
            writer.connection.set_refused(true);
        }
    }

    pub(crate) async fn close(&self) {
        self.readers.close().await;
        let Some(writer) = self.writer().take() else { return };
        let connection = writer.connection.clone();
        match Arc::into_inner(writer) {
            Some(_) => connection.close().await,
            // Other instances still write. Waits for the transactions that began before.
            None => drop(connection.lend().await.map(|lent| lent.end(true))),
        }
    }

    fn writer(&self) -> MutexGuard<'_, Option<Arc<Writer>>> {
        self.writer.lock()
    }
}

fn absolute_path_of(url: &str) -> anyhow::Result<PathBuf> {
    let path = path_of(url);
    ensure!(
        !["", ":memory:"].map(Path::new).contains(&path.as_path()),
        "a SQLite database must be a file, as in sqlite://data/shop.db"
    );
    let path = std::path::absolute(path)?;
    // SQLite follows symbolic links.
    let real = path.parent().and_then(|folder| Some(folder.canonicalize().ok()?.join(path.file_name()?)));
    ensure!(
        real.as_ref().unwrap_or(&path).as_os_str().len() <= PATH_LEN_MAX,
        "SQLite opens no file whose absolute path is longer than {PATH_LEN_MAX} bytes; use another folder"
    );
    Ok(path)
}

/// Waits until only this process may migrate `path`. The lock ends when the file is closed.
async fn lock_for_migration(path: &Path) -> anyhow::Result<std::fs::File> {
    let name = with_suffix(path, ".migrate.lock");
    tokio::task::spawn_blocking(move || {
        let file = std::fs::File::create(&name).with_context(|| format!("cannot make {}", name.display()))?;
        file.lock().with_context(|| format!("cannot lock {}", name.display()))?;
        Ok(file)
    })
    .await
    .context("the thread that waited for the migration lock has failed")?
}

/// Returns the writer of the file at `path`, which all instances in this process share.
fn writer_of(path: &Path, options: SqliteConnectOptions) -> anyhow::Result<Arc<Writer>> {
    /// By device and inode: a file that was deleted and created again is another one.
    static WRITERS: Mutex<BTreeMap<(u64, u64), Weak<Writer>>> = Mutex::new(BTreeMap::new());

    let file = path.metadata().with_context(|| format!("cannot read {}", path.display()))?;
    let mut writers = WRITERS.lock();
    writers.retain(|_, writer| writer.strong_count() > 0);
    let file = (file.dev(), file.ino());
    if let Some(writer) = writers.get(&file).and_then(Weak::upgrade) {
        return Ok(writer);
    }
    let writer = Arc::new(Writer::start(Pool::local(options, 1)));
    writers.insert(file, Arc::downgrade(&writer));
    Ok(writer)
}
