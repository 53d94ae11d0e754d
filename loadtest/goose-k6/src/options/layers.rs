//! Merges the options of the configuration file, the script, the `K6_…` variables and the flags. An option in
//! a later layer replaces the earlier value entirely, so two layers' tags or thresholds are not combined.

use serde_json::{Map, Value, json};

use super::config;
use super::variables::{self, from_text};
use crate::args::{self, RunArgs};
use crate::failure::Failure;
use crate::field::{Origin, Origins, Setting};

/// The options that describe the load. A layer that has one of them replaces them all.
const LOAD_OPTIONS: [&str; 4] = ["duration", "iterations", "stages", "scenarios"];

/// The options from one source.
type Layer = Vec<Setting>;

/// Returns the merged options, and where each comes from. `names` are the options that a variable can set.
pub(super) fn merge<'a>(
    exported: Map<String, Value>,
    args: &RunArgs,
    names: impl Iterator<Item = &'a str>,
    warn: &dyn Fn(String),
) -> Result<(Value, Origins), Failure> {
    let layers = [
        config::read(args, warn)?.map_or_default(|(options, file)| layer(options, &file)),
        layer(exported, &Origin::Script),
        variables::read(args, names, warn)?,
        layer(flags(args), &Origin::Flag),
    ];

    let is_load = |setting: &Setting| LOAD_OPTIONS.contains(&setting.name.to_lowercase().as_str());
    let mut merged = Layer::new();
    for mut layer in layers {
        layer.retain(|setting| is_set(&setting.name, &setting.value));
        if layer.iter().any(is_load) {
            merged.retain(|earlier| !is_load(earlier));
        }
        for setting in layer {
            merged.retain(|earlier| !earlier.name.eq_ignore_ascii_case(&setting.name));
            merged.push(setting);
        }
    }

    let options = merged.iter().map(|setting| (&setting.name, setting.value.clone())).collect();
    let origins = merged.into_iter().map(|setting| (setting.name, setting.origin)).collect();
    Ok((options, origins))
}

/// Returns the options that the flags set.
pub(super) fn flags_only(args: &RunArgs) -> Value {
    flags(args).into_iter().filter(|(name, value)| is_set(name, value)).collect()
}

fn layer(options: impl IntoIterator<Item = (impl Into<String>, Value)>, origin: &Origin) -> Layer {
    options
        .into_iter()
        .map(|(name, value)| Setting { name: name.into(), value, origin: origin.clone() })
        .collect()
}

/// As in k6, empty tags do not override an earlier layer, but empty thresholds do.
fn is_set(name: &str, value: &Value) -> bool {
    let is_empty_tags = name.eq_ignore_ascii_case("tags") && *value == json!({});
    !value.is_null() && !is_empty_tags
}

/// Converts the flags to options. An absent flag is left out, or has a value that [`is_set`] rejects.
fn flags(args: &RunArgs) -> Vec<(&'static str, Value)> {
    let parse_flag = |name, text: &str| (name, from_text(name, text));
    let mut flags = vec![
        ("vus", args.vus.into()),
        ("iterations", args.iterations.into()),
        ("duration", args.duration.map(|time| format!("{}s", time.as_secs_f64())).into()),
        parse_flag("stages", &args.stage.join(",")),
        parse_flag("summaryTrendStats", args.summary_trend_stats.as_deref().unwrap_or_default()),
        ("out", Some(args.outputs()).filter(|outputs| !outputs.is_empty()).into()),
        ("tags", Value::from_iter(args::pairs(&args.tag))),
        ("insecureSkipTLSVerify", args.insecure_skip_tls_verify.then_some(true).into()),
    ];
    flags.extend(args.options.0.iter().map(|(name, value)| parse_flag(name, value)));
    flags
}
