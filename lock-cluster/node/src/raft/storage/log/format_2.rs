//! Reads a log of version 0.1, which stored positions and votes as fixed-width integers. Payload records are
//! unchanged.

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
        let mut new = DiskLog::open(dir, NodeFaults::new(false, &[]))?;
        let state = self.0.log_state();
        if let Some(&OldVote { term, committed, node }) = state.vote() {
            new.save_vote(Vote { leader_id: LeaderId::new(term, node), committed })?;
        }
        if let Some(purged) = state.purged() {
            new.purge(purged.converted())?;
        }
        for record in self.0.read(0, u64::MAX) {
            let (position, Record(payload)) = record?;
            new.append(vec![LogEntry { log_id: position.converted(), payload }])?;
        }
        if let Some(committed) = state.committed() {
            new.save_committed(committed.converted())?;
        }
        let (done, flushed) = mpsc::channel();
        new.flush(Box::new(move |result| drop(done.send(result))))?;
        flushed.recv().map_err(io::Error::other)??;
        File::open(dir)?.sync_all()
    }
}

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
    fn converted(&self) -> Position {
        Position { leader_id: CommittedLeaderId::new(self.term), index: self.index }
    }
}

impl Decode for OldPosition {
    fn decode<R: io::Read>(mut r: R) -> io::Result<Self> {
        Ok(Self { term: u64::decode(&mut r)?, index: u64::decode(&mut r)? })
    }
}

// `Encode` is needed because opening a log can write: after a torn record, `raft-log` starts a new file.
impl Encode for OldPosition {
    fn encode<W: io::Write>(&self, mut w: W) -> io::Result<usize> {
        Ok(self.term.encode(&mut w)? + self.index.encode(&mut w)?)
    }
}

/// The fields are in the order in which votes are compared.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd)]
struct OldVote {
    term: u64,
    committed: bool,
    node: u64,
}

impl Decode for OldVote {
    fn decode<R: io::Read>(mut r: R) -> io::Result<Self> {
        Ok(Self { term: u64::decode(&mut r)?, node: u64::decode(&mut r)?, committed: bool::decode(&mut r)? })
    }
}

impl Encode for OldVote {
    fn encode<W: io::Write>(&self, mut w: W) -> io::Result<usize> {
        Ok(self.term.encode(&mut w)? + self.node.encode(&mut w)? + self.committed.encode(&mut w)?)
    }
}
