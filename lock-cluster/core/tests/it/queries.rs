//! Tests the state's queries about waiting requests.

use lock_core::*;

use crate::limits::{acquire, open, session};

/// All requests come from this client.
const CLIENT: u128 = 1;
const WAIT_MS: u64 = 1_000;

/// Request 1 holds `a` and `b`, request 2 holds `c`, and request 3 waits for `b`.
fn state_with_one_waiter() -> LockState {
    let mut state = LockState::new();
    open(&mut state, CLIENT);
    for (id, names) in [(1, &["a", "b"][..]), (2, &["c"]), (3, &["b"])] {
        acquire(&mut state, CLIENT, id, names, WAIT_MS);
    }
    state
}

/// A new leader abandons these deliveries, because their clients may have gone.
#[test]
fn only_the_deliveries_of_waiting_requests_are_listed() {
    let deliveries: Vec<_> = state_with_one_waiter().waiting_deliveries().collect();
    assert_eq!(deliveries, [(session(CLIENT), AcquireId::new(3), Delivery::new(0))]);
}

#[test]
fn only_a_new_request_for_a_name_in_use_would_wait() {
    let state = state_with_one_waiter();
    let would_wait = |id, names: &[&str]| {
        state.would_wait(session(CLIENT), AcquireId::new(id), &LockNames::parse(names).unwrap())
    };

    assert!(would_wait(4, &["free", "c"]));
    assert!(!would_wait(4, &["free"]));
    assert!(!would_wait(2, &["c"]), "a repeated request adds no waiter");
}

#[test]
fn a_holder_is_without_waiters_only_if_none_of_its_names_has_one() {
    let state = state_with_one_waiter();
    let holds_without_waiters = |id| state.holds_without_waiters(session(CLIENT), AcquireId::new(id));

    assert!(!holds_without_waiters(1), "`b` has a waiter");
    assert!(holds_without_waiters(2));
    assert!(!holds_without_waiters(3), "the request is still waiting");
    assert!(!holds_without_waiters(4), "the request is unknown");
}

#[test]
fn a_brief_view_limits_the_waiters_also_if_the_lock_has_no_holder() {
    let mut state = state_with_one_waiter();
    // Both are in the queue of `d`, whose first request still waits for `c`.
    acquire(&mut state, CLIENT, 4, &["c", "d"], WAIT_MS);
    acquire(&mut state, CLIENT, 5, &["d"], WAIT_MS);

    let view = state.lock_in_brief("d", 1).unwrap();
    assert_eq!(view.holder, None);
    assert_eq!(view.waiters.len(), 1);
    assert_eq!(view.waiters_total, 2);
}
