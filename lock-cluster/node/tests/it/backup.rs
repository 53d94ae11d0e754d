//! All disks are lost, and a new cluster continues from a backup.

use lock_api::Restored;
use lock_client::LockError;
use reqwest::Method;
use serde_json::json;

use crate::cluster::{ADMIN_TOKEN, Cluster, TTL, WAIT};

const MARGIN: u64 = 1 << 32;

fn slug(answer: Result<Restored, LockError>) -> String {
    match answer {
        Err(LockError::Invalid { slug, .. }) => slug,
        other => panic!("it should be refused: {other:?}"),
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_restored_cluster_continues_above_all_tokens_of_the_lost_one() {
    let lost = Cluster::start(3).await;
    let client = lost.client("of the lost one", TTL).await;
    let held = client.acquire(&["held".to_owned()], WAIT).await.expect("granted");
    let file = lost.admin().backup().await.expect("a backup");
    // Granted after the backup.
    let later = client.acquire(&["gate".to_owned()], WAIT).await.expect("granted");

    let new = Cluster::start(1).await;
    let client = new.client("of the new one", TTL).await;
    let early = client.acquire(&["own".to_owned()], WAIT).await.expect("granted");
    let restored = new.admin().restore(&file, None).await.expect("restored");
    assert_eq!(file.last_token, held.fencing_token());
    assert_eq!(restored.token_floor, held.fencing_token() + MARGIN);

    let next = client.acquire(&["held".to_owned()], WAIT).await;
    let next = next.expect("the locks of the lost cluster are not brought back");
    assert!(next.fencing_token() > later.fencing_token());
    assert!(next.fencing_token() > early.fencing_token());
    assert!(!early.is_lost(), "sessions of the new cluster stay");

    // Restore again with an explicit floor. Tokens never decrease.
    let again = new.admin().restore(&file, Some(held.fencing_token())).await.expect("restored");
    assert_eq!(again.token_floor, next.fencing_token());
    let higher = next.fencing_token() + 5;
    let again = new.admin().restore(&file, Some(higher)).await.expect("restored");
    assert_eq!(again.token_floor, higher);
    let last = client.acquire(&["gate".to_owned()], WAIT).await.expect("granted");
    assert_eq!(last.fencing_token(), higher + 1);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_invalid_restore_is_rejected_and_changes_nothing() {
    let cluster = Cluster::start(1).await;
    let client = cluster.client("somebody", TTL).await;
    let token = |grant: lock_client::Grant| grant.fencing_token();
    let before = token(client.acquire(&["gate".to_owned()], WAIT).await.expect("granted"));
    let admin = cluster.admin();
    let file = admin.backup().await.expect("a backup");

    for bad in [json!({}), json!({ "last_token": "1" }), json!({ "last_token": -1 })] {
        let url = format!("{}/v1/cluster/restore", cluster.url(0));
        let http = reqwest::Client::builder().no_proxy().build().expect("a client");
        let refused = http.post(url).bearer_auth(ADMIN_TOKEN).json(&bad).send().await.expect("it answers");
        assert_eq!(refused.status(), 400, "{bad}");
    }
    assert_eq!(slug(admin.restore(&file, Some(before - 1)).await), "invalid-request");
    assert_eq!(slug(admin.restore(&file, Some(u64::MAX)).await), "token-floor-too-high");
    let url = format!("{}/v1/cluster/backup", cluster.url(0));
    let stranger = cluster.api.once(Method::GET, &url, None).await.expect("it answers");
    stranger.expect_problem(401, "unauthorized");

    let after = token(client.acquire(&["yard".to_owned()], WAIT).await.expect("granted"));
    assert_eq!(after, before + 1, "none of it has touched the counter");
}
