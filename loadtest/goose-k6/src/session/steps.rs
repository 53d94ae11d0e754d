//! [`StepScript`]: a script whose functions, the *steps*, Rust code calls.

use std::path::PathBuf;
use std::time::Instant;

use rquickjs::function::Rest;
use rquickjs::{Function, Object, Value};

use super::outgoing::{Cookies, Outgoing};
use super::user::WAIT_MAX;
use crate::api::{self, Call};
use crate::http::Exchange;
use crate::script::{CallError, Script};
use crate::transfer::{Received, Transfer};

/// The global object in which the supplied module registers the steps.
const STEPS: &str = "__steps";
/// The global function behind [`StepScript::describe`].
const DESCRIBE: &str = "__describe";

/// A script, and the module that connects it to the program.
#[derive(Clone)]
pub struct StepScript {
    /// The user's file.
    pub path: PathBuf,
    /// The content of `__ENV`, as `NAME=VALUE`.
    pub env: Vec<String>,
    /// The end of a path, and the source that replaces each file with such a path. It must put the steps into
    /// the global object `__steps`.
    pub module: (&'static str, &'static str),
    /// Describes a response in at most this many characters. A step can call it as `__describe`.
    pub describe: fn(&Exchange, usize) -> String,
}

/// An argument for a step.
pub enum Argument {
    /// Plain data.
    Json(serde_json::Value),
    /// Becomes a `CookieJar` of `k6/http`.
    Cookies(Cookies),
    /// A finished request, which becomes a response of `k6/http`.
    Response(Box<Received>),
}

/// The result of a step.
pub enum Returned {
    /// Plain data. `undefined` becomes `null`.
    Json(serde_json::Value),
    /// An object with `method`, `url`, `body` and `params`, as `http.batch` takes it.
    Request(Outgoing),
    /// A response of `k6/http`.
    Response(Box<Exchange>),
}

/// Hides the engine's lifetime from [`super::User`].
pub(super) trait Steps {
    fn call_step(&self, name: &str, arguments: Vec<Argument>) -> Result<Returned, String>;
}

impl Steps for Script<'_> {
    fn call_step(&self, name: &str, arguments: Vec<Argument>) -> Result<Returned, String> {
        let call = Call::new(&self.vu, &self.ctx);
        let result = self.run(Instant::now() + WAIT_MAX, || {
            let Some(steps) = self.ctx.globals().get::<_, Option<Object>>(STEPS)? else {
                return Ok(Returned::Json(serde_json::Value::Null));
            };
            let arguments = arguments.into_iter().map(|argument| to_js(&call, argument));
            let arguments = Rest(arguments.collect::<rquickjs::Result<Vec<_>>>()?);
            let value = steps.get::<_, Function>(name)?.call((arguments,))?;
            from_js(&call, crate::event_loop::finish(&self.vu, value)?)
        });
        result.map_err(|error| match error {
            CallError::Threw(exception) => exception,
            CallError::Interrupted => format!("{name}() did not finish within {WAIT_MAX:?}"),
        })
    }
}

impl StepScript {
    pub(super) fn install(&self, script: &Script) -> rquickjs::Result<()> {
        let describe = self.describe;
        let function = Call::new(&script.vu, &script.ctx).function(move |call| {
            let exchange = api::exchange_of(call, &call.arg(0))?;
            let exchange = exchange.ok_or_else(|| call.error("expected a response"))?;
            call.to_js(describe(&exchange, call.number(1)? as usize))
        });
        script.ctx.globals().set(DESCRIBE, function?)
    }
}

fn to_js<'js>(call: &Call<'js>, argument: Argument) -> rquickjs::Result<Value<'js>> {
    match argument {
        Argument::Json(json) => call.ctx.json_parse(json.to_string()),
        Argument::Cookies(cookies) => api::jar_object(call, &cookies.0),
        Argument::Response(received) => {
            api::response(call, Transfer::from_received(*received, &call.vu.outbox))
        }
    }
}

fn from_js<'js>(call: &Call<'js>, value: Value<'js>) -> rquickjs::Result<Returned> {
    if let Some(exchange) = api::exchange_of(call, &value)? {
        return Ok(Returned::Response(Box::new(exchange)));
    }
    if value.as_object().map_or(Ok(false), |object| object.contains_key("params"))? {
        let params = api::batch_item(call, value)?;
        return match &params.argument_error {
            Some(error) => Err(call.error(&error.text)),
            None => Ok(Returned::Request(Outgoing::from_params(params))),
        };
    }
    let json = api::to_json(&value)?;
    json.as_deref().unwrap_or("null").parse().map(Returned::Json).map_err(|error| call.error(error))
}
