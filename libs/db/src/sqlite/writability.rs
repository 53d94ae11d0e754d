//! Checks whether a database can be written, and whether its disk has room for further sales.
//!
//! The free space that the system reports ignores quotas, limits of a file's size, and the blocks that are
//! reserved for root. So it only decides whether a trial is needed, and the trial writes.

use std::{io, os::unix::fs::FileExt as _, path::Path};

use anyhow::bail;
use rustix::{fs::Access, io::Errno};

use super::path::with_suffix;

/// With more free bytes, there is no trial unless a write was refused.
const PLENTY: u64 = 16 << 20;
/// More than a purchase adds to the log of one database.
const TRIAL_LEN: usize = 256 << 10;

/// Fails if this user may not write to a file of the database. SQLite would open it for reading, and refuse
/// each write later.
pub(super) fn check_rights(file: &Path) -> anyhow::Result<()> {
    for file in ["", "-wal", "-shm"].map(|suffix| with_suffix(file, suffix)) {
        // Not by opening it: closing a file ends all locks that this process has on it.
        match rustix::fs::access(&file, Access::WRITE_OK) {
            Ok(()) | Err(Errno::NOENT) => {}
            Err(error) => bail!("cannot write to {}: {error}", file.display()),
        }
    }
    Ok(())
}

/// Returns the error that a write to the database in `file` would meet.
pub(super) fn check(file: &Path, has_refused: bool) -> io::Result<()> {
    let folder = file.parent().unwrap_or(file);
    let has_plenty = rustix::fs::statvfs(folder).is_ok_and(|disk| {
        !disk.f_flag.contains(rustix::fs::StatVfsMountFlags::RDONLY)
            && disk.f_bavail.saturating_mul(disk.f_frsize) >= PLENTY
    });
    if has_plenty && !has_refused {
        return Ok(());
    }
    // A file without a name, at the position where the log would grow.
    let log_len = with_suffix(file, "-wal").metadata().map_or(0, |log| log.len());
    tempfile::tempfile_in(folder)?.write_all_at(&vec![1; TRIAL_LEN], log_len)
}
