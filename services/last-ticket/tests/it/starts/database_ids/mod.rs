//! The shop sells only while its four databases belong together.

mod older_copies;
mod recent_sales;
mod running;
mod stopped;

use std::os::unix::fs::MetadataExt as _;

use reqwest::Method;
use serde_json::json;
use testkit::{DEADLINE, Reply, TestDb, eventually, for_each_engine, wait_ready};

use self::stopped::Stopped;
use super::buy;
use crate::releases::Release;
use crate::releases::data::{execute, stored_shop};
use crate::support::ApiClient;
use crate::support::client::{cart, local_url, send_retrying};
use crate::support::deployment::{Deployment, Topology};

const SERVICES: [&str; 4] = ["checkout", "inventory", "billing", "gateway"];

/// Returns the value that an error or a JSON body suggests for `ACCEPT_DATABASES`.
fn suggested_setting(text: &str) -> &str {
    let (_, rest) = text.split_once("ACCEPT_DATABASES=").expect(text);
    let setting = rest.split('"').next().unwrap();
    assert!(!setting.contains([',', ' ']), "Helm or a shell would split {setting}");
    setting
}

/// Asks an instance of inventory for a seat at the event `gala`, as a checkout with these ids would.
async fn hold_as(api: &ApiClient, index: usize, id: &str, ids: &str) -> Reply {
    let request = api.request_on(api.ports().inventory[index], Method::PUT, &format!("/v1/holds/{id}"));
    let body = json!({"buyer": id, "items": [{"event_id": "gala", "quantity": 1}]});
    let request = request.header("database-ids", ids).header("lock-strategy", "atomic");
    testkit::send(request.json(&body)).await
}

/// Waits until `/readyz` on this port fails, and its body contains `text`. Returns the body.
async fn wait_unready(api: &ApiClient, port: u16, text: &str) -> String {
    eventually(DEADLINE, &format!("/readyz to say: {text}"), async || {
        let response = api.request_on(port, Method::GET, "/readyz").send().await.ok()?;
        let is_unready = response.status() == 503;
        response.text().await.ok().filter(|body| is_unready && body.contains(text))
    })
    .await
}

/// Checks that a purchase is rejected at the box office, and at this instance of checkout.
async fn assert_does_not_sell(api: &ApiClient, checkout_port: u16) {
    for port in [api.ports().box_office, checkout_port] {
        let request = api.request_on(port, Method::POST, "/v1/purchases").header("idempotency-key", "k");
        let reply = testkit::send(request.json(&cart("ana", "card_ok", &["gala"]))).await;
        reply.problem(503, "database-mismatch");
    }
}

