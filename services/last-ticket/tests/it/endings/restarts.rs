//! A purchase finishes even if the shop restarts with different settings, clock or version.

use std::path::Path;

use futures::future::join_all;
use last_ticket::{Ports, Shop};
use reqwest::Method;
use serde_json::json;
use testkit::{DEADLINE, LockServer, Program, TestDb, WallClock, eventually};
use ticketing_types::PaymentId;
use tokio_util::sync::CancellationToken;

use super::{COMPLETION_TIMEOUT, Purchase};
use crate::releases::{Release, data::stored_shop};
use crate::support::client::{ApiClient, Reply, cart, send_retrying, try_send};
use crate::support::{free_ports, program};

/// Shortens recovery after a kill from five seconds to one or two. Use it only for the restart: on a busy
/// machine, the recovery worker would otherwise take over a purchase and bypass its fault.
const QUICK_RECOVERY: [(&str, &str); 2] = [("RECOVERY_STALE_MS", "1000"), ("SETTLE_AFTER_MS", "1000")];

/// Sends the request, and waits until it is paused at `point`. Retries after a machine stall, which can make
/// it fail earlier, without getting its lock.
async fn send_until_paused_at(api: &ApiClient, point: &str, request: reqwest::RequestBuilder) {
    let fired_before = api.fired(point).await;
    let request = request.header("fault", format!("{point}=delay=300s"));
    testkit::repeat_until(&format!("the request reaches {point}"), async || {
        let request_task = tokio::spawn(try_send(request.try_clone().unwrap()));
        let is_paused = async || (api.fired(point).await > fired_before).then_some(());
        // A successful purchase may still reach the point, because capture follows the response.
        let has_failed = async { !request_task.await.unwrap().is_some_and(|reply| reply.is_success()) };
        tokio::select! {
            () = eventually(DEADLINE, point, is_paused) => Some(()),
            true = has_failed => is_paused().await,
        }
    })
    .await;
}

