//! What the last applied entries did, for `GET /v1/cluster/log`.
//!
//! The log alone is not enough: a fencing token is the result of applying a command. And most entries of an
//! idle cluster are keep-alives, so the last grant may be thousands of entries back. A summary allocates
//! nothing, because one is built for every commit.

use std::collections::VecDeque;

use lock_api::{ActionKind, LoggedAction, LoggedEntry};
use lock_core::{
    AcquireStatus, Applied, Command, EndReason, Event, FencingToken, LockNames, LockState, Reply,
};

/// How many entries with actions are remembered.
const ENTRIES_MAX: usize = 16;

/// The action to show for an entry, and a count of its other actions.
#[derive(Debug, Default)]
pub(crate) struct Summary {
    shown: Option<Action>,
    other_actions: usize,
}

/// A step worth showing, such as an acquire, a release or a new leader. A keep-alive is not an action.
#[derive(Debug)]
struct Action {
    kind: ActionKind,
    names: Option<LockNames>,
    token: Option<FencingToken>,
}

impl Summary {
    /// Describes an entry without commands.
    pub(crate) fn from_kind(kind: ActionKind) -> Self {
        Self { shown: Some(Action { kind, names: None, token: None }), other_actions: 0 }
    }

    /// Describes commands whose results are not known.
    pub(crate) fn from_commands(commands: &[Command], state: &LockState) -> Self {
        let mut summary = Self::default();
        for command in commands {
            match command {
                Command::Acquire { names, .. } => summary.add(ActionKind::Acquire, names, None),
                // A client's health check is also a release, but holds no lock, and is not shown.
                Command::Release { session_id, acquire_id } => {
                    if let Some(AcquireStatus::Granted { names, fencing_token }) =
                        state.acquisition(*session_id, *acquire_id)
                    {
                        summary.add(ActionKind::Release, &names, Some(fencing_token));
                    }
                }
                _ => {}
            }
        }
        summary
    }

    /// Adds the result of a command. `acquire_names` has the names if the command was an acquire.
    pub(super) fn add_applied(&mut self, acquire_names: Option<&LockNames>, applied: &Applied) {
        if let Some(names) = acquire_names {
            let token = match applied.reply {
                Reply::Acquire(AcquireStatus::Granted { fencing_token, .. }) => Some(fencing_token),
                _ => None,
            };
            self.add(ActionKind::Acquire, names, token);
            return;
        }

        for event in &applied.events {
            let (kind, names, token) = match event {
                Event::Granted { names, fencing_token, .. } => (ActionKind::Grant, names, fencing_token),
                Event::Released { names, fencing_token, reason: EndReason::SessionExpired, .. } => {
                    (ActionKind::Expire, names, fencing_token)
                }
                Event::Released { names, fencing_token, .. } => (ActionKind::Release, names, fencing_token),
                Event::WaitEnded { .. } => continue,
            };
            self.add(kind, names, Some(*token));
        }
    }

    fn add(&mut self, kind: ActionKind, names: &LockNames, token: Option<FencingToken>) {
        if self.shown.is_some() {
            self.other_actions += 1;
        }
        // A release often shares its entry with the next acquire, which is more informative.
        if matches!(self.shown, None | Some(Action { kind: ActionKind::Release, .. })) {
            self.shown = Some(Action { kind, names: Some(names.clone()), token });
        }
    }

    /// Converts the summary to the API's type, which shows only the first of an action's lock names.
    pub(crate) fn to_entry(&self, index: u64, term: u64, committed: bool) -> LoggedEntry {
        let action = self.shown.as_ref().map(|Action { kind, names, token }| LoggedAction {
            kind: *kind,
            name: names.iter().flatten().next().map(ToString::to_string),
            token: token.map(FencingToken::get),
        });
        LoggedEntry { index, term, committed, action, more: self.other_actions }
    }
}

/// The last applied entries that have actions, oldest first.
#[derive(Debug, Default)]
pub(super) struct RecentEntries {
    entries: VecDeque<AppliedEntry>,
}

#[derive(Debug)]
struct AppliedEntry {
    index: u64,
    term: u64,
    summary: Summary,
}

impl RecentEntries {
    pub(super) fn add(&mut self, index: u64, term: u64, summary: Summary) {
        if summary.shown.is_none() {
            return;
        }
        if self.entries.len() == ENTRIES_MAX {
            self.entries.pop_front();
        }
        self.entries.push_back(AppliedEntry { index, term, summary });
    }

    pub(super) fn entries(&self) -> Vec<LoggedEntry> {
        // Only committed entries are applied.
        let committed = true;
        self.entries.iter().map(|entry| entry.summary.to_entry(entry.index, entry.term, committed)).collect()
    }
}
