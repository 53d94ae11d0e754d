//! Checks a data directory before its member starts.
//!
//! The log and the snapshot must fit together, and no earlier run may have marked the directory as a stale
//! copy. Otherwise the member could lack votes or entries that the cluster relies on.

use std::io::{self, ErrorKind};

use super::recovery::{RecoveryAdvice, UnusableData};
use super::stale_marker::StaleMarker;
use crate::raft::log::device::LogDevice as _;
use crate::raft::storage::DataDir;

/// Returns why this data is unusable, or `None` if the member may start.
pub(crate) fn check(data: &DataDir, stale_marker: &StaleMarker) -> io::Result<Option<UnusableData>> {
    let log = data.log.state();
    let snapshot = data.snapshots.last();

    // A member writes its vote before anything else of that term, and a snapshot before it purges the log. So
    // each of these conditions means that one of the two is out of date.
    let term = log.vote.map_or(0, |vote| vote.leader_id.term);
    let is_log_older = snapshot.is_some_and(|last| last.leader_id.term > term);
    let is_snapshot_older = snapshot < log.purged;
    if is_log_older || is_snapshot_older {
        return Ok(Some(corrupt("its log and its snapshot do not belong together")));
    }

    let disk = data.identity.peer_id().disk;
    let blocker = stale_marker.startup_blocker(disk, log, snapshot)?;
    Ok(blocker.map(UnusableData::Lost))
}

/// Adds recovery instructions to an error that means corruption. Other errors, such as a full disk, say
/// nothing about the data.
pub(crate) fn explain_corruption(error: io::Error, advice: &RecoveryAdvice) -> io::Error {
    match error.kind() {
        kind @ (ErrorKind::InvalidData | ErrorKind::UnexpectedEof) => {
            let reason = corrupt(&error.to_string());
            io::Error::new(kind, advice.explain(&reason))
        }
        _ => error,
    }
}

fn corrupt(detail: &str) -> UnusableData {
    UnusableData::Lost(format!("its files are damaged, or a backup was copied over newer ones ({detail})"))
}
