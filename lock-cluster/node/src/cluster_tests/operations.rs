//! Random sequences of operator actions: restarts, backups, trial runs of a backup, restores, membership
//! changes, address changes and cleanups. One member may be down meanwhile, and members start in any order.
//!
//! After each step the cluster must grant a lock, and no member may have stopped. The token must be higher
//! than all earlier ones, except those that were lost by restoring a backup.

use std::fs;

use clap::ValueEnum;
use futures::{FutureExt as _, StreamExt as _};
use rand::rngs::StdRng;
use rand::seq::{IndexedRandom as _, SliceRandom as _};
use rand::{RngExt as _, SeedableRng as _};

use super::deployment::{Deployment, copy_dir};
use super::*;

const STEPS_PER_SEED: usize = 8;
const SEEDS: std::ops::Range<u64> = 0..200;
const CONCURRENT_SEEDS: usize = 6;
/// The bounds within which `AddMember` and `RemoveMember` keep the cluster's size.
const MEMBERS_MIN: usize = 3;
const MEMBERS_MAX: usize = 5;

/// An operator action. `ValueEnum` is derived only to list the variants.
#[derive(Clone, Copy, Debug, PartialEq, ValueEnum)]
enum Step {
    RestartOne,
    RestartAll,
    /// The member stays down until the next step of this kind.
    TakeDown,
    /// Stops all members, and takes a backup.
    BackUp,
    /// Runs the backup at other ports, and starts the originals while it runs.
    TryBackupFirst,
    /// Runs the backup at other ports, while the originals run.
    TryBackup,
    RestoreAll,
    /// Restores a single member, a mistake that must be detected. The operator restarts all members before
    /// undoing it.
    RestoreOne,
    AddMember,
    /// The process of the removed member keeps running.
    RemoveMember,
    MoveOne,
    MoveAll,
    RemoveEmptyFolders,
}

struct Operator {
    live: Deployment,
    backup: Deployment,
    /// Members that were removed from the cluster, but still run.
    removed: Vec<(Node, TempDir)>,
    /// The highest member id so far.
    last_id: u64,
    rng: StdRng,
}

impl Operator {
    /// Performs a step, starts the members that should run, and checks that the cluster grants a lock.
    async fn perform(&mut self, step: Step) {
        let Self { live, backup, removed, last_id, rng } = self;
        let size = live.cluster.members.len();
        let index = rng.random_range(0..size);

        match step {
            Step::RestartOne if live.cluster.nodes[index].is_some() => live.cluster.stop(index).await,
            Step::TakeDown => {
                live.down_id = None;
                live.start().await;
                live.cluster.stop(index).await;
                live.down_id = Some(live.cluster.members[index].id);
            }
            Step::RestartAll => live.stop().await,
            Step::BackUp => {
                live.stop().await;
                *backup = live.copy();
            }
            Step::TryBackupFirst => {
                live.stop().await;
                try_backup(live, backup).await;
            }
            Step::TryBackup => try_backup(live, backup).await,
            Step::RestoreAll => {
                live.stop().await;
                for (node, _) in removed.drain(..) {
                    node.shutdown().await;
                }
                *live = backup.copy();
            }
            Step::RestoreOne if member_ids(live) == member_ids(backup) => {
                // A member that was down during the backup may not know the leader (decision 0016).
                let leader = live.cluster.leader().await;
                let was_down =
                    |index: usize| [live.down_id, backup.down_id].contains(&Some(member_ids(live)[index]));
                let Some(index) = (0..size).find(|index| *index != leader && !was_down(*index)) else {
                    return;
                };
                let newest = live.restore_one(index, copy_dir(&backup.cluster.dirs[index])).await;
                live.restart_with_older_copy(index, shuffled(0..size, rng)).await;
                live.cluster.dirs[index] = newest;
            }
            Step::AddMember if size < MEMBERS_MAX => {
                *last_id += 1;
                live.add(*last_id).await;
            }
            Step::RemoveMember if size > MEMBERS_MIN => removed.extend(live.remove(index).await),
            // The step's precondition does not hold.
            Step::RestartOne | Step::RestoreOne | Step::AddMember | Step::RemoveMember => {}
            Step::MoveOne => {
                live.stop().await;
                live.move_member(index);
            }
            Step::MoveAll => {
                live.stop().await;
                live.move_all();
            }
            Step::RemoveEmptyFolders => {
                // `remove_dir` fails harmlessly if the folder contains a snapshot.
                for dir in &live.cluster.dirs {
                    let _ = fs::remove_dir(dir.path().join("snapshots"));
                }
            }
        }

        live.start_in_order(shuffled(live.members_to_start(), rng), None).await;
        live.check_grant().await;
    }
}

