//! Distant members and slow disks, with default settings. The times are virtual, so they are exact.

use std::time::Duration;

use lock_sim::scenarios::{Distance, Loss, distance, surviving_sessions};

/// No added flush latency on any of the three members.
const FAST_DISKS: [u64; 3] = [0; 3];
/// 300 ms more per flush on each member.
const SLOW_DISKS: [u64; 3] = [300; 3];
/// Round-trip times per member, in milliseconds: nearby, and the longest that is supported by default.
const NEAR: [u64; 3] = [2; 3];
const FAR: [u64; 3] = [300; 3];

/// Asserts for a few seeds that the cluster keeps its first leader until the fault, then fails over within
/// `failover_ms`.
#[track_caller]
fn assert_fails_over(
    round_trips: [u64; 3],
    flushes: [u64; 3],
    loss: Loss,
    failover_ms: u64,
) -> Vec<Distance> {
    let run = |seed| {
        let result = distance(seed, round_trips, flushes, loss);
        let case =
            format!("seed {seed}, round trips {round_trips:?}, flushes {flushes:?}, {loss:?}: {result:?}");
        assert!(result.idle.is_some(), "{case}");
        assert!(result.busy.is_some(), "{case}");
        assert!(!result.had_election, "{case}");
        assert!(result.failover.is_some_and(|took| took < Duration::from_millis(failover_ms)), "{case}");
        result
    };

    let last_seed = if testkit::is_thorough() { 2 } else { 1 };
    (1..=last_seed).map(run).collect()
}

#[test]
#[ignore = "slow"]
fn a_killed_leader_is_replaced_within_three_seconds_at_any_supported_distance() {
    for round_trips in [NEAR, [80; 3], [150; 3], FAR, [2, 80, 2], [2, 2, 300]] {
        assert_fails_over(round_trips, FAST_DISKS, Loss::Crash, 3_000);
    }
}

#[test]
#[ignore = "slow"]
fn slow_disks_delay_an_election_but_do_not_prevent_it() {
    assert_fails_over(NEAR, [0, 300, 0], Loss::Crash, 4_000);
    assert_fails_over(NEAR, [0, 0, 300], Loss::Crash, 4_000);
    assert_fails_over(FAR, SLOW_DISKS, Loss::Crash, 8_000);
}

#[test]
#[ignore = "slow"]
fn a_command_does_not_wait_for_the_round_trips_of_other_commands() {
    for result in assert_fails_over([150; 3], FAST_DISKS, Loss::Crash, 4_000) {
        // Under load, a command still takes little more than its own round trip of 150 ms.
        assert!(result.busy < Some(Duration::from_millis(170)), "{result:?}");
    }
}

/// Only a leadership transfer meets this limit: an election after a crash takes more than 2.2 seconds.
#[test]
#[ignore = "slow"]
fn a_distant_leader_that_stops_hands_over() {
    assert_fails_over(FAR, FAST_DISKS, Loss::Stop, 1_800);
}

/// If the leader chose a second successor while the first is still flushing its vote, the two would split
/// the vote.
#[test]
#[ignore = "slow"]
fn a_leader_that_stops_gives_a_slow_disk_time() {
    assert_fails_over(NEAR, SLOW_DISKS, Loss::Stop, 2_600);
}

#[test]
fn a_leader_that_sends_but_receives_nothing_is_replaced() {
    assert_fails_over(NEAR, FAST_DISKS, Loss::Deaf, 6_000);
}

/// The followers still get enough heartbeats, but their responses reach the leader too late to confirm its
/// quorum.
#[test]
#[ignore = "slow"]
fn a_leader_whose_responses_are_all_too_late_is_replaced() {
    assert_fails_over(NEAR, FAST_DISKS, Loss::Far(Duration::from_millis(1_020)), 6_000);
}

/// A session's open and its first keep-alive need one commit each, within one TTL. A commit takes one round
/// trip, or two if it waits for earlier ones. So a round trip below a quarter of the TTL suffices.
#[test]
fn sessions_are_lost_while_a_commit_takes_half_the_ttl_and_survive_afterwards() {
    let last_seed = if testkit::is_thorough() { 10 } else { 1 };
    for seed in 1..=last_seed {
        let survivors = surviving_sessions(seed, Duration::from_secs(1), [200, 500, 200]);
        assert_eq!(survivors, [3, 0, 3], "seed {seed}");
    }
}
