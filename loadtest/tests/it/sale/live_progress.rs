//! A sale's live progress in a terminal and in a log, its final screen, and goose's dashboard.

use std::cell::Cell;
use std::fs::File;
use std::io::Read as _;
use std::os::fd::OwnedFd;
use std::process::Stdio;
use std::sync::{Arc, Mutex};

use rustix::fs::OFlags;
use rustix::pty::{OpenptFlags, grantpt, openpt, ptsname, unlockpt};
use testkit::{DEADLINE, end_of, eventually};
use tokio::io::{AsyncBufReadExt as _, BufReader};

use crate::toy::{Defect, ToyShop};
use crate::{command, exit, for_each_concurrent, loadtest, read_report};

/// The escape sequence that erases the live progress, from the cursor's line down.
const ERASE_BELOW: &str = "\r\x1b[J";
/// The escape sequence with which each frame of the live progress begins.
const DISABLE_LINE_WRAP: &str = "\x1b[?7l";
/// Appears once the bar of sold tickets extends past the capacity mark.
const OVERSOLD_BAR: &str = "│█";
const SCREEN_COLUMNS: usize = 80;
const SCREEN_LINES: usize = 23;

/// Opens a pseudo-terminal. Returns the end that the test reads, and the end for the child process.
fn open_terminal() -> (OwnedFd, OwnedFd) {
    let terminal = openpt(OpenptFlags::RDWR | OpenptFlags::NOCTTY).unwrap();
    rustix::io::fcntl_setfd(&terminal, rustix::io::FdFlags::CLOEXEC).unwrap();
    grantpt(&terminal).unwrap();
    unlockpt(&terminal).unwrap();

    let flags = OFlags::RDWR | OFlags::NOCTTY | OFlags::CLOEXEC;
    let child_end = rustix::fs::open(ptsname(&terminal, []).unwrap(), flags, 0.into()).unwrap();
    (terminal, child_end)
}

/// Runs a sale in a pseudo-terminal against a shop that oversells, and returns its output. Sends Ctrl-C once
/// the text `until` appears, if given.
async fn run_in_terminal(flags: &str, until: Option<&str>) -> String {
    let (terminal, child_end) = open_terminal();
    let toy = ToyShop::start(Some(Defect::SellsForever)).await;
    let dir = tempfile::tempdir().unwrap();
    let args = format!("sale --users 4 --events 1 --capacity 3 {flags} --host {}", toy.base());
    let sale =
        command(&args, dir.path()).stdout(child_end.try_clone().unwrap()).stderr(child_end).spawn().unwrap();

    // Collect the output in the background, until the sale closes its end.
    let bytes = Arc::new(Mutex::new(Vec::new()));
    let reader_bytes = Arc::clone(&bytes);
    let mut terminal = File::from(terminal);
    let reader = tokio::task::spawn_blocking(move || {
        let mut buffer = [0; 4096];
        while let Ok(count @ 1..) = terminal.read(&mut buffer) {
            reader_bytes.lock().unwrap().extend(&buffer[..count]);
        }
    });

    let text = || String::from_utf8_lossy(&bytes.lock().unwrap()).into_owned();
    if let Some(until) = until {
        eventually(DEADLINE, until, async || text().contains(until).then_some(())).await;
    }
    end_of(sale, until.map(|_| "INT")).await;
    reader.await.unwrap();
    text()
}

#[tokio::test]
async fn a_terminal_shows_the_oversell_live_and_ends_with_a_one_screen_summary() {
    let output = run_in_terminal(
        "--run-time 10m --double-clicks 50 --threshold oversold==0 --report-file r.html",
        Some(OVERSOLD_BAR),
    )
    .await;
    let (live, summary) = output.rsplit_once(ERASE_BELOW).expect("the lines are erased");

    for line in [
        "time   ",
        "buyers at once   ",
        " for 3 seats",
        " per second",
        "time to a ticket    median ",
        "errors              0",
        "extra charges       0",
        " of 601 s (ramp-up: 1 s)",
    ] {
        assert!(live.contains(line), "{line}: {live}");
    }
    assert!(live.contains("Counted from the responses so far"), "{live}");
    // Each frame moves the cursor back to its first line, and fits the terminal width.
    for frame in live.split(DISABLE_LINE_WRAP).skip(1) {
        // `ESC [ n A` moves the cursor up by n lines.
        let (frame, _) = frame.split_once("A\r").unwrap();
        assert!(frame.ends_with(&format!("\x1b[{}", frame.matches('\n').count())), "{frame:?}");
        for line in frame.lines() {
            assert!(console::measure_text_width(line.trim()) <= SCREEN_COLUMNS, "{frame:?}");
        }
    }

    // The summary is plain text, and fits on one screen.
    assert!(summary.lines().count() <= SCREEN_LINES, "{summary}");
    assert!(!summary.contains("METRICS"), "{summary}");
    assert!(!summary.contains('\x1b'), "{summary}");
    assert!(summary.trim_start().starts_with("With the lock and check, the shop sold "), "{summary}");
    assert!(!summary.contains("Build profiles"), "{summary}");
    assert!(summary.lines().last().unwrap().starts_with("Result: FAIL, exit status 1."), "{summary}");
    assert!(!output.contains("\"level\""), "goose has logged a line: {output}");
}

