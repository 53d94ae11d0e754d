//! One of a scene's two single-stepped purchases, shown as a column on the page: how far it may run, and its
//! progress.

use std::time::Instant;

use serde::{Deserialize, Serialize};
use service_core::breakpoints::BreakpointSettings;
use ticketing_types::stepping::{BREAKPOINTS, Report, Step};
use utoipa::ToSchema;

/// The steps of a purchase: lock, read, write, unlock, charge.
pub(super) const STEP_COUNT: usize = 5;
/// The steps inside the critical section: lock, read, write.
const SECTION_STEPS: usize = 3;
/// The indexes of the steps after the lock.
pub(super) const READ: usize = 1;
const WRITE: usize = 2;
const UNLOCK: usize = 3;
const CHARGE: usize = 4;

/// One purchase of a scene.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Column {
    /// How many of the five steps the presenter has started.
    pub started: usize,
    /// The finished steps, without the charge.
    pub steps: Vec<Step>,
    /// For each of the five steps, its place among the steps of both purchases, from 1. Null if it has not
    /// happened.
    #[schema(value_type = Vec<Option<usize>>)]
    pub numbers: [Option<usize>; STEP_COUNT],
    /// The SQL statement that the database accepted or rejected, as reported by the service.
    pub sql: Option<String>,
    /// The SQL statement that will follow the read. Null if the read ends the purchase.
    next_sql: Option<String>,
    /// When each step happened, from which `numbers` is computed.
    #[serde(skip)]
    happened_at: [Option<Instant>; STEP_COUNT],
    /// When the presenter last started a step.
    #[serde(skip)]
    pub(super) started_at: Option<Instant>,
    /// When the lock cluster first showed it as a waiter.
    #[serde(skip)]
    pub(super) queued_at: Option<Instant>,
    pub(super) keep_alive: KeepAlive,
    /// Whether the presenter has stopped its keep-alive.
    #[serde(skip)]
    pub(super) was_paused: bool,
    /// Whether the payment gateway's first response is dropped.
    pub(super) loses_reply: bool,
    /// The outcome: `ticket`, `pending`, or an error's name.
    pub answer: Option<String>,
}

/// The keep-alive of a purchase's lock.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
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
    /// Starts the steps up to this number.
    pub(super) fn start(&mut self, steps: usize) {
        (self.started, self.started_at) = (steps, Some(Instant::now()));
    }

    pub(super) fn pause(&mut self) {
        (self.keep_alive, self.was_paused) = (KeepAlive::Stopped, true);
    }

    pub(super) fn breakpoints(&self) -> BreakpointSettings {
        // `BREAKPOINTS[n]` pauses the request after step `n`. Include all later ones, because the request may
        // reach the next service before new settings do.
        let later = BREAKPOINTS.iter().skip(self.started.saturating_sub(1));
        BreakpointSettings {
            wait_at: later.map(|&breakpoint| breakpoint.to_owned()).collect(),
            pause: self.keep_alive == KeepAlive::Stopped,
            drop_reply_at: self.loses_reply.then(|| "gateway.after-charge".to_owned()),
        }
    }

    /// Records the step after which the request is paused. Ignores repeats: an instance reports the same step
    /// until the request resumes.
    pub(super) fn record_step(&mut self, Report { step, sql, .. }: Report, at: Instant) {
        let position = step.position();
        if position != self.steps.len() {
            return;
        }

        self.steps.push(step);
        match step {
            // Only these reads are followed by a write.
            Step::ReadStock { available: 1.., .. } | Step::ReadKey { is_used: false } => self.next_sql = sql,
            Step::Written | Step::RefusedToken | Step::RefusedChange => self.sql = sql,
            _ => {}
        }

        // An unlock is timed from its start: the lock is released as soon as the request resumes, so the next
        // holder's report may precede this one.
        self.happened_at[position] = if position == UNLOCK { self.started_at } else { Some(at) };
    }

    /// Records the purchase's outcome. A request that ends inside the critical section also unlocks.
    pub(super) fn record_outcome(&mut self, outcome: String, at: Instant) {
        if !self.steps.is_empty() {
            let last_activity_at = self.started_at.max(self.last_step_at());
            self.happened_at[UNLOCK] = self.happened_at[UNLOCK].or(last_activity_at);
        }
        if self.is_charging() && outcome == "ticket" {
            self.happened_at[CHARGE] = Some(at);
        }
        self.answer = Some(outcome);
    }

    fn last_step_at(&self) -> Option<Instant> {
        self.happened_at.into_iter().max().flatten()
    }

    /// Whether the purchase's outcome has been recorded.
    pub(super) fn has_ended(&self) -> bool {
        self.answer.is_some()
    }

    /// Whether a step is started and not finished.
    pub(super) fn is_running(&self) -> bool {
        !self.has_ended() && self.steps.len() < self.started
    }

    /// Whether the charge was started. It is the final step, and follows the last breakpoint.
    pub(super) fn is_charging(&self) -> bool {
        self.started > BREAKPOINTS.len()
    }

    /// Whether the request has tried its write, or never will.
    pub(super) fn is_decided(&self) -> bool {
        self.has_ended() || self.steps.len() >= SECTION_STEPS
    }

    /// Returns the fencing token, if the request waits inside the critical section and its lock has not
    /// expired.
    pub(super) fn token(&self) -> Option<u64> {
        let waits_inside = !self.has_ended() && !self.is_running() && self.started <= SECTION_STEPS;
        match self.steps.first() {
            Some(&Step::Locked { token }) if waits_inside && self.keep_alive != KeepAlive::Expired => token,
            _ => None,
        }
    }
}

