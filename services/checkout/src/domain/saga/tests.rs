//! Tests the saga against a model of the services: a failure, a duplicate or a crash at every step, and
//! concurrent drivers. A property test combines them.

use proptest::prelude::*;
use ticketing_types::Money;
use ticketing_types::checkout::PurchaseStatus;
use ticketing_types::inventory::Ticket;

use super::model::{CallFault, FAULTS, Model, done, price, rejected, tickets};
use super::{Outcome, Rejection, Saga, State};

/// Serializes the saga as the database does. Only this survives a crash.
fn write(saga: &Saga) -> String {
    serde_json::to_string(saga).expect("a saga is plain data")
}

fn read(saved: &str) -> Saga {
    serde_json::from_str(saved).expect("what was written can be read")
}

impl Saga {
    /// The fields that the buyer sees.
    fn view(&self) -> (PurchaseStatus, Option<Money>, &[Ticket]) {
        (self.status(), self.amount(), self.tickets())
    }
}

/// How the driver fails. A new driver then resumes from the saved state.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Crash {
    Never,
    /// It crashes before its n-th step.
    Before(usize),
    /// It crashes after its n-th step was executed, but before the response arrives.
    During(usize),
    /// Another driver takes over before its n-th step, but it keeps running until its next save.
    Replaced(usize),
}

/// Takes one step as the real driver does. Returns whether the saga must be saved now; `None` at the end.
fn take_step(saga: &mut Saga, model: &mut Model, fault: CallFault) -> Option<bool> {
    if saga.is_over() {
        return None;
    }
    let before = saga.state();
    saga.record(model.call(saga.state(), fault));
    Some(saga.must_be_saved(before))
}

/// Drives a purchase to its end, and checks the invariants. `fault_at(n)` is injected into the n-th step.
/// `cancel_before` cancels before that step, which replaces the driver. A replaced driver takes
/// `old_steps(n)` steps before its successor's n-th step.
fn drive_concurrently(
    fault_at: impl Fn(usize) -> CallFault,
    crash: Crash,
    cancel_before: Option<usize>,
    old_steps: impl Fn(usize) -> usize,
) -> (Saga, Model, usize) {
    let mut model = Model::new();
    let mut saga = Saga::default();
    let mut saved = write(&saga);
    let mut replaced: Vec<Saga> = Vec::new();
    let mut cancelled = false;
    let mut begins = false;
    for steps in 0..100 {
        if crash == Crash::Replaced(steps) || cancel_before == Some(steps) {
            replaced.push(saga.clone());
            begins = true;
        }
        cancelled |= cancel_before == Some(steps);
        begins |= crash == Crash::Before(steps);
        if begins {
            saga = read(&saved).resume();
        }
        for _ in 0..old_steps(steps) {
            replaced.retain_mut(|old| take_step(old, &mut model, fault_at(steps)) == Some(false));
        }
        // A driver checks for a cancellation when it starts and when it finishes.
        if cancelled && (begins || saga.is_over()) && saga.cancel() {
            saved = write(&saga);
        }
        begins = crash == Crash::During(steps);
        match take_step(&mut saga, &mut model, fault_at(steps)) {
            _ if begins => {}
            Some(true) => {
                assert!(saga.tickets().is_empty() || saga.amount().is_some(), "a sale without its price");
                saved = write(&saga);
            }
            Some(false) => {}
            None => {
                assert_eq!(read(&saved), saga);
                while !replaced.is_empty() {
                    replaced.retain_mut(|old| take_step(old, &mut model, CallFault::None) == Some(false));
                }
                model.deliver_delayed();
                model.check(&saga);
                return (saga, model, steps);
            }
        }
    }
    panic!("goes round in circles: {saga:?}");
}

fn drive(
    fault_at: impl Fn(usize) -> CallFault,
    crash: Crash,
    cancel_before: Option<usize>,
) -> (Saga, Model, usize) {
    drive_concurrently(fault_at, crash, cancel_before, |_| 0)
}

#[test]
fn without_faults_a_purchase_takes_four_steps() {
    let (saga, model, steps) = drive(|_| CallFault::None, Crash::Never, None);
    assert_eq!(saga.status(), PurchaseStatus::Completed);
    assert_eq!(steps, 4);
    assert_eq!(model.captures, 1);
}

#[test]
fn failing_at_any_step_leaves_either_a_sale_or_nothing() {
    for failing in 0..6 {
        for fault in FAULTS {
            for also in 0..6 {
                // The second fault can hit a retry or a compensation that the first one caused.
                drive(
                    |n| {
                        if n == failing || n == also { fault } else { CallFault::None }
                    },
                    Crash::Never,
                    None,
                );
            }
        }
    }
}

#[test]
fn repeating_any_step_changes_nothing() {
    let (expected, ..) = drive(|_| CallFault::None, Crash::Never, None);
    for repeated in 0..4 {
        for fault in [CallFault::LostReply, CallFault::Duplicate, CallFault::Late, CallFault::LostRequest] {
            let fault_at = |n| if n == repeated { fault } else { CallFault::None };
            let (saga, model, _) = drive(fault_at, Crash::Never, None);
            assert_eq!(saga.view(), expected.view(), "{fault:?} at {repeated}");
            assert_eq!(model.captures, 1, "{fault:?} at {repeated}");
        }
    }
}

