//! Tests the state's queries about waiting requests.

use lock_core::*;

use crate::limits::{acquire, open, session};

/// Request 1 holds `a` and `b`, request 2 holds `c`, and request 3 waits for `b`.
fn with_one_waiter() -> LockState {
    let mut state = LockState::new();
    open(&mut state, 1);
    for (id, names) in [(1, &["a", "b"][..]), (2, &["c"]), (3, &["b"])] {
        acquire(&mut state, 1, id, names, 1_000);
    }
    state
}

/// A new leader abandons these deliveries, because their clients may have gone.
#[test]
fn only_the_deliveries_of_waiting_requests_are_listed() {
    let listed: Vec<_> = with_one_waiter().waiting_deliveries().collect();
    assert_eq!(listed, [(session(1), AcquireId::new(3), Delivery::new(0))]);
}

#[test]
fn only_a_new_request_for_a_name_in_use_would_wait() {
    let state = with_one_waiter();
    let would_wait = |id, names: &[&str]| {
        state.would_wait(session(1), AcquireId::new(id), &LockNames::parse(names).unwrap())
    };
    assert!(would_wait(4, &["free", "c"]));
    assert!(!would_wait(4, &["free"]));
    assert!(!would_wait(2, &["c"]), "it repeats a request");
}

#[test]
fn a_holder_is_without_waiters_only_if_none_of_its_names_has_one() {
    let state = with_one_waiter();
    let answers = [1, 2, 3, 4].map(|id| state.holds_without_waiters(session(1), AcquireId::new(id)));
    assert_eq!(answers, [false, true, false, false]);
}

#[test]
fn a_brief_view_limits_the_waiters_also_if_the_lock_has_no_holder() {
    let mut state = with_one_waiter();
    // Both are in the queue of `d`, whose first request still waits for `c`.
    acquire(&mut state, 1, 4, &["c", "d"], 1_000);
    acquire(&mut state, 1, 5, &["d"], 1_000);
    let view = state.lock_in_brief("d", 1).unwrap();
    assert_eq!(view.holder, None);
    assert_eq!(view.waiters.len(), 1);
    assert_eq!(view.waiters_total, 2);
}