/// Starts the shop as a child process, with extra environment variables.
async fn start<'a>(
    dir: &Path,
    ports: &Ports,
    variables: impl IntoIterator<Item = (&'a str, &'a str)>,
) -> Program {
    let mut command = program::command(dir, ports);
    // A short TTL makes a killed shop's locks expire soon.
    command.env("SESSION_TTL_MS", "2000").envs(variables);
    program::spawn(command, ports).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow"]
async fn a_purchase_whose_lock_service_is_gone_after_a_restart_is_rejected_unless_it_has_its_seats() {
    let Some(etcd) = LockServer::start("etcd").await else { return };
    let dir = tempfile::tempdir().unwrap();
    let ports = free_ports();
    let api = &ApiClient::at(&ports);
    let mut shop = start(dir.path(), &ports, [("ETCD_URLS", etcd.url().as_str())]).await;

    // Kill the shop while one purchase is about to hold its seats, and another has just done so.
    let mut purchases = Vec::new();
    for point in ["inventory.critical-section", "inventory.after-hold"] {
        let purchase = Purchase::prepare(api, point, "card_ok").await;
        send_until_paused_at(api, point, purchase.request(api).header("lock-strategy", "etcd")).await;
        purchases.push(purchase);
    }
    shop.kill().await;

    // Restart without `ETCD_URLS`.
    let _shop = start(dir.path(), &ports, QUICK_RECOVERY).await;
    let without_seats = purchases[0].finish(api).await;
    assert_eq!(without_seats["status"], "rejected");
    assert_eq!(without_seats["reason"], "strategy-unavailable");
    let reply = send_retrying(purchases[0].request(api)).await.problem(422, "purchase-refused");
    assert!(reply.body["detail"].as_str().unwrap().contains("--etcd-urls"), "{}", reply.body);
    assert_eq!(purchases[1].finish(api).await["status"], "completed");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_purchase_whose_lock_service_stays_down_is_rejected() {
    let Some(mut etcd) = LockServer::start("etcd").await else { return };
    let dir = tempfile::tempdir().unwrap();
    let ports = free_ports();
    let Some(clock) = WallClock::new(&dir.path().join("clock")) else { return };
    let api = &ApiClient::at(&ports);
    let url = etcd.url();
    let clock_variables = clock.environment();
    let variables = clock_variables
        .iter()
        .map(|(name, value)| (name.as_str(), value.as_str()))
        .chain([("ETCD_URLS", url.as_str())]);
    let mut shop = start(dir.path(), &ports, variables.clone()).await;

    let purchase = Purchase::prepare(api, "down", "card_ok").await;
    let request = purchase.request(api).header("lock-strategy", "etcd");
    send_until_paused_at(api, "inventory.critical-section", request).await;
    shop.kill().await;
    etcd.kill().await;

    // Advance the clock by a minute instead of waiting for the purchase to age.
    clock.set(60);
    let _shop = start(dir.path(), &ports, variables.chain(QUICK_RECOVERY)).await;
    assert_eq!(purchase.finish(api).await["reason"], "strategy-unavailable");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn after_a_restart_with_an_earlier_clock_purchases_holds_and_payments_end() {
    let dir = tempfile::tempdir().unwrap();
    let ports = free_ports();
    let Some(clock) = WallClock::new(&dir.path().join("clock")) else { return };
    let api = &ApiClient::at(&ports);
    let clock_variables = clock.environment();
    let variables = clock_variables.iter().map(|(name, value)| (name.as_str(), value.as_str()));
    let mut shop = start(dir.path(), &ports, variables.clone()).await;

    // Pause purchases at four different steps.
    let mut purchases = Vec::new();
    for point in
        ["checkout.after-hold", "checkout.after-confirm", "billing.after-authorize", "billing.after-capture"]
    {
        let purchase = Purchase::prepare(api, point, "card_ok").await;
        send_until_paused_at(api, point, purchase.request(api)).await;
        purchases.push(purchase);
    }

    abandon_a_payment_a_refund_and_a_hold(api).await;
    shop.kill().await;

    // Restart an hour earlier, so that all stored deadlines are too far ahead.
    clock.set(-3600);
    let _shop = start(dir.path(), &ports, variables.chain(QUICK_RECOVERY)).await;
    for finished in join_all(purchases.iter().map(|purchase| purchase.finish(api))).await {
        assert_eq!(finished["status"], "completed");
    }
    eventually(COMPLETION_TIMEOUT, "the end of the hold, the payment and the refund", async || {
        let is_free = api.get("/v1/events/held").await.body["available"] == 1;
        let get_payment = api.request_on(ports.billing[0], Method::GET, "/v1/payments/open");
        let is_settled = send_retrying(get_payment).await.body["status"] == "authorized";
        let is_refunded = api.ledger(vec![PaymentId::parse("paid").unwrap()]).await[0].refunded_minor == 100;
        (is_free && is_settled && is_refunded).then_some(())
    })
    .await;
}

/// Leaves work that no purchase will finish: the payment `open`, a refund of the payment `paid`, and a hold
/// on the event `held`.
async fn abandon_a_payment_a_refund_and_a_hold(api: &ApiClient) {
    let ports = api.ports();
    let billing = |method, path: &str| api.request_on(ports.billing[0], method, path);
    let payment =
        json!({ "buyer": "ann", "amount": { "amount_minor": 100, "currency": "EUR" }, "card": "card_ok" });
    let authorize = billing(Method::PUT, "/v1/payments/open").json(&payment);
    send_until_paused_at(api, "billing.after-authorize", authorize).await;

    send_retrying(billing(Method::PUT, "/v1/payments/paid").json(&payment)).await.is(201);
    send_retrying(billing(Method::POST, "/v1/payments/paid/capture")).await.is(200);
    let refund = billing(Method::POST, "/v1/payments/paid/refunds").json(&json!({ "id": "refund" }));
    send_until_paused_at(api, "gateway.before-charge", refund).await;

    api.event("held", 1).await;
    let mut hold = cart("ann", "card_ok", &["held"]);
    hold["ttl_ms"] = 4000.into();
    let place_hold = api.request_on(ports.inventory[0], Method::PUT, "/v1/holds/alone").json(&hold);
    send_retrying(place_hold).await.is(201);
}

testkit::for_each_engine! {
    on_postgres: #[ignore = "slow"];

    async fn the_purchases_that_v0_2_0_has_left_stuck_end_after_the_upgrade(db: TestDb) {
        let (_dir, config) = stored_shop(Release("format-3-v0.2.0/stuck"), &db).await;
        let api = ApiClient::at(&config.ports);
        let shop = Shop::start(config, CancellationToken::new()).await.unwrap();

        // Each stored purchase, its card, and the status that it must reach.
        for (name, card, status) in [
            ("cancelled-card-expiring", "card_expiring", "cancelled"),
            ("cancelled-card-ok", "card_ok", "cancelled"),
            ("etcd-card-ok", "card_ok", "rejected"),
        ] {
            let purchase = Purchase { name: name.to_owned(), card };
            assert_eq!(purchase.finish(&api).await["status"], status);
        }
        shop.stop().await.unwrap();
    }

    async fn the_purchases_that_v0_5_0_has_left_stuck_end_after_the_upgrade(db: TestDb) {
        let (_dir, config) = stored_shop(Release("format-6-v0.5.0/stuck"), &db).await;
        let api = ApiClient::at(&config.ports);
        let shop = Shop::start(config, CancellationToken::new()).await.unwrap();

        let refunded = Purchase { name: "refunded-at-gateway".to_owned(), card: "card_ok" };
        assert_eq!(refunded.finish(&api).await["status"], "cancelled");

        let without_response = Purchase { name: "no-answer".to_owned(), card: "card_expiring" };
        let stored_reply =
            async || Some(send_retrying(without_response.request(&api)).await).filter(Reply::replayed);
        eventually(COMPLETION_TIMEOUT, "a response", stored_reply).await.problem(409, "purchase-cancelled");
        api.assert_shop_passes().await;
        shop.stop().await.unwrap();
    }
}
