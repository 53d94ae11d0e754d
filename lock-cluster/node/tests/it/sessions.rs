//! Sessions: expiry, closing, acknowledgements and token floors.
//!
//! A session is a client's lease on its locks. The cluster remembers the response to each acquire id until a
//! keep-alive *acknowledges* it. A *token floor* asks for fencing tokens above a given value.

use std::time::{Duration, Instant};

use reqwest::Method;
use serde_json::json;
use uuid::Uuid;

use crate::api::until_waiters;
use crate::cluster::Cluster;

const CLIENT_TOKEN_FLOOR_MAX: u64 = 1 << 61;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn opening_again_is_the_same_session_and_closing_again_is_no_error() {
    let cluster = Cluster::start_steady(3).await;
    let path = format!("/v1/sessions/{}", Uuid::new_v4());
    let body = json!({ "ttl_ms": 50_000, "label": "first" });
    let opened = cluster.api.retry_at_leader(Method::PUT, &path, Some(&body)).await.expect(201);
    assert_eq!(opened["ttl_ms"], 50_000);
    assert_eq!(opened["session_id"].as_str(), path.rsplit('/').next());

    let other_body = json!({ "ttl_ms": 90_000, "label": "second" });
    let reopened = cluster.api.retry_at_leader(Method::PUT, &path, Some(&other_body)).await.expect(200);
    assert_eq!(reopened["ttl_ms"], 50_000, "reopening must keep the original TTL");

    // A keep-alive needs no body.
    let keep_alive_path = format!("{path}/keep-alive");
    let keep_alive = cluster.api.retry_at_leader(Method::POST, &keep_alive_path, None).await.expect(200);
    assert_eq!(keep_alive["ttl_ms"], 50_000);

    cluster.api.retry_at_leader(Method::DELETE, &path, None).await.expect(204);
    cluster.api.retry_at_leader(Method::DELETE, &path, None).await.expect(204);
    let reply = cluster.api.retry_at_leader(Method::POST, &keep_alive_path, None).await;
    reply.expect_problem(410, "session-expired");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_session_that_is_not_kept_alive_dies_and_frees_its_locks() {
    let cluster = Cluster::start(3).await;
    let ttl = Duration::from_millis(900);
    let successor = cluster.session().await;

    // On a busy machine, a session can expire before its acquire arrives.
    let (opened_at, expiring) = testkit::repeat_until("a short session that holds the lock", async || {
        let opened_at = Instant::now();
        let expiring = cluster.session_with_ttl(ttl).await;
        let reply = expiring.acquire(1, &["gate"], 0).await;
        (reply.status == 201).then_some((opened_at, expiring))
    })
    .await;

    // The successor gets the lock when the short session expires.
    successor.expect_grant(1, &["gate"], 30_000).await;
    let lifetime = opened_at.elapsed();
    assert!(lifetime >= ttl, "the session expired before its TTL: {lifetime:?}");
    expiring.keep_alive(None).await.expect_problem(410, "session-expired");
    expiring.acquire(2, &["gate"], 0).await.expect_problem(410, "session-expired");
    expiring.release(1).await.expect_problem(410, "session-expired");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn closing_a_session_frees_what_it_holds_and_its_places_in_line() {
    let cluster = Cluster::start(3).await;
    let holder = cluster.session().await;
    let waiter = cluster.session().await;
    let last_waiter = cluster.session().await;
    holder.expect_grant(1, &["gate"], 0).await;
    let waiter_task = tokio::spawn({
        let waiter = waiter.clone();
        async move { waiter.acquire(1, &["gate"], 60_000).await }
    });
    until_waiters(&cluster.api, "gate", 1).await;
    let last_waiter_task = tokio::spawn(async move { last_waiter.expect_grant(1, &["gate"], 60_000).await });
    until_waiters(&cluster.api, "gate", 2).await;

    // Closing a session fails its waiting acquire.
    waiter.close().await.expect(204);
    waiter_task.await.expect("no panic").expect_problem(410, "session-expired");

    // Closing the holder's session passes the lock to the remaining waiter.
    holder.close().await.expect(204);
    last_waiter_task.await.expect("the last waiter gets the lock");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_session_has_a_bounded_number_of_unacknowledged_attempts() {
    const UNACKNOWLEDGED_MAX: u64 = 1_024;
    let cluster = Cluster::start(1).await;
    let session = cluster.session().await;

    // The last id within the limit is still processed, and the next one is rejected.
    cluster.use_up_acquire_ids(&session, 1..UNACKNOWLEDGED_MAX).await;
    session.release(UNACKNOWLEDGED_MAX).await.expect_problem(404, "not-held");
    let excess_id = UNACKNOWLEDGED_MAX + 1;
    let problem =
        session.acquire(excess_id, &["gate"], 0).await.expect_problem(429, "too-many-unacknowledged");
    assert!(
        problem["detail"].as_str().unwrap().contains(r#"keep-alive with {"acknowledged": N}"#),
        "{problem}"
    );

    // Acknowledging the ids makes room again.
    session.keep_alive(Some(UNACKNOWLEDGED_MAX)).await.expect(200);
    session.expect_grant(excess_id, &["gate"], 0).await;
}

/// A session id is a secret: any client that knows it can release the session's locks.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn no_response_to_another_client_contains_a_session_id() {
    let cluster = Cluster::start(1).await;
    let holder = cluster.session().await;
    let waiter = cluster.session().await;
    let token = holder.expect_grant(1, &["gate"], 0).await;
    let waiter_task = tokio::spawn({
        let waiter = waiter.clone();
        async move { waiter.acquire(1, &["gate"], 60_000).await }
    });
    until_waiters(&cluster.api, "gate", 1).await;

    let other = cluster.session().await;
    let admin = cluster.admin();
    let list = cluster.api.get("/v1/locks").await.expect(200);
    let lock = cluster.api.get("/v1/locks/gate").await.expect(200);
    let status = cluster.api.get("/v1/cluster").await.expect(200);
    let conflict = other.acquire(1, &["gate"], 0).await.expect_problem(409, "lock-held");
    let broken = json!(admin.break_lock("gate", token).await.expect("broken"));

    for acquisition in [&lock["holder"], &lock["waiters"][0], &broken] {
        assert_eq!(acquisition["acquire_id"], 1, "acquire ids are public");
    }
    for response in [list, lock, status, conflict, broken] {
        for session in [&holder, &waiter] {
            assert!(!response.to_string().contains(&session.id.to_string()), "{response}");
        }
    }
    waiter_task.await.expect("no panic").expect(201);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn acknowledging_an_unused_acquire_id_is_rejected_without_harm() {
    let cluster = Cluster::start(1).await;
    let session = cluster.session().await;

    for unused_id in [1, 1 << 63, u64::MAX] {
        session.keep_alive(Some(unused_id)).await.expect_problem(409, "never-answered");
    }

    session.expect_grant(1, &["gate"], 0).await;
    session.keep_alive(Some(2)).await.expect_problem(409, "never-answered");
    session.keep_alive(Some(1)).await.expect(200);
    session.expect_grant(2, &["yard"], 0).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_session_can_raise_the_tokens_but_not_use_them_up() {
    let cluster = Cluster::start(1).await;
    let open_with_floor = async |token_floor: u64| {
        let path = format!("/v1/sessions/{}", Uuid::new_v4());
        let body = json!({ "ttl_ms": 5000, "token_floor": token_floor });
        cluster.api.retry_at_leader(Method::PUT, &path, Some(&body)).await
    };
    let session = cluster.session().await;

    open_with_floor(1_000).await.expect(201);
    assert_eq!(session.expect_grant(1, &["a"], 0).await, 1_001);
    open_with_floor(500).await.expect(201);
    assert_eq!(session.expect_grant(2, &["b"], 0).await, 1_002, "a lower floor must have no effect");

    for floor in [CLIENT_TOKEN_FLOOR_MAX + 1, u64::MAX] {
        open_with_floor(floor).await.expect_problem(400, "invalid-request");
    }
    assert_eq!(session.expect_grant(3, &["c"], 0).await, 1_003, "a rejected floor must have no effect");

    open_with_floor(CLIENT_TOKEN_FLOOR_MAX).await.expect(201);
    assert_eq!(session.expect_grant(4, &["d"], 0).await, CLIENT_TOKEN_FLOOR_MAX + 1);
    // Above the limit, a floor is valid once the tokens have reached it.
    open_with_floor(CLIENT_TOKEN_FLOOR_MAX + 1).await.expect(201);
    open_with_floor(CLIENT_TOKEN_FLOOR_MAX + 2).await.expect_problem(400, "invalid-request");

    let admin = cluster.admin();
    let backup = admin.backup().await.expect("a backup");
    admin.restore(&backup, Some(backup.last_token + (1 << 32))).await.expect("there is room for a restore");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_client_drops_a_rejected_floor_and_keeps_the_valid_one() {
    const DAMAGED: u64 = CLIENT_TOKEN_FLOOR_MAX + 1;
    let cluster = Cluster::start_steady(1).await;
    let client = cluster.client("shop", Duration::from_secs(300)).await;

    client.raise_token_floor(1_000);
    client.raise_token_floor(DAMAGED);
    let grant = client.acquire(&["a".to_owned()], Duration::from_secs(60)).await.expect("a grant");
    assert_eq!(grant.fencing_token(), 1_001);

    // Each write to the damaged row reports its token again. That must not cost a new session.
    let session_id = client.session_id();
    client.raise_token_floor(DAMAGED);
    drop(client.acquire(&["b".to_owned()], Duration::from_secs(60)).await.expect("a grant"));
    assert_eq!(client.session_id(), session_id);
}
