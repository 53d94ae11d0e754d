//! A sale that proves nothing: its warning at the start, and its exit status with and without `--strict`.

use serde_json::Value;

use crate::toy::{Defect, ToyShop};
use crate::{for_each_at_once, loadtest, report, says};

async fn sale(defect: Option<Defect>, flags: &str) -> (Option<i32>, String, Value) {
    let toy = ToyShop::start(defect).await;
    let out = tempfile::tempdir().unwrap();
    // The address is copied from a browser.
    let target = format!("{}/explore?lang=es#token=hunter2", toy.base());
    let load = "--users 4 --iterations 1 --events 1";
    let words = format!("sale {load} {flags} --report-file report.json --target {target}");
    let (status, text) = loadtest(&words, out.path()).await;
    let report = report(out.path());
    assert_eq!(report["result"]["exit_status"], status.unwrap());
    assert!(!format!("{text}{report}").contains("hunter2"), "{text}{report}");
    (status, text, report)
}

#[tokio::test]
async fn a_sale_with_spare_seats_warns_and_exits_with_2_only_if_strict() {
    let cases = [
        ("--threshold oversold==0", "UNTESTED", 0),
        ("--strict", "UNTESTED", 2),
        ("--strict --threshold sold==0", "FAIL", 4),
    ];
    for_each_at_once(cases, async |(flags, verdict, expected)| {
        let (status, text, report) = sale(None, flags).await;
        assert_eq!(status, Some(expected), "{flags}");
        assert!(text.contains(&format!("Result: {verdict}, exit status {expected}.")), "{text}");
        assert!(says(&text, "4 buyers cannot sell out 100 seats"), "{text}");
        let next = report["result"]["story"]["next"]["command"].as_str().unwrap();
        assert_eq!(next.contains("--strict"), flags.contains("--strict"), "{next}");
    })
    .await;
}

#[tokio::test]
async fn a_strict_sale_that_sells_out_passes_unless_a_threshold_is_untested() {
    let cases = [
        (None, "oversold==0", "pass", 0),
        (None, "double_charged==0", "untested", 2),
        (Some(Defect::SellsForever), "double_charged==0", "fail", 1),
    ];
    for_each_at_once(cases, async |(defect, rule, verdict, expected)| {
        let flags = format!("--capacity 2 --strict --threshold {rule}");
        // During a stall, the buyer of the last seat stops waiting for a rival.
        let (status, text, report) = testkit::repeat_until("buyers compete", async || {
            let (status, text, report) = sale(defect, &flags).await;
            let was_contested = report["figures"]["tickets"]["contested"] != 0;
            (was_contested || status == Some(1)).then_some((status, text, report))
        })
        .await;
        assert_eq!(status, Some(expected), "{flags}");
        assert_eq!(report["result"]["verdict"], verdict, "{flags}");
        assert_eq!(says(&text, "because `double_charged == 0` is untested"), expected == 2, "{text}");
        assert!(!says(&text, "cannot sell out"), "{text}");
    })
    .await;
}
