//! Tests the saga against a model of the services: a failure, a duplicate or a crash at every step, and
//! concurrent drivers (the tasks that execute a saga's steps). A property test combines them.

use proptest::prelude::*;
use ticketing_types::Money;
use ticketing_types::checkout::PurchaseStatus;
use ticketing_types::inventory::Ticket;

use super::model::{CallFault, FAULTS, Model, done, price, rejected, tickets};
use super::{Outcome, Rejection, Saga, State};

/// A saga that has not ended after this many steps is assumed to loop forever.
const STEPS_MAX: usize = 100;
/// The steps at which the exhaustive tests inject a fault: the four of a sale, and two more.
const FAULT_POSITIONS: usize = 6;

/// Serializes the saga as the database does. Only this survives a crash.
fn serialize(saga: &Saga) -> String {
    serde_json::to_string(saga).expect("a saga is plain data")
}

fn deserialize(saved: &str) -> Saga {
    serde_json::from_str(saved).expect("a saved saga can be deserialized")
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

/// What a driver must do after [`take_step`].
#[derive(Debug, PartialEq, Eq)]
enum Next {
    Continue,
    Save,
    /// The saga was already over, so no step was taken.
    Stop,
}

struct Finished {
    saga: Saga,
    model: Model,
    steps: usize,
}

/// Takes one step as the real driver does.
fn take_step(saga: &mut Saga, model: &mut Model, fault: CallFault) -> Next {
    if saga.is_over() {
        return Next::Stop;
    }
    let before = saga.state();
    saga.record(model.call(before, fault));
    if saga.must_be_saved(before) { Next::Save } else { Next::Continue }
}

/// Lets each replaced driver take one step. A driver stops at its next save, because it has lost its lease.
fn step_old_drivers(old_drivers: &mut Vec<Saga>, model: &mut Model, fault: CallFault) {
    old_drivers.retain_mut(|saga| take_step(saga, model, fault) == Next::Continue);
}

/// Drives a purchase to its end, and checks the invariants.
///
/// - `fault_at(n)` is injected into step n.
/// - `cancel_before` cancels before that step, which replaces the driver.
/// - `old_steps(n)` is how many steps each replaced driver takes before step n.
fn drive_concurrently(
    fault_at: impl Fn(usize) -> CallFault,
    crash: Crash,
    cancel_before: Option<usize>,
    old_steps: impl Fn(usize) -> usize,
) -> Finished {
    let mut model = Model::new();
    let mut saga = Saga::default();
    let mut saved = serialize(&saga);
    let mut old_drivers = Vec::new();
    let mut cancel_requested = false;
    let mut crashed_during_step = false;

    for step in 0..STEPS_MAX {
        // 1. After a takeover or a crash, a new driver resumes from the saved state.
        let cancels_now = cancel_before == Some(step);
        let is_replaced = cancels_now || crash == Crash::Replaced(step);
        if is_replaced {
            old_drivers.push(saga.clone());
        }
        let is_new_driver = is_replaced || crashed_during_step || crash == Crash::Before(step);
        if is_new_driver {
            saga = deserialize(&saved).resume();
        }
        for _ in 0..old_steps(step) {
            step_old_drivers(&mut old_drivers, &mut model, fault_at(step));
        }

        // 2. A driver checks for a cancellation when it starts and when it finishes.
        cancel_requested |= cancels_now;
        if cancel_requested && (is_new_driver || saga.is_over()) && saga.cancel() {
            saved = serialize(&saga);
        }

        // 3. Take the step. A crash loses its result.
        let next = take_step(&mut saga, &mut model, fault_at(step));
        crashed_during_step = crash == Crash::During(step);
        if crashed_during_step {
            continue;
        }
        match next {
            Next::Continue => {}
            Next::Save => {
                assert!(saga.tickets().is_empty() || saga.amount().is_some(), "a sale without its price");
                saved = serialize(&saga);
            }
            Next::Stop => {
                assert_eq!(deserialize(&saved), saga);
                while !old_drivers.is_empty() {
                    step_old_drivers(&mut old_drivers, &mut model, CallFault::None);
                }
                model.deliver_delayed();
                model.assert_invariants(&saga);
                return Finished { saga, model, steps: step };
            }
        }
    }
    panic!("the saga does not terminate: {saga:?}");
}

/// Like [`drive_concurrently`], but a replaced driver continues only after its successor has finished.
fn drive(fault_at: impl Fn(usize) -> CallFault, crash: Crash, cancel_before: Option<usize>) -> Finished {
    drive_concurrently(fault_at, crash, cancel_before, |_| 0)
}

#[test]
fn without_faults_a_purchase_takes_four_steps() {
    let Finished { saga, model, steps } = drive(|_| CallFault::None, Crash::Never, None);
    assert_eq!(saga.status(), PurchaseStatus::Completed);
    assert_eq!(steps, 4);
    assert_eq!(model.captures, 1);
}

#[test]
fn failing_at_any_step_leaves_either_a_sale_or_nothing() {
    for first in 0..FAULT_POSITIONS {
        for fault in FAULTS {
            for second in 0..FAULT_POSITIONS {
                // The second fault can hit a retry or a compensation that the first one caused.
                let fault_at = |step| if step == first || step == second { fault } else { CallFault::None };
                drive(fault_at, Crash::Never, None);
            }
        }
    }
}

#[test]
fn repeating_any_step_changes_nothing() {
    let expected = drive(|_| CallFault::None, Crash::Never, None).saga;
    for repeated in 0..4 {
        for fault in [CallFault::LostReply, CallFault::Duplicate, CallFault::Late, CallFault::LostRequest] {
            let fault_at = |n| if n == repeated { fault } else { CallFault::None };
            let Finished { saga, model, .. } = drive(fault_at, Crash::Never, None);
            assert_eq!(saga.view(), expected.view(), "{fault:?} at {repeated}");
            assert_eq!(model.captures, 1, "{fault:?} at {repeated}");
        }
    }
}

#[test]
fn a_crash_at_any_step_is_recovered_from_the_saved_state() {
    for step in 0..FAULT_POSITIONS {
        for crash in [Crash::Before(step), Crash::During(step), Crash::Replaced(step)] {
            let Finished { saga, model, .. } = drive_concurrently(|_| CallFault::None, crash, None, |_| 1);
            assert_eq!(saga.status(), PurchaseStatus::Completed, "{crash:?}");
            assert_eq!(model.captures, 1, "{crash:?}");

            // The invariants also hold if a call fails as well.
            for failing in 0..FAULT_POSITIONS {
                for fault in FAULTS {
                    drive(|n| if n == failing { fault } else { CallFault::None }, crash, None);
                }
            }
        }
    }
}

#[test]
fn cancelling_before_the_pivot_rejects_and_after_it_refunds() {
    let status_if_cancelled_before =
        |step| drive(|_| CallFault::None, Crash::Never, Some(step)).saga.status();

    // Step 2 is the pivot, which confirms the hold and commits the sale.
    assert_eq!(status_if_cancelled_before(0), PurchaseStatus::Rejected);
    assert_eq!(status_if_cancelled_before(1), PurchaseStatus::Rejected);
    assert_eq!(status_if_cancelled_before(2), PurchaseStatus::Rejected);
    assert_eq!(status_if_cancelled_before(3), PurchaseStatus::Cancelled);
    assert_eq!(status_if_cancelled_before(4), PurchaseStatus::Cancelled);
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
    let mut resumed = Saga::default().resume();
    assert!(resumed.cancel());
    assert_eq!(resumed.state(), State::ReleasingHold);

    // If the release succeeds, the compensation continues.
    let mut released = resumed.clone();
    released.record(done(None));
    assert_eq!(released.state(), State::VoidingPayment);

    // If the hold is already confirmed, the sale is completed and then refunded.
    resumed.record(rejected("hold-confirmed"));
    assert_eq!(resumed.state(), State::ConfirmingHold);
    resumed.record(Outcome::Done { amount: None, tickets: tickets() });
    assert!(!resumed.cancel(), "the saga must complete before it can be cancelled");
    resumed.record(done(Some(price())));
    assert_eq!(resumed.status(), PurchaseStatus::Completed);
    assert_eq!(resumed.amount(), Some(price()));
    assert!(resumed.cancel());
    assert_eq!(resumed.state(), State::Refunding);
}

#[test]
fn tickets_are_saved_as_invalid_before_they_are_revoked() {
    let mut saga = Saga::default();
    let mut model = Model::new();
    while saga.state() != State::Capturing {
        take_step(&mut saga, &mut model, CallFault::None);
    }
    assert!(!saga.has_invalid_tickets());

    assert_eq!(take_step(&mut saga, &mut model, CallFault::Rejected), Next::Save);
    assert_eq!(saga.state(), State::RevokingTickets);
    assert!(saga.has_invalid_tickets());
}

#[test]
fn busy_ends_a_purchase_only_while_nothing_can_have_happened() {
    let busy = || Outcome::Busy(Rejection::new("contended", ""));
    let mut fresh = Saga::default();
    fresh.record(busy());
    assert_eq!(fresh.state(), State::Busy);

    let mut resumed = Saga::default().resume();
    resumed.record(busy());
    assert_eq!(resumed.state(), State::PlacingHold);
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
