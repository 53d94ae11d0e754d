//! `status` and `members`, as tables and as JSON.

use service_kit::faults::Rule;
use testkit::LockCluster;

use crate::{Shell, lockctl, text};

/// Returns the exit code, the table and the error.
async fn status(urls: &[String]) -> (Option<i32>, String, String) {
    let output = lockctl(&urls.join(","), &["status"]).output().await.expect("it runs");
    (output.status.code(), text(&output.stdout), text(&output.stderr))
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn status_and_members_are_printed_as_tables_and_as_json() {
    let shell = Shell::start().await;
    let status = text(&shell.run(&["status"]).await.stdout);
    assert!(status.contains("ROLE"), "{status}");
    assert!(status.contains("leader"), "{status}");
    let told = shell.json(&["status"]).await[0]["status"].clone();
    assert_eq!(told["role"], "leader");
    let cluster_id = told["cluster_id"].as_str().expect("it is of a cluster");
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
    cluster.stop((leader + 1) % 3).await;
    let (code, table, _) = status(&cluster.urls()).await;
    assert_eq!(code, Some(0), "{table}");
    assert!(table.contains("leader"), "{table}");
    assert!(table.contains("no answer"), "{table}");

    cluster.stop((leader + 2) % 3).await;
    let (code, table, error) = status(&cluster.urls()).await;
    assert_eq!(code, Some(69), "{table}");
    assert!(!table.contains("leader"), "{table}");
    assert!(error.contains("cannot grant locks (1 of 3 members responded)"), "{error}");
    assert!(error.contains("none has a leader with a quorum"), "{error}");
    let members = lockctl(&cluster.url(leader), &["members"]).output().await.expect("it runs");
    assert!(text(&members.stderr).contains("may be outdated"));
    assert!(!text(&members.stdout).contains("leader"));
}

#[thorough::only]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn status_fails_if_the_leader_answers_and_cannot_write() {
    let cluster = LockCluster::start_with(1, |config| config.enable_faults = true).await;
    assert_eq!(status(&cluster.urls()).await.0, Some(0));
    let stall: Rule = serde_json::from_str(r#"{"effect": "delay=15s"}"#).expect("a rule");
    cluster.node(0).faults().switches().arm("raft.append", stall).expect("a fault point");
    assert_eq!(status(&cluster.urls()).await.0, Some(69));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn status_fails_for_members_of_two_clusters() {
    let (one, other) = tokio::join!(LockCluster::start(1), LockCluster::start(1));
    let (code, _, error) = status(&[one.url(0), other.url(0)]).await;
    assert_eq!(code, Some(1), "{error}");
    assert!(error.contains("different clusters"), "{error}");
}
