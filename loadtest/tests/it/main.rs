//! Runs the `loadtest` binary against real shops, and against mock shops with one defect each.
#![allow(clippy::print_stdout, clippy::print_stderr, reason = "the test harness captures it")]
#![allow(clippy::unwrap_used, reason = "in a test a panic is a verdict")]

#[path = "../../../libs/buyers/tests/it/toy.rs"]
#[allow(dead_code, reason = "the tests of `buyers` need more defects")]
mod toy;

mod attribution;
mod conclusions;
mod everyday_traffic;
mod experiments;
mod k6;
mod last_screen;
mod leader;
mod outputs;
mod profiles;
mod race;
mod sale;
mod signals_and_env;
mod stalls;

use std::path::Path;
use std::process::{Output, Stdio};

use futures::StreamExt as _;
use loadtest::target::Target;
use stalls::repeat_until_contested;
use tokio::io::{AsyncBufReadExt as _, BufReader};
use tokio::process::Command;
use toy::{Defect, ToyShop};

/// Builds a `loadtest` command from space-separated arguments. It runs in `out`, and writes its reports
/// there.
fn command(words: &str, out: &Path) -> Command {
    let mut command = testkit::command(env!("CARGO_BIN_EXE_loadtest"));
    command.args(words.split(' ')).env("LOADTEST_OUT", out).current_dir(out).kill_on_drop(true);
    command
}

async fn loadtest(words: &str, out: &Path) -> (Option<i32>, String) {
    run(&mut command(words, out)).await
}

async fn real_shop() -> Target {
    let command = testkit::command(testkit::binary("last-ticket"));
    Target::start_with(&service_kit::args::defaults(), command).await.unwrap()
}

fn report(out: &Path) -> serde_json::Value {
    serde_json::from_slice(&std::fs::read(out.join("report.json")).unwrap()).unwrap()
}

/// Returns the exit status, and stdout followed by stderr.
async fn run(command: &mut Command) -> (Option<i32>, String) {
    let Output { status, stdout, stderr } = command.output().await.unwrap();
    let text = format!("{}{}", String::from_utf8_lossy(&stdout), String::from_utf8_lossy(&stderr));
    eprintln!("{command:?}\n{text}");
    assert!(!text.contains("users launched"), "goose has printed its own lines");
    (status.code(), text)
}

/// Checks several cases at a time. Each run of goose spends half a second waiting for its timers.
async fn for_each_at_once<T>(cases: impl IntoIterator<Item = T>, check: impl AsyncFn(T)) {
    const CASES_MAX: usize = 8;
    futures::stream::iter(cases).for_each_concurrent(CASES_MAX, |case| check(case)).await;
}

async fn compare_toy(defect: Option<Defect>) -> (Option<i32>, String) {
    let (toy, out) = (ToyShop::start(defect).await, tempfile::tempdir().unwrap());
    let words = format!(
        "compare --strategies raft --capacity 5 --buyers 20 --rounds 1 --no-storm --retry-ms 0 --target {}",
        toy.base()
    );
    loadtest(&words, out.path()).await
}

/// Whether a row of a table begins with these words.
fn has_row(text: &str, words: &str) -> bool {
    let words: Vec<_> = words.split(' ').collect();
    text.lines().any(|line| line.split_whitespace().collect::<Vec<_>>().starts_with(&words))
}

/// Whether the text has these words, wherever its lines break.
fn says(text: &str, words: &str) -> bool {
    text.split_whitespace().collect::<Vec<_>>().join(" ").contains(words)
}

#[tokio::test]
async fn a_comparison_starts_its_own_shop_and_writes_a_report_that_needs_no_network() {
    let out = tempfile::tempdir().unwrap();
    // The delay makes buyers overlap even on a busy machine, where they arrive far apart.
    let words = "compare --strategies none,raft,atomic --capacity 10 --buyers 60 --rounds 1 --widen-ms 100";
    // The shop could not start if it used this variable.
    let (status, text) =
        repeat_until_contested(command(words, out.path()).env("DATABASE_URL", "unknown://")).await;
    assert_eq!(status, Some(0));
    assert!(has_row(&text, "damage none"), "a shop without a guard oversells");
    assert!(has_row(&text, "pass raft 10 0"), "{text}");
    let sold = report(out.path())["strategies"][0]["rounds"][0]["sold"].take();
    let happened: &str =
        &format!("Without a lock, the shop sold {sold} tickets for 10 seats; with the lock and check, 10.");
    assert!(says(&text, happened), "{text}");
    assert!(!text.contains("race reproduced"), "{text}");
    let report = report(out.path());
    assert_eq!(report["strategies"][0]["verdict"], "race reproduced", "programs know this word");
    assert_eq!(report["experiments"].as_array().unwrap().len(), 1, "--strategies asks for the last tickets");
    for (at, collides) in [true, false, false].into_iter().enumerate() {
        let sales = report["timelines"][at]["sales"].as_array().unwrap();
        assert_eq!(sales.iter().any(|sale| sale["collides"] == true), collides, "strategy {at}");
    }
    assert!(report["strategies"][0]["medians"]["lock_price"].is_null(), "none holds no lock");
    assert!(report["strategies"][1]["medians"]["purchases_per_s"].as_f64().unwrap() > 0.0);
    assert_eq!(report["timelines"][0]["sales"][0]["read_ms"], 0.0);
    let page = std::fs::read_to_string(out.path().join("report.html")).unwrap();
    let at = |text| page.find(text).unwrap();
    assert!(at("with goose</h1>") < at("Without the lock"));
    assert!(at("With the lock") < at(happened));
    assert!(at("Result: PASS") < at("<table"));
    assert!(at("<table") < at("how many were sold"));
    assert!(at(happened) < at("Result: PASS"));
    assert!(at("<table") < at("What differs"));
    assert!(page.contains("overlap because atomic takes no lock"));
    assert!(page.contains("read a stale value"));
    assert!(!page.contains("http"));
    assert!(!page.contains("<script"));
    let waiting = &page[at("Time until a ticket")..];
    let has_bar = ["none", "raft", "atomic"].map(|name| waiting.contains(&format!("<strong>{name}<")));
    assert_eq!(has_bar, [false, true, true], "beside none, which sells more, the lock would look fast");
    let costs = &page[at("What does a protection cost?")..];
    assert!(!costs.contains("<strong>none<"), "its extra tickets make it look slow");
    assert_eq!(report["profiles"]["shop"], profiles::own());
    assert!([&text, &page].iter().all(|shown| profiles::names(shown, &format!("shop {}", profiles::own()))));
}

