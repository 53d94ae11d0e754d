//! The summary of a test: the data that `handleSummary` receives, and the files and the text that are made
//! from it.

mod json;
mod meetings;
pub(crate) mod text;

use std::path::Path;

use md5::{Digest as _, Md5};
use serde_json::{Map, Value, json};

pub(crate) use self::json::export;
use crate::args::SummaryMode;
use crate::metrics::{Kind, Metrics, Series, Stat, ms};
use crate::test::Test;
use crate::threshold::Verdict;

/// The content for each destination: `stdout`, `stderr` or a file.
pub(crate) type Outputs = Vec<(String, Vec<u8>)>;

/// The verdict on a threshold at the end of a test.
#[derive(Debug, Clone)]
pub struct ThresholdResult {
    /// The metric and the condition, such as `http_req_duration: p(95)<500`.
    pub rule: String,
    /// The measured value with its unit, or `no samples`.
    pub observed: String,
    /// The measured value. `None` if the metric has no samples.
    pub value: Option<f64>,
    /// Whether the threshold passed by k6's rules, which also cover a metric without samples.
    pub is_met: bool,
}

impl ThresholdResult {
    pub(crate) fn of(data: &Value, verdict: &Verdict) -> Self {
        let metric = &data["metrics"][&verdict.series];
        let value = verdict.has_samples.then_some(verdict.value);
        Self {
            rule: format!("{}: {}", verdict.series, verdict.threshold.source),
            observed: value.map_or("no samples".to_owned(), |value| text::amount(data, metric, value)),
            value,
            is_met: verdict.is_met,
        }
    }
}

pub(crate) fn data(test: &Test, verdicts: &[Verdict]) -> Value {
    let mut metrics = test.metrics.lock();
    let mut all = Map::new();
    for metric in metrics.all.values_mut() {
        let [kind, unit] = metric.type_and_contains();
        for series in metric.series.iter_mut().filter(|series| series.samples > 0 || series.is_watched) {
            let values = values(test, metric.kind, series);
            all.insert(series.name.clone(), json!({ "type": kind, "contains": unit, "values": values }));
        }
    }
    for verdict in verdicts {
        all[&verdict.series]["thresholds"][&verdict.threshold.source] = json!({ "ok": verdict.is_met });
    }
    let options = test.options();
    let stats: Vec<_> = options.trend_stats.iter().map(|stat| &stat.0).collect();
    let mut data = json!({
        "metrics": all,
        "root_group": group(&metrics, "", ""),
        "options": { "summaryTrendStats": stats, "summaryTimeUnit": options.time_unit, "noColor": true },
        "state": {
            "testRunDurationMs": ms(test.elapsed()),
            "isStdOutTTY": kit_output::stdout().is_terminal(),
            "isStdErrTTY": kit_output::stderr().is_terminal(),
        },
    });
    if let Some(setup) = test.load.get().and_then(|load| load.data.as_ref()?.parse().ok()) {
        data["setup_data"] = setup;
    }
    let meeting_points = meetings::data(test);
    if !meeting_points.is_empty() {
        data["meeting_points"] = meeting_points.into();
    }
    data
}

/// Writes the files, and returns the text for the standard output. Also returns why files of `handleSummary`
/// are missing, which does not change the exit status, as in k6.
pub(crate) fn write(
    test: &Test,
    data: &Value,
    verdicts: &[Verdict],
    custom: Option<Outputs>,
) -> (String, Option<String>) {
    let save = |path: &Path, content: &[u8]| {
        let error = std::fs::write(path, content).err()?;
        let why = format!("cannot write the summary to {}: {error}", path.display());
        test.log("ERRO", &why);
        Some(why)
    };
    for warning in meetings::warnings(data) {
        test.warn(warning);
    }
    let mut stdout = match test.args.summary_mode {
        _ if custom.is_some() => String::new(),
        SummaryMode::Legacy => format!("\n{}\n", text::plain(data, " ")),
        mode => text::summary(data, verdicts, mode == SummaryMode::Full),
    };
    let mut missing = None;
    for (destination, content) in custom.unwrap_or_default() {
        match destination.as_str() {
            "stdout" | "/dev/stdout" => stdout += &String::from_utf8_lossy(&content),
            "stderr" => test.print(&String::from_utf8_lossy(&content)),
            path => {
                let error = save(Path::new(path), &content);
                missing = missing.or(error);
            }
        }
    }
    match &test.args.summary_export {
        Some(path) if path == "stdout" || path == "/dev/stdout" => stdout += &format!("{:#}\n", export(data)),
        Some(path) => {
            save(path, format!("{:#}\n", export(data)).as_bytes());
        }
        None => {}
    }
    (stdout, missing)
}

fn values(test: &Test, kind: Kind, series: &mut Series) -> Value {
    let passes = series.nonzero;
    let fails = series.samples - series.nonzero;
    let mut of = |stat| match series.stat(kind, stat, test.elapsed()) {
        // A count is `10`, not `10.0`.
        value if value == value as i64 as f64 => json!(value as i64),
        value => json!(value),
    };
    match kind {
        Kind::Counter => json!({ "count": of(Stat::Count), "rate": of(Stat::Rate) }),
        Kind::Gauge => json!({ "value": of(Stat::Value), "min": of(Stat::Min), "max": of(Stat::Max) }),
        Kind::Rate => json!({ "rate": of(Stat::Rate), "passes": passes, "fails": fails }),
        Kind::Trend => test.options().trend_stats.iter().map(|(name, stat)| (name, of(*stat))).collect(),
    }
}

fn group(metrics: &Metrics, name: &str, path: &str) -> Value {
    let id = |path: &str| hex::encode(Md5::digest(path));
    let groups = metrics.groups.keys().filter_map(|inner| {
        let (parent, name) = inner.rsplit_once("::")?;
        (parent == path).then(|| group(metrics, name, inner))
    });
    let checks = metrics.groups.get(path).into_iter().flatten().map(|(name, check)| {
        let path = format!("{path}::{name}");
        json!({ "name": name, "id": id(&path), "path": path, "passes": check.passes, "fails": check.fails })
    });
    let groups: Value = groups.collect();
    let checks: Value = checks.collect();
    json!({ "name": name, "path": path, "id": id(path), "groups": groups, "checks": checks })
}
