//! The `traffic` experiment, which measures overselling at given rates of buyers per second.
//!
//! On a busy machine a rate's result can be unknown, so these tests check the audit's counts.

use crate::toy::{Defect, ToyShop};
use crate::{exit, for_each_concurrent, has_phrase, has_row, loadtest, read_report};

const QUICK_TRAFFIC: &str = "compare --experiments traffic --quick --rates 100";

#[tokio::test]
#[ignore = "slow"]
async fn traffic_fails_if_the_lock_is_broken_and_is_unknown_if_the_shop_does_not_keep_up() {
    // (defect, exit status, verdict)
    let cases =
        [(Defect::SellsForever, exit::VIOLATION, "fail"), (Defect::IsBusyAtFirst, exit::UNKNOWN, "unknown")];
    for_each_concurrent(cases, async |(defect, expected_status, verdict)| {
        let toy = ToyShop::start(Some(defect)).await;
        let dir = tempfile::tempdir().unwrap();
        let (status, output) =
            loadtest(&format!("{QUICK_TRAFFIC} --target {}", toy.base()), dir.path()).await;
        let report = read_report(dir.path());

        assert_eq!(status, Some(expected_status));
        assert_eq!(report["result"]["verdict"], verdict);
        if defect == Defect::IsBusyAtFirst {
            // At 100 buyers per second, the result is unknown both without and with the lock.
            assert!(has_row(&output, "100 unknown – unknown – – –"), "{output}");
            assert!(output.contains("the shop could not keep up"), "{output}");
        }
    })
    .await;
}

#[tokio::test]
async fn traffic_is_skipped_without_a_lock_cluster() {
    let toy = ToyShop::start(Some(Defect::HasNoSuchStrategy)).await;
    let dir = tempfile::tempdir().unwrap();
    let (status, output) = loadtest(&format!("{QUICK_TRAFFIC} --target {}", toy.base()), dir.path()).await;
    assert_eq!(status, Some(exit::ERROR), "{output}");
    assert!(has_row(&output, "skipped raft"), "{output}");
}

#[tokio::test]
async fn a_flag_that_traffic_does_not_use_is_refused_before_a_report_is_replaced() {
    let dir = tempfile::tempdir().unwrap();
    let (status, output) = loadtest(&format!("{QUICK_TRAFFIC} --buyers 100"), dir.path()).await;
    assert_eq!(status, Some(exit::ERROR), "{output}");
    assert!(output.contains("--buyers has no effect in this run"), "{output}");
    assert!(!dir.path().join("report.json").exists());
}

#[tokio::test]
#[ignore = "slow"]
async fn a_real_shop_oversells_events_only_without_the_lock() {
    let dir = tempfile::tempdir().unwrap();
    // An event's 25 buyers arrive within 240 ms, so with this delay their purchases must overlap.
    let (status, output) =
        loadtest(&format!("{QUICK_TRAFFIC} --widen-ms 100 --capacity 500"), dir.path()).await;
    let experiment = &read_report(dir.path())["experiments"][0];
    let point = &experiment["traffic"]["points"][0];
    let events = point["events"].as_u64().unwrap();

    for (index, side, oversells) in [(0, "none", true), (1, "raft", false)] {
        let round = &experiment["sides"][index]["rounds"][0];
        assert_eq!(round["buyers"], 25 * events);
        assert_eq!(round["oversold"] != 0, oversells);

        // A side has estimates only if its result is known.
        let estimates = &point[side];
        let oversells_if_known = estimates["unknown"].is_null().then_some(oversells);
        let per_1000 = estimates["too_many_per_1000"]["mean"].as_f64();
        let per_500 = estimates["too_many_in_hall"]["mean"].as_f64();
        let oversold_events = estimates["oversold_events"].as_u64();

        assert_eq!(per_1000.map(|count| count > 0.0), oversells_if_known);
        assert_eq!(per_500, per_1000.map(|count| count / 2.0), "the estimate must use --capacity");
        assert_eq!(oversold_events.map(|count| count > 0), oversells_if_known);
    }

    let is_known = ["none", "raft"].iter().all(|side| point[side]["unknown"].is_null());
    assert_eq!(status, Some(if is_known { exit::OK } else { exit::UNKNOWN }));

    let page = std::fs::read_to_string(dir.path().join("report.html")).unwrap();
    assert!(page.contains("Would this happen to my shop?"));
    assert!(page.contains("class=\"bad range\""));
    assert!(has_row(&output, "100"), "{output}");
    assert!(output.contains("Oversold tickets per 1,000 seats"), "{output}");
    for message in
        ["a venue with 500 seats would sell about", "This is an estimate", "≈ seats × buyers per second"]
    {
        assert_eq!(has_phrase(&output, message), is_known, "{message}");
        assert_eq!(page.contains(message), is_known, "{message}");
    }
}
