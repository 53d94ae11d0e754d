//! The summary as text, in the layout that users of k6 know.
//!
//! It is made from the data of `handleSummary`, because a script may change that data and pass it to
//! `textSummary`.

use serde_json::{Value, json};

use super::json::{members, name_of};
use super::meetings;
use crate::metrics::BUILT_IN;
use crate::threshold::Verdict;

/// Metrics that the compact summary shows only if they have a threshold.
const DETAIL_METRICS: [&str; 8] = [
    "checks",
    "group_duration",
    "http_req_blocked",
    "http_req_connecting",
    "http_req_tls_handshaking",
    "http_req_sending",
    "http_req_waiting",
    "http_req_receiving",
];

/// Labels are padded with dots to a common width, which exceeds the longest label by this much.
const LABEL_DOTS: usize = 3;
const LABEL_WIDTH_MAX: usize = 60;

/// Formats the default summary. `is_full` includes all [`DETAIL_METRICS`].
pub(super) fn summary(data: &Value, verdicts: &[Verdict], is_full: bool) -> String {
    let mut text = String::new();
    if !verdicts.is_empty() {
        text += "\n  █ THRESHOLDS\n";
    }
    for verdicts in verdicts.chunk_by(|a, b| a.series == b.series) {
        text += &format!("\n    {}\n", verdicts[0].series);
        for Verdict { threshold, series, value, has_samples, is_met, .. } in verdicts {
            let value = format_value(data, &data["metrics"][series], *value);
            let remark = if *has_samples { "" } else { " (no samples)" };
            let source = &threshold.source;
            let stat = &threshold.stat_name;
            text += &format!("    {} '{source}' {stat}={value}{remark}\n", mark(*is_met));
        }
    }
    text += &meetings::text(data);

    text += "\n  █ TOTAL RESULTS\n";
    if let Some(totals) = data["metrics"].get("checks") {
        text += &format!(
            "\n{}\n{}",
            check_totals(data, &totals["values"]),
            format_checks(&data["root_group"], "    ")
        );
    }

    let has_verdict = |name: &str| verdicts.iter().any(|verdict| metric_name(&verdict.series) == name);
    for title in ["CUSTOM", "HTTP", "EXECUTION", "NETWORK"] {
        let lines = format_metrics(data, "  ", Marks::Hidden, |name| {
            section(name) == title && (is_full || !DETAIL_METRICS.contains(&name) || has_verdict(name))
        });
        if !lines.is_empty() {
            text += &format!("\n    {title}\n{lines}");
        }
    }
    text + "\n"
}

/// Returns all checks and all metrics, for `textSummary`.
pub(crate) fn plain(data: &Value, indent: &str) -> String {
    let checks = format_checks(&data["root_group"], &format!("{indent}    "));
    format!(
        "{checks}\n{}{}",
        format_metrics(data, &format!("{indent}  "), Marks::Shown, |_| true),
        meetings::text(data)
    )
}

/// Formats the three lines that k6 derives from the `checks` metric.
fn check_totals(data: &Value, totals: &Value) -> String {
    let passes = number(&totals["passes"]);
    let fails = number(&totals["fails"]);
    let count = passes + fails;
    let per_s = count * 1000.0 / number(&data["state"]["testRunDurationMs"]);

    let share = |part: f64| {
        json!({
            "type": "rate",
            "values": { "rate": part / count, "passes": part, "fails": count - part }
        })
    };
    let total = json!({ "type": "counter", "values": { "count": count, "rate": per_s } });
    [("checks_total", total), ("checks_succeeded", share(passes)), ("checks_failed", share(fails))]
        .map(|(name, metric)| format!("    {name:.<19}: {}\n", format_stats(data, &metric)))
        .concat()
}

/// Formats the checks of a group, followed by its indented subgroups.
fn format_checks(group: &Value, indent: &str) -> String {
    let mut text = String::new();
    for check in items(&group["checks"]) {
        let passes = number(&check["passes"]);
        let fails = number(&check["fails"]);
        text += &format!("{indent}{} {}\n", mark(fails == 0.0), name_of(check));
        if fails > 0.0 {
            let percent = (100.0 * passes / (passes + fails)).floor();
            text += &format!("{indent}  ↳  {percent}% — ✓ {passes} / ✗ {fails}\n");
        }
    }
    for subgroup in items(&group["groups"]) {
        text +=
            &format!("{indent}█ {}\n{}", name_of(subgroup), format_checks(subgroup, &format!("{indent}  ")));
    }
    text
}

/// Whether a metric with a threshold is prefixed with ✓ or ✗. As in k6, marks appear only in a summary
/// without a thresholds section. Elsewhere they would break scripts that grep for a leading metric name.
#[derive(Clone, Copy, PartialEq)]
enum Marks {
    Shown,
    Hidden,
}

