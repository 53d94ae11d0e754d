//! [`DataDir`]: the data directory of a member that starts.

use std::io::{self, ErrorKind};
use std::path::Path;
use std::sync::Arc;

use super::log::device::LogDevice as _;
use super::log::disk::{DiskLog, LOG};
use super::snapshot::{self, SnapshotDir};
use super::upgrade;
use crate::faults::NodeFaults;
use crate::raft::Identity;
use crate::raft::integrity::StaleMarker;
use crate::raft::integrity::recovery::{RecoveryAdvice, UnusableData};

pub(crate) struct DataDir {
    pub(crate) identity: Arc<Identity>,
    pub(crate) log: DiskLog,
    pub(crate) snapshots: Arc<SnapshotDir>,
}

impl DataDir {
    /// Opens the directory, or creates it. Blocks on the disk.
    pub(crate) fn open(dir: &Path, faults: NodeFaults, advice: &RecoveryAdvice) -> io::Result<Self> {
        upgrade::run(dir, advice.member.id)?;
        let identity = Arc::new(Identity::of_directory(dir, advice.member.id)?);
        let log = DiskLog::open(&dir.join(LOG), faults).map_err(|error| explain_damage(error, advice))?;
        let snapshots = SnapshotDir::open(&dir.join(snapshot::FOLDER));
        let snapshots = Arc::new(snapshots.map_err(|error| explain_damage(error, advice))?);
        Ok(Self { identity, log, snapshots })
    }

    /// Returns why the member must not start with this data, if it must not.
    pub(crate) fn refusal(&self, stale_marker: &StaleMarker) -> io::Result<Option<UnusableData>> {
        let log = self.log.state();
        let snapshot = self.snapshots.last();
        // A member writes its vote before anything else of that term, and a snapshot before a purge.
        let term = log.vote.map_or(0, |vote| vote.leader_id.term);
        let is_log_older = snapshot.is_some_and(|last| last.leader_id.term > term);
        let is_snapshot_older = snapshot < log.purged;
        if is_log_older || is_snapshot_older {
            return Ok(Some(damaged("its log and its snapshot do not belong together")));
        }
        Ok(stale_marker.refusal(self.identity.peer_id().disk, log, snapshot)?.map(UnusableData::Lost))
    }
}

/// Other errors, such as a full disk, say nothing about the data.
fn explain_damage(error: io::Error, advice: &RecoveryAdvice) -> io::Error {
    match error.kind() {
        kind @ (ErrorKind::InvalidData | ErrorKind::UnexpectedEof) => {
            io::Error::new(kind, advice.explain(&damaged(&error.to_string())))
        }
        _ => error,
    }
}

fn damaged(detail: &str) -> UnusableData {
    UnusableData::Lost(format!("its files are damaged, or a backup was copied over newer ones ({detail})"))
}
