//! Small linearizable and non-linearizable histories of one lock.
//!
//! Clients and reads are numbered. `granted(2, 5)` means that client 2 receives fencing token 5, and
//! `sees(1, Some(5))` means that read 1 finds the lock held under that token.

use lock_core::{AcquireId, LockName, LockNames, SessionId};
use uuid::Uuid;

use super::{Findings, KNOWN_MAX, UNKNOWN_MAX, check};
use crate::history::{Attempt, History, Observation, Verdict};

/// Returns the only attempt of a client.
fn attempt(client: u64) -> Attempt {
    Attempt { session: SessionId::new(Uuid::from_u128(client.into())), id: AcquireId::new(1) }
}

fn acquires(client: u64) -> Observation {
    Observation::Acquires(attempt(client), LockNames::parse(&["gate"]).unwrap())
}

fn granted(client: u64, token: u64) -> Observation {
    Observation::Responded(attempt(client), Verdict::Granted(token))
}

fn releases(client: u64) -> Observation {
    Observation::Releases(attempt(client))
}

fn released(client: u64) -> Observation {
    Observation::Released(attempt(client))
}

fn dies(client: u64) -> Observation {
    Observation::Lost(attempt(client).session)
}

fn reads(read_id: u64) -> Observation {
    Observation::Looks(read_id, LockName::parse("gate").unwrap())
}

fn sees(read_id: u64, token: Option<u64>) -> Observation {
    Observation::Saw(read_id, token)
}

fn check_history(observations: impl IntoIterator<Item = Observation>) -> Findings {
    check(&(0..).zip(observations).collect::<History>())
}

#[track_caller]
fn assert_linearizable(observations: impl IntoIterator<Item = Observation>) {
    let findings = check_history(observations);
    assert_eq!(findings.violations, Vec::<String>::new());
    assert_eq!(findings.skipped, 0);
    assert!(findings.searched > 0);
}

#[track_caller]
fn assert_not_linearizable(observations: impl IntoIterator<Item = Observation>) {
    let findings = check_history(observations);
    assert!(!findings.violations.is_empty(), "{findings:?}");
}

/// A complete attempt, from the first request to the confirmed release.
fn cycle(client: u64, token: u64) -> [Observation; 4] {
    [acquires(client), granted(client, token), releases(client), released(client)]
}

#[test]
fn sequential_holders_are_linearizable() {
    assert_linearizable(cycle(1, 1).into_iter().chain(cycle(2, 2)));
}

#[test]
fn a_grant_may_arrive_before_the_previous_release_is_confirmed() {
    assert_linearizable([acquires(1), granted(1, 1), acquires(2), releases(1), granted(2, 2), released(1)]);
}

#[test]
fn two_holders_are_not_linearizable() {
    assert_not_linearizable([acquires(1), granted(1, 1), acquires(2), granted(2, 2)]);
}

#[test]
fn a_grant_before_the_release_is_not_linearizable() {
    assert_not_linearizable([
        acquires(1),
        granted(1, 1),
        acquires(2),
        granted(2, 2),
        releases(1),
        released(1),
    ]);
}

#[test]
fn a_token_that_does_not_increase_is_not_linearizable() {
    assert_not_linearizable(cycle(1, 5).into_iter().chain(cycle(2, 4)));
    assert_not_linearizable(cycle(1, 5).into_iter().chain(cycle(2, 5)));
}

#[test]
fn a_dead_holder_may_lose_the_lock_at_any_time_or_never() {
    assert_linearizable([acquires(1), granted(1, 1), dies(1), acquires(2), granted(2, 2)]);
    assert_linearizable([acquires(1), granted(1, 1), dies(1), reads(1), sees(1, Some(1))]);
    assert_linearizable([acquires(1), granted(1, 1), dies(1), reads(1), sees(1, None)]);
}

#[test]
fn a_dead_holder_does_not_return() {
    let start = [acquires(1), granted(1, 1), dies(1), reads(1), sees(1, None)];
    assert_not_linearizable(start.into_iter().chain([reads(2), sees(2, Some(1))]));
}

