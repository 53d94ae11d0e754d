//! Runs the `loadtest` binary against real shops, and against mock shops with one defect each ([`ToyShop`]).
//!
//! This file has the shared helpers, and the basic tests of `compare`, `sale` and their exit statuses.
#![allow(clippy::print_stdout, clippy::print_stderr, reason = "the test harness captures it")]
#![allow(clippy::unwrap_used, reason = "in a test a panic is a verdict")]

#[path = "../../../libs/buyers/tests/it/toy.rs"]
#[allow(dead_code, reason = "the tests of `buyers` need more defects")]
mod toy;

mod attribution;
mod conclusions;
mod everyday_traffic;
mod exit;
mod experiments;
#[cfg(target_os = "linux")]
mod hangup;
mod k6;
mod last_screen;
mod leader;
mod outputs;
mod profiles;
mod proxy;
mod race;
mod sale;
mod separate_shop;
mod signals_and_env;
mod stalls;
mod tls_server;
mod verdicts;

use std::path::Path;
use std::process::{Output, Stdio};

use futures::StreamExt as _;
use loadtest::target::Target;
use stalls::repeat_until_contested;
use tokio::io::{AsyncBufReadExt as _, BufReader};
use tokio::process::Command;
use toy::{Defect, ToyShop};

/// Builds a `loadtest` command from space-separated arguments. It runs in `dir`, and writes its reports
/// there.
fn command(args: &str, dir: &Path) -> Command {
    let mut command = testkit::command(env!("CARGO_BIN_EXE_loadtest"));
    command.args(args.split(' ')).env("LOADTEST_OUT", dir).current_dir(dir).kill_on_drop(true);
    command
}

/// Builds a [`command`] and [`run`]s it.
async fn loadtest(args: &str, dir: &Path) -> (Option<i32>, String) {
    run(&mut command(args, dir)).await
}

/// Starts a `last-ticket` process, which ends when the result is dropped.
async fn real_shop() -> Target {
    let command = testkit::command(testkit::binary("last-ticket"));
    Target::start_with(&service_kit::args::defaults(), command).await.unwrap()
}

/// Serves `routes` on a free local port until the test ends. Returns the base URL.
async fn spawn_server(routes: axum::Router) -> String {
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("http://{}", listener.local_addr().unwrap());
    tokio::spawn(axum::serve(listener, routes).into_future());
    url
}

/// Returns a URL that refuses connections, and the socket that reserves its port without listening.
fn closed_port() -> (tokio::net::TcpSocket, String) {
    let socket = tokio::net::TcpSocket::new_v4().unwrap();
    socket.bind(([127, 0, 0, 1], 0).into()).unwrap();
    let url = format!("http://{}", socket.local_addr().unwrap());
    (socket, url)
}

/// Whether a request buys from a burst's event, whose id begins with `round`. This excludes the probe
/// purchase that precedes a run, and the retry storm.
fn is_burst_purchase(path: &str, body: &str) -> bool {
    path == "/v1/purchases" && body.contains("\"round")
}

fn read_report(dir: &Path) -> serde_json::Value {
    serde_json::from_slice(&std::fs::read(dir.join("report.json")).unwrap()).unwrap()
}

/// Returns the exit status, and stdout followed by stderr.
async fn run(command: &mut Command) -> (Option<i32>, String) {
    let Output { status, stdout, stderr } = command.output().await.unwrap();
    let output = format!("{}{}", String::from_utf8_lossy(&stdout), String::from_utf8_lossy(&stderr));
    eprintln!("{command:?}\n{output}");
    assert!(!output.contains("users launched"), "goose has printed its own lines");
    (status.code(), output)
}

/// Checks several cases at a time, because each run of goose spends half a second waiting for its timers.
async fn for_each_concurrent<T>(cases: impl IntoIterator<Item = T>, check: impl AsyncFn(T)) {
    futures::stream::iter(cases).for_each_concurrent(8, |case| check(case)).await;
}

/// Runs one round with 20 buyers for 5 seats against a mock shop.
async fn compare_toy(defect: Option<Defect>) -> (Option<i32>, String) {
    let toy = ToyShop::start(defect).await;
    let dir = tempfile::tempdir().unwrap();
    let args = format!(
        "compare --strategies raft --capacity 5 --buyers 20 --rounds 1 --no-storm --retry-ms 0 --target {}",
        toy.base()
    );
    loadtest(&args, dir.path()).await
}

/// Whether a line begins with these words, however they are spaced. For example, `fail raft 20 15` matches
/// a table row with this verdict and strategy, 20 tickets sold and 15 seats oversold.
fn has_row(text: &str, words: &str) -> bool {
    let words: Vec<_> = words.split(' ').collect();
    text.lines().any(|line| line.split_whitespace().collect::<Vec<_>>().starts_with(&words))
}

/// Whether `text` contains `phrase`, wherever its lines break.
fn has_phrase(text: &str, phrase: &str) -> bool {
    text.split_whitespace().collect::<Vec<_>>().join(" ").contains(phrase)
}

