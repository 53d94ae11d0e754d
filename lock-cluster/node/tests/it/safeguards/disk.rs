//! Acknowledged grants survive `kill -9` at any moment, and full disks.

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
use serde_json::json;
use testkit::DEADLINE;
use tokio::process::Command;

use super::Fleet;
use crate::api::{Api, Session};
use crate::cluster::WAIT;

/// Every grant that was acknowledged: session and acquire id, with its token.
type Acknowledged = BTreeMap<(usize, u64), u64>;

/// Acquires locks until all nodes are down, and returns the acknowledged grants.
async fn acquire_until_nodes_stop(
    urls: Vec<String>,
    session: Session,
    who: usize,
    from: u64,
    grants: Arc<AtomicUsize>,
) -> Acknowledged {
    let api = Api::new(urls.clone());
    let path = format!("{}/acquisitions", session.path());
    let mut acknowledged = Acknowledged::new();
    let mut acquire_id = from;
    let mut granted_at = Instant::now();
    loop {
        let body = Session::acquire_body(acquire_id, &[&format!("{who}/{acquire_id}")], 0);
        let (mut granted, mut gone) = (None, 0);
        for url in &urls {
            match api.once(Method::POST, &format!("{url}{path}"), Some(&body)).await {
                Ok(reply) if reply.status == 201 => {
                    granted = reply.body["fencing_token"].as_u64();
                    break;
                }
                Err(error) if error.is_connect() => gone += 1,
                // The node does not lead, or has just stopped.
                Ok(_) | Err(_) => {}
            }
        }
        if let Some(token) = granted {
            acknowledged.insert((who, acquire_id), token);
            grants.fetch_add(1, Ordering::Relaxed);
            acquire_id += 1;
            granted_at = Instant::now();
        } else if gone == urls.len() {
            return acknowledged;
        } else {
            assert!(granted_at.elapsed() < DEADLINE, "the nodes run, and grant nothing");
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    }
}

impl Fleet {
    /// Starts a node whose files cannot grow beyond a few blocks of 512 bytes. Further writes fail, as on a
    /// full disk.
    fn start_with_file_size_limit(&mut self, at: usize) {
        const BLOCKS: u32 = if thorough::enabled!() { 128 } else { 48 };
        let roomy = self.command(at, &[]);
        let roomy = roomy.as_std();
        let mut tight = testkit::command("sh");
        tight
            .args(["-c", &format!("trap '' XFSZ; ulimit -f {BLOCKS}; exec \"$0\" \"$@\"")])
            .arg(roomy.get_program())
            .args(roomy.get_args())
            .envs(roomy.get_envs().filter_map(|(name, value)| Some((name, value?))))
            .env("RUST_LOG", "warn");
        self.spawn(at, tight);
    }
}

/// Mounts a file system of 192 KiB in a new namespace, and runs a node on it until it is full. When the file
/// `room` exists, the file system gets 64 MiB, and a node runs on it again.
const ON_A_SMALL_DISK: &str = r#"
    mount -t tmpfs -o size=192k none "$DIR" || exit 1
    "$0" "$@" && exit 1
    until [ -e "$DIR.room" ]; do sleep 0.1; done
    mount -o remount,size=64m "$DIR"
    exec "$0" "$@"
"#;

/// Runs a script that may mount file systems. All its processes end with it.
fn in_a_namespace(script: &str) -> Command {
    let mut command = testkit::command("unshare");
    command.args(["--user", "--map-root-user", "--mount"]).args([
        "--pid",
        "--fork",
        "--kill-child",
        "sh",
        "-c",
        script,
    ]);
    command
}

/// Whether a file system can be mounted and enlarged on this machine. If not, reports the test as skipped.
async fn can_mount(dir: &Path) -> bool {
    const TRIAL: &str = r#"
        command -v mount >/dev/null || { echo "there is no program mount" >&2; exit 127; }
        mount -t tmpfs -o size=192k none "$0" && mount -o remount,size=64m "$0"
    "#;
    match in_a_namespace(TRIAL).arg(dir).output().await {
        Ok(output) if output.status.success() => return true,
        Ok(output) if output.status.code() != Some(127) => {
            let why = String::from_utf8_lossy(&output.stderr);
            testkit::skip_on_this_system(&format!("the right to mount a file system ({})", why.trim()));
        }
        _ => testkit::skip("unshare and mount; apt-get install util-linux mount"),
    }
    false
}

impl Fleet {
    fn start_on_a_small_disk(&mut self, at: usize) {
        let node = self.command(at, &[]);
        let node = node.as_std();
        let mut namespace = in_a_namespace(ON_A_SMALL_DISK);
        namespace
            .arg(node.get_program())
            .args(node.get_args())
            .envs(node.get_envs().filter_map(|(name, value)| Some((name, value?))))
            .env("DIR", self.dir(at))
            .env("RUST_LOG", "warn");
        self.spawn(at, namespace);
    }

    fn enlarge_disk(&self, at: usize) {
        std::fs::write(self.dir(at).with_extension("room"), "").expect("there is room outside");
    }
}

async fn sessions(api: &Api, count: usize) -> Vec<Session> {
    let open = (0..count).map(|_| api.open_session(Duration::from_secs(300)));
    join_all(open).await
}

/// All sessions acquire until all nodes are down. Returns the acknowledged grants.
async fn load_until_nodes_stop(fleet: &Fleet, sessions: &[Session]) -> Acknowledged {
    let working = sessions
        .iter()
        .cloned()
        .enumerate()
        .map(|(who, session)| acquire_until_nodes_stop(fleet.urls(), session, who, 1, Arc::default()));
    join_all(working).await.into_iter().flatten().collect()
}

/// Asserts that a retry of each acknowledged acquire returns its original token.
async fn assert_kept(sessions: &[Session], acknowledged: &Acknowledged) {
    let check = async |((who, acquire_id), token): (&(usize, u64), &u64)| {
        let name = format!("{who}/{acquire_id}");
        let again = sessions[*who].granted(*acquire_id, &[&name], 0).await;
        assert_eq!(again, *token, "{name} was acknowledged with another token");
    };
    futures::stream::iter(acknowledged).map(check).buffer_unordered(32).collect().await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn acknowledged_grants_survive_repeated_kill_9_of_all_nodes() {
    const ROUNDS: u64 = if thorough::enabled!() { 5 } else { 2 };
    let seed = rand::random::<u64>();
    println!("seed {seed}");
    let mut random = StdRng::seed_from_u64(seed);
    let mut fleet = Fleet::new();
    fleet.start_all().await;
    let api = Api::new(fleet.urls());
    let sessions = sessions(&api, 8).await;
    let mut acknowledged = Acknowledged::new();
    for round in 0..ROUNDS {
        let grants = Arc::new(AtomicUsize::new(0));
        let working: Vec<_> = sessions
            .iter()
            .cloned()
            .enumerate()
            .map(|(who, session)| {
                let from = acknowledged.keys().filter(|(by, _)| *by == who).count() as u64;
                // Skip some ids, because an acquire without a response may have been granted just before the
                // kill.
                let from = from + 1 + round * 10;
                tokio::spawn(acquire_until_nodes_stop(fleet.urls(), session, who, from, grants.clone()))
            })
            .collect();
        let enough = random.random_range(10..100);
        let granted = async || (grants.load(Ordering::Relaxed) >= enough).then_some(());
        testkit::eventually(DEADLINE, &format!("{enough} grants"), granted).await;
        fleet.kill_all().await;
        let mut newly = Acknowledged::new();
        for worker in working {
            newly.extend(worker.await.expect("no panic"));
        }
        fleet.start_all().await;
        assert_kept(&sessions, &newly).await;
        acknowledged.extend(newly);
    }
    assert_kept(&sessions, &acknowledged).await;
}

#[thorough::only]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_that_cannot_grow_its_log_stops_with_the_reason_and_loses_nothing() {
    let mut fleet = Fleet::of(1);
    fleet.start_with_file_size_limit(0);
    fleet.ready(0).await;
    let api = Api::new(fleet.urls());
    let sessions = sessions(&api, 4).await;
    let acknowledged = load_until_nodes_stop(&fleet, &sessions).await;
    println!("{} grants were acknowledged before the disk was full", acknowledged.len());
    assert!(acknowledged.len() > 50, "it had room for more than {}", acknowledged.len());
    assert!(!fleet.wait_for_exit(0).await.success());
    let log = fleet.log(0);
    assert!(log.contains("the member had to stop"), "{log}");
    assert!(log.contains("File too large"), "{log}");

    // Restart without the file size limit.
    fleet.start_all().await;
    assert_kept(&sessions, &acknowledged).await;
    let more = sessions[0].acquire(900, &["more"], 0).await.expect(201);
    let newest = acknowledged.values().max().expect("there are some");
    assert!(more["fencing_token"].as_u64() > Some(*newest), "{}", json!(more));
    tokio::time::timeout(DEADLINE, fleet.assert_grants()).await.expect("it is well");
}

/// Uses a file system that is really full. A file size limit gives a different error, and only at the end of
/// a file.
#[thorough::only]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_on_a_file_system_that_is_full_stops_and_goes_on_when_there_is_room() {
    let mut fleet = Fleet::of(1);
    std::fs::create_dir_all(fleet.dir(0)).expect("a place to mount it");
    if !can_mount(&fleet.dir(0)).await {
        return;
    }
    fleet.start_on_a_small_disk(0);
    fleet.ready(0).await;
    let api = Api::new(fleet.urls());
    let sessions = sessions(&api, 4).await;
    let acknowledged = load_until_nodes_stop(&fleet, &sessions).await;
    println!("{} grants were acknowledged", acknowledged.len());
    assert!(acknowledged.len() > 50, "it had room for more");
    fleet.until_logged(&[0], "the member had to stop").await;
    fleet.until_logged(&[0], "No space left on device").await;

    fleet.enlarge_disk(0);
    fleet.ready(0).await;
    assert_kept(&sessions, &acknowledged).await;
    tokio::time::timeout(DEADLINE, fleet.assert_grants()).await.expect("it is well");
    fleet.kill(0).await;
}

