//! Checks the invariants that must hold after every command.
//!
//! The most important rule: an acquisition holds its locks if and only if it is first in all its queues. So a
//! lock never has two holders, and no request waits for a free lock.

use std::collections::{BTreeMap, BTreeSet};

use crate::id::SessionId;
use crate::limits::WAIT_MS_MAX;

use super::LockState;
use super::acquisition::{Acquisition, Active, Phase};
use super::index::Index;
use super::queue::{Arrival, Queue};
use super::session::Session;

impl LockState {
    /// Checks the whole state. Debug builds do this while they apply commands.
    ///
    /// # Panics
    /// If an invariant is violated. The message says which one.
    pub fn check_invariants(&self) {
        if let Some(violation) = self.violation() {
            panic!("lock state invariant violated: {violation}");
        }
    }

    /// Returns the first violated invariant.
    pub(super) fn violation(&self) -> Option<String> {
        self.check_queues()
            .and_then(|()| self.check_counters())
            .and_then(|()| self.check_forgotten())
            .and_then(|()| self.check_times())
            .and_then(|()| self.check_limits())
            .and_then(|()| self.check_index())
            .err()
    }

    fn check_queues(&self) -> Result<(), String> {
        for Active { names, arrival, phase, .. } in active(&self.sessions) {
            let first = names.iter().all(|name| self.index.queues.is_first(name, *arrival));
            match phase {
                Phase::Granted { .. } if !first => {
                    return Err(format!("{arrival:?} holds {names}, but is not first in each queue"));
                }
                Phase::Waiting { .. } if first => {
                    return Err(format!("{arrival:?} is first in each queue of {names}, but waits"));
                }
                Phase::Granted { .. } | Phase::Waiting { .. } => {}
            }
        }
        Ok(())
    }

    /// The counters are not lower than any number in use, and each grant has its own token.
    fn check_counters(&self) -> Result<(), String> {
        let mut tokens = BTreeSet::new();
        for Active { names, arrival, phase, .. } in active(&self.sessions) {
            if *arrival > self.last_arrival {
                return Err(format!("{arrival:?} is higher than the counter"));
            }
            if let Phase::Granted { fencing_token, .. } = phase {
                if *fencing_token > self.last_token {
                    return Err(format!("token {fencing_token} of {names} is higher than the counter"));
                }
                if !tokens.insert(fencing_token) {
                    return Err(format!("token {fencing_token} of {names} was granted twice"));
                }
            }
        }
        Ok(())
    }

    fn check_forgotten(&self) -> Result<(), String> {
        for (session_id, session) in &self.sessions {
            for (acquire_id, acquisition) in &session.acquisitions {
                if session.has_acknowledged(*acquire_id) && acquisition.is_forgettable() {
                    return Err(format!("{session_id}/{acquire_id} was acknowledged, but not forgotten"));
                }
            }
        }
        Ok(())
    }

    fn check_times(&self) -> Result<(), String> {
        for (session_id, session) in &self.sessions {
            if session.expires_at > self.now.plus_ms(session.ttl.get()) {
                return Err(format!("{session_id} expires too late"));
            }
        }
        for Active { names, arrival, phase, .. } in active(&self.sessions) {
            match *phase {
                Phase::Granted { at, .. } if at > self.now => {
                    return Err(format!("{arrival:?} was granted {names} in the future"));
                }
                Phase::Waiting { until } if until > self.now.plus_ms(WAIT_MS_MAX) => {
                    return Err(format!("{arrival:?} waits for {names} longer than allowed"));
                }
                Phase::Granted { .. } | Phase::Waiting { .. } => {}
            }
        }
        Ok(())
    }

    fn check_limits(&self) -> Result<(), String> {
        let limits = &self.limits;
        let too_long = |queue: &Queue| queue.behind_first() > limits.waiters_per_name;
        if self.sessions.len() > limits.sessions {
            return Err(format!("{} sessions are open", self.sessions.len()));
        }
        if self.index.queues.len() > limits.names {
            return Err(format!("{} names are locked", self.index.queues.len()));
        }
        if let Some((name, queue)) = self.index.queues.iter().find(|(_, queue)| too_long(queue)) {
            return Err(format!("{} requests wait for {name}", queue.behind_first()));
        }
        let remembered = self.sessions.values().map(|session| session.acquisitions.len());
        if remembered.clone().any(|n| n > limits.acquisitions_per_session) {
            return Err("a session has too many acquisitions".into());
        }
        if remembered.sum::<usize>() > limits.acquisitions {
            return Err("there are too many acquisitions".into());
        }
        Ok(())
    }

    fn check_index(&self) -> Result<(), String> {
        if self.index == Index::of(&self.sessions) {
            Ok(())
        } else {
            Err("the index does not match the sessions".into())
        }
    }
}

/// Checks that all arrival numbers differ. Otherwise the queues cannot be built.
pub(super) fn check_arrivals(sessions: &BTreeMap<SessionId, Session>) -> Result<(), String> {
    let mut arrivals: BTreeSet<Arrival> = BTreeSet::new();
    match active(sessions).find(|active| !arrivals.insert(active.arrival)) {
        Some(duplicate) => Err(format!("two acquisitions have the number {:?}", duplicate.arrival)),
        None => Ok(()),
    }
}

fn active(sessions: &BTreeMap<SessionId, Session>) -> impl Iterator<Item = &Active> {
    let acquisitions = sessions.values().flat_map(|session| session.acquisitions.values());
    acquisitions.filter_map(|acquisition| match acquisition {
        Acquisition::Active(active) => Some(active),
        Acquisition::Finished { .. } | Acquisition::Closed => None,
    })
}
