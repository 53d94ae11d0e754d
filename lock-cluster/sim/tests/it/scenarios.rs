//! Scripted scenarios: frequent elections, batching, leadership transfer and partial network failures.

use std::ops::RangeInclusive;
use std::time::Duration;

use lock_sim::scenarios::{
    Loss, Mishap, distance, elections, hand_overs, keep_alives, leader_without_responses, stop_leader,
};

/// The session TTL in the `elections` scenario.
const SESSION_TTL: Duration = Duration::from_secs(6);

fn seeds() -> RangeInclusive<u64> {
    if testkit::is_thorough() { 1..=20 } else { 1..=2 }
}

#[test]
#[ignore = "slow"]
fn elections_every_half_ttl_end_no_live_session_and_spare_no_dead_one() {
    let three_nodes = (1..=20).map(|seed| (seed, 3));
    let five_nodes = (21..=30).map(|seed| (seed, 5));
    let sample_size = if testkit::is_thorough() { usize::MAX } else { 4 };
    for (seed, nodes) in testkit::sample(three_nodes.chain(five_nodes), sample_size) {
        let result = elections(seed, nodes);

        assert_eq!(result.panics, [] as [String; 0], "seed {seed}");
        // The scenario has 20 rounds, and nearly all must elect a new leader.
        assert!(result.elections >= 18, "seed {seed}: too few elections: {result:?}");
        assert_eq!(result.live_lost, 0, "seed {seed}: {result:?}");

        let expired_after = result.dead_gone_after.expect("the dead session expires");
        assert!(
            expired_after <= result.dead_gone_within,
            "seed {seed}: the dead session lives too long: {result:?}"
        );
        assert!(expired_after >= SESSION_TTL, "seed {seed}: the dead session expires too early: {result:?}");
    }
}

#[test]
fn keep_alives_share_log_entries_and_delay_no_other_command() {
    let (entries, median) = keep_alives(1);
    assert!(entries <= 6, "60 keep-alives needed {entries} entries");
    assert!(median < Duration::from_millis(30), "a command after a keep-alive took {median:?}");
}

#[test]
fn an_acquire_that_has_to_wait_shares_the_log_entry_of_the_release_before_it() {
    let entries = hand_overs(1, 50);
    // Without sharing, each hand-over would need two entries.
    assert!(entries <= 60, "50 hand-overs needed {entries} entries");
}

#[test]
#[ignore = "slow"]
fn a_leader_that_stops_hands_over_also_if_any_follower_has_just_failed() {
    for nodes in [3, 5] {
        let failures = (0..nodes - 1).flat_map(|follower| [Mishap::Crash(follower), Mishap::Pause(follower)]);
        for mishap in failures.chain([Mishap::Nothing]) {
            for seed in seeds() {
                let stop = stop_leader(seed, nodes as u64, mishap);
                assert!(stop.has_successor, "seed {seed}, {nodes} nodes, {mishap:?}: {stop:?}");
                // Without a leadership transfer, the followers would wait at least this long.
                assert!(stop.took < Duration::from_millis(900), "seed {seed}, {mishap:?}: {stop:?}");
                println!("seed {seed}, {nodes} nodes, {mishap:?}: {} ms", stop.took.as_millis());
            }
        }
    }
}

#[test]
fn a_leader_whose_followers_do_not_respond_stops_after_a_second() {
    let stop = stop_leader(1, 3, Mishap::PauseAll);
    assert!(!stop.has_successor, "{stop:?}");
    assert!(stop.took < Duration::from_millis(1010), "{stop:?}");
}

#[test]
fn a_new_leader_that_never_gets_a_response_is_soon_not_ready() {
    let ready_for = leader_without_responses(1);
    assert!(ready_for.is_some_and(|time| time <= Duration::from_millis(2_200)), "{ready_for:?}");
}

/// For comparison: a session with the default TTL survives 3.3 seconds (two thirds of it) without a commit.
#[test]
#[ignore = "slow"]
fn the_cluster_commits_again_after_large_messages_or_open_connections_are_lost() {
    let round_trips_ms = [20; 3];
    let flushes_ms = [2; 3];
    for (loss, within_ms) in [(Loss::LargeMessages, 6_000), (Loss::Connections, 3_300)] {
        for seed in seeds() {
            let failover = distance(seed, round_trips_ms, flushes_ms, loss).failover;
            assert!(
                failover.is_some_and(|time| time.as_millis() < within_ms),
                "{seed}, {loss:?}: {failover:?}"
            );
        }
    }
}
