//! Merges the options of the script, the `K6_…` variables and the flags. A later one replaces an earlier one.

use std::collections::BTreeMap;

use serde_json::{Map, Value, json};

use crate::args::{self, RunArgs};

/// The options that describe the load. A layer that has one of them replaces them all.
const LOAD: [&str; 4] = ["duration", "iterations", "stages", "scenarios"];

/// Returns the merged options. `names` are the options that a variable can set.
pub(super) fn merge<'a>(
    mut options: Map<String, Value>,
    env: &BTreeMap<String, String>,
    args: &RunArgs,
    names: impl Iterator<Item = &'a str>,
) -> Map<String, Value> {
    let variable = |name: &'a str| {
        let mut variables = env.iter().filter_map(|(key, text)| Some((key.strip_prefix("K6_")?, text)));
        let (_, text) = variables.find(|(key, _)| key.replace('_', "").eq_ignore_ascii_case(name))?;
        Some((name, from_text(name, text)))
    };
    for mut layer in [names.filter_map(variable).collect(), flags(args)] {
        layer.retain(|(_, value)| !value.is_null());
        if layer.iter().any(|(name, _)| LOAD.contains(name)) {
            options.retain(|key, _| !LOAD.contains(&key.to_lowercase().as_str()));
        }
        for (name, value) in layer {
            options.retain(|key, _| !key.eq_ignore_ascii_case(name));
            options.insert(name.to_owned(), value);
        }
    }
    options
}

fn flags(args: &RunArgs) -> Vec<(&'static str, Value)> {
    let text = |name, text: &str| (name, from_text(name, text));
    vec![
        ("vus", args.vus.into()),
        ("iterations", args.iterations.into()),
        ("duration", args.duration.map(|time| format!("{}s", time.as_secs_f64())).into()),
        text("stages", &args.stage.join(",")),
        text("summaryTrendStats", args.summary_trend_stats.as_deref().unwrap_or_default()),
        ("tags", (!args.tag.is_empty()).then(|| Value::from_iter(args::pairs(&args.tag))).into()),
        ("insecureSkipTLSVerify", args.insecure_skip_tls_verify.then_some(true).into()),
    ]
}

fn from_text(name: &str, text: &str) -> Value {
    let items = text.split(',').map(str::trim);
    let stage = |stage: &str| match stage.split_once(':') {
        Some((duration, target)) => json!({ "duration": duration, "target": from_text("target", target) }),
        None => json!({ "duration": stage }),
    };
    match name {
        _ if text.is_empty() => Value::Null,
        "stages" => items.map(stage).collect(),
        "summaryTrendStats" | "systemTags" => items.collect(),
        _ => text.parse().unwrap_or_else(|_| text.into()),
    }
}
