//! The sample files of `loadtest run --out` use k6's formats and match the summary, and write errors are
//! reported.

use std::collections::{BTreeMap, BTreeSet};
use std::io::Read as _;
use std::path::Path;
use std::process::Stdio;
use std::time::Duration;

use serde_json::{Value, json};
use testkit::{DEADLINE, end_of, eventually};
use tokio::process::Command;

use super::differential::{run_loadtest, write_files};
use super::recorded::{Facts, assert_like_k6, case_key};
use super::{echo_server, write_script};
use crate::toy::ToyShop;
use crate::{command, exit, for_each_concurrent, loadtest, run};

/// Tags with every character that JSON or CSV must quote, and requests with each kind of tag.
const TAGS_SCRIPT: &str = r#"
    import { check, group } from 'k6'; import { Counter, Gauge, Trend } from 'k6/metrics';
    const [counter, gauge, trend] = [new Counter('c_'), new Gauge('g_'), new Trend('t_', true)];
    export const options = {
      tags: { run: 'all' }, scenarios: { one: { executor: 'per-vu-iterations', vus: 2, tags: { run: 'one' } } },
      thresholds: { http_req_duration: ['p(95)<60000', 'avg<60000'], 'c_{a:b}': ['count>0'] },
    };
    export const setup = () => { http.get(__ENV.BASE_URL); };
    export const teardown = () => { counter.add(1); };
    export default () => {
      group('a "b", c', () => {
        const res = http.get(`${__ENV.BASE_URL}/?status=409&a=1,2`, { tags: { text: 'a,"b"\r\n<c>\\é\u0001😀' } });
        check(res, { ' ok, "yes"': () => true, '\\.': () => false });
      });
      http.get(__ENV.BASE_URL.replace('//', '//me:hunter2@'), { responseCallback: null });
      http.get(http.url`${__ENV.BASE_URL}/items/${__VU}`);
      http.get(`${__ENV.BASE_URL}/?status=302&location=/next`, { tags: { name: 'named' } });
      counter.add(1.5e21, { a: 'b' }); gauge.add(-2); trend.add(1e-7);
    };"#;

// The first columns of a CSV file.
const METRIC_COLUMN: usize = 0;
const TIMESTAMP_COLUMN: usize = 1;
const VALUE_COLUMN: usize = 2;

/// Reads a file, and decompresses it if its name ends with `.gz`. A missing plain file counts as empty.
fn read_text(file: &Path) -> String {
    let bytes = std::fs::read(file).unwrap_or_default();
    let mut text = String::new();
    if file.extension().is_some_and(|end| end == "gz") {
        flate2::read::GzDecoder::new(&*bytes).read_to_string(&mut text).unwrap();
        return text;
    }
    String::from_utf8(bytes).unwrap()
}

/// Returns the samples in a JSON file, without the lines that declare metrics.
fn read_points(file: &Path) -> Vec<Value> {
    read_text(file)
        .lines()
        .map(|line| line.parse::<Value>().unwrap())
        .filter(|line| line["type"] == "Point")
        .collect()
}

/// Reads CSV by the rules of RFC 4180.
fn parse_csv(text: &str) -> Vec<Vec<String>> {
    let mut rows = Vec::new();
    let mut row = vec![String::new()];
    let mut is_quoted = false;
    let mut previous = ' ';
    for character in text.chars() {
        match (character, is_quoted) {
            ('"', _) => {
                // Two quotes in a row stand for a literal one.
                if !is_quoted && previous == '"' {
                    row.last_mut().unwrap().push('"');
                }
                is_quoted = !is_quoted;
            }
            (',', false) => row.push(String::new()),
            ('\n', false) => rows.push(std::mem::replace(&mut row, vec![String::new()])),
            _ => row.last_mut().unwrap().push(character),
        }
        previous = character;
    }
    rows
}

