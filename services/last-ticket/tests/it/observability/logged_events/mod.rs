//! The shop logs the steps of a purchase and the changes in the lock cluster. In a burst of purchases, it
//! omits lines and reports their number.

mod damage;
mod failures;

use futures::future::join_all;
use reqwest::Method;
use serde_json::{Value, json};
use tempfile::TempDir;
use testkit::{DEADLINE, eventually};

use crate::support::client::{cart, send_retrying};
use crate::support::console::ShopConsole;
use crate::support::{ApiClient, free_ports, program};

/// A running shop, and the JSON log lines that have been read from it so far.
struct ShopLog {
    shop: ShopConsole,
    lines: Vec<Value>,
    dir: TempDir,
}

impl ShopLog {
    /// Starts a shop with this `RUST_LOG` value. An empty one selects the default filter.
    async fn start(rust_log: &str) -> (Self, ApiClient) {
        let dir = tempfile::tempdir().unwrap();
        let ports = free_ports();
        let shop = ShopConsole::start(program::command(dir.path(), &ports).env("RUST_LOG", rust_log)).await;
        (Self { shop, lines: Vec::new(), dir }, ApiClient::at(&ports))
    }

    async fn read_line(&mut self) {
        let line = self.shop.read_log_until("\n").await;
        eprint!("{line}");
        self.lines.push(serde_json::from_str(&line).unwrap());
    }

    /// Returns the lines so far that have these fields, and whose instance's name has this prefix.
    fn matching(&self, instance: &str, fields: &Value) -> Vec<&Value> {
        let is_match = |line: &&Value| {
            let is_from_instance =
                line["service.instance"].as_str().is_some_and(|name| name.starts_with(instance));
            is_from_instance && fields.as_object().unwrap().iter().all(|(name, value)| line[name] == *value)
        };
        self.lines.iter().filter(is_match).collect()
    }

