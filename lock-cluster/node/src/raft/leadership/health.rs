//! Detects a stalled leader: one that cannot commit, and therefore cannot grant locks.
//!
//! Followers start an election only when heartbeats stop. But heartbeats can still arrive while their
//! responses are lost, or while the network drops the larger messages that carry entries. A stalled leader
//! therefore pauses its heartbeats to trigger an election. It resumes them periodically, because the others
//! may be unable to elect a better leader.
//!
//! Time is counted in heartbeats, so a pause of the process is not mistaken for a stall.

use std::time::Duration;

use crate::timing::Timing;

// These four durations are counted in election timeouts.

/// A leader has stalled if no quorum responds for this long.
const UNRESPONSIVE_TIMEOUTS_MAX: u32 = 2;
/// A leader has stalled if it commits none of its pending entries for this long. Replacing a dead connection
/// takes less time.
const UNCOMMITTED_TIMEOUTS_MAX: u32 = 3;
/// How long a stalled leader pauses its heartbeats: enough for an election and one retry.
const PAUSED_TIMEOUTS: u32 = 4;
/// How long it then resumes them, before the next pause.
const RESUMED_TIMEOUTS: u32 = 2;

/// A leader's progress since its election.
pub(super) struct Health {
    election_timeout: Duration,
    heartbeat_interval: Duration,
    /// How long no quorum has responded in time.
    unresponsive_for: Duration,
    /// How long entries have been pending without any commit.
    uncommitted_for: Duration,
    /// How long the current stall has lasted.
    stalled_for: Duration,
    /// The indexes at the previous step.
    log: LogIndexes,
}

/// Indexes in the leader's log.
#[derive(Clone, Copy, Default)]
pub(super) struct LogIndexes {
    pub(super) last: Option<u64>,
    pub(super) committed: Option<u64>,
}

/// Why a leader cannot grant locks.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub(super) enum Stall {
    #[error("no quorum acknowledges its heartbeats in time")]
    Unresponsive,
    #[error(
        "its heartbeats are acknowledged, but its entries are not committed. The network may drop large \
         packets (check the MTU of a VPN or tunnel), disks may be slow, or the other members may still be \
         catching up"
    )]
    Uncommitted,
}

impl Health {
    pub(super) fn new(timing: Timing, heartbeat_interval: Duration) -> Self {
        Self {
            election_timeout: timing.election_timeout(),
            heartbeat_interval,
            unresponsive_for: Duration::ZERO,
            uncommitted_for: Duration::ZERO,
            stalled_for: Duration::ZERO,
            log: LogIndexes::default(),
        }
    }

    /// Advances by one heartbeat. `ack_age` is the age of the last message that a quorum has acknowledged.
    pub(super) fn step(&mut self, ack_age: Option<Duration>, log: LogIndexes) {
        self.unresponsive_for = match ack_age {
            Some(age) if age < self.election_timeout => age,
            _ => self.unresponsive_for + self.heartbeat_interval,
        };

        let is_commit_stuck = log.committed == self.log.committed && log.committed < log.last;
        self.uncommitted_for =
            if is_commit_stuck { self.uncommitted_for + self.heartbeat_interval } else { Duration::ZERO };

        self.stalled_for =
            if self.stall().is_some() { self.stalled_for + self.heartbeat_interval } else { Duration::ZERO };
        self.log = log;
    }

    /// Returns why this leader has stalled, or `None` if it is healthy.
    pub(super) fn stall(&self) -> Option<Stall> {
        if self.unresponsive_for >= self.election_timeout * UNRESPONSIVE_TIMEOUTS_MAX {
            return Some(Stall::Unresponsive);
        }
        if self.uncommitted_for >= self.election_timeout * UNCOMMITTED_TIMEOUTS_MAX {
            return Some(Stall::Uncommitted);
        }
        None
    }

    /// Whether to skip this heartbeat. Entries need no such rule: a leader without a quorum accepts no new
    /// ones, and resends old ones only over a new connection.
    pub(super) fn pauses_heartbeats(&self) -> bool {
        let stalled_timeouts = self.stalled_for.div_duration_f64(self.election_timeout) as u32;
        let position_in_cycle = stalled_timeouts % (PAUSED_TIMEOUTS + RESUMED_TIMEOUTS);
        self.stall().is_some() && position_in_cycle < PAUSED_TIMEOUTS
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const HEARTBEAT_INTERVAL: Duration = Duration::from_millis(100);
    const STEPS_PER_SECOND: usize = 10;
    const JUST_ACKED: Option<Duration> = Some(Duration::ZERO);

    fn log(last: u64, committed: u64) -> LogIndexes {
        LogIndexes { last: Some(last), committed: Some(committed) }
    }

    /// Returns a letter for the middle of each of twelve seconds: `.` healthy, `s` stalled and silent, `h`
    /// stalled but sending heartbeats. `inputs_at` returns the arguments for each [`Health::step`].
    fn timeline(mut inputs_at: impl FnMut(u64) -> (Option<Duration>, LogIndexes)) -> String {
        let mut health = Health::new(Timing::default(), HEARTBEAT_INTERVAL);
        let steps = (0..12 * STEPS_PER_SECOND as u64).map(|step| {
            let (ack_age, log) = inputs_at(step);
            health.step(ack_age, log);
            match health.stall() {
                None => '.',
                Some(_) if health.pauses_heartbeats() => 's',
                Some(_) => 'h',
            }
        });
        steps.skip(STEPS_PER_SECOND / 2).step_by(STEPS_PER_SECOND).collect()
    }

    #[test]
    fn an_idle_leader_is_healthy_and_so_is_one_whose_commits_are_slow_or_far_behind() {
        assert_eq!(timeline(|_| (JUST_ACKED, log(7, 7))), "............");
        // One commit every 2.5 seconds, just within the limit.
        assert_eq!(timeline(|step| (JUST_ACKED, log(1_000 + step, step / 25))), "............");
    }

    #[test]
    fn a_leader_without_acknowledgements_pauses_its_heartbeats() {
        assert_eq!(timeline(|_| (None, log(8, 7))), "..sssshhssss");
    }

    #[test]
    fn a_leader_that_cannot_commit_pauses_its_heartbeats_until_it_can() {
        assert_eq!(timeline(|_| (JUST_ACKED, log(8, 7))), "...sssshhsss");
        // The entry is committed after 5 seconds.
        assert_eq!(timeline(|step| (JUST_ACKED, log(8, if step < 50 { 7 } else { 8 }))), "...ss.......");
    }
}