/// Runs a script with JSON and CSV output. Returns the distinct lines of both files with their counts.
/// Timestamps and measured values are replaced by placeholders.
async fn facts(program: &mut Command, script: &Path, flags: &str) -> Facts {
    let dir = tempfile::tempdir().unwrap();
    program.args(["--no-usage-report", "--quiet", "-o", "json=o.json", "--out=csv=o.csv.gz"]).arg(script);
    let (status, output) = run(program.args(flags.split(' ')).current_dir(&dir).kill_on_drop(true)).await;
    assert_eq!(status, Some(exit::OK), "{output}");

    let mut lines = Vec::new();
    for line in read_text(&dir.path().join("o.json")).lines() {
        let mut line: Value = line.parse().unwrap();
        let metric = line["metric"].as_str().unwrap().to_owned();
        normalize_json(&metric, &mut line["data"]);
        lines.push((metric, line.to_string()));
    }
    for (index, mut row) in parse_csv(&read_text(&dir.path().join("o.csv.gz"))).into_iter().enumerate() {
        let is_header = index == 0;
        if !is_header {
            normalize_csv(&mut row);
        }
        lines.push((row[METRIC_COLUMN].clone(), json!(row).to_string()));
    }

    // Group lines that differ only in the metric, which keeps the recorded results short.
    let mut counts_by_line: BTreeMap<String, BTreeMap<String, usize>> = BTreeMap::new();
    // VU samples exist only if the test happened to take at least a second.
    for (metric, line) in lines.into_iter().filter(|(metric, _)| !metric.starts_with("vus")) {
        let line = line.replace(&format!("\"{metric}\""), "METRIC").replace('"', "'");
        *counts_by_line.entry(without_ids(&line)).or_default().entry(metric).or_default() += 1;
    }
    counts_by_line.into_iter().map(|(line, metrics)| format!("{line} {metrics:?}").replace('"', "")).collect()
}

/// Whether a metric's values are times or byte counts, which cannot be compared with those of k6.
fn is_measured(metric: &str) -> bool {
    metric.starts_with("data_")
        || metric.contains("_duration")
        || (metric.starts_with("http_req_") && metric != "http_req_failed")
}

/// Masks what differs between runs in the `data` of a JSON line.
fn normalize_json(metric: &str, data: &mut Value) {
    if let Some(time) = data.get_mut("time") {
        let is_valid = time.as_str().unwrap().parse::<timestamp::Timestamp>().is_ok();
        *time = is_valid.into();
        let value = data["value"].as_f64().unwrap();
        data["value"] = if is_measured(metric) { json!("measured") } else { json!(value) };
    }
    if let Some(Value::Array(submetrics)) = data.get_mut("submetrics") {
        submetrics.sort_by_key(Value::to_string);
    }
}

/// Masks what differs between runs in a CSV row.
fn normalize_csv(row: &mut [String]) {
    row[TIMESTAMP_COLUMN] = format!("{} digits", row[TIMESTAMP_COLUMN].len());
    if is_measured(&row[METRIC_COLUMN]) {
        let (_, decimals) = row[VALUE_COLUMN].split_once('.').unwrap();
        row[VALUE_COLUMN] = format!("{} decimals", decimals.len());
    }

    // k6 has no fixed order for the extra tags, which are in the second-to-last column.
    let tags_column = row.len() - 2;
    let sorted_tags: BTreeSet<_> = row[tags_column].split('&').collect();
    row[tags_column] = Vec::from_iter(sorted_tags).join("&");
}

/// Masks the event ids in audit URLs, because our scripts give each event a new id. A URL ends at the next
/// single quote, with which [`facts`] has replaced the double quotes.
fn without_ids(line: &str) -> String {
    let mut parts = line.split("/v1/audit/");
    let first = parts.next().unwrap().to_owned();
    parts.fold(first, |line, part| format!("{line}/v1/audit/ID{}", &part[part.find('\'').unwrap()..]))
}

