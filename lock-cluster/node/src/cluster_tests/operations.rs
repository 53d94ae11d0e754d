//! What operators do with a cluster, in generated order: restart, copy, try a copy, restore, add,
//! remove, move and clean up.
//!
//! After each step the cluster must grant a lock, and no member may have stopped. The token must be
//! higher than all earlier ones, except for those that were granted after a backup that was restored.

use std::fs;
use std::path::Path;

use clap::ValueEnum;
use futures::{FutureExt as _, StreamExt as _};
use rand::rngs::StdRng;
use rand::seq::IndexedRandom as _;
use rand::{RngExt as _, SeedableRng as _};

use super::*;

const STEPS: usize = 8;
const SEEDS: std::ops::Range<u64> = 0..200;

#[derive(Clone, Copy, Debug, PartialEq, ValueEnum)]
enum Step {
    RestartOne,
    RestartAll,
    Copy,
    /// Runs the backup at other ports, and starts the originals while it runs.
    TryCopyFirst,
    /// Runs the backup at other ports, while the originals run.
    TryCopy,
    RestoreAll,
    /// A mistake, which is refused and then undone.
    RestoreOne,
    Add,
    /// The process of the removed member keeps running.
    Remove,
    MoveOne,
    MoveAll,
    RemoveEmptyFolders,
}

/// A cluster, and the last token that it has granted.
struct Site {
    cluster: Cluster,
    token: u64,
}

impl Site {
    /// Returns a copy that does not run. The members must be stopped.
    fn copy(&self) -> Self {
        let Cluster { members, founders, dirs, secret, .. } = &self.cluster;
        let (dirs, nodes) = (dirs.iter().map(copy_of).collect(), members.iter().map(|_| None).collect());
        let cluster =
            Cluster { members: members.clone(), founders: *founders, dirs, nodes, secret: secret.clone() };
        Self { cluster, token: self.token }
    }

    async fn stop(&mut self) {
        futures::future::join_all(self.cluster.nodes.iter_mut().filter_map(Option::take).map(Node::shutdown))
            .await;
    }

    async fn start(&mut self) {
        for at in 0..self.cluster.members.len() {
            if self.cluster.nodes[at].is_none() {
                self.cluster.launch(at).await;
            }
        }
    }

    fn move_member(&mut self, at: usize) {
        let member = &mut self.cluster.members[at];
        *member = on_free_ports(member.id);
    }

    fn move_all(&mut self) {
        (0..self.cluster.members.len()).for_each(|at| self.move_member(at));
    }

    /// Grants a lock with a higher token, and waits until the leader knows that all members have it.
    async fn grant(&mut self) {
        let session_id = SessionId::new(Uuid::now_v7());
        let (ttl, label) = (TtlMs::new(300_000).unwrap(), Label::default());
        let name = names(&[&Uuid::now_v7().to_string()]);
        let granted = eventually(SOON, "a grant that all members have", async || {
            for (at, node) in self.cluster.running() {
                assert_eq!(node.failed().now_or_never(), None, "member {at} has stopped");
            }
            let leader = self.cluster.lead().await;
            leader.propose(Command::OpenSession { session_id, ttl, label: label.clone() }).await.ok()?;
            let answer =
                leader.acquire(session_id, AcquireId::new(1), name.clone(), WaitMs::ZERO).await.ok()?;
            let index = leader.status().applied_index;
            let all_have_it = || leader.status().replication.iter().all(|it| it.matched_index >= index);
            // Then it asks again which member leads.
            testkit::found_within(Duration::from_secs(1), async || all_have_it().then_some(())).await?;
            Some(token(&answer))
        });
        let granted = granted.await;
        assert!(granted > self.token, "the token has fallen from {} to {granted}", self.token);
        self.token = granted;
    }
}

struct Operator {
    live: Site,
    backup: Site,
    removed: Vec<(Node, TempDir)>,
    last_id: u64,
    rng: StdRng,
}

