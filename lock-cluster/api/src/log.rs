//! The end of one member's log, for people to read. It contains no session ids, because they are secrets.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// The last entries of one member's log.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct LogTail {
    /// The member that answers.
    pub id: u64,
    /// Index of the last entry in its log.
    pub last_index: Option<u64>,
    /// In the order of their indexes. Committed entries without actions are left out, unless the request
    /// names them.
    pub entries: Vec<LoggedEntry>,
}

/// One entry of the log.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct LoggedEntry {
    /// Its position in the log.
    pub index: u64,
    /// The term of the leader that has written it.
    pub term: u64,
    /// Whether this member knows that the entry is committed. Until then, another leader can replace it.
    pub committed: bool,
    /// One of its actions, if possible not a release. Null if it changes no lock, as keep-alives and health
    /// checks do.
    pub action: Option<LoggedAction>,
    /// How many more actions it has.
    pub more: usize,
}

/// What an entry does.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct LoggedAction {
    /// What happens.
    pub kind: ActionKind,
    /// The lock, or the first one of several.
    pub name: Option<String>,
    /// The fencing token. An acquire has none before it is committed, and none if the lock was not free.
    pub token: Option<u64>,
}

/// The kind of a [`LoggedAction`].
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
