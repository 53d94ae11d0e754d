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

use lock_core::{AcquireId, AcquireStatus, Delivery, Event, SessionId};
use tokio::sync::oneshot;

/// The limit on waiting requests. A member handles 16,384 requests at once, and reserves the remainder for
/// keep-alives and releases.
pub(super) const WAITERS_MAX: usize = 12_288;

/// Identifies an acquire across all of its retries.
type AcquireKey = (SessionId, AcquireId);

struct Waiter {
    /// The id that tells this request from retries of the same acquire.
    delivery: Delivery,
    /// The term in which this member led when the acquire arrived.
    term: u64,
    wake_tx: oneshot::Sender<AcquireStatus>,
}

/// The waiting requests. The map is ordered, so that the simulation is deterministic.
#[derive(Default)]
pub(super) struct Waiters {
    by_acquire: BTreeMap<AcquireKey, Vec<Waiter>>,
    /// The total number of requests in `by_acquire`.
    count: usize,
}

impl Waiters {
    pub(super) fn len(&self) -> usize {
        self.count
    }

    /// Adds a request, and returns the channel for its result. Returns `None` at [`WAITERS_MAX`].
    pub(super) fn register(
        &mut self,
        key: AcquireKey,
        delivery: Delivery,
        term: u64,
    ) -> Option<oneshot::Receiver<AcquireStatus>> {
        if self.count >= WAITERS_MAX {
            return None;
        }
        let (wake_tx, wake_rx) = oneshot::channel();
        self.by_acquire.entry(key).or_default().push(Waiter { delivery, term, wake_tx });
        self.count += 1;
        Some(wake_rx)
    }

    /// Removes one request, if it is still registered. Other requests for the same acquire stay.
    pub(super) fn forget(&mut self, key: AcquireKey, delivery: Delivery) {
        let Some(waiters) = self.by_acquire.get_mut(&key) else {
            return;
        };
        let len_before = waiters.len();
        waiters.retain(|waiter| waiter.delivery != delivery);
        self.count -= len_before - waiters.len();
        if waiters.is_empty() {
            self.by_acquire.remove(&key);
        }
    }

    /// Ends the waits that began before `term`, by dropping their senders.
    pub(super) fn end_before(&mut self, term: u64) {
        self.by_acquire.retain(|_, waiters| {
            waiters.retain(|waiter| waiter.term >= term);
            !waiters.is_empty()
        });
        self.count = self.by_acquire.values().map(Vec::len).sum();
    }

    /// Removes the requests whose wait this event ends, and adds them to `wakeups` with their result.
    pub(super) fn collect_wakeups(
        &mut self,
        event: &Event,
        wakeups: &mut Vec<(oneshot::Sender<AcquireStatus>, AcquireStatus)>,
    ) {
        let (key, response) = match event {
            Event::Granted { session_id, acquire_id, fencing_token, names } => {
                let granted = AcquireStatus::Granted { fencing_token: *fencing_token, names: names.clone() };
                ((*session_id, *acquire_id), granted)
            }
            Event::WaitEnded { session_id, acquire_id, reason, .. } => {
                ((*session_id, *acquire_id), AcquireStatus::Ended(*reason))
            }
            Event::Released { .. } => return,
        };

        let waiters = self.by_acquire.remove(&key).unwrap_or_default();
        self.count -= waiters.len();
        wakeups.extend(waiters.into_iter().map(|waiter| (waiter.wake_tx, response.clone())));
    }
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use lock_core::{ClusterTime, Command, Label, LockNames, LockState, TtlMs, WaitMs};
    use uuid::Uuid;

    use super::*;

    const FIRST_DELIVERY: Delivery = Delivery::new(1);
    const SECOND_DELIVERY: Delivery = Delivery::new(2);
    const TERM: u64 = 1;

    fn key(session: u128, id: u64) -> AcquireKey {
        (SessionId::new(Uuid::from_u128(session)), AcquireId::new(id))
    }

    /// Sessions 1 and 2 are open; session 1 holds "gate" by its first acquire, session 2 waits for it.
    fn contended_state() -> LockState {
        let mut state = LockState::new();
        for session in [1, 2] {
            let (session_id, acquire_id) = key(session, 1);
            let ttl = TtlMs::new(60_000).unwrap();
            let label = Label::parse("test").unwrap();
            state.apply(ClusterTime::ZERO, Command::OpenSession { session_id, ttl, label });

            let names = LockNames::parse(&["gate"]).unwrap();
            let wait = WaitMs::new(60_000).unwrap();
            state.apply(
                ClusterTime::ZERO,
                Command::Acquire { session_id, acquire_id, names, wait, delivery: FIRST_DELIVERY },
            );
        }
        state
    }

    #[test]
    fn all_requests_of_one_attempt_get_a_response() {
        let mut waiters = Waiters::default();
        let mut original = waiters.register(key(2, 1), FIRST_DELIVERY, TERM).unwrap();
        let mut retry = waiters.register(key(2, 1), SECOND_DELIVERY, TERM).unwrap();
        let mut unrelated = waiters.register(key(2, 2), FIRST_DELIVERY, TERM).unwrap();

        // Session 1 releases the lock, which grants it to the first acquire of session 2.
        let mut state = contended_state();
        let (session_id, acquire_id) = key(1, 1);
        let applied = state.apply(ClusterTime::ZERO, Command::Release { session_id, acquire_id });
        let mut wakeups = Vec::new();
        for event in &applied.events {
            waiters.collect_wakeups(event, &mut wakeups);
        }
        assert_eq!(wakeups.len(), 2);
        for (wake_tx, response) in wakeups {
            wake_tx.send(response).unwrap();
        }

        for wake_rx in [&mut original, &mut retry] {
            assert_matches!(wake_rx.try_recv(), Ok(AcquireStatus::Granted { .. }));
        }
        assert!(unrelated.try_recv().is_err());
        assert_eq!(waiters.len(), 1);
    }

    #[test]
    fn a_new_term_ends_the_waits_of_earlier_ones_and_no_other() {
        let mut waiters = Waiters::default();
        let mut earlier = waiters.register(key(1, 1), FIRST_DELIVERY, TERM).unwrap();
        let mut retry = waiters.register(key(1, 1), SECOND_DELIVERY, TERM + 1).unwrap();

        waiters.end_before(TERM + 1);
        assert_eq!(earlier.try_recv(), Err(oneshot::error::TryRecvError::Closed));
        assert_eq!(retry.try_recv(), Err(oneshot::error::TryRecvError::Empty));
        let remaining: Vec<_> = waiters.by_acquire[&key(1, 1)].iter().map(|waiter| waiter.delivery).collect();
        assert_eq!(remaining, [SECOND_DELIVERY]);
        assert_eq!(waiters.len(), 1);

        waiters.end_before(u64::MAX);
        assert!(waiters.by_acquire.is_empty());
    }

    #[test]
    fn a_waiter_that_was_forgotten_leaves_the_others() {
        let mut waiters = Waiters::default();
        waiters.register(key(1, 1), FIRST_DELIVERY, TERM);
        waiters.register(key(1, 1), SECOND_DELIVERY, TERM);
        waiters.forget(key(1, 1), FIRST_DELIVERY);
        assert_eq!(waiters.len(), 1);
        waiters.forget(key(1, 1), FIRST_DELIVERY);
        waiters.forget(key(1, 1), SECOND_DELIVERY);
        assert_eq!(waiters.len(), 0);
        assert!(waiters.by_acquire.is_empty());
    }
}
