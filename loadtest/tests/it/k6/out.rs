//! `--out` files use k6's formats and match the summary, and write errors are reported.

use std::collections::BTreeMap;
use std::io::Read as _;
use std::path::Path;
use std::process::Stdio;
use std::time::Duration;

use serde_json::{Value, json};
use testkit::{DEADLINE, end_of, eventually};
use tokio::process::Command;

use super::differential::{folder, ours};
use super::recorded::{Facts, assert_like_k6, case};
use super::{echo_server, script};
use crate::toy::ToyShop;
use crate::{command, for_each_at_once, loadtest, run};

/// Tags with every character that JSON or CSV must quote, and requests with each kind of tag.
const TAGS: &str = r#"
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

fn text(file: &Path) -> String {
    let (bytes, mut text) = (std::fs::read(file).unwrap_or_default(), String::new());
    if file.extension().is_some_and(|end| end == "gz") {
        flate2::read::GzDecoder::new(&*bytes).read_to_string(&mut text).unwrap();
        return text;
    }
    String::from_utf8(bytes).unwrap()
}

fn points(file: &Path) -> Vec<Value> {
    text(file)
        .lines()
        .map(|line| line.parse::<Value>().unwrap())
        .filter(|line| line["type"] == "Point")
        .collect()
}

/// Reads CSV by the rules of RFC 4180.
fn rows(text: &str) -> Vec<Vec<String>> {
    let (mut rows, mut row, mut is_quoted, mut last) = (Vec::new(), vec![String::new()], false, ' ');
    for sign in text.chars() {
        match (sign, is_quoted) {
            ('"', _) => {
                row.last_mut().unwrap().extend((!is_quoted && last == '"').then_some('"'));
                is_quoted = !is_quoted;
            }
            (',', false) => row.push(String::new()),
            ('\n', false) => rows.push(std::mem::replace(&mut row, vec![String::new()])),
            _ => row.last_mut().unwrap().push(sign),
        }
        last = sign;
    }
    rows
}

/// Returns the distinct lines of both files with their counts. Timestamps and measured values are replaced by
/// placeholders.
async fn facts(program: &mut Command, script: &Path, flags: &str) -> Facts {
    let out = tempfile::tempdir().unwrap();
    program.args(["--no-usage-report", "--quiet", "-o", "json=o.json", "--out=csv=o.csv.gz"]).arg(script);
    let (status, printed) = run(program.args(flags.split(' ')).current_dir(&out).kill_on_drop(true)).await;
    assert_eq!(status, Some(0), "{printed}");
    let is_measured = |metric: &str| {
        metric.starts_with("data_")
            || metric.contains("_duration")
            || (metric.starts_with("http_req_") && metric != "http_req_failed")
    };
    let mut lines = Vec::new();
    for line in text(&out.path().join("o.json")).lines() {
        let mut line: Value = line.parse().unwrap();
        let metric = line["metric"].as_str().unwrap().to_owned();
        if let Some(time) = line["data"].get_mut("time") {
            *time = chrono::DateTime::parse_from_rfc3339(time.as_str().unwrap()).is_ok().into();
            let value = line["data"]["value"].as_f64().unwrap();
            line["data"]["value"] = if is_measured(&metric) { json!("measured") } else { json!(value) };
        }
        line["data"]
            .get_mut("submetrics")
            .and_then(Value::as_array_mut)
            .into_iter()
            .for_each(|it| it.sort_by_key(Value::to_string));
        lines.push((metric, line.to_string()));
    }
    for (at, mut row) in rows(&text(&out.path().join("o.csv.gz"))).into_iter().enumerate() {
        if at > 0 {
            row[1] = format!("{} digits", row[1].len());
            if is_measured(&row[0]) {
                row[2] = format!("{} decimals", row[2].split_once('.').unwrap().1.len());
            }
            // k6 has no fixed order for these tags.
            let extra = row.len() - 2;
            row[extra] = row[extra]
                .split('&')
                .collect::<std::collections::BTreeSet<_>>()
                .into_iter()
                .collect::<Vec<_>>()
                .join("&");
        }
        lines.push((row[0].clone(), json!(row).to_string()));
    }
    // Group lines that differ only in the metric, which keeps the recorded results short.
    let mut kinds: BTreeMap<String, BTreeMap<String, usize>> = BTreeMap::new();
    // VU samples exist only if the test happened to take at least a second.
    for (metric, line) in lines.into_iter().filter(|(metric, _)| !metric.starts_with("vus")) {
        let line = line.replace(&format!("\"{metric}\""), "METRIC").replace('"', "'");
        *kinds.entry(without_ids(&line)).or_default().entry(metric).or_default() += 1;
    }
    kinds.into_iter().map(|(line, metrics)| format!("{line} {metrics:?}").replace('"', "")).collect()
}

