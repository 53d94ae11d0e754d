//! Members whose data directory is restored from an older copy, or is deleted while they run.
#![allow(clippy::unwrap_used, reason = "in a test a panic is a verdict")]

use std::fs;
use std::path::Path;

use testkit::repeat_until;

use super::*;

const STALE_MARKER: &str = "older-copy-may-repeat-fencing-tokens";

fn copy(from: &Path, to: &Path) {
    fs::create_dir(to).unwrap();
    for file in fs::read_dir(from).unwrap().map(Result::unwrap) {
        match file.file_type().unwrap().is_dir() {
            true => copy(&file.path(), &to.join(file.file_name())),
            false => drop(fs::copy(file.path(), to.join(file.file_name())).unwrap()),
        }
    }
}

fn log_file(dir: &Path) -> PathBuf {
    let mut files = fs::read_dir(dir.join("log")).unwrap().map(|file| file.unwrap().path());
    files.find(|file| !file.ends_with("LOCK")).unwrap()
}

impl Fleet {
    fn copy_of(&self, at: usize, name: &str) -> PathBuf {
        let path = self.dirs.path().join(name);
        copy(&self.dir(at), &path);
        path
    }

    fn put_back(&self, at: usize, from: &Path) {
        fs::remove_dir_all(self.dir(at)).unwrap();
        copy(from, &self.dir(at));
    }

    pub(super) async fn status(&self, at: usize) -> lock_api::ClusterStatus {
        ClusterClient::new(self.client_config(None)).unwrap().status_of(&self.url(at)).await.unwrap()
    }

    /// Grants a lock, and waits until the leader knows that this follower has it.
    async fn grants_with(&self, follower: usize) {
        self.assert_grants().await;
        eventually(DEADLINE, "the follower to acknowledge", async || {
            let status = self.status(self.leader().await).await;
            let has_it = |it: &lock_api::Replication| it.id == self.members[follower].id && it.lag == 0;
            (status.leader == Some(self.members[follower].id) || status.replication.iter().any(has_it))
                .then_some(())
        })
        .await;
    }

    /// Grants a lock, and at once restarts the follower on this older copy. Waits until it has stopped, and
    /// returns a copy of its newest data.
    ///
    /// Returns `None` if there was an election. Only the leader knows what a follower has written in its
    /// last second, and only while it leads (decision 0016).
    async fn restore_follower(&mut self, follower: usize, older: &Path) -> Option<PathBuf> {
        let leader = self.leader().await;
        let before = self.status(leader).await;
        if leader == follower || before.role != lock_api::Role::Leader {
            return None;
        }
        self.grants_with(follower).await;
        self.kill(follower).await;
        let newest = self.copy_of(follower, "newest");

        self.put_back(follower, older);
        self.start(follower, &[]);
        let had_election = eventually(DEADLINE, "the older copy to stop", async || {
            let has_stopped = !self.runs(follower);
            let had_election = self.status(leader).await.term != before.term;
            (has_stopped || had_election).then_some(had_election)
        })
        .await;
        if had_election { None } else { Some(newest) }
    }