#[test]
fn a_read_sees_the_holder() {
    let held = || [acquires(1), granted(1, 1), reads(1)];
    assert_linearizable(held().into_iter().chain([sees(1, Some(1))]));
    assert_not_linearizable(held().into_iter().chain([sees(1, None)]));
    assert_not_linearizable(held().into_iter().chain([sees(1, Some(2))]));
}

#[test]
fn a_read_after_the_release_does_not_see_the_old_holder() {
    let stale_read = [reads(1), sees(1, Some(1))];
    assert_not_linearizable(cycle(1, 1).into_iter().chain(stale_read));

    // An attempt with an unknown outcome does not explain it either.
    let stale_read = [acquires(2), reads(1), sees(1, Some(1))];
    assert_not_linearizable(cycle(1, 1).into_iter().chain(stale_read));

    // A read that began before the release may see the holder.
    let [acquire, grant, release, confirmation] = cycle(1, 1);
    assert_linearizable([acquire, grant, reads(1), release, confirmation, sees(1, Some(1))]);
}

#[test]
fn an_acquire_without_a_response_may_have_been_granted() {
    assert_linearizable([acquires(1), reads(1), sees(1, Some(1)), reads(2), sees(2, None)]);

    // But one attempt cannot account for two tokens.
    assert_not_linearizable([acquires(1), reads(1), sees(1, Some(1)), reads(2), sees(2, Some(2))]);
}

#[test]
fn after_its_release_was_confirmed_an_attempt_cannot_hold() {
    let unknown = [acquires(1), releases(1), released(1)];
    assert_not_linearizable(unknown.into_iter().chain([reads(1), sees(1, Some(1))]));
    let never_held = [acquires(1), releases(1), Observation::NotHeld(attempt(1))];
    assert_not_linearizable(never_held.into_iter().chain([reads(1), sees(1, Some(1))]));
}

#[test]
fn a_free_lock_is_not_refused() {
    let refused = |client| [acquires(client), Observation::Responded(attempt(client), Verdict::Held)];
    assert_not_linearizable(cycle(1, 1).into_iter().chain(refused(2)));
    assert_linearizable([acquires(1), granted(1, 1)].into_iter().chain(refused(2)));

    // An attempt for several locks may wait for this one while it is free.
    let both = Observation::Acquires(attempt(3), LockNames::parse(&["gate", "yard"]).unwrap());
    let timed_out = Observation::Responded(attempt(3), Verdict::TimedOut);
    assert_linearizable([both].into_iter().chain(refused(2)).chain([timed_out]).chain(cycle(1, 1)));
}

#[test]
fn a_broken_lock_is_free() {
    let broken = [acquires(1), granted(1, 1), Observation::Breaks(1)];
    assert_linearizable(broken.into_iter().chain(cycle(2, 2)).chain([releases(1), released(1)]));
}

/// Fills four windows, because each cycle has two operations.
const LONG_HISTORY_CYCLES: u64 = KNOWN_MAX as u64 * 2;

/// Returns several windows of valid history, followed by `last`.
fn long_history(last: impl IntoIterator<Item = Observation>) -> Vec<Observation> {
    let cycles = (1..=LONG_HISTORY_CYCLES).flat_map(|number| cycle(number, number));
    cycles.chain(last).collect()
}

#[test]
fn a_long_history_is_checked_to_its_end() {
    let next = LONG_HISTORY_CYCLES + 1;
    let other = next + 1;
    assert_linearizable(long_history(cycle(next, next)));
    assert_not_linearizable(long_history([
        acquires(next),
        granted(next, next),
        acquires(other),
        granted(other, other),
    ]));
}

#[test]
fn a_holder_from_an_earlier_window_is_an_unknown_holder() {
    // The holder dies two windows before the last read.
    let filler_reads = (2..).take(KNOWN_MAX * 2).flat_map(|number| [reads(number), sees(number, Some(1))]);
    let start = [acquires(1), granted(1, 1), dies(1)];
    assert_linearizable(start.into_iter().chain(filler_reads).chain([acquires(2), granted(2, 2)]));
}

