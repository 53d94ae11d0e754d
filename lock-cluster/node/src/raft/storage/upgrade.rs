//! Converts a data directory of version 0.1 (`lock-node 2`), with its members, sessions, locks and tokens.
//!
//! 1. The log and the snapshot are written in the current format, to the folder `converted`.
//! 2. The file `identity` is replaced. This is the commit: until then, the old release can still use the
//!    directory.
//! 3. The converted folders replace the old ones.
//!
//! After a crash, the next start repeats step 1 or finishes step 3.

use std::fs::{self, File};
use std::io;
use std::path::Path;

use super::log::disk::LOG;
use super::log::format_2;
use crate::raft::{Identity, snapshot};

/// The staging folder, within the data directory.
const CONVERTED: &str = "converted";

/// Converts the directory of `member` if it needs that. Blocks on the disk.
pub(crate) fn run(dir: &Path, member: u64) -> io::Result<()> {
    let converted = dir.join(CONVERTED);
    if Identity::needs_upgrade(dir, member)? {
        let identity = Identity::load_or_create(dir, member)?;
        // Open the log first, because that locks the directory against a member that is still running.
        let log = format_2::Log::open(&dir.join(LOG))?;

        // Step 1: convert, discarding what an interrupted attempt has left.
        remove_if_present(&converted)?;
        log.copy_to(&converted.join(LOG))?;
        snapshot::convert_format_2(&dir.join(snapshot::FOLDER), &converted.join(snapshot::FOLDER))?;
        File::open(&converted)?.sync_all()?;
        File::open(dir)?.sync_all()?;

        // Step 2: commit.
        identity.mark_upgraded()?;
        tracing::info!(dir = %dir.display(), "converted the lock data of an earlier release");
    }

    // Step 3: move the folders into place. This runs at every start, in case of a crash after the commit.
    for folder in [LOG, snapshot::FOLDER] {
        if converted.join(folder).try_exists()? {
            remove_if_present(&dir.join(folder))?;
            fs::rename(converted.join(folder), dir.join(folder))?;
            File::open(dir)?.sync_all()?;
        }
    }
    remove_if_present(&converted)
}

/// Whether a conversion was interrupted. The log may then be in the folder `converted` only.
pub(crate) fn is_unfinished(dir: &Path) -> bool {
    dir.join(CONVERTED).exists()
}

fn remove_if_present(folder: &Path) -> io::Result<()> {
    if folder.try_exists()? { fs::remove_dir_all(folder) } else { Ok(()) }
}
