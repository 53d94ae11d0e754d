//! [`Script`]: the script in the JavaScript engine of one VU.

use std::rc::Rc;
use std::time::Instant;

use rquickjs::loader::{ImportAttributes, Loader, Resolver};
use rquickjs::{Coerced, Context, Ctx, Exception, Function, Module, Object, Runtime, Value};

use crate::failure::{Exit, Failure};
use crate::vu::Vu;
use crate::{api, event_loop, limits, sources};

/// A script whose init code has run.
pub(crate) struct Script<'js> {
    pub(crate) vu: Rc<Vu>,
    pub(crate) ctx: Ctx<'js>,
    pub(crate) exports: Object<'js>,
}

/// Why a call has no result.
pub(crate) enum Ended {
    Interrupted,
    /// The text and the stack of an exception.
    Threw(String),
}

/// Starts an engine, runs the init code, and then `work`.
pub(crate) fn load<T>(vu: Vu, work: impl FnOnce(&Script) -> Result<T, Failure>) -> Result<T, Failure> {
    let vu = Rc::new(vu);
    let source = vu.test.sources.module(&vu.test.sources.main).map_err(|why| Exit::Other.because(why))?;
    let context = engine(&vu).map_err(|error| Exit::Other.because(format!("cannot start a VU: {error}")))?;
    context.with(|ctx| {
        let result = match init(&vu, &ctx, &source) {
            Ok(exports) => work(&Script { vu: Rc::clone(&vu), ctx, exports }),
            Err(error) => {
                let late = format!("the init code takes more than {:?}", limits::INIT_TIME);
                Err(explain(&vu, &ctx, error).into_failure(&vu, Exit::Script.because(late)))
            }
        };
        vu.events.take();
        vu.response_class.take();
        result
    })
}

impl<'js> Script<'js> {
    /// Calls an exported function, and waits for its promises and timers.
    pub(crate) fn call(
        &self,
        name: &str,
        argument: Value<'js>,
        deadline: Instant,
    ) -> Result<Value<'js>, Ended> {
        self.vu.begin(deadline);
        let call = || event_loop::finish(&self.vu, self.exports.get::<_, Function>(name)?.call((argument,))?);
        call().map_err(|error| explain(&self.vu, &self.ctx, error))
    }

    /// Runs steps in the engine whose failure ends the test.
    pub(crate) fn attempt<T>(&self, steps: impl FnOnce() -> rquickjs::Result<T>) -> Result<T, Failure> {
        self.vu.begin(Instant::now() + limits::INIT_TIME);
        steps().map_err(|error| {
            let late = Exit::Script.because("the script takes too long to convert a value");
            explain(&self.vu, &self.ctx, error).into_failure(&self.vu, late)
        })
    }

    /// Parses JSON. `None` is `undefined`.
    pub(crate) fn parse(&self, json: Option<&str>) -> Result<Value<'js>, Failure> {
        self.attempt(|| {
            json.map_or(Ok(Value::new_undefined(self.ctx.clone())), |json| self.ctx.json_parse(json))
        })
    }
}

impl Ended {
    pub(crate) fn into_failure(self, vu: &Vu, timeout: Failure) -> Failure {
        match self {
            Self::Threw(text) => Exit::Script.because(text),
            Self::Interrupted => vu.test.check().err().unwrap_or(timeout),
        }
    }
}

fn engine(vu: &Rc<Vu>) -> rquickjs::Result<Context> {
    let runtime = Runtime::new()?;
    runtime.set_memory_limit(limits::VU_HEAP_BYTES);
    runtime.set_max_stack_size(limits::JS_STACK_BYTES);
    runtime.set_loader(Imports(Rc::clone(vu)), Imports(Rc::clone(vu)));
    let (polled, tracked) = (Rc::clone(vu), Rc::clone(vu));
    runtime.set_interrupt_handler(Some(Box::new(move || polled.must_end())));
    runtime.set_host_promise_rejection_tracker(Some(Box::new(move |_, promise, reason, is_handled| {
        tracked.events.borrow_mut().track_rejection(promise, reason, is_handled);
    })));
    Context::full(&runtime)
}