/// Formats one line for each metric that `is_shown` accepts, followed by its submetrics.
fn format_metrics(data: &Value, indent: &str, marks: Marks, is_shown: impl Fn(&str) -> bool) -> String {
    let label = |name: &str| match name.split_once('{') {
        Some((_, tags)) => format!("  {{ {} }}", tags.strip_suffix('}').unwrap_or(tags)),
        None => name.to_owned(),
    };
    let mut series: Vec<_> = members(&data["metrics"]).collect();
    series.sort_by_key(|&(name, _)| (metric_name(name), name));
    let widths = series.iter().map(|(name, _)| label(name).chars().count() + LABEL_DOTS);
    let width = widths.max().unwrap_or(0).min(LABEL_WIDTH_MAX);

    let line = |(name, metric): (&str, &Value)| {
        let met: Vec<_> = members(&metric["thresholds"]).map(|(_, verdict)| verdict["ok"] == true).collect();
        let has_mark = marks == Marks::Shown && !met.is_empty();
        let sign = if has_mark { mark(met.iter().all(|&is_met| is_met)) } else { ' ' };
        format!("{indent}{sign} {:.<width$}: {}\n", label(name), format_stats(data, metric))
    };
    series.into_iter().filter(|(name, _)| is_shown(metric_name(name))).map(line).collect()
}

/// Formats the part of a metric's line after its label.
pub(super) fn format_stats(data: &Value, metric: &Value) -> String {
    let raw = |stat: &str| number(&metric["values"][stat]);
    // JSON has `null` for a number that is not finite.
    let formatted = |stat: &str| match metric["values"].get(stat) {
        Some(Value::Null) => "infinite".to_owned(),
        _ => format_value(data, metric, raw(stat)),
    };
    match metric["type"].as_str() {
        Some("counter") => format!("{:<7} {}/s", formatted("count"), formatted("rate")),
        Some("gauge") => {
            format!("{:<7} min={} max={}", formatted("value"), formatted("min"), formatted("max"))
        }
        Some("rate") => {
            format!("{:<7} {} out of {}", formatted("rate"), raw("passes"), raw("passes") + raw("fails"))
        }
        _ => {
            let stats = items(&data["options"]["summaryTrendStats"]).filter_map(Value::as_str);
            let cell = |stat| {
                format!("{stat}={:<8}", if stat == "count" { raw(stat).to_string() } else { formatted(stat) })
            };
            stats.map(cell).collect::<Vec<_>>().join(" ").trim_end().to_owned()
        }
    }
}

/// Formats a value in the unit of its metric.
pub(super) fn format_value(data: &Value, metric: &Value, value: f64) -> String {
    match metric["contains"].as_str() {
        // Rounded down, so that 99.999% does not show as 100%. The 1e-9 absorbs floating-point error.
        _ if metric["type"] == "rate" => format!("{:.2}%", (value * 10_000.0 + 1e-9).floor() / 100.0),
        Some("time") => format_time(value, data["options"]["summaryTimeUnit"].as_str()),
        Some("data") => indicatif::DecimalBytes(value as u64).to_string(),
        _ => rounded(value, 6).to_string(),
    }
}

/// Formats milliseconds in `unit`, or else in a unit that suits the value.
fn format_time(ms: f64, unit: Option<&str>) -> String {
    match (unit, ms.abs()) {
        (Some("s"), _) => format!("{:.2}s", ms / 1000.0),
        (Some("ms"), _) => format!("{ms:.2}ms"),
        (Some("us"), _) => format!("{:.2}µs", ms * 1000.0),
        (_, 0.0) => "0s".to_owned(),
        (_, ..1.0) => format!("{}µs", rounded(ms * 1000.0, 2)),
        (_, ..1000.0) => format!("{}ms", rounded(ms, 2)),
        _ => format!("{}s", rounded(ms / 1000.0, 2)),
    }
}

/// Returns the heading under which a metric appears.
fn section(metric: &str) -> &'static str {
    match metric.split('_').next() {
        _ if is_custom(metric) => "CUSTOM",
        Some("http") => "HTTP",
        Some("data") => "NETWORK",
        _ => "EXECUTION",
    }
}

/// Whether the script has declared this series' metric.
pub(super) fn is_custom(series: &str) -> bool {
    BUILT_IN.iter().all(|&(name, ..)| name != metric_name(series))
}

/// Returns a series' metric name, without the tag filter.
fn metric_name(series: &str) -> &str {
    series.split_once('{').map_or(series, |(name, _)| name)
}

fn rounded(value: f64, digits: i32) -> f64 {
    (value * 10f64.powi(digits)).round() / 10f64.powi(digits)
}

fn mark(has_passed: bool) -> char {
    if has_passed { '✓' } else { '✗' }
}

fn number(value: &Value) -> f64 {
    value.as_f64().unwrap_or(0.0)
}

pub(super) fn items(list: &Value) -> impl Iterator<Item = &Value> {
    list.as_array().into_iter().flatten()
}
