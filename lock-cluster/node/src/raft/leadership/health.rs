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

// These four durations are multiples of the election timeout.
const UNANSWERED_MAX: u32 = 2;
/// Longer than it takes to replace a connection that has stalled.
const UNCOMMITTED_MAX: u32 = 3;
/// How long heartbeats pause: enough for an election and one retry.
const SILENT_FOR: u32 = 4;
const SENDING_FOR: u32 = 2;

/// A leader's progress since its election.
pub(super) struct Health {
    timeout: Duration,
    /// The time between two heartbeats.
    heartbeat: Duration,
    /// How long no quorum has responded in time.
    unanswered: Duration,
    /// How long entries have been pending without any commit.
    uncommitted: Duration,
    stalled_for: Duration,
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
    Unanswered,
    #[error(
        "its heartbeats are acknowledged, but its entries are not committed. The network may drop large \
         packets (check the MTU of a VPN or tunnel), disks may be slow, or the other members may still be \
         catching up"
    )]
    Uncommitted,
}

impl Health {
    pub(super) fn new(timing: Timing, heartbeat: Duration) -> Self {
        Self {
            timeout: timing.election_timeout(),
            heartbeat,
            unanswered: Duration::ZERO,
            uncommitted: Duration::ZERO,
            stalled_for: Duration::ZERO,
            log: LogIndexes::default(),
        }
    }

    /// Advances by one heartbeat. `answered` is the age of the last message that a quorum has acknowledged.
    pub(super) fn step(&mut self, answered: Option<Duration>, log: LogIndexes) {
        self.unanswered = match answered {
            Some(age) if age < self.timeout => age,
            _ => self.unanswered + self.heartbeat,
        };
        let is_waiting = log.committed == self.log.committed && log.committed < log.last;
        self.uncommitted = if is_waiting { self.uncommitted + self.heartbeat } else { Duration::ZERO };
        self.stalled_for =
            if self.stall().is_some() { self.stalled_for + self.heartbeat } else { Duration::ZERO };
        self.log = log;
    }

    pub(super) fn stall(&self) -> Option<Stall> {
        if self.unanswered >= self.timeout * UNANSWERED_MAX {
            return Some(Stall::Unanswered);
        }
        if self.uncommitted >= self.timeout * UNCOMMITTED_MAX {
            return Some(Stall::Uncommitted);
        }
        None
    }

    /// Whether to skip this heartbeat. Entries need no such rule: a leader without a quorum accepts no new
    /// ones, and resends old ones only over a new connection.
    pub(super) fn pauses_heartbeats(&self) -> bool {
        let timeouts = self.stalled_for.div_duration_f64(self.timeout) as u32;
        self.stall().is_some() && timeouts % (SILENT_FOR + SENDING_FOR) < SILENT_FOR
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const FRESH: Option<Duration> = Some(Duration::ZERO);

    fn log(last: u64, committed: u64) -> LogIndexes {
        LogIndexes { last: Some(last), committed: Some(committed) }
    }

    /// Returns a letter for the middle of each of twelve seconds: `.` healthy, `s` stalled and silent, `h`
    /// stalled but sending heartbeats.
    fn seconds(mut at: impl FnMut(u64) -> (Option<Duration>, LogIndexes)) -> String {
        let mut health = Health::new(Timing::default(), Duration::from_millis(100));
        let steps = (0..120).map(|step| {
            let (answered, log) = at(step);
            health.step(answered, log);
            match (health.stall(), health.pauses_heartbeats()) {
                (None, _) => '.',
                (Some(_), true) => 's',
                (Some(_), false) => 'h',
            }
        });
        steps.skip(5).step_by(10).collect()
    }

    #[test]
    fn an_idle_leader_is_healthy_and_so_is_one_whose_commits_are_slow_or_far_behind() {
        assert_eq!(seconds(|_| (FRESH, log(7, 7))), "............");
        assert_eq!(seconds(|step| (FRESH, log(1_000 + step, step / 25))), "............");
    }

    #[test]
    fn a_leader_without_acknowledgements_pauses_its_heartbeats() {
        assert_eq!(seconds(|_| (None, log(8, 7))), "..sssshhssss");
    }

    #[test]
    fn a_leader_that_cannot_commit_pauses_its_heartbeats_until_it_can() {
        assert_eq!(seconds(|_| (FRESH, log(8, 7))), "...sssshhsss");
        assert_eq!(seconds(|step| (FRESH, log(8, if step < 50 { 7 } else { 8 }))), "...ss.......");
    }
}