/// Runs a copy of the backup at other ports, and checks that it and the live cluster both grant locks.
async fn try_backup(live: &mut Deployment, backup: &Deployment) {
    let mut trial = backup.copy();
    trial.move_all();
    trial.start().await;
    trial.check_grant().await;

    live.start().await;
    live.check_grant().await;
    trial.check_grant().await;
    trial.stop().await;
}

fn member_ids(deployment: &Deployment) -> Vec<u64> {
    deployment.cluster.members.iter().map(|member| member.id).collect()
}

fn shuffled(members: impl IntoIterator<Item = usize>, rng: &mut StdRng) -> Vec<usize> {
    let mut order = Vec::from_iter(members);
    order.shuffle(rng);
    order
}

/// Performs the steps on a new cluster. `seed` chooses the affected members and the start orders.
async fn run_steps(seed: u64, steps: Vec<Step>) {
    let mut live = Deployment::bootstrap().await;
    live.stop().await;
    let backup = live.copy();
    live.start().await;
    live.check_grant().await;

    let rng = StdRng::seed_from_u64(seed);
    let mut operator = Operator { live, backup, removed: Vec::new(), last_id: 3, rng };
    for step in steps {
        operator.perform(step).await;
    }

    operator.live.wait_for_logged_addresses().await;
    operator.live.stop().await;
    for (node, _) in operator.removed {
        node.shutdown().await;
    }
}