/// Our scripts give each event a new id.
fn without_ids(line: &str) -> String {
    let mut parts = line.split("/v1/audit/");
    let first = parts.next().unwrap().to_owned();
    parts.fold(first, |line, part| format!("{line}/v1/audit/ID{}", &part[part.find('\'').unwrap()..]))
}

#[thorough::only]
#[tokio::test]
async fn the_files_have_the_metrics_fields_tags_and_counts_of_k6() {
    let (own, echo) = (script(TAGS), echo_server().await);
    let shipped = |name| Path::new(env!("CARGO_MANIFEST_DIR")).join("scripts").join(name);
    let cases = [
        (shipped("last-ticket.js"), "-e BUYERS=12"),
        (shipped("double-click.js"), "-e BUYERS=3"),
        (shipped("ramp.js"), "--vus 2 --iterations 4 -e SEATS=2 -e P95_MS=60000"),
        (own.path().join("s.js"), "--tag=unused=1"),
        (own.path().join("s.js"), "-e K6_SYSTEM_TAGS=status,check,scenario"),
    ];
    for_each_at_once(cases, async |(script, flags)| {
        let facts = async |program: &mut Command| {
            let toy = ToyShop::start(None).await;
            let url = if script.starts_with(own.path()) { echo.clone() } else { toy.base() };
            facts(program, &script, &format!("{flags} -e BASE_URL={url}")).await
        };
        let ours = facts(testkit::command(env!("CARGO_BIN_EXE_loadtest")).arg("run")).await;
        assert!(ours.len() > 10);
        assert!(!format!("{ours:?}").contains("hunter2"));
        assert_like_k6(&case(&script, &format!("--out {flags}"), 0), &ours, async |mut k6| {
            facts(&mut k6).await
        })
        .await;
    })
    .await;
}

