//! Members whose data directory is restored from an older copy, or is deleted while they run.
#![allow(clippy::unwrap_used, reason = "in a test a panic is a verdict")]

use std::fs;
use std::path::Path;

use super::*;

fn copy(from: &Path, to: &Path) {
    fs::create_dir(to).unwrap();
    for file in fs::read_dir(from).unwrap().map(Result::unwrap) {
        match file.file_type().unwrap().is_dir() {
            true => copy(&file.path(), &to.join(file.file_name())),
            false => drop(fs::copy(file.path(), to.join(file.file_name())).unwrap()),
        }
    }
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

    async fn status(&self, at: usize) -> lock_api::ClusterStatus {
        ClusterClient::new(self.client_config(None)).unwrap().status_of(&self.url(at)).await.unwrap()
    }

    /// Grants a lock, and waits until the leader knows that this follower has it.
    async fn grants_with(&self, follower: usize) {
        self.grants().await;
        eventually(SOON, "the follower to acknowledge", async || {
            let status = self.status(self.leader().await).await;
            let has_it = |it: &lock_api::Replication| it.id == self.members[follower].id && it.lag == 0;
            (status.leader == Some(self.members[follower].id) || status.replication.iter().any(has_it))
                .then_some(())
        })
        .await;
    }

    /// Asserts that the member ends with an error, and that its last words contain these.
    async fn fails_with(&mut self, at: usize, words: &[&str]) {
        assert_eq!(self.end(at).await.code(), Some(1));
        let log = self.log(at);
        let error = log.rsplit_once("Error: ").expect("an error").1;
        assert!(words.iter().all(|words| error.contains(words)), "{error}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_follower_on_an_older_copy_stops_until_it_is_added_again() {
    let mut fleet = Fleet::new();
    fleet.set("LOCK_NODE_ADMIN_TOKEN", ADMIN_TOKEN);
    fleet.start_all().await;
    let restored = (fleet.leader().await + 1) % 3;
    let Member { id, peer_addr, client_addr } = fleet.members[restored].clone();
    fleet.grants_with(restored).await;
    fleet.kill(restored).await;
    let older = fleet.copy_of(restored, "older");
    fleet.start_all().await;
    fleet.grants_with(restored).await;
    fleet.kill(restored).await;
    let newest = fleet.copy_of(restored, "newest");

    fleet.put_back(restored, &older);
    fleet.start(restored, &[]);
    fleet.fails_with(restored, &["an older copy", &format!("lockctl members remove {id}")]).await;
    fleet.grants().await;

    // After a restart of the others, only the directory itself remembers.
    fleet.kill_all().await;
    fleet.start(restored, &[]);
    fleet.fails_with(restored, &["opening the data directory", "an older copy", "add it again"]).await;

    fleet.put_back(restored, &newest);
    fleet.start_all().await;
    fleet.grants_with(restored).await;

    // The steps in the error work.
    let cluster = ClusterClient::new(fleet.client_config(Some(ADMIN_TOKEN))).unwrap();
    fleet.kill(restored).await;
    cluster.remove_member(id).await.unwrap();
    fs::remove_dir_all(fleet.dir(restored)).unwrap();
    fleet.start(restored, &[]);
    cluster.add_member(&lock_api::AddMember { id, peer_addr, client_addr, voter: true }).await.unwrap();
    fleet.grants_with(restored).await;
}

/// The next leader has never received an acknowledgement from it.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_leader_on_an_older_copy_stops_too() {
    let mut fleet = Fleet::new();
    fleet.start_all().await;
    let restored = fleet.leader().await;
    let older = fleet.copy_of(restored, "older");
    fleet.grants().await;
    // A new time shows that a follower has got another report. The first may have been on its way.
    let (cluster, witness) = (ClusterClient::new(fleet.client_config(None)).unwrap(), (restored + 1) % 3);
    let mut times = Vec::new();
    eventually(SOON, "two more reports", async || {
        let round_trips = cluster.node_status_of(&fleet.url(witness)).await.unwrap().round_trips;
        times.extend(round_trips.into_iter().filter(|to| to.id == fleet.members[restored].id));
        times.dedup();
        (times.len() > 2).then_some(())
    })
    .await;
    fleet.kill(restored).await;
    fleet.grants().await;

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
    fleet.grants().await;
    fleet.kill_all().await;
    copies.iter().enumerate().for_each(|(at, older)| fleet.put_back(at, older));
    fleet.start_all().await;
    for at in 0..3 {
        fleet.grants_with(at).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_member_stops_when_its_directory_is_deleted_emptied_or_replaced() {
    let damages: [fn(&Path); 5] = [
        |dir| fs::remove_dir_all(dir).unwrap(),
        |dir| fs::remove_file(dir.join("identity")).unwrap(),
        |dir| fs::remove_dir_all(dir.join("snapshots")).unwrap(),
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
        fleet.grants().await;
        damage(&fleet.dir(0));
        fleet.fails_with(0, &["deleted, emptied or replaced", &fleet.dir(0).display().to_string()]).await;
    }))
    .await;
}
