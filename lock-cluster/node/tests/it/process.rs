//! The `lock-node` binary: signals, flags and startup errors.

use std::path::Path;
use std::time::Duration;

use lock_client::{ClientConfig, ClusterClient, LockClient};
use lock_node::Member;
use testkit::{DEADLINE, Program, eventually, lock_members};

use crate::cluster::{BEFORE_EXPIRY, TTL, WAIT, WAIT_MAX, founder_flags};

const PROGRAM: &str = env!("CARGO_BIN_EXE_lock-node");

/// Starts the member at index `at`, with its data directory under `root_dir`.
fn start(members: &[Member], at: usize, root_dir: &Path) -> Program {
    let mut command = testkit::command(PROGRAM);
    command.args(founder_flags(members, at, root_dir));
    Program::spawn(&format!("lock-node-{}", members[at].id), command).expect("the node starts")
}

/// Starts all members, and waits until they are ready.
async fn start_all(members: &[Member], root_dir: &Path) -> Vec<Program> {
    let mut nodes: Vec<Program> = (0..members.len()).map(|at| start(members, at, root_dir)).collect();
    for node in &mut nodes {
        node.ready(DEADLINE).await;
    }
    nodes
}

/// Waits for a leader, and returns its index.
pub(crate) async fn wait_for_leader(cluster: &ClusterClient, timeout: Duration) -> usize {
    let id = eventually(timeout, "a leader", async || {
        for url in cluster.urls() {
            let status = cluster.status_of(url).await.ok().map(|node| node.status);
            if let Some(status) = status.filter(|status| status.role == lock_api::Role::Leader) {
                return Some(status.id);
            }
        }
        None
    })
    .await;
    usize::try_from(id).expect("a small id") - 1
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn after_kill_9_of_the_leader_the_next_grant_has_a_higher_token() {
    let kills: u32 = if testkit::is_thorough() { 2 } else { 1 };
    let members = lock_members(3);
    let root_dir = tempfile::tempdir().expect("a temporary directory");
    let mut nodes = start_all(&members, root_dir.path()).await;
    let urls: Vec<String> = members.iter().map(Member::client_url).collect();
    let cluster = ClusterClient::new(ClientConfig::new(&urls)).expect("a client");
    let config = ClientConfig { ttl: TTL, ..ClientConfig::new(&urls) };
    let client = LockClient::connect(config).await.expect("a client");
    let held = client.acquire(&["held".to_owned()], WAIT).await.expect("granted");
    let mut last_token = held.fencing_token();

    // Kill the leader, get a grant from its successor, and restart the killed node.
    for _ in 0..kills {
        let leader = wait_for_leader(&cluster, DEADLINE).await;
        nodes[leader].kill().await;
        let grant = client.acquire(&["gate".to_owned()], WAIT).await.expect("granted by the others");
        assert!(grant.fencing_token() > last_token);
        last_token = grant.fencing_token();
        grant.release().await.expect("released");
        nodes[leader] = start(&members, leader, root_dir.path());
        nodes[leader].ready(DEADLINE).await;
    }
    assert!(!held.is_lost(), "the session must survive each failover");

    // Kill all nodes. Acknowledged grants must be on their disks.
    for node in &mut nodes {
        node.kill().await;
    }
    let nodes = start_all(&members, root_dir.path()).await;
    let grant = client.acquire(&["gate".to_owned()], WAIT).await.expect("granted after the restart");
    assert!(grant.fencing_token() > last_token);

    drop((held, grant));
    client.close().await;
    for mut node in nodes {
        let status = node.terminate(DEADLINE).await;
        assert!(status.success(), "SIGTERM must cause a clean exit: {status}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_waiter_at_a_frozen_leader_moves_to_the_new_one() {
    let members = lock_members(3);
    let root_dir = tempfile::tempdir().expect("a temporary directory");
    let nodes = start_all(&members, root_dir.path()).await;
    let urls: Vec<String> = members.iter().map(Member::client_url).collect();
    let cluster = ClusterClient::new(ClientConfig::new(&urls)).expect("a client");
    let config = ClientConfig { ttl: TTL, ..ClientConfig::new(&urls) };

    let holder = LockClient::connect(config.clone()).await.expect("a client");
    let grant = holder.acquire(&["gate".to_owned()], WAIT).await.expect("granted");
    let client = LockClient::connect(config).await.expect("a client");
    let waiter_task = tokio::spawn(async move {
        client.acquire(&["gate".to_owned()], WAIT_MAX).await.expect("granted").fencing_token()
    });
    eventually(DEADLINE, "a waiter", async || {
        let lock = cluster.lock("gate").await.ok()??;
        (lock.waiters.len() == 1).then_some(())
    })
    .await;
    let leader = wait_for_leader(&cluster, DEADLINE).await;

    // Freeze the leader. Its connections stay open, but it does not respond.
    nodes[leader].pause().await;

    let holder_token = grant.fencing_token();
    grant.release().await.expect("released at the new leader");
    let waiter_token =
        tokio::time::timeout(BEFORE_EXPIRY, waiter_task).await.expect("granted in time").expect("no panic");
    assert!(waiter_token > holder_token);
    nodes[leader].resume().await;
}

#[test]
fn help_lists_the_main_flags_and_an_open_peer_port_needs_a_secret() {
    let run =
        |args: &[&str]| testkit::blocking_command(PROGRAM).args(args).output().expect("lock-node starts");

    let output = run(&["--help"]);
    let help = String::from_utf8_lossy(&output.stdout);
    assert!(output.status.success());
    for flag in ["--id", "--client-addr", "--peer-addr", "--member", "--data-dir", "--bootstrap"] {
        assert!(help.contains(flag), "{flag} is missing in\n{help}");
    }

    let output = run(&["--id", "1", "--peer-addr", "0.0.0.0:8601"]);
    let stderr = String::from_utf8_lossy(&output.stderr);
    assert!(!output.status.success(), "{stderr}");
    assert!(stderr.contains("peer secret"), "{stderr}");
}

#[test]
fn an_endless_secret_file_is_rejected_with_its_name_and_the_limit() {
    let dir = tempfile::tempdir().unwrap();
    for flag in ["--peer-secret-file", "--admin-token-file", "--client-token-file"] {
        let mut node = testkit::blocking_command(PROGRAM);
        let output = node.args(["--id", "1", flag, "/dev/zero"]).current_dir(&dir).output().unwrap();

        let log = String::from_utf8(output.stderr).unwrap();
        assert!(!output.status.success(), "{log}");
        assert!(log.contains("/dev/zero is too large: the limit is 1 MiB"), "{log}");
    }
}

#[test]
fn members_that_are_separated_by_commas_are_rejected_before_anything_is_written() {
    let dir = tempfile::tempdir().unwrap();
    let entry = |member: &Member| format!("{}={},{}", member.id, member.peer_addr, member.client_addr);
    let list = lock_members(2).iter().map(entry).collect::<Vec<_>>().join(",");
    let mut node = testkit::blocking_command(PROGRAM);
    let output = node.args(["--id", "1", "--member", &list]).current_dir(&dir).output().unwrap();

    let log = String::from_utf8(output.stderr).unwrap();
    assert!(log.contains("repeat --member for each"), "{log}");
    assert_eq!(std::fs::read_dir(&dir).unwrap().count(), 0);
}

#[test]
fn a_failed_start_names_the_flag_of_a_taken_port_and_the_common_variables_in_use() {
    let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let dir = tempfile::tempdir().unwrap();
    let taken_addr = listener.local_addr().unwrap().to_string();

    for (flag, other_flag) in [("--client-addr", "--peer-addr"), ("--peer-addr", "--client-addr")] {
        let mut node = testkit::blocking_command(PROGRAM);
        node.args([flag, &taken_addr, other_flag, "127.0.0.1:0"]).current_dir(&dir);
        let output = node.env("LOCK_NODE_ID", "1").env("ALLOWED_HOSTS", "django.example").output().unwrap();

        let log = String::from_utf8(output.stderr).unwrap();
        assert!(log.contains(&format!("another port with {flag}")), "{log}");

        // Only the variable without a `LOCK_NODE_` prefix is named: it may be meant for another program.
        assert!(log.contains("environment variables: ALLOWED_HOSTS"), "{log}");
        assert!(!log.contains("LOCK_NODE_ID"), "{log}");
    }
}
