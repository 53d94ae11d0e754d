//! Checkout, inventory and billing each depend on their lock. Requests go to both instances of one service. The gateway's
//! ledger, or the stock, then says how often the thing happened that must happen once.

use std::time::Duration;

use futures::future::join_all;
use reqwest::{Method, RequestBuilder};
use serde_json::json;
use testkit::{TestDb, eventually, for_each_engine};
use ticketing_types::{EventId, PaymentId};

use crate::support::door::{assert_kept, send};
use crate::support::{AllInOne, Door};

const SOON: Duration = Duration::from_secs(30);
const SERVICES: [&str; 3] = ["checkout", "inventory", "billing"];

/// One thing that must happen once: a purchase under one key, a hold of the last seat, or a payment.
struct Race<'a> {
    door: &'a Door,
    service: &'static str,
    id: EventId,
}

impl<'a> Race<'a> {
    async fn new(door: &'a Door, service: &'static str, name: &str) -> Self {
        let seats = if service == "inventory" { 1 } else { 100 };
        Self { door, service, id: door.event(&format!("{service}-{name}"), seats).await }
    }

    fn port(&self, instance: usize) -> u16 {
        let ports = self.door.ports();
        match self.service {
            "checkout" => ports.checkout[instance % 2],
            "inventory" => ports.inventory[instance % 2],
            _ => ports.billing[instance % 2],
        }
    }

    /// The request to one instance, with `effect` between its read and its write.
    fn request(&self, instance: usize, strategy: &str, effect: &str) -> RequestBuilder {
        let (id, items) = (&self.id, json!([{ "event_id": self.id, "quantity": 1 }]));
        let request = |method, path: &str| self.door.request_on(self.port(instance), method, path);
        let request = match self.service {
            "checkout" => request(Method::POST, "/v1/purchases")
                .header("idempotency-key", id.as_str())
                .header("lock-strategy", "atomic")
                .header("charge-strategy", strategy)
                .json(&json!({ "buyer": "ana", "items": items, "card": "card_ok" })),
            "inventory" => request(Method::PUT, &format!("/v1/holds/{id}-{instance}"))
                .header("lock-strategy", strategy)
                .json(&json!({ "buyer": "ana", "items": items })),
            // With stable keys the gateway would recognise the second charge, and a lock that does nothing would pass.
            _ => request(Method::PUT, &format!("/v1/payments/{id}"))
                .header("payment-key", "fresh")
                .header("charge-strategy", strategy)
                .json(&json!({ "buyer": "ana", "amount": { "amount_minor": 500, "currency": "EUR" }, "card": "card_ok" })),
        };
        request.header("fault", format!("{}.critical-section={effect}", self.service))
    }

    /// How often the card was charged, or the seat was held.
    async fn times(&self) -> i64 {
        match self.service {
            "checkout" => self.door.charges_by_key(&self.id).await.values().sum(),
            "inventory" => {
                self.door.get(&format!("/v1/events/{}", self.id)).await.body["held"].as_i64().unwrap()
            }
            _ => {
                let totals = self.door.ledger(vec![PaymentId::parse(self.id.as_str()).unwrap()]).await;
                totals.iter().map(|totals| totals.authorizations).sum()
            }
        }
    }

    /// How many requests of this instance have finished their read.
    async fn reads(&self, instance: usize) -> u64 {
        let faults = send(self.door.request_on(self.port(instance), Method::GET, "/v1/faults")).await.body;
        faults["points"].as_array().unwrap().iter().map(|point| point["fired"].as_u64().unwrap()).sum()
    }

    /// How many writes both instances have counted as refused.
    async fn refused_writes(&self, strategy: &str) -> u64 {
        let mut count = 0;
        for instance in 0..2 {
            let metrics = self.door.request_on(self.port(instance), Method::GET, "/metrics");
            let metrics = metrics.send().await.unwrap().text().await.unwrap();
            let is_wanted = |line: &&str| {
                line.starts_with("refused_writes_total") && line.contains(&format!("=\"{strategy}\""))
            };
            count += metrics
                .lines()
                .find(is_wanted)
                .map_or(0, |line| line.rsplit(' ').next().unwrap().parse().unwrap());
        }
        count
    }

    async fn wait_for_a_read(&self, instance: usize, before: u64) {
        eventually(SOON, "a read", async || (self.reads(instance).await > before).then_some(())).await;
    }
}

/// Pauses a holder for longer than its session of 5 s lives. Its successor has `effect` between its read and its write.
async fn paused_holder(door: &Door, strategy: &str, effect: &str) -> Vec<i64> {
    join_all(SERVICES.map(async |service| {
        let race = Race::new(door, service, strategy).await;
        let reads = [race.reads(0).await, race.reads(1).await];
        let paused = tokio::spawn(send(race.request(0, strategy, "pause=8s")));
        race.wait_for_a_read(0, reads[0]).await;
        let successor = tokio::spawn(send(race.request(1, strategy, effect)));
        race.wait_for_a_read(1, reads[1]).await;
        assert!(!paused.is_finished(), "{service}: both are inside the section");
        for reply in [paused.await.unwrap(), successor.await.unwrap()] {
            assert!([200, 201, 409].contains(&reply.status), "{service}: {reply:?}");
        }
        assert_eq!(race.refused_writes(strategy).await, u64::from(strategy == "raft"), "{service}");
        race.times().await
    }))
    .await
}

