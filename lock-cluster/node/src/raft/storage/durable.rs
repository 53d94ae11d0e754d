//! Writes files and directories so that they survive a power failure.
//!
//! A write first goes to the page cache, whose pages reach the disk in any order. `sync_all` (fsync) waits
//! for the disk. A file's name is stored in its directory, so a new name also needs a sync of that directory.
//!
//! A missing sync shows only after a power failure. So [`replace`] and [`create_dir`] each have a variant
//! that takes the sync as an argument, which lets the tests check when it is called.

use std::fs::{self, File};
use std::io::{self, Write as _};
use std::path::{Path, PathBuf};

/// Atomically replaces the file `name` in `dir`. After a crash it has its old content, or all of `parts`.
pub(in crate::raft) fn replace(dir: &Path, name: &str, parts: &[&[u8]]) -> io::Result<()> {
    replace_with(dir, name, parts, File::sync_all)
}

/// Creates a directory whose parent exists.
pub(in crate::raft) fn create_dir(dir: &Path) -> io::Result<()> {
    create_dir_with(dir, File::sync_all)
}

/// Returns the path of [`replace`]'s temporary file. A crash may leave it behind.
pub(in crate::raft) fn temp_path(dir: &Path, name: &str) -> PathBuf {
    dir.join(format!("{name}.new"))
}

fn replace_with(
    dir: &Path,
    name: &str,
    parts: &[&[u8]],
    mut sync: impl FnMut(&File) -> io::Result<()>,
) -> io::Result<()> {
    let temp = temp_path(dir, name);
    let mut file = File::create(&temp)?;
    for part in parts {
        file.write_all(part)?;
    }
    // Otherwise the rename could reach the disk before the content.
    sync(&file)?;

    fs::rename(temp, dir.join(name))?;
    // Otherwise a power failure could undo the rename.
    sync(&File::open(dir)?)
}

fn create_dir_with(dir: &Path, sync: impl FnOnce(&File) -> io::Result<()>) -> io::Result<()> {
    fs::create_dir(dir)?;
    sync(&File::open(dir.join(".."))?)
}

/// Makes the next [`replace`] of this file fail at its sync: `/dev/null` accepts writes, but no sync.
#[cfg(test)]
pub(in crate::raft) fn break_next_sync(dir: &Path, name: &str) {
    std::os::unix::fs::symlink("/dev/null", temp_path(dir, name)).unwrap();
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::MetadataExt as _;

    use super::*;

    /// What was synced, and the contents of both files at that moment.
    #[derive(Debug, PartialEq)]
    struct SyncCall {
        inode: u64,
        target: Option<String>,
        temp: Option<String>,
    }

    fn inode(path: &Path) -> u64 {
        fs::metadata(path).unwrap().ino()
    }

    #[test]
    fn a_file_is_synced_before_its_rename_and_its_directory_afterwards() {
        let dir = tempfile::tempdir().unwrap();
        let dir = dir.path();
        let path = dir.join("file");
        fs::write(&path, "old").unwrap();

        let mut syncs = Vec::new();
        replace_with(dir, "file", &[b"ne", b"w"], |synced| {
            syncs.push(SyncCall {
                inode: synced.metadata()?.ino(),
                target: fs::read_to_string(&path).ok(),
                temp: fs::read_to_string(temp_path(dir, "file")).ok(),
            });
            Ok(())
        })
        .unwrap();

        let file_sync =
            SyncCall { inode: inode(&path), target: Some("old".into()), temp: Some("new".into()) };
        let dir_sync = SyncCall { inode: inode(dir), target: Some("new".into()), temp: None };
        assert_eq!(syncs, [file_sync, dir_sync]);
    }

    #[test]
    fn the_parent_of_a_new_directory_is_synced() {
        let parent = tempfile::tempdir().unwrap();
        let dir = parent.path().join("dir");

        // Record which inode is synced, and whether the new directory exists by then.
        let mut sync = None;
        create_dir_with(&dir, |synced| {
            sync = Some((synced.metadata()?.ino(), dir.exists()));
            Ok(())
        })
        .unwrap();

        assert_eq!(sync, Some((inode(parent.path()), true)));
    }
}
