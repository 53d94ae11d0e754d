//! Runs that fail or prove nothing must not be shown as a pass.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use axum::body::Bytes;
use axum::http::{HeaderMap, Method, StatusCode, Uri};
use axum::response::IntoResponse as _;

use super::{
    COMPARE, REPORT_FILES, REPORTS, ReportedResult, SALE, SCRIPT, consistent_result, folder_with_script,
    read_json, read_text,
};
use crate::toy::{Defect, ToyShop};
use crate::{command, exit, for_each_concurrent, is_burst_purchase, loadtest, run, spawn_server};

/// Starts a proxy in front of a shop. It returns 503 if `is_refused` matches the path and body, and passes
/// each audit through `edit_audit`.
pub(super) async fn start_proxy(
    toy: &ToyShop,
    is_refused: impl Fn(&str, &str) -> bool + Clone + Send + Sync + 'static,
    edit_audit: fn(&mut serde_json::Value),
) -> String {
    let base = toy.base();
    let client = reqwest::Client::builder().no_proxy().build().unwrap();
    let forward = move |method: Method, uri: Uri, headers: HeaderMap, body: Bytes| async move {
        if is_refused(uri.path(), &String::from_utf8_lossy(&body)) {
            let problem = serde_json::json!({
                "type": "/problems/lock-unavailable",
                "title": "busy",
                "status": 503,
                "detail": "busy"
            });
            return (StatusCode::SERVICE_UNAVAILABLE, [("retry-after", "1")], axum::Json(problem))
                .into_response();
        }
        let request = client.request(method, format!("{base}{uri}")).headers(headers).body(body);
        let response = request.send().await.unwrap();
        let status = response.status();
        let mut body = response.json().await.unwrap_or_default();
        if uri.path().starts_with("/v1/audit") {
            edit_audit(&mut body);
        }
        (status, axum::Json(body)).into_response()
    };
    spawn_server(axum::Router::new().fallback(forward)).await
}

#[tokio::test]
#[ignore = "slow"]
async fn a_sale_report_shows_a_missed_threshold_on_an_audit_count() {
    let toy = ToyShop::start(None).await;
    let dir = tempfile::tempdir().unwrap();
    let args = format!("{SALE} --threshold p95<60000 --threshold sold>=999 {REPORTS} --host {}", toy.base());
    let (status, _) = loadtest(&args, dir.path()).await;
    assert_eq!(status, Some(exit::THRESHOLD_MISSED));
    assert!(read_text(dir.path(), "r.md").contains("| sold \\>= 999 | 1 | **FAIL** |"));

    let reported = consistent_result(dir.path(), REPORT_FILES);
    assert_eq!(reported.result(), ("fail", Some(exit::THRESHOLD_MISSED)));
    assert_eq!(reported.verdict_of("p95<60000"), "pass");
    assert!(read_text(dir.path(), "r.html").contains("Tickets against seats"), "the page has its charts");
    assert!(read_json(dir.path(), "r.json").get("graphs").is_none(), "only --report-graph-data adds these");

    // Rendering the JSON report again gives the same result.
    let render_args = "sale --render-report r.json --report-file again.md --report-file again.html";
    let (status, _) = loadtest(render_args, dir.path()).await;
    assert_eq!(status, Some(exit::OK));
    assert_eq!(consistent_result(dir.path(), &["again.md", "again.html"]), reported);
    assert_eq!(
        read_text(dir.path(), "again.html").matches("<svg").count(),
        6,
        "the page must show the seats and the charts"
    );
}

#[tokio::test]
#[ignore = "slow"]
async fn the_report_of_a_comparison_shows_a_missed_latency() {
    let toy = ToyShop::start(None).await;
    let dir = tempfile::tempdir().unwrap();
    let args = format!("{COMPARE} --max-p99-ms 0.001 --target {}", toy.base());
    let (status, _) = loadtest(&args, dir.path()).await;
    assert_eq!(status, Some(exit::THRESHOLD_MISSED));
    for name in ["report.html", "report.json"] {
        let reported = ReportedResult::read(dir.path(), name);
        assert_eq!(reported.result(), ("fail", Some(exit::THRESHOLD_MISSED)));
        assert_eq!(reported.verdict_of("p99 <= 0.001 ms"), "fail");
    }
}

#[tokio::test]
async fn the_report_of_a_script_shows_its_missed_threshold() {
    let dir = folder_with_script(
        "export const options = { thresholds: { iterations: ['count>1'] } }; export default () => {};",
    );
    let (status, _) = loadtest(&format!("run s.js {REPORTS}"), dir.path()).await;
    assert_eq!(status, Some(exit::K6_THRESHOLDS));
    assert!(read_text(dir.path(), "r.md").contains("| iterations: count\\>1 | 1 | **FAIL** |"));
    assert_eq!(consistent_result(dir.path(), REPORT_FILES).result(), ("fail", Some(exit::K6_THRESHOLDS)));
}