/// Fills a window with reads of the free lock, leaving room for `remaining` operations. Any further ones fall
/// into the next window.
fn fill_window_except(remaining: usize) -> impl Iterator<Item = Observation> {
    // The offset avoids the read ids that the tests use.
    let read_ids = (0..KNOWN_MAX - remaining).map(|number| 1_000 + number as u64);
    read_ids.flat_map(|number| [reads(number), sees(number, None)])
}

#[test]
fn a_holder_from_the_window_before_still_holds() {
    // The grant ends one window. In the next, a second client may get the lock only after the release.
    let holds = fill_window_except(1).chain([acquires(1), granted(1, 1)]);
    assert_linearizable(holds.chain([releases(1), released(1)]).chain(cycle(2, 2)));
    let holds = fill_window_except(1).chain([acquires(1), granted(1, 1)]);
    assert_not_linearizable(holds.chain([acquires(2), granted(2, 2), releases(1), released(1)]));
}

#[test]
fn a_read_that_spans_two_windows_may_return_the_earlier_state() {
    let before = [acquires(1), granted(1, 1), reads(1), releases(1), released(1)];
    let after = [acquires(2), granted(2, 2), sees(1, Some(1))];
    assert_linearizable(fill_window_except(2).chain(before).chain(after));
}

#[test]
fn a_response_that_arrives_a_window_late_is_linearizable() {
    // Client 1 held the lock and died. Its response arrives only after client 2 has also held the lock.
    let before = [acquires(1), dies(1), acquires(2), granted(2, 2)];
    let after = [reads(1), sees(1, Some(2)), releases(2), released(2), granted(1, 1)];
    assert_linearizable(fill_window_except(1).chain(before).chain(after));
}

#[test]
fn tokens_that_no_client_received_also_increase() {
    // The reads fall into the second window, which starts with an unknown holder.
    let seen = |first, second| [acquires(1), reads(1), sees(1, Some(first)), reads(2), sees(2, Some(second))];
    assert_linearizable(fill_window_except(0).chain(seen(5, 6)).chain([acquires(2), acquires(3)]));
    assert_not_linearizable(fill_window_except(0).chain(seen(6, 5)).chain([acquires(2), acquires(3)]));
}

#[test]
fn tokens_that_decrease_between_two_windows_are_not_linearizable() {
    // Tokens increase within each window.
    let cycles = |base: u64| (1..=KNOWN_MAX as u64).flat_map(move |n| cycle(base + n, base + n));
    assert_linearizable(cycles(100).chain(cycles(200)));
    assert_not_linearizable(cycles(200).chain(cycles(100)));
}

#[test]
fn a_holder_that_was_replaced_in_an_earlier_window_cannot_release() {
    let [acquire, grant, release, confirmation] = cycle(1, 1);
    let holds = [acquire, grant].into_iter().chain(fill_window_except(2)).chain([acquires(2), granted(2, 2)]);
    let findings = check_history(holds.chain([release, confirmation]));
    // Only the second window starts with the knowledge of token 2.
    let reports_second_window =
        findings.violations.iter().any(|violation| violation.contains("KnownToken(2)"));
    assert!(reports_second_window, "the second window is as wrong as the first: {findings:?}");
}

#[test]
fn a_window_with_only_earlier_reads_is_linearizable() {
    let read_ids = 0..2 * KNOWN_MAX as u64;
    let read_starts = read_ids.clone().map(reads);
    assert_linearizable(read_starts.chain(read_ids.map(|number| sees(number, None))));
}

#[test]
fn a_window_with_too_many_unknown_outcomes_is_skipped() {
    // Each acquire without a response has two unknown outcomes: its grant and its end.
    let unknown = (10..).take(UNKNOWN_MAX).map(acquires);
    let findings = check_history(unknown.chain(cycle(1, 1)));
    assert_eq!(findings.searched, 0);
    assert_eq!(findings.skipped, 1);
}
