//! A script's own checks and metrics, as plain lists for a report. They come from the summary's data, so
//! the two cannot disagree.

use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::json::{members, name_of};
use super::text::{format_stats, is_custom, items};

/// How often one of the script's checks passed and failed.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct CheckResult {
    /// The enclosing groups, outermost first.
    pub groups: Vec<String>,
    /// The check's description in the script.
    pub name: String,
    /// How often its condition was true.
    pub passes: u64,
    /// How often its condition was false.
    pub fails: u64,
}

impl CheckResult {
    /// Returns the groups and the name, as in `checkout › got a ticket`.
    pub fn label(&self) -> String {
        let groups: String = self.groups.iter().map(|group| format!("{group} › ")).collect();
        groups + &self.name
    }
}

/// A metric that the script has declared, or a submetric of it.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct CustomMetric {
    /// A submetric's name includes its tags, as in `tickets{event:gala}`.
    pub name: String,
    /// `counter`, `gauge`, `rate` or `trend`.
    #[serde(rename = "type")]
    pub kind: String,
    /// The statistics, as `handleSummary` receives them.
    pub values: Value,
    /// The statistics, in the summary's units.
    pub text: String,
}

/// Returns the checks of a group and its subgroups. `path` names the group, and is empty for the root.
pub(crate) fn checks(group: &Value, path: &[String]) -> Vec<CheckResult> {
    let own = items(&group["checks"]).map(|check| CheckResult {
        groups: path.to_vec(),
        name: name_of(check).to_owned(),
        passes: check["passes"].as_u64().unwrap_or(0),
        fails: check["fails"].as_u64().unwrap_or(0),
    });
    let nested = items(&group["groups"])
        .flat_map(|subgroup| checks(subgroup, &[path, &[name_of(subgroup).to_owned()]].concat()));
    own.chain(nested).collect()
}

pub(crate) fn custom_metrics(data: &Value) -> Vec<CustomMetric> {
    members(&data["metrics"])
        .filter(|(name, _)| is_custom(name))
        .map(|(name, metric)| CustomMetric {
            name: name.to_owned(),
            kind: metric["type"].as_str().unwrap_or_default().to_owned(),
            values: metric["values"].clone(),
            text: describe(data, metric),
        })
        .collect()
}

/// Formats a metric's statistics without the summary's padding, which a rendered report would collapse.
fn describe(data: &Value, metric: &Value) -> String {
    let text = format_stats(data, metric).split_whitespace().collect::<Vec<_>>().join(" ");
    // Only a trend labels its first value.
    if metric["type"] == "trend" { text } else { text.replacen(' ', ", ", 1) }
}