#[tokio::test]
async fn a_comparison_starts_its_own_shop_and_writes_a_report_that_needs_no_network() {
    let dir = tempfile::tempdir().unwrap();
    // The delay makes buyers overlap even on a busy machine, where they arrive far apart.
    let args = "compare --strategies none,raft,atomic --capacity 10 --buyers 60 --rounds 1 --widen-ms 100";
    // The shop must not inherit this variable. If it did, it would fail to start.
    let (status, output) =
        repeat_until_contested(command(args, dir.path()).env("DATABASE_URL", "unknown://")).await;
    assert_eq!(status, Some(exit::OK));

    // The terminal output.
    assert!(has_row(&output, "damage none"), "a shop without a guard oversells");
    assert!(has_row(&output, "pass raft 10 0"), "{output}");

    let sold = read_report(dir.path())["experiments"][0]["sides"][0]["rounds"][0]["sold"].take();
    let summary: &str = &format!(
        "Without protection, the shop sold {sold} tickets for 10 seats; with the lock and check, 10."
    );
    assert!(has_phrase(&output, summary), "{output}");
    assert!(!output.contains("race reproduced"), "{output}");

    // The JSON report.
    let report = read_report(dir.path());
    assert_eq!(
        report["experiments"][0]["sides"][0]["verdict"], "race reproduced",
        "scripts rely on this value"
    );
    assert_eq!(report["experiments"].as_array().unwrap().len(), 1, "--strategies selects one experiment");
    for (index, collides) in [true, false, false].into_iter().enumerate() {
        let sales = report["timelines"][index]["sales"].as_array().unwrap();
        assert_eq!(sales.iter().any(|sale| sale["collides"] == true), collides, "strategy {index}");
    }
    assert!(report["experiments"][0]["sides"][0]["medians"]["lock_price"].is_null(), "none holds no lock");
    assert!(report["experiments"][0]["sides"][1]["medians"]["purchases_per_s"].as_f64().unwrap() > 0.0);
    assert_eq!(report["timelines"][0]["sales"][0]["read_ms"], 0.0);

    let page = std::fs::read_to_string(dir.path().join("report.html")).unwrap();
    assert_comparison_page(&page, summary);

    // The terminal and both reports name the build profiles.
    let shop_profile = format!("shop {}", profiles::current());
    assert_eq!(report["profiles"]["shop"], profiles::current());
    assert!(profiles::are_listed(&output, &shop_profile));
    assert!(profiles::are_listed(&page, &shop_profile));
}

/// Checks that the HTML report puts the result before the details, and loads nothing from elsewhere.
fn assert_comparison_page(page: &str, summary: &str) {
    let position = |part: &str| page.find(part).unwrap();
    assert!(position("with goose</h1>") < position("Without protection"));
    assert!(position("With the lock") < position(summary));
    assert!(position("Result: PASS") < position("<table"));
    assert!(position("<table") < position("how many were sold"));
    assert!(position(summary) < position("Result: PASS"));
    assert!(position("<table") < position("What differs"));
    assert!(page.contains("overlap because atomic takes no lock"));
    assert!(page.contains("read a stale value"));
    assert!(!page.contains("http"));
    assert!(!page.contains("<script"));

    // The latency and cost charts leave out the strategy that oversells.
    let latencies = &page[position("Time until a ticket")..];
    let has_bar = ["no protection", "lock + check", "conditional update"]
        .map(|name| latencies.contains(&format!("<strong>{name}<")));
    assert_eq!(has_bar, [false, true, true], "`none` sells more, so the lock would look fast");

    let costs = &page[position("What does a protection cost?")..];
    assert!(!costs.contains("<strong>no protection<"), "overselling would make `none` look slow");
}

#[tokio::test]
async fn a_sale_shows_the_metrics_of_goose_and_then_the_audit() {
    let dir = tempfile::tempdir().unwrap();
    let args =
        "sale --users 10 --increase-rate 100 --run-time 1s --events 2 --capacity 3 --report-file sale.html";
    let (status, output) = repeat_until_contested(&mut command(args, dir.path())).await;
    assert_eq!(status, Some(exit::OK));

    let (metrics, audit) = output.split_once("\nverdict  ").expect("the audit comes after the metrics");
    assert!(metrics.contains("POST /v1/purchases"), "{metrics}");
    assert!(has_row(audit, "pass raft"), "{audit}");
    assert!(profiles::are_listed(&output, &format!("shop {}", profiles::current())), "{output}");
    assert!(dir.path().join("sale.html").exists());
}

