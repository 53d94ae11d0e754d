//! Checks the invariants that must hold after every command.
//!
//! The most important rule: an acquisition holds its locks if and only if it is first in all its queues. So a
//! lock never has two holders, and no request keeps waiting once it is its turn.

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
        if let Err(violation) = self.validate() {
            panic!("lock state invariant violated: {violation}");
        }
    }

    /// Fails with a description of the first violated invariant.
    pub(super) fn validate(&self) -> Result<(), String> {
        self.check_queues()?;
        self.check_counters()?;
        self.check_forgotten()?;
        self.check_times()?;
        self.check_limits()?;
        self.check_index()
    }

    /// An acquisition holds its locks if and only if it is first in all its queues.
    fn check_queues(&self) -> Result<(), String> {
        for Active { names, arrival, phase, .. } in active_acquisitions(&self.sessions) {
            let is_first_everywhere = names.iter().all(|name| self.index.queues.is_first(name, *arrival));
            match phase {
                Phase::Granted { .. } if !is_first_everywhere => {
                    return Err(format!("{arrival:?} holds {names}, but is not first in each queue"));
                }
                Phase::Waiting { .. } if is_first_everywhere => {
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
        for Active { names, arrival, phase, .. } in active_acquisitions(&self.sessions) {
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

    /// No result is still stored that an acknowledgement should have discarded.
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

    /// No deadline is further away than the TTL or the longest wait allows, and no grant is in the future.
    fn check_times(&self) -> Result<(), String> {
        for (session_id, session) in &self.sessions {
            if session.expires_at > self.now.plus_ms(session.ttl.get()) {
                return Err(format!("{session_id} expires too late"));
            }
        }
        for Active { names, arrival, phase, .. } in active_acquisitions(&self.sessions) {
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

    /// The state is within its size limits.
    fn check_limits(&self) -> Result<(), String> {
        let limits = &self.limits;
        if self.sessions.len() > limits.sessions {
            return Err(format!("{} sessions are open", self.sessions.len()));
        }
        if self.index.queues.len() > limits.names {
            return Err(format!("{} names are locked", self.index.queues.len()));
        }

        let too_long = |queue: &Queue| queue.len_behind_first() > limits.waiters_per_name;
        if let Some((name, queue)) = self.index.queues.iter().find(|(_, queue)| too_long(queue)) {
            return Err(format!("{} requests wait for {name}", queue.len_behind_first()));
        }

        let acquisition_counts = self.sessions.values().map(|session| session.acquisitions.len());
        if acquisition_counts.clone().any(|count| count > limits.acquisitions_per_session) {
            return Err("a session has too many acquisitions".into());
        }
        if acquisition_counts.sum::<usize>() > limits.acquisitions {
            return Err("there are too many acquisitions".into());
        }
        Ok(())
    }

    /// The incrementally updated index equals one built from scratch.
    fn check_index(&self) -> Result<(), String> {
        if self.index == Index::build(&self.sessions) {
            Ok(())
        } else {
            Err("the index does not match the sessions".into())
        }
    }
}

/// Checks that all arrival numbers differ. Otherwise the queues cannot be built.
pub(super) fn check_arrivals(sessions: &BTreeMap<SessionId, Session>) -> Result<(), String> {
    let mut arrivals: BTreeSet<Arrival> = BTreeSet::new();
    for Active { arrival, .. } in active_acquisitions(sessions) {
        if !arrivals.insert(*arrival) {
            return Err(format!("two acquisitions have the number {arrival:?}"));
        }
    }
    Ok(())
}

/// Iterates over the acquisitions that hold locks or wait for them.
fn active_acquisitions(sessions: &BTreeMap<SessionId, Session>) -> impl Iterator<Item = &Active> {
    let acquisitions = sessions.values().flat_map(|session| session.acquisitions.values());
    acquisitions.filter_map(|acquisition| match acquisition {
        Acquisition::Active(active) => Some(active),
        Acquisition::Finished { .. } | Acquisition::Closed => None,
    })
}
