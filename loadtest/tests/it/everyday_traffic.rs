//! The `traffic` experiment. On a busy machine a rate's result can be unknown, so these tests check the
//! audit's counts.

use crate::toy::{Defect, ToyShop};
use crate::{for_each_at_once, has_row, loadtest, report, says};

const SHORT: &str = "compare --experiments traffic --quick --rates 100";

#[thorough::only]
#[tokio::test]
async fn traffic_fails_if_the_lock_is_broken_and_is_unknown_if_the_shop_does_not_keep_up() {
    let cases = [(Defect::SellsForever, 1, "fail"), (Defect::IsBusyAtFirst, 2, "unknown")];
    for_each_at_once(cases, async |(defect, status, verdict)| {
        let (toy, out) = (ToyShop::start(Some(defect)).await, tempfile::tempdir().unwrap());
        let (exit, text) = loadtest(&format!("{SHORT} --target {}", toy.base()), out.path()).await;
        let report = report(out.path());
        assert_eq!(exit, Some(status));
        assert_eq!(report["result"]["verdict"], verdict);
        if defect == Defect::IsBusyAtFirst {
            assert!(has_row(&text, "100 unknown – unknown – – –"), "{text}");
            assert!(text.contains("the shop could not keep up"), "{text}");
        }
    })
    .await;
}

#[tokio::test]
async fn traffic_is_skipped_without_a_lock_cluster() {
    let (toy, out) = (ToyShop::start(Some(Defect::HasNoSuchStrategy)).await, tempfile::tempdir().unwrap());
    let (status, text) = loadtest(&format!("{SHORT} --target {}", toy.base()), out.path()).await;
    assert_eq!(status, Some(3), "{text}");
    assert!(has_row(&text, "skipped raft"), "{text}");
}

#[tokio::test]
async fn a_flag_that_traffic_does_not_use_is_refused_before_a_report_is_replaced() {
    let out = tempfile::tempdir().unwrap();
    let (status, text) = loadtest(&format!("{SHORT} --buyers 100"), out.path()).await;
    assert_eq!(status, Some(3), "{text}");
    assert!(text.contains("--buyers has no effect in this run"), "{text}");
    assert!(!out.path().join("report.json").exists());
}

#[thorough::only]
#[tokio::test]
async fn a_real_shop_oversells_events_only_without_the_lock() {
    let out = tempfile::tempdir().unwrap();
    // An event's 25 buyers arrive within 240 ms, so with this delay their purchases must overlap.
    let (status, text) = loadtest(&format!("{SHORT} --widen-ms 100 --capacity 500"), out.path()).await;
    let experiment = &report(out.path())["experiments"][0];
    let point = &experiment["traffic"]["points"][0];
    let events = point["events"].as_u64().unwrap();
    for (at, side, oversells) in [(0, "none", true), (1, "raft", false)] {
        let round = &experiment["sides"][at]["rounds"][0];
        assert_eq!(round["buyers"], 25 * events);
        assert_eq!(round["oversold"] != 0, oversells);
        let [per_1000, in_hall] =
            ["too_many_per_1000", "too_many_in_hall"].map(|it| point[side][it]["mean"].as_f64());
        assert_eq!(per_1000.map(|count| count > 0.0), point[side]["unknown"].is_null().then_some(oversells));
        assert_eq!(in_hall, per_1000.map(|count| count / 2.0), "--capacity names the hall");
        let counted = point[side]["oversold_events"].as_u64();
        assert_eq!(counted.map(|count| count > 0), point[side]["unknown"].is_null().then_some(oversells));
    }
    let is_known = ["none", "raft"].iter().all(|side| point[side]["unknown"].is_null());
    assert_eq!(status, Some(if is_known { 0 } else { 2 }));
    let page = std::fs::read_to_string(out.path().join("report.html")).unwrap();
    assert!(page.contains("Would this happen to my shop?"));
    assert!(page.contains("class=\"bad range\""));
    assert!(has_row(&text, "100"), "{text}");
    assert!(text.contains("Oversold tickets per 1,000 seats"), "{text}");
    for words in
        ["a venue with 500 seats would sell about", "This is an estimate", "≈ seats × buyers per second"]
    {
        assert_eq!([says(&text, words), page.contains(words)], [is_known; 2], "{words}");
    }
}
