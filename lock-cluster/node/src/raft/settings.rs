//! The settings of the consensus library. Its defaults are for an idle machine and a synchronous disk.

use openraft::{Config, SnapshotPolicy};

use crate::timing::Timing;

/// After so many entries, the next snapshot is taken.
pub(crate) const SNAPSHOT_EVERY: u64 = 5_000;
/// Entries that are kept after a snapshot, so that a follower that was away briefly gets them from the log.
const LOG_KEPT: u64 = 1_000;

/// The settings for one member. Tests have another `snapshot_every` than [`SNAPSHOT_EVERY`].
pub(crate) fn settings(snapshot_every: u64, timing: Timing) -> Config {
    let timeout_ms = timing.election_timeout().as_millis() as u64;
    let config = Config {
        cluster_name: "lock".to_owned(),
        // `timers.rs` begins heartbeats and elections. So the next three values are only deadlines,
        // and differ only because the library demands it.
        enable_tick: false,
        enable_elect: false,
        // How long a leader that was removed waits for its successor.
        heartbeat_interval: timeout_ms - 2,
        // How long a successor waits for the last entries of a leader that hands over.
        election_timeout_min: timeout_ms - 1,
        // How long after a heartbeat its leader accepts commands, and its follower refuses to vote.
        election_timeout_max: timeout_ms,
        // Unsafe with a log that flushes asynchronously: a leader that crashes before its fsync would come
        // back as leader of the same term, and write another entry under a log id that its followers already
        // have.
        enable_leader_restore: Some(false),
        snapshot_policy: SnapshotPolicy::LogsSinceLast(snapshot_every),
        max_in_snapshot_log_to_keep: LOG_KEPT.min(snapshot_every),
        max_payload_entries: 300,
        // The batcher has waited already.
        api_batch_linger_ms: Some(0),
        ..Config::default()
    };
    config.validate().expect("the settings above satisfy the library's rules")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_restarted_leader_must_be_elected_again() {
        assert_eq!(
            settings(SNAPSHOT_EVERY, Timing::default()).enable_leader_restore,
            Some(false),
            "unsafe with an asynchronous log, see settings.rs"
        );
    }

    #[test]
    fn an_answer_may_take_a_round_trip_and_two_writes() {
        for ms in [300, 1_000, 2_000] {
            let settings = settings(SNAPSHOT_EVERY, format!("{ms}ms").parse().unwrap());
            assert!(settings.election_timeout_max > 3 * ms);
        }
    }
}
