//! Checks the lock service's safety properties in one pass over a history.
//!
//! | rule | violated when |
//! |---|---|
//! | a lock has one holder | a client is granted a lock while another one relies on it |
//! | fencing tokens increase | a client gets a token that is not higher than one that was received before it asked |
//! | one grant has one token | two attempts get the same token, or one attempt gets two |
//! | retries are idempotent | a retry gets a response that contradicts an earlier one |
//! | a session lives for its time to live | a session expires while its client relies on it |
//! | reads are current | a lock is seen free, or with another holder, while a client holds it throughout the read |

use std::collections::{BTreeMap, BTreeSet};

use lock_core::{LockName, LockNames, SessionId};

use super::{Attempt, Observation, Verdict};

/// Returns the violations in a history, each with its time.
pub(crate) fn check(history: &[(u64, Observation)]) -> Vec<String> {
    let mut check = Check::default();
    let mut violations = Vec::new();
    for (at_ns, observation) in history {
        check.steps += 1;
        if let Err(violation) = check.observe(observation) {
            violations.push(format!("{:.6} s: {violation}", *at_ns as f64 / 1e9));
        }
    }
    violations
}

#[derive(Default)]
struct Check {
    steps: usize,
    attempts: BTreeMap<Attempt, State>,
    /// The attempt that was granted each token.
    tokens: BTreeMap<u64, Attempt>,
    /// The locks on which clients rely, with their tokens.
    held: BTreeMap<LockName, u64>,
    lost: BTreeSet<SessionId>,
    /// Tokens that an administrator wanted to break. Their holders may learn of it late.
    broken: BTreeSet<u64>,
    /// Tokens whose release was confirmed, and the step of the confirmation.
    released: BTreeMap<u64, usize>,
    looks: BTreeMap<u64, PendingRead>,
}

struct State {
    names: LockNames,
    /// The highest token that any client knew before this attempt began.
    floor: Option<u64>,
    answer: Option<Verdict>,
    releases: bool,
    released: bool,
}

struct PendingRead {
    name: LockName,
    /// The token of the client that relied on the lock when the read began.
    held: Option<u64>,
    begun: usize,
}

impl Check {
    fn observe(&mut self, observation: &Observation) -> Result<(), String> {
        match observation {
            Observation::Acquires(attempt, names) => {
                let floor = self.tokens.last_key_value().map(|(token, _)| *token);
                let names = names.clone();
                let state = State { names, floor, answer: None, releases: false, released: false };
                self.attempts.insert(*attempt, state);
            }
            Observation::Answered(attempt, verdict) => self.answered(*attempt, *verdict)?,
            Observation::Releases(attempt) => {
                let state = self.attempt(*attempt);
                state.releases = true;
                if let Some(Verdict::Granted(token)) = state.answer {
                    self.held.retain(|_, held| *held != token);
                }
            }
            Observation::Released(attempt) => {
                let state = self.attempt(*attempt);
                state.released = true;
                if let Some(Verdict::Granted(token)) = state.answer {
                    self.released.entry(token).or_insert(self.steps);
                }
            }
            Observation::NotHeld(attempt) => {
                if let Some(Verdict::Granted(token)) = self.attempt(*attempt).answer {
                    return Err(format!(
                        "{attempt} was granted under {token}, but its release found no grant"
                    ));
                }
            }
            Observation::Lost(session) => {
                self.lost.insert(*session);
                let tokens = &self.tokens;
                self.held.retain(|_, token| tokens[token].session != *session);
            }
            Observation::Expired(session) => {
                if !self.lost.contains(session) {
                    return Err(format!("session {session} expired too early"));
                }
            }
            Observation::Breaks(token) => {
                self.broken.insert(*token);
                self.held.retain(|_, held| held != token);
            }
            Observation::Looks(look, name) => {
                let held = self.held.get(name).copied();
                self.looks.insert(*look, PendingRead { name: name.clone(), held, begun: self.steps });
            }
            Observation::Saw(look, seen) => self.saw(*look, *seen)?,
        }
        Ok(())
    }

    fn answered(&mut self, attempt: Attempt, verdict: Verdict) -> Result<(), String> {
        let state = self.attempt(attempt);
        let before = state.answer.replace(verdict);
        let released = state.released;
        let releases = state.releases;
        let floor = state.floor;
        let names = state.names.clone();
        match (before, verdict) {
            (_, Verdict::Granted(token)) if released => {
                return Err(format!("{attempt} was released, and granted again under {token}"));
            }
            (None, _) | (_, Verdict::Acknowledged) => {}
            (Some(before), now) if before == now => {}
            (Some(Verdict::Granted(token)), Verdict::Over) if releases || self.broken.contains(&token) => {}
            (Some(before), now) => return Err(format!("{attempt} was answered {before:?}, then {now:?}")),
        }
        let Verdict::Granted(token) = verdict else {
            return Ok(());
        };
        if let Some(other) = self.tokens.insert(token, attempt).filter(|other| *other != attempt) {
            return Err(format!("token {token} was granted to {other} and to {attempt}"));
        }
        if let Some(floor) = floor.filter(|floor| token <= *floor) {
            return Err(format!("{attempt} began after token {floor} was known, and got {token}"));
        }
        if releases || self.lost.contains(&attempt.session) || self.broken.contains(&token) {
            return Ok(());
        }
        for name in &names {
            if let Some(other) = self.held.insert(name.clone(), token).filter(|other| *other != token) {
                return Err(format!(
                    "{attempt} holds {name} under {token} while another client does under {other}"
                ));
            }
        }
        Ok(())
    }

    fn saw(&mut self, look: u64, seen: Option<u64>) -> Result<(), String> {
        let PendingRead { name, held, begun } = self.looks.remove(&look).expect("the client began to look");
        if let Some(token) = seen.filter(|token| self.released.get(token).is_some_and(|step| *step < begun)) {
            return Err(format!("{name} was seen held under {token}, which had been released before"));
        }
        match held.filter(|token| self.held.get(&name) == Some(token)) {
            Some(token) if seen != Some(token) => {
                Err(format!("{name} was held under {token} all the time, and seen as {seen:?}"))
            }
            _ => Ok(()),
        }
    }

    fn attempt(&mut self, attempt: Attempt) -> &mut State {
        self.attempts.get_mut(&attempt).expect("the client recorded the beginning of the attempt")
    }
}

#[cfg(test)]
mod tests;
