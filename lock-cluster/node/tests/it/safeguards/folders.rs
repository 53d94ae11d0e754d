//! Members whose data directory is restored from an older copy, or is deleted while they run.
//!
//! Such a member has forgotten entries that it acknowledged, so fencing tokens could repeat if it kept
//! running. A [`Fleet`] is a cluster of `lock-node` processes, which the tests address by zero-based index.
#![allow(clippy::unwrap_used, reason = "in a test a panic is a verdict")]

use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

use lock_api::{AddMember, Role};
use lock_client::ClusterClient;
use lock_node::Member;
use testkit::{DEADLINE, eventually, repeat_until};

use super::{ADMIN_TOKEN, Fleet};

/// The file that marks a data directory as an older copy, and keeps its member from starting on it again.
const STALE_MARKER: &str = "older-copy-may-repeat-fencing-tokens";

fn copy_dir(from: &Path, to: &Path) {
    fs::create_dir(to).unwrap();
    for file in fs::read_dir(from).unwrap().map(Result::unwrap) {
        let target = to.join(file.file_name());
        if file.file_type().unwrap().is_dir() {
            copy_dir(&file.path(), &target);
        } else {
            fs::copy(file.path(), target).unwrap();
        }
    }
}

/// Returns a file of the write-ahead log in the data directory `dir`.
fn wal_file(dir: &Path) -> PathBuf {
    let mut files = fs::read_dir(dir.join("log")).unwrap().map(|file| file.unwrap().path());
    files.find(|file| !file.ends_with("LOCK")).unwrap()
}

impl Fleet {
    /// Copies a node's data directory to a sibling called `name`, and returns the copy's path.
    fn back_up(&self, at: usize, name: &str) -> PathBuf {
        let path = self.root_dir.path().join(name);
        copy_dir(&self.data_dir(at), &path);
        path
    }

    /// Replaces a node's data directory with a copy of `from`.
    fn restore(&self, at: usize, from: &Path) {
        fs::remove_dir_all(self.data_dir(at)).unwrap();
        copy_dir(from, &self.data_dir(at));
    }

    /// Grants a lock, and waits until the leader knows that this follower has it.
    async fn grant_and_replicate_to(&self, follower: usize) {
        self.assert_grants().await;
        eventually(DEADLINE, "the follower to acknowledge", async || {
            let status = self.status(self.leader().await).await;
            let id = self.members[follower].id;
            let is_leader = status.leader == Some(id);
            let has_caught_up = status.replication.iter().any(|peer| peer.id == id && peer.lag == 0);
            (is_leader || has_caught_up).then_some(())
        })
        .await;
    }

    /// Grants a lock, and at once restarts the follower on this older copy. Waits until it has stopped, and
    /// returns a copy of its newest data.
    ///
    /// Returns `None` after an election, because the rollback may then go undetected: only the old leader
    /// knew of the follower's latest writes (`docs/decisions/0016`).
    async fn roll_back_follower(&mut self, follower: usize, older: &Path) -> Option<PathBuf> {
        let leader = self.leader().await;
        let before = self.status(leader).await;
        if leader == follower || before.role != Role::Leader {
            return None;
        }

        self.grant_and_replicate_to(follower).await;
        self.kill(follower).await;
        let newest = self.back_up(follower, "newest");

        self.restore(follower, older);
        self.start(follower, &[]);
        let had_election = eventually(DEADLINE, "the older copy to stop", async || {
            let has_stopped = !self.is_running(follower);
            let had_election = self.status(leader).await.term != before.term;
            (has_stopped || had_election).then_some(had_election)
        })
        .await;
        if had_election { None } else { Some(newest) }
    }

