//! Finds a built-in module by its name, for `import` and `require`.

use std::rc::Rc;

use rquickjs::{Ctx, Module, Object, Result, Value};

use super::call::Call;
use super::{crypto, data, execution, http, k6, metrics, timers};
use crate::summary::text;
use crate::vu::Vu;

enum BuiltIn {
    /// Builds the object with the exports.
    Native(for<'js> fn(&Call<'js>) -> Result<Object<'js>>),
    Source(&'static str),
}

fn find(name: &str) -> Option<BuiltIn> {
    // Any version of a library gets the same functions.
    let library = name.strip_prefix("https://jslib.k6.io/").and_then(|path| path.split('/').next());
    Some(BuiltIn::Native(match (name, library) {
        ("k6", _) => k6::module,
        ("k6/crypto", _) => crypto::module,
        ("k6/data", _) => data::module,
        ("k6/encoding", _) => crypto::encoding,
        ("k6/execution", _) => execution::module,
        ("k6/http", _) => http::module,
        ("k6/metrics", _) => metrics::module,
        ("k6/timers", _) => |call| call.object(timers::TIMERS),
        (_, Some("k6-summary")) => summary,
        (_, Some("k6-utils")) => return Some(BuiltIn::Source(include_str!("utils.js"))),
        _ => return None,
    }))
}

pub(crate) fn is_built_in(name: &str) -> bool {
    find(name).is_some()
}

/// Declares a built-in module. Its default export has all named exports as members.
pub(crate) fn declare_module<'js>(vu: &Rc<Vu>, ctx: &Ctx<'js>, name: &str) -> Result<Option<Module<'js>>> {
    let exports = match find(name) {
        None => return Ok(None),
        Some(BuiltIn::Source(source)) => return Module::declare(ctx.clone(), name, source).map(Some),
        Some(BuiltIn::Native(build)) => build(&Call::new(vu, ctx))?,
    };
    let names = exports.keys().collect::<Result<Vec<String>>>()?.join(",");
    let source = format!("export default import.meta.api; export const {{ {names} }} = import.meta.api;");
    let module = Module::declare(ctx.clone(), name, source)?;
    module.meta()?.set("api", exports)?;
    Ok(Some(module))
}

pub(super) fn require<'js>(call: &Call<'js>) -> Result<Value<'js>> {
    call.only_in_init("require()")?;
    let name = call.text(0)?;
    match find(&name) {
        Some(BuiltIn::Native(build)) => call.give(build(call)?),
        _ => Err(call.unsupported(format!("`require('{name}')`"))),
    }
}

fn summary<'js>(call: &Call<'js>) -> Result<Object<'js>> {
    call.object(&[
        ("textSummary", |call| {
            let (mut data, options) = (call.json(0)?, call.json(1)?);
            for name in ["summaryTrendStats", "summaryTimeUnit"] {
                if let (Some(old), Some(new)) =
                    (data.pointer_mut(&format!("/options/{name}")), options.get(name))
                {
                    old.clone_from(new);
                }
            }
            call.give(text::plain(&data, options["indent"].as_str().unwrap_or(" ")))
        }),
        ("jUnit", |call| {
            call.give(text::junit(&call.json(0)?, call.json(1)?["name"].as_str().unwrap_or("k6 thresholds")))
        }),
    ])
}
