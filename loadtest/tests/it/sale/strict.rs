//! A sale that proves nothing: its warning at the start, and its exit status with and without `--strict`.

use serde_json::Value;

use crate::toy::{Defect, ToyShop};
use crate::{exit, for_each_concurrent, has_phrase, loadtest, read_report};

/// Runs a sale with four buyers against a mock shop. Returns the exit status, the output and the JSON report.
async fn sale(defect: Option<Defect>, flags: &str) -> (Option<i32>, String, Value) {
    let toy = ToyShop::start(defect).await;
    let dir = tempfile::tempdir().unwrap();
    // The address is copied from a browser. Its token must appear in no output.
    let target = format!("{}/explore?lang=es#token=hunter2", toy.base());
    let load = "--users 4 --iterations 1 --events 1";
    let args = format!("sale {load} {flags} --report-file report.json --target {target}");
    let (status, output) = loadtest(&args, dir.path()).await;
    let report = read_report(dir.path());

    assert_eq!(report["result"]["exit_status"], status.unwrap());
    assert!(!format!("{output}{report}").contains("hunter2"), "{output}{report}");
    (status, output, report)
}

#[tokio::test]
async fn a_sale_with_spare_seats_warns_and_exits_with_0_only_for_a_met_threshold() {
    let cases = [
        ("--details", "UNTESTED", exit::UNKNOWN),
        ("--threshold ticket_max<10m", "UNTESTED", exit::OK),
        ("--threshold ticket_max<10m --threshold oversold==0", "UNTESTED", exit::UNKNOWN),
        ("--threshold ticket_max<10m --strict", "UNTESTED", exit::UNKNOWN),
        ("--strict --threshold sold==0", "FAIL", exit::THRESHOLD_MISSED),
    ];

    for_each_concurrent(cases, async |(flags, verdict, expected_status)| {
        let (status, output, report) = sale(None, flags).await;
        assert_eq!(status, Some(expected_status), "{flags}");
        assert!(output.contains(&format!("Result: {verdict}, exit status {expected_status}.")), "{output}");
        assert!(has_phrase(&output, "4 buyers cannot sell out 40 seats"), "{output}");

        let next = report["result"]["story"]["next"]["command"].as_str().unwrap();
        assert_eq!(next.contains("--strict"), flags.contains("--strict"), "{next}");
    })
    .await;
}

#[tokio::test]
async fn a_strict_sale_that_sells_out_passes_unless_a_threshold_is_untested() {
    // (defect, threshold, verdict, exit status)
    let cases = [
        (None, "oversold==0", "pass", exit::OK),
        (None, "double_charged==0", "untested", exit::UNKNOWN),
        (Some(Defect::SellsForever), "double_charged==0", "fail", exit::VIOLATION),
    ];

    for_each_concurrent(cases, async |(defect, rule, verdict, expected_status)| {
        let flags = format!("--capacity 2 --strict --threshold {rule}");
        // The last seat's buyer waits for a rival, but a machine stall can make that wait time out.
        let (status, output, report) = testkit::repeat_until("buyers compete", async || {
            let (status, output, report) = sale(defect, &flags).await;
            let was_contested = report["figures"]["tickets"]["contested"] != 0;
            (was_contested || status == Some(exit::VIOLATION)).then_some((status, output, report))
        })
        .await;
        assert_eq!(status, Some(expected_status), "{flags}");
        assert_eq!(report["result"]["verdict"], verdict, "{flags}");
        assert_eq!(
            has_phrase(&output, "The threshold `double_charged == 0` was not tested."),
            expected_status == exit::UNKNOWN,
            "{output}"
        );
        assert!(!has_phrase(&output, "cannot sell out"), "{output}");
    })
    .await;
}