#[tokio::test]
#[ignore = "slow"]
async fn the_files_have_the_metrics_fields_tags_and_counts_of_k6() {
    let tags_script = write_script(TAGS_SCRIPT);
    let echo = echo_server().await;
    let shipped = |name| Path::new(env!("CARGO_MANIFEST_DIR")).join("scripts").join(name);
    let cases = [
        (shipped("last-ticket.js"), "-e BUYERS=12"),
        (shipped("double-click.js"), "-e BUYERS=3"),
        (shipped("ramp.js"), "--vus 2 --iterations 4 -e SEATS=2 -e P95_MS=60000"),
        (tags_script.path().join("s.js"), "--tag=unused=1"),
        (tags_script.path().join("s.js"), "-e K6_SYSTEM_TAGS=status,check,scenario"),
    ];

    for_each_concurrent(cases, async |(script, flags)| {
        let facts_of = async |program: &mut Command| {
            let toy = ToyShop::start(None).await;
            let url = if script.starts_with(tags_script.path()) { echo.clone() } else { toy.base() };
            facts(program, &script, &format!("{flags} -e BASE_URL={url}")).await
        };
        let ours = facts_of(testkit::command(env!("CARGO_BIN_EXE_loadtest")).arg("run")).await;
        assert!(ours.len() > 10);
        assert!(!format!("{ours:?}").contains("hunter2"));
        assert_like_k6(&case_key(&script, &format!("--out {flags}"), exit::OK), &ours, async |mut k6| {
            facts_of(&mut k6).await
        })
        .await;
    })
    .await;
}

#[tokio::test]
#[ignore = "slow"]
async fn counts_and_percentiles_from_the_files_equal_those_of_the_summary() {
    let folder = write_script(
        "import { check } from 'k6'; import { Trend } from 'k6/metrics';
         const own = new Trend('own');
         export const options = { vus: 4, iterations: 150, summaryTrendStats: ['count', 'min', 'med', 'p(95)', 'p(99)', 'max'] };
         export default () => {
           check(http.get(`${__ENV.URL}/?status=${__ITER % 7 ? 200 : 500}`), { ok: (res) => res.status === 200 });
           own.add(__ITER < 5 ? 0 : __ITER - 9);
         };
         export const handleSummary = (data) => { own.add(1e9); return { 'summary.json': JSON.stringify(data) }; };",
    );
    let line = format!("K6_OUT=json=o.json.gz,csv=o.csv s.js -e URL={}", echo_server().await);
    let (status, _) = run_loadtest(folder.path(), &line).await;
    assert_eq!(status, Some(exit::OK));

    let summary: Value = read_text(&folder.path().join("summary.json")).parse().unwrap();
    let json_points = read_points(&folder.path().join("o.json.gz"));
    let json_samples: Vec<(&str, f64)> = json_points
        .iter()
        .map(|point| (point["metric"].as_str().unwrap(), point["data"]["value"].as_f64().unwrap()))
        .collect();
    let csv_rows = parse_csv(&read_text(&folder.path().join("o.csv")));
    let csv_samples: Vec<(&str, f64)> = csv_rows[1..]
        .iter()
        .map(|row| (row[METRIC_COLUMN].as_str(), row[VALUE_COLUMN].parse().unwrap()))
        .collect();

    for samples in [json_samples, csv_samples] {
        for (name, metric) in summary["metrics"].as_object().unwrap() {
            let is_submetric = name.contains('{');
            if is_submetric || metric["type"] == "gauge" {
                continue;
            }
            let values = samples.iter().filter(|(other, _)| *other == name).map(|(_, value)| *value);
            for (stat, value) in compute_stats(metric["type"].as_str().unwrap(), values.collect()) {
                let reported = metric["values"][stat].as_f64().unwrap();
                assert!((reported - value).abs() < 2e-6, "{name} {stat}: {value}");
            }
        }
    }
    assert_eq!(summary["metrics"]["http_req_sending"]["values"]["count"], 150);
}

