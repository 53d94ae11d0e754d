//! The client's view of a session: its lease deadline and the attempts in progress.
//!
//! An *attempt* is one acquire id, from its first request until it is rejected or released. A *lost* session
//! may have expired in the cluster. A *retired* one is still valid, but begins no new attempts.

use std::collections::BTreeSet;
use std::time::Duration;

use lock_api::{Call, CallResponse, CallResult, Granted, KeepAlive, Problem, Reason};
use lock_core::{AcquireId, SessionId, TtlMs};

use super::ids::{Ids, SeenByCluster};
use crate::status::{CONFLICT, NOT_FOUND, TOO_MANY_REQUESTS};

/// The allowance for clock drift, as a divisor of the TTL. The leader and the client measure the TTL on their
/// own clocks, whose rates can differ by 500 ppm while one is being slewed. So the client shortens its lease
/// slightly: by 2.5 ms for a 5-second TTL. Fencing tokens cover larger drift.
const CLOCK_DRIFT_DIVISOR: u32 = 2_000;
const URGENT_KEEP_ALIVE_INTERVAL: Duration = Duration::from_millis(50);

/// Returns the TTL minus the allowance for clock drift.
fn safe_ttl(ttl: Duration) -> Duration {
    ttl - ttl / CLOCK_DRIFT_DIVISOR
}

/// The state of one session.
#[derive(Debug)]
pub struct Session {
    id: SessionId,
    ttl: Duration,
    lost_at: Duration,
    /// When the last keep-alive was sent, successful or not.
    keep_alive_sent_at: Duration,
    is_retired: bool,
    ids: Ids,
    /// The id that the last keep-alive acknowledges, until the cluster confirms it.
    pending_acknowledgement: Option<u64>,
    /// The attempts whose locks an administrator took away, as of the last keep-alive.
    broken: BTreeSet<AcquireId>,
}

/// The outcome of an acquire, and what the client should do next.
#[derive(Debug)]
pub enum Acquired {
    /// The attempt holds its locks.
    Granted(Granted),
    /// Another session holds one of the locks. The attempt is over.
    Held,
    /// The cluster ended the attempt, for example because its session expired. Make a new attempt.
    Ended,
    /// The session accepts no more attempts. Make a new attempt in a new session, once.
    SessionUnusable(Problem),
    /// The cluster rejected the request.
    Rejected(Problem),
}

impl Session {
    /// Creates the state of a newly opened session. `sent_at` is when the successful open request was sent.
    pub fn new(id: SessionId, ttl: TtlMs, sent_at: Duration) -> Self {
        let ttl = Duration::from_millis(ttl.get());
        Self {
            id,
            ttl,
            lost_at: sent_at + safe_ttl(ttl),
            keep_alive_sent_at: sent_at,
            is_retired: false,
            ids: Ids::default(),
            pending_acknowledgement: None,
            broken: BTreeSet::new(),
        }
    }

    /// The id of the session.
    pub fn id(&self) -> SessionId {
        self.id
    }

    /// The time to live.
    pub fn ttl(&self) -> Duration {
        self.ttl
    }

    /// When the session will be lost unless another keep-alive succeeds; zero once it is marked as lost.
    pub fn lost_at(&self) -> Duration {
        self.lost_at
    }

    /// Whether another session may hold the locks of this one.
    pub fn is_lost(&self, now: Duration) -> bool {
        now >= self.lost_at
    }

    /// Marks the session as lost.
    pub fn lose(&mut self) {
        self.lost_at = Duration::ZERO;
    }

    /// Accepts no new attempts. Those in progress continue.
    pub(crate) fn retire(&mut self) {
        self.is_retired = true;
    }

    /// Whether the session can be closed, because it is retired and no attempt is in progress.
    pub fn is_finished(&self) -> bool {
        self.is_retired && self.ids.all_are_finished()
    }

    /// When the next keep-alive is due: after a third of the TTL, or sooner if many ids need acknowledging or
    /// the session is finished.
    pub fn keep_alive_at(&self) -> Duration {
        let is_urgent = self.is_finished() || self.ids.should_acknowledge_early();
        let interval = if is_urgent { URGENT_KEEP_ALIVE_INTERVAL } else { self.ttl / 3 };
        self.keep_alive_sent_at + interval
    }

    /// Returns the keep-alive to send now.
    pub fn keep_alive(&mut self, now: Duration) -> Call {
        self.keep_alive_sent_at = now;
        self.pending_acknowledgement = self.ids.to_acknowledge();
        Call::KeepAlive(self.id, KeepAlive { acknowledged: self.pending_acknowledgement.map(AcquireId::new) })
    }

    /// Handles the response to the keep-alive that was sent at `sent_at`.
    pub fn kept_alive(&mut self, sent_at: Duration, now: Duration, response: CallResult) {
        match response {
            // Too late: callers may have seen the loss already.
            _ if self.is_lost(now) => self.lose(),
            Ok(done) => {
                // Counts from before the request was sent. The cluster counts from its arrival, which is
                // later.
                self.lost_at = self.lost_at.max(sent_at + safe_ttl(self.ttl));
                if let Some(id) = self.pending_acknowledgement.take() {
                    self.ids.acknowledge(id);
                }
                if let CallResponse::KeptAlive(alive) = done {
                    self.broken = alive.broken.into_iter().collect();
                }
            }
            Err(problem) if problem.reason == Reason::SessionExpired => self.lose(),
            Err(_) => self.retire(),
        }
    }

    /// Begins an attempt and returns its id, unless the session accepts no more.
    pub fn begin(&mut self, now: Duration) -> Option<AcquireId> {
        if self.is_retired || self.is_lost(now) {
            return None;
        }
        self.ids.begin().map(AcquireId::new)
    }

