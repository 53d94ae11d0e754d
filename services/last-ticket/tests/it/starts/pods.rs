//! Instances with the settings, volumes and secrets that Kubernetes gives to its pods.

use std::fs::{self, Permissions};
use std::os::unix::fs::{PermissionsExt as _, symlink};
use std::path::PathBuf;

use futures::future::join_all;
use testkit::{DEADLINE, Program, TestDb, binary, wait_ready};
use tokio::process::Command;
use tokio::time::timeout;

const SECRETS: [&str; 3] = ["LOCK_NODE_PEER_SECRET", "LOCK_NODE_ADMIN_TOKEN", "LOCK_NODE_CLIENT_TOKEN"];

/// Instances of inventory on one database. The pods 1 to 3 host the members, and pod 4 is a replica of pod 1.
struct Pods {
    db: TestDb,
    dir: tempfile::TempDir,
    members: Vec<lock_node::Member>,
}

impl Pods {
    fn new(db: TestDb) -> Self {
        let dir = tempfile::tempdir().unwrap();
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
        fs::create_dir_all(self.volume(pod).join("lost+found")).unwrap();
        let id = if pod == 4 { 1 } else { pod };
        let members = self.members.iter().map(|m| format!("{}={},{}", m.id, m.peer_addr, m.client_addr));
        let mut command = testkit::command(env!("CARGO_BIN_EXE_last-ticket"));
        command
            .args(["inventory", "--listen", "127.0.0.1:0", "--bootstrap"])
            .env("DATABASE_URL", self.db.url())
            .env("INSTANCE", format!("pod-{pod}"))
            .env("EMBED_LOCK_NODE", id.to_string())
            .env("EMBED_LOCK_NODE_IN", format!("pod-{id}"))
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

    async fn lockctl(&self, line: &str) -> String {
        let urls: Vec<_> = self.members.iter().map(|member| member.client_url()).collect();
        let mut command = testkit::command(binary("lockctl"));
        command.args(line.split(' ')).env("LOCK_URLS", urls.join(",")).env("LOCK_ADMIN_TOKEN", SECRETS[1]);
        // These commands are safe to retry, which an election on a busy machine can make necessary.
        testkit::eventually(DEADLINE, line, async || {
            let run = command.output().await.unwrap();
            eprintln!("lockctl {line}: {run:?}");
            run.status.success().then(|| String::from_utf8(run.stdout).unwrap())
        })
        .await
    }

    async fn next_token(&self) -> u64 {
        self.lockctl("lock gate -- printenv LOCK_FENCING_TOKEN").await.trim().parse().unwrap()
    }
}

#[thorough::only]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_member_that_lost_its_volume_rejoins_by_the_steps_in_its_error() {
    let Some(db) = testkit::postgres().await else { return };
    let pods = Pods::new(db);
    let mut running = join_all((1..=4).map(|pod| pods.start(pod))).await;
    assert_eq!(pods.volume(4).read_dir().unwrap().count(), 1, "the replica hosts no member");
    let token_before = pods.next_token().await;

    // Wipe member 1, because it is the one that may bootstrap a cluster.
    assert!(running[0].terminate(DEADLINE).await.success());
    fs::remove_dir_all(pods.volume(1)).unwrap();
    let refused = timeout(DEADLINE, pods.command(1).output()).await.unwrap().unwrap();
    let log = String::from_utf8(refused.stderr).unwrap();
    assert!(!refused.status.success(), "{log}");
    assert!(log.contains("operations.md#a-member-has-lost-its-data"), "{log}");
    let step = |start: &str| log.lines().find_map(|line| line.trim().strip_prefix(start)).expect(&log);

    pods.lockctl(step("1. lockctl ")).await;
    running[0] = pods.start(1).await;
    pods.lockctl(step("3. lockctl ")).await;

    // A rolling restart. While pod 3 or pod 2 is down, a lock needs the vote of member 1.
    for pod in (1..=4).rev() {
        assert!(running[pod - 1].terminate(DEADLINE).await.success());
        assert!(pods.next_token().await > token_before);
        running[pod - 1] = pods.start(pod).await;
    }
}

#[tokio::test]
async fn a_replica_without_a_name_is_rejected() {
    let pods = Pods::new(testkit::sqlite());
    let run = timeout(DEADLINE, pods.command(1).env_remove("INSTANCE").output()).await.unwrap().unwrap();
    assert!(String::from_utf8_lossy(&run.stderr).contains("--instance"), "{run:?}");
}
