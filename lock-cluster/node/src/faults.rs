//! The fault points of a member: hooks at which demonstrations and tests can inject failures.
//!
//! | point | where | effects |
//! |---|---|---|
//! | `raft.append` | before a flush of the log is reported | `delay`: a slow disk |
//! | `raft.peer/<id>` | every frame to and from another member | `error`: a partition; `drop-reply`: a one-way partition, in which this member receives nothing |
//! | `raft.round-trip` | every response from another member | `delay`: each round trip from this member takes that much longer |
//! | `lock.after-commit` | between the commit of a log entry and its responses | `delay`; `drop-reply` and `error`: the responses are lost, and callers get an unknown outcome |
//!
//! `pause` works like `delay`. `exit` stops the process at any of them. They are armed over HTTP
//! (`/v1/faults`) like those of any service. On a member that was started without `--enable-faults` they
//! cannot be armed.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use service_core::fault_syntax::Effect;
use service_core::faults::Faults;

use crate::config::Member;

const APPEND: &str = "raft.append";
const ROUND_TRIP: &str = "raft.round-trip";
const AFTER_COMMIT: &str = "lock.after-commit";

/// The effect of `lock.after-commit`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum AfterCommit {
    /// The responses are delayed.
    Delay(Duration),
    /// The responses are dropped.
    DropReply,
}

/// The fault points of one member. Clones share them.
#[derive(Clone)]
pub struct NodeFaults {
    switches: Faults,
    /// The `raft.peer/<id>` name for each member. The names are leaked, because `Faults` needs `'static`
    /// strings.
    peer_points: Arc<BTreeMap<u64, &'static str>>,
}

impl NodeFaults {
    /// Creates the fault points for one of `members`. They can be armed only if `enabled`.
    pub fn new(enabled: bool, members: &[Member]) -> Self {
        if !enabled {
            return Self { switches: Faults::disabled(), peer_points: Arc::default() };
        }

        let point_name = |id: u64| -> &'static str { Box::leak(format!("raft.peer/{id}").into_boxed_str()) };
        let peer_points: BTreeMap<u64, &'static str> =
            members.iter().map(|member| (member.id, point_name(member.id))).collect();
        let points: Vec<&'static str> =
            [APPEND, ROUND_TRIP, AFTER_COMMIT].into_iter().chain(peer_points.values().copied()).collect();
        Self { switches: Faults::new(true, &points), peer_points: Arc::new(peer_points) }
    }

    /// Returns the handle that arms and disarms the fault points.
    pub fn switches(&self) -> &Faults {
        &self.switches
    }

    /// Returns the delay to inject into a log flush.
    pub(crate) fn append_delay(&self) -> Option<Duration> {
        self.delay(APPEND)
    }

    /// Returns the delay to inject into a round trip to another member.
    pub(crate) fn round_trip_delay(&self) -> Option<Duration> {
        self.delay(ROUND_TRIP)
    }

    fn delay(&self, point: &'static str) -> Option<Duration> {
        match self.trigger(point)? {
            Effect::Delay(delay) | Effect::Pause(delay) => Some(delay),
            _ => None,
        }
    }

    /// Returns the fault to inject between a commit and its responses.
    pub(crate) fn after_commit(&self) -> Option<AfterCommit> {
        match self.trigger(AFTER_COMMIT)? {
            Effect::Delay(delay) | Effect::Pause(delay) => Some(AfterCommit::Delay(delay)),
            _ => Some(AfterCommit::DropReply),
        }
    }

    /// Whether `member` receives what this one sends.
    pub(crate) fn can_send_to(&self, member: u64) -> bool {
        !matches!(self.peer_effect(member), Some(Effect::Error(_)))
    }

    /// Whether this member receives what `member` sends.
    pub(crate) fn can_receive_from(&self, member: u64) -> bool {
        !matches!(self.peer_effect(member), Some(Effect::Error(_) | Effect::DropReply))
    }

    /// Whether a partition of `member` is armed. Unlike the checks above, this does not count as a hit.
    pub(crate) fn is_partitioned(&self, member: u64) -> bool {
        let Some(name) = self.peer_points.get(&member) else { return false };
        let point = self.switches.view().points.into_iter().find(|point| point.point == *name);
        let rule = point.and_then(|point| point.rule);
        rule.is_some_and(|rule| matches!(rule.effect, Effect::Error(_) | Effect::DropReply))
    }

    fn peer_effect(&self, member: u64) -> Option<Effect> {
        self.peer_points.get(&member).and_then(|point| self.trigger(point))
    }

    /// Returns the effect that fires at `point`, if any. The effect `exit` kills the process here.
    fn trigger(&self, point: &'static str) -> Option<Effect> {
        let effect = self.switches.check(point)?;
        if effect == Effect::Exit {
            service_core::faults::kill_this_process();
        }
        Some(effect)
    }
}
