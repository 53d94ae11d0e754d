//! Merges the options of the configuration file, the script, the `K6_…` variables and the flags. A later one
//! replaces an earlier one as a whole: tags and thresholds of two layers are not combined.

use serde_json::{Map, Value, json};

use super::config;
use super::variables::{self, from_text};
use crate::args::{self, RunArgs};
use crate::failure::Failure;
use crate::field::{Origin, Origins};

/// The options that describe the load. A layer that has one of them replaces them all.
const LOAD: [&str; 4] = ["duration", "iterations", "stages", "scenarios"];

type Layer = Vec<(String, Value, Origin)>;

/// Returns the merged options, and where each comes from. `names` are the options that a variable can set.
pub(super) fn merge<'a>(
    exported: Map<String, Value>,
    args: &RunArgs,
    names: impl Iterator<Item = &'a str>,
    warn: &dyn Fn(String),
) -> Result<(Value, Origins), Failure> {
    let layers = [
        config::read(args, warn)?.map(|(options, file)| layer(options, &file)).unwrap_or_default(),
        layer(exported, &Origin::Script),
        variables::read(args, names, warn)?,
        layer(flags(args), &Origin::Flag),
    ];
    let is_load = |name: &str| LOAD.contains(&name.to_lowercase().as_str());
    let mut merged = Layer::new();
    for mut layer in layers {
        layer.retain(|(name, value, _)| is_set(name, value));
        if layer.iter().any(|(name, ..)| is_load(name)) {
            merged.retain(|(name, ..)| !is_load(name));
        }
        for option in layer {
            merged.retain(|(name, ..)| !name.eq_ignore_ascii_case(&option.0));
            merged.push(option);
        }
    }
    let options = merged.iter().map(|(name, value, _)| (name, value.clone())).collect();
    Ok((options, merged.into_iter().map(|(name, _, origin)| (name, origin)).collect()))
}

fn layer(options: impl IntoIterator<Item = (impl Into<String>, Value)>, origin: &Origin) -> Layer {
    options.into_iter().map(|(name, value)| (name.into(), value, origin.clone())).collect()
}

/// As in k6, empty tags do not override an earlier layer, but empty thresholds do.
fn is_set(name: &str, value: &Value) -> bool {
    !(value.is_null() || (name.eq_ignore_ascii_case("tags") && *value == json!({})))
}

fn flags(args: &RunArgs) -> Vec<(&'static str, Value)> {
    let text = |name, text: &str| (name, from_text(name, text));
    let mut flags = vec![
        ("vus", args.vus.into()),
        ("iterations", args.iterations.into()),
        ("duration", args.duration.map(|time| format!("{}s", time.as_secs_f64())).into()),
        text("stages", &args.stage.join(",")),
        text("summaryTrendStats", args.summary_trend_stats.as_deref().unwrap_or_default()),
        ("out", Some(args.outputs()).filter(|outputs| !outputs.is_empty()).into()),
        ("tags", Value::from_iter(args::pairs(&args.tag))),
        ("insecureSkipTLSVerify", args.insecure_skip_tls_verify.then_some(true).into()),
    ];
    flags.extend(args.options.0.iter().map(|(name, value)| text(name, value)));
    flags
}
