//! A run's summary suggests a command to try next. These tests run each kind of suggestion in a shell. It
//! must fulfil its stated purpose, and overwrite no report.

use std::path::Path;

use super::{COMPARE, SALE, ShopProxy, result_line};
use crate::toy::{Defect, ToyShop};
use crate::{
    command, exit, for_each_concurrent, has_phrase, has_row, loadtest, read_report, repeat_until_contested,
};

/// Checks the stated purpose of the command that this folder's report suggests, and runs it.
pub(super) async fn run_suggestion(folder: &Path, purpose: &str) -> (Option<i32>, String) {
    let before = read_report(folder);
    let result = run_suggestion_from(&before["result"], folder, purpose).await;
    assert_eq!(read_report(folder), before, "the report was replaced");
    result
}

/// Checks the stated purpose of the command that a report's `result` suggests, and runs it.
async fn run_suggestion_from(
    result: &serde_json::Value,
    folder: &Path,
    purpose: &str,
) -> (Option<i32>, String) {
    let next = &result["story"]["next"];
    assert!(next["purpose"].as_str().unwrap().starts_with(purpose), "{result}");

    let mut shell = testkit::command("sh");
    shell.args(["-c", next["command"].as_str().unwrap()]).current_dir(folder).env("no_proxy", "*");
    // With `LOADTEST_OUT`, a suggestion that lacks `--out` overwrites the report, which the tests detect.
    // A single high rate keeps the `traffic` experiment short.
    repeat_until_contested(shell.env("LOADTEST_OUT", folder).env("LOADTEST_RATES", "1000")).await
}

#[tokio::test]
#[ignore = "slow"]
async fn each_sale_that_is_suggested_shows_what_it_promises() {
    // (first sale's flags, problem slug of its 503s, purpose of the suggestion, what the suggestion prints)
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

    for_each_concurrent(cases, async |(flags, refusal, purpose, message)| {
        let proxy = ShopProxy::start(refusal).await;
        let dir = tempfile::tempdir().unwrap();
        // Start the buyers slowly. With `--double-clicks`, the first one clicks twice, and must get a seat.
        let sale = SALE.replace("--increase-rate 1000", "--increase-rate 10");
        let args = format!("{sale} --users 8 {flags} --request-log log.json --target {}", proxy.url);
        testkit::repeat_until("the sale makes the expected suggestion", async || {
            has_phrase(&loadtest(&args, dir.path()).await.1, purpose).then_some(())
        })
        .await;

        // Run the suggestion against a shop that no longer refuses purchases.
        *proxy.refuses_with.lock().unwrap() = None;
        let read_log = || std::fs::read(dir.path().join("log.json")).unwrap();
        let log_before = read_log();
        testkit::repeat_until(message, async || {
            let (status, output) = run_suggestion(dir.path(), purpose).await;
            // A mock shop with `process` never oversells, which tests nothing.
            let expected_status = if flags.contains("process") { exit::UNKNOWN } else { exit::OK };
            assert_eq!(status, Some(expected_status), "{purpose}");
            has_phrase(&output, message).then_some(())
        })
        .await;

        assert_eq!(read_log(), log_before, "the log was replaced");
    })
    .await;
}

#[tokio::test]
#[ignore = "slow"]
async fn a_comparison_of_another_size_keeps_its_strategies_and_tests_them() {
    // (first run's flags, problem slug of its 503s, purpose of the suggestion, row that it prints)
    let cases = [
        ("--buyers 5", None, "To run it at its usual size", "pass atomic 100 0"),
        ("--buyers 80 --capacity 8", Some("overloaded"), "To repeat the run with fewer", "pass atomic 2 0"),
    ];

    for (flags, refusal, purpose, row) in cases {
        let proxy = ShopProxy::start(refusal).await;
        let dir = tempfile::tempdir().unwrap();
        loadtest(&format!("{COMPARE} --strategies atomic {flags} --target {}", proxy.url), dir.path()).await;
        *proxy.refuses_with.lock().unwrap() = None;
        let (_, output) = run_suggestion(dir.path(), purpose).await;

        assert!(has_row(&output, row), "{purpose}");
        assert!(result_line(&output).ends_with("No guarantee was violated."));
    }
}

#[tokio::test]
#[ignore = "slow"]
async fn the_traffic_that_a_comparison_suggests_keeps_the_earlier_reports() {
    let toy = ToyShop::start(None).await;
    let dir = tempfile::tempdir().unwrap();
    std::fs::create_dir(dir.path().join("traffic")).unwrap();
    let args = format!("{COMPARE} --strategies raft --buyers 9 --capacity 3 --target {}", toy.base());
    loadtest(&args, dir.path()).await;
    let (_, output) = run_suggestion(dir.path(), "To see how few buyers are enough").await;

    assert!(has_row(&output, "1000"));
    assert!(output.contains("traffic-2/report.html"));
    assert_eq!(read_report(&dir.path().join("traffic-2"))["experiments"][0]["name"], "traffic");
}

#[tokio::test]
#[ignore = "slow"]
async fn a_new_shop_is_suggested_only_for_strategies_that_it_can_run() {
    let toy = ToyShop::start(Some(Defect::HasNoSuchStrategy)).await;
    let dir = tempfile::tempdir().unwrap();
    let args =
        |name| format!("{COMPARE} --buyers 9 --capacity 3 --strategies {name} --target {}", toy.base());
    // `row` needs PostgreSQL, but a new shop would use SQLite.
    loadtest(&args("row"), dir.path()).await;

    assert_eq!(read_report(dir.path())["result"]["story"]["next"]["command"], "");

    loadtest(&args("atomic"), dir.path()).await;
    assert!(has_row(&run_suggestion(dir.path(), "To run them on a new shop").await.1, "pass atomic 3 0"));
}

#[tokio::test]
#[ignore = "slow"]
async fn the_experiments_that_a_script_suggests_get_their_own_folder() {
    let proxy = ShopProxy::start(None).await;
    let dir = tempfile::tempdir().unwrap();
    let mut compare =
        command(&format!("compare --strategies raft -e BUYERS=12 --target {}", proxy.url), dir.path());
    crate::run(compare.args(["--script", concat!(env!("CARGO_MANIFEST_DIR"), "/scripts/last-ticket.js")]))
        .await;
    let runs = std::fs::read_to_string(dir.path().join("script.json")).unwrap();
    let result = &runs.parse::<serde_json::Value>().unwrap()[0]["result"];
    let (_, output) = run_suggestion_from(result, dir.path(), "To see which protection").await;

    assert!(has_row(&output, "damage none 1000 900"));
    assert!(dir.path().join("experiments/report.html").exists());
    assert!(!dir.path().join("report.html").exists());
}

#[tokio::test]
async fn a_suggestion_says_where_to_fill_in_a_password() {
    let toy = ToyShop::start(None).await;
    let dir = tempfile::tempdir().unwrap();
    let url = toy.base().replace("://", "://ana:hunter2@");
    let (_, output) = loadtest(&format!("{SALE} --users 2 --target {url}"), dir.path()).await;

    assert!(has_phrase(&output, "(replace *** with the password):"));
    assert!(!output.contains("hunter2"));
}
