//! How a run replaces or preserves an earlier run's report files.

use std::path::Path;
use std::process::Stdio;

use chrono::{SubsecRound as _, Utc};
use tokio::io::{AsyncBufReadExt as _, BufReader};

use super::{
    COMPARE, REPORTS, ReportedResult, SALE, consistent_result, folder_with, json, stopped_shop, text,
};
use crate::stalls::repeat_until_contested;
use crate::toy::ToyShop;
use crate::{command, for_each_at_once, loadtest};

const OLD: &str = "an earlier run has passed";
const SLEEP: &str =
    "import { sleep } from 'k6'; export default () => { console.log('has begun'); sleep(600); };";
const GOOSE: &[&str] = &["r.html", "r.md", "r.json"];

fn write_old(folder: &Path, names: &[&str]) {
    names.iter().for_each(|name| std::fs::write(folder.join(name), OLD).unwrap());
}

/// Returns the address of a server that is not a shop. A run fails there at once, while it waits 20 seconds
/// for a stopped shop.
async fn another_server() -> String {
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("http://{}", listener.local_addr().unwrap());
    tokio::spawn(axum::serve(listener, axum::Router::new()).into_future());
    url
}

#[thorough::only]
#[tokio::test]
async fn a_comparison_that_cannot_reach_its_shop_replaces_the_green_report() {
    let (toy, out, (_port, stopped)) = (ToyShop::start(None).await, folder_with(""), stopped_shop());
    assert_eq!(loadtest(&format!("{COMPARE} --target {}", toy.base()), out.path()).await.0, Some(0));
    let begun = Utc::now().trunc_subsecs(0);
    assert_eq!(loadtest(&format!("{COMPARE} --target {stopped}"), out.path()).await.0, Some(3));
    assert!(json(out.path(), "report.json").get("experiments").is_none(), "the old figures are gone");
    let shown = consistent_result(out.path(), &["report.html", "report.json"]);
    assert_eq!(shown.result(), ("incomplete", Some(3)), "{shown:?}");
    assert!(shown.date >= begun, "{shown:?}");
}

#[tokio::test]
async fn each_command_that_fails_early_writes_its_error_into_its_reports() {
    let no_shop = another_server().await;
    let cases: [(String, &[&str], i32); 5] = [
        (
            format!("{SALE} {REPORTS} --pdf-print-html p.html --host {no_shop}"),
            &["r.md", "r.json", "p.html"],
            3,
        ),
        (format!("sale --script wrong.toml {REPORTS}"), GOOSE, 3),
        (format!("compare --script s.js --target {no_shop}"), &["script.json"], 3),
        (format!("run s.js {REPORTS} --summary-export e.json"), &["r.html", "r.md", "r.json", "e.json"], 107),
        ("run s.js --no-summary --summary-export e.json".to_owned(), &["e.json"], 107),
    ];
    for_each_at_once(cases, async |(words, names, status)| {
        let out = folder_with("throw new Error('broken'); export default () => {};");
        write_old(out.path(), &[names, &["wrong.toml"]].concat());
        let (exit, printed) = loadtest(&words, out.path()).await;
        assert_eq!(exit, Some(status));
        assert_eq!(consistent_result(out.path(), names).result(), ("incomplete", exit));
        let report = json(out.path(), names.iter().find(|name| name.ends_with(".json")).unwrap());
        assert!(printed.contains(report["result"]["checks"][0]["observed"].as_str().unwrap()), "{report}");
    })
    .await;
}

#[thorough::only]
#[tokio::test]
async fn a_run_that_is_interrupted_or_killed_leaves_no_green_report() {
    let sale = format!("sale --users 1 --run-time 10m --threshold oversold==0 {REPORTS} --target");
    let compare = COMPARE.replace("--rounds 1", "--rounds 100") + " --target";
    let script = format!("run s.js {REPORTS} --summary-export e.json --tag");
    let commands: [(&str, &[&str], i32); 4] = [
        (&sale, GOOSE, 3),
        (&compare, &["report.html", "report.json"], 3),
        ("compare --script s.js --target", &["script.json"], 3),
        (&script, &["r.html", "r.md", "r.json", "e.json"], 105),
    ];
    let cases = commands.into_iter().flat_map(|case| ["INT", "TERM", "KILL"].map(|signal| (case, signal)));
    for_each_at_once(cases, async |((words, names, status), signal)| {
        let (toy, out) = (ToyShop::start(None).await, folder_with(SLEEP));
        write_old(out.path(), names);
        let mut command = command(&format!("{words} {}", toy.base()), out.path());
        command.env("TMPDIR", out.path()).stdout(Stdio::null()).stderr(Stdio::piped());
        let mut process = command.spawn().unwrap();
        let mut log = BufReader::new(process.stderr.take().unwrap()).lines();
        let has_begun = |line: String| line.contains("has begun") || line.contains("round 1/100");
        while !has_begun(log.next_line().await.unwrap().expect("the run begins")) {}
        let exit = testkit::end_of(process, Some(signal)).await.status.code();
        assert_eq!(exit, (signal != "KILL").then_some(status), "{words}, {signal}");
        assert_eq!(consistent_result(out.path(), names).result(), ("incomplete", exit), "{words}, {signal}");
    })
    .await;
}

