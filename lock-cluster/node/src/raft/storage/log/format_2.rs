//! Reads a log of version 0.1, which stored positions and votes as fixed-width integers. Payload records are
//! unchanged.
//!
//! `upgrade.rs` uses this module to convert an old data directory, whose identity file calls this format
//! `lock-node 2`.

use std::fs::File;
use std::io;
use std::path::Path;
use std::sync::mpsc;

use openraft::vote::RaftLeaderId as _;
use raft_log::codeq::{Decode, Encode};
use raft_log::{RaftLog, Types};

use super::device::LogDevice as _;
use super::disk::{self, DiskLog, OnFlush, Record};
use crate::faults::NodeFaults;
use crate::raft::types::{CommittedLeaderId, LeaderId, LogEntry, Payload, Position, Vote, content_bytes};

/// An open log of that format.
pub(crate) struct Log(RaftLog<OldTypes>);

impl Log {
    pub(crate) fn open(dir: &Path) -> io::Result<Self> {
        disk::open(dir).map(Self)
    }

    /// Writes the vote and all entries to a new log, durably.
    pub(crate) fn copy_to(&self, dir: &Path) -> io::Result<()> {
        let mut new_log = DiskLog::open(dir, NodeFaults::new(false, &[]))?;
        let state = self.0.log_state();
        if let Some(&OldVote { term, committed, node }) = state.vote() {
            new_log.save_vote(Vote { leader_id: LeaderId::new(term, node), committed })?;
        }
        if let Some(purged) = state.purged() {
            new_log.purge(purged.to_position())?;
        }
        for record in self.0.read(0, u64::MAX) {
            let (position, Record(payload)) = record?;
            new_log.append(vec![LogEntry { log_id: position.to_position(), payload }])?;
        }
        if let Some(committed) = state.committed() {
            new_log.save_committed(committed.to_position())?;
        }

        // Sync the records, and then the directory, which has the new files' names.
        let (flushed_tx, flushed_rx) = mpsc::channel();
        new_log.flush(Box::new(move |result| drop(flushed_tx.send(result))))?;
        flushed_rx.recv().map_err(io::Error::other)??;
        File::open(dir)?.sync_all()
    }
}

/// `raft-log`'s type configuration for the old format.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
struct OldTypes;

impl Types for OldTypes {
    type LogId = OldPosition;
    type LogPayload = Record<Payload>;
    type Vote = OldVote;
    type Callback = OnFlush;
    type UserData = u8;

    fn log_index(position: &OldPosition) -> u64 {
        position.index
    }

    fn payload_size(payload: &Self::LogPayload) -> u64 {
        content_bytes(&payload.0) as u64
    }
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct OldPosition {
    term: u64,
    index: u64,
}

impl OldPosition {
    fn to_position(&self) -> Position {
        Position { leader_id: CommittedLeaderId::new(self.term), index: self.index }
    }
}

impl Decode for OldPosition {
    fn decode<R: io::Read>(mut reader: R) -> io::Result<Self> {
        Ok(Self { term: u64::decode(&mut reader)?, index: u64::decode(&mut reader)? })
    }
}

// `Encode` is needed because opening a log can write: after a torn record, `raft-log` starts a new file.
impl Encode for OldPosition {
    fn encode<W: io::Write>(&self, mut writer: W) -> io::Result<usize> {
        Ok(self.term.encode(&mut writer)? + self.index.encode(&mut writer)?)
    }
}

/// The fields are declared in the order in which votes are compared. On disk, `node` precedes `committed`.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd)]
struct OldVote {
    term: u64,
    committed: bool,
    node: u64,
}

impl Decode for OldVote {
    fn decode<R: io::Read>(mut reader: R) -> io::Result<Self> {
        Ok(Self {
            term: u64::decode(&mut reader)?,
            node: u64::decode(&mut reader)?,
            committed: bool::decode(&mut reader)?,
        })
    }
}

impl Encode for OldVote {
    fn encode<W: io::Write>(&self, mut writer: W) -> io::Result<usize> {
        Ok(self.term.encode(&mut writer)?
            + self.node.encode(&mut writer)?
            + self.committed.encode(&mut writer)?)
    }
}
