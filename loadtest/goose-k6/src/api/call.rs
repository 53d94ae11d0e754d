//! [`Call`]: a call from JavaScript into Rust, and the conversions of its values.
//!
//! A Rust closure must not keep a JavaScript value, because the garbage collector cannot see into it.

use std::fmt::Display;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use base64::prelude::{BASE64_STANDARD, Engine as _};
use rquickjs::context::EvalOptions;
use rquickjs::function::{Constructor, Rest, This};
use rquickjs::object::Accessor;
use rquickjs::{
    ArrayBuffer, Coerced, Ctx, Error, Exception, Function, IntoJs, Module, Object, Result, TypedArray, Value,
};

use crate::failure::Exit;
use crate::limits;
use crate::vu::{Interrupted, Vu};

pub(crate) struct Call<'js> {
    /// The virtual user whose script makes the call.
    pub(crate) vu: Rc<Vu>,
    pub(crate) ctx: Ctx<'js>,
    pub(super) this: Value<'js>,
    pub(super) args: Vec<Value<'js>>,
}

/// A table of Rust functions with their JavaScript names.
pub(super) type Functions = [(&'static str, for<'js> fn(&Call<'js>) -> Result<Value<'js>>)];

/// Arguments and return values.
impl<'js> Call<'js> {
    /// Returns a call without arguments.
    pub(crate) fn new(vu: &Rc<Vu>, ctx: &Ctx<'js>) -> Self {
        Self {
            vu: Rc::clone(vu),
            ctx: ctx.clone(),
            this: Value::new_undefined(ctx.clone()),
            args: Vec::new(),
        }
    }

    /// Returns an argument, or `undefined` if it is missing.
    pub(crate) fn arg(&self, index: usize) -> Value<'js> {
        self.args.get(index).cloned().unwrap_or_else(|| Value::new_undefined(self.ctx.clone()))
    }

    /// Returns an argument as a string, which is empty if the argument is missing or `null`.
    pub(super) fn text(&self, index: usize) -> Result<String> {
        non_nullish(self.arg(index)).as_ref().map_or(Ok(String::new()), text)
    }

    pub(crate) fn number(&self, index: usize) -> Result<f64> {
        Ok(self.arg(index).get::<Coerced<f64>>()?.0)
    }

    /// Converts a numeric argument in this `unit` to a duration. A negative number or NaN counts as 0.
    pub(super) fn time(&self, index: usize, unit: Duration) -> Result<Duration> {
        let seconds = self.number(index)?.max(0.0) * unit.as_secs_f64();
        Ok(Duration::from_secs_f64(seconds.min(limits::DURATION.as_secs_f64())))
    }

    pub(super) fn json(&self, index: usize) -> Result<serde_json::Value> {
        let json = to_json(&self.arg(index))?;
        json.as_deref().unwrap_or("null").parse().map_err(|error| self.error(error))
    }

    pub(crate) fn to_js(&self, value: impl IntoJs<'js>) -> Result<Value<'js>> {
        value.into_js(&self.ctx)
    }

    pub(super) fn to_array_buffer(&self, bytes: &[u8]) -> Result<Value<'js>> {
        self.to_js(ArrayBuffer::new_copy(self.ctx.clone(), bytes)?)
    }
}

