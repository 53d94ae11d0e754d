//! Reads the data of `handleSummary`, and converts it to the older form that `--summary-export` writes.

use serde_json::{Value, json};

/// Converts the summary data to the format of `--summary-export`.
pub(crate) fn export(data: &Value) -> Value {
    let metrics = members(&data["metrics"]).map(|(name, metric)| (name, export_metric(metric)));
    let mut export =
        json!({ "metrics": Value::from_iter(metrics), "root_group": key_by_name(&data["root_group"]) });
    for name in ["setup_data", "meeting_points"] {
        if let Some(member) = data.get(name) {
            export[name] = member.clone();
        }
    }
    export
}

/// Flattens a metric into one object with its statistics and thresholds.
fn export_metric(metric: &Value) -> Value {
    let is_rate = metric["type"] == "rate";
    let mut exported = json!({});
    for (stat, value) in members(&metric["values"]) {
        let key = if is_rate && stat == "rate" { "value" } else { stat };
        exported[key] = value.clone();
    }
    for (condition, verdict) in members(&metric["thresholds"]) {
        let is_missed = verdict["ok"] == false;
        exported["thresholds"][condition] = is_missed.into();
    }
    exported
}

/// Recursively replaces the lists of groups and checks with objects keyed by name.
fn key_by_name(value: &Value) -> Value {
    match value {
        Value::Array(items) => items.iter().map(|item| (name_of(item), key_by_name(item))).collect(),
        Value::Object(members) => members.iter().map(|(key, member)| (key, key_by_name(member))).collect(),
        other => other.clone(),
    }
}

/// Iterates over an object's members. Any other value has none.
pub(super) fn members(object: &Value) -> impl Iterator<Item = (&str, &Value)> {
    object.as_object().into_iter().flatten().map(|(key, value)| (key.as_str(), value))
}

/// Returns the name of a group or a check.
pub(super) fn name_of(item: &Value) -> &str {
    item["name"].as_str().unwrap_or_default()
}
