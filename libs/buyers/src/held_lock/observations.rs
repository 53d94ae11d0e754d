//! What was observed while a lock was held across an election, and what the Raft log says about its grant.
//!
//! The `held_lock` round records the observations, and `judge::lock_survival` evaluates them. A *rival* is a
//! buyer who requests the lock while the first buyer holds it.

use lock_api::{ActionKind, Holder, LoggedEntry};

/// The steps of the round, in order. A step that did not succeed leaves its field and the later ones empty,
/// except `log`.
#[derive(Debug, Clone, Default)]
pub struct Observations {
    pub(crate) lock_name: String,
    /// The holder before the partition.
    pub(crate) holder: Option<Holder>,
    pub(crate) rival_instance: Option<String>,
    /// Set once the shop has confirmed its partition.
    pub(crate) old_leader: Option<u64>,
    pub(crate) election: Option<Election>,
    /// The new leader's log, or without one the newest, read before the holder continued.
    pub(crate) log: Vec<LoggedEntry>,
    /// The holder that the new leader reported.
    pub(crate) holder_after: Option<Holder>,
    /// Whether the new leader reported a waiter for the lock.
    pub(crate) has_waiter_after: bool,
}

/// The member that replaced the partitioned leader, and its term.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Election {
    pub(crate) leader: u64,
    pub(crate) term: u64,
}

/// What happened to a grant, according to one member's log.
///
/// A correct cluster also grants a held lock to a rival, once the holder's session has expired. Elapsed time
/// cannot distinguish that from a forgotten lock, but the log can.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum GrantHistory {
    /// The log shows the grant, and no expiry, release or second grant after it.
    Held,
    /// The holder's session expired.
    Expired,
    /// The holder or an administrator released the lock.
    Released,
    /// The lock was granted again, with this token, while it was held. This violates mutual exclusion.
    GrantedTwice(u64),
    /// The log does not reach back to the grant, or hides an action that may have ended it.
    Unknown,
}

/// Follows the grant of the single lock `name` with this fencing token through a member's committed entries.
pub fn grant_history(log: &[LoggedEntry], name: &str, token: u64) -> GrantHistory {
    let mut is_granted = false;
    for entry in log.iter().filter(|entry| entry.committed) {
        // An entry shows only one of its actions, and a hidden one may have ended the grant.
        let has_hidden_actions = entry.more > 0;
        let action = entry.action.as_ref().filter(|action| action.name.as_deref() == Some(name));
        let kind_and_token = action.and_then(|action| Some((action.kind, action.token?)));

        match kind_and_token {
            Some((ActionKind::Expire, ended)) if ended == token => return GrantHistory::Expired,
            Some((ActionKind::Release, ended)) if ended == token => return GrantHistory::Released,
            Some((ActionKind::Acquire | ActionKind::Grant, granted)) if granted == token => is_granted = true,
            Some((ActionKind::Acquire | ActionKind::Grant, other)) if is_granted && !has_hidden_actions => {
                return GrantHistory::GrantedTwice(other);
            }
            _ => {}
        }
        if is_granted && has_hidden_actions {
            return GrantHistory::Unknown;
        }
    }
    if is_granted { GrantHistory::Held } else { GrantHistory::Unknown }
}

/// Whether a request for this lock was committed in this term or a later one.
pub(crate) fn has_acquire_since_term(log: &[LoggedEntry], name: &str, term: u64) -> bool {
    let entries = log.iter().filter(|entry| entry.committed && entry.term >= term);
    let mut actions = entries.filter_map(|entry| entry.action.as_ref());
    actions.any(|action| action.kind == ActionKind::Acquire && action.name.as_deref() == Some(name))
}
