//! `loadtest sale --baseline-file` compares a sale with an earlier report, by the time to get a ticket.

use serde_json::json;

use super::{SALE, ShopProxy, read_page};
use crate::{exit, has_phrase, loadtest, read_report};

#[tokio::test]
async fn the_terminal_and_the_page_compare_the_time_to_a_ticket_and_name_the_other_settings() {
    let proxy = ShopProxy::start(None).await;
    let dir = tempfile::tempdir().unwrap();
    let sale = async |args: &str| loadtest(&format!("{args} --target {}", proxy.url), dir.path()).await;

    // Record a baseline without a lock, and give it a known median. `old.json` also lacks the options.
    sale(&format!("{SALE} --strategy none --users 8 --capacity 2")).await;
    let mut baseline = read_report(dir.path());
    baseline["figures"]["tickets"]["ticket_ms"]["p50"] = json!(867.0);
    std::fs::write(dir.path().join("before.json"), baseline.to_string()).unwrap();
    baseline["figures"].as_object_mut().unwrap().remove("options");
    std::fs::write(dir.path().join("old.json"), baseline.to_string()).unwrap();

    // Compare a sale with other settings against it.
    let with_lock = "sale --iterations 1 --events 1 --users 6 --capacity 3";
    let files = "--report-file report.html --report-file report.json";
    let (_, output) = sale(&format!("{with_lock} --baseline-file before.json {files}")).await;
    let ratio = read_report(dir.path())["figures"]["tickets"]["ticket_ms"]["p50"].as_f64().unwrap() / 867.0;
    let page = read_page(dir.path());
    for message in [
        "seats 2 → 3; strategy none → raft; users 8 → 6",
        "median 867 → ",
        &format!(" ms ({ratio:.2} ×)"),
        "tickets 8 → 3, oversold 6 → 0",
    ] {
        assert!(has_phrase(&output, message), "{message}");
        assert!(page.contains(message), "{message}");
    }

    // The median of all requests must not show its difference from the baseline, which would be in `<small>`.
    let median = page.split_once("data-head=\"median\">").unwrap().1.split_once("<td").unwrap().0;
    assert!(!median.contains("<small>"), "\"sold out\" would make the lock look fast: {median}");

    // Without a report file, and with a baseline from a release that did not record the user count.
    let (_, output) = sale(&format!("{with_lock} --baseline-file old.json")).await;
    assert!(has_phrase(&output, "seats 2 → 3; strategy none → raft; an earlier version did not record all"));
    assert!(has_phrase(&output, "time to a ticket median 867 → "));

    // An HTML report cannot be a baseline.
    let (status, output) = sale(&format!("{with_lock} --baseline-file report.html")).await;
    assert_eq!(status, Some(exit::ERROR));
    assert!(output.contains("--baseline-file: report.html is not a JSON report"));
}
