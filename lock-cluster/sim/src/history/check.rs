//! Checks the lock service's safety properties in one pass over a history: all that the clients observed.
//!
//! A client *relies on* a lock from the grant until it starts the release or considers its session lost.
//!
//! | rule | violated when |
//! |---|---|
//! | a lock has one holder | a client is granted a lock while another one relies on it |
//! | fencing tokens increase | a grant's token does not exceed all tokens received before its request |
//! | one grant has one token | two attempts get the same token, or one attempt gets two |
//! | retries are idempotent | a retry gets a response that contradicts an earlier one |
//! | a session lives for its time to live | a session expires while its client relies on it |
//! | reads are current | a lock is seen free, or with another holder, while a client holds it throughout the read |

use std::collections::{BTreeMap, BTreeSet};

use lock_core::{LockName, LockNames, SessionId};

use super::{Attempt, Observation, ReadId, Token, Verdict};

/// Returns the violations in a history, each with its time.
pub(crate) fn check(history: &[(u64, Observation)]) -> Vec<String> {
    let mut checker = Checker::default();
    let mut violations = Vec::new();
    for (at_ns, observation) in history {
        checker.position += 1;
        if let Err(violation) = checker.observe(observation) {
            violations.push(format!("{:.6} s: {violation}", *at_ns as f64 / 1e9));
        }
    }
    violations
}

/// What the observations so far imply about locks, tokens and sessions.
#[derive(Default)]
struct Checker {
    /// The position of the current observation in the history, counted from 1.
    position: usize,
    attempts: BTreeMap<Attempt, AttemptState>,
    /// The attempt that was granted each token.
    tokens: BTreeMap<Token, Attempt>,
    /// The locks on which clients rely, with their tokens.
    held: BTreeMap<LockName, Token>,
    /// The sessions on which their clients no longer rely.
    lost_sessions: BTreeSet<SessionId>,
    /// Tokens that an administrator tried to break. Their holders may learn of it late.
    broken: BTreeSet<Token>,
    /// Tokens whose release was confirmed, and the position of the confirmation.
    released: BTreeMap<Token, usize>,
    pending_reads: BTreeMap<ReadId, PendingRead>,
}

struct AttemptState {
    names: LockNames,
    /// The highest token that any client knew before this attempt began.
    token_floor: Option<Token>,
    last_verdict: Option<Verdict>,
    release_started: bool,
    release_confirmed: bool,
}

struct PendingRead {
    name: LockName,
    /// The token of the client that relied on the lock when the read began.
    held: Option<Token>,
    started_at: usize,
}

impl Checker {
    /// Applies the next observation. Fails if it violates a rule.
    fn observe(&mut self, observation: &Observation) -> Result<(), String> {
        match observation {
            Observation::Acquires(attempt, names) => self.begin_attempt(*attempt, names),
            Observation::Responded(attempt, verdict) => self.check_response(*attempt, *verdict)?,
            Observation::Releases(attempt) => {
                let state = self.attempt(*attempt);
                state.release_started = true;
                if let Some(Verdict::Granted(token)) = state.last_verdict {
                    self.held.retain(|_, held| *held != token);
                }
            }
            Observation::Released(attempt) => {
                let state = self.attempt(*attempt);
                state.release_confirmed = true;
                if let Some(Verdict::Granted(token)) = state.last_verdict {
                    self.released.entry(token).or_insert(self.position);
                }
            }
            Observation::NotHeld(attempt) => {
                if let Some(Verdict::Granted(token)) = self.attempt(*attempt).last_verdict {
                    return Err(format!(
                        "{attempt} was granted under {token}, but its release found no grant"
                    ));
                }
            }
            Observation::Lost(session) => {
                self.lost_sessions.insert(*session);
                let tokens = &self.tokens;
                self.held.retain(|_, token| tokens[token].session != *session);
            }
            Observation::Expired(session) => {
                if !self.lost_sessions.contains(session) {
                    return Err(format!("session {session} expired too early"));
                }
            }
            Observation::Breaks(token) => {
                self.broken.insert(*token);
                self.held.retain(|_, held| held != token);
            }
            Observation::Looks(read_id, name) => {
                let held = self.held.get(name).copied();
                self.pending_reads
                    .insert(*read_id, PendingRead { name: name.clone(), held, started_at: self.position });
            }
            Observation::Saw(read_id, seen) => self.check_read(*read_id, *seen)?,
        }
        Ok(())
    }

