//! Opens a member's data directory at startup.

use std::io;
use std::path::Path;
use std::sync::Arc;

use super::identity::Identity;
use super::log::disk::{DiskLog, LOG};
use super::snapshot::{self, SnapshotDir};
use super::upgrade;
use crate::faults::NodeFaults;

/// A member's persistent state: its ids, its write-ahead log and its newest snapshot.
pub(crate) struct DataDir {
    pub(crate) identity: Arc<Identity>,
    pub(crate) log: DiskLog,
    pub(crate) snapshots: Arc<SnapshotDir>,
}

impl DataDir {
    /// Opens or creates the directory of `member`, after converting an old format. Log and snapshot errors
    /// pass through `explain`, which can add recovery instructions. Blocks on the disk.
    pub(crate) fn open(
        dir: &Path,
        member: u64,
        faults: NodeFaults,
        explain: impl Fn(io::Error) -> io::Error,
    ) -> io::Result<Self> {
        upgrade::run(dir, member)?;
        let identity = Arc::new(Identity::load_or_create(dir, member)?);
        let log = DiskLog::open(&dir.join(LOG), faults).map_err(&explain)?;
        let snapshots = Arc::new(SnapshotDir::open(&dir.join(snapshot::FOLDER)).map_err(&explain)?);
        Ok(Self { identity, log, snapshots })
    }
}
