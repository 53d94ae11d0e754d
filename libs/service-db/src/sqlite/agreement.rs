//! An [`Agreement`](crate::Agreement) on SQLite: each topic has a file beside the database, which contains
//! the value.
//!
//! Each process that agrees holds a shared lock on the file. Writing needs the exclusive lock, so the value
//! can change only while no other process holds it.

use std::{collections::BTreeMap, fs::File, io, os::unix::fs::FileExt as _, path::PathBuf};

use super::path::with_suffix;
use crate::Proposal;

/// The locks that one instance holds, by topic.
pub(crate) struct FileLocks {
    database: PathBuf,
    held: BTreeMap<&'static str, HeldLock>,
}

/// A shared lock on a topic's file, and the value in that file.
struct HeldLock {
    value: i32,
    /// Closing the file releases the lock.
    _file: File,
}

impl FileLocks {
    pub(super) fn new(database: PathBuf) -> Self {
        Self { database, held: BTreeMap::new() }
    }

    /// Tries to lock `value` for `topic`, in place of any earlier value.
    pub(crate) fn propose(&mut self, topic: &'static str, value: i32) -> io::Result<Proposal> {
        if self.held.get(topic).is_some_and(|lock| lock.value == value) {
            return Ok(Proposal::Accepted);
        }

        // Release our own shared lock first, because it would block the exclusive one.
        self.held.remove(topic);
        let path = with_suffix(&self.database.canonicalize()?, &format!("-{topic}"));
        let file = File::options().read(true).write(true).create(true).truncate(false).open(path)?;
        if file.try_lock().is_ok() {
            file.write_all_at(&value.to_be_bytes(), 0)?;
            file.unlock()?;
        }

        // Read the value even after writing it: another process may have written between the two locks.
        file.try_lock_shared()?;
        let mut stored = [0; size_of::<i32>()];
        file.read_exact_at(&mut stored, 0)?;
        if stored != value.to_be_bytes() {
            return Ok(Proposal::Rejected);
        }
        self.held.insert(topic, HeldLock { value, _file: file });
        Ok(Proposal::Accepted)
    }
}
