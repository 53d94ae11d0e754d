//! Reads the data of `handleSummary`, and converts it to the older form that `--summary-export` writes.

use serde_json::{Value, json};

pub(crate) fn export(data: &Value) -> Value {
    let metrics = members(&data["metrics"]).map(|(name, metric)| {
        let is_rate = metric["type"] == "rate";
        let mut values: Value = members(&metric["values"])
            .map(|(stat, value)| (if is_rate && stat == "rate" { "value" } else { stat }, value.clone()))
            .collect();
        for (source, verdict) in members(&metric["thresholds"]) {
            // Here `true` means that the threshold was missed.
            values["thresholds"][source] = (verdict["ok"] == false).into();
        }
        (name, values)
    });
    let mut export =
        json!({ "metrics": Value::from_iter(metrics), "root_group": by_name(&data["root_group"]) });
    for name in ["setup_data", "meeting_points"] {
        if let Some(member) = data.get(name) {
            export[name] = member.clone();
        }
    }
    export
}

/// Replaces the lists of groups and checks with objects.
fn by_name(value: &Value) -> Value {
    match value {
        Value::Array(items) => items.iter().map(|item| (name_of(item), by_name(item))).collect(),
        Value::Object(members) => members.iter().map(|(key, member)| (key, by_name(member))).collect(),
        other => other.clone(),
    }
}

pub(super) fn members(object: &Value) -> impl Iterator<Item = (&str, &Value)> {
    object.as_object().into_iter().flatten().map(|(key, value)| (key.as_str(), value))
}

pub(super) fn name_of(item: &Value) -> &str {
    item["name"].as_str().unwrap_or_default()
}
