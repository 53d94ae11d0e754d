//! The module `k6/data`. A `SharedArray` is stored once for all virtual users, as JSON. The script gets a
//! `Proxy`, which parses an element each time it is read.

use std::sync::Arc;

use rquickjs::{Array, Function, Object, Result, Value};

use super::call::{Call, members, to_json};

pub(super) fn module<'js>(call: &Call<'js>) -> Result<Object<'js>> {
    call.object(&[("SharedArray", shared_array)])
}

/// A `Proxy` trap. Its JavaScript arguments are the target (a sparse array of the same length) and the key.
type Trap = for<'js> fn(&Call<'js>, &[String]) -> Result<Value<'js>>;

const TRAPS: [(&str, Trap); 5] = [
    ("get", |call, elements| match element(call, elements) {
        Some(json) => parse_frozen(call, json),
        None => call.reflect("get"),
    }),
    ("has", |call, elements| match element(call, elements) {
        Some(_) => call.to_js(true),
        None => call.reflect("has"),
    }),
    ("set", |call, _| Err(call.error("a SharedArray cannot be changed"))),
    ("ownKeys", |call, elements| {
        let indexes = (0..elements.len()).map(|index| index.to_string());
        let keys: Vec<_> = indexes.chain(["length".to_owned()]).collect();
        call.to_js(keys)
    }),
    ("getOwnPropertyDescriptor", |call, elements| match element(call, elements) {
        Some(json) => {
            call.ctx.json_parse(format!(r#"{{"value":{json},"enumerable":true,"configurable":true}}"#))
        }
        None => call.reflect("getOwnPropertyDescriptor"),
    }),
];

/// `new SharedArray(name, factory)`. The factory runs only if no array has that name yet.
fn shared_array<'js>(call: &Call<'js>) -> Result<Value<'js>> {
    call.only_in_init("new SharedArray()")?;
    let name = call.text(0)?;
    let arrays = &call.vu.test.shared_arrays;
    // The lock is not held while the factory runs, because it may create another array.
    if !arrays.lock().contains_key(&name) {
        let elements = create_elements(call)?;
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

/// Calls the script's factory function, and serializes each element of its result.
fn create_elements(call: &Call) -> Result<Arc<[String]>> {
    let usage_error = || call.error("a SharedArray needs a name, and a function that returns an array");
    let factory = call.arg(1).into_function().ok_or_else(usage_error)?;
    let array = factory.call::<_, Value>(())?.into_array().ok_or_else(usage_error)?;
    array.iter().map(|element| Ok(to_json(&element?)?.unwrap_or_else(|| "null".to_owned()))).collect()
}

/// Returns the JSON of the element that a trap's key refers to, if the key is a valid index.
fn element<'a>(call: &Call, elements: &'a [String]) -> Option<&'a String> {
    let key = call.arg(1).as_string()?.to_string().ok()?;
    let index: usize = key.parse().ok()?;
    elements.get(index)
}

/// Parses and deep-freezes an element. Changes to this copy would be lost, so they throw, as in k6.
fn parse_frozen<'js>(call: &Call<'js>, json: &str) -> Result<Value<'js>> {
    let freeze: Function = call.ctx.globals().get::<_, Object>("Object")?.get("freeze")?;
    let element = call.ctx.json_parse(json)?;
    let mut unfrozen = vec![element.clone()];
    while let Some(value) = unfrozen.pop() {
        unfrozen.extend(members(&value)?.into_iter().map(|(_, member)| member).filter(Value::is_object));
        freeze.call::<_, ()>((value,))?;
    }
    Ok(element)
}
