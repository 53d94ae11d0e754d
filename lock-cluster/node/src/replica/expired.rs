//! Finds the sessions that an `Expire` command ended while they held locks, so the leader can warn of them.

use std::collections::BTreeMap;

use lock_core::{Applied, ClusterTime, Command, Event, Label, LockState};

/// A session that expired while it held locks. The lock names are left out, because a name can contain a
/// secret, such as a purchase's id.
pub(crate) struct ExpiredHolder {
    pub(crate) label: Label,
    pub(crate) lock_count: usize,
    /// The highest fencing token of these locks.
    pub(crate) token: u64,
}

/// Applies [`Command::Expire`], and also returns the lock holders whose sessions it ended.
pub(super) fn expire(state: &mut LockState, at: ClusterTime) -> (Applied, Vec<ExpiredHolder>) {
    // The labels are removed with their sessions, so read them first.
    let mut overdue: BTreeMap<_, _> = state
        .overdue_sessions(at)
        .map(|(id, label)| (id, ExpiredHolder { label: label.clone(), lock_count: 0, token: 0 }))
        .collect();

    let applied = state.apply(at, Command::Expire);
    for event in &applied.events {
        if let Event::Released { session_id, names, fencing_token, .. } = event
            && let Some(holder) = overdue.get_mut(session_id)
        {
            holder.lock_count += names.iter().count();
            holder.token = holder.token.max(fencing_token.get());
        }
    }

    let holders = overdue.into_values().filter(|holder| holder.lock_count > 0).collect();
    (applied, holders)
}
