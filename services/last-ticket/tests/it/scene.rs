//! Scenes: two purchases that the presenter steps through. `npm test` runs the demo's scenes in a browser;
//! these tests cover other interleavings, and services in separate processes.

use reqwest::Method;
use serde_json::{Value, json};
use testkit::{DEADLINE, eventually};
use ticketing_types::EventId;
use ticketing_types::inventory::InventoryRecords;

use crate::support::AllInOne;
use crate::support::client::{ApiClient, LONG_SESSION_TTL, Reply, assert_audit_passes, send_retrying};
use crate::support::deployment::{Deployment, Topology};

pub(crate) async fn start_retrying(
    api: &ApiClient,
    challenge: &str,
    protection: &str,
    payment_key: &str,
) -> Reply {
    let setup = json!({ "challenge": challenge, "protection": protection, "payment_key": payment_key });
    testkit::send_with_retries(api.request(Method::PUT, "/v1/scene").json(&setup), |reply, _| {
        reply.status == 503
    })
    .await
}

async fn act(api: &ApiClient, action: &str) -> Reply {
    api.post("/v1/scene/actions", &json!({ "action": action })).await
}

async fn scene_when(api: &ApiClient, what: &str, is: impl Fn(&Value) -> bool) -> Value {
    eventually(DEADLINE, what, async || Some(api.get("/v1/scene").await.body["scene"].take()).filter(&is))
        .await
}

/// Performs one action per character, and waits for its effect: `a` and `b` step the first and second buyer,
/// `x` expires the lock, and `l` drops the reply.
pub(crate) async fn click(api: &ApiClient, clicks: &str) {
    let is_idle = |column: &Value| {
        let has_arrived = column["started"] == column["steps"].as_array().unwrap().len();
        column["answer"].is_string() || (has_arrived && column["keep_alive"] != "stopped")
    };
    for click in clicks.chars() {
        let action = match click {
            'a' => "step-first",
            'b' => "step-second",
            'x' => "expire-lock",
            _ => "lose-reply",
        };
        act(api, action).await.is(200);
        scene_when(api, action, |scene| scene["columns"].as_array().unwrap().iter().all(is_idle)).await;
    }
}

async fn finish(api: &ApiClient, clicks: &str) -> Value {
    click(api, clicks).await;
    scene_when(api, "the result", |scene| scene["result"].is_object()).await
}

#[thorough::only]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_reconnected_page_restarts_its_scene_and_keeps_the_votes() {
    let shop = AllInOne::start(None, |_| {}).await;
    let api = &shop.api;
    let setup = json!({ "challenge": "sell-twice", "protection": "none", "payment_key": "stable" });
    let start = async || {
        let started = send_retrying(api.request(Method::PUT, "/v1/scene?page=a").json(&setup)).await;
        started.is(200).body["scene"]["votes"]["yes"].clone()
    };
    let connect = async || api.request(Method::GET, "/v1/stream?page=a").send().await.unwrap();
    for (is_cleared, kept) in [(false, 1), (true, 0)] {
        let stream = connect().await;
        assert_eq!(start().await, 0);
        api.post("/v1/scene/votes", &json!({ "voter": "a phone", "guess": true })).await.is(200);
        drop(stream);
        scene_when(api, "the scene to end", Value::is_null).await;
        if is_cleared {
            api.request(Method::DELETE, "/v1/stage").send().await.unwrap().error_for_status().unwrap();
        }
        let _stream = connect().await;
        assert_eq!(start().await, kept);
        assert_eq!(start().await, 0, "a reset begins empty");
    }
    shop.stop().await;
}

#[thorough::only]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_steps_work_across_processes() {
    let deployment = Deployment::start(Topology::Embedded).await;
    let api = &deployment.api;

    // The expired holder writes first, so its token is still the newest. Only the version stops Ben.
    start_retrying(api, "sell-twice", "raft", "stable").await.is(200);
    let scene = finish(api, "aaxbbabaabb").await;
    let [ana, ben] = [0, 1].map(|at| &scene["columns"][at]);
    assert_eq!(
        [&ana["keep_alive"], &ana["steps"][2]["step"], &ana["answer"]],
        ["expired", "written", "ticket"]
    );
    assert_eq!([&ben["steps"][2]["step"], &ben["answer"]], ["refused_change", "sold-out"]);
    assert_eq!([&ana["numbers"], &ben["numbers"]], [&json!([1, 2, 5, 7, 8]), &json!([3, 4, 6, 9, null])]);
    assert!(ben["sql"].as_str().unwrap().ends_with("fencing_token <= $token and version = $version_read"));
    let token = &ana["steps"][0]["token"];
    assert_eq!(scene["row"], json!({ "table": "event", "available": 0, "version": 1, "token": token }));

    for (payment_key, charges) in [("fresh", 2), ("stable", 1)] {
        start_retrying(api, "pay-twice", "raft", payment_key).await.is(200);
        let scene = finish(api, "laaaaabbb").await;
        assert_eq!(scene["result"], json!({ "sold": 1, "oversold": 0, "double_charged": charges - 1 }));
        assert_eq!(scene["statements"][0]["charges"].as_array().unwrap().len(), charges);
    }
    for (challenge, condition) in
        [("sell-twice", "available >= $quantity"), ("pay-twice", "fence.owner is null")]
    {
        start_retrying(api, challenge, "database", "stable").await.is(200);
        let scene = finish(api, "aabbbbbaa").await;
        assert_eq!(scene["columns"][0]["steps"][2]["step"], "refused_change");
        assert!(scene["columns"][0]["sql"].as_str().unwrap().ends_with(condition), "{scene}");
        assert_eq!(scene["columns"][0]["next_sql"], scene["columns"][0]["sql"]);
        assert_eq!(scene["result"], json!({ "sold": 1, "oversold": 0, "double_charged": 0 }));
    }
}

