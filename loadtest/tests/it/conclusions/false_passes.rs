//! Runs that fail or prove nothing must not be shown as a pass.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use axum::body::Bytes;
use axum::http::{HeaderMap, Method, StatusCode, Uri};
use axum::response::IntoResponse as _;

use super::{COMPARE, REPORTS, ReportedResult, SALE, SCRIPT, consistent_result, folder_with, json, text};
use crate::toy::{Defect, ToyShop};
use crate::{command, for_each_at_once, loadtest, run};

const GOOSE: [&str; 3] = ["r.html", "r.md", "r.json"];

/// Starts a proxy in front of a shop. It returns 503 if `is_refused` matches the path and body, and passes
/// each audit through `change`.
pub(super) async fn proxy(
    toy: &ToyShop,
    is_refused: impl Fn(&str, &str) -> bool + Clone + Send + Sync + 'static,
    change: fn(&mut serde_json::Value),
) -> String {
    let (base, client) = (toy.base(), reqwest::Client::builder().no_proxy().build().unwrap());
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
        let answer = request.send().await.unwrap();
        let (status, mut body) = (answer.status(), answer.json().await.unwrap_or_default());
        if uri.path().starts_with("/v1/audit") {
            change(&mut body);
        }
        (status, axum::Json(body)).into_response()
    };
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("http://{}", listener.local_addr().unwrap());
    tokio::spawn(axum::serve(listener, axum::Router::new().fallback(forward)).into_future());
    url
}

#[thorough::only]
#[tokio::test]
async fn a_sale_report_shows_a_missed_threshold_on_an_audit_count() {
    let (toy, out) = (ToyShop::start(None).await, tempfile::tempdir().unwrap());
    let words = format!("{SALE} --threshold p95<60000 --threshold sold>=999 {REPORTS} --host {}", toy.base());
    assert_eq!(loadtest(&words, out.path()).await.0, Some(4));
    assert!(text(out.path(), "r.md").contains("| sold \\>= 999 | 1 | **FAIL** |"));
    let shown = consistent_result(out.path(), &GOOSE);
    assert_eq!(shown.result(), ("fail", Some(4)));
    assert_eq!(shown.check("p95<60000"), "pass");
    assert!(text(out.path(), "r.html").contains("Tickets against seats"), "the page has its charts");
    assert!(json(out.path(), "r.json").get("graphs").is_none(), "only --report-graph-data adds these");

    let again = "sale --render-report r.json --report-file again.md --report-file again.html";
    assert_eq!(loadtest(again, out.path()).await.0, Some(0));
    assert_eq!(consistent_result(out.path(), &["again.md", "again.html"]), shown);
    assert_eq!(text(out.path(), "again.html").matches("<svg").count(), 6, "it has the seats and the charts");
}

#[thorough::only]
#[tokio::test]
async fn the_report_of_a_comparison_shows_a_missed_latency() {
    let (toy, out) = (ToyShop::start(None).await, tempfile::tempdir().unwrap());
    let words = format!("{COMPARE} --max-p99-ms 0.001 --target {}", toy.base());
    assert_eq!(loadtest(&words, out.path()).await.0, Some(4));
    for name in ["report.html", "report.json"] {
        let shown = ReportedResult::read(out.path(), name);
        assert_eq!(shown.result(), ("fail", Some(4)));
        assert_eq!(shown.check("p99 <= 0.001 ms"), "fail");
    }
}

#[tokio::test]
async fn the_report_of_a_script_shows_its_missed_threshold() {
    let out = folder_with(
        "export const options = { thresholds: { iterations: ['count>1'] } }; export default () => {};",
    );
    assert_eq!(loadtest(&format!("run s.js {REPORTS}"), out.path()).await.0, Some(99));
    assert!(text(out.path(), "r.md").contains("| iterations: count\\>1 | 1 | **FAIL** |"));
    assert_eq!(consistent_result(out.path(), &GOOSE).result(), ("fail", Some(99)));
}