/// Functions and objects for the script.
impl<'js> Call<'js> {
    /// Wraps a Rust closure as a JavaScript function, which throws if the virtual user has been interrupted.
    pub(crate) fn function(&self, body: impl Fn(&Self) -> Result<Value<'js>> + 'js) -> Result<Function<'js>> {
        let vu = Rc::clone(&self.vu);
        Function::new(
            self.ctx.clone(),
            move |ctx: Ctx<'js>, This(this): This<Value<'js>>, Rest(args): Rest<Value<'js>>| {
                let call = Self { vu: Rc::clone(&vu), ctx, this, args };
                call.check_not_interrupted()?;
                body(&call)
            },
        )
    }

    /// Returns an object with these functions. A capitalized name makes a constructor.
    pub(super) fn object(&self, functions: &Functions) -> Result<Object<'js>> {
        let object = Object::new(self.ctx.clone())?;
        self.add_functions(&object, functions)?;
        Ok(object)
    }

    pub(super) fn add_functions(&self, object: &Object<'js>, functions: &Functions) -> Result<()> {
        for &(name, body) in functions {
            let is_constructor = name.starts_with(char::is_uppercase);
            object.set(name, self.function(body)?.with_constructor(is_constructor))?;
        }
        Ok(())
    }

    pub(super) fn add_getters(&self, object: &Object<'js>, getters: &Functions) -> Result<()> {
        for &(name, body) in getters {
            let vu = Rc::clone(&self.vu);
            let get = move |ctx: Ctx<'js>| body(&Self::new(&vu, &ctx));
            object.prop(name, Accessor::from(get).enumerable())?;
        }
        Ok(())
    }

    /// Adds properties that stop the test when they are read.
    pub(super) fn add_unsupported_members(&self, object: &Object<'js>, names: &[&'static str]) -> Result<()> {
        for &name in names {
            let vu = Rc::clone(&self.vu);
            let get =
                move |ctx: Ctx<'js>| Err::<(), _>(Self::new(&vu, &ctx).unsupported(format!("`{name}`")));
            object.prop(name, Accessor::from(get))?;
        }
        Ok(())
    }

    /// Adds methods that stop the test when they are called.
    pub(super) fn add_unsupported_methods(&self, object: &Object<'js>, names: &[&'static str]) -> Result<()> {
        for &name in names {
            object.set(name, self.function(move |call| Err(call.unsupported(format!("`{name}()`"))))?)?;
        }
        Ok(())
    }

    /// Forwards a `Proxy` trap to its default behaviour in `Reflect`.
    pub(super) fn reflect(&self, trap: &str) -> Result<Value<'js>> {
        let default: Function = self.ctx.globals().get::<_, Object>("Reflect")?.get(trap)?;
        default.call((Rest(self.args.clone()),))
    }

    pub(super) fn proxy(&self, target: impl IntoJs<'js>, traps: Object<'js>) -> Result<Value<'js>> {
        self.ctx.globals().get::<_, Constructor>("Proxy")?.construct((target, traps))
    }
}

/// Source files and compilation.
impl<'js> Call<'js> {
    pub(super) fn source(&self, path: &str) -> Result<Arc<str>> {
        self.vu.test.sources.module(path).map_err(|why| self.error(why))
    }

    /// Declares an ES module, from its bytecode if possible.
    pub(super) fn declare_module(&self, name: &str, source: &str) -> Result<Module<'js>> {
        let test = &self.vu.test;
        // Only the VU that reads the options saves bytecode, because it runs alone. Otherwise another VU
        // could find half of an import cycle saved, and the engine cannot compile the rest while it loads
        // that half.
        if test.options.get().is_none() {
            test.sources.bytecode.compile(&self.ctx, name, source)
        } else {
            test.sources.bytecode.load(&self.ctx, name, source)
        }
    }

    /// Evaluates strict code whose value is a function.
    pub(crate) fn compile(&self, file: &str, code: impl Into<Vec<u8>>) -> Result<Function<'js>> {
        let mut options = EvalOptions::default();
        options.filename = Some(file.to_owned());
        self.ctx.eval_with_options(code, options)
    }

    /// Returns the file of each frame, the innermost first.
    pub(super) fn files_on_stack(&self) -> Result<Vec<String>> {
        // A stack has only ten frames by default.
        let error_class: Object = self.ctx.globals().get("Error")?;
        let limit: Value = error_class.get("stackTraceLimit")?;
        error_class.set("stackTraceLimit", i32::MAX)?;
        let stack = self.stack();
        error_class.set("stackTraceLimit", limit)?;

        // Strip `:line:column` from the right, because a file name may contain colons.
        let files = stack_locations(&stack).filter_map(|location| location.rsplitn(3, ':').last());
        Ok(files.map(str::to_owned).collect())
    }
}

/// Errors.
impl Call<'_> {
    /// Throws a JavaScript `Error`, which the script can catch.
    pub(crate) fn error(&self, message: impl Display) -> Error {
        Exception::throw_message(&self.ctx, &message.to_string())
    }

    /// Stops the whole test. A mere exception would end only the iteration, and the test could still pass.
    pub(super) fn unsupported(&self, what: impl Display) -> Error {
        self.stop(Exit::Script, format!("{what} is not supported"))
    }

    /// Stops the test with the script's current location, and returns the error that ends this call.
    pub(super) fn stop(&self, exit: Exit, why: String) -> Error {
        self.vu.stop(exit.because(format!("{}: {why}", self.location())));
        Interrupted.into()
    }

    pub(super) fn warn(&self, message: impl Display) {
        self.vu.test.warn(format!("{}: {message}", self.location()));
    }

    pub(crate) fn check_not_interrupted(&self) -> Result<()> {
        if self.vu.is_interrupted() { Err(Interrupted.into()) } else { Ok(()) }
    }

    /// Throws unless the script is in k6's init context, which is its top-level code.
    pub(super) fn only_in_init(&self, what: &str) -> Result<()> {
        if self.vu.is_in_init.get() {
            return Ok(());
        }
        Err(self.error(format!("{what} works only in the init context, outside the exported functions")))
    }

    pub(super) fn not_in_init(&self, what: &str) -> Result<()> {
        if !self.vu.is_in_init.get() {
            return Ok(());
        }
        Err(self.error(format!("{what} does not work in the init context: move it into a function")))
    }

    /// Stops the test if one more timer or asynchronous request would exceed the limit.
    pub(super) fn check_room_for_event(&self) -> Result<()> {
        if self.vu.events.borrow().pending() < limits::PENDING_EVENTS {
            return Ok(());
        }
        Err(self.stop(
            Exit::Script,
            format!("a VU has at most {} timers and open requests", limits::PENDING_EVENTS),
        ))
    }

    fn stack(&self) -> String {
        Exception::from_message(self.ctx.clone(), "").ok().and_then(|error| error.stack()).unwrap_or_default()
    }

    /// Returns `file:line:column` of the calling code, or else the script's path.
    fn location(&self) -> String {
        stack_locations(&self.stack()).next().unwrap_or(&self.vu.test.sources.main).to_owned()
    }
}

