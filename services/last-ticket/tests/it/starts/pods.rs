//! Instances with the settings, volumes and secrets that Kubernetes gives to its pods.

use std::fs::{self, Permissions};
use std::os::unix::fs::{PermissionsExt as _, symlink};
use std::path::PathBuf;

use futures::future::join_all;
use testkit::{DEADLINE, Program, TestDb, binary, wait_ready};
use tokio::process::Command;
use tokio::time::timeout;

const ADMIN_TOKEN: &str = "LOCK_NODE_ADMIN_TOKEN";
/// The mounted secrets. Each one's value is its own name.
const SECRETS: [&str; 3] = ["LOCK_NODE_PEER_SECRET", ADMIN_TOKEN, "LOCK_NODE_CLIENT_TOKEN"];
/// The pod that has pod 1's settings, but hosts no lock cluster member.
const REPLICA: usize = 4;

/// Instances of inventory on one database. The pods 1 to 3 host the members, and pod 4 is a replica of pod 1.
struct Pods {
    db: TestDb,
    dir: tempfile::TempDir,
    members: Vec<lock_node::Member>,
}

impl Pods {
    fn new(db: TestDb) -> Self {
        let dir = tempfile::tempdir().unwrap();

        // Kubernetes mounts each secret as a symlink through `..data` into a versioned folder.
        fs::create_dir(dir.path().join("..version-1")).unwrap();
        symlink("..version-1", dir.path().join("..data")).unwrap();
        for name in SECRETS {
            let link = dir.path().join(name);
            symlink(format!("..data/{name}"), &link).unwrap();
            fs::write(&link, name).unwrap();
            fs::set_permissions(link, Permissions::from_mode(0o440)).unwrap();
        }
        Self { db, dir, members: testkit::lock_members(3) }
    }

    fn volume(&self, pod: usize) -> PathBuf {
        self.dir.path().join(format!("volume-{pod}"))
    }

    fn command(&self, pod: usize) -> Command {
        // Even a new volume may contain this folder.
        fs::create_dir_all(self.volume(pod).join("lost+found")).unwrap();
        let member_id = if pod == REPLICA { 1 } else { pod };
        let members = self
            .members
            .iter()
            .map(|member| format!("{}={},{}", member.id, member.peer_addr, member.client_addr));

        let mut command = testkit::command(env!("CARGO_BIN_EXE_last-ticket"));
        command
            .args(["inventory", "--listen", "127.0.0.1:0", "--bootstrap"])
            .env("DATABASE_URL", self.db.url())
            .env("INSTANCE", format!("pod-{pod}"))
            .env("EMBED_LOCK_NODE", member_id.to_string())
            .env("EMBED_LOCK_NODE_IN", format!("pod-{member_id}"))
            .env("LOCK_NODE_MEMBERS", members.collect::<Vec<_>>().join(" "))
            .env("LOCK_NODE_DATA_DIR", self.volume(pod))
            .envs(SECRETS.map(|name| (format!("{name}_FILE"), self.dir.path().join(name))))
            .kill_on_drop(true);
        command
    }

    /// Starts a pod, and waits until it is ready: it passed the database's cluster id check, and can acquire
    /// locks.
    async fn start(&self, pod: usize) -> Program {
        let mut program = Program::spawn(&format!("pod-{pod}"), self.command(pod)).unwrap();
        wait_ready(DEADLINE, &program.ready(DEADLINE).await).await;
        program
    }

    /// Runs `lockctl` with these space-separated arguments until it succeeds, and returns its stdout.
    async fn lockctl(&self, line: &str) -> String {
        let urls: Vec<_> = self.members.iter().map(|member| member.client_url()).collect();
        let mut command = testkit::command(binary("lockctl"));
        command.args(line.split(' ')).env("LOCK_URLS", urls.join(",")).env("LOCK_ADMIN_TOKEN", ADMIN_TOKEN);
        // These commands are safe to retry, which an election on a busy machine can make necessary.
        testkit::eventually(DEADLINE, line, async || {
            let output = command.output().await.unwrap();
            eprintln!("lockctl {line}: {output:?}");
            output.status.success().then(|| String::from_utf8(output.stdout).unwrap())
        })
        .await
    }

    /// Acquires a lock, and returns its fencing token.
    async fn next_token(&self) -> u64 {
        self.lockctl("lock gate -- printenv LOCK_FENCING_TOKEN").await.trim().parse().unwrap()
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow"]
async fn a_member_that_lost_its_volume_rejoins_by_the_steps_in_its_error() {
    let Some(db) = testkit::postgres().await else { return };
    let pods = Pods::new(db);
    let mut running = join_all((1..=4).map(|pod| pods.start(pod))).await;
    assert_eq!(pods.volume(REPLICA).read_dir().unwrap().count(), 1, "the replica has only lost+found");
    let token_before = pods.next_token().await;

    // Wipe member 1, because it is the one that may bootstrap a cluster.
    assert!(running[0].terminate(DEADLINE).await.success());
    fs::remove_dir_all(pods.volume(1)).unwrap();
    let output = timeout(DEADLINE, pods.command(1).output()).await.unwrap().unwrap();
    let log = String::from_utf8(output.stderr).unwrap();
    assert!(!output.status.success(), "{log}");
    assert!(log.contains("operations.md#a-member-has-lost-its-data"), "{log}");

    // Follow the numbered steps in the error.
    let step = |prefix: &str| log.lines().find_map(|line| line.trim().strip_prefix(prefix)).expect(&log);
    pods.lockctl(step("1. lockctl ")).await;
    running[0] = pods.start(1).await;
    pods.lockctl(step("3. lockctl ")).await;

    // A rolling restart. While pod 3 or pod 2 is down, there is a quorum only if member 1 has rejoined.
    for pod in (1..=4).rev() {
        assert!(running[pod - 1].terminate(DEADLINE).await.success());
        assert!(pods.next_token().await > token_before);
        running[pod - 1] = pods.start(pod).await;
    }
}

#[tokio::test]
async fn a_replica_without_a_name_is_rejected() {
    let pods = Pods::new(testkit::sqlite());
    let output = timeout(DEADLINE, pods.command(1).env_remove("INSTANCE").output()).await.unwrap().unwrap();
    assert!(String::from_utf8_lossy(&output.stderr).contains("--instance"), "{output:?}");
}