    /// Asserts that the member exits with status 1, and that its final error contains all of `words`.
    async fn fails_with(&mut self, at: usize, words: &[&str]) {
        assert_eq!(self.wait_for_exit(at).await.code(), Some(1));
        let log = self.log(at);
        let error = log.rsplit_once("Error: ").expect("an error").1;
        assert!(words.iter().all(|words| error.contains(words)), "{error}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_follower_on_an_older_copy_stops_until_it_is_added_again() {
    let (mut fleet, restored, newest) = repeat_until("the leader stays the same", async || {
        let mut fleet = Fleet::new();
        fleet.set("LOCK_NODE_ADMIN_TOKEN", ADMIN_TOKEN);
        fleet.start_all().await;
        let restored = (fleet.leader().await + 1) % 3;
        fleet.grants_with(restored).await;
        fleet.kill(restored).await;
        let older = fleet.copy_of(restored, "older");
        fleet.start_all().await;
        let newest = fleet.restore_follower(restored, &older).await?;
        Some((fleet, restored, newest))
    })
    .await;
    let Member { id, peer_addr, client_addr } = fleet.members[restored].clone();
    fleet.fails_with(restored, &["an older copy", &format!("lockctl members remove {id}")]).await;
    fleet.assert_grants().await;

    // It still refuses to start, although no peer remembers its newer data any more.
    fleet.kill_all().await;
    fleet.start(restored, &[]);
    fleet
        .fails_with(restored, &["an older copy", "put it back", "lockctl members remove", STALE_MARKER])
        .await;

    // The marker remains if the newest data is copied over the directory.
    fs::copy(fleet.dir(restored).join(STALE_MARKER), newest.join(STALE_MARKER)).unwrap();
    fleet.put_back(restored, &newest);
    fleet.start_all().await;
    fleet.grants_with(restored).await;

    // Follow the recovery steps from the error message.
    let cluster = ClusterClient::new(fleet.client_config(Some(ADMIN_TOKEN))).unwrap();
    fleet.kill(restored).await;
    cluster.remove_member(id).await.unwrap();
    fs::remove_dir_all(fleet.dir(restored)).unwrap();
    fleet.start(restored, &[]);
    cluster.add_member(&lock_api::AddMember { id, peer_addr, client_addr, voter: true }).await.unwrap();
    fleet.grants_with(restored).await;
}

#[thorough::only]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_operator_can_force_an_older_copy_to_start() {
    let (mut fleet, restored) = repeat_until("the leader stays the same", async || {
        let mut fleet = Fleet::new();
        fleet.start_all().await;
        let restored = (fleet.leader().await + 1) % 3;
        fleet.grants_with(restored).await;
        let older = fleet.copy_of(restored, "older");
        fleet.restore_follower(restored, &older).await?;
        Some((fleet, restored))
    })
    .await;
    let mark = fleet.dir(restored).join(STALE_MARKER);
    let step = format!("stop all members, and delete the file {}", mark.display());
    fleet.fails_with(restored, &["fencing tokens can repeat", &step]).await;

    fleet.kill_all().await;
    fs::remove_file(mark).unwrap();
    fleet.start_all().await;
    fleet.grants_with(restored).await;
}

/// The next leader has never replicated to this member, so it knows its progress only from probes.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_leader_on_an_older_copy_stops_too() {
    let mut fleet = Fleet::new();
    fleet.start_all().await;
    let restored = fleet.leader().await;
    let older = fleet.copy_of(restored, "older");
    fleet.assert_grants().await;
    // A changed round-trip time shows that another probe has completed. Wait for two, because the first may
    // have been in flight before the grant.
    let (cluster, witness) = (ClusterClient::new(fleet.client_config(None)).unwrap(), (restored + 1) % 3);
    let mut times = Vec::new();
    eventually(DEADLINE, "two more reports", async || {
        let round_trips = cluster.node_status_of(&fleet.url(witness)).await.unwrap().round_trips;
        times.extend(round_trips.into_iter().filter(|to| to.id == fleet.members[restored].id));
        times.dedup();
        (times.len() > 2).then_some(())
    })
    .await;
    fleet.kill(restored).await;
    fleet.assert_grants().await;