/// Every interleaving of two reads and two writes. Each buyer's first step takes no lock, so its position
/// does not matter.
const INTERLEAVINGS: [&str; 6] = ["aabbba", "ababab", "aaabbb", "bbaaab", "bababa", "abbbaa"];

#[thorough::only]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_transaction_sells_twice_in_each_order_with_an_outdated_read_unless_it_is_serializable() {
    let Some(db) = testkit::postgres().await else { return };
    let shop = AllInOne::start(Some(db), |_| {}).await;
    let orders = if thorough::enabled!() { &INTERLEAVINGS[..] } else { &INTERLEAVINGS[..1] };
    for (protection, late_write) in [("transaction", "written"), ("serializable", "refused_change")] {
        start_retrying(&shop.api, "pay-twice", protection, "stable").await.problem(409, "action-refused");
        for order in orders {
            start_retrying(&shop.api, "sell-twice", protection, "stable").await.is(200);
            let scene = finish(&shop.api, &format!("{order}abab")).await;

            let last = usize::from(order.ends_with('b'));
            let [early, late] = [1 - last, last].map(|at| &scene["columns"][at]);
            // If the last two clicks are one buyer's, that read comes after the other's commit, and no write
            // follows.
            let write = (!order.ends_with("aa") && !order.ends_with("bb")).then_some(late_write);
            let (sold, answer) = if write == Some("written") { (2, "ticket") } else { (1, "sold-out") };
            assert_eq!(
                [&early["steps"][2]["step"], &early["answer"]],
                ["written", "ticket"],
                "{order}: {scene}"
            );
            assert_eq!(late["steps"][2]["step"].as_str(), write, "{order}: {scene}");
            assert_eq!(late["answer"], answer, "{order}: {scene}");
            assert_eq!(scene["result"], json!({ "sold": sold, "oversold": sold - 1, "double_charged": 0 }));
            assert!(early["sql"].as_str().unwrap().ends_with("where event_id = $event_id"), "{scene}");
        }
    }
    shop.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_waiter_cannot_be_stepped_and_a_new_scene_releases_the_old_one() {
    let shop = AllInOne::with_config(|config| config.session_ttl = LONG_SESSION_TTL).await;
    let api = &shop.api;
    for needs_postgres in ["transaction", "serializable"] {
        start_retrying(api, "sell-twice", needs_postgres, "stable").await.problem(409, "action-refused");
    }
    act(api, "step-first").await.problem(409, "action-refused");
    let setup = json!({ "challenge": "sell-twice", "protection": "none", "payment_key": "stable" });
    let of_talk = send_retrying(api.request(Method::PUT, "/v1/scene?vote=false").json(&setup)).await.is(200);
    assert_eq!(of_talk.body["scene"]["has_vote"], false);
    let scene = start_retrying(api, "sell-twice", "raft", "stable").await.is(200).body["scene"].take();
    act(api, "expire-lock").await.problem(409, "action-refused");
    click(api, "aa").await;
    let ana = api.get("/v1/scene").await.body["scene"]["columns"][0].take();
    assert!(ana["sql"].is_null(), "{ana}");
    assert!(ana["next_sql"].as_str().unwrap().ends_with("$version_read"), "{ana}");
    assert_eq!(scene["has_vote"], true, "{scene}");
    assert!(scene["started_at"].is_string(), "{scene}");
    act(api, "step-second").await.is(200);
    act(api, "step-second").await.problem(409, "action-refused");

    start_retrying(api, "sell-twice", "none", "stable").await.is(200);
    let audit = api.settled_audit(&EventId::parse(scene["event_id"].as_str().unwrap()).unwrap()).await;
    assert_audit_passes(&audit);
    assert_eq!(audit.sold, 1);

    let vote = json!({ "voter": "a phone", "guess": true });
    api.post("/v1/scene/votes", &vote).await.is(200);
    click(api, "ababab").await;
    api.post("/v1/scene/votes", &vote).await.problem(409, "vote-closed");
    let scene = api.get("/v1/scene").await.body["scene"].take();
    assert_eq!(scene["votes"], json!({ "yes": 1, "no": 0, "is_closed": true }));
    // The seats stay held while the presenter talks.
    let path = format!("/v1/audit-records/{}", scene["event_id"].as_str().unwrap());
    let records = send_retrying(api.request_on(api.ports().inventory[0], Method::GET, &path)).await.body;
    let InventoryRecords { event, holds, .. } = serde_json::from_value(records).unwrap();
    assert!((holds[0].expires_at - event.created_at).num_minutes() >= 10, "{holds:?}");
    // Both requests still wait, which must not delay the shutdown.
    shop.stop().await;
}

#[thorough::only]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_shop_without_faults_has_no_scenes() {
    let shop = AllInOne::with_config(|config| config.no_faults = true).await;
    start_retrying(&shop.api, "sell-twice", "none", "stable").await.problem(403, "faults-disabled");
    assert_eq!(shop.api.get("/v1/events").await.body, json!({ "events": [] }));
    shop.stop().await;
}
