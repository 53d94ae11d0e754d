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

pub(super) async fn add_voter(fleet: &Fleet, admin: &ClusterClient, at: usize) {
    let Member { id, peer_addr, client_addr } = fleet.members[at].clone();
    admin
        .add_member(&AddMember { id, peer_addr, client_addr, voter: true })
        .await
        .expect("the member is added");
    fleet.until_ready(at).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow"]
async fn both_advised_ways_to_replace_the_founder_keep_one_cluster() {
    let mut fleet = Fleet::new();
    fleet.set_env("LOCK_NODE_ADMIN_TOKEN", ADMIN_TOKEN);
    let admin = ClusterClient::new(fleet.client_config(Some(ADMIN_TOKEN))).expect("a client");

    // Bootstrap a cluster of one, restart it so that it can grow, and hold a lock in it.
    fleet.start_without_member_list(FOUNDER, &["--bootstrap"]);
    fleet.until_ready(FOUNDER).await;
    fleet.kill(FOUNDER).await;
    fleet.start_without_member_list(FOUNDER, &[]);
    fleet.until_ready(FOUNDER).await;
    let holder = fleet.client().await;
    let gate = ["gate".to_owned()];
    let held = holder.acquire(&gate, WAIT).await.expect("granted");

    // Grow the cluster to three members.
    fleet.start_without_member_list(1, &[]);
    add_voter(&fleet, &admin, 1).await;
    fleet.start(2, &[]);
    add_voter(&fleet, &admin, 2).await;

    // Replace the founder in each of the advised ways.
    for lists_all_members in [false, true] {
        fleet.kill(FOUNDER).await;
        std::fs::remove_dir_all(fleet.data_dir(FOUNDER)).unwrap();
        admin.remove_member(fleet.members[FOUNDER].id).await.expect("the member is removed");
        if lists_all_members {
            fleet.start(FOUNDER, &[])
        } else {
            fleet.start_without_member_list(FOUNDER, &[])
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
}