    fleet.put_back(restored, &older);
    fleet.start(restored, &[]);
    fleet.fails_with(restored, &["an older copy"]).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_whole_cluster_can_be_restored_while_it_is_stopped() {
    let mut fleet = Fleet::new();
    fleet.start_all().await;
    fleet.kill_all().await;
    let copies = [0, 1, 2].map(|at| fleet.copy_of(at, &format!("copy-{at}")));
    fleet.start_all().await;
    fleet.assert_grants().await;
    fleet.kill_all().await;
    copies.iter().enumerate().for_each(|(at, older)| fleet.put_back(at, older));
    fleet.start_all().await;
    for at in 0..3 {
        fleet.grants_with(at).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_member_stops_when_its_directory_is_deleted_emptied_or_replaced() {
    let damages: [fn(&Path); 6] = [
        |dir| fs::remove_dir_all(dir).unwrap(),
        |dir| fs::remove_file(dir.join("identity")).unwrap(),
        // Overwrite the log with a backup: by rename as rsync does, and in place as cp does.
        |dir| {
            fs::copy(log_file(&dir.with_file_name("backup")), dir.join("new")).unwrap();
            fs::rename(dir.join("new"), log_file(dir)).unwrap();
        },
        |dir| _ = fs::copy(log_file(&dir.with_file_name("backup")), log_file(dir)).unwrap(),
        |dir| {
            let files = fs::read_dir(dir.join("log")).unwrap().map(|file| file.unwrap().path());
            files.filter(|file| !file.ends_with("LOCK")).for_each(|file| fs::remove_file(file).unwrap());
        },
        |dir| {
            copy(dir, &dir.with_extension("new"));
            fs::rename(dir, dir.with_extension("old")).unwrap();
            fs::rename(dir.with_extension("new"), dir).unwrap();
        },
    ];
    futures::future::join_all(damages.map(async |damage| {
        let mut fleet = Fleet::of(1);
        fleet.start_all().await;
        fleet.copy_of(0, "backup");
        fleet.assert_grants().await;
        // Restart, so that the watchdog records the log's current length.
        fleet.kill_all().await;
        fleet.start_all().await;
        damage(&fleet.dir(0));
        fleet.fails_with(0, &["deleted, emptied or replaced", &fleet.dir(0).display().to_string()]).await;
    }))
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_member_continues_when_files_without_data_come_and_go() {
    let mut fleet = Fleet::of(1);
    fleet.start_all().await;
    let dir = fleet.dir(0);
    let changes: [fn(&Path); 2] = [
        |dir| {
            fs::write(dir.join("snapshots/.tmp"), "").unwrap();
            fs::copy(dir.join("identity"), dir.join("new")).unwrap();
            fs::rename(dir.join("new"), dir.join("identity")).unwrap();
        },
        |dir| {
            fs::remove_dir_all(dir.join("snapshots")).unwrap();
            fs::remove_file(dir.join("log/LOCK")).unwrap();
        },
    ];
    for change in changes {
        change(&dir);
        // The watchdog checks twice a second.
        let stops =
            testkit::found_within(Duration::from_millis(1_200), async || (!fleet.runs(0)).then_some(()));
        assert!(stops.await.is_none(), "{}", fleet.log(0));
        fleet.assert_grants().await;
    }
    let mut second = Fleet::of(1);
    std::os::unix::fs::symlink(&dir, second.dir(0)).unwrap();
    second.start(0, &[]);
    second.fails_with(0, &["already locked by another process"]).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_directory_that_an_earlier_release_has_marked_as_an_older_copy_works_again() {
    let mut fleet = Fleet::of(1);
    fleet.start_all().await;
    fleet.assert_grants().await;
    fleet.kill_all().await;
    let file = fleet.dir(0).join("identity");
    let intact = fs::read_to_string(&file).unwrap();
    fs::write(&file, format!("{intact}older copy\n")).unwrap();
    fleet.start_all().await;
    fleet.assert_grants().await;
    assert_eq!(fs::read_to_string(&file).unwrap(), intact);
}

/// A member that starts alone writes nothing, so only its start can sync the log.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_member_syncs_the_log_that_it_finds_before_it_answers() {
    match testkit::command("strace").args(["-o", "/dev/null", "true"]).output().await {
        Ok(output) if output.status.success() => {}
        Ok(_) => return testkit::skip_on_this_system("the right to trace a process"),
        Err(_) if cfg!(target_os = "linux") => return testkit::skip("strace; apt-get install strace"),
        Err(_) => return testkit::skip_on_this_system("strace"),
    }
    let mut fleet = Fleet::of(2);
    fleet.start_all().await;
    let follower = 1 - fleet.leader().await;
    fleet.assert_grants().await;
    fleet.kill_all().await;

    let (node, mut traced) = (fleet.command(follower, &[]), testkit::command("strace"));
    let node = node.as_std();
    // With -D, the member is the test's child. The calls appear in its log, each with its file.
    traced
        .args(["-D", "-f", "-y", "-e", "trace=fsync,fdatasync"])
        .arg(node.get_program())
        .args(node.get_args());
    traced.envs(node.get_envs().filter_map(|(name, value)| Some((name, value?))));
    fs::remove_file(fleet.log_file(follower)).unwrap();
    fleet.spawn(follower, traced);
    fleet.until_logged(&[follower], "member of the lock cluster started").await;
    let log = fleet.log(follower);
    assert!(log.split("member of the lock cluster started").next().unwrap().contains(".wal>"), "{log}");
}