#[tokio::test]
#[ignore = "slow"]
async fn a_sale_prints_the_metrics_of_goose_once_unless_an_option_says_otherwise() {
    const METRICS: &str = "PER REQUEST METRICS";
    let toy = ToyShop::start(None).await;
    let dir = tempfile::tempdir().unwrap();
    let sale = |flags: &str| command(&format!("sale --users 1 {flags} --host {}", toy.base()), dir.path());
    let count = async |flags| run(&mut sale(flags)).await.1.matches(METRICS).count();
    let running_metrics = async {
        let mut process = sale("--run-time 60s --running-metrics 1")
            .stdout(Stdio::piped())
            .stderr(Stdio::null())
            .spawn()
            .unwrap();
        let mut lines = BufReader::new(process.stdout.take().unwrap()).lines();
        // With `--running-metrics`, the table appears repeatedly.
        for _ in 0..2 {
            while !lines.next_line().await.unwrap().expect("metrics during the sale").contains(METRICS) {}
        }
    };
    let (default_count, silenced_count, ()) =
        tokio::join!(count("--run-time 1s"), count("--run-time 1s --no-print-metrics"), running_metrics);

    assert_eq!(default_count, 1);
    assert_eq!(silenced_count, 0);
}

#[tokio::test]
async fn a_violated_invariant_gives_status_1() {
    let (status, output) = compare_toy(Some(Defect::SellsForever)).await;
    assert_eq!(status, Some(exit::VIOLATION));
    assert!(has_row(&output, "fail raft 20 15"), "{output}");
}

#[tokio::test]
async fn missing_responses_give_status_2() {
    let (status, output) = compare_toy(Some(Defect::ClosesConnections)).await;
    assert_eq!(status, Some(exit::UNKNOWN));
    assert!(output.contains("20 of 20 requests got no response"), "{output}");
    assert!(!output.contains("/v1/purchases"), "goose has logged the requests");
}

#[tokio::test]
async fn nothing_to_run_gives_status_3() {
    let (status, output) = compare_toy(Some(Defect::HasNoSuchStrategy)).await;
    assert_eq!(status, Some(exit::ERROR));
    assert!(has_row(&output, "skipped raft"), "{output}");
    assert!(output.contains("\nraft: strategy-unavailable"), "{output}");

    let (status, output) = loadtest("compare --strategies mutex", Path::new("/")).await;
    assert_eq!(status, Some(exit::ERROR));
    assert!(output.contains("known names are none, process"), "{output}");

    let (status, output) = loadtest("sale --users 1000000000", Path::new("/")).await;
    assert_eq!(status, Some(exit::ERROR));
    assert!(output.contains("1000000000 users are too many: at most 5000"), "{output}");
}

#[tokio::test]
async fn a_flag_that_contradicts_the_stages_is_named_as_typed() {
    let script = "the stages in steady.toml";
    let cases = [
        ("--script steady.toml --duration 3s", script, "--duration"),
        ("--script steady.toml --run-time=3s", script, "--run-time"),
        ("--script steady.toml --vus 3", script, "--vus"),
        ("--script steady.toml -u3", script, "-u"),
        ("--script steady.toml --iterations 2", script, "--iterations"),
        ("--script steady.toml --increase-rate 2", script, "--increase-rate"),
        ("--test-plan 1,1s;0,0 --duration 3s", "the steps of --test-plan", "--duration"),
    ];
    let scripts = Path::new(env!("CARGO_MANIFEST_DIR")).join("scripts");
    for_each_concurrent(cases, async |(flags, source, flag)| {
        let (status, output) = loadtest(&format!("sale {flags}"), &scripts).await;
        assert_eq!(status, Some(exit::ERROR), "{flags}");
        assert!(output.contains(source), "{output}");
        assert!(output.contains(&format!("leave out {flag},")), "{output}");
    })
    .await;
}

#[tokio::test]
async fn a_missed_threshold_gives_status_4() {
    let sale = async |threshold: &str| {
        let toy = ToyShop::start(None).await;
        let dir = tempfile::tempdir().unwrap();
        let script = format!("stages = [{{ duration = '1s', target = 3 }}]\nthresholds = ['{threshold}']");
        std::fs::write(dir.path().join("script.toml"), script).unwrap();
        let args = format!("sale --script script.toml --host {}", toy.base());
        let (status, output) = loadtest(&args, dir.path()).await;

        assert_eq!(status, Some(exit::THRESHOLD_MISSED), "{threshold}");
        assert!(output.contains(&format!("threshold missed: {threshold}, it was ")), "{output}");
        assert!(has_phrase(&output, "But the run missed a threshold."), "{output}");
    };
    let compare = async {
        let toy = ToyShop::start(None).await;
        let dir = tempfile::tempdir().unwrap();
        let args = "compare --strategies raft --buyers 5 --rounds 1 --max-p99-ms 0.001 --target";
        let (status, output) = loadtest(&format!("{args} {}", toy.base()), dir.path()).await;

        assert_eq!(status, Some(exit::THRESHOLD_MISSED), "{output}");
        assert!(output.contains("too slow"), "{output}");
    };
    tokio::join!(sale("sold == 0"), sale("p99 < 0.001"), compare);
}
