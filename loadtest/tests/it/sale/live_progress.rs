//! A sale's live progress in a terminal and in a log, its final screen, and goose's dashboard.

use std::cell::Cell;
use std::fs::File;
use std::io::Read as _;
use std::process::Stdio;
use std::sync::{Arc, Mutex};

use rustix::pty::{OpenptFlags, grantpt, openpt, ptsname, unlockpt};
use testkit::{DEADLINE, end_of, eventually};
use tokio::io::{AsyncBufReadExt as _, BufReader};

use crate::toy::{Defect, ToyShop};
use crate::{command, for_each_at_once, loadtest, report};

const ERASE_BELOW: &str = "\r\x1b[J";

/// Runs a sale in a pseudo-terminal against a shop that oversells. Sends Ctrl-C once the text `until`
/// appears, if given.
async fn in_terminal(flags: &str, until: Option<&str>) -> String {
    let terminal = openpt(OpenptFlags::RDWR | OpenptFlags::NOCTTY).unwrap();
    rustix::io::fcntl_setfd(&terminal, rustix::io::FdFlags::CLOEXEC).unwrap();
    grantpt(&terminal).and_then(|()| unlockpt(&terminal)).unwrap();
    let flags_of_end = rustix::fs::OFlags::RDWR | rustix::fs::OFlags::NOCTTY | rustix::fs::OFlags::CLOEXEC;
    let far_end = rustix::fs::open(ptsname(&terminal, []).unwrap(), flags_of_end, 0.into()).unwrap();
    let (toy, out) = (ToyShop::start(Some(Defect::SellsForever)).await, tempfile::tempdir().unwrap());
    let words = format!("sale --users 4 --events 1 --capacity 3 {flags} --host {}", toy.base());
    let sale =
        command(&words, out.path()).stdout(far_end.try_clone().unwrap()).stderr(far_end).spawn().unwrap();

    let bytes = Arc::new(Mutex::new(Vec::new()));
    let (seen, mut terminal) = (Arc::clone(&bytes), File::from(terminal));
    let reader = tokio::task::spawn_blocking(move || {
        let mut piece = [0; 4096];
        while let Ok(count @ 1..) = terminal.read(&mut piece) {
            seen.lock().unwrap().extend(&piece[..count]);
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
    let text = in_terminal(
        "--run-time 10m --double-clicks 50 --threshold oversold==0 --report-file r.html",
        Some("│█"),
    )
    .await;
    let (live, end) = text.rsplit_once(ERASE_BELOW).expect("the lines are erased");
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
    for drawing in live.split("\x1b[?7l").skip(1) {
        let drawing = drawing.split_once("A\r").unwrap().0;
        assert!(drawing.ends_with(&format!("\x1b[{}", drawing.matches('\n').count())), "{drawing:?}");
        assert!(drawing.lines().all(|line| console::measure_text_width(line.trim()) <= 80), "{drawing:?}");
    }
    assert!(end.lines().count() <= 23, "{end}");
    assert!(!end.contains("METRICS"), "{end}");
    assert!(!end.contains('\x1b'), "{end}");
    assert!(end.trim_start().starts_with("With the lock and check, the shop sold "), "{end}");
    assert!(!end.contains("Build profiles"), "{end}");
    assert!(end.lines().last().unwrap().starts_with("Result: FAIL, exit status 1."), "{end}");
    assert!(!text.contains("\"level\""), "goose has logged a line: {text}");
}

#[thorough::only]
#[tokio::test]
async fn in_a_terminal_details_add_the_tables_of_goose_and_quiet_draws_nothing() {
    let text = in_terminal("--iterations 1 --details --quiet --threshold max<0.001", None).await;
    assert!(text.contains("PER REQUEST METRICS"), "{text}");
    assert!(text.contains("threshold missed: max"), "{text}");
    assert!(!text.contains('\x1b'), "{text}");
    assert!(!text.contains("has begun"), "{text}");
    assert!(!text.contains("failed: observed"), "{text}");
}

#[thorough::only]
#[tokio::test]
async fn a_log_gets_a_plain_line_every_few_seconds() {
    let (toy, out) = (ToyShop::start(None).await, tempfile::tempdir().unwrap());
    let words = format!("sale --users 2 --run-time 10m --events 1 --capacity 1 --host {}", toy.base());
    let mut sale = command(&words, out.path()).stdout(Stdio::null()).stderr(Stdio::piped()).spawn().unwrap();
    let mut log = BufReader::new(sale.stderr.take().unwrap()).lines();
    loop {
        let line = log.next_line().await.unwrap().expect("a line of progress");
        assert!(!line.contains('\x1b'), "{line}");
        if line.contains(" s of 601 s: 2 buyers, 1 ticket for 1 seat, 0 oversold, ") {
            break assert!(line.ends_with(", 0 errors"), "{line}");
        }
    }
    end_of(sale, Some("INT")).await;
}

#[thorough::only]
#[tokio::test]
async fn the_dashboard_is_closed_by_default_needs_no_network_and_does_not_hold_up_the_result() {
    for_each_at_once(["sale --users 2 --run-time 2s --host", "run s.js --tag"], async |words| {
        let (toy, out, port) =
            (ToyShop::start(None).await, tempfile::tempdir().unwrap(), testkit::free_ports(1)[0]);
        std::fs::write(out.path().join("s.js"), "import { sleep } from 'k6'; export default () => sleep(2);")
            .unwrap();
        let (words, url) = (format!("{words} {}", toy.base()), format!("http://127.0.0.1:{port}"));
        let words = format!("{words} --report-file report.json --dashboard-port {port}");

        // The port is taken, which only matters with the flag.
        let taken = std::net::TcpListener::bind(("127.0.0.1", port)).unwrap();
        let flagged = format!("{words} --dashboard");
        let (status, text) = loadtest(&flagged, out.path()).await;
        assert_ne!(status, Some(0), "{text}");
        assert!(text.contains("choose another one with --dashboard-port"), "{text}");
        let (status, text) = loadtest(&words, out.path()).await;
        assert_eq!(status, Some(0), "{text}");
        assert!(!text.contains("the dashboard"), "{text}");
        drop(taken);

        // goose would wait for Ctrl-C while a browser reads its stream.
        let (client, has_read) = (testkit::http_client(), Cell::new(false));
        let browse = async || {
            let get = async |path| client.get(format!("{url}{path}")).send().await.ok();
            let page =
                eventually(DEADLINE, "the dashboard", async || get("/").await?.text().await.ok()).await;
            assert!(page.contains("<script"), "{page}");
            assert!(!page.contains("src=\"http"), "{page}");
            let stream = get("/api/v1/events").await;
            has_read.set(stream.as_ref().is_some_and(|stream| stream.status().is_success()));
            std::future::pending().await
        };
        let (status, text) = loop {
            let ended = tokio::select! {
                ended = loadtest(&flagged, out.path()) => ended,
                never = browse() => never,
            };
            // On a busy machine, the run can end before the browser connects.
            if has_read.get() || ended.0 != Some(0) {
                break ended;
            }
        };
        assert_eq!(status, Some(0), "{text}");
        assert!(text.contains(&format!("the dashboard is at {url}")), "{text}");
        assert_eq!(report(out.path())["result"]["verdict"], "untested");
        assert!(!out.path().join("goose-runs").exists(), "a report without a result");
    })
    .await;
}
