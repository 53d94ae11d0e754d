//! The module `k6/data`. A `SharedArray` is stored once, as JSON, and a VU parses an element when it reads
//! it.

use std::sync::Arc;

use rquickjs::{Array, Function, Object, Result, Value};

use super::call::{Call, members, to_json};

pub(super) fn module<'js>(call: &Call<'js>) -> Result<Object<'js>> {
    call.object(&[("SharedArray", shared_array)])
}

/// A `Proxy` trap. Its JavaScript arguments are the target (a sparse array of the same length) and the key.
type Trap = for<'js> fn(&Call<'js>, &[String]) -> Result<Value<'js>>;

const TRAPS: [(&str, Trap); 5] = [
    ("get", |call, all| element(call, all).map_or_else(|| call.reflect("get"), |json| frozen(call, json))),
    ("has", |call, all| element(call, all).map_or_else(|| call.reflect("has"), |_| call.to_js(true))),
    ("set", |call, _| Err(call.error("a SharedArray cannot be changed"))),
    ("ownKeys", |call, all| {
        call.to_js((0..all.len()).map(|at| at.to_string()).chain(["length".to_owned()]).collect::<Vec<_>>())
    }),
    ("getOwnPropertyDescriptor", |call, all| match element(call, all) {
        Some(json) => {
            call.ctx.json_parse(format!(r#"{{"value":{json},"enumerable":true,"configurable":true}}"#))
        }
        None => call.reflect("getOwnPropertyDescriptor"),
    }),
];

fn shared_array<'js>(call: &Call<'js>) -> Result<Value<'js>> {
    call.only_in_init("new SharedArray()")?;
    let name = call.text(0)?;
    let arrays = &call.vu.test.shared_arrays;
    // The lock is not held while the function runs, because that may create another array.
    if !arrays.lock().contains_key(&name) {
        let elements = create(call)?;
        arrays.lock().entry(name.clone()).or_insert(elements);
    }
    let elements = Arc::clone(&arrays.lock()[&name]);
    let target = Array::new(call.ctx.clone())?.into_object();
    let traps = Object::new(call.ctx.clone())?;
    target.set("length", elements.len())?;
    for (name, trap) in TRAPS {
        let elements = Arc::clone(&elements);
        traps.set(name, call.function(move |call| trap(call, &elements))?)?;
    }
    call.proxy(target, traps)
}

fn create(call: &Call) -> Result<Arc<[String]>> {
    let wrong = || call.error("a SharedArray needs a name, and a function that returns an array");
    let array = call
        .arg(1)
        .into_function()
        .ok_or_else(wrong)?
        .call::<_, Value>(())?
        .into_array()
        .ok_or_else(wrong)?;
    array.iter().map(|element| Ok(to_json(&element?)?.unwrap_or_else(|| "null".to_owned()))).collect()
}

fn element<'a>(call: &Call, all: &'a [String]) -> Option<&'a String> {
    all.get(call.arg(1).as_string()?.to_string().ok()?.parse::<usize>().ok()?)
}

/// Parses and deep-freezes an element. Changes to this copy would be lost, so they throw, as in k6.
fn frozen<'js>(call: &Call<'js>, json: &str) -> Result<Value<'js>> {
    let freeze: Function = call.ctx.globals().get::<_, Object>("Object")?.get("freeze")?;
    let element = call.ctx.json_parse(json)?;
    let mut parts = vec![element.clone()];
    while let Some(part) = parts.pop() {
        parts.extend(members(&part)?.into_iter().map(|member| member.1).filter(Value::is_object));
        freeze.call::<_, ()>((part,))?;
    }
    Ok(element)
}
