//! The sequential specification of one lock with fencing tokens.
//!
//! The search in [`linear`](super::linear) applies operations to this model one by one, and checks that each
//! observed response is possible.

use std::collections::BTreeSet;

use todc_utils::specifications::Specification;

use super::Attempt;

/// An operation on the lock, with its observed response.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Outcome {
    /// The attempt got the lock, under this token.
    Acquired(Attempt, u64),
    /// The attempt may have got the lock; the token is known if the response came later.
    MayHaveAcquired(Attempt, Option<u64>),
    /// The attempt did not get the lock, because another one held it.
    FoundHeld,
    /// The holder released the lock, and that was confirmed.
    Released(Attempt, u64),
    /// The cluster confirmed the release of an attempt with an unknown outcome, which now can never hold the
    /// lock.
    Closed(Attempt),
    /// The attempt may have lost the lock, for example with its session.
    MayHaveEnded(Attempt, Option<u64>),
    /// An administrator may have broken the lock that was held under this token.
    MayHaveBroken(u64),
    /// A read showed the holder's token. The attempt is known if the token was granted to a client that
    /// received it.
    SeenHeld(Option<Attempt>, u64),
    /// A read showed that the lock is free.
    SeenFree,
    /// This token was granted before.
    KnownToken(u64),
}

pub(super) struct Lock;

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct State {
    holder: Holder,
    /// The highest token that is known to have been granted.
    token: u64,
    /// Attempts that can no longer get the lock.
    closed: BTreeSet<Attempt>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
enum Holder {
    /// The lock may be free or held by anyone.
    Unknown,
    Nobody,
    /// The holder, known by its attempt, its token or both.
    One(Option<Attempt>, Option<u64>),
}

impl Holder {
    /// Whether this attempt holds the lock; `None` if that is not known.
    fn is(self, attempt: Attempt, token: Option<u64>) -> Option<bool> {
        match (self, token) {
            (Self::Unknown, _) => None,
            (Self::Nobody, _) => Some(false),
            (Self::One(_, Some(held)), Some(token)) => Some(held == token),
            (Self::One(Some(holder), _), _) => Some(holder == attempt),
            (Self::One(None, _), _) => None,
        }
    }

    /// The holder after this attempt has ended.
    fn without(self, attempt: Attempt, token: Option<u64>) -> Self {
        match self.is(attempt, token) {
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
        State { holder: Holder::Unknown, token: 0, closed: BTreeSet::new() }
    }

    /// Returns whether `outcome` is possible in `state`, and the next state.
    fn apply(outcome: &Outcome, state: &State) -> (bool, State) {
        let holder = state.holder;
        let mut next = state.clone();
        let is_possible = match *outcome {
            Outcome::KnownToken(token) => {
                next.token = next.token.max(token);
                true
            }
            Outcome::Acquired(attempt, token) => {
                next.holder = Holder::One(Some(attempt), Some(token));
                holder.can_be_free() && token > state.token
            }
            Outcome::MayHaveAcquired(attempt, token) => {
                // An unknown holder already covers the case that this attempt holds the lock.
                if holder == Holder::Nobody
                    && !state.closed.contains(&attempt)
                    && token.is_none_or(|token| token > state.token)
                {
                    next.holder = Holder::One(Some(attempt), token);
                }
                true
            }
            Outcome::FoundHeld => holder != Holder::Nobody,
            Outcome::Released(attempt, token) => {
                next.holder = Holder::Nobody;
                next.token = next.token.max(token);
                holder.is(attempt, Some(token)) != Some(false) && token >= state.token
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
                    Holder::One(_, Some(held)) if held == token => Holder::Nobody,
                    Holder::One(_, None) => Holder::Unknown,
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
                Holder::One(_, Some(held)) => held == token,
                Holder::Unknown => {
                    next.holder = Holder::One(attempt, Some(token));
                    token >= state.token
                }
                // No client has received this holder's token, so it was not known before.
                Holder::One(holder, None) => {
                    next.holder = Holder::One(holder, Some(token));
                    token > state.token
                }
            },
        };
        if let Holder::One(_, Some(token)) = next.holder {
            next.token = next.token.max(token);
        }
        (is_possible, next)
    }
}
