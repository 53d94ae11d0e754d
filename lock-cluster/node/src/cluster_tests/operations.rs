//! Random sequences of operator actions: restarts, backups, trial runs of a backup, restores, membership
//! changes, address changes and cleanups. One member may be down meanwhile, and members start in any order.
//!
//! After each step the cluster must grant a lock, and no member may have stopped. The token must be
//! higher than all earlier ones, except for those that were granted after a backup that was restored.

use std::fs;

use clap::ValueEnum;
use futures::{FutureExt as _, StreamExt as _};
use rand::rngs::StdRng;
use rand::seq::{IndexedRandom as _, SliceRandom as _};
use rand::{RngExt as _, SeedableRng as _};

use super::deployment::{Deployment, copy_of, on_free_ports};
use super::*;

const STEPS: usize = 8;
const SEEDS: std::ops::Range<u64> = 0..200;

#[derive(Clone, Copy, Debug, PartialEq, ValueEnum)]
enum Step {
    RestartOne,
    RestartAll,
    /// The member stays down until the next step of this kind.
    TakeDown,
    Copy,
    /// Runs the backup at other ports, and starts the originals while it runs.
    TryCopyFirst,
    /// Runs the backup at other ports, while the originals run.
    TryCopy,
    RestoreAll,
    /// Restores a single member, a mistake that must be detected. The operator restarts all members before
    /// undoing it.
    RestoreOne,
    Add,
    /// The process of the removed member keeps running.
    Remove,
    MoveOne,
    MoveAll,
    RemoveEmptyFolders,
}

struct Operator {
    live: Deployment,
    backup: Deployment,
    removed: Vec<(Node, TempDir)>,
    last_id: u64,
    rng: StdRng,
}

impl Operator {
    async fn take(&mut self, step: Step) {
        let Self { live, backup, removed, last_id, rng } = self;
        let size = live.cluster.members.len();
        let at = rng.random_range(0..size);
        let ids = |deployment: &Deployment| {
            Vec::from_iter(deployment.cluster.members.iter().map(|member| member.id))
        };
        match step {
            Step::RestartOne if live.cluster.nodes[at].is_some() => live.cluster.stop(at).await,
            Step::TakeDown => {
                live.down = None;
                live.start().await;
                live.cluster.stop(at).await;
                live.down = Some(live.cluster.members[at].id);
            }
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
                // A member that was down during the backup may not know the leader (decision 0016).
                let leader = live.cluster.leader().await;
                let was_down = |at: usize| [live.down, backup.down].contains(&Some(ids(live)[at]));
                let Some(at) = (0..size).find(|at| *at != leader && !was_down(*at)) else { return };
                let newest = live.restore_one(at, copy_of(&backup.cluster.dirs[at])).await;
                live.restart_with(at, shuffled(0..size, rng)).await;
                live.cluster.dirs[at] = newest;
            }
            Step::Add if size < 5 => {
                *last_id += 1;
                live.add(*last_id).await;
            }
            Step::Remove if size > 3 => removed.extend(live.remove(at).await),
            Step::RestartOne | Step::RestoreOne | Step::Add | Step::Remove => {}
            Step::MoveOne => {
                live.stop().await;
                live.move_member(at);
            }
            Step::MoveAll => {
                live.stop().await;
                live.move_all();
            }
            Step::RemoveEmptyFolders => {
                // `remove_dir` fails harmlessly if the folder contains a snapshot.
                live.cluster.dirs.iter().for_each(|dir| drop(fs::remove_dir(dir.path().join("snapshots"))));
            }
        }
        live.start_in_order(shuffled(live.missing(), rng), None).await;
        live.grant().await;
    }
}

fn shuffled(members: impl IntoIterator<Item = usize>, rng: &mut StdRng) -> Vec<usize> {
    let mut order = Vec::from_iter(members);
    order.shuffle(rng);
    order
}

