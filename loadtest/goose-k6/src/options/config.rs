//! The configuration file of k6: a JSON object with options.

use std::env;
use std::path::PathBuf;

use serde_json::{Map, Value, json};

use crate::args::RunArgs;
use crate::failure::{Exit, Failure};
use crate::field::Origin;
use crate::sources;

/// The options of a file, and where they come from.
pub(super) type Config = (Map<String, Value>, Origin);

/// Reads the file that `--config` names, or else the default file of k6 if it exists.
pub(super) fn read(args: &RunArgs, warn: &dyn Fn(String)) -> Result<Option<Config>, Failure> {
    let Some(path) = args.config.clone().or_else(default_file) else { return Ok(None) };
    let path = path.to_string_lossy().into_owned();
    if path.is_empty() {
        return Err(
            Exit::Options.because("--config or K6_CONFIG is empty: name a JSON file, or leave it out")
        );
    }

    let text = sources::read_text(&path).map_err(|why| Exit::Options.because(why))?;
    let syntax_error = |line: usize, why: &str| {
        let example = r#"{ "vus": 10, "duration": "30s" }"#;
        Exit::Options.because(format!("{path}:{line}: {why}: a configuration is JSON, such as {example}"))
    };
    let mut options = match serde_json::from_str(&text) {
        Ok(Value::Object(options)) => options,
        Ok(Value::Null) => Map::new(),
        Ok(_) => return Err(syntax_error(1, "expected an object")),
        Err(error) => return Err(syntax_error(error.line(), &error.to_string())),
    };

    options.retain(|name, value| !has_no_effect(name, value));
    if args.config.is_none() && !options.is_empty() {
        let names: Vec<_> = options.keys().map(String::as_str).collect();
        warn(format!("{path}, the default configuration of k6, sets {}", names.join(", ")));
    }
    Ok(Some((options, Origin::File { path, text })))
}

/// Whether an entry can be ignored. k6 itself writes such entries when it saves the file: empty defaults, and
/// its cloud login in `collectors`.
fn has_no_effect(name: &str, value: &Value) -> bool {
    match name {
        "collectors" | "noUsageReport" => true,
        "out" if *value == json!([]) => true,
        "dns" if value.as_object().is_some_and(|dns| dns.values().all(Value::is_null)) => true,
        _ => value.is_null(),
    }
}

/// Returns k6's file in the user's configuration folder, if there is one.
fn default_file() -> Option<PathBuf> {
    let path_from_env = |name| env::var_os(name).filter(|path| !path.is_empty()).map(PathBuf::from);
    let folder = if cfg!(target_os = "macos") {
        path_from_env("HOME")?.join("Library/Application Support")
    } else {
        path_from_env("XDG_CONFIG_HOME").or_else(|| Some(path_from_env("HOME")?.join(".config")))?
    };

    // k6 still reads its legacy location.
    let files = ["k6/config.json", "loadimpact/k6/config.json"].map(|file| folder.join(file));
    files.into_iter().find(|file| file.is_absolute() && file.exists())
}
