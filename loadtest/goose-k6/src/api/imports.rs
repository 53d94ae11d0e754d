//! Finds and loads the modules of a script, for `import` and for `require`. Nothing is downloaded.

use std::rc::Rc;

use rquickjs::loader::{ImportAttributes, Loader, Resolver};
use rquickjs::{Ctx, Error, Module, Object, Promise, Result, Value};
use serde_json::json;

use super::call::Call;
use super::{commonjs, modules};
use crate::failure::Exit;
use crate::linking::Format;
use crate::sources;
use crate::vu::Vu;

/// The name suffix of the synthetic module through which `require` imports an ES module.
const IMPORTER_SUFFIX: &str = " (require)";

/// The engine's module resolver and loader.
pub(crate) struct Imports(pub(crate) Rc<Vu>);

impl Resolver for Imports {
    fn resolve<'js>(
        &mut self,
        ctx: &Ctx<'js>,
        base: &str,
        name: &str,
        _: Option<ImportAttributes<'js>>,
    ) -> Result<String> {
        let call = Call::new(&self.0, ctx);
        let sources = &self.0.test.sources;
        let module = resolve_name(&call, base, name)
            .map_err(|why| call.error(format!("{}: {why}", sources.locate(&[name]))))?;
        let has_star = || base.ends_with(IMPORTER_SUFFIX) || sources.imports_with_star(base, name);
        sources.linking.add_import(base, &module, has_star);
        Ok(module)
    }
}

impl Loader for Imports {
    fn load<'js>(
        &mut self,
        ctx: &Ctx<'js>,
        name: &str,
        _: Option<ImportAttributes<'js>>,
    ) -> Result<Module<'js>> {
        let call = Call::new(&self.0, ctx);
        match detect_format(&call, name) {
            Format::BuiltIn => modules::declare(&call, name),
            Format::CommonJs => commonjs::declare(&call, name),
            Format::EsModule => declare_es_module(&call, name),
        }
    }
}

/// Starts the script. Returns its exports, and a promise if its init code may still be waiting.
pub(crate) fn run_main<'js>(call: &Call<'js>) -> Result<(Object<'js>, Option<Promise<'js>>)> {
    let main = call.vu.test.sources.main.as_str();
    if detect_format(call, main) == Format::CommonJs {
        return Ok((commonjs::run(call, main)?, None));
    }
    let (module, evaluated) =
        declare_es_module(call, main)?.eval().map_err(|error| record_missing_export(call, error))?;
    Ok((module.namespace()?, Some(evaluated)))
}

/// Returns the file whose top-level code is running. That is the outermost stack frame, not counting those
/// that led to the current `require`.
pub(super) fn running_file(call: &Call) -> Result<String> {
    let outer_frames = match call.ctx.userdata::<Object>() {
        Some(state) => state.get::<_, Option<usize>>("outerFrames")?.unwrap_or(0),
        None => 0,
    };
    let file = call.files_on_stack()?.into_iter().rev().nth(outer_frames);
    Ok(file.unwrap_or_else(|| call.vu.test.sources.main.clone()))
}

/// The global `require(name)`, which loads a module of any format synchronously.
pub(super) fn require<'js>(call: &Call<'js>) -> Result<Value<'js>> {
    call.only_in_init("require()")?;
    let name = call.text(0)?;
    let files = call.files_on_stack()?;
    let base = files.first().unwrap_or(&call.vu.test.sources.main);
    // A library may probe for a Node.js module inside `try`, so that error is catchable. But k6 would load
    // its own modules and URLs, so failing to load one of those stops the test.
    let is_loadable_by_k6 = name.starts_with("k6/") || name.starts_with("https://");
    let module = resolve_name(call, base, &name)
        .map_err(|why| if is_loadable_by_k6 { call.stop(Exit::Script, why) } else { call.error(why) })?;

    // While the module runs, `running_file` must skip the frames that are on the stack now.
    let state = commonjs::state(call)?;
    let outer_frames: Value = state.get("outerFrames")?;
    state.set("outerFrames", files.len())?;
    let exports = match detect_format(call, &module) {
        Format::CommonJs => commonjs::run(call, &module),
        Format::EsModule => import_now(call, base, &name, &module, &files),
        Format::BuiltIn => import_now(call, base, &name, &module, &[])
            .and_then(|namespace| Ok(namespace.get::<_, Option<Object>>("default")?.unwrap_or(namespace))),
    };
    state.set("outerFrames", outer_frames)?;
    call.to_js(exports?)
}

