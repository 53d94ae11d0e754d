//! [`Script`]: the user's script, loaded into the JavaScript engine of one virtual user (VU).
//!
//! Loading runs the script's top-level code, which k6 calls the init code. Its exported functions can then be
//! called.

use std::hint::black_box;
use std::rc::Rc;
use std::time::Instant;

use rquickjs::{Coerced, Context, Ctx, Exception, Function, Object, Runtime, Value};

use crate::api::{Call, Imports};
use crate::failure::{Exit, Failure};
use crate::vu::Vu;
use crate::{api, event_loop, limits};

/// A script whose init code has run.
pub(crate) struct Script<'js> {
    pub(crate) vu: Rc<Vu>,
    pub(crate) ctx: Ctx<'js>,
    pub(crate) exports: Object<'js>,
}

/// Why a call has no result.
pub(crate) enum CallError {
    /// The call reached its deadline, or the test was stopped.
    Interrupted,
    /// The text and the stack of an exception.
    Threw(String),
}

/// Which value is being serialized out of the engine.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Exported {
    Options,
    SetupData,
}

/// Starts an engine, runs the init code, and then `work`. The init code may run several times, until the
/// export names of all imported modules are known (see [`crate::linking`]).
pub(crate) fn load<T>(vu: Vu, work: impl FnOnce(&Script) -> Result<T, Failure>) -> Result<T, Failure> {
    let vu = Rc::new(vu);
    let sources = &vu.test.sources;
    sources.module(&sources.main).map_err(|why| Exit::Other.because(why))?;

    let mut work = Some(work);
    loop {
        let version = sources.linking.version();
        let context =
            create_engine(&vu).map_err(|error| Exit::Other.because(format!("cannot start a VU: {error}")))?;
        let result = context.with(|ctx| {
            let result = match run_init_code(&vu, &ctx) {
                // New export names were discovered, and linking them needs a new engine.
                _ if sources.linking.version() != version && !vu.is_interrupted() => None,
                Ok(exports) => {
                    vu.is_in_init.set(false);
                    work.take().map(|work| work(&Script { vu: Rc::clone(&vu), ctx: ctx.clone(), exports }))
                }
                Err(error) => {
                    let message = format!("the init code takes more than {:?}", limits::INIT_TIMEOUT);
                    let error = handle_exception(&vu, &ctx, error);
                    Some(Err(error.into_failure(&vu, Exit::Script.because(message))))
                }
            };

            // Release the JavaScript values that Rust holds before the engine is dropped.
            api::forget_modules(&ctx);
            vu.events.take();
            vu.response_class.take();
            result
        });
        if let Some(result) = result {
            return result;
        }
    }
}

impl<'js> Script<'js> {
    /// Calls an exported function, and waits for its promises and timers.
    pub(crate) fn call(
        &self,
        name: &str,
        argument: Value<'js>,
        deadline: Instant,
    ) -> Result<Value<'js>, CallError> {
        self.run(deadline, || {
            let function: Function = self.exports.get(name)?;
            let result = function.call((argument,))?;
            event_loop::finish(&self.vu, result)
        })
    }

    /// Runs `steps` in the engine, which interrupts them at `deadline`.
    pub(crate) fn run<T>(
        &self,
        deadline: Instant,
        steps: impl FnOnce() -> rquickjs::Result<T>,
    ) -> Result<T, CallError> {
        self.vu.begin(deadline);
        steps().map_err(|error| handle_exception(&self.vu, &self.ctx, error))
    }

    /// Runs `steps` in the engine, and turns any error into a test failure.
    pub(crate) fn attempt<T>(&self, steps: impl FnOnce() -> rquickjs::Result<T>) -> Result<T, Failure> {
        self.run(Instant::now() + limits::INIT_TIMEOUT, steps).map_err(|error| {
            error.into_failure(&self.vu, Exit::Script.because("the script takes too long to convert a value"))
        })
    }

    /// Converts a value to JSON as k6 does. `None` is `undefined`.
    pub(crate) fn export(&self, value: Value<'js>, what: Exported) -> Result<Option<String>, Failure> {
        let (json, invalid_value) = self.attempt(|| {
            let convert =
                Call::new(&self.vu, &self.ctx).compile("export.js", include_str!("api/export.js"))?;
            let is_proxy = Function::new(self.ctx.clone(), |value: Value| value.is_proxy())?;
            // A NaN option is rejected later, by the validation that can name its line.
            let keeps_nan = what == Exported::Options;
            let result: Object = convert.call((value, is_proxy, keeps_nan))?;
            Ok((result.get("json")?, result.get::<_, Option<String>>("refused")?))
        })?;
        let Some(invalid_value) = invalid_value else { return Ok(json) };

        let (name, title) = match what {
            Exported::Options => ("options", "`options`"),
            Exported::SetupData => ("setup", "the result of setup()"),
        };
        let location = self.vu.test.sources.locate(&[name]);
        Err(Exit::Other.because(format!("{location}: {title} must be plain data: found {invalid_value}")))
    }

    /// Parses JSON. `None` is `undefined`.
    pub(crate) fn parse(&self, json: Option<&str>) -> Result<Value<'js>, Failure> {
        self.attempt(|| {
            json.map_or(Ok(Value::new_undefined(self.ctx.clone())), |json| self.ctx.json_parse(json))
        })
    }
}

