//! `loadtest` with outputs that are closed, slow, stalled or on a full disk.

use std::path::Path;
use std::process::Stdio;
use std::time::Duration;

use serde_json::Value;
use testkit::{DEADLINE, closed_pipe, end_of, eventually, full_disk, full_pipe};
use tokio::io::AsyncReadExt as _;
use tokio::process::Child;

use crate::toy::{Defect, ToyShop};
use crate::{command, for_each_at_once, report};

const SMALL: &str = "compare --strategies raft --capacity 5 --buyers 20 --rounds 1 --no-storm --retry-ms 0";

fn start(words: &str, out: &Path, stdout: impl Into<Stdio>, stderr: impl Into<Stdio>) -> Child {
    command(words, out).stdout(stdout).stderr(stderr).spawn().unwrap()
}

async fn written(file: &Path) {
    eventually(DEADLINE, &file.display().to_string(), async || file.exists().then_some(())).await;
}

/// Writes a script that logs this many lines of 1,000 bytes, and then creates the file `done`.
fn write_script(out: &Path, lines: usize) {
    let script = format!(
        "export default () => {{ for (let n = 0; n < {lines}; n++) console.log('line ' + 'x'.repeat(984)); }};
         export const handleSummary = () => ({{ stdout: '{{}}', done: '' }});"
    );
    std::fs::write(out.join("log.js"), script).unwrap();
}

#[tokio::test]
async fn with_closed_outputs_a_comparison_writes_its_report_and_gives_its_status() {
    for_each_at_once([(None, 0), (Some(Defect::SellsForever), 1)], async |(defect, status)| {
        let (toy, out) = (ToyShop::start(defect).await, tempfile::tempdir().unwrap());
        let run =
            start(&format!("{SMALL} --target {}", toy.base()), out.path(), closed_pipe(), closed_pipe());
        assert_eq!(end_of(run, None).await.status.code(), Some(status));
        assert!(report(out.path())["strategies"][0]["rounds"][0]["sold"].as_u64() >= Some(5));
    })
    .await;
}

#[thorough::only]
#[tokio::test]
async fn with_closed_outputs_a_sale_gives_its_status() {
    let (toy, out) = (ToyShop::start(None).await, tempfile::tempdir().unwrap());
    let words =
        format!("sale --users 1 --run-time 1s --running-metrics 1 --threshold sold==0 --host {}", toy.base());
    let run = start(&words, out.path(), closed_pipe(), closed_pipe());
    assert_eq!(end_of(run, None).await.status.code(), Some(4));
}

#[thorough::only]
#[tokio::test]
async fn with_stalled_outputs_a_comparison_writes_its_report_and_waits_for_the_reader_or_a_signal() {
    let compare = async |signal: Option<&str>| {
        let (toy, out) = (ToyShop::start(None).await, tempfile::tempdir().unwrap());
        let (mut reader, both) = full_pipe().await;
        let run =
            start(&format!("{SMALL} --target {}", toy.base()), out.path(), both.try_clone().unwrap(), both);
        let page = || std::fs::read_to_string(out.path().join("report.html")).unwrap_or_default();
        eventually(DEADLINE, "the report", async || page().contains("</footer>").then_some(())).await;
        let mut text = String::new();
        if signal.is_none() {
            // Simulate a pager whose user takes longer than the timeout for flushing logs at exit.
            tokio::time::sleep(Duration::from_secs(4)).await;
            reader.read_to_string(&mut text).await.unwrap();
        }
        (end_of(run, signal).await.status.code(), text)
    };
    let (read, terminated, interrupted) =
        tokio::join!(compare(None), compare(Some("TERM")), compare(Some("INT")));
    assert_eq!([read.0, terminated.0, interrupted.0], [Some(0), Some(3), Some(3)]);
    let at = |part| read.1.find(part).unwrap();
    assert!(at("round 1/") < at("wrote "), "the order is kept: {}", read.1);
    assert!(at("wrote ") < at("Version "), "the order is kept: {}", read.1);
}

#[tokio::test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs /dev/full")]
async fn a_summary_on_a_full_disk_fails_the_run() {
    let out = tempfile::tempdir().unwrap();
    write_script(out.path(), 0);
    let ended = end_of(start("run log.js", out.path(), full_disk(), Stdio::piped()), None).await;
    assert_eq!(ended.status.code(), Some(255));
    assert!(String::from_utf8_lossy(&ended.stderr).contains("No space left"), "{ended:?}");
}

#[thorough::only]
#[tokio::test]
async fn a_slow_reader_gets_every_line() {
    let out = tempfile::tempdir().unwrap();
    write_script(out.path(), 1_000);
    let mut run = start("run --quiet log.js", out.path(), Stdio::null(), Stdio::piped());
    let (mut reader, mut log, mut piece) = (run.stderr.take().unwrap(), Vec::new(), [0; 8192]);
    // About 5 s in total, which exceeds the exit timeout for a stalled reader.
    while let read @ 1.. = reader.read(&mut piece).await.unwrap() {
        log.extend(&piece[..read]);
        tokio::time::sleep(Duration::from_millis(40)).await;
    }
    assert_eq!(String::from_utf8(log).unwrap().matches("] line x").count(), 1_000);
    assert!(end_of(run, None).await.status.success());
}

#[thorough::only]
#[tokio::test]
async fn each_line_is_written_or_counted_as_dropped() {
    let out = tempfile::tempdir().unwrap();
    write_script(out.path(), 10_000);
    let (mut reader, stderr) = full_pipe().await;
    let run = start("run --quiet log.js", out.path(), Stdio::null(), stderr);
    written(&out.path().join("done")).await;
    let mut log = String::new();
    reader.read_to_string(&mut log).await.unwrap();
    let reports = log.lines().filter_map(|line| serde_json::from_str::<Value>(line).ok());
    let dropped: u64 = reports.filter_map(|report| report["dropped"].as_u64()).sum();
    assert!(dropped > 0, "the queue has a limit");
    assert_eq!(log.matches("] line x").count() as u64 + dropped, 10_000);
    assert!(end_of(run, None).await.status.success());
}
