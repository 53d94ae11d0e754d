//! How a run replaces or preserves an earlier run's report files.

use std::assert_matches;
use std::path::Path;
use std::process::Stdio;

use timestamp::Timestamp;
use tokio::io::{AsyncBufReadExt as _, BufReader};

use super::{
    COMPARE, REPORT_FILES, REPORTS, ReportedResult, SALE, consistent_result, folder_with_script, read_json,
    read_text,
};
use crate::stalls::repeat_until_contested;
use crate::toy::ToyShop;
use crate::{closed_port, command, exit, for_each_concurrent, loadtest, spawn_server};

/// The content of a report file before the run.
const OLD_REPORT: &str = "an earlier run has passed";
/// A k6 script that logs its start, and then sleeps for ten minutes.
const SLEEP_SCRIPT: &str =
    "import { sleep } from 'k6'; export default () => { console.log('has begun'); sleep(600); };";

fn write_old_reports(folder: &Path, names: &[&str]) {
    for name in names {
        std::fs::write(folder.join(name), OLD_REPORT).unwrap();
    }
}

/// Returns the address of a server that is not a shop. A run against it fails immediately, whereas it would
/// wait 20 seconds for a stopped shop.
async fn start_non_shop() -> String {
    spawn_server(axum::Router::new()).await
}

#[tokio::test]
#[ignore = "slow"]
async fn a_comparison_that_cannot_reach_its_shop_replaces_the_green_report() {
    let toy = ToyShop::start(None).await;
    let dir = folder_with_script("");
    let (_socket, closed_url) = closed_port();
    let (status, _) = loadtest(&format!("{COMPARE} --target {}", toy.base()), dir.path()).await;
    assert_eq!(status, Some(exit::OK));

    let started_at = Timestamp::now().truncate_to_second();
    let (status, _) = loadtest(&format!("{COMPARE} --target {closed_url}"), dir.path()).await;
    assert_eq!(status, Some(exit::ERROR));
    assert!(read_json(dir.path(), "report.json").get("experiments").is_none(), "the old figures are gone");

    let reported = consistent_result(dir.path(), &["report.html", "report.json"]);
    assert_eq!(reported.result(), ("incomplete", Some(exit::ERROR)), "{reported:?}");
    assert!(reported.date >= started_at, "{reported:?}");
}

#[tokio::test]
async fn a_comparison_keeps_its_last_complete_report_until_another_one_finishes() {
    let toy = ToyShop::start(None).await;
    let not_a_shop = start_non_shop().await;
    let script = "compare --script s.js --strategies raft -e RULES={}";
    let cases = [(COMPARE, &["report.json", "report.html"][..]), (script, &["script.json"])];
    for_each_concurrent(cases, async |(args, names)| {
        let dir = folder_with_script(super::SCRIPT);
        let compare = async |url: &str| loadtest(&format!("{args} --target {url}"), dir.path()).await;
        let read = |infix: &str| -> Vec<_> {
            names.iter().map(|name| std::fs::read(dir.path().join(name.replace('.', infix))).ok()).collect()
        };
        let no_files = vec![None; names.len()];

        // An incomplete report is not worth keeping.
        compare(&not_a_shop).await;
        compare(&not_a_shop).await;
        assert_eq!(read(".last-complete."), no_files);

        compare(&toy.base()).await;
        let complete = read(".");
        compare(&not_a_shop).await;
        compare(&not_a_shop).await;
        assert_eq!(read(".last-complete."), complete);
        assert_ne!(read("."), complete);

        compare(&toy.base()).await;
        assert_eq!(read(".last-complete."), no_files);
    })
    .await;
}

#[tokio::test]
async fn each_command_that_fails_early_writes_its_error_into_its_reports() {
    let no_shop = start_non_shop().await;
    // (arguments, report files, exit status)
    let cases: [(String, &[&str], i32); 7] = [
        (
            format!("{SALE} {REPORTS} --pdf-print-html p.html --host {no_shop}"),
            &["r.md", "r.json", "p.html"],
            exit::ERROR,
        ),
        (format!("sale --script wrong.toml {REPORTS}"), REPORT_FILES, exit::ERROR),
        (format!("compare --script s.js --target {no_shop}"), &["script.json"], exit::ERROR),
        (
            format!("run s.js {REPORTS} --summary-export e.json"),
            &["r.html", "r.md", "r.json", "e.json"],
            exit::K6_SCRIPT,
        ),
        ("run s.js --no-summary --summary-export e.json".to_owned(), &["e.json"], exit::K6_SCRIPT),
        // The runner finds this script, although the file system has no such path.
        (format!("run missing/../s.js {REPORTS}"), REPORT_FILES, exit::K6_SCRIPT),
        // The flags are valid, and only conflict with the script's options.
        (format!("run five-vus.js {REPORTS} --iterations 2"), REPORT_FILES, exit::K6_OPTIONS),
    ];

    for_each_concurrent(cases, async |(args, names, expected_status)| {
        let dir = folder_with_script("throw new Error('broken'); export default () => {};");
        let five_vus = "export const options = { vus: 5 }; export default () => {};";
        std::fs::write(dir.path().join("five-vus.js"), five_vus).unwrap();
        // The text of an old report also serves as invalid TOML.
        write_old_reports(dir.path(), &[names, &["wrong.toml"]].concat());
        let (status, output) = loadtest(&args, dir.path()).await;
        assert_eq!(status, Some(expected_status));
        assert_eq!(consistent_result(dir.path(), names).result(), ("incomplete", status));

        let report = read_json(dir.path(), names.iter().find(|name| name.ends_with(".json")).unwrap());
        assert!(output.contains(report["result"]["checks"][0]["observed"].as_str().unwrap()), "{report}");
    })
    .await;
}

