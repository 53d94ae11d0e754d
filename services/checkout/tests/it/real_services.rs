//! Checkout with the real inventory and billing (two instances each), the gateway, and a one-member lock
//! cluster.

use std::collections::BTreeMap;

use checkout::Config;
use futures::future::join_all;
use guard::GuardArgs;
use reqwest::Method;
use serde_json::{Value, json};
use service_kit::args::defaults;
use service_kit::{Running, ServiceArgs};
use testkit::{
    DEADLINE, LockCluster, Reply, TestDb, eventually, for_each_engine, http_client, send, wait_ready,
};
use tokio_util::sync::CancellationToken;

use crate::shop::order;

/// Strategies that never oversell, and need no external server.
const SAFE_STRATEGIES: [&str; 3] = ["raft", "atomic", "optimistic"];

struct Shop {
    checkout: Vec<Running>,
    others: Vec<Running>,
    cluster: LockCluster,
    gateway: String,
    inventory: String,
    billing: String,
    shutdown: CancellationToken,
    _db: TestDb,
}

fn urls(instances: &[Running]) -> Vec<String> {
    instances.iter().map(|instance| format!("http://{}", instance.addr)).collect()
}

impl Shop {
    async fn start(db: TestDb) -> Self {
        let shutdown = CancellationToken::new();
        let stop = || shutdown.clone();
        let cluster = LockCluster::start(1).await;
        wait_ready(DEADLINE, &cluster.url(0)).await;
        let service =
            |name: &str, instance: u8| ServiceArgs::new(format!("{name}-{instance}"), db.url_for(name));
        let mut guard: GuardArgs = defaults();
        guard.cluster.lock_urls = cluster.urls();
        let gateway = card_gateway::Config { service: service("gateway", 1), ..defaults() };
        let gateway = card_gateway::start(gateway, stop()).await.unwrap();
        let gateway_url = format!("http://{}", gateway.addr);
        let (mut inventory, mut billing, mut checkout) = (Vec::new(), Vec::new(), Vec::new());
        for n in 1..=2 {
            let config =
                inventory::Config { service: service("inventory", n), guard: guard.clone(), ..defaults() };
            inventory.push(inventory::start(config, stop()).await.unwrap());
            let config = billing::Config {
                service: service("billing", n),
                gateway_urls: vec![gateway_url.clone()],
                ..defaults()
            };
            billing.push(billing::start(config, stop()).await.unwrap());
        }
        for n in 1..=2 {
            let config = Config {
                service: service("checkout", n),
                inventory_urls: urls(&inventory),
                billing_urls: urls(&billing),
                ..defaults()
            };
            checkout.push(checkout::start(config, stop()).await.unwrap());
        }
        Self {
            gateway: gateway_url,
            inventory: urls(&inventory)[0].clone(),
            billing: urls(&billing)[0].clone(),
            checkout,
            cluster,
            others: inventory.into_iter().chain(billing).chain([gateway]).collect(),
            shutdown,
            _db: db,
        }
    }

    async fn event(&self, id: &str, capacity: u32, more: Value) {
        let mut event = json!({
            "id": id, "name": id, "capacity": capacity, "price": { "amount_minor": 1000, "currency": "EUR" },
        });
        event.as_object_mut().unwrap().extend(more.as_object().unwrap().clone());
        let url = format!("{}/v1/events", self.inventory);
        let created = send(http_client().post(url).json(&event)).await;
        assert_eq!(created.status, 201, "{}", created.text);
    }

    async fn buy(&self, turn: usize, key: &str, strategy: &str, body: &Value) -> Reply {
        let url = format!("{}/v1/purchases", urls(&self.checkout)[turn % 2]);
        let request = http_client().request(Method::POST, url).json(body);
        send(request.header("idempotency-key", key).header("lock-strategy", strategy)).await
    }

    async fn sold(&self, event: &str) -> i64 {
        let url = format!("{}/v1/events/{event}", self.inventory);
        send(http_client().get(url)).await.body["sold"].as_i64().unwrap()
    }