#[tokio::test]
async fn a_mistyped_command_changes_no_report() {
    let no_shop = another_server().await;
    let sale = |flags| format!("sale {REPORTS} --host {no_shop} {flags}");
    let cases = [
        sale("--userz 2"),
        sale("--threshold soldd>1"),
        sale("--script missing.toml"),
        sale("--report-file r.docx"),
        sale("--iterations 1 --run-time 1s"),
        sale("--baseline-file missing.json"),
        sale("--render-report missing.json"),
        format!("run missing.js {REPORTS} --summary-export report.json"),
        format!("run s.js {REPORTS} --report-file r.txt"),
        "compare --strategies mutex".to_owned(),
        "compare --script missing.js".to_owned(),
    ];
    for_each_at_once(cases, async |words| {
        let (out, names) = (folder_with(SLEEP), [GOOSE, &["report.json", "script.json"]].concat());
        write_old(out.path(), &names);
        assert!(matches!(loadtest(&words, out.path()).await.0, Some(3 | 255)), "{words}");
        assert!(names.iter().all(|name| text(out.path(), name) == OLD), "{words}");
    })
    .await;
}

#[thorough::only]
#[tokio::test]
async fn a_report_that_is_also_the_baseline_keeps_its_figures_when_the_run_fails() {
    for_each_at_once(["r.json", "r.json.gz"], async |name| {
        let (toy, out, no_shop) = (ToyShop::start(None).await, folder_with(""), another_server().await);
        let sale = async |flags: &str, url: &str| {
            let words = format!("{SALE} --report-file {name} --report-file r.md --host {url} {flags}");
            repeat_until_contested(&mut command(words.trim_end(), out.path())).await.0
        };
        assert_eq!(sale("", &toy.base()).await, Some(0));
        let (figures, baseline) = (json(out.path(), name), format!("--baseline-file ./{name}"));

        assert_eq!(sale(&baseline, &no_shop).await, Some(3));
        assert_eq!(json(out.path(), name)["raw_request_metrics"], figures["raw_request_metrics"]);
        assert_eq!(ReportedResult::read(out.path(), name).result(), ("incomplete", Some(3)));

        assert_eq!(sale(&baseline, &toy.base()).await, Some(0));
        assert_eq!(consistent_result(out.path(), &[name, "r.md"]).result(), ("pass", Some(0)));
        assert!(text(out.path(), "r.md").contains("| 2 (+0) |"), "the page compares with the baseline");
    })
    .await;
}

#[thorough::only]
#[tokio::test]
async fn a_script_can_open_the_export_of_its_previous_run() {
    let out = folder_with(
        "const before = JSON.parse(open('e.json')).metrics.iterations.count;
         export const options = { iterations: before + 1 };
         export const setup = () => { if (__ENV.BREAK) throw 1; };
         export default () => {};",
    );
    std::fs::write(out.path().join("e.json"), r#"{ "metrics": { "iterations": { "count": 1 } } }"#).unwrap();
    for (variable, result, count) in
        [("A=1", ("untested", 0), 2), ("BREAK=1", ("incomplete", 107), 2), ("A=1", ("untested", 0), 3)]
    {
        loadtest(&format!("run s.js --summary-export e.json -e {variable}"), out.path()).await;
        assert_eq!(ReportedResult::read(out.path(), "e.json").result(), (result.0, Some(result.1)));
        assert_eq!(json(out.path(), "e.json")["metrics"]["iterations"]["count"], count);
    }
}

#[thorough::only]
#[tokio::test]
async fn a_symlink_is_preserved_and_stdout_gets_exactly_one_report() {
    let out = folder_with("export default () => {}; export const handleSummary = () => ({});");
    std::os::unix::fs::symlink("target.md", out.path().join("link.md")).unwrap();
    std::os::unix::fs::symlink("/dev/stdout", out.path().join("output.json")).unwrap();
    for flags in ["--summary-export /dev/stdout", "--summary-export stdout", "--report-file output.json"] {
        let mut command = command(&format!("run s.js --report-file link.md {flags}"), out.path());
        command.stdout(std::fs::File::create(out.path().join("printed.json")).unwrap());
        assert!(command.status().await.unwrap().success());
        assert_eq!(
            consistent_result(out.path(), &["printed.json", "target.md"]).result(),
            ("untested", Some(0))
        );
    }
    assert!(out.path().join("link.md").is_symlink());
}

#[tokio::test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs /dev/full")]
async fn a_report_that_cannot_be_written_fails_the_run_and_the_other_reports() {
    let out = folder_with("export default () => {};");
    std::os::unix::fs::symlink("/dev/full", out.path().join("full.md")).unwrap();
    let words = format!("run s.js --report-file full.md {REPORTS}");
    assert_eq!(loadtest(&words, out.path()).await.0, Some(255));
    assert_eq!(consistent_result(out.path(), GOOSE).result(), ("incomplete", Some(255)));
}

#[thorough::only]
#[tokio::test]
async fn reports_without_a_path_get_a_new_folder_with_the_logs_of_their_run() {
    let (toy, out) = (ToyShop::start(None).await, folder_with(""));
    std::fs::create_dir(out.path().join("runs")).unwrap();
    write_old(out.path(), &["runs/report.json"]);
    let flags =
        "--threshold sold==0 --output-dir runs --report-file --request-log --request-format csv --compress";
    assert_eq!(loadtest(&format!("{SALE} {flags} --host {}", toy.base()), out.path()).await.0, Some(4));
    assert_eq!(
        consistent_result(out.path(), &["runs-2/report.json.gz", "runs-2/report.html.gz"]).result(),
        ("fail", Some(4))
    );
    assert_eq!(text(out.path(), "runs-2/requests.csv.gz").lines().count(), 3);
    assert_eq!(text(out.path(), "runs/report.json"), OLD);
}
