//! The experiment `traffic`. On a busy machine a rate can be unknown, so these tests look at the counts of the audit.

use crate::toy::{Defect, ToyShop};
use crate::{for_each_at_once, has_row, loadtest, report};

const SHORT: &str = "compare --experiments traffic --quick --rates 100";

#[tokio::test]
async fn traffic_fails_if_the_lock_is_broken_and_is_unknown_if_the_shop_does_not_keep_up() {
    let cases = [(Defect::SellsForever, 1, "fail"), (Defect::IsBusyAtFirst, 2, "unknown")];
    for_each_at_once(cases, async |(defect, status, verdict)| {
        let (toy, out) = (ToyShop::start(Some(defect)).await, tempfile::tempdir().unwrap());
        let (exit, text) = loadtest(&format!("{SHORT} --target {}", toy.base()), out.path()).await;
        let report = report(out.path());
        assert_eq!((exit, &report["result"]["verdict"]), (Some(status), &verdict.into()));
        if defect == Defect::IsBusyAtFirst {
            assert!(has_row(&text, "100 5 unknown unknown – – –"), "{text}");
            assert!(text.contains("the shop could not keep up"), "{text}");
        }
    })
    .await;
}

#[tokio::test]
async fn traffic_is_skipped_without_a_lock_cluster() {
    let (toy, out) = (ToyShop::start(Some(Defect::HasNoSuchStrategy)).await, tempfile::tempdir().unwrap());
    let (status, text) = loadtest(&format!("{SHORT} --target {}", toy.base()), out.path()).await;
    assert!(status == Some(3) && has_row(&text, "skipped raft"), "{text}");
}

#[thorough::only]
#[tokio::test]
async fn a_real_shop_oversells_events_only_without_the_lock() {
    let out = tempfile::tempdir().unwrap();
    // The delay is as long as the sale of an event, so its buyers must meet.
    let (status, text) = loadtest(&format!("{SHORT} --widen-ms 100"), out.path()).await;
    let experiment = &report(out.path())["experiments"][0];
    let point = &experiment["traffic"]["points"][0];
    let events = point["events"].as_u64().unwrap();
    for (at, side, oversells) in [(0, "none", true), (1, "raft", false)] {
        let round = &experiment["sides"][at]["rounds"][0];
        assert_eq!((&round["buyers"], round["oversold"] != 0), (&(10 * events).into(), oversells));
        let counted = point[side]["oversold_events"].as_u64();
        assert_eq!(counted.map(|count| count > 0), point[side]["unknown"].is_null().then_some(oversells));
    }
    let is_known = ["none", "raft"].iter().all(|side| point[side]["unknown"].is_null());
    assert_eq!(status, Some(if is_known { 0 } else { 2 }));
    let page = std::fs::read_to_string(out.path().join("report.html")).unwrap();
    assert!(page.contains("Would this happen to my shop?") && page.contains("class=\"bad range\""));
    assert!(
        has_row(&text, &format!("100 {events}")) && text.contains("between the read and the write"),
        "{text}"
    );
}
