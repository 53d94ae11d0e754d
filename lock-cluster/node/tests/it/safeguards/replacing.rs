//! Replacing the member that bootstrapped a cluster alone, after that cluster has grown.
//!
//! If that *founder* restarted on an empty disk with its original flags, it would bootstrap a second cluster.
//! A [`Fleet`] is a cluster of `lock-node` processes, which the tests address by zero-based index.

use std::time::Duration;

use lock_api::AddMember;
use lock_client::ClusterClient;
use lock_node::Member;

use super::{ADMIN_TOKEN, Fleet};
use crate::cluster::WAIT;

/// The index of the member that bootstraps the cluster.
const FOUNDER: usize = 0;
/// The part of the founder's warning that names the two safe ways to start it.
const ADVICE: &str = "without --bootstrap, or with all members in --member";

/// Starts a member without `--member`. In contrast, `Fleet::start` lists all members.
fn start_without_member_list(fleet: &mut Fleet, at: usize, flags: &[&str]) {
    let Member { id, peer_addr, client_addr } = &fleet.members[at];
    let mut command = testkit::command(env!("CARGO_BIN_EXE_lock-node"));
    command.args(["--id", &id.to_string(), "--peer-addr", peer_addr, "--client-addr", client_addr]);
    command.arg("--data-dir").arg(fleet.data_dir(at)).args(flags).envs(fleet.environment.clone());
    fleet.spawn(at, command);
}

async fn add_voter(fleet: &Fleet, admin: &ClusterClient, at: usize) {
    let Member { id, peer_addr, client_addr } = fleet.members[at].clone();
    admin
        .add_member(&AddMember { id, peer_addr, client_addr, voter: true })
        .await
        .expect("the member is added");
    fleet.until_ready(at).await;
}

#[thorough::only]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_founder_is_warned_and_both_advised_ways_to_replace_it_keep_one_cluster() {
    let mut fleet = Fleet::new();
    fleet.set_env("LOCK_NODE_ADMIN_TOKEN", ADMIN_TOKEN);
    let admin = ClusterClient::new(fleet.client_config(Some(ADMIN_TOKEN))).expect("a client");

    // Bootstrap a cluster of one, and hold a lock in it.
    start_without_member_list(&mut fleet, FOUNDER, &["--bootstrap"]);
    fleet.until_ready(FOUNDER).await;
    let holder = fleet.client().await;
    let gate = ["gate".to_owned()];
    let held = holder.acquire(&gate, WAIT).await.expect("granted");
    assert!(!fleet.log(FOUNDER).contains(ADVICE), "a lone member needs no warning");

    // Grow the cluster to three members.
    start_without_member_list(&mut fleet, 1, &[]);
    add_voter(&fleet, &admin, 1).await;
    fleet.start(2, &[]);
    add_voter(&fleet, &admin, 2).await;
    fleet.until_logged(&[FOUNDER], ADVICE).await;

    // Replace the founder in each of the advised ways.
    for lists_all_members in [false, true] {
        fleet.kill(FOUNDER).await;
        std::fs::remove_dir_all(fleet.data_dir(FOUNDER)).unwrap();
        admin.remove_member(fleet.members[FOUNDER].id).await.expect("the member is removed");
        if lists_all_members {
            fleet.start(FOUNDER, &[])
        } else {
            start_without_member_list(&mut fleet, FOUNDER, &[])
        }
        // It must not create a second cluster, which it would do after half a second.
        let founder_cluster_id = async || admin.status_of(&fleet.url(FOUNDER)).await.ok()?.status.cluster_id;
        assert_eq!(testkit::found_within(Duration::from_secs(2), founder_cluster_id).await, None);

        // After the founder has rejoined, the lock is still exclusive.
        add_voter(&fleet, &admin, FOUNDER).await;
        let second_acquire = fleet.client().await.acquire(&gate, Duration::ZERO).await;
        assert!(second_acquire.is_err());
        assert!(!held.is_lost());
    }

    // Only the founder was warned, and only once.
    let warnings_per_member = [0, 1, 2].map(|at| fleet.log(at).matches(ADVICE).count());
    assert_eq!(warnings_per_member, [1, 0, 0]);
}
