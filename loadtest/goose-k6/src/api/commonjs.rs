//! Loads CommonJS and UMD files, which the engine does not support itself. As in k6, such a file is the body
//! of a strict function with the parameters `module` and `exports`.

use std::fmt::Write as _;

use rquickjs::function::This;
use rquickjs::{Ctx, Function, Module, Object, Result, Value};
use serde_json::json;

use super::call::{Call, non_nullish};

/// Returns this engine's `require` state, creating it on first use. `modules` is the module cache by path,
/// and `outerFrames` is the stack depth at the current `require`, which `imports.rs` sets.
pub(super) fn state<'js>(call: &Call<'js>) -> Result<Object<'js>> {
    if let Some(state) = call.ctx.userdata::<Object<'js>>() {
        return Ok(state.clone());
    }
    let state = Object::new_proto(call.ctx.clone(), None)?;
    state.set("modules", Object::new_proto(call.ctx.clone(), None)?)?;
    call.ctx.store_userdata(state.clone()).map_err(|error| call.error(error))?;
    Ok(state)
}

/// Releases the values of [`state`], before the engine is dropped.
pub(crate) fn forget_modules<'js>(ctx: &Ctx<'js>) {
    // This fails only while `state` borrows the data.
    let _ = ctx.remove_userdata::<Object<'js>>();
}

/// Compiles a file as a function of `module` and `exports`, without running it.
pub(super) fn compile<'js>(call: &Call<'js>, path: &str) -> Result<Function<'js>> {
    // No line break comes before the source, so that errors show the line numbers of the file.
    call.compile(path, format!("(function (module, exports) {{{}\n}})", call.source(path)?))
}

/// Runs a file unless it is already loaded or loading, and returns its exports.
pub(super) fn run<'js>(call: &Call<'js>, path: &str) -> Result<Object<'js>> {
    let modules: Object = state(call)?.get("modules")?;
    if !modules.contains_key(path)? {
        let body = compile(call, path)?;
        let module = Object::new(call.ctx.clone())?;
        let exports = Object::new(call.ctx.clone())?;
        module.set("exports", exports.clone())?;
        // Cache the module before running it, so that a circular `require` gets its partial exports.
        modules.set(path, module.clone())?;
        if let Err(error) = body.call::<_, Value>((This(exports.clone()), module, exports)) {
            modules.remove(path)?;
            return Err(error);
        }
    }

    let module: Object = modules.get(path)?;
    let exports = non_nullish(module.get("exports")?)
        .ok_or_else(|| call.error(format!("{path}: `module.exports` must not be null or undefined")))?;
    // JavaScript's `Object(x)` returns an object as it is, and wraps a primitive such as a number.
    let to_object: Function = call.ctx.globals().get("Object")?;
    to_object.call((exports,))
}

/// Declares an ES module wrapper that runs the file in import order and re-exports its exports.
pub(super) fn declare<'js>(call: &Call<'js>, path: &str) -> Result<Module<'js>> {
    let linking = &call.vu.test.sources.linking;
    let version = linking.version();

    // The wrapper exports each name that is known so far. `bind.js` keeps its value up to date.
    let mut source = "const all = import.meta.run();".to_owned();
    for (index, name) in linking.names(path).iter().enumerate() {
        let name = json!(name);
        // For example: let v0; export { v0 as "buy" }; import.meta.bind(all, "buy", (v) => v0 = v);
        let _ = write!(
            source,
            "let v{index}; export {{ v{index} as {name} }}; \
             import.meta.bind(all, {name}, (v) => v{index} = v);"
        );
    }
    let module = Module::declare(call.ctx.clone(), path, source)?;

    let path = path.to_owned();
    let run_file = call.function(move |call| {
        let exports = run(call, &path)?;
        let linking = &call.vu.test.sources.linking;
        linking.add_all_names(&path, exports.keys().flatten());
        if linking.version() != version {
            // The module was declared without some exports. `script::load` sees the new version,
            // ignores this error, and starts again with a new engine.
            return Err(call.error(format!("the exports of {path} are known only now")));
        }
        call.to_js(exports)
    });
    module.meta()?.set("run", run_file?)?;
    module.meta()?.set("bind", call.compile("bind.js", include_str!("bind.js"))?)?;
    Ok(module)
}
