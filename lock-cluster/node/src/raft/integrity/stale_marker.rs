//! A marker file that prevents a stale copy of a data directory from starting again.
//!
//! The peer that observed the newer data forgets it on restart (`stale_copy.rs`). The stale copy could then
//! help to elect a leader that reissues fencing tokens. So the copy records what it lacks.
//!
//! The marker is removed once the directory has that data again. An operator can also delete it; the file's
//! name states the risk.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};

use super::stale_copy::ObservedProgress;
use crate::raft::ids::DiskId;
use crate::raft::storage::durable;
use crate::raft::storage::log::device::DeviceState;
use crate::raft::types::Position;

const FILE: &str = "older-copy-may-repeat-fencing-tokens";

/// The marker's location in one data directory.
#[derive(Clone)]
pub(crate) struct StaleMarker {
    dir: PathBuf,
}

impl StaleMarker {
    pub(crate) fn in_directory(dir: &Path) -> Self {
        Self { dir: dir.to_owned() }
    }

    /// Writes the marker, with the progress that the member `witness` observed on this disk. Returns why this
    /// member must stop.
    pub(in crate::raft) fn write(&self, witness: u64, observed: ObservedProgress) -> String {
        let reason = stale_copy_message(&format!("member {witness}"));
        let content = postcard::to_vec(&observed).expect("plain data");
        match durable::replace(&self.dir, FILE, &[&content]) {
            Ok(()) => reason,
            Err(error) => {
                format!(
                    "{reason}. The directory could not be marked as stale ({error}), so do not start a \
                     member on it again"
                )
            }
        }
    }

    /// Returns the reason if a marker forbids starting with this disk, log and snapshot. Removes a marker
    /// that no longer applies.
    pub(crate) fn startup_blocker(
        &self,
        disk: DiskId,
        log: DeviceState,
        snapshot: Option<Position>,
    ) -> io::Result<Option<String>> {
        let content = match fs::read(self.path()) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
            content => content?,
        };

        let term = log.vote.map_or(0, |vote| vote.leader_id.term);
        let last = log.last.max(snapshot);
        let is_obsolete = match postcard::from_bytes::<ObservedProgress>(&content) {
            Ok(observed) if observed.disk != disk => true,
            // A higher term alone is not enough: the copy may have voted just before it stopped.
            Ok(ObservedProgress { progress, .. }) => term >= progress.term && last >= progress.last,
            Err(_corrupt) => false,
        };
        if !is_obsolete {
            return Ok(Some(stale_copy_message("another member")));
        }

        fs::remove_file(self.path())?;
        Ok(None)
    }

    /// Explains how an operator can override the marker. Returns `None` if there is no marker.
    pub(crate) fn last_resort(&self) -> Option<String> {
        let path = self.path();
        if !path.exists() {
            return None;
        }
        Some(format!(
            "If neither is possible, you can force this copy to start. Then fencing tokens can repeat, and a \
             lock can have two holders. To take that risk, stop all members, and delete the file {}",
            path.display()
        ))
    }

    fn path(&self) -> PathBuf {
        self.dir.join(FILE)
    }
}

fn stale_copy_message(witness: &str) -> String {
    format!(
        "its data directory is an older copy: {witness} has seen votes or log entries on this disk that it \
         lacks, as after the restore of a disk or a virtual machine"
    )
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::raft::integrity::stale_copy::Progress;
    use crate::raft::types::{CommittedLeaderId, Vote};

    const DISK: DiskId = DiskId(uuid::Uuid::nil());

    fn entry(index: u64) -> Option<Position> {
        Some(Position { leader_id: CommittedLeaderId::new(3), index })
    }

    /// A log with a vote in `term`, whose last entry is `index`.
    fn log(term: u64, index: u64) -> DeviceState {
        DeviceState { vote: Some(Vote::new(term, 1)), last: entry(index), ..DeviceState::default() }
    }

    /// The progress in the marker: a vote in term 4, and entry 10.
    fn observed() -> ObservedProgress {
        ObservedProgress { disk: DISK, progress: Progress { term: 4, last: entry(10) } }
    }

    #[test]
    fn the_marker_blocks_startup_until_the_disk_has_both_the_vote_and_the_entry() {
        let dir = tempfile::tempdir().unwrap();
        let stale_marker = StaleMarker::in_directory(dir.path());

        // (disk id, log, the snapshot's last entry, whether startup is blocked)
        let cases = [
            (DISK, log(4, 9), None, true),
            (DISK, log(3, 10), None, true),
            (DISK, log(5, 9), None, true),
            (DISK, log(4, 10), None, false),
            (DISK, log(4, 2), entry(10), false),
            (DiskId::new(), DeviceState::default(), None, false),
        ];
        for (disk, log, snapshot, is_blocked) in cases {
            stale_marker.write(2, observed());
            let blocker = stale_marker.startup_blocker(disk, log, snapshot).unwrap();
            assert_eq!(blocker.is_some(), is_blocked, "{log:?}");
            assert_eq!(stale_marker.path().exists(), is_blocked);
        }
    }

    #[test]
    fn a_corrupt_marker_still_blocks_startup() {
        let dir = tempfile::tempdir().unwrap();
        let stale_marker = StaleMarker::in_directory(dir.path());
        fs::write(stale_marker.path(), "").unwrap();
        assert!(stale_marker.startup_blocker(DISK, log(9, 99), None).unwrap().is_some());
    }

    #[test]
    fn a_failure_to_write_the_marker_is_reported() {
        let dir = tempfile::tempdir().unwrap();
        durable::break_next_sync(dir.path(), FILE);
        let reason = StaleMarker::in_directory(dir.path()).write(2, observed());
        assert!(reason.ends_with("do not start a member on it again"), "{reason}");
    }
}