/// Whether both purchases had read the row, or queued for its lock, before the first write.
pub(super) fn have_competed(columns: &[Column; 2]) -> bool {
    let first_write = columns.iter().filter_map(|column| column.happened_at[WRITE]).min();
    let is_in_time = |time: Option<Instant>| time.zip(first_write).is_some_and(|(time, write)| time < write);
    columns.iter().all(|column| is_in_time(column.happened_at[READ]) || is_in_time(column.queued_at))
}

/// Numbers the steps of both purchases chronologically.
pub(super) fn number_steps(columns: &mut [Column; 2]) {
    let mut steps = Vec::new();
    for Column { happened_at, numbers, .. } in columns {
        for (time, number) in happened_at.iter().zip(numbers) {
            if let Some(time) = time {
                steps.push((*time, number));
            }
        }
    }

    steps.sort_by_key(|(time, _)| *time);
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
        for (read, write_follows) in [
            (Step::ReadStock { available: 1, version: 0 }, true),
            (Step::ReadStock { available: 0, version: 1 }, false),
            (Step::ReadKey { is_used: false }, true),
            (Step::ReadKey { is_used: true }, false),
        ] {
            let mut column = Column { steps: vec![Step::Locked { token: None }], ..Column::default() };
            let report = Report { step: read, sql: Some("update".to_owned()), waited_us: 0 };
            column.record_step(report, Instant::now());

            assert_eq!(column.next_sql.is_some(), write_follows, "{read:?}");
            assert_eq!(column.sql, None, "{read:?}");
        }
    }

    #[test]
    fn steps_are_numbered_by_when_they_happened_and_not_by_when_they_were_reported() {
        let start = Instant::now();
        let at = |ms| start + Duration::from_millis(ms);
        let report = |step| Report { step, sql: None, waited_us: 0 };
        let [mut ana, mut ben] = <[Column; 2]>::default();
        ben.record_step(report(Step::Locked { token: Some(1) }), at(1));
        ben.record_step(report(Step::ReadKey { is_used: false }), at(2));
        ben.record_step(report(Step::Written), at(3));

        // Ana waits for Ben's lock, and gets it before Ben reaches his next breakpoint.
        ben.started_at = Some(at(4));
        ana.record_step(report(Step::Locked { token: Some(2) }), at(5));
        ben.record_step(report(Step::Unlocked), at(6));
        ana.record_step(report(Step::ReadKey { is_used: true }), at(7));

        // Ben's charge finishes before Ana leaves the critical section, but is recorded after that.
        ana.started_at = Some(at(9));
        ben.started = STEP_COUNT;
        ana.record_outcome("ticket".to_owned(), at(10));
        ben.record_outcome("ticket".to_owned(), at(8));

        let mut columns = [ana, ben];
        number_steps(&mut columns);
        assert_eq!(columns[0].numbers, [Some(5), Some(6), None, Some(8), None]);
        assert_eq!(columns[1].numbers, [1, 2, 3, 4, 7].map(Some));
    }
}
