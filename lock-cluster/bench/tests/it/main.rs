//! Runs `lock-bench` with real clusters and short rounds.

use std::path::Path;
use std::process::{Output, Stdio};

use testkit::{DEADLINE, Program, binary, eventually};
use tokio::process::Command;
use tokio::sync::Mutex;

/// Serializes the tests that start clusters, which would otherwise slow each other down.
static SERIAL: Mutex<()> = Mutex::const_new(());

fn lock_bench(dir: &Path) -> Command {
    let mut command = testkit::command(env!("CARGO_BIN_EXE_lock-bench"));
    command.arg("--data-dir").arg(dir).arg("--lock-node").arg(binary("lock-node"));
    command.stdin(Stdio::null()).kill_on_drop(true);
    command
}

/// Returns the command's output, and its stdout and stderr as one text.
async fn run_to_end(mut command: Command) -> (Output, String) {
    let output = tokio::time::timeout(DEADLINE, command.output()).await;
    let output = output.expect("the command exits in time").expect("the command starts");
    let text = [&output.stdout[..], &output.stderr[..]].concat();
    (output, String::from_utf8_lossy(&text).into_owned())
}

#[tokio::test]
#[ignore = "slow"]
async fn a_small_comparison_measures_every_workload_on_both_clusters() {
    let _serial = SERIAL.lock().await;
    let dir = tempfile::tempdir().expect("a temporary folder");
    let mut command = lock_bench(dir.path());
    command.args(["--rounds", "1", "--clients", "1,3", "--waiters", "3", "--measure-ms", "1000"]);
    command.args(["--failovers", "1"]);

    let (output, text) = run_to_end(command).await;

    assert!(output.status.success(), "{text}");
    let count = |pattern: &str| text.lines().filter(|line| line.contains(pattern)).count();
    let has_etcd = testkit::Tool::ETCD.find().is_some();
    let clusters = if has_etcd { 2 } else { 1 };
    // One workload for each of the two client counts, and one for the waiters.
    let workloads = 3;
    let ratios = if has_etcd { workloads } else { 0 };
    assert_eq!(count("round 1: "), workloads * clusters, "{text}");
    // A ratio is printed as "2.00x (1.50x to 4.00x)".
    assert_eq!(count("x to "), ratios, "{text}");
    assert_eq!(count("1 kills: "), clusters, "{text}");

    let profiles = format!("profiles: lock-node {0}, lock-bench {0}.", service_kit::profile::NAME);
    assert_eq!(count(&profiles), 1, "{text}");
    assert_eq!(std::fs::read_dir(dir.path()).expect("the folder").count(), 0, "the data is deleted");
}

#[tokio::test]
#[ignore = "slow"]
async fn at_a_distance_a_cycle_takes_at_least_two_round_trips() {
    let _serial = SERIAL.lock().await;
    let dir = tempfile::tempdir().expect("a temporary folder");
    let mut command = lock_bench(dir.path());
    command.args(["--round-trip", "30ms", "--rounds", "1", "--clients", "1", "--waiters", "0"]);
    command.args(["--rates", "10", "--measure-ms", "400", "--failovers", "0"]);

    let (output, text) = run_to_end(command).await;

    assert!(output.status.success(), "{text}");
    let clusters = if testkit::Tool::ETCD.find().is_some() { 2 } else { 1 };
    let table = String::from_utf8_lossy(&output.stdout);
    for title in ["1 clients, own locks", "10 begin each second"] {
        let (_, row) = table.lines().find_map(|line| line.split_once(title)).expect(title);
        // Each cluster has three columns: the rate, p50 and p99.
        let figures: Vec<f64> = row.split_whitespace().filter_map(|cell| cell.parse().ok()).collect();
        assert_eq!(figures.len(), 3 * clusters, "{text}");
        for columns in figures.chunks(3) {
            let p50_ms = columns[1];
            // The acquire and the release each need a round trip of 30 ms.
            assert!(p50_ms >= 60.0, "{text}");
        }
    }
    assert_eq!(table.matches("elections of ").count(), clusters, "{text}");
}

#[tokio::test]
async fn a_missing_lock_node_is_reported_with_the_command_that_builds_it() {
    let mut command = testkit::command(env!("CARGO_BIN_EXE_lock-bench"));
    command.args(["--lock-node", "/nowhere/lock-node"]);

    let (output, text) = run_to_end(command).await;

    assert!(!output.status.success());
    assert!(text.contains("cargo build -p lock-node"), "{text}");
}

#[tokio::test]
async fn ctrl_c_ends_all_servers_and_deletes_their_data() {
    if cfg!(not(target_os = "linux")) {
        return testkit::skip_on_this_system("/proc");
    }
    let _serial = SERIAL.lock().await;
    let dir = tempfile::tempdir().expect("a temporary folder");
    let mut command = lock_bench(dir.path());
    command.args(["--measure-ms", "300000"]);
    let mut bench = Program::spawn("lock-bench", command).expect("the command starts");
    eventually(DEADLINE, "three lock nodes", async || (count_servers(dir.path()) >= 3).then_some(())).await;

    let status = bench.interrupt(DEADLINE).await;
    assert!(!status.success(), "{status}");
    // A process that was killed is still listed for a moment.
    eventually(DEADLINE, "the end of all servers", async || (count_servers(dir.path()) == 0).then_some(()))
        .await;
    assert_eq!(std::fs::read_dir(dir.path()).expect("the folder").count(), 0, "the data is deleted");
}

/// Counts the processes whose command line names a path under `dir`.
fn count_servers(dir: &Path) -> usize {
    let dir_prefix = format!("{}/", dir.display());
    let processes = std::fs::read_dir("/proc").expect("Linux").flatten();
    let commands = processes.filter_map(|process| std::fs::read(process.path().join("cmdline")).ok());
    commands.filter(|command| String::from_utf8_lossy(command).contains(&dir_prefix)).count()
}
