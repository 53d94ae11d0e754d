//! SQLite: one file, one writer, any number of readers.
//!
//! Write-ahead logging lets readers continue while one connection writes. `synchronous = full` writes a
//! commit to the disk before it is acknowledged.
//!
//! Instances of a service that run in one process share one write connection, and commit their single
//! statements together (see [`crate::writer`]). Between processes SQLite's own lock decides who writes.
//!
//! sqlx has no migration lock for SQLite, so a lock on a file next to the database stands in for it.

mod agreement;
pub(crate) mod files;
mod path;
mod writability;

use std::{
    collections::BTreeMap,
    path::{Path, PathBuf},
    sync::{Arc, Weak},
    time::Duration,
};

use anyhow::{Context as _, ensure};
use parking_lot::Mutex;
use sqlx::{ConnectOptions as _, Connection as _, migrate::Migrator};
use sqlx_sqlite::{SqliteConnectOptions, SqliteConnection, SqliteJournalMode, SqliteSynchronous};
use tokio::time::timeout;

pub(crate) use self::agreement::FileLocks;
use self::files::{FileId, Files, file_id};
pub use self::path::sqlite_url;
use self::path::{has_unused_query, path_of, uri_of, with_suffix};
use self::writability::DiskProbe;
use crate::{
    errors::{cannot_write, timed_out},
    migrate,
    pool::{Pool, PooledConnection},
    tx::SqliteTx,
    work::Ending,
    writer::Writer,
};

/// How long a statement waits for another process's write lock before it fails as busy.
const BUSY_TIMEOUT: Duration = Duration::from_secs(5);
/// How long a readiness check waits for the write lock after a failed write.
const LOCK_PROBE_TIMEOUT: Duration = Duration::from_secs(1);
/// How many rows a reader's thread may prefetch. Once the buffer is full, each consumed row wakes the thread.
/// But a buffer of thousands was slower, because each value is allocated on that thread and freed on another.
const PREFETCH_ROWS: usize = 128;
/// The size of the write pool. SQLite allows one writer at a time.
const WRITERS_MAX: u32 = 1;
/// The size of the read pool. Each connection has its own thread.
const READERS_MAX: u32 = 4;
/// SQLite cannot open a file with a longer absolute path.
const PATH_LEN_MAX: usize = 504;

/// One service instance's handle to a SQLite database.
#[derive(Debug)]
pub struct SqliteDb {
    /// The database file's absolute path.
    path: PathBuf,
    readers: Arc<Pool<SqliteConnection>>,
    /// `None` once closed.
    shared: Mutex<Option<Arc<Shared>>>,
}

impl SqliteDb {
    /// Implements [`crate::Db::connect`].
    pub(crate) async fn open(url: &str, migrator: &Migrator) -> anyhow::Result<Self> {
        let path = absolute_path_of(url)?;
        writability::check_permissions(&path)?;
        if has_unused_query(url) {
            tracing::warn!(file = %path.display(), "query parameters have no effect in a SQLite URL");
        }
        if let Some(parent) = path.parent() {
            kit_text::file::create_private_dir(parent)
                .with_context(|| format!("cannot create {}", parent.display()))?;
        }

        let options = SqliteConnectOptions::new()
            .filename(uri_of(&path))
            .journal_mode(SqliteJournalMode::Wal)
            .synchronous(SqliteSynchronous::Full)
            // On macOS, a plain sync leaves the data in the drive's cache, where a power failure loses it.
            .pragma("fullfsync", "on")
            .busy_timeout(BUSY_TIMEOUT)
            .foreign_keys(true);

        let lock = lock_for_migration(&path).await?;
        // With foreign keys, dropping a table would search for references to each of its rows.
        let mut connection = options.clone().create_if_missing(true).foreign_keys(false).connect().await?;
        let migration_result = migrate::run(&mut connection, migrator).await;
        connection.close().await?;
        migration_result?;
        let shared = Shared::get_or_create(&path, &options).await?;
        drop(lock);

        // Not `read_only`: such a connection cannot recover a log that a killed process left behind.
        let reader_options = options.pragma("query_only", "on").row_buffer_size(PREFETCH_ROWS);
        let readers = Pool::for_sqlite(reader_options, READERS_MAX, shared.files.clone());
        Ok(Self { path, readers, shared: Mutex::new(Some(shared)) })
    }

