//! Converts a history into the operations on one lock.

use std::collections::{BTreeMap, BTreeSet};

use lock_core::LockName;

use super::lock::Outcome;
use super::{Attempt, Observation, Verdict};

/// An operation on a lock, between two positions of the history.
#[derive(Clone, Debug)]
pub(super) struct Operation {
    pub(super) called: usize,
    /// `None`: it may have happened at any time after the call, or never.
    pub(super) returned: Option<usize>,
    pub(super) outcome: Outcome,
}

impl Operation {
    pub(super) fn known(called: usize, returned: usize, outcome: Outcome) -> Self {
        Self { called, returned: Some(returned), outcome }
    }

    /// The token of the holder that this operation is about, if known.
    pub(super) fn token(&self) -> Option<u64> {
        match self.outcome {
            Outcome::Acquired(_, token) | Outcome::Released(_, token) | Outcome::MayHaveBroken(token) => {
                Some(token)
            }
            Outcome::MayHaveAcquired(_, token) | Outcome::MayHaveEnded(_, token) => token,
            _ => None,
        }
    }

    /// Whether the outcome is unknown: the operation may not have happened.
    pub(super) fn is_open(&self) -> bool {
        use Outcome::{MayHaveAcquired, MayHaveBroken, MayHaveEnded};
        matches!(self.outcome, MayHaveAcquired(..) | MayHaveEnded(..) | MayHaveBroken(_))
    }

    pub(super) fn is_read(&self) -> bool {
        matches!(self.outcome, Outcome::SeenHeld(..) | Outcome::SeenFree | Outcome::FoundHeld)
    }

    /// Returns this operation as if it were still in flight, with an unknown outcome. Returns `None` for a
    /// read.
    pub(super) fn before_return(&self) -> Option<Self> {
        let outcome = match self.outcome {
            Outcome::Acquired(attempt, token) => Outcome::MayHaveAcquired(attempt, Some(token)),
            Outcome::Released(attempt, token) => Outcome::MayHaveEnded(attempt, Some(token)),
            Outcome::Closed(attempt) => Outcome::MayHaveEnded(attempt, None),
            outcome if self.is_open() => outcome,
            _ => return None,
        };
        Some(Self { returned: None, outcome, ..*self })
    }
}

/// One attempt, with the positions of its observations.
#[derive(Default)]
struct Steps {
    acquires: usize,
    answered: Option<(usize, Verdict)>,
    releases: Option<usize>,
    released: Option<usize>,
    not_held: bool,
}

/// Returns all operations on the lock `name`, in the order of their calls.
pub(super) fn operations(history: &[(u64, Observation)], name: &LockName) -> Vec<Operation> {
    let mut attempts: BTreeMap<Attempt, Steps> = BTreeMap::new();
    let mut lost = BTreeMap::new();
    let mut broken = BTreeSet::new();
    let mut looks = BTreeMap::new();
    // A multi-lock request can queue for this lock while it is free, so `Held` then does not prove that it
    // had a holder.
    let mut held_proves_holder = true;
    let mut reads = Vec::new();
    let mut operations = Vec::new();
    for (step, (_, observation)) in history.iter().enumerate() {
        match observation {
            Observation::Acquires(attempt, names) if names.iter().any(|other| other == name) => {
                held_proves_holder &= names.iter().count() == 1;
                attempts.insert(*attempt, Steps { acquires: step, ..Steps::default() });
            }
            Observation::Answered(attempt, verdict) => {
                if let Some(steps) = attempts.get_mut(attempt) {
                    steps.answered.get_or_insert((step, *verdict));
                }
            }
            Observation::Releases(attempt) => {
                if let Some(steps) = attempts.get_mut(attempt) {
                    steps.releases.get_or_insert(step);
                }
            }
            Observation::Released(attempt) => {
                if let Some(steps) = attempts.get_mut(attempt) {
                    steps.released.get_or_insert(step);
                }
            }
            Observation::NotHeld(attempt) => {
                if let Some(steps) = attempts.get_mut(attempt) {
                    steps.not_held = true;
                }
            }
            Observation::Lost(session) => drop(lost.entry(*session).or_insert(step)),
            Observation::Breaks(token) => {
                broken.insert(*token);
                let outcome = Outcome::MayHaveBroken(*token);
                operations.push(Operation { called: step, returned: None, outcome });
            }
            Observation::Looks(look, looked) if looked == name => drop(looks.insert(*look, step)),
            Observation::Saw(look, seen) => {
                reads.extend(looks.remove(look).map(|called| (called, step, *seen)))
            }
            Observation::Acquires(..) | Observation::Looks(..) | Observation::Expired(_) => {}
        }
    }
    let mut holders = BTreeMap::new();
    for (attempt, steps) in &attempts {
        if let Some((_, Verdict::Granted(token))) = steps.answered {
            holders.insert(token, *attempt);
        }
        let lost = lost.get(&attempt.session).copied();
        operations.extend(steps.operations(*attempt, lost, &broken, held_proves_holder));
    }
    for (called, returned, seen) in reads {
        let held = |token| Outcome::SeenHeld(holders.get(&token).copied(), token);
        operations.push(Operation::known(called, returned, seen.map_or(Outcome::SeenFree, held)));
    }
    operations.sort_by_key(|operation| operation.called);
    operations
}

impl Steps {
    /// Returns the operations of one attempt. Its session was lost at the position `lost`.
    fn operations(
        &self,
        attempt: Attempt,
        lost: Option<usize>,
        broken: &BTreeSet<u64>,
        held_proves_holder: bool,
    ) -> Vec<Operation> {
        let called = self.acquires;
        match self.answered {
            Some((answered, Verdict::Granted(token))) => {
                let mut operations =
                    vec![Operation::known(called, answered, Outcome::Acquired(attempt, token))];
                let is_certain = lost.is_none() && !broken.contains(&token);
                operations.extend(match (self.releases, self.released) {
                    (Some(called), Some(returned)) if is_certain => {
                        Some(Operation::known(called, returned, Outcome::Released(attempt, token)))
                    }
                    // The lock may have been lost at any time after the release began or the session was
                    // lost.
                    (releases, returned) => releases.into_iter().chain(lost).min().map(|called| Operation {
                        called,
                        returned,
                        outcome: Outcome::MayHaveEnded(attempt, Some(token)),
                    }),
                });
                operations
            }
            Some((answered, Verdict::Held)) if held_proves_holder => {
                vec![Operation::known(called, answered, Outcome::FoundHeld)]
            }
            // The attempt never held the lock, and tells us nothing about when another did.
            Some((_, Verdict::Held | Verdict::TimedOut)) => Vec::new(),
            _ if self.not_held => Vec::new(),
            // It may have held the lock without knowing, until its release was confirmed.
            Some((_, Verdict::Over | Verdict::Acknowledged)) | None => {
                let end = match self.released {
                    Some(_) => Outcome::Closed(attempt),
                    None => Outcome::MayHaveEnded(attempt, None),
                };
                let begin = Outcome::MayHaveAcquired(attempt, None);
                [begin, end].map(|outcome| Operation { called, returned: self.released, outcome }).to_vec()
            }
        }
    }
}
