//! Sessions: expiry, closing, acknowledgements and token floors.

use std::time::{Duration, Instant};

use reqwest::Method;
use serde_json::json;
use uuid::Uuid;

use crate::api::until_waiters;
use crate::cluster::Cluster;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn opening_again_is_the_same_session_and_closing_again_is_no_error() {
    let cluster = Cluster::start_steady(3).await;
    let path = format!("/v1/sessions/{}", Uuid::new_v4());
    let open = json!({ "ttl_ms": 50_000, "label": "first" });
    let first = cluster.api.retry_at_leader(Method::PUT, &path, Some(&open)).await.expect(201);
    assert_eq!(first["ttl_ms"], 50_000);
    assert_eq!(first["session_id"].as_str(), path.rsplit('/').next());
    let other = json!({ "ttl_ms": 90_000, "label": "second" });
    let again = cluster.api.retry_at_leader(Method::PUT, &path, Some(&other)).await.expect(200);
    assert_eq!(again["ttl_ms"], 50_000, "the first open decides");
    // A keep-alive needs no body.
    let alive =
        cluster.api.retry_at_leader(Method::POST, &format!("{path}/keep-alive"), None).await.expect(200);
    assert_eq!(alive["ttl_ms"], 50_000);
    cluster.api.retry_at_leader(Method::DELETE, &path, None).await.expect(204);
    cluster.api.retry_at_leader(Method::DELETE, &path, None).await.expect(204);
    cluster
        .api
        .retry_at_leader(Method::POST, &format!("{path}/keep-alive"), None)
        .await
        .expect_problem(410, "session-expired");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_session_that_is_not_kept_alive_dies_and_frees_its_locks() {
    let cluster = Cluster::start(3).await;
    let ttl = Duration::from_millis(900);
    let heir = cluster.session().await;
    // On a busy machine, a session can expire before its acquire arrives.
    let (before, dying) = testkit::repeat_until("a short session that holds the lock", async || {
        let (before, dying) = (Instant::now(), cluster.session_with(ttl).await);
        (dying.acquire(1, &["gate"], 0).await.status == 201).then_some((before, dying))
    })
    .await;
    heir.granted(1, &["gate"], 30_000).await;
    let lived = before.elapsed();
    assert!(lived >= ttl, "it lives at least its TTL, this one {lived:?}");
    dying.keep_alive(None).await.expect_problem(410, "session-expired");
    dying.acquire(2, &["gate"], 0).await.expect_problem(410, "session-expired");
    dying.release(1).await.expect_problem(410, "session-expired");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn closing_a_session_frees_what_it_holds_and_its_places_in_line() {
    let cluster = Cluster::start(3).await;
    let holder = cluster.session().await;
    let waiter = cluster.session().await;
    let last = cluster.session().await;
    holder.granted(1, &["gate"], 0).await;
    let waiting = tokio::spawn({
        let waiter = waiter.clone();
        async move { waiter.acquire(1, &["gate"], 60_000).await }
    });
    until_waiters(&cluster.api, "gate", 1).await;
    let granted = tokio::spawn(async move { last.granted(1, &["gate"], 60_000).await });
    until_waiters(&cluster.api, "gate", 2).await;
    waiter.close().await.expect(204);
    // Its own waiting acquire fails with `session-expired`.
    waiting.await.expect("no panic").expect_problem(410, "session-expired");
    holder.close().await.expect(204);
    granted.await.expect("the last waiter gets the lock");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_session_has_a_bounded_number_of_unacknowledged_attempts() {
    let cluster = Cluster::start(1).await;
    let session = cluster.session().await;
    cluster.use_up(&session, 1..1024).await;
    session.release(1024).await.expect_problem(404, "not-held");
    let full = session.acquire(1025, &["gate"], 0).await.expect_problem(429, "too-many-unacknowledged");
    assert!(full["detail"].as_str().unwrap().contains(r#"keep-alive with {"acknowledged": N}"#), "{full}");
    session.keep_alive(Some(1024)).await.expect(200);
    session.granted(1025, &["gate"], 0).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn no_answer_to_another_client_contains_a_session_id() {
    let cluster = Cluster::start(1).await;
    let (holder, waiter) = (cluster.session().await, cluster.session().await);
    let token = holder.granted(1, &["gate"], 0).await;
    let waiting = tokio::spawn({
        let waiter = waiter.clone();
        async move { waiter.acquire(1, &["gate"], 60_000).await }
    });
    until_waiters(&cluster.api, "gate", 1).await;
    let other = cluster.session().await;
    let admin = cluster.admin();
    let mut answers = vec![
        cluster.api.get("/v1/locks").await.expect(200),
        cluster.api.get("/v1/locks/gate").await.expect(200),
        cluster.api.get("/v1/cluster").await.expect(200),
        other.acquire(1, &["gate"], 0).await.expect_problem(409, "lock-held"),
    ];
    answers.push(json!(admin.break_lock("gate", token).await.expect("broken")));
    for request in [&answers[1]["holder"], &answers[1]["waiters"][0], &answers[4]] {
        assert_eq!(request["acquire_id"], 1, "it is no secret");
    }
    for answer in answers {
        for session in [&holder, &waiter] {
            assert!(!answer.to_string().contains(&session.id.to_string()), "{answer}");
        }
    }
    waiting.await.expect("no panic").expect(201);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn acknowledging_an_unused_acquire_id_is_rejected_without_harm() {
    let cluster = Cluster::start(1).await;
    let session = cluster.session().await;
    for ahead in [1, 1 << 63, u64::MAX] {
        session.keep_alive(Some(ahead)).await.expect_problem(409, "never-answered");
    }
    session.granted(1, &["gate"], 0).await;
    session.keep_alive(Some(2)).await.expect_problem(409, "never-answered");
    session.keep_alive(Some(1)).await.expect(200);
    session.granted(2, &["yard"], 0).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_session_can_raise_the_tokens_but_not_use_them_up() {
    let cluster = Cluster::start(1).await;
    let open = async |token_floor: u64| {
        let path = format!("/v1/sessions/{}", Uuid::new_v4());
        let open = json!({ "ttl_ms": 5000, "token_floor": token_floor });
        cluster.api.retry_at_leader(Method::PUT, &path, Some(&open)).await.expect(201);
    };
    let session = cluster.session().await;
    open(1_000).await;
    assert_eq!(session.granted(1, &["a"], 0).await, 1_001);
    open(500).await;
    assert_eq!(session.granted(2, &["b"], 0).await, 1_002, "never lowered");
    open(u64::MAX).await;
    assert_eq!(session.granted(3, &["c"], 0).await, (1 << 61) + 1);
    let admin = cluster.admin();
    let backup = admin.backup().await.expect("a backup");
    admin.restore(&backup, None).await.expect("there is room for a restore");
}