    /// Adds "the disk is full" to a startup error where that is true. SQLite may only report "disk I/O
    /// error".
    pub(crate) fn explain(url: &str, error: anyhow::Error) -> anyhow::Error {
        let Ok(path) = absolute_path_of(url) else { return error };
        match writability::check_disk(&path, DiskProbe::IfLowOnSpace) {
            Err(probe_error) if probe_error.kind() == std::io::ErrorKind::StorageFull => {
                error.context("the disk is full")
            }
            _ => error,
        }
    }

    /// Implements [`crate::Db::check`].
    pub(crate) async fn check(url: &str, migrator: &Migrator) -> anyhow::Result<()> {
        let path = absolute_path_of(url)?;
        // A rollback journal means that the first start was killed before it enabled the WAL. There is
        // nothing to check then, and a read-only connection could not open the file.
        if !path.exists() || with_suffix(&path, "-journal").exists() {
            return Ok(());
        }

        let _lock = lock_for_migration(&path).await?;
        let mut connection =
            SqliteConnectOptions::new().filename(uri_of(&path)).read_only(true).connect().await?;
        let find_history =
            sqlx::query("select 1 from sqlite_schema where name = $1").bind(migrate::HISTORY_TABLE);
        if find_history.fetch_optional(&mut connection).await?.is_some() {
            migrate::missing(&mut connection, migrator).await?;
        }
        Ok(connection.close().await?)
    }

    /// Acquires a read connection.
    pub async fn reader(&self) -> sqlx::Result<PooledConnection<SqliteConnection>> {
        self.readers.acquire().await
    }

    pub(crate) fn file_locks(&self) -> FileLocks {
        FileLocks::new(self.path.clone())
    }

    /// Begins a transaction. A single statement joins a group commit instead.
    pub(crate) async fn begin(&self, is_single_statement: bool) -> sqlx::Result<SqliteTx> {
        let writer = self.writer().ok_or(sqlx::Error::PoolClosed)?;
        if is_single_statement {
            return Ok(SqliteTx::Shared(writer));
        }
        let work = writer.pool.begin("begin immediate").await?;
        Ok(SqliteTx::Own { work, has_failed: false })
    }

    /// Checks that the file is in place and readable, and that its disk has free space. After a rejected
    /// write, also probes the write lock.
    pub(crate) async fn ping(&self) -> sqlx::Result<()> {
        crate::__read!(self, c => sqlx::query("select 1").execute(c).await)?;

        let write_pool = self.writer().ok_or(sqlx::Error::PoolClosed)?.pool;
        let path = self.path.clone();
        let has_rejected_write = write_pool.has_rejected_write();
        let disk_probe = if has_rejected_write { DiskProbe::Always } else { DiskProbe::IfLowOnSpace };
        tokio::task::spawn_blocking(move || writability::check_disk(&path, disk_probe))
            .await
            .map_err(|_| sqlx::Error::WorkerCrashed)?
            .map_err(|error| cannot_write(format!("cannot write to the disk: {error}")))?;

        if has_rejected_write {
            let lock_probe = async {
                let transaction = write_pool.begin("begin immediate").await?;
                transaction.finish(Ending::Rollback).await
            };
            timeout(LOCK_PROBE_TIMEOUT, lock_probe)
                .await
                .map_err(|_| timed_out("another process holds the write lock on the database file"))??;
            write_pool.set_rejected_write(false);
        }
        Ok(())
    }

    /// Records a rejected write for all instances in this process.
    pub(crate) fn note_write_rejection(&self) {
        if let Some(writer) = self.writer() {
            writer.pool.set_rejected_write(true);
        }
    }