#[test]
fn a_crash_at_any_step_is_recovered_from_the_saved_state() {
    for at in 0..6 {
        for crash in [Crash::Before(at), Crash::During(at), Crash::Replaced(at)] {
            let (saga, model, _) = drive_concurrently(|_| CallFault::None, crash, None, |_| 1);
            assert_eq!(saga.status(), PurchaseStatus::Completed, "{crash:?}");
            assert_eq!(model.captures, 1, "{crash:?}");
            for failing in 0..6 {
                for fault in FAULTS {
                    drive(|n| if n == failing { fault } else { CallFault::None }, crash, None);
                }
            }
        }
    }
}

#[test]
fn cancelling_before_the_pivot_rejects_and_after_it_refunds() {
    let status = |at| drive(|_| CallFault::None, Crash::Never, Some(at)).0.status();
    assert_eq!(status(0), PurchaseStatus::Rejected);
    assert_eq!(status(1), PurchaseStatus::Rejected);
    assert_eq!(status(2), PurchaseStatus::Rejected);
    assert_eq!(status(3), PurchaseStatus::Cancelled);
    assert_eq!(status(4), PurchaseStatus::Cancelled);
}

#[test]
fn a_decline_releases_the_seats_and_does_not_call_billing_again() {
    let mut saga = Saga::default();
    saga.record(done(Some(price())));
    saga.record(rejected("payment-declined"));
    assert_eq!(saga.state(), State::ReleasingHold);
    saga.record(done(None));
    assert_eq!(saga.state(), State::Rejected);
}

#[test]
fn a_rejection_after_an_unknown_hold_still_releases_it() {
    let mut saga = Saga::default();
    saga.record(Outcome::Unknown);
    saga.record(rejected("sold-out"));
    assert_eq!(saga.state(), State::ReleasingHold);
}

#[test]
fn undo_after_an_unknown_authorization_still_voids_it() {
    let mut saga = Saga::default();
    saga.record(done(Some(price())));
    saga.record(Outcome::Unknown);
    saga.record(rejected("payment-declined"));
    saga.record(done(None));
    assert_eq!(saga.state(), State::VoidingPayment);
}

#[test]
fn a_purchase_found_after_a_crash_is_undone_only_if_its_hold_is_not_confirmed() {
    let mut found = Saga::default().resume();
    assert!(found.cancel());
    assert_eq!(found.state(), State::ReleasingHold);
    let mut released = found.clone();
    released.record(done(None));
    assert_eq!(released.state(), State::VoidingPayment);

    found.record(rejected("hold-confirmed"));
    assert_eq!(found.state(), State::ConfirmingHold);
    found.record(Outcome::Done { amount: None, tickets: tickets() });
    assert!(!found.cancel(), "it must first be completed");
    found.record(done(Some(price())));
    assert_eq!((found.status(), found.amount()), (PurchaseStatus::Completed, Some(price())));
    assert!(found.cancel());
    assert_eq!(found.state(), State::Refunding);
}

#[test]
fn tickets_are_saved_as_invalid_before_they_are_revoked() {
    let (mut saga, mut model) = (Saga::default(), Model::new());
    while saga.state() != State::Capturing {
        take_step(&mut saga, &mut model, CallFault::None);
    }
    assert!(!saga.has_invalid_tickets());
    assert_eq!(take_step(&mut saga, &mut model, CallFault::Refused), Some(true));
    assert_eq!(saga.state(), State::RevokingTickets);
    assert!(saga.has_invalid_tickets());
}

#[test]
fn busy_ends_a_purchase_only_while_nothing_can_have_happened() {
    let busy = || Outcome::Busy(Rejection::new("contended", ""));
    let mut fresh = Saga::default();
    fresh.record(busy());
    assert_eq!(fresh.state(), State::Busy);

    let mut found = Saga::default().resume();
    found.record(busy());
    assert_eq!(found.state(), State::PlacingHold);
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 4_000, ..ProptestConfig::default() })]

    #[test]
    fn no_combination_of_faults_breaks_an_invariant(
        faults in prop::collection::vec(
            prop_oneof![Just(CallFault::None), prop::sample::select(FAULTS.to_vec())],
            0..20
        ),
        crash in prop::sample::select(vec![Crash::Before, Crash::During, Crash::Replaced]),
        crash_at in 0_usize..12,
        cancel_before in prop::option::of(0_usize..12),
        old_steps in prop::collection::vec(0_usize..4, 12),
    ) {
        let old_steps = |n| old_steps.get(n).copied().unwrap_or(0);
        let fault_at = |n| faults.get(n).copied().unwrap_or(CallFault::None);
        drive_concurrently(fault_at, crash(crash_at), cancel_before, old_steps);
    }
}