#[thorough::only]
#[tokio::test]
async fn counts_and_percentiles_from_the_files_equal_those_of_the_summary() {
    let folder = script(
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
    assert_eq!(ours(folder.path(), &line).await.0, Some(0));
    let summary: Value = text(&folder.path().join("summary.json")).parse().unwrap();
    let of_json = points(&folder.path().join("o.json.gz"));
    let of_json =
        of_json.iter().map(|it| (it["metric"].as_str().unwrap(), it["data"]["value"].as_f64().unwrap()));
    let of_csv = rows(&text(&folder.path().join("o.csv")));
    let of_csv = of_csv[1..].iter().map(|row| (row[0].as_str(), row[2].parse().unwrap()));
    for samples in [of_json.collect::<Vec<_>>(), of_csv.collect()] {
        let metrics = summary["metrics"].as_object().unwrap().iter();
        for (name, metric) in
            metrics.filter(|(name, metric)| !name.contains('{') && metric["type"] != "gauge")
        {
            let mut values: Vec<f64> = samples.iter().filter(|it| it.0 == name).map(|it| it.1).collect();
            values.sort_by(f64::total_cmp);
            let (count, sum) = (values.len() as f64, values.iter().sum::<f64>());
            let at = |share: f64| {
                let rank = share * (count - 1.0);
                values[rank as usize] * (1.0 - rank.fract()) + values[rank.ceil() as usize] * rank.fract()
            };
            let expected = match metric["type"].as_str().unwrap() {
                "counter" => vec![("count", sum)],
                "rate" => vec![("passes", sum), ("fails", count - sum)],
                _ => vec![
                    ("count", count),
                    ("min", at(0.0)),
                    ("med", at(0.5)),
                    ("p(95)", at(0.95)),
                    ("p(99)", at(0.99)),
                    ("max", at(1.0)),
                ],
            };
            for (stat, value) in expected {
                assert!(
                    (metric["values"][stat].as_f64().unwrap() - value).abs() < 2e-6,
                    "{name} {stat}: {value}"
                );
            }
        }
    }
    assert_eq!(summary["metrics"]["http_req_sending"]["values"]["count"], 150);
}

#[thorough::only]
#[tokio::test]
async fn a_file_grows_during_the_test_and_is_whole_after_ctrl_c() {
    let folder = script("export const options = { duration: '10m' }; export default () => sleep(0.01);");
    let words = "run s.js -o json=o.json -o json=o.json.gz --summary-export e.json";
    let test = command(words, folder.path()).stdout(Stdio::null()).stderr(Stdio::null()).spawn().unwrap();
    let has_samples = async || text(&folder.path().join("o.json")).contains("\"iterations\"").then_some(());
    eventually(DEADLINE, "a sample", has_samples).await;
    assert_eq!(end_of(test, Some("INT")).await.status.code(), Some(105));
    let export: Value = text(&folder.path().join("e.json")).parse().unwrap();
    for name in ["o.json", "o.json.gz"] {
        let iterations =
            points(&folder.path().join(name)).iter().filter(|it| it["metric"] == "iterations").count();
        assert_eq!(export["metrics"]["iterations"]["count"], iterations, "{name}");
    }
}

#[thorough::only]
#[tokio::test]
async fn a_slow_reader_gets_each_sample_from_the_standard_output() {
    let folder = script(
        "import { Counter } from 'k6/metrics'; const own = new Counter('own'), text = 'x'.repeat(10000);
         export default () => { for (let n = 0; n < 1000; n++) own.add(1, { text }); console.log('has ended'); };",
    );
    let (mut reader, stdout) = testkit::full_pipe().await;
    let log = std::fs::File::create(folder.path().join("log")).unwrap();
    let test =
        command("run s.js -o json --no-summary", folder.path()).stdout(stdout).stderr(log).spawn().unwrap();
    let log = || text(&folder.path().join("log"));
    eventually(DEADLINE, "the start", async || log().contains("default").then_some(())).await;
    // Ten megabytes do not fit into the queue, so the test cannot end in this time, however fast the machine
    // is.
    tokio::time::sleep(Duration::from_secs(1)).await;
    assert!(!log().contains("has ended"), "the queue has no limit");
    let mut samples = String::new();
    tokio::io::AsyncReadExt::read_to_string(&mut reader, &mut samples).await.unwrap();
    assert_eq!(samples.matches(r#"{"metric":"own","type":"Point""#).count(), 1000);
    assert!(end_of(test, None).await.status.success());
}

#[thorough::only]
#[tokio::test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs /dev/full")]
async fn a_full_disk_fails_the_run_and_says_so() {
    // A short test notices it at its end, and a long one is stopped. A missed threshold must not hide it.
    let cases = [
        ("", "json=/dev/full"),
        ("duration: '10m'", "csv=/dev/full"),
        ("thresholds: { iterations: ['count>5'] }", "csv=full.gz"),
    ];
    for_each_at_once(cases, async |(options, out)| {
        let folder =
            script(&format!("export const options = {{ {options} }}; export default () => sleep(0.01);"));
        std::os::unix::fs::symlink("/dev/full", folder.path().join("full.gz")).unwrap();
        let (status, printed) =
            loadtest(&format!("run s.js -o {out} --summary-export e.json"), folder.path()).await;
        assert_eq!(status, Some(255), "{out}");
        assert!(printed.contains("No space left"), "{out}");
        assert!(text(&folder.path().join("e.json")).contains("\"verdict\": \"incomplete\""), "{out}");
    })
    .await;
}

#[thorough::only]
#[tokio::test]
async fn each_way_to_name_an_output_works_and_a_wrong_one_is_refused_before_the_first_iteration() {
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
    for_each_at_once(cases, async |(line, expected)| {
        let script = "export default () => console.log('has run');";
        let folder = folder(&[("s.js", script), ("config.json", r#"{ "out": ["json=c.json"] }"#)]);
        let (status, printed) = ours(folder.path(), line).await;
        assert_eq!(status, Some(expected.map_or(255, |_| 0)), "{line}");
        assert_eq!(printed.contains("has run"), expected.is_ok(), "{line}");
        match expected {
            Ok((name, part)) => {
                assert!(text(&folder.path().join(name)).contains(part), "{line}");
                assert!(!printed.contains("WARN"), "{line}");
            }
            Err(why) => {
                assert!(printed.contains(why), "{line}");
                assert!(!printed.contains("hunter2"), "{line}");
                assert!(!printed.contains("'-- "), "{line}");
            }
        }
    })
    .await;
}
