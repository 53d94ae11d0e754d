//! Ends sessions and waits whose deadline has passed.
//!
//! The leader proposes [`Command::Expire`](crate::Command::Expire) once [`LockState::next_deadline`] is
//! reached. The command does not say which sessions expire. This is decided when it is applied, because a
//! keep-alive may precede it in the log.
//!
//! A deadline of 500 ms has passed at 501 ms. Times are rounded down to milliseconds, so without this extra
//! millisecond a session could end slightly too early.

use crate::event::EndReason;
use crate::id::SessionId;
use crate::name::Label;
use crate::reply::Reply;
use crate::time::ClusterTime;

use super::{Changes, LockState};

impl LockState {
    /// Returns the first time at which `Expire` would end something.
    pub fn next_deadline(&self) -> Option<ClusterTime> {
        let session_deadline = self.index.session_deadlines.first().map(|&(deadline, _)| deadline);
        let wait_deadline = self.index.wait_deadlines.first_key_value().map(|(&(deadline, _), _)| deadline);
        let earliest = [session_deadline, wait_deadline].into_iter().flatten().min()?;
        Some(earliest.plus_ms(1))
    }

    /// Returns the sessions that `Expire` would end at this time, with their labels.
    pub fn overdue_sessions(&self, at: ClusterTime) -> impl Iterator<Item = (SessionId, &Label)> {
        let now = self.now.max(at);
        let overdue = self.index.session_deadlines.iter().take_while(move |(deadline, _)| *deadline < now);
        overdue.map(|(_, id)| (*id, &self.sessions[id].label))
    }

    /// Applies `Expire`. Sessions end first, so their waits do not count as timed out.
    pub(super) fn expire(&mut self, changes: &mut Changes) -> Reply {
        let mut sessions = 0;
        while let Some(&(deadline, session_id)) = self.index.session_deadlines.first()
            && deadline < self.now
        {
            self.end_session(session_id, EndReason::SessionExpired, changes);
            sessions += 1;
        }

        let mut waits = 0;
        while let Some((&(deadline, _), &key)) = self.index.wait_deadlines.first_key_value()
            && deadline < self.now
        {
            self.end_acquisition(key, EndReason::TimedOut, changes);
            waits += 1;
        }

        Reply::Expired { sessions, waits }
    }
}
