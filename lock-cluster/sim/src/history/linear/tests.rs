//! Small linearizable and non-linearizable histories.

use lock_core::{AcquireId, LockName, LockNames, SessionId};
use uuid::Uuid;

use super::{Findings, KNOWN_MAX, OPEN_MAX, check};
use crate::history::{Attempt, History, Observation, Verdict};

/// Returns the attempt of client `number`.
fn attempt(number: u64) -> Attempt {
    Attempt { session: SessionId::new(Uuid::from_u128(number.into())), id: AcquireId::new(1) }
}

fn asks(number: u64) -> Observation {
    Observation::Acquires(attempt(number), LockNames::parse(&["gate"]).unwrap())
}

fn gets(number: u64, token: u64) -> Observation {
    Observation::Answered(attempt(number), Verdict::Granted(token))
}

fn releases(number: u64) -> Observation {
    Observation::Releases(attempt(number))
}

fn released(number: u64) -> Observation {
    Observation::Released(attempt(number))
}

fn dies(number: u64) -> Observation {
    Observation::Lost(attempt(number).session)
}

fn reads(number: u64) -> Observation {
    Observation::Looks(number, LockName::parse("gate").unwrap())
}

fn sees(number: u64, token: Option<u64>) -> Observation {
    Observation::Saw(number, token)
}

fn found(observations: impl IntoIterator<Item = Observation>) -> Findings {
    check(&(0..).zip(observations).collect::<History>())
}

#[track_caller]
fn assert_linearizable(observations: impl IntoIterator<Item = Observation>) {
    let found = found(observations);
    assert_eq!(found.violations, Vec::<String>::new());
    assert_eq!(found.skipped, 0);
    assert!(found.searched > 0);
}

#[track_caller]
fn assert_not_linearizable(observations: impl IntoIterator<Item = Observation>) {
    let found = found(observations);
    assert!(!found.violations.is_empty(), "{found:?}");
}

/// A complete attempt, from the first request to the confirmed release.
fn turn(number: u64, token: u64) -> [Observation; 4] {
    [asks(number), gets(number, token), releases(number), released(number)]
}

#[test]
fn sequential_holders_are_linearizable() {
    assert_linearizable(turn(1, 1).into_iter().chain(turn(2, 2)));
}

#[test]
fn a_grant_may_arrive_before_the_previous_release_is_confirmed() {
    assert_linearizable([asks(1), gets(1, 1), asks(2), releases(1), gets(2, 2), released(1)]);
}

#[test]
fn two_holders_are_not_linearizable() {
    assert_not_linearizable([asks(1), gets(1, 1), asks(2), gets(2, 2)]);
}

#[test]
fn a_grant_before_the_release_is_not_linearizable() {
    assert_not_linearizable([asks(1), gets(1, 1), asks(2), gets(2, 2), releases(1), released(1)]);
}

#[test]
fn a_token_that_does_not_increase_is_not_linearizable() {
    assert_not_linearizable(turn(1, 5).into_iter().chain(turn(2, 4)));
    assert_not_linearizable(turn(1, 5).into_iter().chain(turn(2, 5)));
}

#[test]
fn a_dead_holder_may_lose_the_lock_at_any_time_or_never() {
    assert_linearizable([asks(1), gets(1, 1), dies(1), asks(2), gets(2, 2)]);
    assert_linearizable([asks(1), gets(1, 1), dies(1), reads(1), sees(1, Some(1))]);
    assert_linearizable([asks(1), gets(1, 1), dies(1), reads(1), sees(1, None)]);
}

#[test]
fn a_dead_holder_does_not_return() {
    let start = [asks(1), gets(1, 1), dies(1), reads(1), sees(1, None)];
    assert_not_linearizable(start.into_iter().chain([reads(2), sees(2, Some(1))]));
}

#[test]
fn a_read_sees_the_holder() {
    let held = || [asks(1), gets(1, 1), reads(1)];
    assert_linearizable(held().into_iter().chain([sees(1, Some(1))]));
    assert_not_linearizable(held().into_iter().chain([sees(1, None)]));
    assert_not_linearizable(held().into_iter().chain([sees(1, Some(2))]));
}

#[test]
fn a_read_after_the_release_does_not_see_the_old_holder() {
    let look = [reads(1), sees(1, Some(1))];
    assert_not_linearizable(turn(1, 1).into_iter().chain(look));
    // An attempt with an unknown outcome does not explain it either.
    let look = [asks(2), reads(1), sees(1, Some(1))];
    assert_not_linearizable(turn(1, 1).into_iter().chain(look));
    // A read that began before the release may see the holder.
    let [asked, got, goes, gone] = turn(1, 1);
    assert_linearizable([asked, got, reads(1), goes, gone, sees(1, Some(1))]);
}

#[test]
fn an_acquire_without_a_response_may_have_been_granted() {
    assert_linearizable([asks(1), reads(1), sees(1, Some(1)), reads(2), sees(2, None)]);
    // But one attempt cannot account for two tokens.
    assert_not_linearizable([asks(1), reads(1), sees(1, Some(1)), reads(2), sees(2, Some(2))]);
}

#[test]
fn after_its_release_was_confirmed_an_attempt_cannot_hold() {
    let unknown = [asks(1), releases(1), released(1)];
    assert_not_linearizable(unknown.into_iter().chain([reads(1), sees(1, Some(1))]));
    let never = [asks(1), releases(1), Observation::NotHeld(attempt(1))];
    assert_not_linearizable(never.into_iter().chain([reads(1), sees(1, Some(1))]));
}

