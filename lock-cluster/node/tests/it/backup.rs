//! Backup and restore: all disks are lost, and a new cluster continues from a backup.
//!
//! A restore brings back no locks. It only raises the *token floor*, which all later fencing tokens exceed.

use futures::future::join_all;
use lock_api::{Backup, Restored};
use lock_client::LockError;
use reqwest::Method;
use serde_json::json;

use crate::cluster::{ADMIN_TOKEN, Cluster, TTL, WAIT};

/// Asserts that a restore was rejected, and returns the kind of error.
fn error_slug(result: Result<Restored, LockError>) -> String {
    match result {
        Err(LockError::Invalid { slug, .. }) => slug,
        other => panic!("the restore was not rejected: {other:?}"),
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_restored_cluster_continues_above_all_tokens_of_the_lost_one() {
    let lost_cluster = Cluster::start(3).await;
    let client = lost_cluster.client("of the lost one", TTL).await;
    let before_backup = client.acquire(&["held".to_owned()], WAIT).await.expect("granted");
    let backup = lost_cluster.admin().backup().await.expect("a backup");

    // The backup does not know the token of this grant.
    let after_backup = client.acquire(&["gate".to_owned()], WAIT).await.expect("granted");

    // Restore into a cluster that is already in use.
    let new_cluster = Cluster::start(1).await;
    let client = new_cluster.client("of the new one", TTL).await;
    let before_restore = client.acquire(&["own".to_owned()], WAIT).await.expect("granted");
    let restored = new_cluster.admin().restore(&backup, None).await.expect("restored");
    assert_eq!(backup.last_token, before_backup.fencing_token());
    assert!((1 << 32..1 << 53).contains(&restored.token_floor), "{restored:?}");

    let after_restore = client.acquire(&["held".to_owned()], WAIT).await;
    let after_restore = after_restore.expect("the locks of the lost cluster are not brought back");
    assert!(after_restore.fencing_token() > after_backup.fencing_token());
    assert!(after_restore.fencing_token() > before_restore.fencing_token());
    assert!(!before_restore.is_lost(), "sessions of the new cluster stay");

    // Restore again with an explicit floor. Tokens never decrease.
    let restored =
        new_cluster.admin().restore(&backup, Some(before_backup.fencing_token())).await.expect("restored");
    assert_eq!(restored.token_floor, after_restore.fencing_token());
    let higher_floor = after_restore.fencing_token() + 5;
    let restored = new_cluster.admin().restore(&backup, Some(higher_floor)).await.expect("restored");
    assert_eq!(restored.token_floor, higher_floor);
    let last = client.acquire(&["gate".to_owned()], WAIT).await.expect("granted");
    assert_eq!(last.fencing_token(), higher_floor + 1);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn two_restores_of_one_backup_share_no_token_even_if_it_was_made_just_after_a_restore() {
    let clusters = join_all([1; 4].map(Cluster::start)).await;
    let mut backup = Backup { last_token: 7 };
    let mut highest_token = backup.last_token;
    for (index, cluster) in clusters.iter().enumerate() {
        let restored = cluster.admin().restore(&backup, None).await.expect("restored");
        assert!(restored.token_floor >= highest_token, "restore {index} reissues {highest_token}");
        if index == 1 {
            backup = cluster.admin().backup().await.expect("a backup");
        }
        let client = cluster.client("somebody", TTL).await;
        highest_token = client.acquire(&["gate".to_owned()], WAIT).await.expect("granted").fencing_token();
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn tokens_that_are_ahead_of_the_clock_need_an_explicit_floor() {
    const AHEAD: u64 = 1 << 53;
    let cluster = Cluster::start(1).await;
    let admin = cluster.admin();

    // First the backup is ahead, and then the cluster.
    for last_token in [AHEAD, 7] {
        let backup = Backup { last_token };
        let error = admin.restore(&backup, None).await.expect_err("no default floor is safe");
        assert!(error.to_string().contains("--token-floor"), "{error}");
        assert_eq!(admin.restore(&backup, Some(AHEAD)).await.expect("restored").token_floor, AHEAD);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_invalid_restore_is_rejected_and_changes_nothing() {
    let cluster = Cluster::start(1).await;
    let client = cluster.client("somebody", TTL).await;
    let token_before = client.acquire(&["gate".to_owned()], WAIT).await.expect("granted").fencing_token();
    let admin = cluster.admin();
    let backup = admin.backup().await.expect("a backup");

    // `last_token` is missing, a string, or negative.
    for body in [json!({}), json!({ "last_token": "1" }), json!({ "last_token": -1 })] {
        let url = format!("{}/v1/cluster/restore", cluster.url(0));
        let http = reqwest::Client::builder().no_proxy().build().expect("a client");
        let response =
            http.post(url).bearer_auth(ADMIN_TOKEN).json(&body).send().await.expect("the node responds");
        assert_eq!(response.status(), 400, "{body}");
    }

    // The explicit floor is below the backup's last token, or too high.
    assert_eq!(error_slug(admin.restore(&backup, Some(token_before - 1)).await), "invalid-request");
    assert_eq!(error_slug(admin.restore(&backup, Some(u64::MAX)).await), "token-floor-too-high");

    // A backup needs the admin token.
    let url = format!("{}/v1/cluster/backup", cluster.url(0));
    let reply = cluster.api.send_once(Method::GET, &url, None).await.expect("the node responds");
    reply.expect_problem(401, "unauthorized");

    let token_after = client.acquire(&["yard".to_owned()], WAIT).await.expect("granted").fencing_token();
    assert_eq!(token_after, token_before + 1, "a rejected restore changed the token counter");
}
