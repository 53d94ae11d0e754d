//! Checks that stop a member whose data is lost, stale or diverged (decision 0016).
//!
//! Raft assumes that a member never loses a vote or an entry that it has acknowledged. Deleting or restoring
//! a data directory breaks that assumption, and could lead to two holders of one lock. These checks catch the
//! cases that leave evidence. They cannot detect a stale copy if no running member has seen the newer data.
//!
//! | what happened | detected by |
//! |---|---|
//! | The files are corrupt, or the log and the snapshot do not match. | `startup` |
//! | A running member's files were deleted or replaced. | `file_watchdog` |
//! | A member restarted with an empty directory. | its disk id, in the transport's handshake |
//! | A member runs on a stale copy of its directory. | `stale_copy`; `stale_marker` then blocks restarts |
//! | A member has committed entries that differ from the leader's. | `divergence` |
//!
//! `recovery` tells the operator how to bring such a member back.

pub(super) mod divergence;
mod file_watchdog;
pub(crate) mod recovery;
pub(super) mod stale_copy;
mod stale_marker;
pub(crate) mod startup;

pub(crate) use file_watchdog::FileWatchdog;
pub(crate) use stale_marker::StaleMarker;
