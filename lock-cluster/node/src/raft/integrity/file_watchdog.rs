//! Detects that a running member's data files were deleted or replaced.
//!
//! Writes to an open file still succeed after that, but a restart would not find them. So the watchdog checks
//! the identity file, the log's files and the snapshot twice a second. It ignores all other files, and lets
//! an identical copy replace a file that is no longer written.

use std::collections::BTreeMap;
use std::fs::{self, File, Metadata};
use std::io::{self, ErrorKind};
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use crate::raft::storage::identity::{self, Identity};
use crate::raft::storage::log::disk::{LOG, LogFile, LogFiles};
use crate::raft::storage::snapshot::{self, SnapshotDir};

const POLL_INTERVAL: Duration = Duration::from_millis(500);

/// Watches the data directory of a running member.
#[derive(Clone)]
pub(crate) struct FileWatchdog {
    dir: PathBuf,
    identity: Arc<Identity>,
    log: LogFiles,
    snapshots: Arc<SnapshotDir>,
    /// The log files' metadata at the last check.
    last_metadata: BTreeMap<PathBuf, Metadata>,
}

impl FileWatchdog {
    /// Syncs a directory whose log is open, and records its files.
    ///
    /// A process that was killed between a write and its `fsync` leaves that write in the page cache.
    /// openraft assumes that everything it finds is durable, and acknowledges it.
    pub(crate) fn sync_and_watch(
        dir: &Path,
        identity: Arc<Identity>,
        log: LogFiles,
        snapshots: Arc<SnapshotDir>,
    ) -> io::Result<Self> {
        let dir = std::path::absolute(dir)?;
        let mut last_metadata = BTreeMap::new();
        for LogFile { path, .. } in log.list() {
            let file = File::open(dir.join(&path))?;
            file.sync_all()?;
            last_metadata.insert(path, file.metadata()?);
        }

        // The other files were synced before they were renamed into place.
        for folder in [dir.join(LOG), dir.join(snapshot::FOLDER), dir.clone()] {
            File::open(folder)?.sync_all()?;
        }
        Ok(Self { dir, identity, log, snapshots, last_metadata })
    }

    /// Waits until one of the member's files is lost or replaced, and returns the reason.
    pub(crate) async fn wait_for_loss(mut self) -> String {
        loop {
            tokio::time::sleep(POLL_INTERVAL).await;

            // The check blocks, so a clone runs it on another thread, and comes back with the new metadata.
            let mut watchdog = self.clone();
            let files = self.log.list();
            let check = tokio::task::spawn_blocking(move || (watchdog.find_lost_file(&files), watchdog));
            let Ok((lost_path, watchdog)) = check.await else { continue };
            self = watchdog;

            // The log may have deleted one of its files during the check.
            if let Some(path) = lost_path
                && !self.is_purged(&path)
            {
                return format!(
                    "its data directory {} was deleted, emptied or replaced while it ran: a restart would \
                     lose its writes to the file {}",
                    self.dir.display(),
                    path.display()
                );
            }
        }
    }

    /// Whether `path` is a log file that the log no longer needs.
    fn is_purged(&self, path: &Path) -> bool {
        path.starts_with(LOG) && self.log.list().iter().all(|file| file.path != path)
    }

    /// Returns a file that lacks acknowledged data. Blocks on the disk.
    fn find_lost_file(&mut self, log: &[LogFile]) -> Option<PathBuf> {
        if is_lost(self.identity.is_stored()) {
            return Some(identity::FILE.into());
        }
        if is_lost(self.snapshots.is_stored()) {
            return Some(Path::new(snapshot::FOLDER).join(snapshot::FILE));
        }

        // Forget the files that the log has purged.
        self.last_metadata.retain(|path, _| log.iter().any(|file| file.path == *path));
        log.iter().find(|file| is_lost(self.check_log_file(file))).map(|file| file.path.clone())
    }

    /// Whether a log file looks intact, judging by its inode and size. Records both for the next check.
    fn check_log_file(&mut self, file: &LogFile) -> io::Result<bool> {
        let metadata = fs::metadata(self.dir.join(&file.path))?;
        // The log keeps its files open, so no other file can get their inode. It only appends.
        let is_same_file = self.last_metadata.get(&file.path).is_none_or(|previous| {
            let is_same_inode = previous.dev() == metadata.dev() && previous.ino() == metadata.ino();
            is_same_inode && previous.len() <= metadata.len()
        });
        let is_whole_copy = file.final_bytes == Some(metadata.len());

        self.last_metadata.insert(file.path.clone(), metadata);
        Ok(is_same_file || is_whole_copy)
    }
}

/// Whether a check found its file missing or changed. Other errors, such as too many open files, say nothing
/// about the data.
fn is_lost(check: io::Result<bool>) -> bool {
    match check {
        Ok(is_intact) => !is_intact,
        Err(error) => matches!(error.kind(), ErrorKind::NotFound | ErrorKind::NotADirectory),
    }
}
