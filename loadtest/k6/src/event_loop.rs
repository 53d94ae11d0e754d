//! The event loop of a VU: promises, timers and asynchronous requests.
//!
//! A call of the script ends when nothing is pending, or with the first rejected promise that has no handler.

use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::{Duration, Instant};

use rquickjs::function::Rest;
use rquickjs::{Ctx, Function, Persistent, Result, Value};

use crate::api::{self, Call};
use crate::http::Transfer;
use crate::vu::Vu;

const INTERRUPTED_JOBS_MAX: usize = 20;

type Saved = Persistent<Value<'static>>;
type Callback = Persistent<Function<'static>>;

#[derive(Default)]
pub(crate) struct Events {
    /// By due time and id.
    timers: BTreeMap<(Instant, u32), Timer>,
    last_timer_id: u32,
    pub(crate) requests: Vec<AsyncRequest>,
    /// Promises without a handler, and why they were rejected.
    rejections: Vec<(Saved, Saved)>,
}

#[derive(Clone)]
pub(crate) struct Timer {
    pub(crate) callback: Callback,
    pub(crate) arguments: Persistent<Vec<Value<'static>>>,
    pub(crate) delay: Duration,
    pub(crate) repeats: bool,
}

pub(crate) struct AsyncRequest {
    pub(crate) transfer: Transfer,
    pub(crate) resolve: Callback,
    pub(crate) reject: Callback,
}

impl Events {
    pub(crate) fn pending(&self) -> usize {
        self.timers.len() + self.requests.len()
    }

    pub(crate) fn set_timer(&mut self, timer: Timer) -> u32 {
        self.last_timer_id = self.last_timer_id.wrapping_add(1);
        self.timers.insert((Instant::now() + timer.delay, self.last_timer_id), timer);
        self.last_timer_id
    }

    pub(crate) fn clear_timer(&mut self, id: u32) {
        self.timers.retain(|key, _| key.1 != id);
    }

    pub(crate) fn track_rejection<'js>(&mut self, promise: Value<'js>, reason: Value<'js>, is_handled: bool) {
        let ctx = promise.ctx().clone();
        let promise = Persistent::save(&ctx, promise);
        if is_handled {
            self.rejections.retain(|rejection| rejection.0 != promise);
        } else {
            self.rejections.push((promise, Persistent::save(&ctx, reason)));
        }
    }

    fn take_answered(&mut self, vu: &Vu) -> Option<AsyncRequest> {
        let at = self.requests.iter_mut().position(|request| request.transfer.advance(vu))?;
        Some(self.requests.remove(at))
    }

    fn take_first_timer(&mut self) -> Option<Timer> {
        let ((_, id), timer) = self.timers.pop_first()?;
        if timer.repeats {
            self.timers.insert((Instant::now() + timer.delay, id), timer.clone());
        }
        Some(timer)
    }
}

/// Runs all pending work. Returns the result of a call, or the value of its promise.
pub(crate) fn finish<'js>(vu: &Rc<Vu>, result: Value<'js>) -> Result<Value<'js>> {
    let call = Call::new(vu, result.ctx());
    let ctx = &call.ctx;
    loop {
        if let Err(job) = ctx.drain_jobs() {
            return Err(ctx.throw(job.into_value(ctx)?));
        }
        if let Some((_, reason)) = vu.events.borrow().rejections.first() {
            return Err(ctx.throw(reason.clone().restore(ctx)?));
        }
        call.check_not_interrupted()?;
        if vu.events.borrow().pending() == 0 {
            return match result.as_promise() {
                Some(promise) => promise.result().unwrap_or_else(|| call.give(())),
                None => Ok(result),
            };
        }
        run_next_event(&call)?;
    }
}

/// Drops the work that a failed call has left, so that the next call does not run it. Returns false if some remains.
pub(crate) fn discard(vu: &Vu, ctx: &Ctx) -> bool {
    // The engine cannot remove a job without running it, and jobs may create more jobs than an interrupt ends.
    let is_empty =
        (0..INTERRUPTED_JOBS_MAX).any(|_| ctx.drain_jobs().map_err(|job| job.into_value(ctx)).is_ok());
    vu.events.take();
    is_empty
}

fn run_next_event(call: &Call) -> Result<()> {
    let Call { vu, ctx, .. } = call;
    let due = vu.events.borrow().timers.first_key_value().map(|(key, _)| key.0);
    // Responses come first, or an interval of 0 ms would keep them waiting for ever.
    let mut answered = vu.events.borrow_mut().take_answered(vu);
    vu.wait(due, || {
        answered = answered.take().or_else(|| vu.events.borrow_mut().take_answered(vu));
        answered.is_some()
    })?;
    if let Some(AsyncRequest { transfer, resolve, reject }) = answered {
        return match api::response(call, transfer) {
            Ok(response) => resolve.restore(ctx)?.call((response,)),
            Err(_) => reject.restore(ctx)?.call((ctx.catch(),)),
        };
    }
    let Some(timer) = vu.events.borrow_mut().take_first_timer() else { return Ok(()) };
    timer.callback.restore(ctx)?.call((Rest(timer.arguments.restore(ctx)?),))
}
