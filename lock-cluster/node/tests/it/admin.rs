//! The admin API: breaking locks, and inspecting the cluster.
//!
//! Breaking a lock revokes its grant without the consent of the holder.

use std::assert_matches;
use std::time::Duration;

use lock_client::LockError;
use reqwest::Method;
use serde_json::json;
use testkit::{DEADLINE, eventually};

use crate::api::until_waiters;
use crate::cluster::{ADMIN_TOKEN, Cluster};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn only_an_administrator_breaks_a_lock() {
    let cluster = Cluster::start(1).await;
    let session = cluster.session().await;
    let token = session.expect_grant(1, &["a/b"], 0).await;
    let body = json!({ "fencing_token": token });

    // A request without the admin token is rejected.
    let reply = cluster.api.retry_at_leader(Method::POST, "/v1/locks/a/b/break", Some(&body)).await;
    reply.expect_problem(401, "unauthorized");

    // So is one with a wrong token: a retry of the acquire shows that the lock is still held.
    let url = format!("{}/v1/locks/a/b/break", cluster.url(0));
    let http = reqwest::Client::builder().no_proxy().build().expect("a client");
    let rejected =
        http.post(&url).bearer_auth("let me in?").json(&body).send().await.expect("the node responds");
    assert_eq!(rejected.status(), 401);
    assert_eq!(rejected.headers()[reqwest::header::WWW_AUTHENTICATE], "Bearer");
    session.expect_grant(1, &["a/b"], 0).await;

    // The admin token breaks the lock.
    let accepted =
        http.post(&url).bearer_auth(ADMIN_TOKEN).json(&body).send().await.expect("the node responds");
    assert_eq!(accepted.status(), 200);

    // The holder finds out from a retry, or from a keep-alive, which lists the broken acquire ids.
    let problem = session.acquire(1, &["a/b"], 0).await.expect_problem(409, "already-released");
    assert_eq!(problem["detail"], "an administrator broke this acquisition; use a new acquire_id");
    assert_eq!(problem["reason"], "broken");
    let keep_alive = session.keep_alive(None).await.expect(200);
    assert_eq!(keep_alive["broken"], json!([1]));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_break_affects_only_the_grant_with_the_given_token() {
    let cluster = Cluster::start_steady(3).await;
    let admin = cluster.admin();

    // The test waits for a keep-alive, which comes after a third of the TTL.
    let client = cluster.client("a holder", Duration::from_secs(6)).await;
    let names = ["gate".to_owned(), "yard".to_owned()];
    let grant = client.acquire(&names, Duration::ZERO).await.expect("granted");
    let waiter = cluster.session().await;
    let waiter_task = tokio::spawn(async move { waiter.expect_grant(1, &["gate"], 30_000).await });
    until_waiters(&cluster.api, "gate", 1).await;

    // An older fencing token breaks nothing.
    let stale = admin.break_lock("gate", grant.fencing_token() - 1).await;
    assert_matches!(stale, Err(LockError::Invalid { ref slug, .. }) if slug == "stale-fencing-token");
    assert!(!grant.is_lost());

    // The current token breaks the grant, and the waiter gets the lock.
    let broken = admin.break_lock("gate", grant.fencing_token()).await.expect("broken");
    assert_eq!(broken.names, names, "a break must revoke all locks of the grant");
    let token = waiter_task.await.expect("the waiter gets the lock");
    assert!(token > grant.fencing_token());

    // The holder learns of it with its next keep-alive, and its session continues.
    tokio::time::timeout(DEADLINE, grant.lost()).await.expect("the keep-alive reports it");
    assert!(grant.is_broken());
    let new_grant = client.acquire(&["yard".to_owned()], Duration::ZERO).await.expect("the session lives");
    new_grant.release().await.expect("released");
    drop(grant);
    client.close().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_admin_client_sees_every_member() {
    let cluster = Cluster::start(3).await;
    let admin = cluster.admin();

    let status = eventually(DEADLINE, "both followers to catch up", async || {
        let leader = cluster.url(cluster.leader().await);
        let status = admin.status_of(&leader).await.ok()?.status;
        let all_caught_up = status.replication.iter().all(|follower| follower.lag == 0);
        (all_caught_up && status.replication.len() == 2).then_some(status)
    })
    .await;

    assert_eq!(status.members.len(), 3);
    assert!(status.members.iter().all(|member| member.voter));
    assert!(admin.lock("free").await.expect("a response").is_none());
    assert!(admin.locks("", 10).await.expect("a response").locks.is_empty());
}
