//! The `lock-node` binary: signals, flags and startup errors.

use std::path::Path;
use std::time::Duration;

use lock_client::{ClientConfig, ClusterClient, LockClient};
use lock_node::Member;
use testkit::{DEADLINE, Program, eventually, lock_members};

use crate::cluster::{BEFORE_EXPIRY, TTL, WAIT, WAIT_MAX, founder_flags};

const PROGRAM: &str = env!("CARGO_BIN_EXE_lock-node");

fn start(members: &[Member], at: usize, dirs: &Path) -> Program {
    let mut command = testkit::command(PROGRAM);
    command.args(founder_flags(members, at, dirs));
    Program::spawn(&format!("lock-node-{}", members[at].id), command).expect("it starts")
}

/// Waits for a leader, and returns its index.
pub(crate) async fn leader(cluster: &ClusterClient, within: Duration) -> usize {
    let id = eventually(within, "a leader", async || {
        for url in cluster.urls() {
            let status = cluster.status_of(url).await.ok();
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
    const KILLS: u32 = if thorough::enabled!() { 2 } else { 1 };
    let members = lock_members(3);
    let dirs = tempfile::tempdir().expect("a temporary directory");
    let mut nodes: Vec<Program> = (0..3).map(|at| start(&members, at, dirs.path())).collect();
    for node in &mut nodes {
        node.ready(DEADLINE).await;
    }
    let urls: Vec<String> = members.iter().map(Member::client_url).collect();
    let cluster = ClusterClient::new(ClientConfig::new(&urls)).expect("a client");
    let config = ClientConfig { ttl: TTL, ..ClientConfig::new(&urls) };
    let client = LockClient::connect(config).await.expect("a client");
    let held = client.acquire(&["held".to_owned()], WAIT).await.expect("granted");
    let mut token = held.fencing_token();

    for _ in 0..KILLS {
        let leads = leader(&cluster, DEADLINE).await;
        nodes[leads].kill().await;
        let grant = client.acquire(&["gate".to_owned()], WAIT).await.expect("granted by the others");
        assert!(grant.fencing_token() > token);
        token = grant.fencing_token();
        grant.release().await.expect("released");
        nodes[leads] = start(&members, leads, dirs.path());
        nodes[leads].ready(DEADLINE).await;
    }
    assert!(!held.is_lost(), "the session lived on");

    // Kill all nodes. Acknowledged grants must be on their disks.
    for node in &mut nodes {
        node.kill().await;
    }
    let mut nodes: Vec<Program> = (0..3).map(|at| start(&members, at, dirs.path())).collect();
    for node in &mut nodes {
        node.ready(DEADLINE).await;
    }
    let grant = client.acquire(&["gate".to_owned()], WAIT).await.expect("granted after the restart");
    assert!(grant.fencing_token() > token);
    drop((held, grant));
    client.close().await;
    for mut node in nodes {
        let status = node.terminate(DEADLINE).await;
        assert!(status.success(), "SIGTERM ends it in order: {status}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_waiter_at_a_frozen_leader_moves_to_the_new_one() {
    let members = lock_members(3);
    let dirs = tempfile::tempdir().expect("a temporary directory");
    let mut nodes: Vec<Program> = (0..3).map(|at| start(&members, at, dirs.path())).collect();
    for node in &mut nodes {
        node.ready(DEADLINE).await;
    }
    let urls: Vec<String> = members.iter().map(Member::client_url).collect();
    let cluster = ClusterClient::new(ClientConfig::new(&urls)).expect("a client");
    let config = ClientConfig { ttl: TTL, ..ClientConfig::new(&urls) };
    let holder = LockClient::connect(config.clone()).await.expect("a client");
    let grant = holder.acquire(&["gate".to_owned()], WAIT).await.expect("granted");
    let client = LockClient::connect(config).await.expect("a client");
    let waiting = tokio::spawn(async move {
        client.acquire(&["gate".to_owned()], WAIT_MAX).await.expect("granted").fencing_token()
    });
    eventually(DEADLINE, "a waiter", async || {
        let lock = cluster.lock("gate").await.ok()??;
        (lock.waiters.len() == 1).then_some(())
    })
    .await;
    let leads = leader(&cluster, DEADLINE).await;
    // Its connections stay open, but it does not respond.
    nodes[leads].pause().await;
    let before = grant.fencing_token();
    grant.release().await.expect("released at the new leader");
    let after =
        tokio::time::timeout(BEFORE_EXPIRY, waiting).await.expect("granted in time").expect("no panic");
    assert!(after > before);
    nodes[leads].resume().await;
}

#[test]
fn help_lists_the_main_flags_and_an_open_peer_port_needs_a_secret() {
    let run = |args: &[&str]| {
        let output = testkit::blocking_command(PROGRAM).args(args).output().expect("it runs");
        let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
        (output.status.success(), text(&output.stdout), text(&output.stderr))
    };
    let (good, help, _) = run(&["--help"]);
    assert!(good);
    for flag in ["--id", "--client-addr", "--peer-addr", "--member", "--data-dir", "--bootstrap"] {
        assert!(help.contains(flag), "{flag} is missing in\n{help}");
    }
    let (good, _, error) = run(&["--id", "1", "--peer-addr", "0.0.0.0:8601"]);
    assert!(!good, "{error}");
    assert!(error.contains("peer secret"), "{error}");
}

#[test]
fn a_failed_start_names_the_flag_of_a_taken_port_and_the_common_variables_in_use() {
    let (taken, dir) = (std::net::TcpListener::bind("127.0.0.1:0").unwrap(), tempfile::tempdir().unwrap());
    let addr = taken.local_addr().unwrap().to_string();
    for (flag, other) in [("--client-addr", "--peer-addr"), ("--peer-addr", "--client-addr")] {
        let mut node = testkit::blocking_command(PROGRAM);
        node.args([flag, &addr, other, "127.0.0.1:0"]).current_dir(&dir);
        let output = node.env("LOCK_NODE_ID", "1").env("ALLOWED_HOSTS", "django.example").output().unwrap();
        let log = String::from_utf8(output.stderr).unwrap();
        assert!(log.contains(&format!("another port with {flag}")), "{log}");
        assert!(log.contains("environment variables: ALLOWED_HOSTS"), "{log}");
        assert!(!log.contains("LOCK_NODE_ID"), "{log}");
    }
}
