//! Checkout with the real inventory and billing (two instances each), the gateway, and a one-member lock
//! cluster.

use std::collections::BTreeMap;

use checkout::Config;
use futures::future::join_all;
use guard::GuardArgs;
use reqwest::Method;
use serde_json::{Value, json};
use service_kit::args::ServiceArgs;
use service_kit::args::defaults;
use service_kit::server::Running;
use testkit::{
    DEADLINE, LockCluster, Reply, TestDb, eventually, for_each_engine, http_client, send, wait_ready,
};
use tokio_util::sync::CancellationToken;

use crate::shop::order;

/// Strategies that never oversell, and need no external server.
const SAFE_STRATEGIES: [&str; 3] = ["raft", "atomic", "optimistic"];

/// The default ticket price, in cents.
const PRICE_MINOR: i64 = 1000;
const CHARGED_ONCE: Charges = Charges { captures: 1, net_minor: PRICE_MINOR };
const NOT_CHARGED: Charges = Charges { captures: 0, net_minor: 0 };

/// What the payment gateway's ledger shows for one purchase.
#[derive(Debug, PartialEq)]
struct Charges {
    captures: i64,
    /// The captured amount minus the refunds.
    net_minor: i64,
}

/// All services, running in the test's process.
struct Shop {
    checkout: Vec<Running>,
    others: Vec<Running>,
    cluster: LockCluster,
    gateway_url: String,
    inventory_url: String,
    billing_url: String,
    shutdown: CancellationToken,
    _db: TestDb,
}

fn urls(instances: &[Running]) -> Vec<String> {
    instances.iter().map(|instance| format!("http://{}", instance.addr)).collect()
}

impl Shop {
    async fn start(db: TestDb) -> Self {
        let shutdown = CancellationToken::new();
        let cluster = LockCluster::start(1).await;
        wait_ready(DEADLINE, &cluster.url(0)).await;
        let service =
            |name: &str, instance: u8| ServiceArgs::new(format!("{name}-{instance}"), db.url_for(name));
        let mut guard: GuardArgs = defaults();
        guard.cluster.lock_urls = cluster.urls();

        let gateway = card_gateway::Config { service: service("gateway", 1), ..defaults() };
        let gateway = card_gateway::start(gateway, shutdown.clone()).await.unwrap();
        let gateway_url = format!("http://{}", gateway.addr);

        let mut inventory = Vec::new();
        let mut billing = Vec::new();
        let mut checkout = Vec::new();
        for n in 1..=2 {
            let config =
                inventory::Config { service: service("inventory", n), guard: guard.clone(), ..defaults() };
            inventory.push(inventory::start(config, shutdown.clone()).await.unwrap());
            let config = billing::Config {
                service: service("billing", n),
                gateway_urls: vec![gateway_url.clone()],
                ..defaults()
            };
            billing.push(billing::start(config, shutdown.clone()).await.unwrap());
        }
        for n in 1..=2 {
            let config = Config {
                service: service("checkout", n),
                inventory_urls: urls(&inventory),
                billing_urls: urls(&billing),
                ..defaults()
            };
            checkout.push(checkout::start(config, shutdown.clone()).await.unwrap());
        }

        Self {
            gateway_url,
            inventory_url: urls(&inventory)[0].clone(),
            billing_url: urls(&billing)[0].clone(),
            checkout,
            cluster,
            others: inventory.into_iter().chain(billing).chain([gateway]).collect(),
            shutdown,
            _db: db,
        }
    }

    async fn create_event(&self, id: &str, capacity: u32, overrides: Value) {
        let mut event = json!({
            "id": id, "name": id, "capacity": capacity,
            "price": { "amount_minor": PRICE_MINOR, "currency": "EUR" },
        });
        event.as_object_mut().unwrap().extend(overrides.as_object().unwrap().clone());
        let url = format!("{}/v1/events", self.inventory_url);
        let created = send(http_client().post(url).json(&event)).await;
        assert_eq!(created.status, 201, "{}", created.text);
    }

