//! Checks that a database is writable, and that its disk has space for further sales.
//!
//! The reported free space ignores quotas, file size limits and the blocks reserved for root. So it only
//! decides whether to probe with a real write.

use std::{io, os::unix::fs::FileExt as _, path::Path};

use anyhow::bail;
use rustix::{fs::Access, io::Errno};

use super::path::with_suffix;

/// A disk with less free space than this counts as low on space.
const AMPLE_FREE_BYTES: u64 = 16 * 1024 * 1024;
/// The probe's size in bytes: more than a purchase adds to one database's WAL.
const PROBE_LEN: usize = 256 * 1024;

/// When [`check_disk`] probes with a real write.
#[derive(PartialEq)]
pub(super) enum DiskProbe {
    /// Also if the disk is read-only, or its free space is unknown.
    IfLowOnSpace,
    /// For use after a rejected write, when the reported free space cannot be trusted.
    Always,
}

/// Fails if this user cannot write one of the database's files. SQLite would open it read-only, and reject
/// every write later.
pub(super) fn check_permissions(file: &Path) -> anyhow::Result<()> {
    for file in ["", "-wal", "-shm"].map(|suffix| with_suffix(file, suffix)) {
        // Do not open the file: closing it would release all of this process's POSIX locks on it.
        match rustix::fs::access(&file, Access::WRITE_OK) {
            Ok(()) | Err(Errno::NOENT) => {}
            Err(error) => bail!("cannot write to {}: {error}", file.display()),
        }
    }
    Ok(())
}

/// Fails if the disk that holds `file` cannot take another write.
pub(super) fn check_disk(file: &Path, probe: DiskProbe) -> io::Result<()> {
    let folder = file.parent().unwrap_or(file);
    let has_ample_space = rustix::fs::statvfs(folder).is_ok_and(|disk| {
        let is_read_only = disk.f_flag.contains(rustix::fs::StatVfsMountFlags::RDONLY);
        let free_bytes = disk.f_bavail.saturating_mul(disk.f_frsize);
        !is_read_only && free_bytes >= AMPLE_FREE_BYTES
    });
    if has_ample_space && probe == DiskProbe::IfLowOnSpace {
        return Ok(());
    }

    // Write to an anonymous file at the offset where the WAL would grow, to hit any file size limit.
    let wal_len = with_suffix(file, "-wal").metadata().map_or(0, |wal| wal.len());
    tempfile::tempfile_in(folder)?.write_all_at(&vec![1; PROBE_LEN], wal_len)
}
