//! Finds the sessions that an `Expire` command ended while they held locks, for the leader's log.

use std::collections::BTreeMap;

use lock_core::{Applied, ClusterTime, Command, Event, Label, LockState};

/// A session that expired while it held locks. Their names are left out, because a name can contain a secret,
/// such as a purchase's id.
pub(crate) struct ExpiredHolder {
    pub(crate) label: Label,
    pub(crate) locks: usize,
    /// The highest fencing token of these locks.
    pub(crate) token: u64,
}

/// Applies [`Command::Expire`].
pub(super) fn expire(state: &mut LockState, at: ClusterTime) -> (Applied, Vec<ExpiredHolder>) {
    // The labels are removed with their sessions, so read them first.
    let mut sessions: BTreeMap<_, _> = state
        .overdue_sessions(at)
        .map(|(id, label)| (id, ExpiredHolder { label: label.clone(), locks: 0, token: 0 }))
        .collect();
    let applied = state.apply(at, Command::Expire);
    for event in &applied.events {
        if let Event::Released { session_id, names, fencing_token, .. } = event
            && let Some(holder) = sessions.get_mut(session_id)
        {
            holder.locks += names.iter().count();
            holder.token = holder.token.max(fencing_token.get());
        }
    }
    (applied, sessions.into_values().filter(|holder| holder.locks > 0).collect())
}