fn init<'js>(vu: &Rc<Vu>, ctx: &Ctx<'js>, source: &str) -> rquickjs::Result<Object<'js>> {
    api::install_globals(vu, ctx)?;
    let (module, evaluated) = Module::declare(ctx.clone(), vu.test.sources.main.as_str(), source)?.eval()?;
    event_loop::finish(vu, evaluated.into_value())?;
    vu.is_in_init.set(false);
    let exports = module.namespace()?;
    // A script that reads its own options sees what the flags have changed.
    if let (Some(merged), Some(own)) =
        (vu.test.options.get(), exports.get::<_, Value>("options")?.as_object())
    {
        for name in ["vus", "iterations", "duration", "stages"] {
            if let Some(value) = merged.json.get(name)
                && own.set(name, ctx.json_parse(value.to_string())?).is_err()
            {
                // The script has frozen them.
                ctx.catch();
            }
        }
    }
    Ok(exports)
}

/// Takes the exception from the engine, and discards the work that the call has left. Stops the test if the script has
/// exceeded a limit, because each further iteration would do the same.
fn explain(vu: &Vu, ctx: &Ctx, error: rquickjs::Error) -> Ended {
    let thrown = ctx.catch();
    let stack = thrown.as_exception().and_then(Exception::stack).unwrap_or_default();
    let place = api::places(&stack).next().unwrap_or(&vu.test.sources.main);
    let text = match thrown.get::<Coerced<String>>() {
        Ok(text) if thrown.is_error() => text.0,
        Ok(text) if error.is_exception() => {
            format!("{place}: uncaught {}", api::to_json(&thrown).ok().flatten().unwrap_or(text.0))
        }
        _ => error.to_string(),
    };
    // Without memory for an error, the engine throws null.
    let exceeded = if thrown.is_null() || text == "InternalError: out of memory" {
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
    };
    if let Some(limit) = exceeded {
        vu.stop(Exit::Script.because(format!("{place}: {limit}")));
    }
    if !event_loop::discard(vu, ctx) {
        vu.stop(Exit::Script.because(format!("{place}: endless loop? Promises keep creating new promises")));
    }
    if vu.is_interrupted() {
        return Ended::Interrupted;
    }
    Ended::Threw(match text.split('\'').collect::<Vec<_>>()[..] {
        ["SyntaxError: Could not find export ", name, _, module, ..] => {
            let why = if api::is_built_in(module) { "is not supported in" } else { "is not exported by" };
            format!("{}: `{name}` {why} {module}", vu.test.sources.locate(&["import", name]))
        }
        _ => api::places(&stack).fold(text, |text, place| format!("{text}\n    at {place}")),
    })
}

/// Finds the modules that a script imports. Nothing is downloaded.
struct Imports(Rc<Vu>);

impl Resolver for Imports {
    fn resolve<'js>(
        &mut self,
        ctx: &Ctx<'js>,
        base: &str,
        name: &str,
        _: Option<ImportAttributes<'js>>,
    ) -> rquickjs::Result<String> {
        let sources = &self.0.test.sources;
        let resolved = if api::is_built_in(name) {
            Ok(name.to_owned())
        } else if name.starts_with(['.', '/']) || name.starts_with("file://") {
            let path = sources::beside(base, name);
            sources.module(&path).map(|_| path)
        } else if name.contains("://") {
            Err(format!("the module {name} is not supported: download it, and import the file"))
        } else {
            Err(format!("the module {name} is not supported"))
        };
        resolved.map_err(|why| Exception::throw_message(ctx, &format!("{}: {why}", sources.locate(&[name]))))
    }
}

impl Loader for Imports {
    fn load<'js>(
        &mut self,
        ctx: &Ctx<'js>,
        name: &str,
        _: Option<ImportAttributes<'js>>,
    ) -> rquickjs::Result<Module<'js>> {
        if let Some(module) = api::declare_module(&self.0, ctx, name)? {
            return Ok(module);
        }
        let source = self.0.test.sources.module(name).map_err(|why| Exception::throw_message(ctx, &why))?;
        Module::declare(ctx.clone(), name, source.as_bytes())
    }
}
