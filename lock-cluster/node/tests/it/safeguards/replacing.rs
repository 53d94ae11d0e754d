//! Replacing the member that bootstrapped a cluster alone, after that cluster has grown.

use std::time::Duration;

use lock_api::AddMember;
use lock_client::ClusterClient;
use lock_node::Member;

use super::{ADMIN_TOKEN, Fleet};
use crate::cluster::WAIT;

const ADVICE: &str = "without --bootstrap, or with all members in --member";

/// Starts a member that lists only itself.
fn start_unlisted(fleet: &mut Fleet, at: usize, flags: &[&str]) {
    let Member { id, peer_addr, client_addr } = &fleet.members[at];
    let mut command = testkit::command(env!("CARGO_BIN_EXE_lock-node"));
    command.args(["--id", &id.to_string(), "--peer-addr", peer_addr, "--client-addr", client_addr]);
    command.arg("--data-dir").arg(fleet.dir(at)).args(flags).envs(fleet.settings.clone());
    fleet.spawn(at, command);
}

async fn add(fleet: &Fleet, admin: &ClusterClient, at: usize) {
    let Member { id, peer_addr, client_addr } = fleet.members[at].clone();
    admin.add_member(&AddMember { id, peer_addr, client_addr, voter: true }).await.expect("it is added");
    fleet.ready(at).await;
}

#[thorough::only]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_founder_is_warned_and_both_advised_ways_to_replace_it_keep_one_cluster() {
    let mut fleet = Fleet::new();
    fleet.set("LOCK_NODE_ADMIN_TOKEN", ADMIN_TOKEN);
    let admin = ClusterClient::new(fleet.client_config(Some(ADMIN_TOKEN))).expect("a client");
    start_unlisted(&mut fleet, 0, &["--bootstrap"]);
    fleet.ready(0).await;
    let holder = fleet.client().await;
    let gate = ["gate".to_owned()];
    let held = holder.acquire(&gate, WAIT).await.expect("granted");
    assert!(!fleet.log(0).contains(ADVICE), "a lone member needs no warning");
    start_unlisted(&mut fleet, 1, &[]);
    add(&fleet, &admin, 1).await;
    fleet.start(2, &[]);
    add(&fleet, &admin, 2).await;
    fleet.until_logged(&[0], ADVICE).await;

    for lists_all in [false, true] {
        fleet.kill(0).await;
        std::fs::remove_dir_all(fleet.dir(0)).unwrap();
        admin.remove_member(1).await.expect("it is removed");
        if lists_all {
            fleet.start(0, &[])
        } else {
            start_unlisted(&mut fleet, 0, &[])
        }
        // A sole configured member would bootstrap after half a second.
        let cluster_of_first = async || admin.status_of(&fleet.url(0)).await.ok()?.cluster_id;
        assert_eq!(testkit::found_within(Duration::from_secs(2), cluster_of_first).await, None);
        add(&fleet, &admin, 0).await;
        let second = fleet.client().await.acquire(&gate, Duration::ZERO).await;
        assert!(second.is_err());
        assert!(!held.is_lost());
    }
    assert_eq!([0, 1, 2].map(|at| fleet.log(at).matches(ADVICE).count()), [1, 0, 0]);
}
