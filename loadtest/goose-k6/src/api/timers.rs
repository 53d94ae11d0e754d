//! The module `k6/timers`. Its functions are globals, too.

use std::time::Duration;

use rquickjs::{Persistent, Result, Value};

use super::call::{Call, Functions};
use crate::events::Timer;

pub(super) const TIMERS: &Functions = &[
    ("setTimeout", |call| set_timer(call, TimerKind::Timeout)),
    ("setInterval", |call| set_timer(call, TimerKind::Interval)),
    ("clearTimeout", clear_timer),
    ("clearInterval", clear_timer),
];

enum TimerKind {
    Timeout,
    Interval,
}

/// Takes `(callback, delayMs, ...arguments)`, and returns the timer's id.
fn set_timer<'js>(call: &Call<'js>, kind: TimerKind) -> Result<Value<'js>> {
    call.check_room_for_event()?;
    let callback = call.arg(0).into_function().ok_or_else(|| call.error("a timer needs a function"))?;
    let timer = Timer {
        callback: Persistent::save(&call.ctx, callback),
        arguments: Persistent::save(&call.ctx, call.args.get(2..).unwrap_or_default().to_vec()),
        delay: call.time(1, Duration::from_millis(1))?,
        repeats: matches!(kind, TimerKind::Interval),
    };
    call.to_js(call.vu.events.borrow_mut().set_timer(timer))
}

fn clear_timer<'js>(call: &Call<'js>) -> Result<Value<'js>> {
    let id = call.number(0)? as u32;
    call.vu.events.borrow_mut().clear_timer(id);
    call.to_js(())
}