for_each_engine! {
    on_postgres: #[ignore = "slow"];

    async fn each_lost_database_stops_the_shop_until_it_is_back(db: TestDb) {
        let dir = tempfile::tempdir().unwrap();
        let shop = Stopped::new(dir.path(), &db);
        shop.sell_to("ana").await;

        for service in testkit::sample(SERVICES, if testkit::is_thorough() { 4 } else { 1 }) {
            shop.rename(service, "aside").await;
            shop.assert_refuses(service).await;
            // The first start has created the database.
            shop.assert_refuses(service).await;
            shop.rename("aside", service).await;
        }
        shop.sell_to("ben").await;
    }

    async fn the_operator_can_accept_new_databases_once(db: TestDb) {
        let dir = tempfile::tempdir().unwrap();
        let mut shop = Stopped::new(dir.path(), &db);
        shop.sell_to("ana").await;
        shop.rename("checkout", "aside").await;
        shop.rename("gateway", "aside").await;

        shop.config.accept.accept_databases = vec!["checkout-".to_owned()];
        let error = shop.start().await.expect_err("the setting is invalid");
        assert!(error.contains(r#"ACCEPT_DATABASES contains "checkout-", which is not an id"#), "{error}");

        // An id of no database changes nothing.
        shop.config.accept.accept_databases = vec!["gateway-000000000000".to_owned()];
        shop.config.accept.accept_databases = shop.assert_refuses("checkout and gateway").await;
        shop.sell_to("ben").await;
        let accepted = std::mem::take(&mut shop.config.accept.accept_databases);
        shop.sell_to("cleo").await;

        // A forgotten setting does not cover the next loss.
        shop.config.accept.accept_databases = accepted;
        shop.rename("checkout", "aside").await;
        shop.assert_refuses("checkout").await;
    }

    #[ignore = "slow"]
    async fn after_a_return_to_the_original_the_accepted_database_is_refused(db: TestDb) {
        let dir = tempfile::tempdir().unwrap();
        let mut shop = Stopped::new(dir.path(), &db);
        shop.sell_to("ana").await;
        shop.rename("inventory", "original").await;
        let new_id = shop.assert_refuses("inventory").await;
        shop.config.accept.accept_databases = new_id.clone();
        shop.sell_to("ben").await;

        shop.rename("inventory", "new").await;
        shop.rename("original", "inventory").await;
        shop.config.accept.accept_databases = shop.assert_refuses("inventory").await;
        shop.sell_to("cleo").await;

        shop.rename("new", "inventory").await;
        assert_eq!(shop.assert_refuses("inventory").await, new_id);
        // Release 0.16 suggested a setting with both ids.
        shop.config.accept.accept_databases.extend(new_id.clone());
        assert_eq!(shop.assert_refuses("inventory").await, new_id);
    }

    #[ignore = "slow"]
    async fn partners_that_were_lost_together_must_both_be_accepted(db: TestDb) {
        let dir = tempfile::tempdir().unwrap();
        let mut shop = Stopped::new(dir.path(), &db);
        shop.sell_to("ana").await;
        shop.back_up("whole").await;

        let pairs = [["billing", "gateway"], ["inventory", "checkout"]];
        for lost in &pairs[if testkit::is_thorough() { 0 } else { 1 }..] {
            for service in SERVICES {
                shop.restore("whole", service).await;
            }
            shop.delete(lost[0]).await;
            shop.delete(lost[1]).await;

            shop.config.accept.accept_databases.clear();
            let setting = shop.assert_refuses(&lost.join(" and ")).await;
            let (first_id, second_id) = setting[0].split_once('+').unwrap();
            for (accepted, missing) in [(first_id, lost[1]), (second_id, lost[0])] {
                // The other two may have stored the id that the previous start accepted.
                for service in SERVICES.into_iter().filter(|service| !lost.contains(service)) {
                    shop.restore("whole", service).await;
                }
                shop.config.accept.accept_databases = vec![accepted.to_owned()];
                assert_eq!(shop.assert_refuses(missing).await, setting);
            }
            shop.config.accept.accept_databases = setting;
        }
        shop.sell_to("ben").await;
        shop.config.accept.accept_databases.clear();
        shop.sell_to("cleo").await;
    }

    async fn emptied_tables_are_a_new_database(db: TestDb) {
        let dir = tempfile::tempdir().unwrap();
        let shop = Stopped::new(dir.path(), &db);
        shop.sell_to("ana").await;
        let empty = async |service, tables: &str| {
            let tables = tables.split(' ').chain(["database_id", "database_start"]);
            let sql = String::from_iter(tables.map(|table| format!("delete from {table};")));
            execute(&shop.config, service, &sql).await.unwrap();
        };

        empty("checkout", "purchase_of_event purchase fence").await;
        shop.assert_refuses("checkout").await;

        empty("inventory", "accepted_token refused_token ticket hold_item hold event").await;
        empty("billing", "refund payment fence").await;
        empty("gateway", "entry").await;
        shop.sell_to("ana").await;
    }

    async fn an_incomplete_set_of_an_earlier_release_is_refused(db: TestDb) {
        let (_dir, config) = stored_shop(Release("format-15-v0.14.0"), &db).await;
        let shop = Stopped { config, db: &db };
        for service in testkit::sample(SERVICES, if testkit::is_thorough() { 4 } else { 1 }) {
            shop.rename(service, "aside").await;
            shop.assert_refuses(service).await;
            shop.rename("aside", service).await;
        }
        shop.sell_to("ana").await;
    }

    async fn new_databases_are_harmless_before_the_first_sale_and_all_together(db: TestDb) {
        let dir = tempfile::tempdir().unwrap();
        let shop = Stopped::new(&dir.path().join("new"), &db);
        shop.start().await.unwrap().0.stop().await.unwrap();
        assert_eq!(shop.config.data_dir.metadata().unwrap().mode() & 0o777, 0o700);

        shop.rename("inventory", "aside").await;
        shop.sell_to("ana").await;
        for service in SERVICES {
            shop.rename(service, "aside").await;
        }
        shop.sell_to("ana").await;
    }

    async fn a_service_that_was_used_alone_can_join_a_shop(db: TestDb) {
        let dir = tempfile::tempdir().unwrap();
        let shop = Stopped::new(dir.path(), &db);
        let (running, api) = shop.start().await.unwrap();
        api.event("gala", 5).await;
        let inventory = |method, path| api.request_on(api.ports().inventory[0], method, path);
        let hold = json!({"buyer": "ana", "items": [{"event_id": "gala", "quantity": 1}]});
        send_retrying(inventory(Method::PUT, "/v1/holds/own").json(&hold)).await.is(201);
        send_retrying(inventory(Method::POST, "/v1/holds/own/confirm")).await.is(200);
        running.stop().await.unwrap();

        for service in ["checkout", "billing", "gateway"] {
            shop.rename(service, "aside").await;
        }
        shop.sell_to("ben").await;
    }

    #[ignore = "slow"]
    async fn separate_services_sell_only_while_their_databases_match(db: TestDb) {
        let other_database = ["checkout", "inventory"].map(|service| db.url_for(&format!("other_{service}")));
        let mut shop = Deployment::start_with(Topology::Balanced, Some(db), &[]).await;
        let api = shop.api.clone();
        let ports = api.ports().clone();
        api.event("gala", 5).await;

        // Before any sale, only the box office can see that checkout has two databases.
        shop.restart_with(("checkout", 2), "--database-url", &other_database[0]).await;
        wait_unready(&api, ports.box_office, "two instances of checkout use different databases").await;
        let purchase = api.purchase("k", &cart("ana", "card_ok", &["gala"]));
        testkit::send(purchase).await.problem(503, "database-mismatch");
        shop.kill(("checkout", 2)).await;
        wait_ready(DEADLINE, &local_url(ports.box_office)).await;
        buy(&api, "ana").await;

        // Afterwards, the wrong instance can see it, too.
        shop.restart(("checkout", 2)).await;
        shop.restart_with(("checkout", 2), "--database-url", &other_database[0]).await;
        wait_unready(&api, ports.checkout[1], "another database of checkout").await;
        wait_unready(&api, ports.box_office, "two instances of checkout").await;
        assert_does_not_sell(&api, ports.checkout[1]).await;
        shop.kill(("checkout", 2)).await;

        shop.restart_with(("inventory", 2), "--database-url", &other_database[1]).await;
        for port in [ports.box_office, ports.checkout[0]] {
            wait_unready(&api, port, "two instances of inventory").await;
        }
        assert_does_not_sell(&api, ports.checkout[0]).await;

        // If only the new database is left, the operator can accept it.
        shop.kill(("inventory", 1)).await;
        let readiness = wait_unready(&api, ports.box_office, "another database of inventory").await;
        for name in [("gateway", 1), ("billing", 1), ("billing", 2), ("checkout", 1)] {
            shop.kill(name).await;
            shop.restart_with_variable(name, "ACCEPT_DATABASES", suggested_setting(&readiness)).await;
        }
        wait_ready(DEADLINE, &local_url(ports.box_office)).await;
        api.event("gala", 5).await;
        buy(&api, "ben").await;
    }
}

/// A periodic check alone would leave a gap after each start.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn every_call_is_checked_and_only_one_of_two_first_callers_is_accepted() {
    let dir = tempfile::tempdir().unwrap();
    let db = testkit::sqlite();
    let (shop, api) = Stopped::new(dir.path(), &db).start().await.unwrap();
    api.event("gala", 5).await;
    let hold = |index, id, ids| hold_as(&api, index, id, ids);

    let mismatched =
        hold(0, "a", "checkout-000000000001,inventory-000000000002").await.problem(503, "database-mismatch");
    assert!(mismatched.headers.contains_key("served-by"));
    let metrics = testkit::send(api.request_on(api.ports().inventory[0], Method::GET, "/metrics")).await.text;
    let counts_503 =
        |line: &str| line.starts_with("http_requests_total{") && line.contains(r#"status="503""#);
    assert!(metrics.lines().any(counts_503), "{metrics}");

    let (first, second) =
        tokio::join!(hold(0, "b", "checkout-000000000001"), hold(1, "c", "checkout-000000000002"));
    let (accepted, rejected) = if first.status == 201 { (first, second) } else { (second, first) };
    accepted.is(201);
    rejected.problem(503, "database-mismatch");
    assert_eq!(api.get("/v1/events/gala").await.body["held"], 1);
    shop.stop().await.unwrap();
}
