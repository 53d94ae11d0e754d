//! `status` and `members`, as tables and as JSON.

use service_kit::faults::Rule;
use testkit::LockCluster;

use crate::{EXIT_FAILURE, EXIT_UNAVAILABLE, Shell, lockctl, text};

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

#[thorough::only]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn status_succeeds_only_while_a_majority_runs() {
    let mut cluster = LockCluster::start(3).await;
    let leader = cluster.leader().await;

    // With one follower stopped, the leader still has a quorum.
    cluster.stop((leader + 1) % 3).await;
    let StatusOutput { code, table, .. } = run_status(&cluster.urls()).await;
    assert_eq!(code, Some(0), "{table}");
    assert!(table.contains("leader"), "{table}");
    assert!(table.contains("no answer"), "{table}");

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

#[thorough::only]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn status_fails_if_the_leader_answers_and_cannot_write() {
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