    /// Waits for any pending capture. Returns the ledger's number of captures, and the amount charged net of
    /// refunds.
    async fn charged(&self, id: &str) -> (i64, i64) {
        eventually(DEADLINE, "the end of the payment", async || {
            let payment = send(http_client().get(format!("{}/v1/payments/{id}", self.billing))).await;
            (payment.body["status"] != "authorized").then_some(())
        })
        .await;
        let url = format!("{}/v1/ledger/lookup", self.gateway);
        let ledger = send(http_client().post(url).json(&json!({ "references": [id] }))).await.body;
        let totals = &ledger["totals"][0];
        let number = |name: &str| totals[name].as_i64().unwrap_or(0);
        (number("captures"), number("captured_minor") - number("refunded_minor"))
    }

    async fn stop(self) {
        self.shutdown.cancel();
        for instance in self.others.into_iter().chain(self.checkout) {
            instance.join().await.unwrap();
        }
        self.cluster.shutdown().await;
    }
}

fn cart(buyer: &str, event: &str, card: &str) -> Value {
    let mut body = order(buyer, 1);
    body["items"][0]["event_id"] = event.into();
    body["card"] = card.into();
    body
}

fn outcomes(replies: &[Reply]) -> BTreeMap<String, usize> {
    let mut outcomes = BTreeMap::new();
    for reply in replies {
        *outcomes.entry(format!("{} {}", reply.status, reply.slug())).or_insert(0) += 1;
    }
    outcomes
}