#[tokio::test]
#[ignore = "slow"]
async fn a_run_that_is_interrupted_or_killed_leaves_no_green_report() {
    // Each command ends with a flag that takes the shop's URL. `run` needs no shop, so it gets `--tag`.
    let sale = format!("sale --users 1 --run-time 10m --threshold oversold==0 {REPORTS} --target");
    let compare = COMPARE.replace("--rounds 1", "--rounds 100") + " --target";
    let script = format!("run s.js {REPORTS} --summary-export e.json --tag");
    // (arguments, report files, exit status unless killed)
    let commands: [(&str, &[&str], i32); 4] = [
        (&sale, REPORT_FILES, exit::ERROR),
        (&compare, &["report.html", "report.json"], exit::ERROR),
        ("compare --script s.js --target", &["script.json"], exit::ERROR),
        (&script, &["r.html", "r.md", "r.json", "e.json"], exit::K6_INTERRUPTED),
    ];
    let cases = commands.into_iter().flat_map(|case| ["INT", "TERM", "KILL"].map(|signal| (case, signal)));
    for_each_concurrent(cases, async |((args, names, expected_status), signal)| {
        let toy = ToyShop::start(None).await;
        let dir = folder_with_script(SLEEP_SCRIPT);
        write_old_reports(dir.path(), names);
        let mut command = command(&format!("{args} {}", toy.base()), dir.path());
        command.env("TMPDIR", dir.path()).stdout(Stdio::null()).stderr(Stdio::piped());
        let mut process = command.spawn().unwrap();

        let mut log = BufReader::new(process.stderr.take().unwrap()).lines();
        let has_begun = |line: String| line.contains("has begun") || line.contains("round 1/100");
        while !has_begun(log.next_line().await.unwrap().expect("the run begins")) {}
        let status = testkit::end_of(process, Some(signal)).await.status.code();

        assert_eq!(status, (signal != "KILL").then_some(expected_status), "{args}, {signal}");
        for name in names {
            assert_eq!(
                ReportedResult::read(dir.path(), name).result(),
                ("incomplete", status),
                "{args}, {signal}"
            );
        }
    })
    .await;
}

#[tokio::test]
async fn a_mistyped_command_changes_no_file() {
    let no_shop = start_non_shop().await;
    let sale = |flags| format!("sale {REPORTS} --host {no_shop} {flags}");
    let cases = [
        sale("--userz 2"),
        sale("--threshold soldd>1"),
        sale("--script missing.toml"),
        sale("--report-file r.docx"),
        sale("--report-file missing/r.html"),
        sale("--report-file new.md --report-file missing/r.html"),
        sale("--iterations 1 --run-time 1s"),
        sale("--baseline-file missing.json"),
        sale("--render-report missing.json"),
        sale("--baseline-file /dev/zero"),
        sale("--render-report /dev/zero"),
        format!("run missing.js {REPORTS} --summary-export report.json"),
        format!("run folder.html {REPORTS}"),
        format!("run s.js {REPORTS} --report-file new.md/"),
        format!("run s.js {REPORTS} -o json=./report.json --summary-export report.json"),
        format!("run s.js {REPORTS} --report-file r.txt"),
        format!("run s.js {REPORTS} -o json=samples -o json=new -o csv=missing/samples"),
        format!("run s.js {REPORTS} -o json=samples -o csv=./samples"),
        format!("run s.js {REPORTS} -o json=samples -o jsno=new"),
        format!("run s.js {REPORTS} -o json=link-to-new -o csv=missing/samples"),
        format!("run s.js {REPORTS} --summary-trend-stats p95"),
        format!("run s.js {REPORTS} --report-file folder.html"),
        format!("run s.js {REPORTS} -o json=samples -o json=new --report-file missing/r.html"),
        "compare --strategies mutex".to_owned(),
        "compare --script missing.js".to_owned(),
    ];
    let invalid_options = [
        format!("run s.js {REPORTS} --config missing.json"),
        format!("run s.js {REPORTS} --vus 5 --iterations 2"),
        format!("run s.js {REPORTS} --vus 9999999 --duration 1s"),
        format!("run s.js {REPORTS} --duration 1s --stage 1s:1"),
    ];

    for_each_concurrent([&cases[..], &invalid_options].concat(), async |args| {
        let dir = folder_with_script(SLEEP_SCRIPT);
        let names = [REPORT_FILES, &["report.json", "script.json", "samples"]].concat();
        write_old_reports(dir.path(), &names);
        std::fs::create_dir(dir.path().join("folder.html")).unwrap();
        std::os::unix::fs::symlink("new", dir.path().join("link-to-new")).unwrap();
        let (status, _) = loadtest(&args, dir.path()).await;

        if invalid_options.contains(&args) {
            assert_eq!(status, Some(exit::K6_OPTIONS), "{args}");
        } else {
            assert_matches!(status, Some(exit::ERROR | exit::K6_OTHER), "{args}");
        }
        assert!(names.iter().all(|name| read_text(dir.path(), name) == OLD_REPORT), "{args}");
        assert!(["new", "new.md"].iter().all(|name| !dir.path().join(name).exists()), "{args}");
        assert!(dir.path().join("link-to-new").is_symlink(), "{args}");
    })
    .await;
}

