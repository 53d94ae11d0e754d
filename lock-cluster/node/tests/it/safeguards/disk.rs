//! Acknowledged grants survive `kill -9` at any moment, and full disks. Corrupt files fail the startup.
//!
//! A grant is *acknowledged* once its client has received the response. A [`Fleet`] is a cluster of
//! `lock-node` processes, which the tests address by zero-based index.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::{Duration, Instant};

use futures::StreamExt as _;
use futures::future::join_all;
use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};
use reqwest::Method;
use testkit::DEADLINE;
use tokio::process::Command;

use super::Fleet;
use crate::api::{Api, Session};
use crate::cluster::{TTL, WAIT};

/// The fencing token of each acknowledged grant, by session index and acquire id.
type Acknowledged = BTreeMap<(usize, u64), u64>;

/// Acquires one new lock after another until all nodes are down, and returns the acknowledged grants.
/// `grant_count` lets the caller watch the progress.
async fn acquire_until_nodes_stop(
    urls: Vec<String>,
    session: Session,
    session_index: usize,
    first_id: u64,
    grant_count: Arc<AtomicUsize>,
) -> Acknowledged {
    let api = Api::new(urls.clone());
    let path = format!("{}/acquisitions", session.path());
    let mut acknowledged = Acknowledged::new();
    let mut acquire_id = first_id;
    let mut granted_at = Instant::now();
    loop {
        let body = Session::acquire_body(acquire_id, &[&format!("{session_index}/{acquire_id}")], 0);
        let mut granted_token = None;
        let mut nodes_down = 0;
        for url in &urls {
            match api.send_once(Method::POST, &format!("{url}{path}"), Some(&body)).await {
                Ok(reply) if reply.status == 201 => {
                    granted_token = reply.body["fencing_token"].as_u64();
                    break;
                }
                Err(error) if error.is_connect() => nodes_down += 1,
                // The node does not lead, or has just stopped.
                Ok(_) | Err(_) => {}
            }
        }

        if let Some(token) = granted_token {
            acknowledged.insert((session_index, acquire_id), token);
            grant_count.fetch_add(1, Ordering::Relaxed);
            acquire_id += 1;
            granted_at = Instant::now();
        } else if nodes_down == urls.len() {
            return acknowledged;
        } else {
            assert!(granted_at.elapsed() < DEADLINE, "the nodes are running but grant nothing");
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    }
}

impl Fleet {
    /// Starts a node whose files cannot grow beyond `blocks` blocks of 512 bytes. Further writes fail, as on
    /// a full disk.
    fn start_with_file_size_limit(&mut self, at: usize) {
        let blocks: u32 = if testkit::is_thorough() { 128 } else { 48 };
        let mut shell = testkit::command("sh");
        // Ignore SIGXFSZ, so that a write beyond the limit fails instead of killing the node.
        shell.args(["-c", &format!("trap '' XFSZ; ulimit -f {blocks}; exec \"$0\" \"$@\"")]);
        self.wrap_command(at, &mut shell);
        shell.env("RUST_LOG", "warn");
        self.spawn(at, shell);
    }
}

/// Mounts a file system of 192 KiB, and runs a node on it until it is full. Once the file `$DIR.room` exists,
/// the script enlarges the file system to 64 MiB, and runs the node again.
const SMALL_DISK_SCRIPT: &str = r#"
    mount -t tmpfs -o size=192k none "$DIR" || exit 1
    "$0" "$@" && exit 1
    until [ -e "$DIR.room" ]; do sleep 0.1; done
    mount -o remount,size=64m "$DIR"
    exec "$0" "$@"
"#;

/// Builds a command that runs `script` in new namespaces, where it may mount file systems. Killing the
/// command kills all its processes.
fn in_a_namespace(script: &str) -> Command {
    let mut command = testkit::command("unshare");
    command.args(["--user", "--map-root-user", "--mount"]);
    command.args(["--pid", "--fork", "--kill-child"]);
    command.args(["sh", "-c", script]);
    command
}

/// Whether a file system can be mounted and enlarged on this machine. If not, reports the test as skipped.
async fn can_mount(dir: &Path) -> bool {
    const COMMAND_NOT_FOUND: i32 = 127;
    const PROBE_SCRIPT: &str = r#"
        command -v mount >/dev/null || { echo "there is no program mount" >&2; exit 127; }
        mount -t tmpfs -o size=192k none "$0" && mount -o remount,size=64m "$0"
    "#;
    match in_a_namespace(PROBE_SCRIPT).arg(dir).output().await {
        Ok(output) if output.status.success() => return true,
        Ok(output) if output.status.code() != Some(COMMAND_NOT_FOUND) => {
            let stderr = String::from_utf8_lossy(&output.stderr);
            testkit::skip_on_this_system(&format!("the right to mount a file system ({})", stderr.trim()));
        }
        _ => testkit::skip("unshare and mount; apt-get install util-linux mount"),
    }
    false
}

impl Fleet {
    fn start_on_a_small_disk(&mut self, at: usize) {
        let mut namespace = in_a_namespace(SMALL_DISK_SCRIPT);
        self.wrap_command(at, &mut namespace);
        namespace.env("DIR", self.data_dir(at)).env("RUST_LOG", "warn");
        self.spawn(at, namespace);
    }

    /// Tells [`SMALL_DISK_SCRIPT`] to enlarge the file system and restart the node.
    fn enlarge_disk(&self, at: usize) {
        std::fs::write(self.data_dir(at).with_extension("room"), "").expect("the signal file is written");
    }
}

async fn open_sessions(api: &Api, count: usize) -> Vec<Session> {
    let open = (0..count).map(|_| api.open_session(TTL));
    join_all(open).await
}

/// All sessions acquire until all nodes are down. Returns the acknowledged grants.
async fn load_until_nodes_stop(fleet: &Fleet, sessions: &[Session]) -> Acknowledged {
    let workers = sessions.iter().cloned().enumerate().map(|(session_index, session)| {
        acquire_until_nodes_stop(fleet.urls(), session, session_index, 1, Arc::default())
    });
    join_all(workers).await.into_iter().flatten().collect()
}

/// Asserts that a retry of each acknowledged acquire returns its original token.
async fn assert_grants_survived(sessions: &[Session], acknowledged: &Acknowledged) {
    let check = async |((session_index, acquire_id), token): (&(usize, u64), &u64)| {
        let name = format!("{session_index}/{acquire_id}");
        let retried_token = sessions[*session_index].expect_grant(*acquire_id, &[&name], 0).await;
        assert_eq!(retried_token, *token, "{name} was acknowledged with another token");
    };
    futures::stream::iter(acknowledged).map(check).buffer_unordered(32).collect().await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn acknowledged_grants_survive_repeated_kill_9_of_all_nodes() {
    let rounds: u64 = if testkit::is_thorough() { 5 } else { 2 };
    let seed = rand::random::<u64>();
    println!("seed {seed}");
    let mut rng = StdRng::seed_from_u64(seed);
    let mut fleet = Fleet::new();
    fleet.start_all().await;
    let api = Api::new(fleet.urls());
    let sessions = open_sessions(&api, 8).await;

    let mut acknowledged = Acknowledged::new();
    for round in 0..rounds {
        let grant_count = Arc::new(AtomicUsize::new(0));
        let mut workers = Vec::new();
        for (session_index, session) in sessions.iter().cloned().enumerate() {
            let granted_so_far =
                acknowledged.keys().filter(|(owner, _)| *owner == session_index).count() as u64;
            // Skip some ids, because an acquire without a response may have been granted before the kill.
            let first_id = granted_so_far + 1 + round * 10;
            let worker =
                acquire_until_nodes_stop(fleet.urls(), session, session_index, first_id, grant_count.clone());
            workers.push(tokio::spawn(worker));
        }

        // Kill all nodes at a random moment under load.
        let kill_after = rng.random_range(10..100);
        let has_enough_grants = async || (grant_count.load(Ordering::Relaxed) >= kill_after).then_some(());
        testkit::eventually(DEADLINE, &format!("{kill_after} grants"), has_enough_grants).await;
        fleet.kill_all().await;
        let mut round_grants = Acknowledged::new();
        for worker in workers {
            round_grants.extend(worker.await.expect("no panic"));
        }

        fleet.start_all().await;
        assert_grants_survived(&sessions, &round_grants).await;
        acknowledged.extend(round_grants);
    }
    assert_grants_survived(&sessions, &acknowledged).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow"]
async fn a_node_that_cannot_grow_its_log_stops_with_the_reason_and_loses_nothing() {
    let mut fleet = Fleet::with_size(1);
    fleet.start_with_file_size_limit(0);
    fleet.until_ready(0).await;
    let api = Api::new(fleet.urls());
    let sessions = open_sessions(&api, 4).await;

    let acknowledged = load_until_nodes_stop(&fleet, &sessions).await;
    println!("{} grants were acknowledged before the disk was full", acknowledged.len());
    assert!(acknowledged.len() > 50, "the disk was full after only {} grants", acknowledged.len());
    assert!(!fleet.wait_for_exit(0).await.success());
    let log = fleet.log(0);
    assert!(log.contains("the member had to stop"), "{log}");
    assert!(log.contains("File too large"), "{log}");

    // Restart without the file size limit.
    fleet.start_all().await;
    assert_grants_survived(&sessions, &acknowledged).await;
    let unused_id = 900;
    let new_grant = sessions[0].acquire(unused_id, &["more"], 0).await.expect(201);
    let highest_token = acknowledged.values().max().expect("at least one grant");
    assert!(new_grant["fencing_token"].as_u64() > Some(*highest_token), "{new_grant}");
    tokio::time::timeout(DEADLINE, fleet.assert_grants()).await.expect("the node grants locks again");
}

/// Uses a file system that is really full. A file size limit gives a different error, and only at the end of
/// a file.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow"]
async fn a_node_on_a_file_system_that_is_full_stops_and_goes_on_when_there_is_room() {
    let mut fleet = Fleet::with_size(1);
    std::fs::create_dir_all(fleet.data_dir(0)).expect("the mount point is created");
    if !can_mount(&fleet.data_dir(0)).await {
        return;
    }

    fleet.start_on_a_small_disk(0);
    fleet.until_ready(0).await;
    let api = Api::new(fleet.urls());
    let sessions = open_sessions(&api, 4).await;

    let acknowledged = load_until_nodes_stop(&fleet, &sessions).await;
    println!("{} grants were acknowledged", acknowledged.len());
    assert!(acknowledged.len() > 50, "the disk was full too early");
    fleet.until_logged(&[0], "the member had to stop").await;
    fleet.until_logged(&[0], "No space left on device").await;

    fleet.enlarge_disk(0);
    fleet.until_ready(0).await;
    assert_grants_survived(&sessions, &acknowledged).await;
    tokio::time::timeout(DEADLINE, fleet.assert_grants()).await.expect("the node grants locks again");
    fleet.kill(0).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow"]
async fn a_cluster_goes_on_when_the_disk_of_one_member_is_full() {
    let mut fleet = Fleet::new();
    for at in 0..2 {
        fleet.start(at, &[]);
    }
    fleet.start_with_file_size_limit(2);
    for at in 0..3 {
        fleet.until_ready(at).await;
    }

    // Keep writing until the node with the file size limit stops.
    let client = fleet.client().await;
    let mut granted = 0;
    while fleet.is_running(2) {
        let grant = client.acquire(&["gate".to_owned()], WAIT).await;
        grant.expect("granted, although a node stops").release().await.expect("released");
        granted += 1;
        assert!(granted < 10_000, "the disk does not become full");
    }
    client.close().await;
    fleet.until_logged(&[2], "File too large").await;
    fleet.assert_grants().await;
    assert!(!fleet.wait_for_exit(2).await.success());

    // Without the limit, the node rejoins.
    fleet.start(2, &[]);
    fleet.until_ready(2).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_corrupt_log_or_snapshot_fails_startup_with_its_path() {
    let mut fleet = Fleet::with_size(1);
    fleet.start_all().await;
    fleet.assert_grants().await;
    fleet.kill(0).await;

    // Flip one bit in the middle of the write-ahead log.
    let log_dir = fleet.data_dir(0).join("log");
    let files = std::fs::read_dir(&log_dir).expect("the log directory exists");
    let mut paths = files.map(|file| file.expect("a file").path());
    let chunk = paths.find(|path| path.extension().is_some_and(|extension| extension == "wal"));
    let chunk = chunk.expect("a log has a file");
    let intact = std::fs::read(&chunk).expect("the log file is readable");
    let mut damaged = intact.clone();
    damaged[intact.len() / 2] ^= 1;
    std::fs::write(&chunk, damaged).expect("the corrupt log is written");
    fleet.start(0, &[]);
    assert!(!fleet.wait_for_exit(0).await.success());
    fleet.until_logged(&[0], &format!("the log in {}", log_dir.display())).await;

    // Repair the log, and plant an invalid snapshot.
    std::fs::write(&chunk, intact).expect("the log is restored");
    let snapshot = fleet.data_dir(0).join("snapshots").join("snapshot");
    std::fs::write(&snapshot, b"not a snapshot").expect("the invalid snapshot is written");
    fleet.start(0, &[]);
    assert!(!fleet.wait_for_exit(0).await.success());
    fleet.until_logged(&[0], &format!("the snapshot {} is damaged", snapshot.display())).await;

    // With intact files, the node starts again.
    std::fs::remove_file(snapshot).expect("the invalid snapshot is deleted");
    fleet.start_all().await;
    fleet.assert_grants().await;
}
