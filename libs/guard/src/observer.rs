//! Instrumentation for critical sections: metrics, breakpoints and fault injection. Keeping it in
//! [`Observer`] keeps the sections short.
//!
//! A section has four steps: lock, read, decide and write. It calls its observer once after each step. For an
//! ordinary request, the observer only measures and counts. In a demonstration, it also stops the request at
//! breakpoints for the *presenter* (the person who demonstrates the shop), and injects faults.

use service_core::faults::Faults;
use service_core::problem::Problem;
use ticketing_types::stepping::Step;
use ticketing_types::{CallContext, SectionTimings};
use timestamp::Timestamp;

use crate::{Entry, WriteRule, fence};

/// What an [`Observer`] must know about the critical section of a service.
#[derive(Debug, Clone, Copy)]
pub struct ObservedSection {
    /// The name of the fault point between the decision and the write.
    pub fault_point: &'static str,
    /// Whether a presenter can stop a request after its lock, its read and its write.
    pub has_breakpoints: bool,
    /// Returns the SQL of the write, which the presenter's page shows.
    pub write_statement: fn(WriteRule) -> &'static str,
}

/// Follows one request through a critical section.
#[derive(Debug)]
pub struct Observer<'a> {
    section: ObservedSection,
    faults: &'a Faults,
    context: &'a CallContext,
    scope: &'a str,
    /// When the stock was read. Only inventory's section sets this and `available_read`.
    read_at: Option<Timestamp>,
    /// The number of available seats that the read returned.
    available_read: Option<i64>,
}

impl<'a> Observer<'a> {
    /// `scope` is the event, buyer or payment of the request. A fault can be limited to it.
    pub fn new(
        section: ObservedSection,
        faults: &'a Faults,
        context: &'a CallContext,
        scope: &'a str,
    ) -> Self {
        Self { section, faults, context, scope, read_at: None, available_read: None }
    }

    /// Stops at the first breakpoint, if a presenter is single-stepping this request.
    pub async fn after_lock(&self, entry: &mut Entry) {
        if self.section.has_breakpoints {
            entry.breakpoint(self.context, Step::Locked { token: entry.fencing_token() }).await;
        }
    }

    /// Remembers a stock read for [`Observer::timings`], and reaches the breakpoint after the read.
    pub async fn after_read(&mut self, entry: &mut Entry, read: Step) {
        if let Step::ReadStock { available, .. } = read {
            // Inventory stores microseconds, and a retry must report the same time.
            self.read_at = Some(Timestamp::now().truncate_to_microsecond());
            self.available_read = Some(available);
        }
        self.breakpoint_with_sql(entry, read).await;
    }

    /// Triggers the fault point before the write. A fault can fail the request, or delay or pause it to make
    /// the race likely. The `raft-early` strategy releases its lock here, to demonstrate that mistake.
    pub async fn after_decision(&self, entry: &mut Entry) -> Result<(), Problem> {
        let fault_point = self.faults.at(self.section.fault_point, self.context).scope(self.scope);
        entry.between_read_and_write(fault_point).await
    }

    /// Counts the write if it was rejected, and reaches the last breakpoint.
    pub async fn after_write(&self, entry: &mut Entry, write: &impl ObservedWrite) {
        entry.after_write(write.is_refused_by_rule());
        let step = write.step(entry.rule);
        self.breakpoint_with_sql(entry, step).await;
    }

    /// Returns the section's timings and the stock that it read. The web page draws the race from them.
    pub fn timings(&self, entry: &Entry) -> SectionTimings {
        let write_uses_read = entry.rule != WriteRule::Conditional;
        SectionTimings {
            lock_wait_ms: entry.waited.as_secs_f64() * 1000.0,
            section_ms: entry.inside().as_secs_f64() * 1000.0,
            read_at: self.read_at,
            written_at: Some(Timestamp::now()),
            available_read: if write_uses_read { self.available_read } else { None },
        }
    }

    /// Waits after `step` if the presenter is single-stepping this request, and reports the write's SQL.
    async fn breakpoint_with_sql(&self, entry: &mut Entry, step: Step) {
        if self.section.has_breakpoints {
            let sql = (self.section.write_statement)(entry.rule);
            entry.breakpoint_with(self.context, step, Some(sql)).await;
        }
    }
}

/// The result of a section's write, as an [`Observer`] needs it.
pub trait ObservedWrite {
    /// Whether the [`WriteRule`]'s check rejected the write. The metrics count these rejections.
    fn is_refused_by_rule(&self) -> bool;

    /// Describes the write for a breakpoint.
    fn step(&self, rule: WriteRule) -> Step;
}

impl ObservedWrite for fence::Write {
    fn is_refused_by_rule(&self) -> bool {
        *self == Self::Rejected
    }

    fn step(&self, rule: WriteRule) -> Step {
        match (self, rule) {
            (Self::Saved, _) => Step::Written,
            (Self::Rejected, WriteRule::Fenced(_)) => Step::RefusedToken,
            (Self::Rejected, _) => Step::RefusedChange,
        }
    }
}