#[test]
fn a_free_lock_is_not_refused() {
    let refused = |number| [asks(number), Observation::Answered(attempt(number), Verdict::Held)];
    assert_not_linearizable(turn(1, 1).into_iter().chain(refused(2)));
    assert_linearizable([asks(1), gets(1, 1)].into_iter().chain(refused(2)));
    // An attempt for several locks may wait for this one while it is free.
    let both = Observation::Acquires(attempt(3), LockNames::parse(&["gate", "yard"]).unwrap());
    let timed_out = Observation::Answered(attempt(3), Verdict::TimedOut);
    assert_linearizable([both].into_iter().chain(refused(2)).chain([timed_out]).chain(turn(1, 1)));
}

#[test]
fn a_broken_lock_is_free() {
    let broken = [asks(1), gets(1, 1), Observation::Breaks(1)];
    assert_linearizable(broken.into_iter().chain(turn(2, 2)).chain([releases(1), released(1)]));
}

/// Returns several windows of valid history, followed by `last`.
fn many_turns(last: impl IntoIterator<Item = Observation>) -> Vec<Observation> {
    let turns = KNOWN_MAX as u64 * 2;
    let all = (1..=turns).flat_map(|number| turn(number, number));
    all.chain(last).collect()
}

#[test]
fn a_long_history_is_checked_to_its_end() {
    let (next, other) = (KNOWN_MAX as u64 * 2 + 1, KNOWN_MAX as u64 * 2 + 2);
    assert_linearizable(many_turns(turn(next, next)));
    assert_not_linearizable(many_turns([asks(next), gets(next, next), asks(other), gets(other, other)]));
}

#[test]
fn a_holder_from_an_earlier_window_is_an_unknown_holder() {
    // The holder dies two windows before the last read.
    let waits = (2..).take(KNOWN_MAX * 2).flat_map(|number| [reads(number), sees(number, Some(1))]);
    let start = [asks(1), gets(1, 1), dies(1)];
    assert_linearizable(start.into_iter().chain(waits).chain([asks(2), gets(2, 2)]));
}

/// Fills a window with reads except for its `last` operations, so that what follows straddles the window
/// boundary.
fn fill_window_except(last: usize) -> impl Iterator<Item = Observation> {
    let looked = (0..KNOWN_MAX - last).map(|number| 1_000 + number as u64);
    looked.flat_map(|number| [reads(number), sees(number, None)])
}

#[test]
fn a_holder_from_the_window_before_still_holds() {
    // The grant ends one window. In the next, a second client may get the lock only after the release.
    let holds = fill_window_except(1).chain([asks(1), gets(1, 1)]);
    assert_linearizable(holds.chain([releases(1), released(1)]).chain(turn(2, 2)));
    let holds = fill_window_except(1).chain([asks(1), gets(1, 1)]);
    assert_not_linearizable(holds.chain([asks(2), gets(2, 2), releases(1), released(1)]));
}

#[test]
fn a_read_that_spans_two_windows_may_return_the_earlier_state() {
    let before = [asks(1), gets(1, 1), reads(1), releases(1), released(1)];
    let after = [asks(2), gets(2, 2), sees(1, Some(1))];
    assert_linearizable(fill_window_except(2).chain(before).chain(after));
}

#[test]
fn a_response_that_arrives_a_window_late_is_linearizable() {
    // Client 1 held the lock and died. Its response arrives only after client 2 has also held the lock.
    let before = [asks(1), dies(1), asks(2), gets(2, 2)];
    let after = [reads(1), sees(1, Some(2)), releases(2), released(2), gets(1, 1)];
    assert_linearizable(fill_window_except(1).chain(before).chain(after));
}

#[test]
fn tokens_that_no_client_received_also_increase() {
    // In a window with an unknown holder.
    let seen = |first, second| [asks(1), reads(1), sees(1, Some(first)), reads(2), sees(2, Some(second))];
    assert_linearizable(fill_window_except(0).chain(seen(5, 6)).chain([asks(2), asks(3)]));
    assert_not_linearizable(fill_window_except(0).chain(seen(6, 5)).chain([asks(2), asks(3)]));
}

#[test]
fn tokens_that_decrease_between_two_windows_are_not_linearizable() {
    // Tokens increase within each window.
    let turns = |tokens: u64| (1..=KNOWN_MAX as u64).flat_map(move |n| turn(tokens + n, tokens + n));
    assert_linearizable(turns(100).chain(turns(200)));
    assert_not_linearizable(turns(200).chain(turns(100)));
}

#[test]
fn a_holder_that_was_replaced_in_an_earlier_window_cannot_release() {
    let [asked, got, goes, gone] = turn(1, 1);
    let holds = [asked, got].into_iter().chain(fill_window_except(2)).chain([asks(2), gets(2, 2)]);
    let found = found(holds.chain([goes, gone]));
    let blamed = found.violations.iter().any(|told| told.contains("KnownToken(2)"));
    assert!(blamed, "the second window is as wrong as the first: {found:?}");
}

#[test]
fn a_window_with_only_earlier_reads_is_linearizable() {
    let looking = 0..2 * KNOWN_MAX as u64;
    let begin = looking.clone().map(reads);
    assert_linearizable(begin.chain(looking.map(|number| sees(number, None))));
}

#[test]
fn a_window_with_too_many_unknown_outcomes_is_skipped() {
    let unknown = (10..).take(OPEN_MAX).map(asks);
    let found = found(unknown.chain(turn(1, 1)));
    assert_eq!((found.searched, found.skipped), (0, 1));
}