#[tokio::test]
#[ignore = "slow"]
async fn a_report_that_is_also_the_baseline_keeps_its_figures_when_the_run_fails() {
    for_each_concurrent(["r.json", "r.json.gz"], async |name| {
        let toy = ToyShop::start(None).await;
        let dir = folder_with_script("");
        let no_shop = start_non_shop().await;
        let sale = async |flags: &str, url: &str| {
            let args = format!("{SALE} --report-file {name} --report-file r.md --host {url} {flags}");
            repeat_until_contested(&mut command(args.trim_end(), dir.path())).await.0
        };

        assert_eq!(sale("", &toy.base()).await, Some(exit::OK));

        let figures = read_json(dir.path(), name);
        let baseline = format!("--baseline-file ./{name}");

        assert_eq!(sale(&baseline, &no_shop).await, Some(exit::ERROR));
        assert_eq!(read_json(dir.path(), name)["raw_request_metrics"], figures["raw_request_metrics"]);
        assert_eq!(ReportedResult::read(dir.path(), name).result(), ("incomplete", Some(exit::ERROR)));

        assert_eq!(sale(&baseline, &toy.base()).await, Some(exit::OK));
        assert_eq!(consistent_result(dir.path(), &[name, "r.md"]).result(), ("pass", Some(exit::OK)));
        assert!(read_text(dir.path(), "r.md").contains("| 2 (+0) |"), "the page compares with the baseline");
    })
    .await;
}

