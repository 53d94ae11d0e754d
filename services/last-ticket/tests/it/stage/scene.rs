//! Scenes: two purchases that the presenter steps through. `npm test` runs the demo's scenes in a browser;
//! these tests cover other interleavings, and services in separate processes.
//!
//! A scene has one column per buyer (Ana, then Ben), which lists that buyer's steps. Tests script a scene
//! with strings such as `aaxbb`: see [`click`].

use reqwest::Method;
use serde_json::{Value, json};
use testkit::{DEADLINE, eventually};
use ticketing_types::EventId;
use ticketing_types::inventory::InventoryRecords;

use super::experiments::verdict_of;
use crate::support::AllInOne;
use crate::support::client::{ApiClient, LONG_SESSION_TTL, Reply, assert_audit_passes, send_retrying};
use crate::support::deployment::{Deployment, Topology};

/// The index of the write among a column's steps. It follows the lock and the read.
const WRITE: usize = 2;
pub(super) const PASS: &str = "pass";
pub(super) const DAMAGE: &str = "race reproduced";
pub(super) const UNTESTED: &str = "race not reproduced";

/// Starts a scene, retrying after a 503. `challenge` selects the race, and `protection` the defence.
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

async fn wait_for_scene(api: &ApiClient, what: &str, condition: impl Fn(&Value) -> bool) -> Value {
    eventually(DEADLINE, what, async || {
        Some(api.get("/v1/scene").await.body["scene"].take()).filter(&condition)
    })
    .await
}

/// Performs one action per character, and waits for its effect: `a` and `b` step Ana and Ben,
/// `x` expires the lock, and `l` loses the payment gateway's reply.
pub(crate) async fn click(api: &ApiClient, clicks: &str) {
    let is_idle = |column: &Value| {
        let has_finished_step = column["started"] == column["steps"].as_array().unwrap().len();
        column["answer"].is_string() || (has_finished_step && column["keep_alive"] != "stopped")
    };

    for click in clicks.chars() {
        let action = match click {
            'a' => "step-first",
            'b' => "step-second",
            'x' => "expire-lock",
            _ => "lose-reply",
        };
        act(api, action).await.is(200);
        wait_for_scene(api, action, |scene| scene["columns"].as_array().unwrap().iter().all(is_idle)).await;
    }
}

/// Performs the `clicks` (see [`click`]), and returns the scene once it has a result.
async fn finish(api: &ApiClient, clicks: &str) -> Value {
    click(api, clicks).await;
    wait_for_scene(api, "the result", |scene| scene["result"].is_object()).await
}

/// Lets the second purchase wait for the lock after the first one's read, and then completes both.
async fn finish_after_waiting(api: &ApiClient) -> Value {
    click(api, "aa").await;
    act(api, "step-second").await.is(200);
    complete_the_holder(api).await
}

async fn complete_the_holder(api: &ApiClient) -> Value {
    act(api, "step-first").await.is(200);
    wait_for_scene(api, "the write", |scene| scene["columns"][0]["steps"][WRITE].is_object()).await;
    finish(api, "aabbbb").await
}

