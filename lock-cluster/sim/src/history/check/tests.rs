//! Histories that violate the safety rules, and histories that only look like violations.
//!
//! Two clients, Ana and Ben, compete for the lock "gate". The number in `granted` is the fencing token.

use lock_core::{AcquireId, LockName, LockNames, SessionId};
use uuid::Uuid;

use super::check;
use crate::history::{Attempt, History, Observation, Verdict};

fn ana() -> Attempt {
    first_attempt(0xa)
}

fn ben() -> Attempt {
    first_attempt(0xb)
}

fn first_attempt(session: u128) -> Attempt {
    Attempt { session: SessionId::new(Uuid::from_u128(session)), id: AcquireId::new(1) }
}

fn names(names: &[&str]) -> LockNames {
    LockNames::parse(names).unwrap()
}

fn read_starts(read_id: u64) -> Observation {
    Observation::Looks(read_id, LockName::parse("gate").unwrap())
}

fn read_returns(read_id: u64, holder_token: Option<u64>) -> Observation {
    Observation::Saw(read_id, holder_token)
}

fn acquires(attempt: Attempt) -> Observation {
    Observation::Acquires(attempt, names(&["gate"]))
}

fn granted(attempt: Attempt, token: u64) -> Observation {
    Observation::Responded(attempt, Verdict::Granted(token))
}

/// Returns the violations in a history of one observation per second.
fn violations(observations: Vec<Observation>) -> String {
    let history: History = (0..).step_by(1_000_000_000).zip(observations).collect();
    check(&history).join("\n")
}

#[track_caller]
fn assert_violation(observations: Vec<Observation>, expected: &str) {
    let violations = violations(observations);
    assert!(violations.contains(expected), "found: {violations:?}");
}

#[test]
fn a_correct_history_passes() {
    let history = vec![
        acquires(ana()),
        acquires(ben()),
        granted(ana(), 1),
        // The client asks again while it holds the lock.
        granted(ana(), 1),
        read_starts(1),
        read_returns(1, Some(1)),
        // Ben's grant may arrive before Ana's release is confirmed.
        Observation::Releases(ana()),
        granted(ben(), 2),
        Observation::Released(ana()),
        Observation::Responded(ana(), Verdict::Over),
        // Ben loses his session during this read, so it may find the lock free.
        read_starts(2),
        Observation::Lost(ben().session),
        read_returns(2, None),
        Observation::Expired(ben().session),
    ];
    assert_eq!(violations(history), "");
}

#[test]
fn two_holders_at_once_are_found() {
    let history = vec![acquires(ana()), acquires(ben()), granted(ana(), 1), granted(ben(), 2)];
    assert_violation(history, "while another client does under 1");
}

#[test]
fn two_holders_of_one_of_several_names_are_found() {
    let history = vec![
        Observation::Acquires(ana(), names(&["yard", "gate"])),
        acquires(ben()),
        granted(ana(), 1),
        granted(ben(), 2),
    ];
    assert_violation(history, "holds gate under 2 while another client does under 1");
}

#[test]
fn a_client_whose_release_has_no_response_yet_holds_nothing() {
    let history = vec![
        acquires(ana()),
        acquires(ben()),
        granted(ana(), 1),
        Observation::Releases(ana()),
        granted(ben(), 2),
    ];
    assert_eq!(violations(history), "");
}

#[test]
fn a_client_that_has_lost_its_session_holds_nothing() {
    let history = vec![
        acquires(ana()),
        acquires(ben()),
        granted(ana(), 1),
        Observation::Lost(ana().session),
        granted(ben(), 2),
        // A late response, which the client no longer relies on.
        granted(ana(), 1),
    ];
    assert_eq!(violations(history), "");
}

#[test]
fn a_token_that_does_not_increase_is_found() {
    let history = vec![
        acquires(ana()),
        granted(ana(), 5),
        Observation::Releases(ana()),
        acquires(ben()),
        granted(ben(), 4),
    ];
    assert_violation(history, "began after token 5 was known, and got 4");
}

#[test]
fn tokens_of_simultaneous_attempts_may_arrive_in_any_order() {
    let other = first_attempt(0xc);

    let history = vec![
        acquires(ana()),
        Observation::Acquires(other, names(&["yard"])),
        granted(ana(), 5),
        granted(other, 4),
    ];
    assert_eq!(violations(history), "");
}

#[test]
fn a_token_given_twice_is_found() {
    let history = vec![
        acquires(ana()),
        acquires(ben()),
        granted(ana(), 1),
        Observation::Releases(ana()),
        granted(ben(), 1),
    ];
    assert_violation(history, "token 1 was granted to");
}

#[test]
fn a_different_response_to_the_same_attempt_is_found() {
    assert_violation(vec![acquires(ana()), granted(ana(), 1), granted(ana(), 2)], "then Granted(2)");

    let history = vec![acquires(ana()), Observation::Responded(ana(), Verdict::TimedOut), granted(ana(), 1)];
    assert_violation(history, "got the response TimedOut, then Granted(1)");

    let history = vec![acquires(ana()), granted(ana(), 1), Observation::Responded(ana(), Verdict::Over)];
    assert_violation(history, "then Over");
}

#[test]
fn a_released_attempt_that_holds_again_is_found() {
    let history = vec![
        acquires(ana()),
        granted(ana(), 1),
        Observation::Releases(ana()),
        Observation::Released(ana()),
        granted(ana(), 2),
    ];
    assert_violation(history, "was released, and granted again");
}

#[test]
fn a_grant_that_the_cluster_has_forgotten_is_found() {
    let history =
        vec![acquires(ana()), granted(ana(), 1), Observation::Releases(ana()), Observation::NotHeld(ana())];
    assert_violation(history, "its release found no grant");
}

#[test]
fn a_session_that_expires_too_early_is_found() {
    let history = vec![acquires(ana()), granted(ana(), 1), Observation::Expired(ana().session)];
    assert_violation(history, "expired too early");
}

#[test]
fn only_a_break_explains_a_broken_lock() {
    let broken = Observation::Responded(ana(), Verdict::Over);
    assert_violation(vec![acquires(ana()), granted(ana(), 1), broken.clone()], "then Over");

    let history = vec![acquires(ana()), granted(ana(), 1), Observation::Breaks(1), broken];
    assert_eq!(violations(history), "");
}

#[test]
fn a_stale_read_is_found() {
    let history = vec![
        acquires(ana()),
        granted(ana(), 1),
        Observation::Releases(ana()),
        Observation::Released(ana()),
        read_starts(1),
        read_returns(1, Some(1)),
    ];
    assert_violation(history, "which had been released before");

    let history = vec![acquires(ana()), granted(ana(), 1), read_starts(1), read_returns(1, None)];
    assert_violation(history, "was held under 1 all the time");
}
