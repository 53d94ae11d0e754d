//! [`Health`]: the state machine for a caller's view of one instance. It has no clock or I/O.
//!
//! A *check* is a `GET /readyz`. Any request can mark an instance unhealthy, but only a check can mark it
//! healthy again.

use std::time::{Duration, Instant};

use crate::calling::outgoing::NoResponse;
use crate::calling::readiness::ReadinessDetails;

/// How long an instance must be unresponsive to count as lost. It exceeds
/// [`DRAIN`](crate::serving::server::DRAIN), so an instance that has closed its port can still finish its
/// requests.
const LOST_AFTER: Duration = Duration::from_secs(5);
/// How many checks it must also have missed. One proves little: the caller itself may have been paused.
const LOST_AFTER_CHECKS: u32 = 2;

/// Whether an instance should get requests, best first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Status {
    /// It was ready at the last check. An instance of a fixed list begins with this status.
    Serving,
    /// It still serves requests, but has announced its shutdown.
    Stopping,
    /// It responds, but is not ready. For example, it has lost its database.
    Unready,
    /// It was found by DNS, and has not been ready yet.
    Starting,
    /// It did not accept a connection, dropped a health check's connection, or is another service.
    Unreachable,
    /// It does not respond, like a paused process. This ranks last, because a request only finds out by
    /// timing out.
    Silent,
}

/// The status of an instance, and the evidence for it.
#[derive(Debug)]
pub(super) struct Health {
    pub(super) status: Status,
    /// Why the instance is not serving.
    pub(super) reason: Option<String>,
    /// From the last check that got a response.
    pub(super) details: ReadinessDetails,
    /// When the last response came, to a check or to any other request.
    responded_at: Instant,
    /// Checks without a response since then.
    missed_checks: u32,
}

impl Health {
    pub(super) fn new(status: Status, now: Instant) -> Self {
        Self {
            status,
            reason: None,
            details: ReadinessDetails::default(),
            responded_at: now,
            missed_checks: 0,
        }
    }

    /// Records a response to any request.
    pub(super) fn record_response(&mut self, now: Instant) {
        self.responded_at = now;
        self.missed_checks = 0;
    }

    /// Records any request without a response.
    pub(super) fn record_failure(&mut self, error: &NoResponse, sent_at: Instant) {
        match error {
            NoResponse::NotSent(reason) => self.mark_unhealthy(Status::Unreachable, reason),
            // The instance has not responded to anything since this request was sent.
            NoResponse::Timeout if self.responded_at <= sent_at => {
                self.mark_unhealthy(Status::Silent, "it did not respond in time");
            }
            // Only this request is affected, for example by a long lock wait or a lost reply.
            NoResponse::Timeout | NoResponse::Lost(_) => {}
        }
    }

    /// Records the result of a check that got a response.
    pub(super) fn record_check(&mut self, status: Status, reason: Option<String>) {
        let is_still_starting = self.status == Status::Starting && status == Status::Unready;
        if !is_still_starting {
            self.status = status;
        }
        self.reason = reason;
    }

    /// Records a check without a response, after [`Self::record_failure`].
    pub(super) fn record_missed_check(&mut self, error: &NoResponse) {
        self.missed_checks = self.missed_checks.saturating_add(1);
        match error {
            NoResponse::NotSent(reason) | NoResponse::Lost(reason) => {
                self.mark_unhealthy(Status::Unreachable, reason)
            }
            // The status becomes `Unready`, unless it is already worse.
            NoResponse::Timeout => {
                self.mark_unhealthy(self.status.max(Status::Unready), "it did not respond in time")
            }
        }
    }

    /// Whether the instance has been unresponsive for so long that requests should stop waiting for it.
    pub(super) fn is_lost(&self, now: Instant) -> bool {
        self.missed_checks >= LOST_AFTER_CHECKS && now - self.responded_at >= LOST_AFTER
    }

    fn mark_unhealthy(&mut self, status: Status, reason: &str) {
        self.status = status;
        self.reason = Some(reason.to_owned());
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns a serving instance, and a function that gives the instant some seconds after its creation.
    fn serving() -> (Health, impl Fn(u64) -> Instant) {
        let start = Instant::now();
        (Health::new(Status::Serving, start), move |seconds| start + Duration::from_secs(seconds))
    }

    #[test]
    fn after_a_timeout_only_a_check_brings_an_instance_back() {
        let (mut health, at_second) = serving();
        health.record_failure(&NoResponse::Timeout, at_second(1));
        health.record_response(at_second(7));
        assert_eq!(health.status, Status::Silent);

        health.record_check(Status::Serving, None);
        assert_eq!(health.status, Status::Serving);
        assert_eq!(health.reason, None);
    }

    #[test]
    fn a_slow_request_or_a_lost_reply_leaves_the_instance_healthy() {
        let (mut health, at_second) = serving();
        health.record_response(at_second(2));
        health.record_failure(&NoResponse::Timeout, at_second(1));
        health.record_failure(&NoResponse::Lost("reset".into()), at_second(3));
        assert_eq!(health.status, Status::Serving);
    }

    #[test]
    fn an_instance_is_lost_after_two_checks_and_five_seconds_without_any_response() {
        let (mut health, at_second) = serving();
        health.record_missed_check(&NoResponse::Timeout);
        assert!(!health.is_lost(at_second(60)), "the caller may have been paused");

        health.record_missed_check(&NoResponse::NotSent("refused".into()));
        assert!(!health.is_lost(at_second(4)), "the instance may be finishing its requests");
        assert!(health.is_lost(at_second(5)));

        health.record_response(at_second(6));
        assert!(!health.is_lost(at_second(60)));
    }
}
