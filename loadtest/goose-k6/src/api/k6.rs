//! The module `k6`: checks, groups and `sleep`.

use std::time::{Duration, Instant};

use rand::SeedableRng as _;
use rand::rngs::SmallRng;
use rquickjs::atom::PredefinedAtom;
use rquickjs::{Function, Object, Result, Value};

use super::call::{Call, is_truthy, members, tags};
use crate::metrics::{BuiltIn, ms};

pub(super) fn module<'js>(call: &Call<'js>) -> Result<Object<'js>> {
    call.object(&[
        ("check", check),
        ("group", group),
        ("fail", |call| Err(call.error(call.text(0)?))),
        ("sleep", |call| {
            call.vu.sleep(call.time(0, Duration::from_secs(1))?)?;
            call.to_js(())
        }),
        ("randomSeed", |call| {
            call.vu.random.replace(SmallRng::seed_from_u64(call.number(0)?.to_bits()));
            call.to_js(())
        }),
    ])
}

/// `check(value, conditions, tags)` records whether each named condition holds, and returns whether all do. A
/// condition is a function of `value`, or a plain value.
fn check<'js>(call: &Call<'js>) -> Result<Value<'js>> {
    call.not_in_init("check()")?;
    if !call.arg(1).is_object() {
        return Err(call.error("check() needs a value and an object with checks"));
    }

    let group = call.vu.group();
    let mut tags = tags(&call.arg(2))?;
    let mut all_passed = true;
    for (name, condition) in members(&call.arg(1))? {
        validate(call, &name, condition.as_function())?;
        let result = match condition.as_function() {
            Some(function) => function.call((call.arg(0),)),
            None => Ok(condition.clone()),
        };

        // A check that throws counts as failed before its exception ends the iteration.
        let passed = result.as_ref().map_or(Ok(false), is_truthy)?;
        if !call.vu.is_interrupted() {
            tags.push(("check".to_owned(), name.clone()));
            call.vu.record_with(&tags, |metrics, tags| {
                metrics.add_built_in(&[(BuiltIn::Checks, passed.into())], tags);
                metrics.add_check(&group, &name, passed);
            });
            tags.pop();
        }
        result?;
        all_passed &= passed;
    }
    call.to_js(all_passed)
}

/// `group(name, body)` times `body`, and tags its samples with the group's path, such as `::outer::inner`.
fn group<'js>(call: &Call<'js>) -> Result<Value<'js>> {
    call.not_in_init("group()")?;
    let name = call.text(0)?;
    let body =
        call.arg(1).into_function().ok_or_else(|| call.error("group() needs a name and a function"))?;
    validate(call, &name, Some(&body))?;

    let set_group = |path: &str| call.vu.tags.borrow_mut().insert("group".to_owned(), path.to_owned());
    let outer_path = call.vu.group();
    let path = format!("{outer_path}::{name}");
    set_group(&path);

    let start = Instant::now();
    let result = body.call(());
    if !call.vu.is_interrupted() {
        call.vu.record_with(&[], |metrics, tags| {
            metrics.add_built_in(&[(BuiltIn::GroupDuration, ms(start.elapsed()))], tags);
            metrics.group(&path);
        });
    }
    set_group(&outer_path);
    result
}

/// Rejects an async function, and a name with `::`, which separates the parts of a group's path.
fn validate(call: &Call, name: &str, function: Option<&Function>) -> Result<()> {
    if name.contains("::") {
        return Err(call.error("the name of a check or a group must not contain '::'"));
    }

    let Some(function) = function else { return Ok(()) };
    let type_tag: Option<String> = function.get(PredefinedAtom::SymbolToStringTag)?;
    if type_tag.as_deref() == Some("AsyncFunction") {
        return Err(call.error("the function of a check or a group must not be async"));
    }
    Ok(())
}
