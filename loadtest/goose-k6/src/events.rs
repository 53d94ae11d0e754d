//! [`Events`]: the timers, asynchronous requests and rejected promises of one virtual user. `event_loop`
//! processes them.

use std::collections::{BTreeMap, VecDeque};
use std::time::{Duration, Instant};

use rquickjs::{Function, Persistent, Value};

use crate::test::Test;
use crate::transfer::Transfer;

/// A JavaScript value that Rust keeps alive between calls into the engine.
type SavedValue = Persistent<Value<'static>>;
type Callback = Persistent<Function<'static>>;

#[derive(Default)]
pub(crate) struct Events {
    /// Keyed by due time and id, so the first entry is the next timer to fire.
    timers: BTreeMap<(Instant, u32), Timer>,
    last_timer_id: u32,
    /// The requests in progress.
    pub(crate) requests: Vec<AsyncRequest>,
    /// Finished requests whose promises are not settled yet, oldest first.
    pub(crate) finished_requests: VecDeque<AsyncRequest>,
    /// Rejected promises that have no handler, oldest first.
    rejections: Vec<Rejection>,
}

struct Rejection {
    promise: SavedValue,
    reason: SavedValue,
}

/// A timer from `setTimeout`, or from `setInterval` if it repeats.
#[derive(Clone)]
pub(crate) struct Timer {
    pub(crate) callback: Callback,
    pub(crate) arguments: Persistent<Vec<Value<'static>>>,
    pub(crate) delay: Duration,
    pub(crate) repeats: bool,
}

/// A request from `http.asyncRequest`, with the functions that settle its promise.
pub(crate) struct AsyncRequest {
    pub(crate) transfer: Transfer,
    pub(crate) resolve: Callback,
    pub(crate) reject: Callback,
}

impl Events {
    /// Returns the number of timers and requests that the event loop still has to process.
    pub(crate) fn pending(&self) -> usize {
        self.timers.len() + self.requests.len() + self.finished_requests.len()
    }

    /// Starts a timer, and returns its id.
    pub(crate) fn set_timer(&mut self, timer: Timer) -> u32 {
        self.last_timer_id = self.last_timer_id.wrapping_add(1);
        self.timers.insert((Instant::now() + timer.delay, self.last_timer_id), timer);
        self.last_timer_id
    }

    pub(crate) fn clear_timer(&mut self, id: u32) {
        self.timers.retain(|&(_, timer_id), _| timer_id != id);
    }

    /// The engine calls this when a promise is rejected without a handler, and again if it gets one later.
    pub(crate) fn track_rejection<'js>(&mut self, promise: Value<'js>, reason: Value<'js>, is_handled: bool) {
        let ctx = promise.ctx().clone();
        let promise = Persistent::save(&ctx, promise);
        if is_handled {
            self.rejections.retain(|rejection| rejection.promise != promise);
        } else {
            self.rejections.push(Rejection { promise, reason: Persistent::save(&ctx, reason) });
        }
    }

    /// Returns the reason of the first rejected promise that has no handler.
    pub(crate) fn first_rejection(&self) -> Option<SavedValue> {
        self.rejections.first().map(|rejection| rejection.reason.clone())
    }

    /// Returns when the first timer is due.
    pub(crate) fn next_due(&self) -> Option<Instant> {
        self.timers.first_key_value().map(|(&(due, _), _)| due)
    }

    /// Handles the received replies: counts them, stores their cookies, and follows their redirects.
    pub(crate) fn advance_requests(&mut self, test: &Test) {
        let finished = self.requests.extract_if(.., |request| request.transfer.advance(test));
        self.finished_requests.extend(finished);
    }

    /// Removes the next timer to fire, and reschedules it if it repeats.
    pub(crate) fn take_first_timer(&mut self) -> Option<Timer> {
        let ((_, id), timer) = self.timers.pop_first()?;
        if timer.repeats {
            self.timers.insert((Instant::now() + timer.delay, id), timer.clone());
        }
        Some(timer)
    }
}