    /// Sends a purchase request. Consecutive indexes alternate between the checkout instances.
    async fn buy(&self, request_index: usize, key: &str, strategy: &str, body: &Value) -> Reply {
        let url = format!("{}/v1/purchases", urls(&self.checkout)[request_index % self.checkout.len()]);
        let request = http_client().request(Method::POST, url).json(body);
        send(request.header("idempotency-key", key).header("lock-strategy", strategy)).await
    }

    async fn sold(&self, event: &str) -> i64 {
        let url = format!("{}/v1/events/{event}", self.inventory_url);
        send(http_client().get(url)).await.body["sold"].as_i64().unwrap()
    }

    /// Waits for any pending capture, and then reads the purchase's totals from the ledger.
    async fn charged(&self, id: &str) -> Charges {
        eventually(DEADLINE, "the end of the payment", async || {
            let payment = send(http_client().get(format!("{}/v1/payments/{id}", self.billing_url))).await;
            (payment.body["status"] != "authorized").then_some(())
        })
        .await;

        let url = format!("{}/v1/ledger/lookup", self.gateway_url);
        let ledger = send(http_client().post(url).json(&json!({ "references": [id] }))).await.body;
        let totals = &ledger["totals"][0];
        let number = |name: &str| totals[name].as_i64().unwrap_or(0);
        Charges {
            captures: number("captures"),
            net_minor: number("captured_minor") - number("refunded_minor"),
        }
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

fn count_by_status_and_slug(replies: &[Reply]) -> BTreeMap<(u16, &str), usize> {
    let mut outcomes = BTreeMap::new();
    for reply in replies {
        *outcomes.entry(reply.outcome()).or_insert(0) += 1;
    }
    outcomes
}

for_each_engine! {
    on_postgres: #[ignore = "slow"];

    async fn every_card_is_charged_once_or_not_at_all(db: TestDb) {
        let shop = Shop::start(db).await;
        shop.create_event("gala", 100, json!({})).await;

        join_all(SAFE_STRATEGIES.map(async |strategy| {
            let cards = ["card_ok", "card_slow", "card_lost_reply", "card_flaky", "card_declined"];
            let requests = cards.into_iter().enumerate().map(|(request_index, card)| {
                let key = format!("{strategy}-{card}");
                let shop = &shop;
                let body = cart("ann", "gala", card);
                async move { (card, shop.buy(request_index, &key, strategy, &body).await) }
            });
            for (card, reply) in join_all(requests).await {
                let id = reply.id();
                if card == "card_declined" {
                    assert_eq!(reply.slug(), "payment-declined", "{strategy} {card}: {}", reply.text);
                    assert_eq!(shop.charged(&id).await, NOT_CHARGED, "{strategy} {card}");
                } else {
                    assert_eq!(reply.status, 201, "{strategy} {card}: {}", reply.text);
                    assert_eq!(shop.charged(&id).await, CHARGED_ONCE, "{strategy} {card}");
                }
            }
        }))
        .await;

        // Four of the five cards buy a ticket under each of the three strategies.
        assert_eq!(shop.sold("gala").await, 12);
        shop.stop().await;
    }

    async fn the_last_ticket_is_sold_once(db: TestDb) {
        let shop = Shop::start(db).await;
        for strategy in SAFE_STRATEGIES {
            // The strategy's name also serves as the event id and the idempotency key.
            shop.create_event(strategy, 1, json!({})).await;
            let burst = (0..20).map(|n| {
                let shop = &shop;
                async move {
                    let body = cart(&format!("buyer-{n}"), strategy, "card_ok");
                    shop.buy(n, strategy, strategy, &body).await
                }
            });
            let replies = join_all(burst).await;

            let outcomes = count_by_status_and_slug(&replies);
            let sale = (201, "");
            assert_eq!(outcomes.get(&sale), Some(&1), "{strategy}: {outcomes:?}");
            assert!(replies.iter().all(|reply| matches!(reply.status, 201 | 409 | 503)), "{outcomes:?}");
            assert_eq!(shop.sold(strategy).await, 1);
        }
        shop.stop().await;
    }

    async fn concurrent_requests_with_one_key_are_charged_once(db: TestDb) {
        let shop = Shop::start(db).await;
        shop.create_event("gala", 100, json!({})).await;
        for strategy in SAFE_STRATEGIES {
            let body = cart(strategy, "gala", "card_lost_reply");
            let requests = (0..30).map(|request_index| shop.buy(request_index, "k-1", strategy, &body));
            let replies = join_all(requests).await;

            for reply in &replies {
                let is_expected = reply.status == 201 || reply.slug() == "purchase-in-progress";
                assert!(is_expected, "{strategy}: {} {}", reply.status, reply.text);
            }
            let bought = replies.iter().find(|reply| reply.status == 201).expect("one request succeeds");
            assert_eq!(shop.charged(&bought.id()).await, CHARGED_ONCE, "{strategy}");
            assert!(shop.buy(0, "k-1", strategy, &body).await.replayed());
        }

        // Each strategy has sold one ticket.
        assert_eq!(shop.sold("gala").await, 3);
        shop.stop().await;
    }

    async fn inventory_rejections_keep_their_problem_type(db: TestDb) {
        let shop = Shop::start(db).await;
        shop.create_event("limited", 100, json!({ "max_per_buyer": 2 })).await;
        shop.create_event("yen", 100, json!({ "price": { "amount_minor": 100, "currency": "JPY" } })).await;
        let expensive = json!({ "price": { "amount_minor": i64::MAX, "currency": "EUR" } });
        shop.create_event("dear", 100, expensive).await;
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
            let replay = shop.buy(1, key, "raft", &cart(lines)).await;
            assert_eq!(replay.text, reply.text);
            assert_eq!(replay.status, status);
        }

        // The errors keep inventory's details.
        let limit = shop.buy(0, "limit", "raft", &cart(&[("limited", 2), ("limited", 1)])).await.body;
        assert_eq!(limit["event_id"], json!("limited"));
        assert_eq!(limit["limit"], json!(2));
        let expensive = shop.buy(0, "dear", "raft", &cart(&[("dear", 2)])).await.body;
        assert_eq!(expensive["errors"][0]["pointer"], "/items");
        assert_eq!(shop.buy(0, "right", "raft", &cart(&[("limited", 2)])).await.status, 201);
        shop.stop().await;
    }

    async fn a_cancelled_purchase_is_refunded_and_the_buyer_may_buy_again(db: TestDb) {
        let shop = Shop::start(db).await;
        let free = json!({ "price": { "amount_minor": 0, "currency": "EUR" }, "max_per_buyer": 1 });
        shop.create_event("free", 2, free).await;
        shop.create_event("gala", 2, json!({ "max_per_buyer": 1 })).await;

        for (event, price, earlier_refund) in [("free", 0, 0), ("gala", PRICE_MINOR, 400)] {
            let id = shop.buy(0, event, "raft", &cart("ann", event, "card_ok")).await.id();
            assert_eq!(shop.charged(&id).await, Charges { captures: 1, net_minor: price });
            if earlier_refund > 0 {
                let amount = json!({ "amount_minor": earlier_refund, "currency": "EUR" });
                let refund = http_client().post(format!("{}/v1/payments/{id}/refunds", shop.billing_url));
                let refund = send(refund.json(&json!({ "id": "part", "amount": amount }))).await;
                assert_eq!(refund.status, 201, "{}", refund.text);
            }
            let second = shop.buy(0, &format!("{event}-2"), "raft", &cart("ann", event, "card_ok")).await;
            assert_eq!(second.slug(), "limit-reached");

            // Cancelling at both instances refunds the rest once.
            for checkout in urls(&shop.checkout) {
                let cancelled =
                    send(http_client().post(format!("{checkout}/v1/purchases/{id}/cancel"))).await;
                assert_eq!(cancelled.status, 200, "{event}");
                assert_eq!(cancelled.state(), "cancelled", "{event}");
            }
            assert_eq!(shop.charged(&id).await, Charges { captures: 1, net_minor: 0 });

            let third = shop.buy(0, &format!("{event}-3"), "raft", &cart("ann", event, "card_ok")).await;
            assert_eq!(third.status, 201, "{}", third.text);
            // The seat of the cancelled ticket stays sold.
            assert_eq!(shop.sold(event).await, 2);
            let late = shop.buy(0, &format!("{event}-4"), "raft", &cart("bob", event, "card_ok")).await;
            assert_eq!(late.slug(), "sold-out");
        }
        shop.stop().await;
    }
}
