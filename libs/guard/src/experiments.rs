//! Interrupts a critical section on purpose: with an injected fault, or at a presenter's breakpoint.
//!
//! An ordinary request passes fault points and breakpoints without waiting.
//!
//! The *presenter* is the person who demonstrates the shop, and can step through a request as in a debugger.

use service_core::faults::Hit;
use service_core::problem::Problem;
use ticketing_types::CallContext;
use ticketing_types::stepping::{Report, Step};

use crate::Entry;
use crate::entry::Held;

impl Entry {
    /// Triggers the fault point between the section's read and write. A `pause` fault also suspends the
    /// lock's keep-alives.
    pub(crate) async fn between_read_and_write(&mut self, fault_point: Hit<'_>) -> Result<(), Problem> {
        self.before_write();

        // A `pause` fault sets this guard, which suspends keep-alives until the fault is over.
        let mut pause_guard = None;
        let held = &self.held;
        fault_point.on_pause(|| pause_guard = held.pause()).hit().await?;
        drop(pause_guard);
        Ok(())
    }

    /// Waits at the breakpoint after `step`, if the presenter is single-stepping this request.
    pub async fn breakpoint(&mut self, context: &CallContext, step: Step) {
        self.breakpoint_with(context, step, None).await;
    }

    /// Like [`Entry::breakpoint`], but also reports the SQL of the section's write.
    pub(crate) async fn breakpoint_with(&mut self, context: &CallContext, step: Step, sql: Option<&str>) {
        let Some(request) = &context.fault.controlled else { return };

        let report = Report { step, sql: sql.map(str::to_owned), waited_us: 0 };
        let held = &self.held;
        // Boxed, so that the future of an ordinary request does not grow.
        Box::pin(request.wait_at(step.breakpoint(), report, || held.pause())).await;

        if let Held::Transaction(transaction) = &mut self.held {
            transaction.after_breakpoint();
        }
    }

    /// Suspends keep-alives until the returned guard is dropped. To the lock service, this looks like a
    /// process pause.
    pub fn pause_keep_alive(&self) -> Option<Box<dyn Send>> {
        self.held.pause()
    }
}
