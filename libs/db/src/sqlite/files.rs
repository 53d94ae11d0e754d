//! Detects that an open database's file was deleted, moved or replaced.
//!
//! SQLite continues to write to such a file, and reports each commit as durable. But the next start would not
//! find it. So the pools hand out no connection unless each path still names the open file.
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
const TRUSTED_FOR: Duration = Duration::from_millis(10);

/// The device and the inode of a file.
pub(super) type FileId = (u64, u64);

/// The database file, its write-ahead log (WAL) and the WAL index.
#[derive(Debug)]
pub(crate) struct Files {
    opened: Vec<(PathBuf, FileId)>,
    /// `None` if the last check failed.
    passed_at: Mutex<Option<Instant>>,
}

impl Files {
    /// Remembers the files of the database at `path`. A connection must stay open from now on,
    /// because SQLite deletes the log and its index when the last one closes.
    pub(super) fn of(path: &Path) -> io::Result<Self> {
        // SQLite follows symbolic links, and puts these two beside the real file.
        let real = path.canonicalize()?;
        let paths = [path.to_owned(), with_suffix(&real, "-wal"), with_suffix(&real, "-shm")];
        let opened = paths.into_iter().map(|path| id_of(&path).map(|id| (path, id)));
        Ok(Self { opened: opened.collect::<io::Result<_>>()?, passed_at: Mutex::default() })
    }

    /// Runs [`Files::check`], unless it passed within [`TRUSTED_FOR`].
    pub(crate) fn check_if_due(&self) -> sqlx::Result<()> {
        let is_due = self.passed_at.lock().is_none_or(|at| at.elapsed() >= TRUSTED_FOR);
        if is_due { self.check() } else { Ok(()) }
    }

    /// Fails if a path no longer names the open file.
    pub(crate) fn check(&self) -> sqlx::Result<()> {
        let began = Instant::now();
        for (path, opened) in &self.opened {
            let change = match id_of(path) {
                Ok(id) if id == *opened => continue,
                Ok(_) => "was replaced".to_owned(),
                Err(error) if error.kind() == io::ErrorKind::NotFound => "was deleted or moved".to_owned(),
                Err(error) => format!("became unreachable ({error})"),
            };
            *self.passed_at.lock() = None;
            let consequence = match path.as_os_str().as_encoded_bytes().ends_with(b"-shm") {
                true => {
                    "so another process could write concurrently. No data is lost: stop all services that \
                     use this database, then start them again"
                }
                false => {
                    "so a restart would lose all new writes. If it was moved, move it back. Otherwise stop \
                     the service, and restart it from your latest backup"
                }
            };
            return Err(cannot_write(format!(
                "{} {change} while the service was running, {consequence}",
                path.display()
            )));
        }
        *self.passed_at.lock() = Some(began);
        Ok(())
    }
}

/// Identifies a file without opening it, because closing it would release all of this process's POSIX locks
/// on it.
pub(super) fn id_of(path: &Path) -> io::Result<FileId> {
    path.metadata().map(|file| (file.dev(), file.ino()))
}
