//! Failovers, restarts and quorum loss: grants survive, and fencing tokens only increase.
//!
//! [`Session::acquire`] and [`Session::expect_grant`] take an acquire id, the lock names, and the wait in
//! milliseconds. A request that repeats an acquire id is a retry.

use std::assert_matches;
use std::time::Duration;

use reqwest::Method;
use serde_json::json;
use testkit::{DEADLINE, eventually};

use crate::api::{Session, until_waiters};
use crate::cluster::{BEFORE_EXPIRY, Cluster, TTL, WAIT, WAIT_MAX};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn tokens_increase_and_responses_survive_an_election_and_a_full_restart() {
    let mut cluster = Cluster::start(3).await;
    let session = cluster.session().await;
    let held_token = session.expect_grant(1, &["held"], 0).await;
    let first_token = session.expect_grant(2, &["gate"], 0).await;
    session.release(2).await.expect(204);

    // After an election, retries of acquires 1 and 2 find them still held and still released.
    let leader = cluster.leader().await;
    cluster.stop(leader).await;
    assert_eq!(session.expect_grant(1, &["held"], 0).await, held_token, "the election lost a grant");
    session.acquire(2, &["gate"], 0).await.expect_problem(409, "already-released");
    let token_after_election = session.expect_grant(3, &["gate"], 0).await;
    assert!(token_after_election > first_token);
    session.release(3).await.expect(204);

    // The same holds after a restart of all nodes.
    cluster.stop_all().await;
    cluster.start_all().await;
    assert_eq!(session.expect_grant(1, &["held"], 0).await, held_token, "the restart lost a grant");
    session.acquire(3, &["gate"], 0).await.expect_problem(409, "already-released");
    let token_after_restart = session.expect_grant(4, &["gate"], 0).await;
    assert!(token_after_restart > token_after_election);
    let lock = cluster.api.get("/v1/locks/held").await.expect(200);
    assert_eq!(lock["holder"]["fencing_token"], held_token);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn waiters_of_a_leader_that_stops_keep_their_place() {
    let mut cluster = Cluster::start(3).await;
    let holder = cluster.client("holder", TTL).await;
    let grant = holder.acquire(&["gate".to_owned()], Duration::ZERO).await.expect("granted");

    // Queue three waiters, one after the other.
    let mut waiter_tasks = Vec::new();
    for position in 1..=3 {
        let client = cluster.client(&format!("waiter {position}"), TTL).await;
        waiter_tasks.push(tokio::spawn(async move {
            let grant = client.acquire(&["gate".to_owned()], WAIT_MAX).await.expect("granted");
            let token = grant.fencing_token();
            grant.release().await.expect("released");
            token
        }));
        until_waiters(&cluster.api, "gate", position).await;
    }

    // Replace the leader.
    let leader = cluster.leader().await;
    cluster.stop(leader).await;
    cluster.leader().await;
    until_waiters(&cluster.api, "gate", 3).await;
    assert!(!grant.is_lost(), "the session must survive the election");

    // The tokens show the order in which the waiters are served.
    grant.release().await.expect("released");
    let mut tokens = Vec::new();
    for waiter in waiter_tasks {
        tokens.push(waiter.await.expect("no waiter fails"));
    }
    assert!(tokens.is_sorted(), "first come, first served, even across an election: {tokens:?}");
    cluster.until_all_locks_free().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn without_a_quorum_nothing_is_granted_and_with_it_everything_keeps_running() {
    let mut cluster = Cluster::start(3).await;
    let client = cluster.client("patient", TTL).await;
    let grant = client.acquire(&["gate".to_owned()], Duration::ZERO).await.expect("granted");

    // Stop both followers. The leader then serves no reads, and is not ready.
    let survivor = cluster.leader().await;
    for at in (0..3).filter(|at| *at != survivor) {
        cluster.stop(at).await;
    }
    let url = cluster.url(survivor);
    let reply = eventually(DEADLINE, "the leader to detect quorum loss", async || {
        let reply = cluster.api.send_once(Method::GET, &format!("{url}/v1/locks/gate"), None).await.ok()?;
        (reply.status == 503).then_some(reply)
    })
    .await;
    assert_matches!(reply.slug(), "no-leader" | "outcome-unknown", "{}", reply.body);
    let ready_url = format!("{url}/readyz");
    eventually(DEADLINE, "the readiness check to fail", async || {
        let reply = cluster.api.send_once(Method::GET, &ready_url, None).await.ok()?;
        (reply.status == 503).then_some(())
    })
    .await;

    // A release is retried until the quorum is back.
    let release = tokio::spawn(grant.release());
    cluster.start_all().await;
    release.await.expect("no panic").expect("released once there is a quorum");
    cluster.until_all_locks_free().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_follower_that_is_left_alone_names_no_leader() {
    let mut cluster = Cluster::start(3).await;
    let leader = cluster.leader().await;
    let survivor = (leader + 1) % 3;
    let other = (leader + 2) % 3;

    // Stop the leader last, or the other two would elect a new one.
    cluster.stop(other).await;
    cluster.stop(leader).await;

    let get_from_survivor = async |cluster: &Cluster, path: &str| {
        let url = format!("{}{path}", cluster.url(survivor));
        cluster.api.send_once(Method::GET, &url, None).await.expect("a response")
    };
    eventually(DEADLINE, "the follower to report no leader", async || {
        (get_from_survivor(&cluster, "/v1/locks/gate").await.status == 503).then_some(())
    })
    .await;
    get_from_survivor(&cluster, "/v1/locks/gate").await.expect_problem(503, "no-leader");
    get_from_survivor(&cluster, "/readyz").await.expect_problem(503, "not-ready");
    assert!(get_from_survivor(&cluster, "/v1/cluster").await.expect(200)["leader"].is_null());

    cluster.start_all().await;
    eventually(DEADLINE, "a follower that knows the leader", async || {
        (get_from_survivor(&cluster, "/readyz").await.status == 200).then_some(())
    })
    .await;
}

/// A sole member gets no heartbeat acknowledgements, and must not mistake that for quorum loss.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_lone_node_never_reports_quorum_loss() {
    let cluster = Cluster::start(1).await;
    let holder = cluster.session().await;
    holder.expect_grant(1, &["gate"], 0).await;
    let other = cluster.session().await;
    let url = cluster.url(0);
    let acquire_url = format!("{url}{}/acquisitions", other.path());

    // A leader without a majority ends its waits after two seconds. This wait is longer, and is not retried.
    let wait_ms = if testkit::is_thorough() { 5_000 } else { 3_000 };
    let body = Session::acquire_body(1, &["gate"], wait_ms);
    let request = cluster.api.send_once(Method::POST, &acquire_url, Some(&body));
    request.await.expect("a response").expect_problem(503, "lock-wait-timeout");

    let ready_url = format!("{url}/readyz");
    let request = cluster.api.send_once(Method::GET, &ready_url, None);
    request.await.expect("a response").expect(200);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_leader_that_is_cut_off_is_replaced_and_its_waiters_move_on() {
    let cluster = Cluster::start(3).await;
    let holder = cluster.client("holder", TTL).await;
    let grant = holder.acquire(&["gate".to_owned()], Duration::ZERO).await.expect("granted");
    let client = cluster.client("waiter", TTL).await;
    let waiter_task = tokio::spawn(async move {
        let grant = client.acquire(&["gate".to_owned()], WAIT_MAX).await.expect("granted");
        grant.fencing_token()
    });
    until_waiters(&cluster.api, "gate", 1).await;

    // Partition the leader from both followers.
    let leader = cluster.leader().await;
    let follower_ids: Vec<_> = (0..3).filter(|at| *at != leader).map(|at| cluster.member(at).id).collect();
    for id in &follower_ids {
        cluster.arm(leader, &format!("raft.peer/{id}"), json!({ "effect": "error=503" })).await;
    }

    let holder_token = grant.fencing_token();
    grant.release().await.expect("released at the new leader");
    let waiter_token =
        tokio::time::timeout(BEFORE_EXPIRY, waiter_task).await.expect("granted in time").expect("no panic");
    assert!(waiter_token > holder_token);

    // Heal the partition.
    for id in &follower_ids {
        cluster.disarm(leader, &format!("raft.peer/{id}")).await;
    }
    cluster.until_all_locks_free().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn lost_replies_are_retried_and_nothing_is_granted_twice() {
    const ACQUIRES: u64 = 20;
    let cluster = Cluster::start(3).await;
    let client = cluster.client("in doubt", TTL).await;

    // On every node, drop the responses for half of the log entries.
    for at in 0..3 {
        let effect = json!({ "effect": "drop-reply", "percent": 50, "seed": 7 });
        cluster.arm(at, "lock.after-commit", effect).await;
    }

    let mut tokens = Vec::new();
    for _ in 0..ACQUIRES {
        let grant = client.acquire(&["gate".to_owned()], WAIT).await.expect("granted after retries");
        tokens.push(grant.fencing_token());
        grant.release().await.expect("released after retries");
    }
    assert!(tokens.is_sorted_by(|before, after| before < after), "{tokens:?}");

    for at in 0..3 {
        cluster.disarm(at, "lock.after-commit").await;
    }
    cluster.until_all_locks_free().await;

    // Each acquire was granted once, however often it was retried.
    let next = client.acquire(&["gate".to_owned()], WAIT).await.expect("granted");
    assert_eq!(next.fencing_token(), tokens[0] + ACQUIRES);
}