fn declare_es_module<'js>(call: &Call<'js>, path: &str) -> Result<Module<'js>> {
    let source = call.source(path)?;
    let module = call.declare_module(path, &source)?;
    // Libraries use `import.meta.resolve` for paths relative to themselves. Other modules skip its cost.
    if source.contains("import.meta") {
        let base = std::path::absolute(path)?.to_string_lossy().into_owned();
        let resolve = call.function(move |call| match call.text(0)? {
            url if url.contains("://") => call.to_js(url),
            path => call.to_js(format!("file://{}", sources::resolve_relative(&base, &path))),
        });
        module.meta()?.set("resolve", resolve?)?;
    }
    Ok(module)
}

/// Runs an ES module, unless it has run before, and returns its exports. The file `base` requires it as
/// `name`, which resolves to `module`.
fn import_now<'js>(
    call: &Call<'js>,
    base: &str,
    name: &str,
    module: &str,
    files_on_stack: &[String],
) -> Result<Object<'js>> {
    let source = format!("export * as all from {};", json!(name));
    let importer = Module::declare(call.ctx.clone(), format!("{base}{IMPORTER_SUFFIX}"), source)?;

    // The engine cannot link a module while that module runs.
    let dependencies = call.vu.test.sources.linking.transitive_imports(module);
    if let Some(file) = files_on_stack.iter().find(|file| dependencies.contains(*file)) {
        return Err(call.unsupported(format!("`require('{name}')` in a cycle of imports with {file}")));
    }

    let (importer, evaluated) = importer.eval().map_err(|error| record_missing_export(call, error))?;
    let still_pending = || Err(call.error(format!("{module} has `await` at its top level: use `import`")));
    evaluated.result::<Value>().unwrap_or_else(still_pending)?;
    importer.get("all")
}

/// Returns a module's canonical name, or the reason why it cannot be loaded.
fn resolve_name(call: &Call, base: &str, name: &str) -> std::result::Result<String, String> {
    if modules::is_built_in(name) {
        return Ok(name.to_owned());
    }
    if name.starts_with(['.', '/']) || name.starts_with("file://") {
        let path = sources::resolve_relative(base, name);
        return call.vu.test.sources.module(&path).map(|_| path);
    }

    let advice = match name {
        _ if name.contains("://") => format!(": {}", modules::download_advice(name)),
        _ if name.starts_with("k6/") => String::new(),
        _ => ": name a file by its path, such as './library.js'".to_owned(),
    };
    Err(format!("the module {name} is not supported{advice}"))
}

/// Returns a module's format. The result is cached for all virtual users.
fn detect_format(call: &Call, module: &str) -> Format {
    call.vu.test.sources.linking.format(module, || {
        if modules::is_built_in(module) {
            return Format::BuiltIn;
        }
        // Only a file without `import`, `export` and a top-level `await` is valid as the body of a function.
        if commonjs::compile(call, module).is_ok() {
            return Format::CommonJs;
        }

        // Discard the compilation error.
        call.ctx.catch();
        Format::EsModule
    })
}

/// If the error is a missing export, records that name for the next attempt at the init code. Returns the
/// error that ends the current attempt.
fn record_missing_export(call: &Call, error: Error) -> Error {
    if !error.is_exception() {
        return error;
    }

    let thrown = call.ctx.catch();
    let sources = &call.vu.test.sources;
    // QuickJS names the export and its module only in the error's text.
    let message = thrown.as_exception().and_then(|error| error.message()).unwrap_or_default();
    let missing = message.strip_prefix("Could not find export '").and_then(|rest| rest.strip_suffix('\''));
    let Some((name, module)) = missing.and_then(|rest| rest.split_once("' in module '")) else {
        return call.ctx.throw(thrown);
    };

    let description = format!("{}: `{name}` is not exported by {module}", sources.locate(&["import", name]));
    if sources.linking.add_name(module, name) == Some(Format::BuiltIn)
        && !modules::is_added_on_import(module, name)
    {
        call.vu.test.warn(format!("{description}, so it has no value"));
    }
    call.error(description)
}
