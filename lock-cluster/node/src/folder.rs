//! Notices that the data directory is deleted, emptied or replaced while the member runs.
//!
//! Writes to an open file succeed even after it was deleted. So the member would continue to
//! acknowledge entries that its next start does not find.

use std::fs;
use std::io::{self, ErrorKind};
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::time::Duration;

use crate::raft::identity::{FILE, LOG};

const CHECK_EVERY: Duration = Duration::from_millis(500);
/// The log keeps this file open, so no other file can get its inode.
const LOG_LOCK: &str = "LOCK";

/// The data directory of a running member.
#[derive(Clone)]
pub(crate) struct Folder {
    dir: PathBuf,
    /// The device and the inode of the log's lock file.
    lock: (u64, u64),
}

impl Folder {
    /// Remembers a directory whose log is open.
    pub(crate) fn of(dir: &Path) -> io::Result<Self> {
        Ok(Self { dir: std::path::absolute(dir)?, lock: id_of_lock(dir)? })
    }

    /// Waits until the directory no longer has what the member writes, and returns the reason.
    pub(crate) async fn lost(self) -> String {
        let mut had_snapshot = false;
        loop {
            tokio::time::sleep(CHECK_EVERY).await;
            let folder = self.clone();
            let checked = tokio::task::spawn_blocking(move || folder.check(had_snapshot)).await;
            had_snapshot |= matches!(checked, Ok(Ok(true)));
            // Other errors, such as too many open files, say nothing about the data.
            if let Ok(Err(error)) = checked
                && matches!(error.kind(), ErrorKind::NotFound | ErrorKind::NotADirectory)
            {
                return format!(
                    "its data directory {} was deleted, emptied or replaced while it ran, so a restart would \
                     lose what it acknowledges",
                    self.dir.display()
                );
            }
        }
    }

    /// Fails with `NotFound` if a part is missing. Returns whether there is a snapshot.
    fn check(&self, had_snapshot: bool) -> io::Result<bool> {
        self.dir.join(FILE).metadata()?;
        // A snapshot is only replaced by a newer one. The log no longer has its entries.
        let has_snapshot = fs::read_dir(self.dir.join("snapshots"))?.next().is_some();
        let files = fs::read_dir(self.dir.join(LOG))?.collect::<io::Result<Vec<_>>>()?;
        let has_entries = files.iter().any(|file| file.file_name() != LOG_LOCK);
        if has_entries && (has_snapshot || !had_snapshot) && id_of_lock(&self.dir)? == self.lock {
            Ok(has_snapshot)
        } else {
            Err(ErrorKind::NotFound.into())
        }
    }
}

fn id_of_lock(dir: &Path) -> io::Result<(u64, u64)> {
    dir.join(LOG).join(LOG_LOCK).metadata().map(|file| (file.dev(), file.ino()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_snapshot_may_be_missing_only_until_there_was_one() {
        let dir = tempfile::tempdir().unwrap();
        for file in [FILE, "log/LOCK", "log/entries", "snapshots/one"].map(|name| dir.path().join(name)) {
            fs::create_dir_all(file.parent().unwrap()).unwrap();
            fs::write(file, "").unwrap();
        }
        let folder = Folder::of(dir.path()).unwrap();
        assert!(folder.check(true).unwrap());
        fs::remove_file(dir.path().join("snapshots/one")).unwrap();
        assert!(!folder.check(false).unwrap());
        assert_eq!(folder.check(true).unwrap_err().kind(), ErrorKind::NotFound);
    }
}
