//! What tools and administrators ask for, in JSON.

use std::time::Duration;

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use uuid::Uuid;

/// The locks that are held or waited for.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct LockList {
    /// In the order of their names.
    pub locks: Vec<Lock>,
}

/// One lock.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct Lock {
    /// Its name, literally.
    pub name: String,
    /// The session that holds it; null if it is free.
    pub holder: Option<Holder>,
    /// The sessions that wait, the next one first: at most 100, and at most 1,000 in one list.
    pub waiters: Vec<Waiter>,
    /// How many wait altogether.
    pub waiters_total: usize,
}

/// The holder of a lock. Its session id is a secret: with it, any client could end the session.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct Holder {
    /// The number of the request in its session.
    #[serde(default)]
    pub acquire_id: u64,
    /// The label of its session.
    pub label: String,
    /// The token of the grant.
    pub fencing_token: u64,
    /// For how long it has held the lock, in cluster time.
    pub held_ms: u64,
}

/// A session that waits for a lock.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct Waiter {
    /// The number of the request in its session.
    #[serde(default)]
    pub acquire_id: u64,
    /// The label of the session.
    pub label: String,
}

impl From<lock_core::LockView> for Lock {
    fn from(lock: lock_core::LockView) -> Self {
        let waiters = lock
            .waiters
            .into_iter()
            .map(|waiter| Waiter { acquire_id: waiter.acquire_id.get(), label: waiter.label.to_string() });
        Self {
            name: lock.name.to_string(),
            holder: lock.holder.map(|holder| Holder {
                acquire_id: holder.acquire_id.get(),
                label: holder.label.to_string(),
                fencing_token: holder.fencing_token.get(),
                held_ms: holder.held_ms,
            }),
            waiters: waiters.collect(),
            waiters_total: lock.waiters_total,
        }
    }
}

/// Takes a lock away from its holder.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct Break {
    /// The token of the grant to break. If the lock was granted again since, nothing happens.
    pub fencing_token: u64,
}

/// A grant that was broken.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct Broken {
    /// The number of the request in its session.
    #[serde(default)]
    pub acquire_id: u64,
    /// All names of the grant: what was granted together is broken together.
    pub names: Vec<String>,
}

/// The role of a member in the cluster.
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

/// How one member sees the cluster.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct ClusterStatus {
    /// The member that answers.
    pub id: u64,
    /// The cluster that it belongs to; null until the member has received some of its log.
    pub cluster_id: Option<Uuid>,
    /// The role of the member that answers.
    pub role: Role,
    /// The highest Raft term that it has seen.
    pub term: u64,
    /// The member that leads, if known. A leader that no majority answers does not name itself.
    pub leader: Option<u64>,
    /// Index of the last entry in its log.
    pub last_log_index: Option<u64>,
    /// Index up to which it knows entries to be committed.
    pub committed_index: Option<u64>,
    /// Index of the last entry that it has applied.
    pub applied_index: Option<u64>,
    /// Index of the last entry in its snapshot.
    pub snapshot_index: Option<u64>,
    /// All members, in the order of their ids.
    pub members: Vec<MemberStatus>,
    /// Whether a change of members is in progress. It needs a majority of the new voters, and may need one of
    /// the old.
    pub changing_members: bool,
    /// The progress of the other members; empty unless this member leads.
    pub replication: Vec<Replication>,
    /// Open sessions.
    pub sessions: usize,
    /// Names that are held or waited for.
    pub locks: usize,
    /// Acquisitions that hold locks.
    pub holders: usize,
    /// Acquisitions that wait.
    pub waiters: usize,
    /// Cluster time as of the last applied command, in ms since the cluster was founded.
    pub cluster_time_ms: u64,
    /// Requests at this member that wait for a lock.
    pub requests_waiting: usize,
    /// Commands at this member that wait to be put into the log.
    pub commands_queued: usize,
}

/// How a member sees the cluster, where it runs, and how far away the other members are.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct NodeStatus {
    /// Its view of the cluster.
    #[serde(flatten)]
    pub status: ClusterStatus,
    /// The program that hosts this member; null if none has given its name.
    #[schema(example = "inventory-1")]
    pub hosted_by: Option<String>,
    /// Its last round trip to each other member that answers. It measures them once a second.
    #[serde(default)]
    pub round_trips: Vec<RoundTrip>,
}

impl NodeStatus {
    /// Joins the parts. `round_trips` has the id of each member, and the time.
    pub fn new(
        status: ClusterStatus,
        hosted_by: Option<String>,
        round_trips: impl IntoIterator<Item = (u64, Duration)>,
    ) -> Self {
        let in_ms =
            |(id, time): (u64, Duration)| RoundTrip { id, round_trip_ms: time.as_micros() as f64 / 1e3 };
        Self { status, hosted_by, round_trips: round_trips.into_iter().map(in_ms).collect() }
    }
}

/// The time from a question to another member until its answer.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct RoundTrip {
    /// The other member.
    pub id: u64,
    /// The time in milliseconds. It does not include a write to the disk.
    pub round_trip_ms: f64,
}

/// A member of the cluster.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct MemberStatus {
    /// Its id.
    pub id: u64,
    /// `host:port` for the other members.
    pub peer_addr: String,
    /// Base URL for clients.
    pub client_url: String,
    /// Whether it votes. A learner does not.
    pub voter: bool,
    /// Whether the log records its disk. From then on the member cannot return with another disk.
    pub disk_recorded: bool,
}

/// How much of the leader's log a member has.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Replication {
    /// The member.
    pub id: u64,
    /// The last log index that is known to be on its disk.
    pub matched_index: Option<u64>,
    /// How many entries it is behind the leader.
    pub lag: u64,
    /// How long ago it last answered the leader.
    pub silent_ms: Option<u64>,
}

/// Adds a member.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct AddMember {
    /// Its id, which no other member has.
    pub id: u64,
    /// `host:port` for the other members.
    #[schema(example = "lock-4:8604")]
    pub peer_addr: String,
    /// `host:port` for clients.
    #[schema(example = "lock-4:8504")]
    pub client_addr: String,
    /// Whether it becomes a voter as soon as it has received the log.
    #[serde(default)]
    pub voter: bool,
}

/// A backup: what a new cluster needs to know of one that was lost.
///
/// The sessions and locks of the lost cluster are over. Its fencing tokens are still in the databases that it
/// protected, so the tokens of the new cluster must be higher.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Backup {
    /// The highest fencing token that was granted by then.
    pub last_token: u64,
}

/// The result of a restore.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Restored {
    /// All later fencing tokens are higher than this.
    pub token_floor: u64,
}
