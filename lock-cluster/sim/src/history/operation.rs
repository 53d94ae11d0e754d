//! Converts the clients' history into the operations on one lock, for the linearizability check.
//!
//! Time is measured in *positions*: indexes into the history.

use std::collections::{BTreeMap, BTreeSet};

use lock_core::{LockName, SessionId};

use super::lock::Outcome;
use super::{Attempt, Observation, ReadId, Token, Verdict};

/// An operation on a lock, between two positions of the history.
#[derive(Clone, Debug)]
pub(super) struct Operation {
    pub(super) called: usize,
    /// `None` without a response: the operation may have taken effect at any time after the call, or never.
    pub(super) returned: Option<usize>,
    pub(super) outcome: Outcome,
}

impl Operation {
    pub(super) fn known(called: usize, returned: usize, outcome: Outcome) -> Self {
        Self { called, returned: Some(returned), outcome }
    }

    /// The token of the holder that this operation is about, if known.
    pub(super) fn token(&self) -> Option<Token> {
        match self.outcome {
            Outcome::Acquired(_, token) | Outcome::Released(_, token) | Outcome::MayHaveBroken(token) => {
                Some(token)
            }
            Outcome::MayHaveAcquired(_, token) | Outcome::MayHaveEnded(_, token) => token,
            _ => None,
        }
    }

    /// Whether the outcome is unknown: the operation may not have happened.
    pub(super) fn is_uncertain(&self) -> bool {
        use Outcome::{MayHaveAcquired, MayHaveBroken, MayHaveEnded};
        matches!(self.outcome, MayHaveAcquired(..) | MayHaveEnded(..) | MayHaveBroken(_))
    }

    pub(super) fn is_read(&self) -> bool {
        matches!(self.outcome, Outcome::SeenHeld(..) | Outcome::SeenFree | Outcome::FoundHeld)
    }

    /// Returns this operation as if it were still in flight, with an unknown outcome. Returns `None` for a
    /// read.
    pub(super) fn as_in_flight(&self) -> Option<Self> {
        let outcome = match self.outcome {
            Outcome::Acquired(attempt, token) => Outcome::MayHaveAcquired(attempt, Some(token)),
            Outcome::Released(attempt, token) => Outcome::MayHaveEnded(attempt, Some(token)),
            Outcome::Closed(attempt) => Outcome::MayHaveEnded(attempt, None),
            outcome if self.is_uncertain() => outcome,
            _ => return None,
        };
        Some(Self { returned: None, outcome, ..*self })
    }
}

/// The position at which each stage of one attempt was first observed.
#[derive(Default)]
struct Timeline {
    acquire_sent: usize,
    responded: Option<(usize, Verdict)>,
    release_sent: Option<usize>,
    release_confirmed: Option<usize>,
    /// Whether the cluster rejected the release, because the attempt never held its locks.
    never_held: bool,
}

/// A completed read of the lock.
struct Read {
    called: usize,
    returned: usize,
    /// The holder's token, or `None` if the lock was free.
    token: Option<Token>,
}

/// The observations that concern one lock, grouped by attempt and by read.
#[derive(Default)]
struct LockHistory {
    attempts: BTreeMap<Attempt, Timeline>,
    /// The position at which each session was lost.
    lost_sessions: BTreeMap<SessionId, usize>,
    /// The attempts to break a lock. Includes other locks, because the history records no name for a break.
    breaks: Vec<Operation>,
    /// The tokens in `breaks`.
    broken_tokens: BTreeSet<Token>,
    /// The position at which each unfinished read began.
    pending_reads: BTreeMap<ReadId, usize>,
    reads: Vec<Read>,
    /// A multi-lock request can queue for this lock while it is free, so [`Verdict::Held`] then does not
    /// prove that it had a holder.
    has_multi_lock_attempt: bool,
}

/// Returns all operations on the lock `name`, in the order of their calls.
pub(super) fn operations(history: &[(u64, Observation)], name: &LockName) -> Vec<Operation> {
    let mut lock = LockHistory::default();
    for (position, (_, observation)) in history.iter().enumerate() {
        lock.observe(name, position, observation);
    }

    let mut operations = lock.breaks.clone();
    let mut holders_by_token = BTreeMap::new();
    for (attempt, timeline) in &lock.attempts {
        if let Some((_, Verdict::Granted(token))) = timeline.responded {
            holders_by_token.insert(token, *attempt);
        }
        operations.extend(lock.attempt_operations(*attempt, timeline));
    }
    for read in &lock.reads {
        let outcome = match read.token {
            Some(token) => Outcome::SeenHeld(holders_by_token.get(&token).copied(), token),
            None => Outcome::SeenFree,
        };
        operations.push(Operation::known(read.called, read.returned, outcome));
    }

    operations.sort_by_key(|operation| operation.called);
    operations
}