impl CallError {
    /// Converts the error to a test failure. An interrupt becomes `timeout`, unless the test was stopped.
    pub(crate) fn into_failure(self, vu: &Vu, timeout: Failure) -> Failure {
        match self {
            Self::Threw(text) => Exit::Script.because(text),
            Self::Interrupted => vu.test.check_not_stopped().err().unwrap_or(timeout),
        }
    }
}

fn create_engine(vu: &Rc<Vu>) -> rquickjs::Result<Context> {
    reserve_heap();
    let runtime = Runtime::new()?;
    runtime.set_memory_limit(limits::VU_HEAP_BYTES);
    runtime.set_max_stack_size(limits::JS_STACK_BYTES);
    runtime.set_loader(Imports(Rc::clone(vu)), Imports(Rc::clone(vu)));

    let interrupt_vu = Rc::clone(vu);
    let rejection_vu = Rc::clone(vu);
    runtime.set_interrupt_handler(Some(Box::new(move || interrupt_vu.poll_interrupt())));
    runtime.set_host_promise_rejection_tracker(Some(Box::new(move |_, promise, reason, is_handled| {
        rejection_vu.events.borrow_mut().track_rejection(promise, reason, is_handled);
    })));
    Context::full(&runtime)
}

/// Grows the thread's heap in one step. glibc would grow it page by page, with over 50 `mprotect` calls per
/// engine. The block is never written, so it takes no memory.
fn reserve_heap() {
    drop(black_box(Vec::<u8>::with_capacity(limits::MIB)));
}

/// Runs the script's top-level code to completion, and returns its exports.
fn run_init_code<'js>(vu: &Rc<Vu>, ctx: &Ctx<'js>) -> rquickjs::Result<Object<'js>> {
    api::install_globals(vu, ctx)?;
    let (exports, evaluated) = api::run_main(&Call::new(vu, ctx))?;
    event_loop::finish(vu, evaluated.map_or_else(|| Value::new_undefined(ctx.clone()), Into::into))?;
    update_options(vu, ctx, &exports)?;
    Ok(exports)
}

/// Updates the script's exported `options` with the overrides from the configuration, variables and flags.
fn update_options<'js>(vu: &Vu, ctx: &Ctx<'js>, exports: &Object<'js>) -> rquickjs::Result<()> {
    let exported: Value = exports.get("options")?;
    if let Some(merged) = vu.test.options.get()
        && let Some(script_options) = exported.as_object()
    {
        let load_options = ["vus", "iterations", "duration", "stages"];
        for name in load_options.into_iter().chain(merged.from_outside.iter().map(String::as_str)) {
            if let Some(value) = merged.json.get(name)
                && script_options.set(name, ctx.json_parse(value.to_string())?).is_err()
            {
                // The script froze the object, so discard the exception.
                ctx.catch();
            }
        }
    }
    Ok(())
}

/// Takes the exception from the engine, and discards the work that the call has left. Stops the test if the
/// script has exceeded a limit, because each further iteration would do the same.
fn handle_exception(vu: &Vu, ctx: &Ctx, error: rquickjs::Error) -> CallError {
    let thrown = ctx.catch();
    let stack = thrown.as_exception().and_then(Exception::stack).unwrap_or_default();
    let location = api::stack_locations(&stack).next().unwrap_or(&vu.test.sources.main);
    let text = match thrown.get::<Coerced<String>>() {
        Ok(Coerced(text)) if thrown.is_error() => text,
        // The engine also throws null if it cannot allocate an error object.
        _ if thrown.is_null() => format!("{location}: uncaught null, or the VU is out of memory"),
        Ok(Coerced(text)) if error.is_exception() => {
            format!("{location}: uncaught {}", api::to_json(&thrown).ok().flatten().unwrap_or(text))
        }
        _ => error.to_string(),
    };

    if let Some(limit) = exceeded_limit(vu, &text) {
        vu.stop(Exit::Script.because(format!("{location}: {limit}")));
    }
    if !event_loop::discard(vu, ctx) {
        vu.stop(
            Exit::Script.because(format!("{location}: endless loop? Promises keep creating new promises")),
        );
    }
    if vu.is_interrupted() {
        return CallError::Interrupted;
    }

    let mut message = text;
    for location in api::stack_locations(&stack) {
        message += &format!("\n    at {location}");
    }
    CallError::Threw(message)
}

/// Describes the limit that the VU has exceeded, if any. QuickJS reports its limits in the exception `text`.
fn exceeded_limit(vu: &Vu, text: &str) -> Option<String> {
    if text == "InternalError: out of memory" {
        Some(format!("out of memory: a VU has at most {} MiB", limits::VU_HEAP_BYTES / limits::MIB))
    } else if text == "RangeError: Maximum call stack size exceeded" {
        Some(format!("endless recursion? A VU has {} MiB of stack", limits::JS_STACK_BYTES / limits::MIB))
    } else if vu.is_stuck() {
        Some(format!(
            "endless loop? No request and no sleep for {:?} (--busy-limit)",
            vu.test.args.busy_limit
        ))
    } else {
        None
    }
}
