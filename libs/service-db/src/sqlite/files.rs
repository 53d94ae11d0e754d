//! Detects that an open database's file was deleted, moved or replaced.
//!
//! SQLite continues to write to such a file, and reports each commit as durable. But the next start would not
//! find it. So the pools stop handing out connections once they detect such a change.
//!
//! The WAL index (`-shm`) holds no data, but it holds the locks. Without it, a process that opens the
//! database later would create a new one, and could write concurrently with this process.

use std::{
    io,
    os::unix::fs::MetadataExt as _,
    path::{Path, PathBuf},
    time::{Duration, Instant},
};

use parking_lot::Mutex;

use super::path::with_suffix;
use crate::errors::cannot_write;

/// How long a successful check is cached. Checking on every use would be costly in a busy shop.
const CHECK_INTERVAL: Duration = Duration::from_millis(10);

/// Identifies a file, whatever its path.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct FileId {
    device: u64,
    inode: u64,
}

/// The database file, its write-ahead log (WAL) and the WAL index.
#[derive(Debug)]
pub(crate) struct Files {
    /// Each path, with the file that it named when the database was opened.
    opened: Vec<(PathBuf, FileId)>,
    /// When the last check began. `None` if it failed, or if none has run.
    passed_at: Mutex<Option<Instant>>,
}

impl Files {
    /// Remembers the files of the database at `path`. A connection must stay open from now on,
    /// because SQLite deletes the log and its index when the last one closes.
    pub(super) fn record(path: &Path) -> io::Result<Self> {
        // SQLite follows symbolic links, and puts the WAL and its index beside the real file.
        let real_path = path.canonicalize()?;
        let paths = [path.to_owned(), with_suffix(&real_path, "-wal"), with_suffix(&real_path, "-shm")];

        let mut opened = Vec::new();
        for path in paths {
            let id = file_id(&path)?;
            opened.push((path, id));
        }
        Ok(Self { opened, passed_at: Mutex::default() })
    }

    /// Runs [`Files::check`], unless it passed within [`CHECK_INTERVAL`].
    pub(crate) fn check_if_due(&self) -> sqlx::Result<()> {
        let is_due = self.passed_at.lock().is_none_or(|at| at.elapsed() >= CHECK_INTERVAL);
        if is_due { self.check() } else { Ok(()) }
    }

    /// Fails if a path no longer names the open file.
    pub(crate) fn check(&self) -> sqlx::Result<()> {
        let started_at = Instant::now();
        for (path, opened_id) in &self.opened {
            let change = match file_id(path) {
                Ok(id) if id == *opened_id => continue,
                Ok(_) => "was replaced".to_owned(),
                Err(error) if error.kind() == io::ErrorKind::NotFound => "was deleted or moved".to_owned(),
                Err(error) => format!("became unreachable ({error})"),
            };
            *self.passed_at.lock() = None;
            return Err(lost_file_error(path, &change));
        }
        *self.passed_at.lock() = Some(started_at);
        Ok(())
    }
}

/// Tells the operator what happened to the file at `path`, what is at risk, and what to do.
fn lost_file_error(path: &Path, change: &str) -> sqlx::Error {
    let is_wal_index = path.as_os_str().as_encoded_bytes().ends_with(b"-shm");
    let consequence = if is_wal_index {
        "so another process could write concurrently. No data is lost: stop all services that \
         use this database, then start them again"
    } else {
        "so a restart would lose all new writes. If it was moved, move it back. Otherwise stop \
         the shop, and restore all four databases from one backup"
    };
    cannot_write(format!("{} {change} while the service was running, {consequence}", path.display()))
}

/// Identifies a file without opening it, because closing it would release all of this process's POSIX locks
/// on it.
pub(super) fn file_id(path: &Path) -> io::Result<FileId> {
    let metadata = path.metadata()?;
    Ok(FileId { device: metadata.dev(), inode: metadata.ino() })
}