impl LockHistory {
    /// Adds an observation. Attempts and reads that do not involve the lock `name` are ignored.
    fn observe(&mut self, name: &LockName, position: usize, observation: &Observation) {
        match observation {
            Observation::Acquires(attempt, names) if names.iter().any(|other| other == name) => {
                self.has_multi_lock_attempt |= names.iter().count() > 1;
                self.attempts.insert(*attempt, Timeline { acquire_sent: position, ..Timeline::default() });
            }
            Observation::Responded(attempt, verdict) => {
                if let Some(timeline) = self.attempts.get_mut(attempt) {
                    timeline.responded.get_or_insert((position, *verdict));
                }
            }
            Observation::Releases(attempt) => {
                if let Some(timeline) = self.attempts.get_mut(attempt) {
                    timeline.release_sent.get_or_insert(position);
                }
            }
            Observation::Released(attempt) => {
                if let Some(timeline) = self.attempts.get_mut(attempt) {
                    timeline.release_confirmed.get_or_insert(position);
                }
            }
            Observation::NotHeld(attempt) => {
                if let Some(timeline) = self.attempts.get_mut(attempt) {
                    timeline.never_held = true;
                }
            }
            Observation::Lost(session) => {
                self.lost_sessions.entry(*session).or_insert(position);
            }
            Observation::Breaks(token) => {
                self.broken_tokens.insert(*token);
                let outcome = Outcome::MayHaveBroken(*token);
                self.breaks.push(Operation { called: position, returned: None, outcome });
            }
            Observation::Looks(read_id, read_name) if read_name == name => {
                self.pending_reads.insert(*read_id, position);
            }
            Observation::Saw(read_id, token) => {
                if let Some(called) = self.pending_reads.remove(read_id) {
                    self.reads.push(Read { called, returned: position, token: *token });
                }
            }
            Observation::Acquires(..) | Observation::Looks(..) | Observation::Expired(_) => {}
        }
    }

    /// Returns the operation that ended a grant, or may have. Returns `None` if the client neither began a
    /// release nor lost its session.
    fn end_of_grant(&self, attempt: Attempt, token: Token, timeline: &Timeline) -> Option<Operation> {
        let lost_at = self.lost_sessions.get(&attempt.session).copied();
        let ends_only_by_release = lost_at.is_none() && !self.broken_tokens.contains(&token);
        if ends_only_by_release
            && let Some(called) = timeline.release_sent
            && let Some(returned) = timeline.release_confirmed
        {
            return Some(Operation::known(called, returned, Outcome::Released(attempt, token)));
        }

        // The lock may have been lost at any time after the release began or the session was lost.
        let called = timeline.release_sent.into_iter().chain(lost_at).min()?;
        let outcome = Outcome::MayHaveEnded(attempt, Some(token));
        Some(Operation { called, returned: timeline.release_confirmed, outcome })
    }

    /// Returns the operations of one attempt: at most its acquire and its end.
    fn attempt_operations(&self, attempt: Attempt, timeline: &Timeline) -> Vec<Operation> {
        let called = timeline.acquire_sent;
        match timeline.responded {
            Some((responded, Verdict::Granted(token))) => {
                let mut operations =
                    vec![Operation::known(called, responded, Outcome::Acquired(attempt, token))];
                operations.extend(self.end_of_grant(attempt, token, timeline));
                operations
            }
            Some((responded, Verdict::Held)) if !self.has_multi_lock_attempt => {
                vec![Operation::known(called, responded, Outcome::FoundHeld)]
            }
            // The attempt never held the lock, and tells us nothing about when another did.
            Some((_, Verdict::Held | Verdict::TimedOut)) => Vec::new(),
            _ if timeline.never_held => Vec::new(),
            // It may have held the lock without knowing, until its release was confirmed.
            Some((_, Verdict::Over | Verdict::Acknowledged)) | None => {
                let end = match timeline.release_confirmed {
                    Some(_) => Outcome::Closed(attempt),
                    None => Outcome::MayHaveEnded(attempt, None),
                };
                let begin = Outcome::MayHaveAcquired(attempt, None);
                [begin, end]
                    .map(|outcome| Operation { called, returned: timeline.release_confirmed, outcome })
                    .to_vec()
            }
        }
    }
}