fn counts(scene: &Value) -> [i64; 3] {
    ["sold", "oversold", "double_charged"].map(|name| scene["result"][name].as_i64().unwrap())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_second_purchase_always_waits_in_the_lock_cluster() {
    let shop = AllInOne::with_config(|config| config.session_ttl = LONG_SESSION_TTL).await;
    let api = &shop.api;
    for challenge in ["sell-twice", "pay-twice"].repeat(if testkit::is_thorough() { 10 } else { 3 }) {
        start_retrying(api, challenge, "raft-unfenced", "stable").await.is(200);
        click(api, "aa").await;
        act(api, "step-second").await.is(200);
        let has_waiter = async || {
            let locks = api.get("/v1/locks").await.body["locks"].take();
            locks.as_array()?.iter().any(|lock| lock["waiters_total"] == 1).then_some(())
        };
        eventually(DEADLINE, "a waiter in the lock cluster", has_waiter).await;
        // Any action makes the box office read the lock.
        act(api, "lose-reply").await.is(200);

        let scene = complete_the_holder(api).await;
        assert_eq!(scene["result"]["verdict"], PASS, "{scene}");
        assert_eq!(verdict_of(api, &scene["event_id"]).await.unwrap(), PASS);
    }
    shop.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow"]
async fn a_scene_passes_only_if_both_purchases_have_read_before_a_write_and_its_protection_held() {
    let shop = AllInOne::on_sqlite().await;
    let api = &shop.api;
    for challenge in ["sell-twice", "pay-twice"] {
        for (protection, raced) in [("none", DAMAGE), ("database", PASS)] {
            for clicks in INTERLEAVINGS {
                start_retrying(api, challenge, protection, "stable").await.is(200);
                let scene = finish(api, &format!("{clicks}abab")).await;
                let is_serial = clicks.ends_with("aa") || clicks.ends_with("bb");
                assert_eq!(scene["result"]["verdict"], if is_serial { UNTESTED } else { raced }, "{scene}");
            }
        }
    }
    let with_lock = [
        ("raft", "aaaaabbbbb", UNTESTED),
        ("raft", "aaxbbbbbaaa", PASS),
        ("raft-unfenced", "aaxbbbbbaaa", DAMAGE),
    ];
    for (protection, clicks, verdict) in with_lock {
        start_retrying(api, "sell-twice", protection, "stable").await.is(200);
        let scene = finish(api, clicks).await;
        assert_eq!(scene["result"]["verdict"], verdict, "{scene}");
    }
    shop.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow"]
async fn a_reconnected_page_restarts_its_scene_and_keeps_the_votes() {
    let shop = AllInOne::on_sqlite().await;
    let api = &shop.api;
    let setup = json!({ "challenge": "sell-twice", "protection": "none", "payment_key": "stable" });

    // Starts the scene, and returns its number of "yes" votes.
    let start = async || {
        let started = send_retrying(api.request(Method::PUT, "/v1/scene?page=a").json(&setup)).await;
        started.is(200).body["scene"]["votes"]["yes"].clone()
    };
    let connect = async || api.request(Method::GET, "/v1/stream?page=a").send().await.unwrap();

    for (is_cleared, expected_votes) in [(false, 1), (true, 0)] {
        let stream = connect().await;
        assert_eq!(start().await, 0);
        api.post("/v1/scene/votes", &json!({ "voter": "a phone", "guess": true })).await.is(200);

        // The scene ends when its page disconnects.
        drop(stream);
        wait_for_scene(api, "the scene to end", Value::is_null).await;
        if is_cleared {
            api.request(Method::DELETE, "/v1/stage").send().await.unwrap().error_for_status().unwrap();
        }

        let _stream = connect().await;
        assert_eq!(start().await, expected_votes);
        assert_eq!(start().await, 0, "a reset begins empty");
    }
    shop.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow"]
async fn the_steps_work_across_processes() {
    let mut deployment = Deployment::start(Topology::Embedded).await;
    let api = &deployment.api;

    // The expired holder writes first, so its token is still the newest. Only the version stops Ben.
    start_retrying(api, "sell-twice", "raft", "stable").await.is(200);
    let scene = finish(api, "aaxbbabaabb").await;
    let [ana, ben] = [0, 1].map(|index| &scene["columns"][index]);
    assert_eq!(ana["keep_alive"], "expired");
    assert_eq!(ana["steps"][WRITE]["step"], "written");
    assert_eq!(ana["answer"], "ticket");
    assert_eq!(ben["steps"][WRITE]["step"], "refused_change");
    assert_eq!(ben["answer"], "sold-out");
    // `numbers` gives each step's position among the steps of both buyers.
    assert_eq!(ana["numbers"], json!([1, 2, 5, 7, 8]));
    assert_eq!(ben["numbers"], json!([3, 4, 6, 9, null]));
    assert!(ben["sql"].as_str().unwrap().ends_with("fencing_token <= $token and version = $version_read"));
    let token = &ana["steps"][0]["token"];
    assert_eq!(scene["row"], json!({ "table": "event", "available": 0, "version": 1, "token": token }));

    // After a lost reply, only a stable payment key prevents a second charge.
    for (payment_key, charges) in [("fresh", 2), ("stable", 1)] {
        start_retrying(api, "pay-twice", "raft", payment_key).await.is(200);
        let scene = finish(api, "laaaaabbb").await;
        assert_eq!(counts(&scene), [1, 0, charges as i64 - 1]);
        assert_eq!(scene["result"]["verdict"], if charges == 1 { PASS } else { DAMAGE });
        assert_eq!(scene["statements"][0]["charges"].as_array().unwrap().len(), charges);
    }

    // Ben overtakes Ana after her read, so the database rejects her conditional write.
    for (challenge, condition) in
        [("sell-twice", "available >= $quantity"), ("pay-twice", "fence.owner is null")]
    {
        start_retrying(api, challenge, "database", "stable").await.is(200);
        let scene = finish(api, "aabbbbbaa").await;
        let ana = &scene["columns"][0];
        assert_eq!(ana["steps"][WRITE]["step"], "refused_change");
        assert!(ana["sql"].as_str().unwrap().ends_with(condition), "{scene}");
        assert_eq!(ana["next_sql"], ana["sql"]);
        assert_eq!(counts(&scene), [1, 0, 0]);
    }

    // On a single instance, Ben waits in its local queue, which says nothing about the lock cluster.
    deployment.kill(("inventory", 2)).await;
    let api = &deployment.api;
    let has_one = async || (api.shop.topology().await.ok()?.services[1].instances_up() == 1).then_some(());
    eventually(DEADLINE, "one instance of inventory", has_one).await;
    start_retrying(api, "sell-twice", "raft-unfenced", "stable").await.is(200);
    let result = finish_after_waiting(api).await["result"].take();
    assert_eq!([&result["verdict"], &result["has_one_instance"]], [&json!(UNTESTED), &json!(true)]);
}

/// Every interleaving of two reads and two writes. A buyer's three clicks are the lock step, the read and the
/// write. These scenes take no lock, so the position of the first click does not matter.
const INTERLEAVINGS: [&str; 6] = ["aabbba", "ababab", "aaabbb", "bbaaab", "bababa", "abbbaa"];

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow"]
async fn a_transaction_sells_twice_in_each_order_with_an_outdated_read_unless_it_is_serializable() {
    let Some(db) = testkit::postgres().await else { return };
    let shop = AllInOne::in_database(db).await;
    let interleavings = if testkit::is_thorough() { &INTERLEAVINGS[..] } else { &INTERLEAVINGS[..1] };
    for (protection, late_write) in [("transaction", "written"), ("serializable", "refused_change")] {
        start_retrying(&shop.api, "pay-twice", protection, "stable").await.problem(409, "action-refused");
        for clicks in interleavings {
            start_retrying(&shop.api, "sell-twice", protection, "stable").await.is(200);
            // Two more clicks per buyer complete the purchases.
            let scene = finish(&shop.api, &format!("{clicks}abab")).await;

            let [ana, ben] = [0, 1].map(|index| &scene["columns"][index]);
            let (early, late) = if clicks.ends_with('b') { (ana, ben) } else { (ben, ana) };
            // If the last two clicks are one buyer's, that read comes after the other's commit, and no write
            // follows.
            let is_serial = clicks.ends_with("aa") || clicks.ends_with("bb");
            let write = if is_serial { None } else { Some(late_write) };
            let (sold, answer) = if write == Some("written") { (2, "ticket") } else { (1, "sold-out") };

            assert_eq!(early["steps"][WRITE]["step"], "written", "{clicks}: {scene}");
            assert_eq!(early["answer"], "ticket", "{clicks}: {scene}");
            assert_eq!(late["steps"][WRITE]["step"].as_str(), write, "{clicks}: {scene}");
            assert_eq!(late["answer"], answer, "{clicks}: {scene}");
            assert_eq!(counts(&scene), [sold, sold - 1, 0]);
            assert!(early["sql"].as_str().unwrap().ends_with("where event_id = $event_id"), "{scene}");
        }
    }
    shop.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_waiter_cannot_be_stepped_and_a_new_scene_releases_the_old_one() {
    let shop = AllInOne::with_config(|config| config.session_ttl = LONG_SESSION_TTL).await;
    let api = &shop.api;

    // These scenes cannot start on SQLite, which leaves nothing to step.
    for needs_postgres in ["transaction", "serializable"] {
        start_retrying(api, "sell-twice", needs_postgres, "stable").await.problem(409, "action-refused");
    }
    act(api, "step-first").await.problem(409, "action-refused");

    let setup = json!({ "challenge": "sell-twice", "protection": "none", "payment_key": "stable" });
    let without_vote =
        send_retrying(api.request(Method::PUT, "/v1/scene?vote=false").json(&setup)).await.is(200);
    assert_eq!(without_vote.body["scene"]["has_vote"], false);

    // Ana takes the lock and reads. Before that, there is no lock to expire.
    let scene = start_retrying(api, "sell-twice", "raft", "stable").await.is(200).body["scene"].take();
    act(api, "expire-lock").await.problem(409, "action-refused");
    click(api, "aa").await;
    let ana = api.get("/v1/scene").await.body["scene"]["columns"][0].take();
    assert!(ana["sql"].is_null(), "{ana}");
    assert!(ana["next_sql"].as_str().unwrap().ends_with("$version_read"), "{ana}");
    assert_eq!(scene["has_vote"], true, "{scene}");
    assert!(scene["started_at"].is_string(), "{scene}");

    // Ben's first step waits for her lock, so he cannot take another.
    act(api, "step-second").await.is(200);
    act(api, "step-second").await.problem(409, "action-refused");

    // A new scene lets the old scene's purchases finish.
    start_retrying(api, "sell-twice", "none", "stable").await.is(200);
    let audit = api.settled_audit(&EventId::parse(scene["event_id"].as_str().unwrap()).unwrap()).await;
    assert_audit_passes(&audit);
    assert_eq!(audit.sold, 1);
    assert_eq!(verdict_of(api, &scene["event_id"]).await, None, "an interrupted scene has no verdict");

    // Voting is closed once the buyers have written.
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
    assert!((holds[0].expires_at - event.created_at).whole_minutes() >= 10, "{holds:?}");

    // Both requests still wait, which must not delay the shutdown.
    shop.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow"]
async fn a_shop_without_faults_has_no_scenes() {
    let shop = AllInOne::with_config(|config| config.no_faults = true).await;
    start_retrying(&shop.api, "sell-twice", "none", "stable").await.problem(403, "faults-disabled");
    assert_eq!(shop.api.get("/v1/events").await.body, json!({ "events": [] }));
    shop.stop().await;
}
