//! [`Events`]: the timers, asynchronous requests and rejected promises of one VU. `event_loop` runs them.

use std::collections::{BTreeMap, VecDeque};
use std::time::{Duration, Instant};

use rquickjs::{Function, Persistent, Value};

use crate::test::Test;
use crate::transfer::Transfer;

type Saved = Persistent<Value<'static>>;
type Callback = Persistent<Function<'static>>;

#[derive(Default)]
pub(crate) struct Events {
    /// By due time and id.
    timers: BTreeMap<(Instant, u32), Timer>,
    last_timer_id: u32,
    /// The requests in progress.
    pub(crate) requests: Vec<AsyncRequest>,
    /// Finished requests whose promises are not settled yet, oldest first.
    pub(crate) answered: VecDeque<AsyncRequest>,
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
        self.timers.len() + self.requests.len() + self.answered.len()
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

    /// Returns the reason of the first rejected promise that has no handler.
    pub(crate) fn first_rejection(&self) -> Option<Saved> {
        self.rejections.first().map(|(_, reason)| reason.clone())
    }

    /// Returns when the first timer is due.
    pub(crate) fn next_due(&self) -> Option<Instant> {
        self.timers.first_key_value().map(|(key, _)| key.0)
    }

    /// Handles the received replies: counts them, stores their cookies, and follows their redirects.
    pub(crate) fn advance_requests(&mut self, test: &Test) {
        self.answered.extend(self.requests.extract_if(.., |request| request.transfer.advance(test)));
    }

    pub(crate) fn take_first_timer(&mut self) -> Option<Timer> {
        let ((_, id), timer) = self.timers.pop_first()?;
        if timer.repeats {
            self.timers.insert((Instant::now() + timer.delay, id), timer.clone());
        }
        Some(timer)
    }
}