#[tokio::test]
async fn a_script_that_fails_without_a_threshold_has_no_green_report() {
    let cases = [
        ("exec.test.abort()", "incomplete", exit::K6_ABORTED),
        ("exec.test.fail()", "fail", exit::K6_MARKED_FAILED),
    ];

    for_each_concurrent(cases, async |(code, verdict, expected_status)| {
        let dir =
            folder_with_script(&format!("import exec from 'k6/execution'; export default () => {code};"));
        let args = format!("run s.js {REPORTS} --summary-export e.json");
        let (status, _) = loadtest(&args, dir.path()).await;
        assert_eq!(status, Some(expected_status));
        assert_eq!(
            consistent_result(dir.path(), &["r.html", "r.md", "r.json", "e.json"]).result(),
            (verdict, Some(expected_status))
        );
    })
    .await;
}

#[tokio::test]
#[ignore = "slow"]
async fn a_missed_threshold_fails_an_unsafe_strategy_unless_there_is_damage() {
    let cases = [(None, "fail", exit::THRESHOLD_MISSED), (Some(Defect::SellsForever), "damage", exit::OK)];
    for_each_concurrent(cases, async |(defect, verdict, expected_status)| {
        let toy = ToyShop::start(defect).await;
        let dir = folder_with_script(SCRIPT);
        let args = r#"compare --script s.js --strategies none -e RULES={"iterations":["count>9"]} --target"#;
        let (status, _) = loadtest(&format!("{args} {}", toy.base()), dir.path()).await;
        assert_eq!(status, Some(expected_status));

        let reported = ReportedResult::read(dir.path(), "script.json");
        assert_eq!(reported.result(), (verdict, Some(expected_status)));
        assert_eq!(reported.verdict_of("iterations"), verdict);
    })
    .await;
}

#[tokio::test]
#[ignore = "slow"]
async fn a_sale_can_demand_that_there_are_no_errors() {
    let cases = [(None, exit::OK, "met"), (Some(Defect::IsBusyAtFirst), exit::UNKNOWN, "missed")];
    for_each_concurrent(cases, async |(defect, expected_status, outcome)| {
        let toy = ToyShop::start(defect).await;
        let dir = tempfile::tempdir().unwrap();
        let mut command = command(&format!("{SALE} --host {}", toy.base()), dir.path());
        let rules = ["error-rate == 0", "error_rate=0%", "errors === 0"];
        let (status, output) = run(command.args(rules.iter().flat_map(|rule| ["--threshold", rule]))).await;

        assert_eq!(status, Some(expected_status));
        for rule in rules {
            assert!(output.contains(&format!("threshold {outcome}: {rule}, it was ")));
        }
    })
    .await;
}

#[tokio::test]
async fn a_threshold_on_an_unknown_audit_count_does_not_pass() {
    let toy = ToyShop::start(Some(Defect::SellsForever)).await;
    let dir = tempfile::tempdir().unwrap();
    // I2 is the invariant that no more seats are sold than exist.
    let make_all_but_i2_unknown = |audit: &mut serde_json::Value| {
        for (name, invariant) in audit["invariants"].as_object_mut().unwrap() {
            invariant["verdict"] = if name == "I2" { "fail" } else { "unknown" }.into();
        }
    };
    let url = start_proxy(&toy, |_, _| false, make_all_but_i2_unknown).await;
    // The damage is expected with this strategy, so a nonzero exit status must come from the threshold.
    let args = format!("{SALE} --strategy none --threshold double_charged==0 {REPORTS} --host {url}");

    let (status, _) = loadtest(&args, dir.path()).await;
    assert_eq!(status, Some(exit::UNKNOWN));

    let reported = consistent_result(dir.path(), REPORT_FILES);
    assert_eq!(reported.result(), ("unknown", Some(exit::UNKNOWN)));
    assert_eq!(reported.verdict_of("double_charged"), "unknown");
    assert_eq!(reported.verdict_of("audit"), "damage");
}

#[tokio::test]
async fn a_comparison_with_too_few_buyers_to_oversell_does_not_pass() {
    // With enough seats for everyone, the user chose a run that tests nothing. With unserved buyers, the
    // evidence is missing.
    // (seats, how many of the 20 buyers are served, verdict)
    let cases = [(20, 20, "untested"), (5, 3, "unknown")];
    for_each_concurrent(cases, async |(seats, served, verdict)| {
        let toy = ToyShop::start(None).await;
        let dir = tempfile::tempdir().unwrap();
        let buyers = Arc::new(AtomicUsize::new(0));
        let is_refused = move |path: &str, body: &str| {
            is_burst_purchase(path, body) && buyers.fetch_add(1, Ordering::Relaxed) >= served
        };
        let args = COMPARE.replace("--capacity 5", &format!("--capacity {seats}"));
        let args = format!("{args} --target {}", start_proxy(&toy, is_refused, |_| {}).await);

        let (status, _) = loadtest(&args, dir.path()).await;
        assert_eq!(status, Some(exit::UNKNOWN));
        for name in ["report.html", "report.json"] {
            assert_eq!(ReportedResult::read(dir.path(), name).result(), (verdict, Some(exit::UNKNOWN)));
        }
    })
    .await;
}