    fn begin_attempt(&mut self, attempt: Attempt, names: &LockNames) {
        let state = AttemptState {
            names: names.clone(),
            token_floor: self.tokens.last_key_value().map(|(token, _)| *token),
            last_verdict: None,
            release_started: false,
            release_confirmed: false,
        };
        self.attempts.insert(attempt, state);
    }

    /// Checks that the response to an acquire is consistent with the attempt's earlier responses.
    fn check_response(&mut self, attempt: Attempt, verdict: Verdict) -> Result<(), String> {
        let state = self.attempt(attempt);
        let previous = state.last_verdict.replace(verdict);
        let AttemptState { release_started, release_confirmed, .. } = *state;

        match (previous, verdict) {
            (_, Verdict::Granted(token)) if release_confirmed => {
                return Err(format!("{attempt} was released, and granted again under {token}"));
            }
            // There is nothing to compare: this is the first response, or the result was discarded.
            (None, _) | (_, Verdict::Acknowledged) => {}
            (Some(previous), _) if previous == verdict => {}
            // Only a release or a break can explain that a grant is over.
            (Some(Verdict::Granted(token)), Verdict::Over)
                if release_started || self.broken.contains(&token) => {}
            (Some(previous), _) => {
                return Err(format!("{attempt} got the response {previous:?}, then {verdict:?}"));
            }
        }

        match verdict {
            Verdict::Granted(token) => self.check_grant(attempt, token),
            _ => Ok(()),
        }
    }

    /// Checks that a grant's token is unique and high enough, and that its locks have no other holder.
    fn check_grant(&mut self, attempt: Attempt, token: Token) -> Result<(), String> {
        let state = self.attempt(attempt);
        let AttemptState { token_floor, release_started, .. } = *state;
        let names = state.names.clone();

        if let Some(other) = self.tokens.insert(token, attempt)
            && other != attempt
        {
            return Err(format!("token {token} was granted to {other} and to {attempt}"));
        }
        if let Some(token_floor) = token_floor
            && token <= token_floor
        {
            return Err(format!("{attempt} began after token {token_floor} was known, and got {token}"));
        }

        // A grant that arrives after a release, a session loss or a break does not make its client a holder.
        if release_started || self.lost_sessions.contains(&attempt.session) || self.broken.contains(&token) {
            return Ok(());
        }
        for name in &names {
            if let Some(other) = self.held.insert(name.clone(), token)
                && other != token
            {
                return Err(format!(
                    "{attempt} holds {name} under {token} while another client does under {other}"
                ));
            }
        }
        Ok(())
    }

    /// Checks that a read is not stale. `seen` is the holder's token, or `None` if the lock was seen free.
    fn check_read(&mut self, read_id: ReadId, seen: Option<Token>) -> Result<(), String> {
        let PendingRead { name, held, started_at } =
            self.pending_reads.remove(&read_id).expect("the start of the read was recorded");

        if let Some(token) = seen
            && let Some(&released_at) = self.released.get(&token)
            && released_at < started_at
        {
            return Err(format!("{name} was seen held under {token}, which had been released before"));
        }

        let held_throughout = held.filter(|token| self.held.get(&name) == Some(token));
        if let Some(token) = held_throughout
            && seen != Some(token)
        {
            return Err(format!("{name} was held under {token} all the time, and seen as {seen:?}"));
        }
        Ok(())
    }

    fn attempt(&mut self, attempt: Attempt) -> &mut AttemptState {
        self.attempts.get_mut(&attempt).expect("the client recorded the beginning of the attempt")
    }
}

#[cfg(test)]
mod tests;
