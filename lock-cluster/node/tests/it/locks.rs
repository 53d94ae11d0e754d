//! Acquiring, waiting for, releasing and listing locks.
//!
//! [`Session::acquire`] and [`Session::expect_grant`] take an acquire id, the lock names, and the wait in
//! milliseconds. A request that repeats an acquire id is a retry.

use std::sync::Arc;

use reqwest::Method;
use serde_json::json;
use testkit::{DEADLINE, eventually};
use tokio::sync::Mutex;

use crate::api::{Session, until_waiters};
use crate::cluster::{Cluster, TTL, WAIT};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_free_lock_is_granted_at_once_and_shown_with_its_holder() {
    let cluster = Cluster::start(3).await;
    let session = cluster.session().await;
    let token = session.expect_grant(1, &["event/1"], 0).await;

    let lock = cluster.api.get("/v1/locks/event/1").await.expect(200);
    assert_eq!(lock["name"], "event/1");
    assert_eq!(lock["holder"]["label"], "a test");
    assert_eq!(lock["holder"]["fencing_token"], token);
    assert!(lock["holder"]["held_ms"].is_u64());
    assert_eq!(lock["waiters"], json!([]));
    let list = cluster.api.get("/v1/locks?prefix=event/").await.expect(200);
    assert_eq!(list["locks"].as_array().map(Vec::len), Some(1));
    assert_eq!(list["locks"][0]["holder"]["fencing_token"], token);

    // A release is idempotent.
    session.release(1).await.expect(204);
    session.release(1).await.expect(204);
    let lock = cluster.api.get("/v1/locks/event/1").await.expect(200);
    assert_eq!(lock["holder"], json!(null));
    cluster.until_all_locks_free().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn waiters_are_granted_in_the_order_in_which_they_came() {
    let cluster = Cluster::start(3).await;
    let holder = cluster.session().await;
    let first_token = holder.expect_grant(1, &["gate"], 0).await;

    // Queue five waiters. Each records its queue position and its token when it is granted.
    let grants = Arc::new(Mutex::new(Vec::new()));
    let mut waiter_tasks = Vec::new();
    for position in 1..=5 {
        let session = cluster.session().await;
        let grants = grants.clone();
        waiter_tasks.push(tokio::spawn(async move {
            let token = session.expect_grant(1, &["gate"], 30_000).await;
            grants.lock().await.push((position, token));
            session.release(1).await.expect(204);
        }));
        until_waiters(&cluster.api, "gate", position).await;
    }

    holder.release(1).await.expect(204);
    for waiter in waiter_tasks {
        waiter.await.expect("the waiter gets the lock");
    }

    let grants = grants.lock().await;
    let positions: Vec<usize> = grants.iter().map(|(position, _)| *position).collect();
    assert_eq!(positions, [1, 2, 3, 4, 5]);
    let mut tokens = vec![first_token];
    tokens.extend(grants.iter().map(|(_, token)| *token));
    assert!(tokens.is_sorted_by(|before, after| before < after), "{tokens:?}");
    cluster.until_all_locks_free().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn acquiring_a_held_lock_fails_at_once_or_when_the_wait_times_out() {
    let cluster = Cluster::start(3).await;
    let holder = cluster.session().await;
    holder.expect_grant(1, &["gate"], 0).await;
    let other = cluster.session().await;

    other.acquire(1, &["gate"], 0).await.expect_problem(409, "lock-held");
    other.acquire(2, &["gate"], 150).await.expect_problem(503, "lock-wait-timeout");

    // Retries get the same responses.
    other.acquire(1, &["gate"], 0).await.expect_problem(409, "lock-held");
    other.acquire(2, &["gate"], 150).await.expect_problem(503, "lock-wait-timeout");
    until_waiters(&cluster.api, "gate", 0).await;

    // They left no waiter behind, so a release frees the lock.
    holder.release(1).await.expect(204);
    cluster.until_all_locks_free().await;
    other.expect_grant(3, &["gate"], 0).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_client_that_hangs_up_while_waiting_leaves_nothing() {
    let cluster = Cluster::start_steady(3).await;
    let holder = cluster.session().await;
    holder.expect_grant(1, &["gate"], 0).await;
    let other = cluster.session().await;
    let waiter_task = tokio::spawn({
        let other = other.clone();
        async move { other.acquire(1, &["gate"], 60_000).await }
    });
    until_waiters(&cluster.api, "gate", 1).await;

    // Aborting the task closes its connection.
    waiter_task.abort();
    until_waiters(&cluster.api, "gate", 0).await;
    holder.release(1).await.expect(204);
    cluster.until_all_locks_free().await;

    // A retry learns why the acquire has ended.
    let problem = other.acquire(1, &["gate"], 0).await.expect_problem(409, "already-released");
    assert_eq!(
        problem["detail"],
        "this acquisition was abandoned because its client disconnected; use a new acquire_id"
    );
    assert_eq!(problem["reason"], "abandoned");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_same_acquire_id_gets_the_same_response_from_every_node() {
    let cluster = Cluster::start_steady(3).await;
    let session = cluster.session().await;
    let token = session.expect_grant(1, &["gate"], 0).await;

    // A follower redirects the retry to the leader, which returns the original grant.
    let follower = cluster.follower().await;
    let body = Session::acquire_body(1, &["gate"], 0);
    let url = format!("{}{}/acquisitions", cluster.url(follower), session.path());
    let reply = cluster.api.send_once(Method::POST, &url, Some(&body)).await.expect("the node responds");
    let redirect = reply.expect_problem(421, "not-leader");
    let leader_url = redirect["leader"]["client_url"].as_str().expect("a URL");
    assert_eq!(redirect["leader"]["id"], cluster.leader().await + 1);
    let url = format!("{leader_url}{}/acquisitions", session.path());
    let retried =
        cluster.api.send_once(Method::POST, &url, Some(&body)).await.expect("the node responds").expect(201);
    assert_eq!(retried["fencing_token"], token);

    // The id cannot be reused for other names, after its release, or after its acknowledgement.
    session.acquire(1, &["other"], 0).await.expect_problem(409, "names-differ");
    session.release(1).await.expect(204);
    let problem = session.acquire(1, &["gate"], 0).await.expect_problem(409, "already-released");
    assert_eq!(problem["detail"], "this acquisition was already released; use a new acquire_id");
    assert_eq!(problem["reason"], "released");
    session.keep_alive(Some(1)).await.expect(200);
    session.acquire(1, &["gate"], 0).await.expect_problem(409, "already-acknowledged");
    session.release(1).await.expect(204);
    cluster.until_all_locks_free().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn several_names_in_opposite_orders_never_deadlock() {
    const BUYERS: usize = 40;
    let cluster = Cluster::start(3).await;

    let mut buyers = Vec::new();
    for number in 0..BUYERS {
        let client = cluster.client("a buyer", TTL).await;
        let mut names = ["event/a".to_owned(), "event/b".to_owned()];
        if number % 2 == 1 {
            names.reverse();
        }
        buyers.push(tokio::spawn(async move {
            let grant = client.acquire(&names, WAIT).await.expect("granted in the end");
            assert_eq!(grant.names(), names);
            let token = grant.fencing_token();
            grant.release().await.expect("released");
            client.close().await;
            token
        }));
    }
    let mut tokens = Vec::new();
    for buyer in buyers {
        tokens.push(buyer.await.expect("no buyer fails"));
    }

    tokens.sort_unstable();
    tokens.dedup();
    assert_eq!(tokens.len(), BUYERS, "each grant has a different token");
    cluster.until_all_locks_free().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn names_are_taken_literally() {
    let cluster = Cluster::start(1).await;
    let session = cluster.session().await;
    let names =
        ["a/b", "a/../b", "..", ".", "//", "two words", "🎟️", "100%", "a%2Fb", "a/break", "?", "#", "ä\n"];
    for (name, acquire_id) in names.iter().zip(1..) {
        session.expect_grant(acquire_id, &[name], 0).await;
    }

    let list = cluster.api.get("/v1/locks").await.expect(200);
    let mut listed: Vec<&str> =
        list["locks"].as_array().expect("a list").iter().filter_map(|lock| lock["name"].as_str()).collect();
    let mut expected = names.to_vec();
    expected.sort_unstable();
    listed.sort_unstable();
    assert_eq!(listed, expected);

    // A path is percent-decoded once, and never normalized.
    let leader_url = cluster.url(0);
    // (lock name, path)
    let cases = [
        ("a/b", "a/b"),
        ("a/b", "a%2Fb"),
        ("a/../b", "a/../b"),
        ("..", ".."),
        ("..", "%2E%2E"),
        (".", "."),
        ("//", "//"),
        ("two words", "two%20words"),
        ("🎟️", "%F0%9F%8E%9F%EF%B8%8F"),
        ("100%", "100%25"),
        ("a%2Fb", "a%252Fb"),
        ("a/break", "a/break"),
        ("?", "%3F"),
        ("ä\n", "%C3%A4%0A"),
    ];
    for (name, path) in cases {
        let (status, response) = cluster.api.send_raw(&leader_url, "GET", &format!("/v1/locks/{path}")).await;
        let name_field = format!("\"name\":{}", json!(name));
        assert_eq!(status, 200, "{path}: {response}");
        assert!(response.contains(&name_field), "{path}: {response}");
        assert!(response.contains("fencing_token"), "{path}: {response}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_lock_list_supports_a_prefix_and_a_limit() {
    let cluster = Cluster::start(1).await;
    let session = cluster.session().await;
    session.expect_grant(1, &["a/1", "a/2", "b/1"], 0).await;
    let list_names = async |query: &str| {
        let list = cluster.api.get(&format!("/v1/locks{query}")).await.expect(200);
        let locks = list["locks"].as_array().expect("a list").clone();
        locks.iter().filter_map(|lock| lock["name"].as_str().map(str::to_owned)).collect::<Vec<_>>()
    };

    assert_eq!(list_names("?prefix=a/").await, ["a/1", "a/2"]);
    assert_eq!(list_names("?limit=1").await, ["a/1"]);
    assert_eq!(list_names("").await, ["a/1", "a/2", "b/1"]);

    // A waiter for two names is in both queues.
    let other = cluster.session().await;
    let waiter_task = tokio::spawn(async move { other.acquire(1, &["b/1", "a/1"], 60_000).await });
    eventually(DEADLINE, "a waiter in both queues", async || {
        let lock_a = cluster.api.get("/v1/locks/a/1").await.expect(200);
        let lock_b = cluster.api.get("/v1/locks/b/1").await.expect(200);
        (lock_a["waiters"].as_array()?.len() == 1 && lock_b["waiters"].as_array()?.len() == 1).then_some(())
    })
    .await;
    waiter_task.abort();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_long_wait_queue_is_counted_in_full_but_listed_only_in_part() {
    const WAITERS: u64 = 130;
    const LISTED_WAITERS_MAX: usize = 100;
    let cluster = Cluster::start(1).await;
    let holder = cluster.session().await;
    holder.expect_grant(1, &["gate"], 0).await;

    let session = Arc::new(cluster.session().await);
    let waiter_tasks: Vec<_> = (1..=WAITERS)
        .map(|id| {
            let session = session.clone();
            tokio::spawn(async move { session.acquire(id, &["gate"], 60_000).await })
        })
        .collect();
    eventually(DEADLINE, "all requests to wait", async || {
        let status = cluster.api.get("/v1/cluster").await.expect(200);
        (status["waiters"] == WAITERS).then_some(())
    })
    .await;

    let fetched = cluster.api.get("/v1/locks/gate").await.expect(200);
    let listed = cluster.api.get("/v1/locks").await.expect(200)["locks"][0].clone();
    assert_eq!(fetched["waiters"], listed["waiters"]);
    for lock in [fetched, listed] {
        assert_eq!(lock["waiters"].as_array().map(Vec::len), Some(LISTED_WAITERS_MAX));
        assert_eq!(lock["waiters_total"], WAITERS);
        assert_eq!(lock["holder"]["fencing_token"], 1);
    }
    for waiter in waiter_tasks {
        waiter.abort();
    }
}
