//! The Raft logs and quorum status of the lock cluster's members ("nodes" in the API), as the box office
//! serves them to the web page.

use reqwest::Method;
use serde_json::{Value, json};
use testkit::{DEADLINE, eventually};

use crate::support::AllInOne;
use crate::support::client::send_retrying;

const MEMBERS: usize = 3;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn every_node_shows_the_locks_of_a_purchase_without_its_id() {
    let shop = AllInOne::on_sqlite().await;
    let api = &shop.api;
    let items = json!([{ "event_id": api.event("gala", 1).await, "quantity": 1 }]);
    let order = json!({ "buyer": "ana", "items": items, "card": "card_ok" });
    let purchase = send_retrying(api.purchase("key", &order)).await.is(201).body;

    // The event's row has the fencing token of the lock under which the seat was sold.
    let row_request = api.request_on(api.ports().inventory[0], Method::GET, "/v1/events/gala/row");
    let row = send_retrying(row_request).await.body;

    let logs = eventually(DEADLINE, "the payment's lock on three nodes", async || {
        let logs = api.get("/v1/cluster/log").await.is(200).body["nodes"].as_array()?.clone();
        let with_payment_lock = logs.iter().filter(|log| log.to_string().contains("payment/…"));
        (with_payment_lock.count() == MEMBERS).then_some(logs)
    })
    .await;
    for log in logs {
        assert!(!log.to_string().contains(purchase["id"].as_str().unwrap()), "{log}");
        let has_token = |entry: &Value| {
            entry["action"]["name"] == "event/gala" && entry["action"]["token"] == row["row"]["token"]
        };
        assert!(log["entries"].as_array().unwrap().iter().any(has_token), "{log}");
    }

    // Poll, because the box office omits a member that responds slowly.
    eventually(DEADLINE, "three nodes to respond beyond the end of their logs", async || {
        let body = api.get(&format!("/v1/cluster/log?from={}", i64::MAX)).await.is(200).body;
        (body["nodes"].as_array()?.len() == MEMBERS).then_some(())
    })
    .await;
    api.get("/v1/cluster/log?from=-1").await.problem(400, "invalid-request");
    shop.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow"]
async fn a_leader_without_its_followers_has_no_majority() {
    let shop = AllInOne::on_sqlite().await;
    let api = &shop.api;
    let leader = api.lock_leader().await;

    // Partition one follower after the other, which leaves two connected members and then one.
    let followers = (1..=3).filter(|id| *id != leader);
    for (follower, expected_connected) in followers.zip([2, 1]) {
        api.shop.cut_off(follower, None).await.unwrap();
        eventually(DEADLINE, "the isolated follower to show as disconnected", async || {
            let cluster = api.get("/v1/topology?fresh=true").await.body["cluster"].take();
            (cluster["connected"] == expected_connected && cluster["voters"] == MEMBERS).then_some(())
        })
        .await;
    }

    assert_eq!(api.get("/v1/topology").await.body["cluster"]["connected_ids"], json!([leader]));
    shop.stop().await;
}
