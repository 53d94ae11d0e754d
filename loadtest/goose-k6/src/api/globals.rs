//! What a script can use without an import: `__ENV`, `__VU`, `console`, `open`, timers, `crypto` and
//! `TextEncoder`.

use std::rc::Rc;

use rand::RngExt as _;
use rquickjs::{Ctx, Object, Result, Value};

use super::call::{Call, Functions, text, to_json};
use super::{collation, crypto, encoding, imports, timers};
use crate::test::Test;
use crate::vu::Vu;
use crate::{args, sources};

const CONSOLE: &Functions = &[
    ("log", |call| log(call, "INFO")),
    ("info", |call| log(call, "INFO")),
    ("warn", |call| log(call, "WARN")),
    ("error", |call| log(call, "ERRO")),
    // k6 shows this level only with --verbose.
    ("debug", |call| call.to_js(())),
];

pub(crate) fn install_globals(vu: &Rc<Vu>, ctx: &Ctx) -> Result<()> {
    let call = Call::new(vu, ctx);
    let globals = ctx.globals();
    set_env(&vu.test, ctx, &[])?;
    globals.set("__VU", vu.id)?;
    globals.set("global", globals.clone())?;
    globals.set("console", call.object(CONSOLE)?)?;
    globals.set("crypto", crypto::global(&call)?)?;
    call.add_functions(&globals, timers::TIMERS)?;
    call.add_functions(&globals, &[("open", open), ("require", imports::require)])?;
    encoding::install(&call)?;
    collation::install(&call)?;

    // Replace `Math.random`: the engine seeds it from the clock, so two virtual users could draw the same
    // numbers.
    let random: &Functions = &[("random", |call| call.to_js(call.vu.random.borrow_mut().random::<f64>()))];
    call.add_functions(&globals.get("Math")?, random)
}

/// Sets `__ENV` to the variables of the test and those of a scenario.
pub(crate) fn set_env(test: &Test, ctx: &Ctx, scenario_env: &[(String, String)]) -> Result<()> {
    let env = Object::new(ctx.clone())?;
    let is_from_flag = |name: &str| args::pairs(&test.args.env).any(|(flag_name, _)| flag_name == name);
    for (name, value) in &test.env {
        if test.args.include_system_env_vars || is_from_flag(name) {
            env.set(name, value)?;
        }
    }
    for (name, value) in scenario_env {
        env.set(name, value)?;
    }
    ctx.globals().set("__ENV", env)
}

fn log<'js>(call: &Call<'js>, level: &str) -> Result<Value<'js>> {
    let parts = call.args.iter().map(|value| format_for_log(call, value)).collect::<Result<Vec<_>>>()?;
    call.vu.test.log(level, parts.join(" "));
    call.to_js(())
}

/// Formats one argument of `console.log`. Objects other than errors are shown as JSON.
fn format_for_log(call: &Call, value: &Value) -> Result<String> {
    if value.is_function() {
        return Ok("[object Function]".to_owned());
    }
    if let Some(symbol) = value.as_symbol() {
        return Ok(symbol.description()?.get::<Option<String>>()?.unwrap_or_default());
    }
    if value.is_object() && !value.is_error() {
        match to_json(value) {
            Ok(Some(json)) => return Ok(json),
            // A cyclic object cannot be serialized. Clear the exception, and fall back to its string form.
            _ => drop(call.ctx.catch()),
        }
    }
    text(value)
}

/// `open(path, mode)` reads a file as a string, or as an `ArrayBuffer` if the mode is `b`.
fn open<'js>(call: &Call<'js>) -> Result<Value<'js>> {
    call.only_in_init("open()")?;
    let path = sources::resolve_relative(&imports::running_file(call)?, &call.text(0)?);
    let content = call.vu.test.sources.data(&path).map_err(|why| call.error(why))?;
    if call.text(1)? == "b" {
        return call.to_array_buffer(&content);
    }
    let text = kit_text::file::decode(&content, &path);
    call.to_js(&*text.map_err(|error| call.error(format!("{error}, or open it with 'b'")))?)
}