    /// Closes this instance's readers. The last instance in the process also closes the shared connections.
    pub(crate) async fn close(&self) {
        self.readers.close().await;
        let Some(shared) = self.shared.lock().take() else { return };
        let write_pool = shared.writer.pool.clone();
        match Arc::into_inner(shared) {
            Some(Shared { wal_keeper, .. }) => {
                write_pool.close().await;
                _ = wal_keeper.into_inner().close().await;
            }
            // Other instances still use the writer, so only wait for the transactions already begun.
            None => {
                if let Ok(pooled) = write_pool.acquire().await {
                    pooled.end(true);
                }
            }
        }
    }

    fn writer(&self) -> Option<Writer> {
        self.shared.lock().as_ref().map(|shared| shared.writer.clone())
    }
}

/// Returns the file that `url` names. Fails if it names none, or if the path is too long for SQLite.
fn absolute_path_of(url: &str) -> anyhow::Result<PathBuf> {
    let path = path_of(url);
    ensure!(
        path != Path::new("") && path != Path::new(":memory:"),
        "a SQLite database must be a file, as in sqlite://data/shop.db"
    );
    let path = std::path::absolute(path)?;

    // SQLite follows symbolic links.
    let real_path =
        path.parent().and_then(|folder| Some(folder.canonicalize().ok()?.join(path.file_name()?)));
    ensure!(
        real_path.as_ref().unwrap_or(&path).as_os_str().len() <= PATH_LEN_MAX,
        "SQLite cannot open a file whose absolute path is longer than {PATH_LEN_MAX} bytes; use another \
         folder"
    );
    Ok(path)
}

/// Takes the cross-process migration lock for `path`. Closing the returned file releases it.
async fn lock_for_migration(path: &Path) -> anyhow::Result<std::fs::File> {
    let lock_path = with_suffix(path, ".migrate.lock");
    tokio::task::spawn_blocking(move || {
        let file = std::fs::File::create(&lock_path)
            .with_context(|| format!("cannot create {}", lock_path.display()))?;
        file.lock().with_context(|| format!("cannot lock {}", lock_path.display()))?;
        Ok(file)
    })
    .await
    .context("the thread waiting for the migration lock failed")?
}

/// The per-file state that all instances in this process share.
#[derive(Debug)]
struct Shared {
    writer: Writer,
    files: Arc<Files>,
    /// Stays open and unused, because SQLite deletes the WAL files when the last connection closes.
    wal_keeper: Mutex<SqliteConnection>,
}

impl Shared {
    /// Returns the state of the file at `path`, creating it if no other instance has the file open.
    async fn get_or_create(path: &Path, options: &SqliteConnectOptions) -> anyhow::Result<Arc<Self>> {
        /// Keyed by device and inode, so that a deleted and recreated file gets a new entry.
        static REGISTRY: Mutex<BTreeMap<FileId, Weak<Shared>>> = Mutex::new(BTreeMap::new());

        let cannot_read = || format!("cannot read {}", path.display());
        let mut wal_keeper = options.connect().await?;
        // The first read creates the WAL.
        sqlx::query("select count(*) from sqlite_schema").execute(&mut wal_keeper).await?;
        let id = file_id(path).with_context(cannot_read)?;

        let existing = {
            let mut registry = REGISTRY.lock();
            registry.retain(|_, shared| shared.strong_count() > 0);
            match registry.get(&id).and_then(Weak::upgrade) {
                Some(existing) => existing,
                None => {
                    let files = Arc::new(Files::record(path).with_context(cannot_read)?);
                    let write_pool = Pool::for_sqlite(options.clone(), WRITERS_MAX, files.clone());
                    let writer = Writer::start(write_pool);
                    let shared = Arc::new(Self { writer, files, wal_keeper: Mutex::new(wal_keeper) });
                    registry.insert(id, Arc::downgrade(&shared));
                    return Ok(shared);
                }
            }
        };

        // The existing state already has a connection that keeps the WAL.
        wal_keeper.close().await?;
        Ok(existing)
    }
}