async fn operate(seed: u64, steps: Vec<Step>) {
    let mut live = Deployment::bootstrap().await;
    live.stop().await;
    let (backup, rng) = (live.copy(), StdRng::seed_from_u64(seed));
    live.start().await;
    live.grant().await;
    let mut operator = Operator { live, backup, removed: Vec::new(), last_id: 3, rng };
    for step in steps {
        operator.take(step).await;
    }
    operator.live.until_addresses_are_logged().await;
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
async fn a_refused_copy_elects_no_leader_with_a_member_that_was_down() {
    let mut live = Deployment::bootstrap().await;
    live.stop().await;
    let backup = live.copy();
    live.down = Some(3);
    live.start().await;
    live.grant().await;
    let leader = live.cluster.leader().await;
    let restored = 1 - leader;
    live.restore_one(restored, copy_of(&backup.cluster.dirs[restored])).await;
    live.restart_with(restored, vec![restored, 2, leader]).await;
}

#[thorough::only]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn members_that_moved_one_by_one_can_restart_after_the_third_is_replaced() {
    let mut live = Deployment::bootstrap().await;
    for at in [1, 2] {
        live.stop().await;
        live.move_member(at);
        live.start().await;
        live.grant().await;
    }
    live.add(4).await;
    let (first, _dir) = live.remove(0).await.unwrap();
    first.shutdown().await;
    live.stop().await;
    live.start().await;
    live.grant().await;
    live.until_addresses_are_logged().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_leader_records_its_own_new_addresses() {
    let mut live = Deployment::bootstrap().await;
    live.cluster.stop(2).await;
    live.grant().await;
    live.stop().await;
    // Member 3 lacks that grant, so only member 1 can lead.
    live.down = Some(2);
    live.move_member(0);
    live.start().await;
    live.until_addresses_are_logged().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_copied_cluster_never_dials_an_unlisted_original_member() {
    let mut trial = Deployment::bootstrap().await;
    trial.stop().await;
    let original = service_kit::bind(trial.cluster.members[2].peer_addr.parse().unwrap()).unwrap();
    trial.move_all();
    trial.down = Some(3);
    trial.lists = [1, 2].map(|id| (id, trial.cluster.members[..2].to_vec())).into();
    for _ in 0..2 {
        trial.start().await;
        trial.grant().await;
        trial.cluster.node(trial.cluster.leader().await).consensus.record_addresses().await;
        trial.stop().await;
    }
    assert!(original.accept().now_or_never().is_none(), "the original was called");
}

#[thorough::only]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_trial_with_copies_at_other_ports_leaves_the_originals_alone() {
    operate(0, vec![Step::TryCopyFirst, Step::RestartAll]).await;
}

#[thorough::only]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn after_a_move_the_log_has_the_new_addresses_and_a_copy_can_use_the_old_ones() {
    let mut live = Deployment::bootstrap().await;
    live.stop().await;
    let old = live.cluster.members.clone();
    live.move_all();
    live.start().await;
    live.until_addresses_are_logged().await;
    live.stop().await;

    let mut trial = live.copy();
    trial.cluster.members = old;
    trial.lists.clear();
    trial.start().await;
    trial.grant().await;
    live.start().await;
    live.grant().await;
    trial.grant().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_copy_of_one_member_that_calls_the_others_gets_none_of_their_clients() {
    let mut cluster = Cluster::start(3).await;
    cluster.wait_for_catch_up().await;
    cluster.stop(2).await;
    let copy = copy_of(&cluster.dirs[2]);
    cluster.launch(2).await;
    let has_called = |node: &Node| (node.consensus.round_trips().len() == 2).then_some(());
    eventually(DEADLINE, "the original's calls", async || has_called(cluster.node(2))).await;

    let mut members = cluster.members.clone();
    members[2] = on_free_ports(3);
    let config = NodeConfig::member(3, &members, copy.path()).unwrap();
    let copy = start_node(NodeConfig { peer_secret: cluster.secret.clone(), ..config }).await.unwrap();
    eventually(DEADLINE, "the copy's calls", async || {
        has_called(&copy).or(copy.failed().now_or_never().map(drop))
    })
    .await;
    for at in [0, 1] {
        assert_eq!(cluster.service(at).status().members[2].client_url, cluster.members[2].client_url());
    }
}

#[thorough::only]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_sample_of_generated_operations_stops_no_member_and_lowers_no_token() {
    operate_with(testkit::sample(SEEDS, if thorough::enabled!() { 12 } else { 2 })).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "takes minutes; run it after a change of how members meet"]
async fn all_generated_operations_stop_no_member_and_lower_no_token() {
    operate_with(SEEDS).await;
}
