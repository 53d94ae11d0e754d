//! The requests that wait for a lock on this member, and how they are woken.
//!
//! A request registers **before** its acquire is proposed, or it could miss its grant (a lost wakeup). Its
//! key is `(session id, acquire id)`, which the state machine's events carry. A client that retries over a
//! second connection has two requests with one key, and both are woken.
//!
//! **A waiting request is woken only in the term in which it arrived.** The first entry of a new term ends
//! all earlier waits. Their clients retry at the new leader, which thus learns which acquires still have a
//! client. It abandons the others (`service/expiry.rs`).

use std::collections::BTreeMap;

use lock_core::{AcquireAnswer, AcquireId, Delivery, Event, SessionId};
use tokio::sync::oneshot;

/// The limit on waiting requests. A member handles 16,384 requests at once, and reserves the remainder for
/// keep-alives and releases.
pub(super) const WAITERS_MAX: usize = 12_288;

type Attempt = (SessionId, AcquireId);

struct Waiter {
    delivery: Delivery,
    /// The term in which this member led when the acquire arrived.
    term: u64,
    wake: oneshot::Sender<AcquireAnswer>,
}

/// The waiting requests. The map is ordered, so that the simulation is deterministic.
#[derive(Default)]
pub(super) struct Waiters {
    by_attempt: BTreeMap<Attempt, Vec<Waiter>>,
    count: usize,
}

impl Waiters {
    pub(super) fn len(&self) -> usize {
        self.count
    }

    pub(super) fn register(
        &mut self,
        attempt: Attempt,
        delivery: Delivery,
        term: u64,
    ) -> Option<oneshot::Receiver<AcquireAnswer>> {
        if self.count >= WAITERS_MAX {
            return None;
        }
        let (wake, woken) = oneshot::channel();
        self.by_attempt.entry(attempt).or_default().push(Waiter { delivery, term, wake });
        self.count += 1;
        Some(woken)
    }

    pub(super) fn forget(&mut self, attempt: Attempt, delivery: Delivery) {
        let Some(waiters) = self.by_attempt.get_mut(&attempt) else {
            return;
        };
        let before = waiters.len();
        waiters.retain(|waiter| waiter.delivery != delivery);
        self.count -= before - waiters.len();
        if waiters.is_empty() {
            self.by_attempt.remove(&attempt);
        }
    }

    /// Ends the waits that began before `term`, by dropping their senders.
    pub(super) fn end_before(&mut self, term: u64) {
        self.by_attempt.retain(|_, waiters| {
            waiters.retain(|waiter| waiter.term >= term);
            !waiters.is_empty()
        });
        self.count = self.by_attempt.values().map(Vec::len).sum();
    }

    /// Removes the requests whose wait this event ends, and adds them to `wakeups` with their result.
    pub(super) fn take_for(
        &mut self,
        event: &Event,
        wakeups: &mut Vec<(oneshot::Sender<AcquireAnswer>, AcquireAnswer)>,
    ) {
        let (attempt, answer) = match event {
            Event::Granted { session_id, acquire_id, fencing_token, names } => {
                let granted = AcquireAnswer::Granted { fencing_token: *fencing_token, names: names.clone() };
                ((*session_id, *acquire_id), granted)
            }
            Event::WaitEnded { session_id, acquire_id, reason, .. } => {
                ((*session_id, *acquire_id), AcquireAnswer::Ended(*reason))
            }
            Event::Released { .. } => return,
        };
        let waiters = self.by_attempt.remove(&attempt).unwrap_or_default();
        self.count -= waiters.len();
        wakeups.extend(waiters.into_iter().map(|waiter| (waiter.wake, answer.clone())));
    }
}

#[cfg(test)]
mod tests {
    use lock_core::{ClusterTime, Command, Label, LockNames, LockState, TtlMs, WaitMs};
    use uuid::Uuid;

    use super::*;

    const FIRST: Delivery = Delivery::new(1);
    const SECOND: Delivery = Delivery::new(2);

    fn attempt(session: u128, id: u64) -> Attempt {
        (SessionId::new(Uuid::from_u128(session)), AcquireId::new(id))
    }

    /// Sessions 1 and 2 are open; session 1 holds "gate" by its first attempt, session 2 waits for it.
    fn contended() -> LockState {
        let mut state = LockState::new();
        for session in [1, 2] {
            let (session_id, acquire_id) = attempt(session, 1);
            let (ttl, label) = (TtlMs::new(60_000).unwrap(), Label::parse("test").unwrap());
            state.apply(ClusterTime::ZERO, Command::OpenSession { session_id, ttl, label });
            let (names, wait) = (LockNames::parse(&["gate"]).unwrap(), WaitMs::new(60_000).unwrap());
            state.apply(
                ClusterTime::ZERO,
                Command::Acquire { session_id, acquire_id, names, wait, delivery: FIRST },
            );
        }
        state
    }

    fn woken(wakeups: Vec<(oneshot::Sender<AcquireAnswer>, AcquireAnswer)>) -> usize {
        let woken = wakeups.len();
        wakeups.into_iter().for_each(|(waiter, answer)| waiter.send(answer).unwrap());
        woken
    }

    #[test]
    fn all_requests_of_one_attempt_are_answered() {
        let mut waiters = Waiters::default();
        let mut one = waiters.register(attempt(2, 1), FIRST, 1).unwrap();
        let mut other = waiters.register(attempt(2, 1), SECOND, 1).unwrap();
        let mut stranger = waiters.register(attempt(2, 2), FIRST, 1).unwrap();
        let mut state = contended();
        let (session_id, acquire_id) = attempt(1, 1);
        let applied = state.apply(ClusterTime::ZERO, Command::Release { session_id, acquire_id });
        let mut wakeups = Vec::new();
        applied.events.iter().for_each(|event| waiters.take_for(event, &mut wakeups));
        assert_eq!(woken(wakeups), 2);
        for told in [&mut one, &mut other] {
            assert!(matches!(told.try_recv(), Ok(AcquireAnswer::Granted { .. })));
        }
        assert!(stranger.try_recv().is_err());
        assert_eq!(waiters.len(), 1);
    }

    #[test]
    fn a_new_term_ends_the_waits_of_earlier_ones_and_no_other() {
        let mut waiters = Waiters::default();
        let mut earlier = waiters.register(attempt(1, 1), FIRST, 1).unwrap();
        let mut repeated = waiters.register(attempt(1, 1), SECOND, 2).unwrap();
        waiters.end_before(2);
        assert_eq!(earlier.try_recv(), Err(oneshot::error::TryRecvError::Closed));
        assert_eq!(repeated.try_recv(), Err(oneshot::error::TryRecvError::Empty));
        assert!(waiters.by_attempt[&attempt(1, 1)].iter().map(|waiter| waiter.delivery).eq([SECOND]));
        assert_eq!(waiters.len(), 1);
        waiters.end_before(u64::MAX);
        assert!(waiters.by_attempt.is_empty());
    }

    #[test]
    fn a_waiter_that_was_forgotten_leaves_the_others() {
        let mut waiters = Waiters::default();
        waiters.register(attempt(1, 1), FIRST, 1);
        waiters.register(attempt(1, 1), SECOND, 1);
        waiters.forget(attempt(1, 1), FIRST);
        assert_eq!(waiters.len(), 1);
        waiters.forget(attempt(1, 1), FIRST);
        waiters.forget(attempt(1, 1), SECOND);
        assert_eq!(waiters.len(), 0);
        assert!(waiters.by_attempt.is_empty());
    }
}