impl From<Interrupted> for Error {
    fn from(_: Interrupted) -> Self {
        Self::Io(std::io::ErrorKind::Interrupted.into())
    }
}

/// Returns `file:line:column` of each frame of a stack, the innermost first.
pub(crate) fn stack_locations(stack: &str) -> impl Iterator<Item = &str> {
    // A frame is `at function (location)` or `at location`. Native frames have no line number.
    let frames = stack.lines().filter_map(|line| line.trim().strip_prefix("at "));
    frames
        .map(|frame| {
            frame
                .strip_suffix(')')
                .and_then(|frame| frame.split_once(" ("))
                .map_or(frame, |(_, location)| location)
        })
        .filter(|location| location.ends_with(|c: char| c.is_ascii_digit()))
}

/// Returns a value unless it is `null` or `undefined`.
pub(super) fn non_nullish(value: Value) -> Option<Value> {
    (!value.is_null() && !value.is_undefined()).then_some(value)
}

pub(super) fn is_truthy(value: &Value) -> Result<bool> {
    Ok(value.get::<Coerced<bool>>()?.0)
}

/// Coerces a value to a string.
pub(super) fn text(value: &Value) -> Result<String> {
    value.get::<Coerced<rquickjs::String>>()?.0.to_string_lossy()
}

/// Calls `JSON.stringify`. `None` stands for `undefined`.
pub(crate) fn to_json(value: &Value) -> Result<Option<String>> {
    value.ctx().json_stringify(value)?.map(|json| json.to_string()).transpose()
}

/// Returns an object's properties, or an empty list for any other value.
pub(super) fn members<'js>(value: &Value<'js>) -> Result<Vec<(String, Value<'js>)>> {
    value.as_object().map_or(Ok(Vec::new()), |object| object.props().collect())
}

pub(super) fn tags(value: &Value) -> Result<Vec<(String, String)>> {
    members(value)?.into_iter().map(|(name, value)| tag(name, &value)).collect()
}

pub(super) fn tag(name: String, value: &Value) -> Result<(String, String)> {
    if value.is_string() || value.is_number() || value.is_bool() {
        return Ok((name, text(value)?));
    }
    Err(Exception::throw_message(
        value.ctx(),
        &format!("the tag `{name}` must be a string, a number or a boolean"),
    ))
}

pub(super) fn is_binary(value: &Value) -> Result<bool> {
    let Some(object) = value.as_object() else { return Ok(false) };
    Ok(object.is_typed_array::<u8>()
        || object.is_instance_of(value.ctx().globals().get::<_, Value>("ArrayBuffer")?))
}

/// Returns the content of a string, an `ArrayBuffer` or a `Uint8Array`.
pub(crate) fn bytes(value: &Value) -> Result<Vec<u8>> {
    if value.is_string() {
        return Ok(text(value)?.into_bytes());
    }
    if !is_binary(value)? {
        return Err(Exception::throw_type(value.ctx(), "expected a string or an ArrayBuffer"));
    }

    // Copy the bytes out as Base64, because reading the engine's memory directly would need `unsafe`.
    let array_class: Constructor = value.ctx().globals().get("Uint8Array")?;
    let array: TypedArray<u8> = array_class.construct((value,))?;
    let to_base64: Function = array.as_object().get("toBase64")?;
    let encoded: String = to_base64.call((This(array.clone()),))?;
    BASE64_STANDARD.decode(encoded).map_err(|error| Exception::throw_message(value.ctx(), &error.to_string()))
}