impl Operator {
    async fn take(&mut self, step: Step) {
        let Self { live, backup, removed, last_id, rng } = self;
        let size = live.cluster.members.len();
        let at = rng.random_range(0..size);
        let ids = |site: &Site| Vec::from_iter(site.cluster.members.iter().map(|member| member.id));
        match step {
            Step::RestartOne => live.cluster.stop(at).await,
            Step::RestartAll => live.stop().await,
            Step::Copy => {
                live.stop().await;
                *backup = live.copy();
            }
            Step::TryCopyFirst | Step::TryCopy => {
                if step == Step::TryCopyFirst {
                    live.stop().await;
                }
                let mut trial = backup.copy();
                trial.move_all();
                trial.start().await;
                trial.grant().await;
                live.start().await;
                live.grant().await;
                trial.grant().await;
                trial.stop().await;
            }
            Step::RestoreAll => {
                live.stop().await;
                for (node, _) in removed.drain(..) {
                    node.shutdown().await;
                }
                *live = backup.copy();
            }
            Step::RestoreOne if ids(live) == ids(backup) => {
                let at = (live.cluster.leader().await + 1) % size;
                live.cluster.stop(at).await;
                let newest = std::mem::replace(&mut live.cluster.dirs[at], copy_of(&backup.cluster.dirs[at]));
                live.cluster.launch(at).await;
                let why = tokio::time::timeout(SOON, live.cluster.node(at).failed()).await;
                assert!(why.expect("the older copy stops").contains("an older copy"));
                live.cluster.stop(at).await;
                live.cluster.dirs[at] = newest;
            }
            Step::Add if size < 5 => {
                *last_id += 1;
                let (id, cluster) = (*last_id, &mut live.cluster);
                cluster.members.push(on_free_ports(id));
                cluster.dirs.push(tempfile::tempdir().unwrap());
                cluster.nodes.push(None);
                cluster.founders = cluster.founders.min(size);
                cluster.launch(size).await;
                let new = || cluster.members[size].clone();
                eventually(SOON, "a learner", async || cluster.lead().await.add_learner(new()).await.ok())
                    .await;
                eventually(SOON, "a voter", async || cluster.lead().await.promote(id).await.ok()).await;
            }
            Step::Remove if size > 3 => {
                let cluster = &mut live.cluster;
                let id = cluster.members[at].id;
                eventually(SOON, "the removal", async || {
                    let leader = cluster.lead().await;
                    let _ = leader.remove_member(id).await;
                    let status = cluster.lead().await.status();
                    (status.id != id && !status.changing_members && status.members.len() < size).then_some(())
                })
                .await;
                cluster.members.remove(at);
                removed.push((cluster.nodes.remove(at).unwrap(), cluster.dirs.remove(at)));
            }
            Step::RestoreOne | Step::Add | Step::Remove => {}
            Step::MoveOne => {
                live.stop().await;
                live.move_member(at);
            }
            Step::MoveAll => {
                live.stop().await;
                live.move_all();
            }
            Step::RemoveEmptyFolders => {
                // It fails if there is a snapshot.
                live.cluster.dirs.iter().for_each(|dir| drop(fs::remove_dir(dir.path().join("snapshots"))));
            }
        }
        live.start().await;
        live.grant().await;
    }
}

fn on_free_ports(id: u64) -> Member {
    let ports = free_ports(2);
    format!("{id}=127.0.0.1:{},127.0.0.1:{}", ports[0], ports[1]).parse().unwrap()
}

fn copy_of(dir: &TempDir) -> TempDir {
    fn copy(from: &Path, to: &Path) {
        for file in fs::read_dir(from).unwrap().map(Result::unwrap) {
            let target = to.join(file.file_name());
            if file.file_type().unwrap().is_dir() {
                fs::create_dir(&target).unwrap();
                copy(&file.path(), &target);
            } else {
                fs::copy(file.path(), target).unwrap();
            }
        }
    }
    let new = tempfile::tempdir().unwrap();
    copy(dir.path(), new.path());
    new
}