    /// Returns the first line that [`Self::matching`] finds, reading more of the log until there is one.
    async fn wait_for(&mut self, instance: &str, fields: Value) -> Value {
        eprintln!("waiting for {instance}: {fields}");
        while self.matching(instance, &fields).is_empty() {
            self.read_line().await;
        }
        self.matching(instance, &fields)[0].clone()
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn each_service_logs_its_step_of_a_purchase_without_the_key_the_card_or_the_id() {
    // At `info` level, request spans contain the purchase id, which must not leak into these lines.
    let (mut log, api) = ShopLog::start("info,last_ticket::purchases=debug").await;
    api.event_with("gala", json!({ "capacity": 1, "resell_cancelled": true })).await;

    // Cause a declined card, a sale, its replay, a reused key, a "sold out" and a cancellation.
    let buy = |buyer, card| send_retrying(api.purchase("secret-key", &cart(buyer, card, &["gala"])));
    buy("eve", "card_declined").await.is(402);
    let id = buy("ana", "card_lost_reply").await.is(201).body["id"].clone();
    buy("ana", "card_lost_reply").await.is(201);
    buy("ana", "card_ok").await.is(422);
    buy("ben", "card_ok").await.is(409);
    api.cancel(&id).await;

    let held = log.wait_for("inventory-", json!({ "message": "seats held", "buyer": "ana" })).await;
    assert_eq!(held["event"], "gala");
    assert_eq!(held["read"], 1);
    assert_eq!(held["strategy"], "raft");
    assert!(held["token"].as_u64() > Some(0), "{held}");
    assert!(held["trace.id"].is_string(), "{held}");

    // The prefix of the instance that logs each line, and the line's fields.
    let expected_lines = [
        ("checkout-", json!({ "message": "purchase cancelled", "buyer": "ana" })),
        ("billing-", json!({ "message": "payment declined", "buyer": "eve" })),
        ("checkout-", json!({ "message": "purchase rejected", "reason": "payment-declined" })),
        ("billing-", json!({ "message": "payment authorized", "buyer": "ana", "amount": "50.00 EUR" })),
        ("billing-", json!({ "buyer": "ana", "payment_key": "stable" })),
        ("checkout-", json!({ "message": "purchase completed", "buyer": "ana", "tickets": 1 })),
        ("checkout-", json!({ "message": "purchase replayed", "buyer": "ana", "status": 201 })),
        ("checkout-", json!({ "message": "purchase rejected", "buyer": "ben", "reason": "sold-out" })),
        ("checkout-", json!({ "message": "request rejected", "reason": "idempotency-key-reused" })),
        ("inventory-", json!({ "message": "seats released", "buyer": "eve", "event": "gala", "seats": 1 })),
        ("inventory-", json!({ "message": "seats released", "buyer": "ana", "reason": "tickets-cancelled" })),
        ("gateway", json!({ "message": "card authorized", "amount": "50.00 EUR" })),
        ("gateway", json!({ "message": "money refunded", "amount": "50.00 EUR" })),
    ];
    for (instance, fields) in expected_lines {
        let line = log.wait_for(instance, fields).await;
        assert!(line["trace.id"].is_string(), "{line}");
    }
    assert_eq!(log.matching("gateway", &json!({ "amount": "50.00 EUR" })).len(), 2, "a replay was logged");
    assert_eq!(log.matching("", &json!({ "message": "purchase completed" })).len(), 1);

    let text = json!(log.matching("", &json!({ "target": "last_ticket::purchases" }))).to_string();
    for secret in ["secret-key", "card_", id.as_str().unwrap()] {
        assert!(!text.contains(secret), "{secret} in {text}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow"]
async fn each_hold_of_a_crowd_is_logged_or_counted() {
    const BUYERS: u64 = 100;
    let (mut log, api) = ShopLog::start("").await;
    api.event("gala", BUYERS as u32).await;
    join_all((0..BUYERS).map(async |buyer| {
        let purchase = api.purchase("k", &cart(&format!("buyer-{buyer}"), "card_ok", &["gala"]));
        send_retrying(purchase.header("lock-strategy", "atomic")).await.is(201);
    }))
    .await;

    // A line stands for one hold, unless it reports a number of omitted ones.
    let holds_per_line = |log: &ShopLog| -> Vec<u64> {
        let lines = log.matching("inventory-", &json!({ "target": "last_ticket::purchases" }));
        lines.iter().map(|line| line["omitted"].as_u64().unwrap_or(1)).collect()
    };
    while holds_per_line(&log).iter().sum::<u64>() < BUYERS {
        log.read_line().await;
    }
    assert_eq!(holds_per_line(&log).iter().sum::<u64>(), BUYERS);
    assert!(holds_per_line(&log).len() < BUYERS as usize, "no line was omitted");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow"]
async fn a_paused_holder_is_named_when_its_session_expires_and_its_write_is_rejected() {
    let (mut log, api) = ShopLog::start("").await;
    let shop = buyers::Shop::new(&format!("http://127.0.0.1:{}", api.ports().box_office)).unwrap();

    // Pause a lock holder until its session expires, and then let it write.
    let plan = buyers::Plan::new(buyers::RunId::fresh(), ticketing_types::Strategy::Raft);
    let plans = [buyers::Plan { capacity: 1, storm: None, ..plan }];
    buyers::paused::run(&shop, &plans, &buyers::Progress::default()).await.unwrap();

    let stale =
        log.wait_for("inventory-", json!({ "message": "stale write rejected", "buyer": "Ana" })).await;
    assert_eq!(stale["reason"], "old-token");
    assert!(stale["token"].as_u64().unwrap() < stale["newer_token"].as_u64().unwrap(), "{stale}");
    assert_eq!(stale["event"], json!(plans[0].event_id(0)));
    assert!(stale["trace.id"].is_string(), "{stale}");
    let holder = stale["service.instance"].as_str().unwrap();
    log.wait_for(holder, json!({ "message": "lock session lost, with any locks it held" })).await;
    log.wait_for(holder, json!({ "message": "using a new lock session" })).await;
    let expired = json!({ "message": "session expired, releasing its locks", "holder": holder, "locks": 1 });
    log.wait_for("lock-node-", expired.clone()).await;
    assert_eq!(log.matching("", &expired).len(), 1, "only the leader logs it");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow"]
async fn a_health_change_names_the_caller_and_its_upstream() {
    let (mut log, _api) = ShopLog::start("info").await;
    std::fs::remove_file(log.dir.path().join("billing.db")).unwrap();

    let change = json!({ "message": "upstream health changed", "upstream": "billing", "to": "Unready" });
    for caller in ["checkout-1", "checkout-2", "boxoffice-1"] {
        log.wait_for(caller, change.clone()).await;
    }
}

/// Partitions two of the three members, and reconnects them. Lines about a recovery must have
/// `recovery_level`.
async fn assert_failover_and_quorum_loss_are_logged(rust_log: &str, recovery_level: &str) {
    let (mut log, api) = ShopLog::start(rust_log).await;
    let warning = |message: &str| json!({ "message": message, "level": "WARN" });
    let recovery = |message: &str| json!({ "message": message, "level": recovery_level });
    let old_leader = api.lock_leader().await;
    let next_member = |id: u64| id % 3 + 1;
    let second_victim = next_member(old_leader);
    let observer = &format!("lock-node-{}", next_member(second_victim));

    // Partitioning the leader causes a failover.
    api.arm(&format!("raft.peer/{old_leader}"), "error=503").await;
    let elected = log.wait_for("lock-node-", recovery("elected leader")).await;
    assert_eq!(elected["service.instance"], format!("lock-node-{}", elected["leader"]));
    assert!(elected["term"].as_u64() > Some(1), "{elected}");
    log.wait_for("lock-node-", recovery("following a new leader")).await;
    log.wait_for(observer, warning(&format!("member {old_leader} is unreachable"))).await;
    let fault = log.wait_for("boxoffice-1", warning("fault set")).await;
    assert_eq!(fault["fault.point"], format!("raft.peer/{old_leader}"));
    for member in [observer, &format!("lock-node-{old_leader}")] {
        log.wait_for(member, json!({ "error": "an injected network partition" })).await;
    }

    // Partitioning a second member loses the quorum.
    api.arm(&format!("raft.peer/{second_victim}"), "error=503").await;
    log.wait_for(observer, warning("this member cannot reach a quorum")).await;
    log.wait_for("lock-node-", warning("lost the leader: no heartbeats")).await;
    log.wait_for("billing-2", warning("lock session lost, with any locks it held")).await;
    eventually(DEADLINE, "/readyz names the cause", async || {
        let ready = testkit::send(api.request(Method::GET, "/readyz")).await;
        ready.body["detail"].as_str()?.starts_with("not ready: the lock cluster has no quorum").then_some(())
    })
    .await;
    log.wait_for("boxoffice-1", warning("an instance is not ready")).await;
    log.wait_for("boxoffice-1", warning("the shop is not ready")).await;

    // Reconnect both members. The repeated request clears nothing.
    for member in [old_leader, old_leader, second_victim] {
        send_retrying(api.request(Method::DELETE, &format!("/v1/faults/raft.peer/{member}"))).await;
    }
    log.wait_for(observer, recovery(&format!("member {old_leader} is reachable again"))).await;
    log.wait_for(observer, recovery("a quorum is reachable again")).await;
    log.wait_for("billing-2", recovery("using a new lock session")).await;
    log.wait_for("boxoffice-1", recovery("an instance is ready again")).await;
    log.wait_for("boxoffice-1", recovery("the shop is ready again")).await;
    let last_point = format!("raft.peer/{second_victim}");
    log.wait_for("boxoffice-1", json!({ "message": "fault cleared", "fault.point": last_point })).await;
    assert_eq!(log.matching("", &recovery("fault cleared")).len(), 2);

    // Each change is logged once, so consecutive lines about a peer differ.
    let changes = log.matching(observer, &json!({ "peer.id": old_leader }));
    assert!(changes.array_windows().all(|[a, b]| a["message"] != b["message"]), "{changes:?}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow"]
async fn a_failover_and_a_lost_quorum_are_logged_once_with_their_recovery() {
    assert_failover_and_quorum_loss_are_logged("", "INFO").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow"]
async fn a_log_of_only_warnings_also_shows_the_recovery() {
    assert_failover_and_quorum_loss_are_logged("warn", "WARN").await;
}