for_each_engine! {
    on_postgres: #[thorough::only];

    async fn every_card_is_charged_once_or_not_at_all(db: TestDb) {
        let shop = Shop::start(db).await;
        shop.event("gala", 100, json!({})).await;
        join_all(SAFE_STRATEGIES.map(async |strategy| {
            let cards = ["card_ok", "card_slow", "card_lost_reply", "card_flaky", "card_declined"];
            let buying = cards.into_iter().enumerate().map(|(turn, card)| {
                let key = format!("{strategy}-{card}");
                let shop = &shop;
                async move { (card, shop.buy(turn, &key, strategy, &cart("ann", "gala", card)).await) }
            });
            for (card, reply) in join_all(buying).await {
                let id = reply.id();
                match card {
                    "card_declined" => {
                        assert_eq!(reply.slug(), "payment-declined", "{strategy} {card}: {}", reply.text);
                        assert_eq!(shop.charged(&id).await, (0, 0), "{strategy} {card}");
                    }
                    _ => {
                        assert_eq!(reply.status, 201, "{strategy} {card}: {}", reply.text);
                        assert_eq!(shop.charged(&id).await, (1, 1000), "{strategy} {card}");
                    }
                }
            }
        }))
        .await;
        assert_eq!(shop.sold("gala").await, 12);
        shop.stop().await;
    }

    async fn the_last_ticket_is_sold_once(db: TestDb) {
        let shop = Shop::start(db).await;
        for strategy in SAFE_STRATEGIES {
            shop.event(strategy, 1, json!({})).await;
            let burst = (0..20).map(|n| {
                let shop = &shop;
                async move {
                    let body = cart(&format!("buyer-{n}"), strategy, "card_ok");
                    shop.buy(n, strategy, strategy, &body).await
                }
            });
            let replies = join_all(burst).await;
            let outcomes = outcomes(&replies);
            assert_eq!(outcomes.get("201 "), Some(&1), "{strategy}: {outcomes:?}");
            assert!(replies.iter().all(|reply| matches!(reply.status, 201 | 409 | 503)), "{outcomes:?}");
            assert_eq!(shop.sold(strategy).await, 1);
        }
        shop.stop().await;
    }

    async fn concurrent_requests_with_one_key_are_charged_once(db: TestDb) {
        let shop = Shop::start(db).await;
        shop.event("gala", 100, json!({})).await;
        for strategy in SAFE_STRATEGIES {
            let body = cart(strategy, "gala", "card_lost_reply");
            let storm = (0..30).map(|turn| shop.buy(turn, "k-1", strategy, &body));
            let replies = join_all(storm).await;
            for reply in &replies {
                let expected = reply.status == 201 || reply.slug() == "purchase-in-progress";
                assert!(expected, "{strategy}: {} {}", reply.status, reply.text);
            }
            let bought = replies.iter().find(|reply| reply.status == 201).expect("one of them drove it");
            assert_eq!(shop.charged(&bought.id()).await, (1, 1000), "{strategy}");
            assert!(shop.buy(0, "k-1", strategy, &body).await.replayed());
        }
        assert_eq!(shop.sold("gala").await, 3);
        shop.stop().await;
    }

    async fn inventory_rejections_keep_their_problem_type(db: TestDb) {
        let shop = Shop::start(db).await;
        shop.event("limited", 100, json!({ "max_per_buyer": 2 })).await;
        shop.event("yen", 100, json!({ "price": { "amount_minor": 100, "currency": "JPY" } })).await;
        let dear = json!({ "price": { "amount_minor": i64::MAX, "currency": "EUR" } });
        shop.event("dear", 100, dear).await;
        let cart = |lines: &[(&str, i64)]| {
            let mut body = order("ann", 1);
            let lines =
                lines.iter().map(|(event, quantity)| json!({ "event_id": event, "quantity": quantity }));
            body["items"] = lines.collect();
            body
        };
        for (key, lines, status, slug) in [
            // The same event on two lines counts as one.
            ("limit", &[("limited", 2), ("limited", 1)][..], 422, "limit-reached"),
            ("mixed", &[("limited", 1), ("yen", 1)], 422, "mixed-currencies"),
            ("nowhere", &[("limited", 1), ("nowhere", 1)], 422, "unknown-event"),
            ("dear", &[("dear", 2)], 400, "invalid-request"),
        ] {
            let reply = shop.buy(0, key, "raft", &cart(lines)).await;
            assert_eq!(reply.outcome(), (status, slug), "{}", reply.text);
            let again = shop.buy(1, key, "raft", &cart(lines)).await;
            assert_eq!((again.text, again.status), (reply.text, status));
        }
        let limit = shop.buy(0, "limit", "raft", &cart(&[("limited", 2), ("limited", 1)])).await.body;
        assert_eq!((&limit["event_id"], &limit["limit"]), (&json!("limited"), &json!(2)));
        let dear = shop.buy(0, "dear", "raft", &cart(&[("dear", 2)])).await.body;
        assert_eq!(dear["errors"][0]["pointer"], "/items");
        assert_eq!(shop.buy(0, "right", "raft", &cart(&[("limited", 2)])).await.status, 201);
        shop.stop().await;
    }

    async fn a_cancelled_purchase_is_refunded_and_the_buyer_may_buy_again(db: TestDb) {
        let shop = Shop::start(db).await;
        let free = json!({ "price": { "amount_minor": 0, "currency": "EUR" }, "max_per_buyer": 1 });
        shop.event("free", 2, free).await;
        shop.event("gala", 2, json!({ "max_per_buyer": 1 })).await;
        // `refunded` is a partial refund that precedes the cancellation.
        for (event, price, refunded) in [("free", 0, 0), ("gala", 1000, 400)] {
            let id = shop.buy(0, event, "raft", &cart("ann", event, "card_ok")).await.id();
            assert_eq!(shop.charged(&id).await, (1, price));
            if refunded > 0 {
                let amount = json!({ "amount_minor": refunded, "currency": "EUR" });
                let refund = http_client().post(format!("{}/v1/payments/{id}/refunds", shop.billing));
                let refund = send(refund.json(&json!({ "id": "part", "amount": amount }))).await;
                assert_eq!(refund.status, 201, "{}", refund.text);
            }
            let more = shop.buy(0, &format!("{event}-2"), "raft", &cart("ann", event, "card_ok")).await;
            assert_eq!(more.slug(), "limit-reached");

            for checkout in urls(&shop.checkout) {
                let cancelled =
                    send(http_client().post(format!("{checkout}/v1/purchases/{id}/cancel"))).await;
                assert_eq!((cancelled.status, cancelled.state()), (200, "cancelled"), "{event}");
            }
            assert_eq!(shop.charged(&id).await, (1, 0));
            let more = shop.buy(0, &format!("{event}-3"), "raft", &cart("ann", event, "card_ok")).await;
            assert_eq!(more.status, 201, "{}", more.text);
            // The seat of the cancelled ticket stays sold.
            assert_eq!(shop.sold(event).await, 2);
            let late = shop.buy(0, &format!("{event}-4"), "raft", &cart("bob", event, "card_ok")).await;
            assert_eq!(late.slug(), "sold-out");
        }
        shop.stop().await;
    }
}
