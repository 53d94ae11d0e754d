//! Distant members and slow disks, with default settings. The times are virtual, so they are exact.

use std::time::Duration;

use lock_sim::scenarios::{Distance, Loss, distance};

const FAST: [u64; 3] = [0; 3];

/// Asserts for a few seeds that the cluster keeps its first leader until the fault, then fails over within
/// `failover_ms`.
#[track_caller]
fn assert_works(round_trips: [u64; 3], flushes: [u64; 3], loss: Loss, failover_ms: u64) -> Vec<Distance> {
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
    (1..=if thorough::enabled!() { 2 } else { 1 }).map(run).collect()
}

#[thorough::only]
#[test]
fn a_killed_leader_is_replaced_within_three_seconds_at_any_supported_distance() {
    for round_trips in [[2; 3], [80; 3], [150; 3], [300; 3], [2, 80, 2], [2, 2, 300]] {
        assert_works(round_trips, FAST, Loss::Crash, 3_000);
    }
}

#[thorough::only]
#[test]
fn slow_disks_delay_an_election_but_do_not_prevent_it() {
    assert_works([2; 3], [0, 300, 0], Loss::Crash, 4_000);
    assert_works([2; 3], [0, 0, 300], Loss::Crash, 4_000);
    assert_works([300; 3], [300; 3], Loss::Crash, 8_000);
}

#[thorough::only]
#[test]
fn a_command_does_not_wait_for_the_round_trips_of_other_commands() {
    for result in assert_works([150; 3], FAST, Loss::Crash, 4_000) {
        assert!(result.busy < Some(Duration::from_millis(170)), "{result:?}");
    }
}

/// An election after a crash would take more than 2.2 seconds.
#[thorough::only]
#[test]
fn a_distant_leader_that_stops_hands_over() {
    assert_works([300; 3], FAST, Loss::Stop, 1_800);
}

/// If the leader asked a second follower while the first writes its vote, they would split the votes.
#[thorough::only]
#[test]
fn a_leader_that_stops_gives_a_slow_disk_time() {
    assert_works([2; 3], [300; 3], Loss::Stop, 2_600);
}

#[test]
fn a_leader_that_sends_but_receives_nothing_is_replaced() {
    assert_works([2; 3], FAST, Loss::Deaf, 6_000);
}

/// The followers still get enough heartbeats, but their responses reach the leader too late to confirm its
/// quorum.
#[thorough::only]
#[test]
fn a_leader_whose_answers_are_all_too_late_is_replaced() {
    assert_works([2; 3], FAST, Loss::Far(Duration::from_millis(1_020)), 6_000);
}
