//! Members that bootstrap alone must not end up as two clusters that grant the same locks.

use std::time::Duration;

use lock_api::AddMember;
use lock_client::LockError;
use reqwest::Method;
use serde_json::json;
use uuid::Uuid;

use super::replacing::add_voter;
use super::*;
use crate::api::Api;

/// The part of a refusal that names the flags to change.
const ADVICE: &str = "Restart it without --bootstrap, or with all members in --member";
const SPLIT_BRAIN: &str = "docs/reference/failures.md#a-member-leads-alone";

/// Returns three stopped members, and their administrator.
fn fleet_with_admin() -> (Fleet, ClusterClient) {
    let mut fleet = Fleet::new();
    fleet.set_env("LOCK_NODE_ADMIN_TOKEN", ADMIN_TOKEN);
    let admin = ClusterClient::new(fleet.client_config(Some(ADMIN_TOKEN))).expect("a client");
    (fleet, admin)
}

async fn bootstrap_alone(fleet: &mut Fleet, at: usize) {
    fleet.start_without_member_list(at, &["--bootstrap"]);
    fleet.until_ready(at).await;
}

async fn add_learner(fleet: &Fleet, admin: &ClusterClient, at: usize) -> Result<ClusterStatus, LockError> {
    let Member { id, peer_addr, client_addr } = fleet.members[at].clone();
    admin.add_member(&AddMember { id, peer_addr, client_addr, voter: false }).await
}

/// Waits until a member rejects a new session because of a split brain. Panics if it accepts one first.
async fn assert_suspended(fleet: &Fleet, at: usize) {
    let api = Api::new(fleet.urls());
    let url = format!("{}/v1/sessions/{}", fleet.url(at), Uuid::new_v4());
    eventually(DEADLINE, "the split brain to be reported", async || {
        let reply = api.send_once(Method::PUT, &url, Some(&json!({ "ttl_ms": 5000 }))).await.ok()?;
        reply.expect_problem(503, "no-leader")["detail"].as_str()?.contains(SPLIT_BRAIN).then_some(())
    })
    .await;
    let readiness = api.send_once(Method::GET, &format!("{}/readyz", fleet.url(at)), None).await;
    readiness.expect("the member responds").expect(503);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_member_that_bootstraps_alone_neither_adds_members_nor_starts_in_a_larger_cluster() {
    let (mut fleet, admin) = fleet_with_admin();

    // A cluster of one restarts with its first command, but does not grow.
    bootstrap_alone(&mut fleet, 0).await;
    fleet.kill(0).await;
    bootstrap_alone(&mut fleet, 0).await;
    let error = add_learner(&fleet, &admin, 1).await.expect_err("the founder has --bootstrap");
    assert!(error.to_string().contains(ADVICE), "{error}");
    assert_eq!(fleet.status(0).await.members.len(), 1);

    // It grows without the flag.
    fleet.kill(0).await;
    fleet.start_without_member_list(0, &[]);
    fleet.start(1, &[]);
    fleet.until_ready(0).await;
    add_voter(&fleet, &admin, 1).await;

    // Now the first command is rejected, but the flag works with the full list.
    fleet.kill(0).await;
    fleet.start_without_member_list(0, &["--bootstrap"]);
    assert!(!fleet.wait_for_exit(0).await.success());
    assert!(fleet.log(0).contains(ADVICE), "{}", fleet.log(0));
    fleet.start(0, &[]);
    fleet.until_ready(0).await;
    fleet.assert_grants().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_member_that_bootstraps_alone_joins_no_cluster() {
    let (mut fleet, admin) = fleet_with_admin();
    bootstrap_alone(&mut fleet, 0).await;
    fleet.kill(0).await;
    fleet.start(0, &[]);
    fleet.until_ready(0).await;
    add_learner(&fleet, &admin, 1).await.expect("a learner need not be running");

    // The member waits half a second for a leader to connect, which a machine stall can prevent.
    testkit::repeat_until("the member refuses to join", async || {
        fleet.start_without_member_list(1, &["--bootstrap"]);
        let has_refused = eventually(DEADLINE, "a refusal or a new cluster", async || {
            let has_cluster = admin.status_of(&fleet.url(1)).await.ok()?.status.cluster_id.is_some();
            (has_cluster || fleet.log(1).contains(ADVICE)).then_some(!has_cluster)
        })
        .await;
        fleet.kill(1).await;
        std::fs::remove_dir_all(fleet.data_dir(1)).unwrap();
        has_refused.then_some(())
    })
    .await;

    admin.remove_member(fleet.members[1].id).await.expect("the learner is removed");
    fleet.start_without_member_list(1, &[]);
    add_voter(&fleet, &admin, 1).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn clusters_of_one_grant_nothing_while_a_listed_peer_belongs_to_another_cluster() {
    let (mut fleet, admin) = fleet_with_admin();
    for at in [0, 1] {
        bootstrap_alone(&mut fleet, at).await;
        fleet.kill(at).await;
    }

    // Neither a stopped peer nor one without a cluster suspends the first member.
    fleet.start(2, &[]);
    fleet.start(0, &[]);
    fleet.until_ready(0).await;
    let holder = fleet.client().await;
    let gate = ["gate".to_owned()];
    let held = holder.acquire(&gate, WAIT).await.expect("granted");
    assert!(!fleet.log(0).contains(SPLIT_BRAIN), "{}", fleet.log(0));

    // The second member never serves, and the first one stops.
    fleet.start(1, &[]);
    assert_suspended(&fleet, 1).await;
    fleet.until_logged(&[0], SPLIT_BRAIN).await;
    assert_suspended(&fleet, 0).await;

    // The advised steps lead to one cluster, without a restart of the first member.
    fleet.kill(1).await;
    std::fs::remove_dir_all(fleet.data_dir(1)).unwrap();
    fleet.start(1, &[]);
    fleet.until_ready(0).await;
    for at in [1, 2] {
        add_voter(&fleet, &admin, at).await;
    }
    let rival = fleet.client().await.acquire(&gate, Duration::ZERO).await;
    assert!(rival.is_err() || held.is_lost(), "the lock has two holders");
    fleet.assert_grants().await;
}

/// Slow, because the member waits for its connect deadline.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow"]
async fn a_listed_peer_that_never_responds_does_not_suspend_a_cluster_of_one() {
    let mut fleet = Fleet::with_size(2);
    bootstrap_alone(&mut fleet, 0).await;
    fleet.kill(0).await;

    let _silent_peer = std::net::TcpListener::bind(&fleet.members[1].peer_addr).expect("a free port");
    fleet.start(0, &[]);
    fleet.until_ready(0).await;
    fleet.assert_grants().await;
}
