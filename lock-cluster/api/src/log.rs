//! A human-readable view of a member's latest log entries. It omits session ids, which are secrets.
//!
//! One Raft log entry can hold a batch of commands. The view summarizes an entry by its *actions*, such as a
//! grant or a release: it shows one of them, and counts the rest.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// The last entries of one member's log.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct LogTail {
    /// Id of the responding member.
    pub id: u64,
    /// Index of the last log entry.
    pub last_index: Option<u64>,
    /// Sorted by index. Committed entries without actions are omitted, unless selected with `from`.
    pub entries: Vec<LoggedEntry>,
}

/// A Raft log entry.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct LoggedEntry {
    /// Log index.
    pub index: u64,
    /// Term in which the entry was created.
    pub term: u64,
    /// Whether this member knows that the entry is committed. Until then, another leader can replace it.
    pub committed: bool,
    /// One of the entry's actions, preferably not a release. Null if it has none, as with keep-alives and
    /// health checks.
    pub action: Option<LoggedAction>,
    /// Number of further actions in the entry.
    pub more: usize,
}

/// An action in a log entry.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct LoggedAction {
    /// Action type.
    pub kind: ActionKind,
    /// Lock name; the first one if there are several.
    pub name: Option<String>,
    /// Fencing token. Null for an acquire that is uncommitted or was not granted immediately.
    pub token: Option<u64>,
}

/// The type of an action in a log entry.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum ActionKind {
    /// A client asks for a lock.
    Acquire,
    /// A waiter gets its lock.
    Grant,
    /// A lock is released.
    Release,
    /// A lock ends because its session has expired.
    Expire,
    /// A leader begins its term.
    NewLeader,
    /// The members change.
    Members,
}
