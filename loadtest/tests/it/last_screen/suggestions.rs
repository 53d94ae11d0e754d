//! Each kind of suggested command is pasted into a shell. It must fulfil its stated purpose, and overwrite no
//! report.

use std::path::Path;

use super::{COMPARE, SALE, ShopProxy, last_line};
use crate::toy::{Defect, ToyShop};
use crate::{command, for_each_at_once, has_row, loadtest, repeat_until_contested, report, says};

/// Checks the stated purpose of the command that this folder's report suggests, and runs it.
pub(super) async fn paste(folder: &Path, purpose: &str) -> (Option<i32>, String) {
    let before = report(folder);
    let ended = paste_next(&before["result"], folder, purpose).await;
    assert_eq!(report(folder), before, "the report was replaced");
    ended
}

async fn paste_next(result: &serde_json::Value, folder: &Path, purpose: &str) -> (Option<i32>, String) {
    let next = &result["story"]["next"];
    assert!(next["purpose"].as_str().unwrap().starts_with(purpose), "{result}");
    let mut shell = testkit::command("sh");
    shell.args(["-c", next["command"].as_str().unwrap()]).current_dir(folder).env("no_proxy", "*");
    // Without its own `--out`, the command would write into this folder. The rate makes `traffic` short.
    repeat_until_contested(shell.env("LOADTEST_OUT", folder).env("LOADTEST_RATES", "1000")).await
}

#[thorough::only]
#[tokio::test]
async fn each_sale_that_is_suggested_shows_what_it_promises() {
    let cases = [
        (
            "--capacity 3 --strategy none",
            None,
            "To see the lock and check prevent this",
            "sold 3 tickets for 3 seats",
        ),
        ("--capacity 99", None, "To let buyers compete", "wanted a last seat at the same moment, and only"),
        ("--capacity 3", None, "To test double clicks", "bought with a double click"),
        (
            "--capacity 3 --double-clicks 100 --strategy atomic",
            None,
            "To see the same sale without any protection",
            "5 too many",
        ),
        ("--capacity 3 --strategy process", None, "To give the race more chances", "40 tickets for 40 seats"),
        ("--capacity 3 --throttle-requests 4", Some("overloaded"), "To try a smaller sale", "Result: PASS"),
    ];
    for_each_at_once(cases, async |(flags, refusal, purpose, shown)| {
        let (proxy, out) = (ShopProxy::start(refusal).await, tempfile::tempdir().unwrap());
        // The first buyer clicks twice, and must come early enough to get a seat.
        let sale = SALE.replace("--increase-rate 1000", "--increase-rate 10");
        let words = format!("{sale} --users 8 {flags} --request-log log.json --target {}", proxy.url);
        testkit::repeat_until("the sale takes its planned course", async || {
            says(&loadtest(&words, out.path()).await.1, purpose).then_some(())
        })
        .await;
        *proxy.refuses_with.lock().unwrap() = None;
        let log = || std::fs::read(out.path().join("log.json")).unwrap();
        let logged = log();
        testkit::repeat_until(shown, async || {
            let (status, text) = paste(out.path(), purpose).await;
            assert_eq!(status, Some(0), "{purpose}");
            says(&text, shown).then_some(())
        })
        .await;
        assert_eq!(log(), logged, "the log was replaced");
    })
    .await;
}

#[thorough::only]
#[tokio::test]
async fn a_comparison_of_another_size_keeps_its_strategies_and_tests_them() {
    let cases = [
        ("--buyers 5", None, "To run it at its usual size", "pass atomic 100 0"),
        ("--buyers 80 --capacity 8", Some("overloaded"), "To repeat the run with fewer", "pass atomic 2 0"),
    ];
    for (flags, refusal, purpose, row) in cases {
        let (proxy, out) = (ShopProxy::start(refusal).await, tempfile::tempdir().unwrap());
        loadtest(&format!("{COMPARE} --strategies atomic {flags} --target {}", proxy.url), out.path()).await;
        *proxy.refuses_with.lock().unwrap() = None;
        let (_, text) = paste(out.path(), purpose).await;
        assert!(has_row(&text, row), "{purpose}");
        assert!(last_line(&text).ends_with("No guarantee was violated."));
    }
}

#[thorough::only]
#[tokio::test]
async fn the_traffic_that_a_comparison_suggests_keeps_the_earlier_reports() {
    let (toy, out) = (ToyShop::start(None).await, tempfile::tempdir().unwrap());
    std::fs::create_dir(out.path().join("traffic")).unwrap();
    let words = format!("{COMPARE} --strategies raft --buyers 9 --capacity 3 --target {}", toy.base());
    loadtest(&words, out.path()).await;
    let (_, text) = paste(out.path(), "To see how few buyers are enough").await;
    assert!(has_row(&text, "1000"));
    assert!(text.contains("traffic-2/report.html"));
    assert_eq!(report(&out.path().join("traffic-2"))["experiments"][0]["name"], "traffic");
}

#[thorough::only]
#[tokio::test]
async fn a_new_shop_is_suggested_only_for_strategies_that_it_can_run() {
    let (toy, out) = (ToyShop::start(Some(Defect::HasNoSuchStrategy)).await, tempfile::tempdir().unwrap());
    let words =
        |name| format!("{COMPARE} --buyers 9 --capacity 3 --strategies {name} --target {}", toy.base());
    loadtest(&words("row"), out.path()).await;
    assert_eq!(report(out.path())["result"]["story"]["next"]["command"], "");

    loadtest(&words("atomic"), out.path()).await;
    assert!(has_row(&paste(out.path(), "To run them on a new shop").await.1, "pass atomic 3 0"));
}

#[thorough::only]
#[tokio::test]
async fn the_experiments_that_a_script_suggests_get_their_own_folder() {
    let (proxy, out) = (ShopProxy::start(None).await, tempfile::tempdir().unwrap());
    let mut compare =
        command(&format!("compare --strategies raft -e BUYERS=12 --target {}", proxy.url), out.path());
    crate::run(compare.args(["--script", concat!(env!("CARGO_MANIFEST_DIR"), "/scripts/last-ticket.js")]))
        .await;
    let runs = std::fs::read_to_string(out.path().join("script.json")).unwrap();
    let result = &runs.parse::<serde_json::Value>().unwrap()[0]["result"];
    let (_, text) = paste_next(result, out.path(), "To see which protection").await;
    assert!(has_row(&text, "damage none 1000 900"));
    assert!(out.path().join("experiments/report.html").exists());
    assert!(!out.path().join("report.html").exists());
}

#[tokio::test]
async fn a_suggestion_says_where_to_fill_in_a_password() {
    let (toy, out) = (ToyShop::start(None).await, tempfile::tempdir().unwrap());
    let url = toy.base().replace("://", "://ana:hunter2@");
    let (_, text) = loadtest(&format!("{SALE} --users 2 --target {url}"), out.path()).await;
    assert!(says(&text, "(replace *** with the password):"));
    assert!(!text.contains("hunter2"));
}
