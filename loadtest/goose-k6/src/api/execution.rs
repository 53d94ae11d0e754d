//! The module `k6/execution`, which tells a script about its virtual user (VU), its scenario and the test.
//!
//! A test runs in one process, so each `…InInstance` value equals its `…InTest` counterpart.

use std::sync::atomic::Ordering::Relaxed;
use std::time::UNIX_EPOCH;

use rquickjs::{Function, Object, Result, Value};

use super::call::{Call, Functions, tag};
use crate::failure::Exit;
use crate::load::Load;
use crate::metrics::ms;
use crate::options::Scenario;
use crate::vu::{Iteration, Vu};

const VU_GETTERS: &Functions = &[
    ("idInTest", |call| call.to_js(vu(call)?.id)),
    ("idInInstance", |call| call.to_js(vu(call)?.id)),
    ("iterationInInstance", |call| call.to_js(vu(call)?.iteration.get().unwrap_or_default().number_in_vu)),
    ("iterationInScenario", |call| {
        call.to_js(vu(call)?.iteration.get().unwrap_or_default().number_in_vu_and_scenario)
    }),
    ("tags", tags),
    ("metrics", |call| {
        let metrics = Object::new(call.ctx.clone())?;
        metrics.set("tags", tags(call)?)?;
        let traps = call.object(&[("set", |call| Err(call.unsupported("`vu.metrics.metadata`")))])?;
        metrics.set("metadata", call.proxy(Object::new(call.ctx.clone())?, traps)?)?;
        call.to_js(metrics)
    }),
];

const SCENARIO_GETTERS: &Functions = &[
    ("name", |call| call.to_js(&scenario(call)?.name)),
    ("executor", |call| call.to_js(&scenario(call)?.executor_name)),
    ("iterationInTest", iteration_number),
    ("iterationInInstance", iteration_number),
    ("startTime", |call| {
        let (_, load) = current_iteration(call)?;
        let start = load.start_date + scenario(call)?.start;
        call.to_js(start.duration_since(UNIX_EPOCH).unwrap_or_default().as_millis() as f64)
    }),
    ("progress", |call| {
        let (iteration, load) = current_iteration(call)?;
        call.to_js(load.progress(&call.vu.test.options().scenarios, iteration.scenario))
    }),
];

const INSTANCE_GETTERS: &Functions = &[
    ("iterationsCompleted", |call| call.to_js(vu(call)?.test.counts.completed.load(Relaxed))),
    ("iterationsInterrupted", |call| call.to_js(vu(call)?.test.counts.interrupted.load(Relaxed))),
    ("vusActive", |call| call.to_js(vu(call)?.test.counts.active_vus.load(Relaxed))),
    ("vusInitialized", |call| call.to_js(vu(call)?.test.counts.vus.load(Relaxed))),
    ("currentTestRunDuration", |call| call.to_js(ms(vu(call)?.test.elapsed()))),
];

const TEST_GETTERS: &Functions =
    &[("options", |call| call.ctx.json_parse(vu(call)?.test.options().json.to_string()))];

pub(super) fn module<'js>(call: &Call<'js>) -> Result<Object<'js>> {
    let module = Object::new(call.ctx.clone())?;
    for (name, getters) in [
        ("vu", VU_GETTERS),
        ("scenario", SCENARIO_GETTERS),
        ("instance", INSTANCE_GETTERS),
        ("test", TEST_GETTERS),
    ] {
        let object = Object::new(call.ctx.clone())?;
        call.add_getters(&object, getters)?;
        module.set(name, object)?;
    }
    call.add_functions(&module.get("test")?, &[("abort", abort), ("fail", fail)])?;
    Ok(module)
}

/// Returns the current iteration's number among all iterations of its scenario.
fn iteration_number<'js>(call: &Call<'js>) -> Result<Value<'js>> {
    let (iteration, _) = current_iteration(call)?;
    call.to_js(iteration.number_in_scenario)
}

/// `test.abort(message)` stops the test at once. The message is optional.
fn abort<'js>(call: &Call<'js>) -> Result<Value<'js>> {
    let message = format!("test aborted: {}", call.text(0)?);
    call.vu.has_aborted.set(true);
    Err(call.stop(Exit::Aborted, message.trim_end_matches(": ").to_owned()))
}

/// `test.fail(message)` lets the test continue, but makes it fail at the end.
fn fail<'js>(call: &Call<'js>) -> Result<Value<'js>> {
    call.vu.test.is_marked_failed.store(true, Relaxed);
    call.vu.test.log("ERRO", format!("test marked as failed: {}", call.text(0)?));
    call.to_js(())
}

/// Returns a `Proxy` through which the script reads and changes its VU's tags. The traps' arguments are
/// `(target, name)`, followed by the value for `set`.
fn tags<'js>(call: &Call<'js>) -> Result<Value<'js>> {
    let traps = call.object(&[
        ("get", |call| read_tags(call, "get")),
        ("has", |call| read_tags(call, "has")),
        ("ownKeys", |call| read_tags(call, "ownKeys")),
        ("getOwnPropertyDescriptor", |call| read_tags(call, "getOwnPropertyDescriptor")),
        ("set", |call| {
            let (name, value) = tag(call.text(1)?, &call.arg(2))?;
            call.vu.tags.borrow_mut().insert(name, value);
            call.to_js(true)
        }),
        ("deleteProperty", |call| {
            let name = call.text(1)?;
            call.vu.tags.borrow_mut().remove(&name);
            call.to_js(true)
        }),
    ])?;
    vu(call)?;
    call.proxy(Object::new(call.ctx.clone())?, traps)
}

/// Runs a reading trap on a plain object with the current tags, which also inherits `toString` and the like.
fn read_tags<'js>(call: &Call<'js>, trap: &str) -> Result<Value<'js>> {
    let tags = call.to_js(call.vu.tags.borrow().clone())?;
    let reflect: Function = call.ctx.globals().get::<_, Object>("Reflect")?.get(trap)?;
    reflect.call((tags, call.arg(1)))
}

/// Returns the calling VU. Throws in the script's init code.
fn vu<'a>(call: &'a Call) -> Result<&'a Vu> {
    call.not_in_init("k6/execution")?;
    Ok(&call.vu)
}

/// Returns the VU's iteration and the state of the running scenarios. Throws outside an iteration.
fn current_iteration<'a>(call: &'a Call) -> Result<(Iteration, &'a Load)> {
    let running = call.vu.iteration.get().zip(call.vu.test.load.get());
    running.ok_or_else(|| call.error("`scenario` of k6/execution works only in an iteration"))
}

fn scenario<'a>(call: &'a Call) -> Result<&'a Scenario> {
    let (iteration, _) = current_iteration(call)?;
    Ok(&call.vu.test.options().scenarios[iteration.scenario])
}
