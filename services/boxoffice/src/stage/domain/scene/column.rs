//! One of a scene's two single-stepped purchases, shown as a column on the page: how far it may run, and its
//! progress.

use std::time::Instant;

use serde::Serialize;
use service_kit::breakpoints::Orders;
use ticketing_types::stepping::{BREAKPOINTS, Report, Step};
use utoipa::ToSchema;

use super::Challenge;

/// The steps inside the critical section: lock, read, write.
const SECTION_STEPS: usize = 3;
/// The indexes of the two steps after the critical section.
const UNLOCK: usize = 3;
const CHARGE: usize = 4;

/// One purchase of a scene.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, ToSchema)]
pub(crate) struct Column {
    /// How many of the five steps the presenter has started.
    pub(crate) started: usize,
    /// The finished steps, without the charge.
    pub(super) steps: Vec<Step>,
    /// For each of the five steps, its place among the steps of both purchases, from 1. Null if it has not
    /// happened.
    #[schema(value_type = Vec<Option<usize>>)]
    numbers: [Option<usize>; 5],
    /// The SQL statement that the database accepted or rejected, as reported by the service.
    sql: Option<String>,
    /// The SQL statement that will follow the read. Null if the read ends the purchase.
    next_sql: Option<String>,
    #[serde(skip)]
    happened_at: [Option<Instant>; 5],
    /// When the presenter started the last step.
    #[serde(skip)]
    pub(super) started_at: Option<Instant>,
    pub(super) keep_alive: KeepAlive,
    /// Whether the payment gateway's first response is dropped.
    pub(super) loses_reply: bool,
    /// The outcome: `ticket`, `pending`, or an error's name.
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
    /// Returns the breakpoint settings for a service's instances.
    pub(super) fn orders(&self, service: &str, challenge: Challenge) -> Orders {
        // Include all later breakpoints, because the request may reach the next service before new settings
        // do.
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

    /// Records the step after which the request is paused. Ignores repeats: an instance reports the same step
    /// until the request resumes.
    pub(crate) fn reach(&mut self, Report { step, sql, .. }: Report, at: Instant) {
        let position = step.position();
        if position != self.steps.len() {
            return;
        }
        self.steps.push(step);
        match step {
            Step::ReadStock { available: 1.., .. } | Step::ReadKey { is_used: false } => self.next_sql = sql,
            Step::Written | Step::RefusedToken | Step::RefusedChange => self.sql = sql,
            _ => {}
        }
        // The lock is released as soon as the request continues. The next holder may have it before this
        // report is made.
        self.happened_at[position] = if position == UNLOCK { self.started_at } else { Some(at) };
    }

    /// Records the purchase's outcome. A request that ends inside the critical section also unlocks.
    pub(crate) fn end(&mut self, answer: String, at: Instant) {
        if !self.steps.is_empty() {
            self.happened_at[UNLOCK] = self.happened_at[UNLOCK].or(self.started_at.max(self.last_step_at()));
        }
        if self.is_charging() && answer == "ticket" {
            self.happened_at[CHARGE] = Some(at);
        }
        self.answer = Some(answer);
    }

    fn last_step_at(&self) -> Option<Instant> {
        self.happened_at.into_iter().max().flatten()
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

    /// Returns the fencing token, if the request waits inside the critical section and its lock has not
    /// expired.
    pub(super) fn token(&self) -> Option<u64> {
        let waits_inside = self.answer.is_none() && !self.is_running() && self.started <= SECTION_STEPS;
        match self.steps.first() {
            Some(&Step::Locked { token }) if waits_inside && self.keep_alive != KeepAlive::Expired => token,
            _ => None,
        }
    }
}

/// Numbers the steps of both purchases chronologically.
pub(super) fn number(columns: &mut [Column; 2]) {
    let mut steps = Vec::new();
    for Column { happened_at, numbers, .. } in columns {
        steps.extend(happened_at.iter().zip(numbers).filter(|(at, _)| at.is_some()));
    }
    steps.sort_by_key(|(at, _)| **at);
    for (place, (_, number)) in (1..).zip(steps) {
        *number = Some(place);
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[test]
    fn a_read_announces_a_statement_only_if_a_write_follows() {
        for (read, writes) in [
            (Step::ReadStock { available: 1, version: 0 }, true),
            (Step::ReadStock { available: 0, version: 1 }, false),
            (Step::ReadKey { is_used: false }, true),
            (Step::ReadKey { is_used: true }, false),
        ] {
            let mut column = Column { steps: vec![Step::Locked { token: None }], ..Column::default() };
            column.reach(Report { step: read, sql: Some("update".to_owned()), waited_us: 0 }, Instant::now());
            assert_eq!((column.next_sql.is_some(), column.sql), (writes, None), "{read:?}");
        }
    }

    #[test]
    fn steps_are_numbered_by_when_they_happened_and_not_by_when_they_were_reported() {
        let start = Instant::now();
        let at = |ms| start + Duration::from_millis(ms);
        let report = |step| Report { step, sql: None, waited_us: 0 };
        let [mut ana, mut ben] = <[Column; 2]>::default();
        ben.reach(report(Step::Locked { token: Some(1) }), at(1));
        ben.reach(report(Step::ReadKey { is_used: false }), at(2));
        ben.reach(report(Step::Written), at(3));
        // Ana waits for Ben's lock, and gets it before Ben reaches his next breakpoint.
        ben.started_at = Some(at(4));
        ana.reach(report(Step::Locked { token: Some(2) }), at(5));
        ben.reach(report(Step::Unlocked), at(6));
        ana.reach(report(Step::ReadKey { is_used: true }), at(7));
        (ana.started_at, ben.started) = (Some(at(9)), 5);
        ana.end("ticket".to_owned(), at(10));
        ben.end("ticket".to_owned(), at(8));

        let mut columns = [ana, ben];
        number(&mut columns);
        assert_eq!(columns[0].numbers, [Some(5), Some(6), None, Some(8), None]);
        assert_eq!(columns[1].numbers, [1, 2, 3, 4, 7].map(Some));
    }
}