async fn operate(seed: u64, steps: Vec<Step>) {
    let mut live = Site { cluster: Cluster::start(3).await, token: 0 };
    live.grant().await;
    live.stop().await;
    let (backup, rng) = (live.copy(), StdRng::seed_from_u64(seed));
    live.start().await;
    live.grant().await;
    let mut operator = Operator { live, backup, removed: Vec::new(), last_id: 3, rng };
    for step in steps {
        operator.take(step).await;
    }
    operator.live.stop().await;
    for (node, _) in operator.removed {
        node.shutdown().await;
    }
}

/// Most of the time is spent waiting for elections, so several seeds run together.
async fn operate_with(seeds: impl IntoIterator<Item = u64>) {
    let run = async |seed: u64| {
        let mut rng = StdRng::seed_from_u64(!seed);
        let steps = Vec::from_iter((0..STEPS).map(|_| *Step::value_variants().choose(&mut rng).unwrap()));
        let ended = std::panic::AssertUnwindSafe(operate(seed, steps.clone())).catch_unwind().await;
        ended.err().map(|_| format!("seed {seed}: {steps:?}"))
    };
    let failed: Vec<_> = futures::stream::iter(seeds).map(run).buffer_unordered(6).collect().await;
    let failed = Vec::from_iter(failed.into_iter().flatten());
    assert!(failed.is_empty(), "{failed:#?}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_trial_with_copies_at_other_ports_leaves_the_originals_alone() {
    operate(0, vec![Step::TryCopyFirst, Step::RestartAll]).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn after_a_move_the_log_has_the_new_addresses_and_a_copy_can_use_the_old_ones() {
    let mut live = Site { cluster: Cluster::start(3).await, token: 0 };
    live.grant().await;
    live.stop().await;
    let old = live.cluster.members.clone();
    live.move_all();
    live.start().await;
    let new = Vec::from_iter(live.cluster.members.iter().map(|member| member.peer_addr.clone()));
    eventually(SOON, "the new addresses in each log", async || {
        let has_new = |node: &Node| node.consensus.logged_members().values().map(|it| &it.peer_addr).eq(&new);
        live.cluster.running().all(|(_, node)| has_new(node)).then_some(())
    })
    .await;
    live.stop().await;

    let mut trial = live.copy();
    trial.cluster.members = old;
    trial.start().await;
    trial.grant().await;
    live.start().await;
    live.grant().await;
    trial.grant().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_copy_of_one_member_that_calls_the_others_gets_none_of_their_clients() {
    let mut cluster = Cluster::start(3).await;
    cluster.in_step().await;
    cluster.stop(2).await;
    let copy = copy_of(&cluster.dirs[2]);
    cluster.launch(2).await;
    let has_called = |node: &Node| (node.consensus.round_trips().len() == 2).then_some(());
    eventually(SOON, "the original's calls", async || has_called(cluster.node(2))).await;

    let mut members = cluster.members.clone();
    members[2] = on_free_ports(3);
    let config = NodeConfig::member(3, &members, copy.path()).unwrap();
    let copy = start_node(NodeConfig { peer_secret: cluster.secret.clone(), ..config }).await.unwrap();
    eventually(SOON, "the copy's calls", async || {
        has_called(&copy).or(copy.failed().now_or_never().map(drop))
    })
    .await;
    for at in [0, 1] {
        assert_eq!(cluster.service(at).status().members[2].client_url, cluster.members[2].client_url());
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_sample_of_generated_operations_stops_no_member_and_lowers_no_token() {
    operate_with(testkit::sample(SEEDS, if thorough::enabled!() { 12 } else { 2 })).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "takes minutes; run it after a change of how members meet"]
async fn all_generated_operations_stop_no_member_and_lower_no_token() {
    operate_with(SEEDS).await;
}
