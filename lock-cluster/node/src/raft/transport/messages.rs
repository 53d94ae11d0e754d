//! The messages between members, one per frame. An empty frame is a ping.
//!
//! Different releases interoperate during an upgrade, so the encoding must not change
//! (`tests/wire_format.rs`).

use std::io;

use lock_api::frame::decode;
use openraft::raft::{
    AppendEntriesRequest, AppendError, AppendResult, ConflictHint, StreamAppendResult, TransferLeaderRequest,
    VoteRequest, VoteResponse,
};
use serde::{Deserialize, Serialize};

use crate::raft::integrity::divergence::LogClaim;
use crate::raft::types::{C, Membership, Position, Vote};

/// The most snapshot bytes in one frame.
pub(super) const CHUNK_BYTES: usize = 64 << 10;
/// The largest snapshot state that is accepted from a peer.
pub(super) const STATE_BYTES_MAX: u64 = 2 << 30;

/// Rejects a request that has the vote of one term and the commit position of a later one.
///
/// A correct leader never sends one. But a follower that accepted it would commit entries that were replaced,
/// so this guards against bugs such as openraft issue 2245, in which a re-elected leader's old stream ran on.
pub(super) fn check_terms(request: &AppendEntriesRequest<C>) -> io::Result<()> {
    match request.leader_commit {
        Some(commit) if commit.leader_id.term > request.vote.leader_id.term => {
            Err(io::Error::new(io::ErrorKind::InvalidData, "a request has the commit of a later term"))
        }
        _ => Ok(()),
    }
}

/// The `AppendEntries` response. After a conflict, it includes a hint about the follower's log, which saves
/// the leader many round trips.
#[derive(Serialize, Deserialize)]
pub(super) struct AppendResponse {
    result: StreamAppendResult<C>,
    hint: Option<Vec<Position>>,
}

impl AppendResponse {
    pub(super) fn new(mut result: AppendResult<C>) -> Self {
        let hint = match &mut result {
            Err(AppendError::Conflict { hint, .. }) => hint.take().map(|hint| hint.log_ids),
            _ => None,
        };
        Self { result: result.map_err(Into::into), hint }
    }

    pub(super) fn decode(frame: &[u8]) -> io::Result<AppendResult<C>> {
        let Self { result, hint: log_ids } = decode(frame)?;
        let mut result = result.map_err(Into::into);
        if let Err(AppendError::Conflict { hint, .. }) = &mut result {
            *hint = log_ids.map(ConflictHint::new);
        }
        Ok(result)
    }
}

/// A vote or pre-vote request, in an encoding that does not change with openraft's type.
#[derive(Serialize, Deserialize)]
pub(super) struct WireVoteRequest {
    pub(super) vote: Vote,
    last_log_id: Option<Position>,
    /// Whether the previous term's leader is transferring leadership to the candidate.
    is_transfer: bool,
}

impl WireVoteRequest {
    pub(super) fn new(VoteRequest { vote, last_log_id, leadership_transfer_from }: VoteRequest<C>) -> Self {
        Self { vote, last_log_id, is_transfer: leadership_transfer_from.is_some() }
    }

    /// Converts the request for a voter whose vote is `own_vote`. openraft needs to know the transferring
    /// leader. A term has at most one leader, so a voter in the previous term can supply it.
    pub(super) fn into_request(self, own_vote: Vote) -> VoteRequest<C> {
        let Self { vote, last_log_id, is_transfer } = self;
        let is_from_own_leader = is_transfer && own_vote.leader_id.term + 1 == vote.leader_id.term;
        VoteRequest { vote, last_log_id, leadership_transfer_from: is_from_own_leader.then_some(own_vote) }
    }
}

/// A request on an RPC connection.
#[derive(Serialize, Deserialize)]
pub(super) enum PeerRequest {
    Vote(WireVoteRequest),
    PreVote(WireVoteRequest),
    TransferLeader(TransferLeaderRequest<C>),
    /// Asks whether the sender belongs to the cluster. Carries the newest membership that the sender knows.
    Status(Option<Position>),
    /// Asks whether this claim came from the member, and not from a copy of it.
    Confirm(LogClaim),
}

/// The response to a [`PeerRequest`]. The responder's durable progress follows in the same frame.
#[derive(Serialize, Deserialize)]
pub(super) enum PeerResponse {
    Vote(VoteResponse<C>),
    LeaderTransferred,
    Status(PeerStatus),
    Failed(String),
    Confirmed(bool),
}

/// What a peer knows about the member that asks.
#[derive(Clone, Copy, Serialize, Deserialize)]
pub(in crate::raft) struct PeerStatus {
    /// Whether the peer belongs to a cluster.
    pub(in crate::raft) has_cluster: bool,
    /// The committed membership, if it excludes the asking member and is newer than that member's.
    pub(in crate::raft) removed: Option<Position>,
}

/// The first frame on a snapshot connection. The state follows in frames of up to [`CHUNK_BYTES`].
#[derive(Serialize, Deserialize)]
pub(super) struct SnapshotHeader {
    /// The leader's vote.
    pub(super) vote: Vote,
    pub(super) last: Option<Position>,
    pub(super) membership: Membership,
    pub(super) state_bytes: u64,
}

/// The response once the snapshot is installed or rejected. Until then, the receiver pings.
#[derive(Serialize, Deserialize)]
pub(super) enum SnapshotResult {
    /// Carries the receiver's vote.
    Done(Vote),
    Failed(String),
}