/// Returns the statistics that the summary should show for a counter, rate or trend with these values.
fn compute_stats(metric_type: &str, mut values: Vec<f64>) -> Vec<(&'static str, f64)> {
    values.sort_by(f64::total_cmp);
    let count = values.len() as f64;
    let sum = values.iter().sum::<f64>();
    // Interpolate linearly between the two nearest ranks.
    let quantile = |share: f64| {
        let rank = share * (count - 1.0);
        values[rank as usize] * (1.0 - rank.fract()) + values[rank.ceil() as usize] * rank.fract()
    };
    match metric_type {
        "counter" => vec![("count", sum)],
        "rate" => vec![("passes", sum), ("fails", count - sum)],
        _ => {
            vec![
                ("count", count),
                ("min", quantile(0.0)),
                ("med", quantile(0.5)),
                ("p(95)", quantile(0.95)),
                ("p(99)", quantile(0.99)),
                ("max", quantile(1.0)),
            ]
        }
    }
}

#[tokio::test]
#[ignore = "slow"]
async fn a_file_grows_during_the_test_and_is_whole_after_ctrl_c() {
    let folder =
        write_script("export const options = { duration: '10m' }; export default () => sleep(0.01);");
    let args = "run s.js -o json=o.json -o json=o.json.gz --summary-export e.json";
    let process = command(args, folder.path()).stdout(Stdio::null()).stderr(Stdio::null()).spawn().unwrap();
    let has_samples =
        async || read_text(&folder.path().join("o.json")).contains("\"iterations\"").then_some(());
    eventually(DEADLINE, "a sample", has_samples).await;

    assert_eq!(end_of(process, Some("INT")).await.status.code(), Some(exit::K6_INTERRUPTED));

    let export: Value = read_text(&folder.path().join("e.json")).parse().unwrap();
    for name in ["o.json", "o.json.gz"] {
        let iterations = read_points(&folder.path().join(name))
            .iter()
            .filter(|point| point["metric"] == "iterations")
            .count();
        assert_eq!(export["metrics"]["iterations"]["count"], iterations, "{name}");
    }
}

