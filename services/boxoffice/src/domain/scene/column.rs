//! One of the two purchases of a scene: how far it may run, and how far it has come.

use serde::Serialize;
use service_kit::breakpoints::Orders;
use ticketing_types::stepping::{BREAKPOINTS, Step};
use utoipa::ToSchema;

use super::Challenge;

/// The steps inside the critical section: lock, read, write.
const SECTION_STEPS: usize = 3;

/// One purchase of a scene.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, ToSchema)]
pub(crate) struct Column {
    /// How many of the five steps the presenter has started.
    pub(crate) started: usize,
    /// The finished steps, without the charge.
    pub(super) steps: Vec<Step>,
    pub(super) keep_alive: KeepAlive,
    /// Whether the card processor's first reply gets lost.
    pub(super) loses_reply: bool,
    /// How the request has ended: `ticket`, `pending`, or the name of an error.
    pub(crate) answer: Option<String>,
}

/// The keep-alive of a purchase's lock.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub(super) enum KeepAlive {
    #[default]
    Normal,
    /// The lock will expire.
    Stopped,
    /// The lock cluster has ended the lock while the request was inside the critical section.
    Expired,
}

impl Column {
    /// Returns the orders for the instances of a service.
    pub(super) fn orders(&self, service: &str, challenge: Challenge) -> Orders {
        // All later breakpoints are listed, too. The request may reach the next service before new orders do.
        let ahead = BREAKPOINTS.iter().enumerate().skip(self.started.saturating_sub(1));
        let service_of = |position| if position < SECTION_STEPS { challenge.service() } else { "checkout" };
        Orders {
            wait_at: ahead
                .filter(|&(at, _)| service_of(at) == service)
                .map(|(_, name)| (*name).to_owned())
                .collect(),
            pause: self.keep_alive == KeepAlive::Stopped,
            drop_reply_at: self.loses_reply.then(|| "gateway.after-charge".to_owned()),
        }
    }

    /// Records the step behind which the request waits. An instance reports the same one until it is released.
    pub(crate) fn reach(&mut self, step: Step) {
        if step.position() == self.steps.len() {
            self.steps.push(step);
        }
    }

    /// Whether a step is started and not finished.
    pub(super) fn is_running(&self) -> bool {
        self.answer.is_none() && self.steps.len() < self.started
    }

    /// Whether the last step was started.
    pub(super) fn is_charging(&self) -> bool {
        self.started > BREAKPOINTS.len()
    }

    /// Whether the request has tried its write, or never will.
    pub(super) fn is_decided(&self) -> bool {
        self.answer.is_some() || self.steps.len() >= SECTION_STEPS
    }

    /// Returns the fencing token, if the request waits inside the critical section and its lock has not expired.
    pub(super) fn token(&self) -> Option<u64> {
        let waits_inside = self.answer.is_none() && !self.is_running() && self.started <= SECTION_STEPS;
        match self.steps.first() {
            Some(&Step::Locked { token }) if waits_inside && self.keep_alive != KeepAlive::Expired => token,
            _ => None,
        }
    }
}
