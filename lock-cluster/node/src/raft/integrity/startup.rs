//! Checks a data directory before its member starts.

use std::io::{self, ErrorKind};

use super::recovery::{RecoveryAdvice, UnusableData};
use super::stale_marker::StaleMarker;
use crate::raft::log::device::LogDevice as _;
use crate::raft::storage::DataDir;

/// Returns why the member must not start with this data, if it must not.
pub(crate) fn check(data: &DataDir, stale_marker: &StaleMarker) -> io::Result<Option<UnusableData>> {
    let log = data.log.state();
    let snapshot = data.snapshots.last();
    // A member writes its vote before anything else of that term, and a snapshot before a purge.
    let term = log.vote.map_or(0, |vote| vote.leader_id.term);
    let is_log_older = snapshot.is_some_and(|last| last.leader_id.term > term);
    let is_snapshot_older = snapshot < log.purged;
    if is_log_older || is_snapshot_older {
        return Ok(Some(corrupt("its log and its snapshot do not belong together")));
    }
    Ok(stale_marker.refusal(data.identity.peer_id().disk, log, snapshot)?.map(UnusableData::Lost))
}

/// Adds recovery instructions to an error that means corruption. Other errors, such as a full disk, say
/// nothing about the data.
pub(crate) fn explain_corruption(error: io::Error, advice: &RecoveryAdvice) -> io::Error {
    match error.kind() {
        kind @ (ErrorKind::InvalidData | ErrorKind::UnexpectedEof) => {
            io::Error::new(kind, advice.explain(&corrupt(&error.to_string())))
        }
        _ => error,
    }
}

fn corrupt(detail: &str) -> UnusableData {
    UnusableData::Lost(format!("its files are damaged, or a backup was copied over newer ones ({detail})"))
}
