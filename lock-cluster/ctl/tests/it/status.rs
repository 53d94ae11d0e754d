//! `status` and `members`, as tables and as JSON.

use std::process::Stdio;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};

use service_core::faults::Rule;
use testkit::{LockCluster, Tool};
use tokio::io::{AsyncBufReadExt as _, BufReader};
use tokio::net::TcpListener;

use crate::{EXIT_FAILURE, EXIT_UNAVAILABLE, LOCKCTL, Shell, lockctl, text};

/// The exit code and output of `lockctl status`.
struct StatusOutput {
    code: Option<i32>,
    table: String,
    stderr: String,
}

async fn run_status(urls: &[String]) -> StatusOutput {
    let output = lockctl(&urls.join(","), &["status"]).output().await.expect("lockctl starts");
    StatusOutput { code: output.status.code(), table: text(&output.stdout), stderr: text(&output.stderr) }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn status_and_members_are_printed_as_tables_and_as_json() {
    let shell = Shell::start().await;
    let status = text(&shell.run(&["status"]).await.stdout);
    assert!(status.contains("ROLE"), "{status}");
    assert!(status.contains("leader"), "{status}");

    let json = shell.json(&["status"]).await[0]["status"].clone();
    assert_eq!(json["role"], "leader");
    let cluster_id = json["cluster_id"].as_str().expect("a cluster id");
    assert!(status.contains(&cluster_id[..8]), "{status}");

    let members = text(&shell.run(&["members"]).await.stdout);
    assert!(members.contains("PEERS"), "{members}");
    assert!(members.contains("leader"), "{members}");
    assert_eq!(shell.json(&["members", "list"]).await[0]["id"], 1);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn status_fits_a_terminal_of_80_columns_and_keeps_one_row_per_member_in_a_pipe() {
    const RUN_IN_PTY: &str = "import pty, sys; pty.spawn(sys.argv[1:])";
    let Some(python) = Tool::PYTHON.since([3, 10]).find() else { return };
    let shell = Shell::start().await;

    let piped = run_status(&[shell.url().to_owned()]).await.table;
    let [header, _row] = piped.lines().collect::<Vec<_>>()[..] else { panic!("{piped}") };
    assert_eq!(header.split_whitespace().count(), 14, "{piped}");

    let mut command = testkit::command(python);
    command.args(["-c", RUN_IN_PTY, LOCKCTL, "status", "--url", shell.url()]).stdin(Stdio::null());
    let screen = text(&command.output().await.expect("Python starts").stdout);
    assert!(screen.lines().all(|line| line.len() <= 80), "{screen}");
    assert!(header.split_whitespace().all(|column| screen.contains(column)), "{screen}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow"]
async fn status_says_what_it_waits_for_and_asks_a_silent_member_once() {
    let mut cluster = LockCluster::start(2).await;
    cluster.stop(1).await;
    let (silent_url, status_requests) = start_silent_member().await;

    let StatusOutput { code, table, stderr } = run_status(&[cluster.url(0), silent_url.clone()]).await;
    assert_eq!(code, Some(EXIT_UNAVAILABLE), "{table}");
    assert!(stderr.contains(&format!("waiting for the status of {silent_url}")), "{stderr}");
    assert!(stderr.contains("waiting for a leader with a quorum"), "{stderr}");
    assert_eq!(status_requests.load(Relaxed), 1);
}

/// Starts a server that never responds. Returns its URL, and its count of status requests.
async fn start_silent_member() -> (String, Arc<AtomicUsize>) {
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
    let url = format!("http://{}", listener.local_addr().expect("an address"));
    let status_requests = Arc::new(AtomicUsize::new(0));
    let counter = Arc::clone(&status_requests);
    tokio::spawn(async move {
        let mut connections = Vec::new();
        while let Ok((connection, _)) = listener.accept().await {
            let mut lines = BufReader::new(connection).lines();
            let request = lines.next_line().await.ok().flatten().unwrap_or_default();
            if request.starts_with("GET /v1/cluster ") {
                counter.fetch_add(1, Relaxed);
            }
            connections.push(lines);
        }
    });
    (url, status_requests)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow"]
async fn status_succeeds_only_while_a_majority_runs() {
    let mut cluster = LockCluster::start(3).await;
    let leader = cluster.leader().await;

    // With one follower stopped, the leader still has a quorum.
    cluster.stop((leader + 1) % 3).await;
    let StatusOutput { code, table, .. } = run_status(&cluster.urls()).await;
    assert_eq!(code, Some(0), "{table}");
    assert!(table.contains("leader"), "{table}");
    assert!(table.contains("no response"), "{table}");

    // With both stopped, it has none.
    cluster.stop((leader + 2) % 3).await;
    let StatusOutput { code, table, stderr } = run_status(&cluster.urls()).await;
    assert_eq!(code, Some(EXIT_UNAVAILABLE), "{table}");
    assert!(!table.contains("leader"), "{table}");
    assert!(stderr.contains("cannot grant locks (1 of 3 members responded)"), "{stderr}");
    assert!(stderr.contains("none has a leader with a quorum"), "{stderr}");

    let members = lockctl(&cluster.url(leader), &["members"]).output().await.expect("lockctl starts");
    assert!(text(&members.stderr).contains("may be outdated"));
    assert!(!text(&members.stdout).contains("leader"));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow"]
async fn status_fails_if_the_leader_responds_and_cannot_write() {
    let cluster = LockCluster::start_with(1, |config| config.enable_faults = true).await;
    assert_eq!(run_status(&cluster.urls()).await.code, Some(0));

    // Delay log writes beyond the 8 seconds that the health check waits.
    let stall: Rule = serde_json::from_str(r#"{"effect": "delay=15s"}"#).expect("a rule");
    cluster.node(0).faults().switches().arm("raft.append", stall).expect("a fault point");
    assert_eq!(run_status(&cluster.urls()).await.code, Some(EXIT_UNAVAILABLE));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn status_fails_for_members_of_two_clusters() {
    let (first, second) = tokio::join!(LockCluster::start(1), LockCluster::start(1));
    let StatusOutput { code, stderr, .. } = run_status(&[first.url(0), second.url(0)]).await;
    assert_eq!(code, Some(EXIT_FAILURE), "{stderr}");
    assert!(stderr.contains("different clusters"), "{stderr}");
}