#[thorough::only]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_cluster_goes_on_when_the_disk_of_one_member_is_full() {
    let mut fleet = Fleet::new();
    for at in 0..2 {
        fleet.start(at, &[]);
    }
    fleet.start_with_file_size_limit(2);
    for at in 0..3 {
        fleet.ready(at).await;
    }
    let client = fleet.client().await;
    let mut granted = 0;
    while fleet.runs(2) {
        let grant = client.acquire(&["gate".to_owned()], WAIT).await;
        grant.expect("granted, although a node stops").release().await.expect("released");
        granted += 1;
        assert!(granted < 10_000, "the disk does not become full");
    }
    client.close().await;
    fleet.until_logged(&[2], "File too large").await;
    fleet.assert_grants().await;
    assert!(!fleet.wait_for_exit(2).await.success());
    fleet.start(2, &[]);
    fleet.ready(2).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_corrupt_log_or_snapshot_fails_startup_with_its_path() {
    let mut fleet = Fleet::of(1);
    fleet.start_all().await;
    fleet.assert_grants().await;
    fleet.kill(0).await;

    let log = fleet.dir(0).join("log");
    let files = std::fs::read_dir(&log).expect("it has a log");
    let mut chunks = files.map(|file| file.expect("a file").path());
    let chunk = chunks.find(|path| path.extension().is_some_and(|end| end == "wal"));
    let chunk = chunk.expect("a log has a file");
    let whole = std::fs::read(&chunk).expect("it can be read");
    let mut damaged = whole.clone();
    damaged[whole.len() / 2] ^= 1;
    std::fs::write(&chunk, damaged).expect("it is damaged");
    fleet.start(0, &[]);
    assert!(!fleet.wait_for_exit(0).await.success());
    fleet.until_logged(&[0], &format!("the log in {}", log.display())).await;

    std::fs::write(&chunk, whole).expect("it is mended");
    let snapshot = fleet.dir(0).join("snapshots").join("snapshot");
    std::fs::write(&snapshot, b"not a snapshot").expect("it is damaged, too");
    fleet.start(0, &[]);
    assert!(!fleet.wait_for_exit(0).await.success());
    fleet.until_logged(&[0], &format!("the snapshot {} is damaged", snapshot.display())).await;

    std::fs::remove_file(snapshot).expect("there was none before");
    fleet.start_all().await;
    fleet.assert_grants().await;
}
