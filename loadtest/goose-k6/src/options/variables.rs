//! Reads the `K6_…` environment variables. They set options, flags and outputs. Unknown ones get a warning.
//!
//! A warning never shows the value, which may be a secret.

use std::collections::BTreeMap;

use clap::CommandFactory as _;
use serde_json::{Value, json};

use crate::args::{self, RunArgs};
use crate::failure::{Exit, Failure};
use crate::field::{Origin, Setting};
use crate::web_dashboard;

/// The options for which k6 reads no variable.
const WITHOUT_VARIABLE: [&str; 3] = ["executionSegment", "executionSegmentSequence", "tlsVersion"];

/// Prefixes of the variables that `output` and `web_dashboard` read.
const OUTPUT_PREFIXES: [&str; 2] = ["K6_CSV_", web_dashboard::VARIABLE];

/// Returns the options that are set by variables. `options` lists the option names to look for.
pub(super) fn read<'a>(
    args: &RunArgs,
    options: impl Iterator<Item = &'a str>,
    warn: &dyn Fn(String),
) -> Result<Vec<Setting>, Failure> {
    let options: BTreeMap<_, _> = options
        .filter(|name| !WITHOUT_VARIABLE.contains(name))
        .map(|name| (variable_name(name), name))
        .collect();
    let command = RunArgs::command();
    let sets_flag = |name: &str| {
        command.get_arguments().any(|flag| flag.get_env().is_some_and(|variable| variable == name))
    };
    let sets_output =
        |name: &str| name == "K6_OUT" || OUTPUT_PREFIXES.iter().any(|prefix| name.starts_with(prefix));

    for (name, _) in args::pairs(&args.env).filter(|(name, _)| name.starts_with("K6_")) {
        // In k6, `-e` comes too late to set a flag, and with `--include-system-env-vars=false` it sets no
        // option either.
        if (sets_flag(&name) && !sets_output(&name)) || !args.include_system_env_vars {
            warn(format!("-e {name} only reaches the script: set this variable in the environment"));
        }
    }

    let mut layer = Vec::new();
    let sets_option = |name: &str| name.starts_with("K6_") && !sets_flag(name) && !sets_output(name);
    for (name, text) in args.variables().iter().filter(|(name, _)| sets_option(name)) {
        let invalid = |why: &str| Exit::Options.because(format!("{name}: {why}"));

        // A name also matches if it differs only in case or underscores.
        let matches_name =
            |canonical: &String| canonical.replace('_', "").eq_ignore_ascii_case(&name.replace('_', ""));
        let (option, value) = match options.iter().find(|(canonical, _)| matches_name(canonical)) {
            Some((canonical, option)) => {
                if canonical != name {
                    warn(format!("{name} applies here, but k6 reads only {canonical}"));
                }
                (*option, from_text(option, text))
            }
            None if name == "K6_TAGS" => {
                ("tags", parse_tags(text).ok_or_else(|| invalid("write tags as name:value,name:value"))?)
            }
            // k6 cannot parse conditions from this variable, and would drop all thresholds.
            None if name == "K6_THRESHOLDS" && !text.is_empty() => {
                return Err(invalid(
                    "this variable is not supported: put the thresholds into a file for --config",
                ));
            }
            None => {
                warn(format!("{name}: this variable has no effect, unless the script reads it"));
                continue;
            }
        };
        layer.push(Setting { name: option.to_owned(), value, origin: Origin::Variable(name.clone()) });
    }
    Ok(layer)
}

/// Converts the text of a variable or a flag to the value of an option.
pub(super) fn from_text(option: &str, text: &str) -> Value {
    let items = text.split(',').map(str::trim);
    let stage = |stage: &str| match stage.split_once(':') {
        Some((duration, target)) => json!({ "duration": duration, "target": from_text("target", target) }),
        None => json!({ "duration": stage }),
    };
    match option {
        _ if text.is_empty() => Value::Null,
        "stages" => items.map(stage).collect(),
        "summaryTrendStats" | "systemTags" => items.collect(),
        "userAgent" => text.into(),
        _ => text.parse().unwrap_or_else(|_| text.into()),
    }
}

/// Parses `name:value,name:value`. As in k6, spaces belong to the name or the value, and a value has no
/// colon.
fn parse_tags(text: &str) -> Option<Value> {
    if text.trim().is_empty() {
        return Some(Value::Null);
    }
    text.split(',').map(|tag| tag.split_once(':').filter(|(_, value)| !value.contains(':'))).collect()
}

/// Returns `K6_NO_VU_CONNECTION_REUSE` for `noVUConnectionReuse`.
fn variable_name(option: &str) -> String {
    // Each capital starts a new word, so first rewrite what must stay one word.
    let words =
        option.replace("TLS", "Tls").replace("VU", "Vu").replace("IP", "Ip").replace("tlsAuth", "tlsauth");
    let mut name = "K6_".to_owned();
    for letter in words.chars() {
        if letter.is_uppercase() {
            name.push('_');
        }
        name.push(letter.to_ascii_uppercase());
    }
    name
}
