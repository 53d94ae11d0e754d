//! Log lines stay true when a write, a call or the program itself fails.

use std::time::Duration;

use sqlx::Connection as _;
use sqlx_sqlite::SqliteConnection;
use testkit::Breakpoint;

use super::*;
use crate::support::client::local_url;

impl ShopLog {
    async fn connect(&self, service: &str) -> SqliteConnection {
        let url = format!("sqlite://{}/{service}.db", self.dir.path().display());
        SqliteConnection::connect(&url).await.unwrap()
    }

    async fn execute(&self, service: &str, sql: &'static str) {
        sqlx::raw_sql(sql).execute(&mut self.connect(service).await).await.unwrap();
    }

    /// Sends a call to the gateway, and disconnects while its write waits for the database. Repeats that
    /// until the call has taken effect, because a slow gateway may not have begun it.
    async fn abandon_gateway_call(&self, api: &ApiClient, path: &str, body: &Value, key: &str) {
        let mut db = self.connect("gateway").await;
        eventually(DEADLINE, "the abandoned call's ledger entry", async || {
            sqlx::raw_sql("begin immediate").execute(&mut db).await.unwrap();
            let call = api.request_on(api.ports().gateway, Method::POST, path).json(body);
            _ = call.timeout(Duration::from_millis(300)).send().await;
            sqlx::raw_sql("rollback").execute(&mut db).await.unwrap();

            let entry = sqlx::query("select 1 from entry where merchant_key = $1").bind(key);
            entry.fetch_optional(&mut db).await.unwrap()
        })
        .await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow"]
async fn the_gateway_logs_a_second_charge_whose_caller_has_disconnected() {
    let (mut log, api) = ShopLog::start("").await;
    let amount = json!({ "amount_minor": 500, "currency": "EUR" });
    let authorize = |key| json!({ "key": key, "reference": "p", "card": "card_ok", "amount": amount });
    let capture = |key, id| json!({ "key": key, "reference": "p", "authorization_id": id, "amount": amount });
    let call = async |path, body| {
        send_retrying(api.request_on(api.ports().gateway, Method::POST, path).json(&body)).await.body
    };
    let first = call("/v1/authorizations", authorize("a1")).await;
    call("/v1/captures", capture("c1", &first["id"])).await;

    log.abandon_gateway_call(&api, "/v1/authorizations", &authorize("a2"), "a2").await;
    log.wait_for("gateway", json!({ "message": "card authorized again for the same payment" })).await;

    let second = call("/v1/authorizations", authorize("a2")).await;
    let batch = json!({ "captures": [capture("c2", &second["id"])] });
    log.abandon_gateway_call(&api, "/v1/captures/many", &batch, "c2").await;
    log.wait_for("gateway", json!({ "message": "money captured again for the same payment" })).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow"]
async fn a_rejected_write_is_stale_only_if_its_fence_row_has_a_newer_token() {
    const CLEANUP: &str = "delete from fence where owner is null";
    const LATER_HOLDER: &str = "update fence set token = token + 1 where owner is null";
    let (mut log, api) = ShopLog::start("").await;
    api.event("gala", 4).await;

    for service in ["checkout", "billing"] {
        for (buyer, change) in [("valid", CLEANUP), ("stale", LATER_HOLDER)] {
            let breakpoint = api.breakpoint(&format!("{service}.critical-section")).await;
            let purchase = breakpoint.holds(api.purchase(service, &cart(buyer, "card_ok", &["gala"])));
            let purchase = tokio::spawn(testkit::send(purchase));
            breakpoint.reached_by(1).await;
            log.execute(service, change).await;
            breakpoint.release().await;
            purchase.await.unwrap();
        }

        let first = log.wait_for(service, json!({ "message": "stale write rejected" })).await;
        assert_eq!(first["buyer"], "stale");
        assert_eq!(first["newer_token"], first["token"].as_u64().unwrap() + 1);
        assert!(first["trace.id"].is_string(), "{first}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow"]
async fn a_stale_write_without_a_newer_token_blames_the_version() {
    let (mut log, api) = ShopLog::start("").await;
    api.event("gala", 2).await;
    let urls = api.ports().inventory.map(local_url);
    let breakpoint = Breakpoint::pausing_at(&urls, "inventory.critical-section").await;
    tokio::spawn(breakpoint.holds(api.purchase("k", &cart("ana", "card_ok", &["gala"]))).send());
    breakpoint.reached_by(1).await;

    // This strategy waits for Ana's lock to expire, but stores no token.
    let rival = api.purchase("k", &cart("ben", "card_ok", &["gala"]));
    send_retrying(rival.header("lock-strategy", "raft-unfenced")).await.is(201);
    breakpoint.release().await;

    let stale = log.wait_for("inventory-", json!({ "message": "stale write rejected" })).await;
    assert_eq!(stale["reason"], "version-changed");
    assert_eq!(stale["newer_token"], Value::Null);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_version_conflict_is_a_purchase_line_and_no_stale_write() {
    let (mut log, api) = ShopLog::start("").await;
    api.event("gala", 1).await;
    let breakpoint = api.breakpoint("inventory.critical-section").await;
    let purchase = api.purchase("k", &cart("ana", "card_ok", &["gala"]));
    tokio::spawn(breakpoint.holds(purchase.header("lock-strategy", "optimistic")).send());
    breakpoint.reached_by(1).await;
    log.execute("inventory", "update event set version = version + 1").await;
    breakpoint.release().await;

    let first = log.wait_for("inventory-", json!({ "buyer": "ana" })).await;
    assert_eq!(first["message"], "write rejected");
    // The rate limit applies to this level and target.
    assert_eq!(first["level"], "INFO");
    assert_eq!(first["target"], "last_ticket::purchases");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow"]
async fn a_sale_that_is_saved_only_when_its_driver_gives_up_is_logged() {
    // Giving up releases the lease, so this stops only the driver's regular write.
    const FAIL_REGULAR_WRITE: &str = "create trigger broken before update on purchase
        when old.answer_status is null and new.answer_status = 201 and new.claimed_by is not null
        begin select raise(abort, 'broken'); end";
    let (mut log, api) = ShopLog::start("").await;
    api.event("gala", 1).await;
    log.execute("checkout", FAIL_REGULAR_WRITE).await;

    send_retrying(api.purchase("k", &cart("ana", "card_ok", &["gala"]))).await;
    log.shop.read_log_until("a purchase cannot be saved").await;
    log.wait_for("checkout-", json!({ "message": "purchase completed", "buyer": "ana" })).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow"]
async fn the_reconciler_names_a_refund_mismatch() {
    let (mut log, api) = ShopLog::start("").await;
    let event = api.event("gala", 1).await;
    let sale = send_retrying(api.purchase("k", &cart("ana", "card_ok", &["gala"]))).await;
    let id = sale.body["id"].as_str().unwrap();
    api.settled_audit(&event).await;

    // Use the key of billing's refund "r" for another amount.
    let amount = json!({ "amount_minor": 1, "currency": "EUR" });
    let direct = json!({ "key": format!("{id}:refund:r"), "reference": id, "amount": amount });
    send_retrying(api.request_on(api.ports().gateway, Method::POST, "/v1/refunds").json(&direct))
        .await
        .is(201);
    let refund = api.request_on(api.ports().billing[0], Method::POST, &format!("/v1/payments/{id}/refunds"));
    testkit::send(refund.json(&json!({ "id": "r" }))).await.is(422);

    let lines = log.shop.read_log_until("a background job failed").await;
    assert!(lines.contains("already used with a different amount"), "{lines}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow"]
async fn ctrl_c_after_a_purchase_captures_its_payment_and_logs_no_warning() {
    testkit::repeat_until("all payments are captured, and the log has no warning", async || {
        let (log, api) = ShopLog::start("warn").await;
        api.event("gala", 5).await;
        // The capture follows the response, so the last one reaches the gateway well after the signal.
        api.arm("billing.critical-section", "delay=500ms").await;
        for key in ["a", "b"] {
            send_retrying(api.purchase(key, &cart("ana", "card_ok", &["gala"]))).await.is(201);
        }

        let mut ledger = log.connect("gateway").await;
        let warnings = log.shop.interrupt().await;
        let count = sqlx::query_scalar("select count(*) from entry where kind = 'capture'");
        let captures: i64 = count.fetch_one(&mut ledger).await.unwrap();
        eprintln!("{captures} of 2 payments are captured\n{warnings}");
        let has_other_warning = warnings.lines().any(|line| !line.contains(r#""message":"fault "#));
        (captures == 2 && !has_other_warning).then_some(())
    })
    .await;
}

#[tokio::test]
async fn a_fatal_error_is_json_only_if_that_format_was_requested() {
    let not_a_folder = tempfile::NamedTempFile::new().unwrap();
    for (program, flags) in [("last-ticket", &[][..]), ("lock-node", &["--id", "1"])] {
        let stderr_with = async |format| {
            let mut command = testkit::command(testkit::binary(program));
            command.args(flags).arg("--data-dir").arg(not_a_folder.path());
            let output = command.env("LOG_FORMAT", format).env("RUST_LOG", "off").output().await.unwrap();
            assert_eq!(output.status.code(), Some(1), "{output:?}");
            String::from_utf8(output.stderr).unwrap()
        };

        assert!(stderr_with("auto").await.starts_with("Error: "));
        let line: Value = serde_json::from_str(&stderr_with("json").await).unwrap();
        assert_eq!(line["level"], "ERROR");
        assert!(line["error"].as_str().unwrap().contains(not_a_folder.path().to_str().unwrap()), "{line}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow"]
async fn a_fault_is_not_logged_as_cleared_while_an_instance_may_still_have_it() {
    // A second box office knows one real inventory instance, and one that does not respond.
    let (shop, shop_api) = ShopLog::start("off").await;
    let ports = free_ports();
    let mut command = testkit::command(testkit::binary("last-ticket"));
    command.args(["boxoffice", "--listen", &format!("127.0.0.1:{}", ports.box_office)]);
    let instances = [shop_api.ports().inventory[0], ports.inventory[0]];
    command.env("INVENTORY_URLS", instances.map(local_url).join(","));
    for name in ["CHECKOUT_URLS", "BILLING_URLS", "GATEWAY_URL", "LOCK_URLS"] {
        command.env(name, local_url(ports.gateway));
    }
    let path = shop.dir.path().join("boxoffice.log");
    command.stdout(std::process::Stdio::null()).stderr(std::fs::File::create(&path).unwrap());
    let _box_office = command.kill_on_drop(true).spawn().unwrap();

    let api = ApiClient::at(&ports);
    let log = eventually(DEADLINE, "a line about the clearing", async || {
        for method in [Method::PUT, Method::DELETE] {
            let request = api.request(method, "/v1/faults/inventory.after-hold");
            testkit::try_send(request.json(&json!({ "effect": "error=503" }))).await?.is(503);
        }
        let log = std::fs::read_to_string(&path).unwrap();
        (log.contains("fault may still be set") || log.contains("fault cleared")).then_some(log)
    })
    .await;
    assert!(!log.contains("fault cleared"), "{log}");
}