#[tokio::test]
#[ignore = "slow"]
async fn a_script_can_open_the_export_of_its_previous_run() {
    let dir = folder_with_script(
        "const before = JSON.parse(open('e.json')).metrics.iterations.count;
         export const options = { iterations: before + 1 };
         export const setup = () => { if (__ENV.BREAK) throw 1; };
         export default () => {};",
    );
    std::fs::write(dir.path().join("e.json"), r#"{ "metrics": { "iterations": { "count": 1 } } }"#).unwrap();

    // A successful run adds one to the exported count, and a failed run keeps it.
    // (variable, verdict, exit status, count). `A=1` is a placeholder without an effect.
    let runs = [
        ("A=1", "untested", exit::OK, 2),
        ("BREAK=1", "incomplete", exit::K6_SCRIPT, 2),
        ("A=1", "untested", exit::OK, 3),
    ];

    for (variable, verdict, status, count) in runs {
        loadtest(&format!("run s.js --summary-export e.json -e {variable}"), dir.path()).await;
        assert_eq!(ReportedResult::read(dir.path(), "e.json").result(), (verdict, Some(status)));
        assert_eq!(read_json(dir.path(), "e.json")["metrics"]["iterations"]["count"], count);
    }
}

#[tokio::test]
#[ignore = "slow"]
async fn a_symlink_is_preserved_and_stdout_gets_exactly_one_report() {
    let dir = folder_with_script("export default () => {}; export const handleSummary = () => ({});");
    std::os::unix::fs::symlink("target.md", dir.path().join("link.md")).unwrap();
    std::os::unix::fs::symlink("/dev/stdout", dir.path().join("output.json")).unwrap();
    for flags in ["--summary-export /dev/stdout", "--summary-export stdout", "--report-file output.json"] {
        let mut command = command(&format!("run s.js --report-file link.md {flags}"), dir.path());
        command.stdout(std::fs::File::create(dir.path().join("printed.json")).unwrap());
        assert!(command.status().await.unwrap().success());
        assert_eq!(
            consistent_result(dir.path(), &["printed.json", "target.md"]).result(),
            ("untested", Some(exit::OK))
        );
    }
    assert!(dir.path().join("link.md").is_symlink());
}

#[tokio::test]
async fn a_report_that_cannot_be_written_fails_the_run_and_the_other_reports() {
    if cfg!(not(target_os = "linux")) {
        return testkit::skip_on_this_system("/dev/full");
    }
    let dir = folder_with_script("export default () => {};");
    std::os::unix::fs::symlink("/dev/full", dir.path().join("full.md")).unwrap();
    let args = format!("run s.js --report-file full.md {REPORTS}");
    let (status, _) = loadtest(&args, dir.path()).await;
    assert_eq!(status, Some(exit::K6_OTHER));
    assert_eq!(consistent_result(dir.path(), REPORT_FILES).result(), ("incomplete", Some(exit::K6_OTHER)));
}

#[tokio::test]
#[ignore = "slow"]
async fn reports_without_a_path_get_a_new_folder_with_the_logs_of_their_run() {
    let toy = ToyShop::start(None).await;
    let dir = folder_with_script("");
    std::fs::create_dir(dir.path().join("runs")).unwrap();
    write_old_reports(dir.path(), &["runs/report.json"]);
    let flags =
        "--threshold sold==0 --output-dir runs --report-file --request-log --request-format csv --compress";

    let (status, _) = loadtest(&format!("{SALE} {flags} --host {}", toy.base()), dir.path()).await;
    assert_eq!(status, Some(exit::THRESHOLD_MISSED));
    assert_eq!(
        consistent_result(dir.path(), &["runs-2/report.json.gz", "runs-2/report.html.gz"]).result(),
        ("fail", Some(exit::THRESHOLD_MISSED))
    );
    assert_eq!(read_text(dir.path(), "runs-2/requests.csv.gz").lines().count(), 3, "header and 2 rows");
    assert_eq!(read_text(dir.path(), "runs/report.json"), OLD_REPORT);
}

#[tokio::test]
async fn an_output_cannot_overwrite_the_script_its_module_or_its_configuration() {
    let inputs = [
        ("s.js", "import './lib.js'; export default () => {};"),
        ("lib.js", "export const seats = 1;"),
        ("broken.js", "export default ("),
        ("config.json", "{}"),
    ];
    let cases = [
        "s.js --summary-export s.js",
        "s.js --report-file link.html",
        "s.js --out csv=fileName=./s.js,timeFormat=unix",
        "s.js --out json=lib.js",
        "s.js --config config.json --report-file config.json",
        "broken.js --summary-export broken.js",
    ];
    for_each_concurrent(cases, async |flags| {
        let dir = tempfile::tempdir().unwrap();
        for (name, content) in inputs {
            std::fs::write(dir.path().join(name), content).unwrap();
        }
        std::os::unix::fs::symlink("s.js", dir.path().join("link.html")).unwrap();
        let (status, output) = loadtest(&format!("run {flags}"), dir.path()).await;

        for (name, content) in inputs {
            assert_eq!(std::fs::read_to_string(dir.path().join(name)).unwrap(), content, "{flags}");
        }
        assert_eq!(status, Some(exit::K6_OTHER), "{flags}");
        assert!(output.contains("would overwrite the script"), "{flags}: {output}");
    })
    .await;
}

#[tokio::test]
async fn a_sales_outputs_cannot_overwrite_its_script_and_its_logs_cannot_overwrite_its_baseline() {
    let inputs = [("s.toml", r#"stages = [{ duration = "1s", target = 2 }]"#), ("report.json", OLD_REPORT)];
    let cases = [
        ("--script s.toml --request-log ./s.toml", "script"),
        ("--script s.toml --pdf-print-html s.toml", "script"),
        ("--script report.json --report-file report.json", "script"),
        ("--baseline-file . --error-log report.json", "baseline"),
    ];
    let url = start_non_shop().await;
    for_each_concurrent(cases, async |(flags, role)| {
        let dir = tempfile::tempdir().unwrap();
        for (name, content) in inputs {
            std::fs::write(dir.path().join(name), content).unwrap();
        }
        let (_, output) = loadtest(&format!("sale --target {url} {flags}"), dir.path()).await;

        assert!(output.contains(&format!("would overwrite the {role}")), "{flags}: {output}");
        for (name, content) in inputs {
            assert_eq!(read_text(dir.path(), name), content, "{flags}");
        }
    })
    .await;
}