async fn start(db: TestDb) -> AllInOne {
    if db.url().starts_with("postgres") {
        AllInOne::in_database(db).await
    } else {
        AllInOne::on_sqlite().await
    }
}

for_each_engine! {
    async fn twenty_identical_requests_charge_once_only_with_a_protection(db: TestDb) {
        let suite = start(db).await;
        for (strategies, expected) in [
            (&["none"][..], 3..=i64::MAX),
            // One mutex in each of the two instances.
            (&["process"], 2..=2),
            (&["raft"], 1..=1),
            (&["raft-unfenced"], 1..=1),
            (&["unique"], 1..=1),
            (&["raft", "raft", "unique"], 1..=1),
        ] {
            let charges = join_all(["checkout", "billing"].map(async |service| {
                let race = Race::new(&suite.door, service, &strategies.join("-")).await;
                let request = |at: usize| race.request(at, strategies[at % strategies.len()], "delay=1s");
                for reply in join_all((0..20).map(|at| send(request(at)))).await {
                    assert!(reply.status <= 201 || reply.slug() == "purchase-in-progress", "{reply:?}");
                }
                race.times().await
            }))
            .await;
            assert!(charges.iter().all(|times| expected.contains(times)), "{strategies:?} charged {charges:?} times");
        }
        suite.stop().await;
    }

    async fn raft_and_unique_notice_each_other_between_read_and_write(db: TestDb) {
        let suite = start(db).await;
        for (slow, fast) in [("raft", "unique"), ("unique", "raft")] {
            join_all(["checkout", "billing"].map(async |service| {
                let race = Race::new(&suite.door, service, slow).await;
                let reads = race.reads(0).await;
                let slow = tokio::spawn(send(race.request(0, slow, "delay=2s")));
                race.wait_for_a_read(0, reads).await;
                let reply = send(race.request(1, fast, "delay=0ms")).await.is(201);
                assert_eq!(reply.body["charge_strategy"].as_str().or(reply.header("charge-strategy")), Some(fast));
                slow.await.unwrap();
                assert_eq!(race.times().await, 1, "{service}, {fast} first");
            }))
            .await;
        }
        suite.stop().await;
    }

    async fn only_the_fence_refuses_a_paused_holder_that_writes_after_its_successor(db: TestDb) {
        let suite = start(db).await;
        assert_eq!(paused_holder(&suite.door, "raft", "delay=0ms").await, [1; 3]);
        assert_eq!(paused_holder(&suite.door, "raft-unfenced", "delay=0ms").await, [2; 3]);
        suite.stop().await;
    }

    async fn only_a_checked_write_notices_a_paused_holder_that_writes_before_its_successor(db: TestDb) {
        let suite = start(db).await;
        assert_eq!(paused_holder(&suite.door, "raft", "delay=6s").await, [1; 3]);
        assert_eq!(paused_holder(&suite.door, "raft-unfenced", "delay=6s").await, [2; 3]);
        suite.stop().await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_audit_counts_the_second_authorization_of_a_payment_request_that_is_delivered_twice() {
    let suite = AllInOne::on_sqlite().await;
    let door = &suite.door;
    let wider = door.request(Method::PUT, "/v1/faults/billing.critical-section");
    send(wider.json(&json!({ "effect": "delay=500ms" }))).await.is(200);
    for (strategy, key, too_many) in [("none", "fresh", 1), ("raft", "fresh", 0), ("none", "stable", 0)] {
        let event = door.event(&format!("{strategy}-{key}"), 5).await;
        let body =
            json!({ "buyer": "ana", "items": [{ "event_id": event, "quantity": 1 }], "card": "card_ok" });
        let purchase =
            door.purchase(event.as_str(), &body).header("fault", "checkout.payment-request=duplicate");
        send(purchase.header("charge-strategy", strategy).header("payment-key", key)).await.is(201);
        let audit = door.at_rest(&event, SOON).await;
        assert_eq!(audit.double_charged, too_many, "{strategy}, {key}");
        if too_many == 0 {
            assert_kept(&audit);
        }
    }
    suite.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn without_a_majority_each_service_refuses_new_requests_and_answers_retries() {
    let suite = AllInOne::on_sqlite().await;
    let door = &suite.door;
    let earlier = join_all(SERVICES.map(|service| Race::new(door, service, "earlier"))).await;
    for race in &earlier {
        send(race.request(0, "raft", "delay=0ms")).await.is(201);
    }
    for (port, next) in door.ports().lock_clients.into_iter().zip([2, 3, 1]) {
        let cut = door.request_on(port, Method::PUT, &format!("/v1/faults/raft.peer/{next}"));
        send(cut.json(&json!({ "effect": "error=503" }))).await.is(200);
    }
    join_all(earlier.iter().map(async |earlier| {
        let race = Race::new(door, earlier.service, "new").await;
        // Much shorter than the wait for a lock, and than ten refusals one after the other.
        let new =
            (0..20).map(|at| send(race.request(at, "raft", "delay=0ms").timeout(Duration::from_secs(10))));
        let (refused, retry) = tokio::join!(join_all(new), send(earlier.request(0, "raft", "delay=0ms")));
        for reply in refused {
            reply.problem(503, "lock-unavailable");
        }
        assert!(retry.status <= 201, "{retry:?}");
        assert_eq!((race.times().await, earlier.times().await), (0, 1), "{}", race.service);
    }))
    .await;
    suite.stop().await;
}
