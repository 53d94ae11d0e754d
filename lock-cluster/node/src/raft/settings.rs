//! openraft's configuration. Its defaults assume an idle machine and synchronous log writes.

use openraft::{Config, SnapshotPolicy};

use crate::timing::Timing;

/// The number of entries between two snapshots.
pub(crate) const SNAPSHOT_EVERY: u64 = 5_000;
/// The number of entries that log compaction keeps, so that a slightly lagging follower needs no snapshot.
const RETAINED_ENTRIES: u64 = 1_000;
/// The most entries in one `AppendEntries` request.
const ENTRIES_PER_REQUEST_MAX: u64 = 300;

/// Returns one member's configuration. Only tests pass a `snapshot_every` other than [`SNAPSHOT_EVERY`].
pub(crate) fn settings(snapshot_every: u64, timing: Timing) -> Config {
    let timeout_ms = timing.election_timeout().as_millis() as u64;
    let config = Config {
        cluster_name: "lock".to_owned(),
        // `leadership/timers.rs` triggers heartbeats and elections. So the three durations below serve only
        // as timeouts, and differ only because openraft requires it.
        enable_tick: false,
        enable_elect: false,
        // How long a removed leader waits for its successor.
        heartbeat_interval: timeout_ms - 2,
        // How long the target of a leadership transfer waits for the leader's last entries.
        election_timeout_min: timeout_ms - 1,
        // openraft's leader lease: for this long after a heartbeat, the leader accepts commands, and its
        // followers reject other candidates. Reads do not rely on it.
        election_timeout_max: timeout_ms,
        // Otherwise a restarted leader campaigns at once, despite `enable_elect` and without a pre-vote. Its
        // higher term could depose the leader that has replaced it.
        enable_leader_restore: Some(false),
        snapshot_policy: SnapshotPolicy::LogsSinceLast(snapshot_every),
        max_in_snapshot_log_to_keep: RETAINED_ENTRIES.min(snapshot_every),
        max_payload_entries: ENTRIES_PER_REQUEST_MAX,
        // Our batcher has already waited for more commands.
        api_batch_linger_ms: Some(0),
        ..Config::default()
    };
    config.validate().expect("the settings above satisfy the library's rules")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_restarted_leader_does_not_skip_the_pre_vote() {
        assert_eq!(
            settings(SNAPSHOT_EVERY, Timing::default()).enable_leader_restore,
            Some(false),
            "it could depose its successor"
        );
    }

    #[test]
    fn the_election_timeout_covers_a_round_trip_and_two_writes() {
        for round_trip_ms in [300, 1_000, 2_000] {
            let timing: Timing = format!("{round_trip_ms}ms").parse().unwrap();
            let settings = settings(SNAPSHOT_EVERY, timing);
            // Each disk write may take as long as a round trip.
            assert!(settings.election_timeout_max > 3 * round_trip_ms);
        }
    }
}