    /// Whether the attempt is over, and the cluster keeps nothing for it except its result.
    pub fn has_finished(&self, id: AcquireId) -> bool {
        self.ids.is_finished(id.get())
    }

    /// Whether an administrator took the locks of this attempt away.
    pub fn is_broken(&self, id: AcquireId) -> bool {
        self.broken.contains(&id)
    }

    /// Handles the response to an acquire. `in_doubt` means that an earlier request for the same call may
    /// have taken effect. An attempt that has not [finished](Self::has_finished) afterwards must be released.
    pub fn acquired(&mut self, id: AcquireId, response: CallResult, in_doubt: bool) -> Acquired {
        let problem = match response {
            Ok(CallResponse::Granted(granted)) => return Acquired::Granted(granted),
            Ok(other) => Problem::new(Reason::Other, format!("unexpected response to an acquire: {other:?}")),
            Err(problem) => problem,
        };

        match problem.reason {
            Reason::SessionExpired => {
                self.lose();
                Acquired::Ended
            }
            Reason::LockHeld | Reason::LockWaitTimeout => {
                self.ids.finish(id.get(), SeenByCluster::Yes);
                Acquired::Held
            }
            Reason::AlreadyReleased => Acquired::Ended,
            reason => {
                // An attempt in doubt may hold its locks, so it stays unfinished until it is released.
                if !in_doubt {
                    self.ids.finish(id.get(), SeenByCluster::Unconfirmed);
                }
                // The id was already used, or the session has too many unacknowledged ids.
                if matches!(reason.status(), NOT_FOUND | CONFLICT) || reason == Reason::TooManyUnacknowledged
                {
                    self.retire();
                    return Acquired::SessionUnusable(problem);
                }
                Acquired::Rejected(problem)
            }
        }
    }

    /// Handles the response to a release. Returns `None` if the release must be retried after a delay.
    ///
    /// The cluster also accepts the release of an id that it has never seen. An acquire with this id that
    /// arrives later is then not granted.
    pub fn released(&mut self, id: AcquireId, response: CallResult) -> Option<Result<(), Problem>> {
        match response {
            // `NotHeld` counts as success: the attempt holds nothing either way.
            Ok(_) | Err(Problem { reason: Reason::NotHeld, .. }) => {
                self.ids.finish(id.get(), SeenByCluster::Yes);
                Some(Ok(()))
            }
            // A limit kept the cluster from recording the id.
            Err(problem) if problem.reason.status() == TOO_MANY_REQUESTS => {
                self.retire();
                None
            }
            Err(problem) => {
                if problem.reason == Reason::SessionExpired {
                    self.lose();
                }
                Some(Err(problem))
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use lock_api::KeptAlive;

    use super::*;

    const ID: SessionId = SessionId::new(uuid::Uuid::nil());
    const TTL: Duration = Duration::from_secs(5);
    const START: Duration = Duration::from_secs(1_000);
    const MS: Duration = Duration::from_millis(1);

    fn session() -> Session {
        Session::new(ID, TtlMs::new(5_000).unwrap(), START)
    }

    fn keep_alive_response() -> CallResult {
        Ok(CallResponse::KeptAlive(KeptAlive { ttl_ms: TtlMs::new(5_000).unwrap(), broken: Vec::new() }))
    }

    #[test]
    fn the_time_to_live_counts_from_before_the_keep_alive_was_sent() {
        let mut session = session();
        let sent_at = START + 3_000 * MS;
        session.keep_alive(sent_at);
        session.kept_alive(sent_at, sent_at + 1_000 * MS, keep_alive_response());

        let lost_at = sent_at + safe_ttl(TTL);
        assert!(!session.is_lost(lost_at - MS));
        assert!(session.is_lost(lost_at));
    }

    #[test]
    fn a_late_response_does_not_restore_a_lost_session() {
        let mut session = session();
        session.kept_alive(START + 4_000 * MS, START + TTL, keep_alive_response());
        assert!(session.is_lost(START), "a loss is final");
        assert_eq!(session.begin(START), None);
    }

    #[test]
    fn a_clock_that_is_slow_by_the_margin_still_reports_the_loss_first() {
        // Just under the 500 ppm that the margin allows for.
        let drift = 499e-6;
        for ttl in [TTL, Duration::from_secs(300)] {
            let safe_ttl = safe_ttl(ttl).as_secs_f64();
            assert!(safe_ttl * (1.0 + drift) <= ttl.as_secs_f64(), "{ttl:?}");
        }
    }

    #[test]
    fn a_retired_session_is_finished_after_its_last_attempt() {
        let mut session = session();
        let id = session.begin(START).unwrap();
        session.retire();
        assert_eq!(session.begin(START), None);
        assert!(!session.is_finished());

        assert_eq!(session.released(id, Ok(CallResponse::Released)), Some(Ok(())));
        assert!(session.is_finished());
        assert_eq!(session.keep_alive_at(), START + URGENT_KEEP_ALIVE_INTERVAL);
    }

    #[test]
    fn an_attempt_that_may_hold_is_not_finished_when_its_retry_is_refused() {
        let queue_full = || Err(Problem::new(Reason::TooManyWaiters, ""));
        let mut session = session();
        let [first, second] = [(); 2].map(|()| session.begin(START).unwrap());

        for (id, in_doubt) in [(first, false), (second, true)] {
            assert_matches!(session.acquired(id, queue_full(), in_doubt), Acquired::Rejected(_));
        }
        assert!(session.has_finished(first));
        assert!(!session.has_finished(second));

        // A release that hits a cluster limit is retried.
        assert_eq!(session.released(second, queue_full()), None);
        assert_eq!(session.released(second, Err(Reason::NotHeld.into())), Some(Ok(())));
        assert!(session.has_finished(second));
    }
}