#[tokio::test]
#[ignore = "slow"]
async fn in_a_terminal_details_add_the_tables_of_goose_and_quiet_draws_nothing() {
    let output = run_in_terminal("--iterations 1 --details --quiet --threshold max<0.001", None).await;
    assert!(output.contains("PER REQUEST METRICS"), "{output}");
    assert!(output.contains("threshold missed: max"), "{output}");
    assert!(!output.contains('\x1b'), "{output}");
    assert!(!output.contains("has begun"), "{output}");
    assert!(!output.contains("failed: observed"), "{output}");
}

#[tokio::test]
#[ignore = "slow"]
async fn a_log_gets_a_plain_line_every_few_seconds() {
    let toy = ToyShop::start(None).await;
    let dir = tempfile::tempdir().unwrap();
    let args = format!("sale --users 2 --run-time 10m --events 1 --capacity 1 --host {}", toy.base());
    let mut sale = command(&args, dir.path()).stdout(Stdio::null()).stderr(Stdio::piped()).spawn().unwrap();
    let mut log = BufReader::new(sale.stderr.take().unwrap()).lines();
    loop {
        let line = log.next_line().await.unwrap().expect("a line of progress");
        assert!(!line.contains('\x1b'), "{line}");
        if line.contains(" s of 601 s: 2 buyers, 1 ticket for 1 seat, 0 oversold, ") {
            assert!(line.ends_with(", 0 errors"), "{line}");
            break;
        }
    }
    end_of(sale, Some("INT")).await;
}

#[tokio::test]
#[ignore = "slow"]
async fn the_dashboard_is_closed_by_default_needs_no_network_and_does_not_hold_up_the_result() {
    // Each command ends with a flag that takes the shop's URL. `run` needs no shop, so it gets `--tag`.
    for_each_concurrent(
        ["sale --users 2 --run-time 2s --threshold sold>0 --host", "run s.js --tag"],
        async |args| {
            let toy = ToyShop::start(None).await;
            let dir = tempfile::tempdir().unwrap();
            let port = testkit::free_ports(1)[0];
            std::fs::write(
                dir.path().join("s.js"),
                "import { sleep } from 'k6'; export default () => sleep(2);",
            )
            .unwrap();
            let url = format!("http://127.0.0.1:{port}");
            let args = format!("{args} {} --report-file report.json --dashboard-port {port}", toy.base());

            // The port is taken, which matters only with `--dashboard`.
            let taken = std::net::TcpListener::bind(("127.0.0.1", port)).unwrap();
            let dashboard_args = format!("{args} --dashboard");
            let (status, output) = loadtest(&dashboard_args, dir.path()).await;
            assert_ne!(status, Some(exit::OK), "{output}");
            assert!(output.contains("choose another one with --dashboard-port"), "{output}");

            let (status, output) = loadtest(&args, dir.path()).await;
            assert_eq!(status, Some(exit::OK), "{output}");
            assert!(!output.contains("the dashboard"), "{output}");
            drop(taken);

            // By default, goose waits for Ctrl-C while a browser has its event stream open. The run must not.
            let client = testkit::http_client();
            let has_opened_stream = Cell::new(false);
            let browse = async || {
                let get = async |path| client.get(format!("{url}{path}")).send().await.ok();
                let page =
                    eventually(DEADLINE, "the dashboard", async || get("/").await?.text().await.ok()).await;
                assert!(page.contains("<script"), "{page}");
                assert!(!page.contains("src=\"http"), "{page}");

                let stream = get("/api/v1/events").await;
                has_opened_stream.set(stream.as_ref().is_some_and(|stream| stream.status().is_success()));
                std::future::pending().await
            };
            let (status, output) = loop {
                let (status, output) = tokio::select! {
                    result = loadtest(&dashboard_args, dir.path()) => result,
                    never = browse() => never,
                };
                // On a busy machine, the run can end before the browser connects.
                if has_opened_stream.get() || status != Some(exit::OK) {
                    break (status, output);
                }
            };

            assert_eq!(status, Some(exit::OK), "{output}");
            assert!(output.contains(&format!("the dashboard is at {url}")), "{output}");
            assert_eq!(read_report(dir.path())["result"]["verdict"], "untested");
            assert!(!dir.path().join("goose-runs").exists(), "goose wrote its own report");
        },
    )
    .await;
}
