//! The sequential specification of one lock with fencing tokens.
//!
//! The search in [`linear`](super::linear) applies operations to this model one by one, and checks that each
//! observed response is possible. It checks one *window* of the history at a time, so the holder is initially
//! unknown.

use std::collections::BTreeSet;

use todc_utils::specifications::Specification;

use super::{Attempt, Token};

/// An operation on the lock, with its observed response.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Outcome {
    /// The attempt got the lock, under this token.
    Acquired(Attempt, Token),
    /// The attempt may have got the lock. The token is known if the grant arrived after the checked window.
    MayHaveAcquired(Attempt, Option<Token>),
    /// The attempt did not get the lock, because another one held it.
    FoundHeld,
    /// The holder released the lock, and that was confirmed.
    Released(Attempt, Token),
    /// The cluster confirmed the release of an attempt with an unknown outcome, which now can never hold the
    /// lock.
    Closed(Attempt),
    /// The attempt may have lost the lock, for example with its session.
    MayHaveEnded(Attempt, Option<Token>),
    /// An administrator may have broken the lock that was held under this token.
    MayHaveBroken(Token),
    /// A read showed the holder's token. The attempt is known if a client received that token in a grant.
    SeenHeld(Option<Attempt>, Token),
    /// A read showed that the lock is free.
    SeenFree,
    /// Not a real operation: this token was granted before the checked window.
    KnownToken(Token),
}

/// The specification that the linearizability checker runs.
pub(super) struct Lock;

/// What is known about the lock after the operations so far.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct State {
    holder: Holder,
    /// The highest token that is known to have been granted.
    highest_token: Token,
    /// Attempts that can no longer get the lock.
    closed: BTreeSet<Attempt>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
enum Holder {
    /// The lock may be free or held by anyone.
    Unknown,
    /// The lock is known to be free.
    Nobody,
    /// The holder, known by its attempt, its token or both.
    Known { attempt: Option<Attempt>, token: Option<Token> },
}

impl Holder {
    /// Whether this attempt holds the lock; `None` if that is not known.
    fn is_attempt(self, attempt: Attempt, token: Option<Token>) -> Option<bool> {
        match (self, token) {
            (Self::Unknown, _) => None,
            (Self::Nobody, _) => Some(false),
            (Self::Known { token: Some(held_token), .. }, Some(token)) => Some(held_token == token),
            (Self::Known { attempt: Some(holder), .. }, _) => Some(holder == attempt),
            (Self::Known { attempt: None, .. }, _) => None,
        }
    }

    /// The holder after this attempt has ended.
    fn without(self, attempt: Attempt, token: Option<Token>) -> Self {
        match self.is_attempt(attempt, token) {
            Some(true) => Self::Nobody,
            Some(false) => self,
            None => Self::Unknown,
        }
    }

    fn can_be_free(self) -> bool {
        matches!(self, Self::Unknown | Self::Nobody)
    }
}

impl Specification for Lock {
    type State = State;
    type Operation = Outcome;

    fn init() -> State {
        State { holder: Holder::Unknown, highest_token: 0, closed: BTreeSet::new() }
    }

    /// Returns whether `outcome` is possible in `state`, and the next state. The `MayHave…` outcomes are
    /// always possible: where they cannot take effect, they count as never having happened.
    fn apply(outcome: &Outcome, state: &State) -> (bool, State) {
        let holder = state.holder;
        let mut next = state.clone();
        let is_possible = match *outcome {
            Outcome::KnownToken(token) => {
                next.highest_token = next.highest_token.max(token);
                true
            }
            Outcome::Acquired(attempt, token) => {
                next.holder = Holder::Known { attempt: Some(attempt), token: Some(token) };
                holder.can_be_free() && token > state.highest_token
            }
            Outcome::MayHaveAcquired(attempt, token) => {
                // An unknown holder already covers the case that this attempt holds the lock.
                if holder == Holder::Nobody
                    && !state.closed.contains(&attempt)
                    && token.is_none_or(|token| token > state.highest_token)
                {
                    next.holder = Holder::Known { attempt: Some(attempt), token };
                }
                true
            }
            Outcome::FoundHeld => holder != Holder::Nobody,
            Outcome::Released(attempt, token) => {
                next.holder = Holder::Nobody;
                next.highest_token = next.highest_token.max(token);
                let may_be_holder = holder.is_attempt(attempt, Some(token)) != Some(false);
                may_be_holder && token >= state.highest_token
            }
            Outcome::MayHaveEnded(attempt, token) => {
                next.holder = holder.without(attempt, token);
                true
            }
            Outcome::Closed(attempt) => {
                next.holder = holder.without(attempt, None);
                next.closed.insert(attempt);
                true
            }
            Outcome::MayHaveBroken(token) => {
                next.holder = match holder {
                    Holder::Known { token: Some(held_token), .. } if held_token == token => Holder::Nobody,
                    Holder::Known { token: None, .. } => Holder::Unknown,
                    other => other,
                };
                true
            }
            Outcome::SeenFree => {
                next.holder = Holder::Nobody;
                holder.can_be_free()
            }
            Outcome::SeenHeld(attempt, token) => match holder {
                Holder::Nobody => false,
                Holder::Known { token: Some(held_token), .. } => held_token == token,
                Holder::Unknown => {
                    next.holder = Holder::Known { attempt, token: Some(token) };
                    token >= state.highest_token
                }
                // No client has received this holder's token, so it was not known before.
                Holder::Known { attempt, token: None } => {
                    next.holder = Holder::Known { attempt, token: Some(token) };
                    token > state.highest_token
                }
            },
        };

        if let Holder::Known { token: Some(token), .. } = next.holder {
            next.highest_token = next.highest_token.max(token);
        }
        (is_possible, next)
    }
}
