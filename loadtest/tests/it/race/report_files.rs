//! `loadtest race --report-file` writes a test case for each thing that a run can test.

use std::fs;
use std::path::Path;

use axum::http::StatusCode;
use serde_json::Value;

use super::payment_shop::{Flow, Handling, RIGHT, Shop, Spec};
use super::worker_shop::{self, Plan, RACY, Reset, Write};
use crate::{closed_port, exit, for_each_concurrent, loadtest, run, spawn_server};

const FILES: &str = "--report-file r.json --report-file r.xml";
const CASES: [&str; 6] =
    ["overselling", "lost payment replies", "charges", "repeats", "a retry after the sell-out", "carts"];

/// Prints each test case's name, result and message, as a real XML parser reads them.
const READ_XML: &str = r#"
import json, xml.etree.ElementTree as xml
names = {"failure": "fail", "error": "unknown", "skipped": "skipped"}
root = xml.parse("r.xml").getroot()
cases = list(root.iter("testcase"))
for tag, attribute in [("failure", "failures"), ("error", "errors"), ("skipped", "skipped")]:
    assert len(list(root.iter(tag))) == int(root.get(attribute, 0)) and len(cases) == int(root.get("tests"))
for c in cases:
    assert c.get("classname") and all(child.text == child.get("message") for child in c)
    assert c.get("name") != "overselling" or float(c.get("time")) > 0
print(json.dumps({c.get("name"): [names[c[0].tag], c[0].get("message")] if len(c) else ["pass"] for c in cases}))"#;

/// Returns the JSON report's `result`, after checking that the XML report says the same.
async fn read_reports(folder: &Path) -> Value {
    let mut report: Value = serde_json::from_slice(&fs::read(folder.join("r.json")).unwrap()).unwrap();
    let result = report["result"].take();
    let Some(python) = testkit::Tool::PYTHON.find() else { return result };
    let (status, output) = run(testkit::command(python).args(["-c", READ_XML]).current_dir(folder)).await;
    assert_eq!(status, Some(0), "{output}");
    let xml: Value = serde_json::from_str(&output).unwrap();
    for check in result["checks"].as_array().unwrap() {
        let case = &xml[check["rule"].as_str().unwrap()];
        assert_eq!(case[0], check["verdict"].as_str().unwrap().replace("incomplete", "unknown"), "{xml}");
        assert!(case[0] == "pass" || case[1] == check["observed"], "{case} {check}");
    }
    result
}

/// Returns the verdicts of the basic cases, in the order of [`CASES`].
fn verdicts(result: &Value) -> String {
    let checks = result["checks"].as_array().unwrap();
    assert_eq!(checks.len(), 13);
    let verdict = |name| checks.iter().find(|check| check["rule"] == name).unwrap()["verdict"].as_str();
    CASES.map(|name| verdict(name).unwrap()).join(" ")
}

#[tokio::test]
async fn both_formats_have_each_case_and_the_worst_one_is_the_result() {
    let fresh = Spec { handling: Handling::FreshKey, ..RIGHT };
    let direct = Spec { flow: Flow::Direct, ..RIGHT };
    let cases = [
        (RIGHT, "pass", "No oversell", "pass pass pass pass pass skipped"),
        (fresh, "fail", "Overcharged", "pass fail fail pass pass skipped"),
        (direct, "unknown", "Unknown", "pass unknown pass pass pass skipped"),
    ];
    for_each_concurrent(cases, async |(spec, verdict, reason, expected)| {
        let (shop, folder) = (Shop::start(spec).await, tempfile::tempdir().unwrap());
        let args = format!("race {} {} --count-wait 0 {FILES}", shop.flags(), shop.proxy_flag());
        let (status, output) = loadtest(&args, folder.path()).await;

        let result = read_reports(folder.path()).await;
        assert_eq!(verdicts(&result), expected, "{output}");
        assert_eq!((&result["verdict"], &result["exit_status"]), (&verdict.into(), &status.into()));
        assert!(result["reason"].as_str().unwrap().starts_with(reason), "{result}");
    })
    .await;
}

#[tokio::test]
async fn a_shops_text_stays_text() {
    let text = "\"/>]]><testcase name='x'/>&amp; \u{ffff}\u{1}é";
    let url = spawn_server(
        axum::Router::new().fallback(async move |_: String| (StatusCode::BAD_REQUEST, format!("[{text}"))),
    )
    .await;
    let folder = tempfile::tempdir().unwrap();
    let (status, _) = loadtest(&format!("race {url} --seats 10 --report-file r.xml"), folder.path()).await;
    assert_eq!(status, Some(exit::UNKNOWN));

    let xml = fs::read_to_string(folder.path().join("r.xml")).unwrap();
    assert!(xml.contains("&quot;/&gt;]]&gt;&lt;testcase name='x'/&gt;&amp;amp;   é"), "{xml}");
}

#[tokio::test]
async fn a_run_that_aborts_leaves_no_old_pass() {
    let (_socket, url) = closed_port();
    for_each_concurrent(["--count URL", "--reset URL", "-d @missing"], async |flags| {
        let folder = tempfile::tempdir().unwrap();
        for name in ["r.json", "r.xml"] {
            fs::write(folder.path().join(name), "pass").unwrap();
        }
        let args = format!("race URL --seats 10 {FILES} {flags}").replace("URL", &url);
        assert_eq!(loadtest(&args, folder.path()).await.0, Some(exit::ERROR), "{flags}");
        assert_eq!(read_reports(folder.path()).await["verdict"], "incomplete");
    })
    .await;
}

#[tokio::test]
async fn a_wrong_file_name_is_rejected_before_the_first_purchase() {
    let (shop, folder) = (Shop::start(RIGHT).await, tempfile::tempdir().unwrap());
    for (name, message) in [("r.html", "must end with .json or .xml"), ("missing/r.xml", "cannot write")] {
        let (status, output) =
            loadtest(&format!("race {} --report-file {name}", shop.flags()), folder.path()).await;
        assert_eq!(status, Some(exit::ERROR));
        assert!(output.contains(message), "{output}");
    }
    assert_eq!(shop.records.lock().unwrap().highest_buyer, 0);
}

#[tokio::test]
#[ignore = "slow"]
async fn after_a_failed_reset_check_no_case_passes() {
    let shop = worker_shop::Shop::start(Plan { write: Write::Atomic, reset: Reset::AddsSeats, ..RACY }).await;
    let folder = tempfile::tempdir().unwrap();
    let flags: Vec<_> = ["--reset=SHOP/reset"].into_iter().chain(FILES.split(' ')).collect();
    assert_eq!(shop.race(&flags, folder.path()).await.0, exit::UNKNOWN);
    assert_eq!(verdicts(&read_reports(folder.path()).await), ["unknown"; 6].join(" "));
}
