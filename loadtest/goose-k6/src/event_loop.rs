//! The JavaScript event loop of a virtual user (VU). It runs promise jobs, timers and asynchronous requests.
//!
//! A call into the script ends when nothing is pending, or with the first rejected promise that has no
//! handler.

use std::rc::Rc;

use rquickjs::function::Rest;
use rquickjs::{Ctx, Result, Value};

use crate::api::{self, Call};
use crate::events::AsyncRequest;
use crate::vu::Vu;

/// How many times [`discard`] tries to drain the job queue. Each attempt ends at the first job that fails.
const DRAIN_ATTEMPTS_MAX: usize = 20;

/// Runs all pending work. Then returns `result`, or its resolved value if it is a promise.
pub(crate) fn finish<'js>(vu: &Rc<Vu>, result: Value<'js>) -> Result<Value<'js>> {
    let call = Call::new(vu, result.ctx());
    let ctx = &call.ctx;
    loop {
        if let Err(job) = ctx.drain_jobs() {
            return Err(ctx.throw(job.into_value(ctx)?));
        }
        if let Some(reason) = vu.events.borrow().first_rejection() {
            return Err(ctx.throw(reason.restore(ctx)?));
        }
        call.check_not_interrupted()?;

        if vu.events.borrow().pending() == 0 {
            return match result.as_promise() {
                // A promise that is still pending can never settle now, so it yields `undefined`.
                Some(promise) => promise.result().unwrap_or_else(|| call.to_js(())),
                None => Ok(result),
            };
        }
        run_next_event(&call)?;
    }
}

/// Drops the work that a failed call has left, so that the next call does not run it. Returns false if some
/// remains.
pub(crate) fn discard(vu: &Vu, ctx: &Ctx) -> bool {
    // The engine cannot drop a job without running it. The attempts are limited, because jobs may spawn new
    // jobs faster than interrupts end them.
    let is_empty =
        (0..DRAIN_ATTEMPTS_MAX).any(|_| ctx.drain_jobs().map_err(|job| job.into_value(ctx)).is_ok());

    // As in k6, a request with a response is counted, and one in flight is cancelled.
    for request in vu.events.take().requests {
        request.transfer.cancel(&vu.test);
    }
    vu.outbox.held.take();
    is_empty
}

/// Waits for the next response or timer, and then settles the request's promise or calls the timer's
/// callback.
fn run_next_event(call: &Call) -> Result<()> {
    let Call { vu, ctx, .. } = call;
    let next_timer_due = vu.events.borrow().next_due();
    // Responses take priority, or a 0 ms interval would starve them.
    let has_response = || !vu.events.borrow().finished_requests.is_empty();
    if !has_response() {
        vu.wait(next_timer_due, has_response)?;
    }

    let request = vu.events.borrow_mut().finished_requests.pop_front();
    if let Some(AsyncRequest { transfer, resolve, reject }) = request {
        return match api::response(call, transfer) {
            Ok(response) => resolve.restore(ctx)?.call((response,)),
            Err(_) => reject.restore(ctx)?.call((ctx.catch(),)),
        };
    }

    let Some(timer) = vu.events.borrow_mut().take_first_timer() else { return Ok(()) };
    let callback = timer.callback.restore(ctx)?;
    let arguments = timer.arguments.restore(ctx)?;
    callback.call((Rest(arguments),))
}
