//! A sale is compared with its baseline by the time to a ticket.

use serde_json::json;

use super::{SALE, ShopProxy, page};
use crate::{loadtest, report, says};

#[tokio::test]
async fn the_terminal_and_the_page_compare_the_time_to_a_ticket_and_name_the_other_settings() {
    let (proxy, out) = (ShopProxy::start(None).await, tempfile::tempdir().unwrap());
    let sale = async |words: &str| loadtest(&format!("{words} --target {}", proxy.url), out.path()).await;
    sale(&format!("{SALE} --strategy none --users 8 --capacity 2")).await;
    let mut baseline = report(out.path());
    baseline["figures"]["tickets"]["ticket_ms"]["p50"] = json!(867.0);
    std::fs::write(out.path().join("before.json"), baseline.to_string()).unwrap();
    baseline["figures"].as_object_mut().unwrap().remove("options");
    std::fs::write(out.path().join("old.json"), baseline.to_string()).unwrap();

    let with_lock = "sale --iterations 1 --events 1 --users 6 --capacity 3";
    let files = "--report-file report.html --report-file report.json";
    let (_, text) = sale(&format!("{with_lock} --baseline-file before.json {files}")).await;
    let ratio = report(out.path())["figures"]["tickets"]["ticket_ms"]["p50"].as_f64().unwrap() / 867.0;
    let page = page(out.path());
    for words in [
        "seats 2 → 3; strategy none → raft; users 8 → 6",
        "median 867 → ",
        &format!(" ms ({ratio:.2} ×)"),
        "tickets 8 → 3, oversold 6 → 0",
    ] {
        assert!(says(&text, words), "{words}");
        assert!(page.contains(words), "{words}");
    }
    let median = page.split_once("data-head=\"median\">").unwrap().1.split_once("<td").unwrap().0;
    assert!(!median.contains("<small>"), "\"sold out\" would make the lock look fast: {median}");

    // Without a report file, and with a baseline from a release that did not record the user count.
    let (_, text) = sale(&format!("{with_lock} --baseline-file old.json")).await;
    assert!(says(&text, "seats 2 → 3; strategy none → raft; an earlier version did not record all"));
    assert!(says(&text, "time to a ticket median 867 → "));
    let (status, text) = sale(&format!("{with_lock} --baseline-file report.html")).await;
    assert_eq!(status, Some(3));
    assert!(text.contains("--baseline-file report.html"));
}
