//! `loadtest` when its stdout or stderr is closed, slow, stalled or on a full disk.

use std::path::Path;
use std::process::Stdio;
use std::time::Duration;

use serde_json::Value;
use testkit::{DEADLINE, closed_pipe, end_of, eventually, full_disk, full_pipe};
use tokio::io::AsyncReadExt as _;
use tokio::process::Child;

use crate::toy::{Defect, ToyShop};
use crate::{command, exit, for_each_concurrent, read_report};

const SMALL_COMPARE: &str =
    "compare --strategies raft --capacity 5 --buyers 20 --rounds 1 --no-storm --retry-ms 0";

fn spawn(args: &str, dir: &Path, stdout: impl Into<Stdio>, stderr: impl Into<Stdio>) -> Child {
    command(args, dir).stdout(stdout).stderr(stderr).spawn().unwrap()
}

async fn wait_for_file(file: &Path) {
    eventually(DEADLINE, &file.display().to_string(), async || file.exists().then_some(())).await;
}

/// Writes a script that logs this many lines of about 1,000 bytes, and then creates the file `done`.
fn write_script(dir: &Path, lines: usize) {
    let script = format!(
        "export default () => {{ for (let n = 0; n < {lines}; n++) console.log('line ' + 'x'.repeat(984)); }};
         export const handleSummary = () => ({{ stdout: '{{}}', done: '' }});"
    );
    std::fs::write(dir.join("log.js"), script).unwrap();
}

#[tokio::test]
async fn with_closed_outputs_a_comparison_writes_its_report_and_gives_its_status() {
    let cases = [(None, exit::OK), (Some(Defect::SellsForever), exit::VIOLATION)];
    for_each_concurrent(cases, async |(defect, status)| {
        let toy = ToyShop::start(defect).await;
        let dir = tempfile::tempdir().unwrap();
        let process = spawn(
            &format!("{SMALL_COMPARE} --target {}", toy.base()),
            dir.path(),
            closed_pipe(),
            closed_pipe(),
        );
        assert_eq!(end_of(process, None).await.status.code(), Some(status));
        assert!(
            read_report(dir.path())["experiments"][0]["sides"][0]["rounds"][0]["sold"].as_u64() >= Some(5)
        );
    })
    .await;
}

#[tokio::test]
#[ignore = "slow"]
async fn with_closed_outputs_a_sale_gives_its_status() {
    let toy = ToyShop::start(None).await;
    let dir = tempfile::tempdir().unwrap();
    let args =
        format!("sale --users 1 --run-time 1s --running-metrics 1 --threshold sold==0 --host {}", toy.base());
    let process = spawn(&args, dir.path(), closed_pipe(), closed_pipe());

    assert_eq!(end_of(process, None).await.status.code(), Some(exit::THRESHOLD_MISSED));
}

#[tokio::test]
#[ignore = "slow"]
async fn with_stalled_outputs_a_comparison_writes_its_report_and_waits_for_the_reader_or_a_signal() {
    let compare = async |signal: Option<&str>| {
        let toy = ToyShop::start(None).await;
        let dir = tempfile::tempdir().unwrap();
        let (mut reader, writer) = full_pipe().await;
        let process = spawn(
            &format!("{SMALL_COMPARE} --target {}", toy.base()),
            dir.path(),
            writer.try_clone().unwrap(),
            writer,
        );
        let page = || std::fs::read_to_string(dir.path().join("report.html")).unwrap_or_default();
        eventually(DEADLINE, "the report", async || page().contains("</footer>").then_some(())).await;
        let mut output = String::new();
        if signal.is_none() {
            // Simulate a pager whose user takes longer than the timeout for flushing logs at exit.
            tokio::time::sleep(Duration::from_secs(4)).await;
            reader.read_to_string(&mut output).await.unwrap();
        }
        (end_of(process, signal).await.status.code(), output)
    };

    let ((status, output), (sigterm_status, _), (sigint_status, _)) =
        tokio::join!(compare(None), compare(Some("TERM")), compare(Some("INT")));
    assert_eq!(status, Some(exit::OK));
    assert_eq!(sigterm_status, Some(exit::ERROR));
    assert_eq!(sigint_status, Some(exit::ERROR));

    let position = |part| output.find(part).unwrap();
    assert!(position("round 1/") < position("Version "), "the order is kept: {output}");
    assert!(position("Version ") < position("wrote "), "the order is kept: {output}");
}

#[tokio::test]
async fn a_summary_on_a_full_disk_fails_the_run() {
    if cfg!(not(target_os = "linux")) {
        return testkit::skip_on_this_system("/dev/full");
    }
    let dir = tempfile::tempdir().unwrap();
    write_script(dir.path(), 0);
    let finished = end_of(spawn("run log.js", dir.path(), full_disk(), Stdio::piped()), None).await;
    assert_eq!(finished.status.code(), Some(exit::K6_OTHER));
    assert!(String::from_utf8_lossy(&finished.stderr).contains("No space left"), "{finished:?}");
}

#[tokio::test]
#[ignore = "slow"]
async fn a_slow_reader_gets_every_line() {
    let dir = tempfile::tempdir().unwrap();
    write_script(dir.path(), 1_000);
    let mut process = spawn("run --quiet log.js", dir.path(), Stdio::null(), Stdio::piped());
    let mut reader = process.stderr.take().unwrap();
    let mut log = Vec::new();
    let mut buffer = [0; 8192];
    // About 5 s in total, which exceeds the exit timeout for a stalled reader.
    while let read @ 1.. = reader.read(&mut buffer).await.unwrap() {
        log.extend(&buffer[..read]);
        tokio::time::sleep(Duration::from_millis(40)).await;
    }
    assert_eq!(String::from_utf8(log).unwrap().matches("] line x").count(), 1_000);
    assert!(end_of(process, None).await.status.success());
}

#[tokio::test]
#[ignore = "slow"]
async fn each_line_is_written_or_counted_as_dropped() {
    let dir = tempfile::tempdir().unwrap();
    write_script(dir.path(), 10_000);
    let (mut reader, stderr) = full_pipe().await;
    let process = spawn("run --quiet log.js", dir.path(), Stdio::null(), stderr);

    // Read nothing until the script has logged all its lines.
    wait_for_file(&dir.path().join("done")).await;
    let mut log = String::new();
    reader.read_to_string(&mut log).await.unwrap();

    // JSON log entries report how many lines were dropped.
    let entries = log.lines().filter_map(|line| serde_json::from_str::<Value>(line).ok());
    let dropped: u64 = entries.filter_map(|entry| entry["dropped"].as_u64()).sum();

    assert!(dropped > 0, "the log queue must be bounded");
    assert_eq!(log.matches("] line x").count() as u64 + dropped, 10_000);
    assert!(end_of(process, None).await.status.success());
}