#[tokio::test]
async fn a_script_that_fails_without_a_threshold_has_no_green_report() {
    let cases = [("exec.test.abort()", "incomplete", 108), ("exec.test.fail()", "fail", 110)];
    for_each_at_once(cases, async |(code, verdict, status)| {
        let out = folder_with(&format!("import exec from 'k6/execution'; export default () => {code};"));
        let words = format!("run s.js {REPORTS} --summary-export e.json");
        assert_eq!(loadtest(&words, out.path()).await.0, Some(status));
        assert_eq!(
            consistent_result(out.path(), &["r.html", "r.md", "r.json", "e.json"]).result(),
            (verdict, Some(status))
        );
    })
    .await;
}

#[thorough::only]
#[tokio::test]
async fn a_missed_threshold_fails_an_unsafe_strategy_unless_there_is_damage() {
    for_each_at_once(
        [(None, "fail", 4), (Some(Defect::SellsForever), "damage", 0)],
        async |(defect, verdict, status)| {
            let (toy, out) = (ToyShop::start(defect).await, folder_with(SCRIPT));
            let words =
                r#"compare --script s.js --strategies none -e RULES={"iterations":["count>9"]} --target"#;
            assert_eq!(loadtest(&format!("{words} {}", toy.base()), out.path()).await.0, Some(status));
            let shown = ReportedResult::read(out.path(), "script.json");
            assert_eq!(shown.result(), (verdict, Some(status)));
            assert_eq!(shown.check("iterations"), verdict);
        },
    )
    .await;
}

#[thorough::only]
#[tokio::test]
async fn a_sale_can_demand_that_there_are_no_errors() {
    for_each_at_once([(None, 0, "met"), (Some(Defect::IsBusyAtFirst), 2, "missed")], async |case| {
        let (toy, out) = (ToyShop::start(case.0).await, tempfile::tempdir().unwrap());
        let mut command = command(&format!("{SALE} --host {}", toy.base()), out.path());
        let rules = ["error-rate == 0", "error_rate=0%", "errors === 0"];
        let (status, text) = run(command.args(rules.iter().flat_map(|rule| ["--threshold", rule]))).await;
        assert_eq!(status, Some(case.1));
        assert!(rules.iter().all(|rule| text.contains(&format!("threshold {}: {rule}, it was ", case.2))));
    })
    .await;
}

#[tokio::test]
async fn a_threshold_on_an_unknown_audit_count_does_not_pass() {
    let (toy, out) = (ToyShop::start(Some(Defect::SellsForever)).await, tempfile::tempdir().unwrap());
    let know_only_the_seats = |audit: &mut serde_json::Value| {
        for (name, invariant) in audit["invariants"].as_object_mut().unwrap() {
            invariant["verdict"] = if name == "I2" { "fail" } else { "unknown" }.into();
        }
    };
    let url = proxy(&toy, |_, _| false, know_only_the_seats).await;
    // The damage is expected with this strategy, so only the threshold can prevent the status 0.
    let words = format!("{SALE} --strategy none --threshold double_charged==0 {REPORTS} --host {url}");
    assert_eq!(loadtest(&words, out.path()).await.0, Some(2));
    let shown = consistent_result(out.path(), &GOOSE);
    assert_eq!(shown.result(), ("unknown", Some(2)));
    assert_eq!(shown.check("double_charged"), "unknown");
    assert_eq!(shown.check("audit"), "damage");
}

#[tokio::test]
async fn a_comparison_with_too_few_buyers_to_oversell_does_not_pass() {
    // With enough seats for everyone, the user chose a run that tests nothing. With unserved buyers, the
    // evidence is missing.
    for_each_at_once([(20, 20, ("untested", Some(0))), (5, 3, ("unknown", Some(2)))], async |case| {
        let (seats, served, result) = case;
        let (toy, out) = (ToyShop::start(None).await, tempfile::tempdir().unwrap());
        let buyers = Arc::new(AtomicUsize::new(0));
        let is_refused = move |path: &str, body: &str| {
            path == "/v1/purchases"
                && body.contains("\"round")
                && buyers.fetch_add(1, Ordering::Relaxed) >= served
        };
        let words = COMPARE.replace("--capacity 5", &format!("--capacity {seats}"));
        let words = format!("{words} --target {}", proxy(&toy, is_refused, |_| {}).await);
        assert_eq!(loadtest(&words, out.path()).await.0, result.1);
        for name in ["report.html", "report.json"] {
            assert_eq!(ReportedResult::read(out.path(), name).result(), result);
        }
    })
    .await;
}
