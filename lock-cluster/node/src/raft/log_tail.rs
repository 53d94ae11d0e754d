//! Describes this member's most recent log entries, for `GET /v1/cluster/log`.
//!
//! The replica remembers what the last applied entries did. Later entries are read from the log: they are not
//! applied yet, and on a partitioned leader they never will be.

use std::collections::BTreeMap;
use std::io;

use lock_api::{ActionKind, LogTail};
use openraft::async_runtime::WatchReceiver;
use openraft::impls::EntryPayload;

use super::consensus::Consensus;
use super::types::{LogEntry, Position};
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
        let (applied, last_index) = {
            let metrics = self.raft.metrics();
            let metrics = metrics.borrow_watched();
            (metrics.last_applied.map(|position| position.index), metrics.last_log_index)
        };
        let mut entries = BTreeMap::new();
        for start in from.into_iter().chain([applied.map_or(0, |index| index + 1)]) {
            for LogEntry { log_id, payload } in
                self.log.entries(start..start.saturating_add(ENTRIES_MAX), BYTES_MAX)?
            {
                let summary = match payload {
                    EntryPayload::Blank => Summary::of(ActionKind::NewLeader),
                    EntryPayload::Membership(_) => Summary::of(ActionKind::Members),
                    EntryPayload::Normal(batch) => {
                        let commands = batch.decode()?.commands;
                        replica.look(|state| Summary::of_commands(&commands, state))
                    }
                };
                let Position { leader_id, index } = log_id;
                entries.insert(index, summary.entry(index, leader_id.term, Some(index) <= applied));
            }
        }
        entries.extend(replica.recent().into_iter().map(|entry| (entry.index, entry)));
        let last_index = last_index.max(entries.keys().next_back().copied());
        Ok(LogTail { id: self.id, last_index, entries: entries.into_values().collect() })
    }
}
