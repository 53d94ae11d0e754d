//! Describes this member's most recent log entries, for `GET /v1/cluster/log`.
//!
//! The replica (the state machine) remembers what the last applied entries did. Later entries are read from
//! the log: they are not applied yet, and on a partitioned leader they never will be.

use std::collections::BTreeMap;
use std::io;

use lock_api::{ActionKind, LogTail};
use openraft::async_runtime::WatchReceiver;
use openraft::impls::EntryPayload;

use super::consensus::Consensus;
use super::types::{LogEntry, Payload, Position};
use crate::replica::{Replica, Summary};
use crate::runtime::ServiceRt;

/// The limits for one read from the log.
const ENTRIES_MAX: u64 = 8;
const BYTES_MAX: usize = 64 << 10;

impl<R: ServiceRt> Consensus<R> {
    /// Returns the last applied entries with actions, the next entries to apply, and some entries from the
    /// index `from` on.
    pub(crate) fn tail(&self, replica: &Replica, from: Option<u64>) -> io::Result<LogTail> {
        // Read the applied index before the log. Entries up to it are never replaced, so none is wrongly
        // shown as committed.
        let (applied_index, last_index) = {
            let metrics = self.raft.metrics();
            let metrics = metrics.borrow_watched();
            (metrics.last_applied.map(|position| position.index), metrics.last_log_index)
        };

        let first_unapplied = applied_index.map_or(0, |index| index + 1);
        let mut entries = BTreeMap::new();
        for start in from.into_iter().chain([first_unapplied]) {
            let range = start..start.saturating_add(ENTRIES_MAX);
            for LogEntry { log_id, payload } in self.log.entries(range, BYTES_MAX)? {
                let Position { leader_id, index } = log_id;
                let is_applied = Some(index) <= applied_index;
                let summary = summarize(payload, replica)?;
                entries.insert(index, summary.to_entry(index, leader_id.term, is_applied));
            }
        }

        // The replica knows what an entry did, so its description replaces the one from the log.
        for entry in replica.recent_entries() {
            entries.insert(entry.index, entry);
        }

        // The log may have grown since the metrics were read.
        let last_listed_index = entries.keys().next_back().copied();
        let last_index = last_index.max(last_listed_index);
        Ok(LogTail { id: self.id, last_index, entries: entries.into_values().collect() })
    }
}

/// Describes an entry without applying it. Fails if its commands cannot be decoded.
fn summarize(payload: Payload, replica: &Replica) -> io::Result<Summary> {
    match payload {
        EntryPayload::Blank => Ok(Summary::from_kind(ActionKind::NewLeader)),
        EntryPayload::Membership(_) => Ok(Summary::from_kind(ActionKind::Members)),
        EntryPayload::Normal(batch) => {
            let commands = batch.decode()?.commands;
            Ok(replica.look(|state| Summary::from_commands(&commands, state)))
        }
    }
}
