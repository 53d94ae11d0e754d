//! The built-in modules: those of k6, and our replacements for two libraries of jslib.k6.io.

use std::fmt::Write as _;

use kit_text::shell_word;
use rquickjs::{Function, Module, Object, Result, Value};
use serde_json::json;

use super::call::Call;
use super::{crypto, data, execution, http, k6, metrics, timers};
use crate::failure::Exit;
use crate::summary::{junit, text};

type BuildExports = for<'js> fn(&Call<'js>) -> Result<Object<'js>>;

enum BuiltIn {
    /// A module written in Rust.
    Native(BuildExports),
    /// A module written in JavaScript.
    Source(&'static str),
}

fn find(name: &str) -> Option<BuiltIn> {
    // Any version of a library gets the same functions.
    let build: BuildExports = match (name, jslib_name(name)) {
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
    };
    Some(BuiltIn::Native(build))
}

/// Returns the library's name in a URL such as `https://jslib.k6.io/k6-utils/1.4.0/index.js`.
fn jslib_name(url: &str) -> Option<&str> {
    url.strip_prefix("https://jslib.k6.io/")?.split('/').next()
}

pub(super) fn is_built_in(name: &str) -> bool {
    find(name).is_some()
}

/// Declares a built-in module. Its functions are both named exports and members of its default export.
pub(super) fn declare<'js>(call: &Call<'js>, name: &str) -> Result<Module<'js>> {
    let (source, api) = source_of(call, name)?;
    let module = call.declare_module(name, &source)?;
    if !api.is_empty() {
        module.meta()?.set("api", api)?;
    }
    Ok(module)
}

/// Returns the code of a built-in module, and the functions that it takes from `import.meta.api`.
fn source_of<'js>(call: &Call<'js>, name: &str) -> Result<(String, Object<'js>)> {
    let module = find(name).ok_or_else(|| call.error(format!("there is no module {name}")))?;
    let (api, mut source) = match module {
        BuiltIn::Native(build) => (build(call)?, "export default import.meta.api;".to_owned()),
        BuiltIn::Source(source) => (Object::new(call.ctx.clone())?, source.to_owned()),
    };

    // k6 lets a script import names that a module lacks, so these must be exported as well.
    let linking = &call.vu.test.sources.linking;
    let mut missing = linking.names(name);
    // Skip the stubs for unsupported functions if the script imports only supported names.
    let needs_stubs = !missing.is_empty() || linking.needs_all_names(name);
    if needs_stubs {
        for function in unsupported_functions(name) {
            missing.remove(function);
            api.set(function, stub(call, name, function)?)?;
        }
    }

    let names = api.keys().collect::<Result<Vec<String>>>()?.join(",");
    if !names.is_empty() {
        let _ = write!(source, "export const {{ {names} }} = import.meta.api;");
    }
    for (index, missing) in missing.iter().enumerate() {
        let _ = match missing.as_str() {
            "default" => write!(source, "export * as default from {};", json!(name)),
            _ => write!(
                source,
                "const v{index} = {}; export {{ v{index} as {} }};",
                missing_export_value(name, missing),
                json!(missing)
            ),
        };
    }
    Ok((source, api))
}

/// Creates a stand-in for a library function that we lack. Calling it stops the test.
fn stub<'js>(call: &Call<'js>, url: &str, function: &'static str) -> Result<Function<'js>> {
    let url = url.to_owned();
    call.function(move |call| {
        let why = format!("`{function}()` is not supported without its library: {}", download_advice(&url));
        Err(call.stop(Exit::Script, why))
    })
}

/// Returns the functions of a real library that our replacement lacks.
fn unsupported_functions(url: &str) -> impl Iterator<Item = &'static str> {
    let names = match jslib_name(url) {
        Some("k6-utils") => {
            "check getCurrentStageIndex normalDistributionStages parseDuration tagWithCurrentStageIndex \
             tagWithCurrentStageProfile"
        }
        Some("k6-summary") => "humanizeValue",
        _ => "",
    };
    names.split_whitespace()
}

/// Whether this is a valid k6 export that we add only when a script imports it.
pub(super) fn is_added_on_import(module: &str, name: &str) -> bool {
    name == "default"
        || unsupported_functions(module).any(|function| function == name)
        || constant(module, name).is_some()
}

/// Returns JavaScript source for the value that k6 gives an import which our module lacks.
fn missing_export_value(module: &str, name: &str) -> String {
    let is_undefined = matches!(module, "k6/http" | "k6/execution") || jslib_name(module).is_some();
    let fallback = if is_undefined { "undefined" } else { "null" };
    constant(module, name).map_or(fallback.to_owned(), |text| json!(text).to_string())
}

/// Returns the value of a constant such as `TLS_1_2`. If it were undefined, the option set to it would be
/// silently ignored.
fn constant(module: &str, name: &str) -> Option<String> {
    if module != "k6/http" {
        return None;
    }
    let version = name.strip_prefix("TLS_").map(|version| format!("tls{}", version.replace('_', ".")));
    let status = ["OCSP_STATUS_", "OCSP_REASON_"].into_iter().find_map(|prefix| name.strip_prefix(prefix));
    version.or(status.map(str::to_lowercase))
}

/// Tells the user how to replace a remote import with a local file.
pub(super) fn download_advice(url: &str) -> String {
    let last_part = || url.split(['?', '#']).next()?.rsplit('/').find(|part| !part.is_empty());
    let file =
        format!("{}.js", jslib_name(url).or_else(last_part).unwrap_or("library").trim_end_matches(".js"));
    format!(
        "download it beside the script with `curl -fLo {} {}`, and import './{file}'",
        shell_word(&file),
        shell_word(url)
    )
}

/// Builds our replacement for the library `k6-summary`.
fn summary<'js>(call: &Call<'js>) -> Result<Object<'js>> {
    call.object(&[("textSummary", text_summary), ("jUnit", junit)])
}

/// `textSummary(data, options)`. The options override those in the data.
fn text_summary<'js>(call: &Call<'js>) -> Result<Value<'js>> {
    let mut data = call.json(0)?;
    let options = call.json(1)?;
    for name in ["summaryTrendStats", "summaryTimeUnit"] {
        if let Some(old) = data.pointer_mut(&format!("/options/{name}"))
            && let Some(new) = options.get(name)
        {
            old.clone_from(new);
        }
    }
    call.to_js(text::plain(&data, options["indent"].as_str().unwrap_or(" ")))
}

/// `jUnit(data, options)`
fn junit<'js>(call: &Call<'js>) -> Result<Value<'js>> {
    let data = call.json(0)?;
    let options = call.json(1)?;
    let suite = options["name"].as_str().unwrap_or("k6 thresholds");
    call.to_js(junit::document(suite, &junit::threshold_cases(&data)))
}