/// Most of the time is spent waiting for elections, so several seeds run together.
async fn run_seeds(seeds: impl IntoIterator<Item = u64>) {
    let run = async |seed: u64| {
        // Invert the seed, so that these draws differ from those in `run_steps`.
        let mut rng = StdRng::seed_from_u64(!seed);
        let steps =
            Vec::from_iter((0..STEPS_PER_SEED).map(|_| *Step::value_variants().choose(&mut rng).unwrap()));
        let result = std::panic::AssertUnwindSafe(run_steps(seed, steps.clone())).catch_unwind().await;
        result.err().map(|_| format!("seed {seed}: {steps:?}"))
    };

    let outcomes: Vec<_> =
        futures::stream::iter(seeds).map(run).buffer_unordered(CONCURRENT_SEEDS).collect().await;
    let failures = Vec::from_iter(outcomes.into_iter().flatten());
    assert!(failures.is_empty(), "{failures:#?}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_refused_copy_elects_no_leader_with_a_member_that_was_down() {
    let mut live = Deployment::bootstrap().await;
    live.stop().await;
    let backup = live.copy();

    // Member 3 misses a grant.
    live.down_id = Some(3);
    live.start().await;
    live.check_grant().await;

    // The running follower is restored from before that grant. It and member 3 then start first.
    let leader = live.cluster.leader().await;
    let restored = 1 - leader;
    live.restore_one(restored, copy_dir(&backup.cluster.dirs[restored])).await;
    live.restart_with_older_copy(restored, vec![restored, 2, leader]).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow"]
async fn members_that_moved_one_by_one_can_restart_after_the_third_is_replaced() {
    let mut live = Deployment::bootstrap().await;
    for index in [1, 2] {
        live.stop().await;
        live.move_member(index);
        live.start().await;
        live.check_grant().await;
    }

    live.add(4).await;
    let (first, _dir) = live.remove(0).await.unwrap();
    first.shutdown().await;
    live.stop().await;
    live.start().await;
    live.check_grant().await;
    live.wait_for_logged_addresses().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_leader_records_its_own_new_addresses() {
    let mut live = Deployment::bootstrap().await;
    live.cluster.stop(2).await;
    live.check_grant().await;
    live.stop().await;

    // Member 3 lacks that grant, so only member 1 can lead.
    live.down_id = Some(2);
    live.move_member(0);
    live.start().await;
    live.wait_for_logged_addresses().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_copied_cluster_never_dials_an_unlisted_original_member() {
    let mut trial = Deployment::bootstrap().await;
    trial.stop().await;

    // A listener stands in for the original member 3, which the copies do not list.
    let original = service_kit::server::bind(trial.cluster.members[2].peer_addr.parse().unwrap()).unwrap();
    trial.move_all();
    trial.down_id = Some(3);
    trial.member_lists = [1, 2].map(|id| (id, trial.cluster.members[..2].to_vec())).into();

    for _ in 0..2 {
        trial.start().await;
        trial.check_grant().await;
        trial.cluster.node(trial.cluster.leader().await).consensus.record_addresses().await;
        trial.stop().await;
    }
    assert!(original.accept().now_or_never().is_none(), "a copy has called the original cluster");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow"]
async fn a_trial_with_copies_at_other_ports_leaves_the_originals_alone() {
    run_steps(0, vec![Step::TryBackupFirst, Step::RestartAll]).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow"]
async fn after_a_move_the_log_has_the_new_addresses_and_a_copy_can_use_the_old_ones() {
    let mut live = Deployment::bootstrap().await;
    live.stop().await;
    let old_members = live.cluster.members.clone();
    live.move_all();
    live.start().await;
    live.wait_for_logged_addresses().await;
    live.stop().await;

    let mut trial = live.copy();
    trial.cluster.members = old_members;
    trial.member_lists.clear();
    trial.start().await;
    trial.check_grant().await;
    live.start().await;
    live.check_grant().await;
    trial.check_grant().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_copy_of_one_member_that_calls_the_others_gets_none_of_their_clients() {
    let mut cluster = Cluster::start(3).await;
    cluster.wait_for_catch_up().await;
    cluster.stop(2).await;
    let copied_dir = copy_dir(&cluster.dirs[2]);
    cluster.launch(2).await;
    let has_reached_both_peers = |node: &Node| (node.consensus.round_trips().len() == 2).then_some(());
    eventually(DEADLINE, "member 3 to reach its peers", async || has_reached_both_peers(cluster.node(2)))
        .await;

    // The copy of member 3 starts at other ports.
    let mut members = cluster.members.clone();
    members[2] = member_on_free_ports(3);
    let config = NodeConfig::member(3, &members, copied_dir.path()).unwrap();
    let copy = start_node(NodeConfig { peer_secret: cluster.secret.clone(), ..config }).await.unwrap();
    eventually(DEADLINE, "the copy to call its peers", async || {
        has_reached_both_peers(&copy).or(copy.failed().now_or_never().map(drop))
    })
    .await;

    // The others still advertise the original's address.
    for index in [0, 1] {
        assert_eq!(cluster.service(index).status().members[2].client_url, cluster.members[2].client_url());
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow"]
async fn a_sample_of_generated_operations_stops_no_member_and_lowers_no_token() {
    run_seeds(testkit::sample(SEEDS, if testkit::is_thorough() { 12 } else { 2 })).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "takes minutes; run it after a change of how members meet"]
async fn exhaustive_operations_stop_no_member_and_lower_no_token() {
    run_seeds(SEEDS).await;
}