    /// Asserts that the member exits with status 1, and that its final error contains all of `phrases`.
    async fn assert_fails_with(&mut self, at: usize, phrases: &[&str]) {
        assert_eq!(self.wait_for_exit(at).await.code(), Some(1));
        let log = self.log(at);
        let line = log.lines().rfind(|line| line.contains("fatal error")).expect("an error");
        let line: serde_json::Value = serde_json::from_str(line).unwrap();
        let error = line["error"].as_str().unwrap();
        for phrase in phrases {
            assert!(error.contains(phrase), "{error}");
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_follower_on_an_older_copy_stops_until_it_is_added_again() {
    let (mut fleet, restored, newest) = repeat_until("the leader stays the same", async || {
        let mut fleet = Fleet::new();
        fleet.set_env("LOCK_NODE_ADMIN_TOKEN", ADMIN_TOKEN);
        fleet.start_all().await;
        let restored = (fleet.leader().await + 1) % 3;
        fleet.grant_and_replicate_to(restored).await;
        fleet.kill(restored).await;
        let older = fleet.back_up(restored, "older");
        fleet.start_all().await;
        let newest = fleet.roll_back_follower(restored, &older).await?;
        Some((fleet, restored, newest))
    })
    .await;

    let Member { id, peer_addr, client_addr } = fleet.members[restored].clone();
    fleet.assert_fails_with(restored, &["an older copy", &format!("lockctl members remove {id}")]).await;
    fleet.assert_grants().await;

    // It still refuses to start, although no peer remembers its newer data any more.
    fleet.kill_all().await;
    fleet.start(restored, &[]);
    fleet
        .assert_fails_with(
            restored,
            &["an older copy", "put it back", "lockctl members remove", STALE_MARKER],
        )
        .await;

    // With its newest data back, the member starts even if the marker file is still there.
    fs::copy(fleet.data_dir(restored).join(STALE_MARKER), newest.join(STALE_MARKER)).unwrap();
    fleet.restore(restored, &newest);
    fleet.start_all().await;
    fleet.grant_and_replicate_to(restored).await;

    // Follow the recovery steps from the error message.
    let cluster = ClusterClient::new(fleet.client_config(Some(ADMIN_TOKEN))).unwrap();
    fleet.kill(restored).await;
    cluster.remove_member(id).await.unwrap();
    fs::remove_dir_all(fleet.data_dir(restored)).unwrap();
    fleet.start(restored, &[]);
    cluster.add_member(&AddMember { id, peer_addr, client_addr, voter: true }).await.unwrap();
    fleet.grant_and_replicate_to(restored).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow"]
async fn an_operator_can_force_an_older_copy_to_start() {
    let (mut fleet, restored) = repeat_until("the leader stays the same", async || {
        let mut fleet = Fleet::new();
        fleet.start_all().await;
        let restored = (fleet.leader().await + 1) % 3;
        fleet.grant_and_replicate_to(restored).await;
        let older = fleet.back_up(restored, "older");
        fleet.roll_back_follower(restored, &older).await?;
        Some((fleet, restored))
    })
    .await;

    let marker = fleet.data_dir(restored).join(STALE_MARKER);
    let advice = format!("stop all members, and delete the file {}", marker.display());
    fleet.assert_fails_with(restored, &["fencing tokens can repeat", &advice]).await;

    fleet.kill_all().await;
    fs::remove_file(marker).unwrap();
    fleet.start_all().await;
    fleet.grant_and_replicate_to(restored).await;
}

/// The next leader has never replicated to this member, so it knows its progress only from probes.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_leader_on_an_older_copy_stops_too() {
    let mut fleet = Fleet::new();
    fleet.start_all().await;
    let restored = fleet.leader().await;
    let older = fleet.back_up(restored, "older");
    fleet.assert_grants().await;

    // A changed round-trip time shows that another probe has completed. Wait for two, because the first may
    // have been in flight before the grant.
    let cluster = ClusterClient::new(fleet.client_config(None)).unwrap();
    let witness = (restored + 1) % 3;
    let mut measurements = Vec::new();
    eventually(DEADLINE, "two more probes", async || {
        let round_trips = cluster.status_of(&fleet.url(witness)).await.unwrap().round_trips;
        measurements.extend(round_trips.into_iter().filter(|peer| peer.id == fleet.members[restored].id));
        measurements.dedup();
        (measurements.len() > 2).then_some(())
    })
    .await;
    fleet.kill(restored).await;
    fleet.assert_grants().await;

    fleet.restore(restored, &older);
    fleet.start(restored, &[]);
    fleet.assert_fails_with(restored, &["an older copy"]).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_whole_cluster_can_be_restored_while_it_is_stopped() {
    let mut fleet = Fleet::new();
    fleet.start_all().await;
    fleet.kill_all().await;

    let copies = [0, 1, 2].map(|at| fleet.back_up(at, &format!("copy-{at}")));
    fleet.start_all().await;
    fleet.assert_grants().await;
    fleet.kill_all().await;

    for (at, older) in copies.iter().enumerate() {
        fleet.restore(at, older);
    }
    fleet.start_all().await;
    for at in 0..3 {
        fleet.grant_and_replicate_to(at).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_member_stops_when_its_directory_is_deleted_emptied_or_replaced() {
    let damages: [fn(&Path); 6] = [
        |dir| fs::remove_dir_all(dir).unwrap(),
        |dir| fs::remove_file(dir.join("identity")).unwrap(),
        // Overwrite the log with a backup: by rename as rsync does, and in place as cp does.
        |dir| {
            fs::copy(wal_file(&dir.with_file_name("backup")), dir.join("new")).unwrap();
            fs::rename(dir.join("new"), wal_file(dir)).unwrap();
        },
        |dir| _ = fs::copy(wal_file(&dir.with_file_name("backup")), wal_file(dir)).unwrap(),
        // Delete the log's data files.
        |dir| {
            let files = fs::read_dir(dir.join("log")).unwrap().map(|file| file.unwrap().path());
            files.filter(|file| !file.ends_with("LOCK")).for_each(|file| fs::remove_file(file).unwrap());
        },
        // Swap the directory for a copy of itself.
        |dir| {
            copy_dir(dir, &dir.with_extension("new"));
            fs::rename(dir, dir.with_extension("old")).unwrap();
            fs::rename(dir.with_extension("new"), dir).unwrap();
        },
    ];

    futures::future::join_all(damages.map(async |damage| {
        let mut fleet = Fleet::with_size(1);
        fleet.start_all().await;
        fleet.back_up(0, "backup");
        fleet.assert_grants().await;
        // Restart, so that the watchdog records the log's current length.
        fleet.kill_all().await;
        fleet.start_all().await;

        damage(&fleet.data_dir(0));
        fleet
            .assert_fails_with(0, &["deleted, emptied or replaced", &fleet.data_dir(0).display().to_string()])
            .await;
    }))
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_member_continues_when_files_without_data_come_and_go() {
    let mut fleet = Fleet::with_size(1);
    fleet.start_all().await;
    let dir = fleet.data_dir(0);
    let changes: [fn(&Path); 2] = [
        // Add a temporary file, and replace the identity with an identical copy.
        |dir| {
            fs::write(dir.join("snapshots/.tmp"), "").unwrap();
            fs::copy(dir.join("identity"), dir.join("new")).unwrap();
            fs::rename(dir.join("new"), dir.join("identity")).unwrap();
        },
        // Delete the snapshot folder, which has no snapshot yet, and the lock file.
        |dir| {
            fs::remove_dir_all(dir.join("snapshots")).unwrap();
            fs::remove_file(dir.join("log/LOCK")).unwrap();
        },
    ];

    for change in changes {
        change(&dir);
        // The watchdog checks twice a second.
        let stops = testkit::found_within(Duration::from_millis(1_200), async || {
            (!fleet.is_running(0)).then_some(())
        });
        assert!(stops.await.is_none(), "{}", fleet.log(0));
        fleet.assert_grants().await;
    }

    // Even though the lock file was deleted, a second process cannot use the directory.
    let mut second = Fleet::with_size(1);
    std::os::unix::fs::symlink(&dir, second.data_dir(0)).unwrap();
    second.start(0, &[]);
    second.assert_fails_with(0, &["already locked by another process"]).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_directory_that_an_earlier_release_has_marked_as_an_older_copy_works_again() {
    let mut fleet = Fleet::with_size(1);
    fleet.start_all().await;
    fleet.assert_grants().await;
    fleet.kill_all().await;

    // An earlier release put its marker on the last line of the identity file.
    let file = fleet.data_dir(0).join("identity");
    let intact = fs::read_to_string(&file).unwrap();
    fs::write(&file, format!("{intact}older copy\n")).unwrap();

    fleet.start_all().await;
    fleet.assert_grants().await;
    assert_eq!(fs::read_to_string(&file).unwrap(), intact);
}

/// A member without a quorum appends nothing, so any sync of its log must come from the startup code.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_member_syncs_the_log_that_it_finds_before_it_responds() {
    match testkit::command("strace").args(["-o", "/dev/null", "true"]).output().await {
        Ok(output) if output.status.success() => {}
        Ok(_) => return testkit::skip_on_this_system("the right to trace a process"),
        Err(_) if cfg!(target_os = "linux") => return testkit::skip("strace; apt-get install strace"),
        Err(_) => return testkit::skip_on_this_system("strace"),
    }

    let mut fleet = Fleet::with_size(2);
    fleet.start_all().await;
    let follower = 1 - fleet.leader().await;
    fleet.assert_grants().await;
    fleet.kill_all().await;

    // With -D, the member is the test's child. The system calls appear in its log, and -y prints each file as
    // `<path>`, hence the `.wal>` below.
    let mut traced = testkit::command("strace");
    traced.args(["-D", "-f", "-y", "-e", "trace=fsync,fdatasync"]);
    fleet.wrap_command(follower, &mut traced);
    fs::remove_file(fleet.log_file(follower)).unwrap();
    fleet.spawn(follower, traced);
    fleet.until_logged(&[follower], "member of the lock cluster started").await;

    let log = fleet.log(follower);
    let startup_log = log.split("member of the lock cluster started").next().unwrap();
    assert!(startup_log.contains(".wal>"), "{log}");
}
