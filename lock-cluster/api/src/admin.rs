//! JSON requests and responses for inspecting and administering the cluster.
//!
//! Members serve these types over HTTP, and tools such as `lockctl` read them. A *member* is one Raft node,
//! and an *acquisition* is one request for locks. The types' doc comments also appear in the OpenAPI
//! document.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use uuid::Uuid;

/// Locks that have a holder or waiters.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct LockList {
    /// Sorted by name.
    pub locks: Vec<Lock>,
}

/// A lock with its holder and waiters.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct Lock {
    /// Lock name.
    pub name: String,
    /// Current holder; null if there is none.
    pub holder: Option<Holder>,
    /// Waiters in queue order: at most 100 per lock, and 1,000 per response.
    pub waiters: Vec<Waiter>,
    /// Total number of waiters, including those not listed.
    pub waiters_total: usize,
}

/// A lock's holder. The session id is omitted, because it would let any client close the session.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct Holder {
    /// Id of the acquisition within its session.
    pub acquire_id: u64,
    /// Session label.
    pub label: String,
    /// Fencing token of the grant.
    pub fencing_token: u64,
    /// Time since the grant, in milliseconds of cluster time.
    pub held_ms: u64,
}

/// A session waiting for a lock.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct Waiter {
    /// Id of the acquisition within its session.
    pub acquire_id: u64,
    /// Session label.
    pub label: String,
}

impl From<lock_core::LockView> for Lock {
    fn from(lock: lock_core::LockView) -> Self {
        let holder = lock.holder.map(|holder| Holder {
            acquire_id: holder.acquire_id.get(),
            label: holder.label.to_string(),
            fencing_token: holder.fencing_token.get(),
            held_ms: holder.held_ms,
        });
        let waiters = lock
            .waiters
            .into_iter()
            .map(|waiter| Waiter { acquire_id: waiter.acquire_id.get(), label: waiter.label.to_string() })
            .collect();
        Self { name: lock.name.to_string(), holder, waiters, waiters_total: lock.waiters_total }
    }
}

/// A request to force the release of a lock.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct Break {
    /// The holder's fencing token. If the lock is no longer held with this token, the request fails.
    pub fencing_token: u64,
}

/// A grant that was broken.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct Broken {
    /// Id of the acquisition within its session.
    pub acquire_id: u64,
    /// All locks of the grant, which are released together.
    pub names: Vec<String>,
}

/// A member's Raft role.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "lowercase")]
pub enum Role {
    /// Receives the log and does not vote.
    Learner,
    /// Receives the log and votes.
    Follower,
    /// Asks for votes.
    Candidate,
    /// Orders the log.
    Leader,
    /// Was removed from the cluster.
    Removed,
    /// Has stopped, because of a shutdown or because its disk failed.
    Stopped,
}

/// One member's view of the cluster.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct ClusterStatus {
    /// Id of the responding member.
    pub id: u64,
    /// Cluster id; null until this member has received log entries.
    pub cluster_id: Option<Uuid>,
    /// This member's role.
    pub role: Role,
    /// Highest Raft term that this member has seen.
    pub term: u64,
    /// Id of the leader; null if unknown, or if this member is a leader without a quorum.
    pub leader: Option<u64>,
    /// Index of the last log entry.
    pub last_log_index: Option<u64>,
    /// Index of the last entry known to be committed.
    pub committed_index: Option<u64>,
    /// Index of the last applied entry.
    pub applied_index: Option<u64>,
    /// Index of the last entry in the snapshot.
    pub snapshot_index: Option<u64>,
    /// All members, sorted by id.
    pub members: Vec<MemberStatus>,
    /// Whether a membership change is in progress. It needs a quorum of the new voters, and possibly of the
    /// old ones too.
    pub changing_members: bool,
    /// Replication progress of the other members; empty except on the leader.
    pub replication: Vec<Replication>,
    /// Open sessions.
    pub sessions: usize,
    /// Locks that have a holder or waiters.
    pub locks: usize,
    /// Acquisitions that hold locks.
    pub holders: usize,
    /// Acquisitions waiting for locks.
    pub waiters: usize,
    /// Cluster time of the last applied command, in milliseconds since the cluster was created.
    pub cluster_time_ms: u64,
    /// Requests waiting for a lock on this member.
    pub requests_waiting: usize,
    /// Commands waiting to be proposed on this member.
    pub commands_queued: usize,
}

/// A member's view of the cluster, its host process, and round-trip times to its peers.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct NodeStatus {
    /// This member's view of the cluster.
    #[serde(flatten)]
    pub status: ClusterStatus,
    /// Name of the instance that embeds this member; null if none is set.
    #[schema(example = "inventory-1")]
    pub hosted_by: Option<String>,
    /// Latest round-trip time to each reachable peer, measured once per second.
    pub round_trips: Vec<RoundTrip>,
}

/// Round-trip time to a peer.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct RoundTrip {
    /// The peer's member id.
    pub id: u64,
    /// Round-trip time in milliseconds, excluding disk writes.
    pub round_trip_ms: f64,
}

/// A member of the cluster.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct MemberStatus {
    /// Member id.
    pub id: u64,
    /// Address that other members connect to, as `host:port`.
    pub peer_addr: String,
    /// Base URL for clients.
    pub client_url: String,
    /// True for a voting member, false for a learner.
    pub voter: bool,
    /// Whether the member's disk id is recorded in the log. Once it is, the member cannot rejoin with a
    /// different data directory.
    pub disk_recorded: bool,
}

/// A member's replication progress.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Replication {
    /// Member id.
    pub id: u64,
    /// Highest log index known to be stored on the member.
    pub matched_index: Option<u64>,
    /// Number of entries by which the member trails the leader.
    pub lag: u64,
    /// Milliseconds since the member last responded to the leader.
    pub silent_ms: Option<u64>,
}

/// A request to add a member.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct AddMember {
    /// Member id, unique within the cluster.
    pub id: u64,
    /// Address that other members connect to, as `host:port`.
    #[schema(example = "lock-4:8604")]
    pub peer_addr: String,
    /// Address that clients connect to, as `host:port`.
    #[schema(example = "lock-4:8504")]
    pub client_addr: String,
    /// Whether to promote the member to a voter once it has caught up. Otherwise it stays a learner.
    #[serde(default)]
    pub voter: bool,
}

/// A cluster backup, which contains only the latest fencing token.
///
/// Sessions and locks are not saved. Databases still store a lost cluster's fencing tokens, so its
/// replacement must issue higher ones.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Backup {
    /// Highest fencing token at the time of the backup.
    pub last_token: u64,
}

/// The result of a restore.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Restored {
    /// All later fencing tokens are higher than this.
    pub token_floor: u64,
}
