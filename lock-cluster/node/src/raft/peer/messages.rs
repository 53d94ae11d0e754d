//! What members send to each other on call and snapshot connections. Append connections carry the library's own requests
//! and results, one per frame. An empty frame is a sign of life.

use std::io;

use openraft::raft::{AppendEntriesRequest, TransferLeaderRequest, VoteRequest, VoteResponse};
use serde::{Deserialize, Serialize};

use super::super::types::{Cfg, Membership, Position, Vote};
use crate::runtime::Tokio;

pub(super) type C = Cfg<Tokio>;

/// Bytes of a snapshot in one frame. Each frame has a deadline, which a slow connection must be able to keep.
pub(super) const CHUNK_BYTES: usize = 64 << 10;
/// The largest state that is accepted from a peer.
pub(super) const STATE_BYTES_MAX: u64 = 2 << 30;

/// Refuses a request that has the vote of one term and the commit position of a later one.
///
/// Our version of the library can make such a request when a leader is elected again while its old
/// stream still runs (openraft issue 2245). A follower of the old term would then commit entries
/// that were replaced. Both ends check, because the other one may run an earlier release.
pub(super) fn check_terms(request: &AppendEntriesRequest<C>) -> io::Result<()> {
    match request.leader_commit {
        Some(commit) if commit.leader_id.term > request.vote.leader_id.term => {
            Err(io::Error::new(io::ErrorKind::InvalidData, "a request has the commit of a later term"))
        }
        _ => Ok(()),
    }
}

/// A request on a call connection.
#[derive(Serialize, Deserialize)]
pub(super) enum Call {
    Vote(VoteRequest<C>),
    PreVote(VoteRequest<C>),
    TransferLeader(TransferLeaderRequest<C>),
    /// Asks whether the asking node belongs to the cluster. It sends the newest membership that it knows.
    Status(Option<Position>),
}

/// Its answer.
#[derive(Serialize, Deserialize)]
pub(super) enum Answer {
    Vote(VoteResponse<C>),
    LeaderTransferred,
    Status(PeerStatus),
    Failed(String),
}

/// What a peer knows about the node that asks.
#[derive(Clone, Copy, Serialize, Deserialize)]
pub(super) struct PeerStatus {
    /// Whether the peer belongs to a cluster.
    pub(super) has_cluster: bool,
    /// The committed membership without the asking node, if that is newer than what the asking node knows.
    pub(super) removed: Option<Position>,
}

/// The first frame on a snapshot connection. The state follows in frames of up to [`CHUNK_BYTES`].
#[derive(Serialize, Deserialize)]
pub(super) struct SnapshotHeader {
    /// The leader's.
    pub(super) vote: Vote,
    pub(super) last: Option<Position>,
    pub(super) membership: Membership,
    pub(super) state_bytes: u64,
}

/// The answer, when the snapshot was installed or refused. Until then empty frames say that the member is working.
#[derive(Serialize, Deserialize)]
pub(super) enum SnapshotAnswer {
    Done(Vote),
    Failed(String),
}
