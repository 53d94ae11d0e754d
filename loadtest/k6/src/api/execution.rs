//! The module `k6/execution`. A test runs in one process, so each `…InInstance` value equals its `…InTest`
//! counterpart.

use std::sync::atomic::Ordering::Relaxed;
use std::time::UNIX_EPOCH;

use rquickjs::{Object, Result, Value};

use super::call::{Call, Functions, tag};
use crate::failure::Exit;
use crate::load::Load;
use crate::metrics::ms;
use crate::options::Scenario;
use crate::vu::{Iteration, Vu};

const VU: &Functions = &[
    ("idInTest", |call| call.to_js(vu(call)?.id)),
    ("idInInstance", |call| call.to_js(vu(call)?.id)),
    ("iterationInInstance", |call| call.to_js(vu(call)?.iteration.get().unwrap_or_default().of_vu)),
    ("iterationInScenario", |call| {
        call.to_js(vu(call)?.iteration.get().unwrap_or_default().of_vu_in_scenario)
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

const SCENARIO: &Functions = &[
    ("name", |call| call.to_js(&scenario(call)?.name)),
    ("executor", |call| call.to_js(&scenario(call)?.executor_name)),
    ("iterationInTest", |call| call.to_js(running(call)?.0.of_scenario)),
    ("iterationInInstance", |call| call.to_js(running(call)?.0.of_scenario)),
    ("startTime", |call| {
        let start = running(call)?.1.start_date + scenario(call)?.start;
        call.to_js(start.duration_since(UNIX_EPOCH).unwrap_or_default().as_millis() as f64)
    }),
    ("progress", |call| {
        let (iteration, load) = running(call)?;
        call.to_js(load.progress(&call.vu.test.options().scenarios, iteration.scenario))
    }),
];

const INSTANCE: &Functions = &[
    ("iterationsCompleted", |call| call.to_js(vu(call)?.test.counts.completed.load(Relaxed))),
    ("iterationsInterrupted", |call| call.to_js(vu(call)?.test.counts.interrupted.load(Relaxed))),
    ("vusActive", |call| call.to_js(vu(call)?.test.counts.active_vus.load(Relaxed))),
    ("vusInitialized", |call| call.to_js(vu(call)?.test.counts.vus.load(Relaxed))),
    ("currentTestRunDuration", |call| call.to_js(ms(vu(call)?.test.elapsed()))),
];

const TEST: &Functions =
    &[("options", |call| call.ctx.json_parse(vu(call)?.test.options().json.to_string()))];

pub(super) fn module<'js>(call: &Call<'js>) -> Result<Object<'js>> {
    let module = Object::new(call.ctx.clone())?;
    for (name, getters) in [("vu", VU), ("scenario", SCENARIO), ("instance", INSTANCE), ("test", TEST)] {
        let object = Object::new(call.ctx.clone())?;
        call.add_getters(&object, getters)?;
        module.set(name, object)?;
    }
    call.add_functions(&module.get("test")?, &[("abort", abort), ("fail", fail)])?;
    Ok(module)
}

fn abort<'js>(call: &Call<'js>) -> Result<Value<'js>> {
    let message = format!("test aborted: {}", call.text(0)?);
    call.vu.has_aborted.set(true);
    Err(call.stop(Exit::Aborted, message.trim_end_matches(": ").to_owned()))
}

fn fail<'js>(call: &Call<'js>) -> Result<Value<'js>> {
    call.vu.test.is_marked_failed.store(true, Relaxed);
    call.vu.test.log("ERRO", format!("test marked as failed: {}", call.text(0)?));
    call.to_js(())
}

/// Returns an object through which the script reads and changes the tags of its VU.
fn tags<'js>(call: &Call<'js>) -> Result<Value<'js>> {
    let traps = call.object(&[
        ("get", |call| {
            let name = if call.arg(1).is_string() { call.text(1)? } else { return call.to_js(()) };
            call.to_js(call.vu.tags.borrow().get(&name))
        }),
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
    let tags = vu(call)?.tags.borrow().clone();
    call.proxy(tags, traps)
}

fn vu<'a>(call: &'a Call) -> Result<&'a Vu> {
    call.not_in_init("k6/execution")?;
    Ok(&call.vu)
}

fn running<'a>(call: &'a Call) -> Result<(Iteration, &'a Load)> {
    let running = call.vu.iteration.get().zip(call.vu.test.load.get());
    running.ok_or_else(|| call.error("`scenario` of k6/execution works only in an iteration"))
}

fn scenario<'a>(call: &'a Call) -> Result<&'a Scenario> {
    let (iteration, _) = running(call)?;
    Ok(&call.vu.test.options().scenarios[iteration.scenario])
}