#[tokio::test]
#[ignore = "slow"]
async fn a_slow_reader_gets_each_sample_from_the_standard_output() {
    let folder = write_script(
        "import { Counter } from 'k6/metrics'; const own = new Counter('own'), text = 'x'.repeat(10000);
         export default () => { for (let n = 0; n < 1000; n++) own.add(1, { text }); console.log('has ended'); };",
    );
    let (mut reader, stdout) = testkit::full_pipe().await;
    let log = std::fs::File::create(folder.path().join("log")).unwrap();
    let process =
        command("run s.js -o json --no-summary", folder.path()).stdout(stdout).stderr(log).spawn().unwrap();
    let log = || read_text(&folder.path().join("log"));
    // At the start, the log names the scenario, `default`.
    eventually(DEADLINE, "the start", async || log().contains("default").then_some(())).await;
    // Ten megabytes do not fit into the sample queue, so the script must block until they are read.
    tokio::time::sleep(Duration::from_secs(1)).await;

    assert!(!log().contains("has ended"), "the sample queue must be bounded");

    let mut samples = String::new();
    tokio::io::AsyncReadExt::read_to_string(&mut reader, &mut samples).await.unwrap();
    assert_eq!(samples.matches(r#"{"metric":"own","type":"Point""#).count(), 1000);
    assert!(end_of(process, None).await.status.success());
}

#[tokio::test]
#[ignore = "slow"]
async fn a_full_disk_fails_the_run_and_says_so() {
    if cfg!(not(target_os = "linux")) {
        return testkit::skip_on_this_system("/dev/full");
    }
    // A short run fails at its end, and a long one stops early. A missed threshold must not hide the error.
    let cases = [
        ("", "json=/dev/full"),
        ("duration: '10m'", "csv=/dev/full"),
        ("thresholds: { iterations: ['count>5'] }", "csv=full.gz"),
    ];

    for_each_concurrent(cases, async |(options, out)| {
        let folder = write_script(&format!(
            "export const options = {{ {options} }}; export default () => sleep(0.01);"
        ));
        std::os::unix::fs::symlink("/dev/full", folder.path().join("full.gz")).unwrap();
        let (status, output) =
            loadtest(&format!("run s.js -o {out} --summary-export e.json"), folder.path()).await;
        assert_eq!(status, Some(exit::K6_OTHER), "{out}");
        assert!(output.contains("No space left"), "{out}");
        assert!(read_text(&folder.path().join("e.json")).contains("\"verdict\": \"incomplete\""), "{out}");
    })
    .await;
}

#[tokio::test]
#[ignore = "slow"]
async fn each_way_to_name_an_output_works_and_a_wrong_one_is_refused_before_the_first_iteration() {
    // Each command line has `Ok((file, part of its content))` or `Err(message)`.
    let cases = [
        ("s.js --out= -o csv", Ok(("file.csv", "metric_name,"))),
        ("s.js -o csv=fileName=a.csv,timeFormat=rfc3339,saveInterval=5s", Ok(("a.csv", "\ndata_sent,20"))),
        ("K6_CSV_FILENAME=b.csv K6_OUT=csv s.js", Ok(("b.csv", "metric_name,"))),
        ("K6_OUT=influxdb s.js -o json=a,b=c.json", Ok(("a,b=c.json", "\"Point\""))),
        ("s.js -e K6_OUT=csv=a.csv,json=e.json", Ok(("e.json", "\"Point\""))),
        ("K6_OUT=influxdb s.js -e K6_OUT=json=e.json", Ok(("e.json", "\"Point\""))),
        ("s.js -e K6_OUT=influxdb -o json=o.json", Ok(("o.json", "\"Point\""))),
        ("s.js -o csv -e K6_CSV_FILENAME=e.csv", Ok(("e.csv", "metric_name,"))),
        ("s.js -e K6_WEB_DASHBOARD_EXPORT=e.html", Ok(("e.html", "Result: "))),
        ("s.js --config config.json", Ok(("c.json", "\"Point\""))),
        ("s.js -o influxdb=http://me:hunter2@db", Err("take json=FILE, csv=FILE or web-dashboard")),
        ("K6_OUT=hunter2 s.js", Err("this kind of output is not supported")),
        ("s.js -o csv=file=a.csv", Err("csv has no setting `file`")),
        ("s.js -o csv=timeFormat=iso", Err("`iso` is not a time format")),
        ("s.js -o json=missing/a.json", Err("cannot write missing/a.json")),
        ("s.js -o json=a -o csv=./a", Err("two outputs would write to ./a")),
        ("s.js -o json=a --summary-export a", Err("an output and a report would both write to a")),
        ("s.js --linger", Err("not all k6 flags are supported")),
    ];

    for_each_concurrent(cases, async |(line, expected)| {
        let script = "export default () => console.log('has run');";
        let folder = write_files(&[("s.js", script), ("config.json", r#"{ "out": ["json=c.json"] }"#)]);
        let (status, output) = run_loadtest(folder.path(), line).await;
        assert_eq!(status, Some(if expected.is_ok() { exit::OK } else { exit::K6_OTHER }), "{line}");
        assert_eq!(output.contains("has run"), expected.is_ok(), "{line}");
        match expected {
            Ok((name, part)) => {
                assert!(read_text(&folder.path().join(name)).contains(part), "{line}");
                assert!(!output.contains("WARN"), "{line}");
            }
            Err(error) => {
                assert!(output.contains(error), "{line}");
                assert!(!output.contains("hunter2"), "{line}");
                assert!(!output.contains("'-- "), "clap's tip to use `--` would mislead: {line}");
            }
        }
    })
    .await;
}