#[tokio::test]
async fn a_sale_shows_the_metrics_of_goose_and_then_the_audit() {
    let out = tempfile::tempdir().unwrap();
    let words =
        "sale --users 10 --increase-rate 100 --run-time 1s --events 2 --capacity 3 --report-file sale.html";
    let (status, text) = repeat_until_contested(&mut command(words, out.path())).await;
    assert_eq!(status, Some(0));
    let (metrics, audit) = text.split_once("\nverdict  ").expect("the audit comes after the metrics");
    assert!(metrics.contains("POST /v1/purchases"), "{metrics}");
    assert!(has_row(audit, "pass raft"), "{audit}");
    assert!(profiles::names(&text, &format!("shop {}", profiles::own())), "{text}");
    assert!(out.path().join("sale.html").exists());
}

#[thorough::only]
#[tokio::test]
async fn a_sale_prints_the_metrics_of_goose_once_unless_an_option_says_otherwise() {
    const METRICS: &str = "PER REQUEST METRICS";
    let (toy, out) = (ToyShop::start(None).await, tempfile::tempdir().unwrap());
    let sale = |flags: &str| command(&format!("sale --users 1 {flags} --host {}", toy.base()), out.path());
    let count = async |flags| run(&mut sale(flags)).await.1.matches(METRICS).count();
    let repeats = async {
        let mut process = sale("--run-time 60s --running-metrics 1")
            .stdout(Stdio::piped())
            .stderr(Stdio::null())
            .spawn()
            .unwrap();
        let mut lines = BufReader::new(process.stdout.take().unwrap()).lines();
        for _ in 0..2 {
            while !lines.next_line().await.unwrap().expect("metrics during the sale").contains(METRICS) {}
        }
    };
    let (usual, silent, ()) =
        tokio::join!(count("--run-time 1s"), count("--run-time 1s --no-print-metrics"), repeats);
    assert_eq!((usual, silent), (1, 0));
}

#[tokio::test]
async fn a_violated_invariant_gives_status_1() {
    let (status, text) = compare_toy(Some(Defect::SellsForever)).await;
    assert_eq!(status, Some(1));
    assert!(has_row(&text, "fail raft 20 15"), "{text}");
}

#[tokio::test]
async fn missing_responses_give_status_2() {
    let (status, text) = compare_toy(Some(Defect::ClosesConnections)).await;
    assert_eq!(status, Some(2));
    assert!(text.contains("20 of 20 requests got no response"), "{text}");
    assert!(!text.contains("/v1/purchases"), "goose has logged the requests");
}

#[tokio::test]
async fn nothing_to_run_gives_status_3() {
    let (status, text) = compare_toy(Some(Defect::HasNoSuchStrategy)).await;
    assert_eq!(status, Some(3));
    assert!(has_row(&text, "skipped raft"), "{text}");
    assert!(text.contains("\nraft: strategy-unavailable"), "{text}");
    let (status, text) = loadtest("compare --strategies mutex", Path::new("/")).await;
    assert_eq!(status, Some(3));
    assert!(text.contains("known names are none, process"), "{text}");
    let (status, text) = loadtest("sale --users 1000000000", Path::new("/")).await;
    assert_eq!(status, Some(3));
    assert!(text.contains("1000000000 users are too many: at most 5000"), "{text}");
}

#[tokio::test]
async fn a_missed_threshold_gives_status_4() {
    let sale = async |threshold: &str| {
        let (toy, out) = (ToyShop::start(None).await, tempfile::tempdir().unwrap());
        let script = format!("stages = [{{ duration = '1s', target = 3 }}]\nthresholds = ['{threshold}']");
        std::fs::write(out.path().join("script.toml"), script).unwrap();
        let words = format!("sale --script script.toml --host {}", toy.base());
        let (status, text) = loadtest(&words, out.path()).await;
        assert_eq!(status, Some(4), "{threshold}");
        assert!(text.contains(&format!("threshold missed: {threshold}, it was ")), "{text}");
        assert!(says(&text, "But the run missed a threshold."), "{text}");
    };
    let compare = async {
        let (toy, out) = (ToyShop::start(None).await, tempfile::tempdir().unwrap());
        let words = "compare --strategies raft --buyers 5 --rounds 1 --max-p99-ms 0.001 --target";
        let (status, text) = loadtest(&format!("{words} {}", toy.base()), out.path()).await;
        assert_eq!(status, Some(4), "{text}");
        assert!(text.contains("too slow"), "{text}");
    };
    tokio::join!(sale("sold == 0"), sale("p99 < 0.001"), compare);
}
