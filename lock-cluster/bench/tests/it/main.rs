//! Runs the program with real clusters and short rounds.

use std::path::Path;
use std::process::{Output, Stdio};

use testkit::{DEADLINE, Program, binary, eventually};
use tokio::process::Command;
use tokio::sync::Mutex;

/// Serializes the tests, because concurrent clusters would slow each other down.
static MACHINE: Mutex<()> = Mutex::const_new(());

fn lock_bench(dir: &Path) -> Command {
    let mut command = testkit::command(env!("CARGO_BIN_EXE_lock-bench"));
    command.arg("--data-dir").arg(dir).arg("--lock-node").arg(binary("lock-node"));
    command.stdin(Stdio::null()).kill_on_drop(true);
    command
}

async fn finished(mut command: Command) -> (Output, String) {
    let output = tokio::time::timeout(DEADLINE, command.output()).await;
    let output = output.expect("it ends in time").expect("it starts");
    let text = [&output.stdout[..], &output.stderr[..]].concat();
    (output, String::from_utf8_lossy(&text).into_owned())
}

#[thorough::only]
#[tokio::test]
async fn a_small_comparison_measures_every_workload_on_both_clusters() {
    let _machine = MACHINE.lock().await;
    let dir = tempfile::tempdir().expect("a temporary folder");
    let mut command = lock_bench(dir.path());
    command.args(["--rounds", "1", "--clients", "1,3", "--waiters", "3", "--measure-ms", "1000"]);
    command.args(["--failovers", "1"]);
    let (output, text) = finished(command).await;
    assert!(output.status.success(), "{text}");
    let count = |what: &str| text.lines().filter(|line| line.contains(what)).count();
    assert_eq!(
        (count("round 1: "), count("x to "), count("1 kills: ")),
        match testkit::Tool::ETCD.find().is_some() {
            true => (6, 3, 2),
            false => (3, 0, 1),
        }
    );
    assert_eq!(
        count(&format!("profiles: lock-node {0}, lock-bench {0}.", service_kit::profile::NAME)),
        1,
        "{text}"
    );
    assert_eq!(std::fs::read_dir(dir.path()).expect("the folder").count(), 0, "the data is deleted");
}

#[thorough::only]
#[tokio::test]
async fn at_a_distance_a_cycle_takes_at_least_two_round_trips() {
    let _machine = MACHINE.lock().await;
    let dir = tempfile::tempdir().expect("a temporary folder");
    let mut command = lock_bench(dir.path());
    command.args(["--round-trip", "30ms", "--rounds", "1", "--clients", "1", "--waiters", "0"]);
    command.args(["--rates", "10", "--measure-ms", "400", "--failovers", "0"]);
    let (output, text) = finished(command).await;
    assert!(output.status.success(), "{text}");
    let clusters = 1 + usize::from(testkit::Tool::ETCD.find().is_some());
    let table = String::from_utf8_lossy(&output.stdout);
    for title in ["1 clients, own locks", "10 begin each second"] {
        let (_, row) = table.lines().find_map(|line| line.split_once(title)).expect(title);
        // Each cluster has three columns: the rate, p50 and p99.
        let figures: Vec<f64> = row.split_whitespace().filter_map(|cell| cell.parse().ok()).collect();
        assert_eq!(figures.len(), 3 * clusters, "{text}");
        assert!(figures.chunks(3).all(|of_cluster| of_cluster[1] >= 60.0), "{text}");
    }
    assert_eq!(table.matches("elections of ").count(), clusters, "{text}");
}

#[tokio::test]
async fn a_missing_lock_node_is_reported_with_the_command_that_builds_it() {
    let mut command = testkit::command(env!("CARGO_BIN_EXE_lock-bench"));
    command.args(["--lock-node", "/nowhere/lock-node"]);
    let (output, text) = finished(command).await;
    assert!(!output.status.success());
    assert!(text.contains("cargo build -p lock-node"), "{text}");
}

#[tokio::test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs /proc")]
async fn ctrl_c_ends_all_servers_and_deletes_their_data() {
    let _machine = MACHINE.lock().await;
    let dir = tempfile::tempdir().expect("a temporary folder");
    let mut command = lock_bench(dir.path());
    command.args(["--measure-ms", "300000"]);
    let mut bench = Program::spawn("lock-bench", command).expect("it starts");
    eventually(DEADLINE, "three lock nodes", async || (servers(dir.path()) >= 3).then_some(())).await;
    let status = bench.interrupt(DEADLINE).await;
    assert!(!status.success(), "{status}");
    // A process that was killed is still listed for a moment.
    eventually(DEADLINE, "the end of all servers", async || (servers(dir.path()) == 0).then_some(())).await;
    assert_eq!(std::fs::read_dir(dir.path()).expect("the folder").count(), 0, "the data is deleted");
}

/// Counts the processes whose command line names a path under `dir`.
fn servers(dir: &Path) -> usize {
    let below = format!("{}/", dir.display());
    let processes = std::fs::read_dir("/proc").expect("Linux").flatten();
    let commands = processes.filter_map(|process| std::fs::read(process.path().join("cmdline")).ok());
    commands.filter(|command| String::from_utf8_lossy(command).contains(&below)).count()
}
