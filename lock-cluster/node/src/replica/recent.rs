//! What the last applied entries did, for `GET /v1/cluster/log`.
//!
//! The log alone is not enough: a fencing token is the result of applying a command. And most entries of an
//! idle cluster are keep-alives, so the last grant may be thousands of entries ago. A summary allocates
//! nothing, because one is built for every commit.

use std::collections::VecDeque;

use lock_api::{ActionKind, LoggedAction, LoggedEntry};
use lock_core::{
    AcquireAnswer, Applied, Command, EndReason, Event, FencingToken, LockNames, LockState, Reply,
};

/// How many entries with actions are remembered.
const KEPT_MAX: usize = 16;

/// The action to show for an entry, and a count of its other actions.
#[derive(Debug, Default)]
pub(crate) struct Summary {
    shown: Option<(ActionKind, Option<LockNames>, Option<FencingToken>)>,
    more: usize,
}

impl Summary {
    /// Describes an entry without commands.
    pub(crate) fn of(kind: ActionKind) -> Self {
        Self { shown: Some((kind, None, None)), more: 0 }
    }

    /// Describes commands whose results are not known.
    pub(crate) fn of_commands(commands: &[Command], state: &LockState) -> Self {
        let mut summary = Self::default();
        for command in commands {
            match command {
                Command::Acquire { names, .. } => summary.add(ActionKind::Acquire, names, None),
                // A client's health check is also a release, but holds no lock, and is not shown.
                Command::Release { session_id, acquire_id } => {
                    if let Some(AcquireAnswer::Granted { names, fencing_token }) =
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

    /// Adds the result of a command. `acquired` has the names if the command was an acquire.
    pub(super) fn add_applied(&mut self, acquired: Option<&LockNames>, applied: &Applied) {
        if let Some(names) = acquired {
            let token = match applied.reply {
                Reply::Acquire(AcquireAnswer::Granted { fencing_token, .. }) => Some(fencing_token),
                _ => None,
            };
            return self.add(ActionKind::Acquire, names, token);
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
            self.more += 1;
        }
        // A release often shares its entry with the next acquire, which is more informative.
        if matches!(self.shown, None | Some((ActionKind::Release, ..))) {
            self.shown = Some((kind, Some(names.clone()), token));
        }
    }

    pub(crate) fn entry(&self, index: u64, term: u64, committed: bool) -> LoggedEntry {
        let action = self.shown.as_ref().map(|(kind, names, token)| LoggedAction {
            kind: *kind,
            name: names.iter().flatten().next().map(ToString::to_string),
            token: token.map(FencingToken::get),
        });
        LoggedEntry { index, term, committed, action, more: self.more }
    }
}

/// The last applied entries that have actions: index, term and summary.
#[derive(Debug, Default)]
pub(super) struct Recent(VecDeque<(u64, u64, Summary)>);

impl Recent {
    pub(super) fn add(&mut self, index: u64, term: u64, summary: Summary) {
        if summary.shown.is_none() {
            return;
        }
        if self.0.len() == KEPT_MAX {
            self.0.pop_front();
        }
        self.0.push_back((index, term, summary));
    }

    pub(super) fn entries(&self) -> Vec<LoggedEntry> {
        self.0.iter().map(|(index, term, summary)| summary.entry(*index, *term, true)).collect()
    }
}
