//! The saga's tests (fail at every step, repeat every step, crash at every step, two drivers at once), and a
//! property over all of them together, in a simulated world.

use proptest::prelude::*;
use ticketing_types::Money;
use ticketing_types::checkout::PurchaseStatus;
use ticketing_types::inventory::Ticket;

use super::model::{STORMS, Weather, World, done, price, rejected, tickets};
use super::{Outcome, Rejection, Saga, State};

/// What a crash leaves: the database.
fn write(saga: &Saga) -> String {
    serde_json::to_string(saga).expect("a saga is plain data")
}

fn read(saved: &str) -> Saga {
    serde_json::from_str(saved).expect("what was written can be read")
}

impl Saga {
    /// What the buyer sees of it.
    fn view(&self) -> (PurchaseStatus, Option<Money>, &[Ticket]) {
        (self.status(), self.amount(), self.tickets())
    }
}

/// What happens to the driver. Another one continues from the database.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Crash {
    Never,
    /// It dies before its n-th step.
    Before(usize),
    /// It dies after its n-th step was executed, before it has the answer.
    During(usize),
    /// Another driver replaces it before its n-th step, and it continues until it wants to save.
    Replaced(usize),
}

/// Takes one step as the real driver does. Returns whether the saga must be saved now; `None` at the end.
fn take_step(saga: &mut Saga, world: &mut World, weather: Weather) -> Option<bool> {
    if saga.is_over() {
        return None;
    }
    let before = saga.state();
    saga.record(world.take(saga.state(), weather));
    Some(saga.must_be_saved(before))
}

/// Drives a purchase to its end. `weather(n)` is that of the n-th step. `cancel_before` cancels before the
/// n-th step: that replaces the driver. A replaced driver takes `old_steps(n)` steps before the n-th one of
/// its successor.
fn drive_beside(
    weather: impl Fn(usize) -> Weather,
    crash: Crash,
    cancel_before: Option<usize>,
    old_steps: impl Fn(usize) -> usize,
) -> (Saga, World, usize) {
    let mut world = World::new();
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
            replaced.retain_mut(|old| take_step(old, &mut world, weather(steps)) == Some(false));
        }
        // At its beginning and at its end a driver looks whether the purchase is cancelled.
        if cancelled && (begins || saga.is_over()) && saga.cancel() {
            saved = write(&saga);
        }
        begins = crash == Crash::During(steps);
        match take_step(&mut saga, &mut world, weather(steps)) {
            _ if begins => {}
            Some(true) => {
                assert!(saga.tickets().is_empty() || saga.amount().is_some(), "a sale without its price");
                saved = write(&saga);
            }
            Some(false) => {}
            None => {
                assert_eq!(read(&saved), saga);
                while !replaced.is_empty() {
                    replaced.retain_mut(|old| take_step(old, &mut world, Weather::Fair) == Some(false));
                }
                world.deliver_the_delayed();
                world.check(&saga);
                return (saga, world, steps);
            }
        }
    }
    panic!("goes round in circles: {saga:?}");
}

fn drive(
    weather: impl Fn(usize) -> Weather,
    crash: Crash,
    cancel_before: Option<usize>,
) -> (Saga, World, usize) {
    drive_beside(weather, crash, cancel_before, |_| 0)
}

#[test]
fn in_fair_weather_a_purchase_takes_four_steps() {
    let (saga, world, steps) = drive(|_| Weather::Fair, Crash::Never, None);
    assert_eq!((saga.status(), steps, world.captures), (PurchaseStatus::Completed, 4, 1));
}

#[test]
fn failing_at_any_step_leaves_either_a_sale_or_nothing() {
    for failing in 0..6 {
        for storm in STORMS {
            for also in 0..6 {
                // A second failure right on the way that the first one opened.
                drive(
                    |n| {
                        if n == failing || n == also { storm } else { Weather::Fair }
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
    let (fair, ..) = drive(|_| Weather::Fair, Crash::Never, None);
    for repeated in 0..4 {
        for storm in [Weather::LostReply, Weather::Twice, Weather::Late, Weather::LostRequest] {
            let weather = |n| if n == repeated { storm } else { Weather::Fair };
            let (saga, world, _) = drive(weather, Crash::Never, None);
            assert_eq!((saga.view(), world.captures), (fair.view(), 1), "{storm:?} at {repeated}");
        }
    }
}

#[test]
fn a_crash_at_any_step_is_made_good_from_the_database() {
    for at in 0..6 {
        for crash in [Crash::Before(at), Crash::During(at), Crash::Replaced(at)] {
            let (saga, world, _) = drive_beside(|_| Weather::Fair, crash, None, |_| 1);
            assert_eq!((saga.status(), world.captures), (PurchaseStatus::Completed, 1), "{crash:?}");
            for failing in 0..6 {
                for storm in STORMS {
                    drive(|n| if n == failing { storm } else { Weather::Fair }, crash, None);
                }
            }
        }
    }
}

#[test]
fn calling_off_before_the_pivot_rejects_and_after_it_refunds() {
    let status = |at| drive(|_| Weather::Fair, Crash::Never, Some(at)).0.status();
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
fn a_refusal_after_an_unknown_hold_still_closes_its_id() {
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
    let (mut saga, mut world) = (Saga::default(), World::new());
    while saga.state() != State::Capturing {
        take_step(&mut saga, &mut world, Weather::Fair);
    }
    assert!(!saga.has_invalid_tickets());
    assert_eq!(take_step(&mut saga, &mut world, Weather::Refused), Some(true));
    assert_eq!((saga.state(), saga.has_invalid_tickets()), (State::RevokingTickets, true));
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
    fn no_weather_breaks_a_promise(
        weather in prop::collection::vec(
            prop_oneof![Just(Weather::Fair), prop::sample::select(STORMS.to_vec())],
            0..20
        ),
        crash in prop::sample::select(vec![Crash::Before, Crash::During, Crash::Replaced]),
        crash_at in 0_usize..12,
        cancel_before in prop::option::of(0_usize..12),
        old_steps in prop::collection::vec(0_usize..4, 12),
    ) {
        let old_steps = |n| old_steps.get(n).copied().unwrap_or(0);
        let weather = |n| weather.get(n).copied().unwrap_or(Weather::Fair);
        drive_beside(weather, crash(crash_at), cancel_before, old_steps);
    }
}
