//! The summary of a test: the data that `handleSummary` receives, and the files and the text that are made
//! from it.

mod json;
pub mod junit;
mod meetings;
pub(crate) mod results;
pub(crate) mod text;

use std::path::Path;

use md5::{Digest as _, Md5};
use serde_json::{Map, Value, json};

pub(crate) use self::json::export;
use crate::args::SummaryMode;
use crate::metrics::{Group, Kind, Series, Stat, ms};
use crate::test::Test;
use crate::threshold::Verdict;

/// The content for each destination: `stdout`, `stderr` or a file.
pub(crate) type Outputs = Vec<(String, Vec<u8>)>;

/// The verdict on a threshold at the end of a test.
#[derive(Debug, Clone)]
pub struct ThresholdResult {
    /// The metric's name, without tags.
    pub metric: String,
    /// The metric and the condition, such as `http_req_duration: p(95)<500`.
    pub rule: String,
    /// The measured value with its unit, or `no samples`.
    pub observed: String,
    /// The measured value. `None` if the metric has no samples, unless it is one of the runner's counters.
    pub value: Option<f64>,
    /// Whether the threshold passed by k6's rules, which also cover a metric without samples.
    pub is_met: bool,
}

impl ThresholdResult {
    pub(crate) fn new(data: &Value, verdict: &Verdict) -> Self {
        let metric = &data["metrics"][&verdict.series];
        let value = verdict.is_measured.then_some(verdict.value);
        Self {
            metric: verdict.metric.clone(),
            rule: format!("{}: {}", verdict.series, verdict.threshold.source),
            observed: value.map_or("no samples".to_owned(), |value| text::format_value(data, metric, value)),
            value,
            is_met: verdict.is_met,
        }
    }
}

/// Builds the argument of `handleSummary`, from which every form of the summary is made.
pub(crate) fn data(test: &Test, verdicts: &[Verdict]) -> Value {
    let mut metrics = test.metrics.lock();
    let mut metrics_json = Map::new();
    for metric in metrics.all.values_mut() {
        let [kind, unit] = metric.type_and_contains();
        for series in metric.series.iter_mut().filter(|series| series.samples > 0 || series.is_always_shown) {
            let values = series_values(test, metric.kind, series);
            metrics_json
                .insert(series.name.clone(), json!({ "type": kind, "contains": unit, "values": values }));
        }
    }
    for verdict in verdicts {
        metrics_json[&verdict.series]["thresholds"][&verdict.threshold.source] =
            json!({ "ok": verdict.is_met });
    }

    let options = test.options();
    let stats: Vec<_> = options.trend_stats.iter().map(|(name, _)| name).collect();
    let mut data = json!({
        "metrics": metrics_json,
        "root_group": group_data(&metrics.root_group, "", ""),
        "options": { "summaryTrendStats": stats, "summaryTimeUnit": options.time_unit, "noColor": true },
        "state": {
            "testRunDurationMs": ms(test.elapsed()),
            "isStdOutTTY": kit_output::stdout().is_terminal(),
            "isStdErrTTY": kit_output::stderr().is_terminal(),
        },
    });

    if let Some(setup) = test.load.get().and_then(|load| load.setup_data.as_ref()?.parse().ok()) {
        data["setup_data"] = setup;
    }
    let meeting_points = meetings::data(test);
    if !meeting_points.is_empty() {
        data["meeting_points"] = meeting_points.into();
    }
    data
}

/// Writes the summary's files. `custom` is what `handleSummary` returned. Returns the text for standard
/// output, and the first error in writing a `custom` file. As in k6, that error does not change the exit
/// status.
pub(crate) fn write(
    test: &Test,
    data: &Value,
    verdicts: &[Verdict],
    custom: Option<Outputs>,
) -> (String, Option<String>) {
    let save = |path: &Path, content: &[u8]| {
        std::fs::write(path, content)
            .map_err(|error| format!("cannot write the summary to {}: {error}", path.display()))
            .inspect_err(|message| test.log("ERRO", message))
    };
    for warning in meetings::warnings(data) {
        test.warn(warning);
    }

    let mut stdout = match test.args.summary_mode {
        _ if custom.is_some() => String::new(),
        SummaryMode::Legacy => format!("\n{}\n", text::plain(data, " ")),
        mode => text::summary(data, verdicts, mode == SummaryMode::Full),
    };
    let mut first_error = None;
    for (destination, content) in custom.unwrap_or_default() {
        match destination.as_str() {
            "stdout" | "/dev/stdout" => stdout += &String::from_utf8_lossy(&content),
            "stderr" => test.print(&String::from_utf8_lossy(&content)),
            path => {
                let error = save(Path::new(path), &content).err();
                first_error = first_error.or(error);
            }
        }
    }

    match &test.args.summary_export {
        Some(path) if path == "stdout" || path == "/dev/stdout" => stdout += &format!("{:#}\n", export(data)),
        Some(path) => {
            // A failed export is only logged.
            let _ = save(path, format!("{:#}\n", export(data)).as_bytes());
        }
        None => {}
    }
    (stdout, first_error)
}

/// Returns the statistics that the summary shows for this kind of metric.
fn series_values(test: &Test, kind: Kind, series: &mut Series) -> Value {
    let passes = series.nonzero;
    let fails = series.samples - series.nonzero;
    let mut compute = |stat| match series.stat(kind, stat, test.elapsed()) {
        // A count is `10`, not `10.0`.
        value if value == value as i64 as f64 => json!(value as i64),
        value => json!(value),
    };
    match kind {
        Kind::Counter => json!({ "count": compute(Stat::Count), "rate": compute(Stat::Rate) }),
        Kind::Gauge => {
            json!({ "value": compute(Stat::Value), "min": compute(Stat::Min), "max": compute(Stat::Max) })
        }
        Kind::Rate => json!({ "rate": compute(Stat::Rate), "passes": passes, "fails": fails }),
        Kind::Trend => test.options().trend_stats.iter().map(|(name, stat)| (name, compute(*stat))).collect(),
    }
}

/// Returns a group with its checks and subgroups. A path looks like `::outer::inner`, and is empty for the
/// root.
fn group_data(group: &Group, name: &str, path: &str) -> Value {
    let id = |path: &str| hex::encode(Md5::digest(path));
    let groups =
        group.subgroups().map(|(name, subgroup)| group_data(subgroup, name, &format!("{path}::{name}")));
    let checks = group.checks.iter().map(|(name, check)| {
        let path = format!("{path}::{name}");
        json!({ "name": name, "id": id(&path), "path": path, "passes": check.passes, "fails": check.fails })
    });
    let groups: Value = groups.collect();
    let checks: Value = checks.collect();
    json!({ "name": name, "path": path, "id": id(path), "groups": groups, "checks": checks })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::metrics::Metrics;

    #[test]
    fn the_summary_visits_each_group_once() {
        let paths: Vec<_> =
            (0..100).map(|number| format!("::outer {}::inner {number}", number % 10)).collect();
        let mut metrics = Metrics::new();
        for path in &paths {
            metrics.add_check(path, "sold", true);
        }

        let data = group_data(&metrics.root_group, "", "");
        assert_eq!(data["groups"][9]["groups"][9]["checks"][0]["path"], "::outer 9::inner 99::sold");
        assert_eq!(metrics.group("::outer 0").visits.get(), 1);
        assert!(paths.iter().all(|path| metrics.group(path).visits.get() == 1));
    }
}
