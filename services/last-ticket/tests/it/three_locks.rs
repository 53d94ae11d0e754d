//! Checkout, inventory and billing each depend on their lock. Requests go to both instances of one service.
//! The gateway's ledger, or the stock, then says how often the thing happened that must happen once.

use std::time::Duration;

use futures::future::join_all;
use reqwest::{Method, RequestBuilder};
use serde_json::json;
use testkit::{Breakpoint, DEADLINE, StallWatch, TestDb, eventually, for_each_engine};
use ticketing_types::{EventId, PaymentId};

use crate::support::client::{assert_kept, cart, on, send, send_retrying};
use crate::support::{AllInOne, Door};

const SERVICES: [&str; 3] = ["checkout", "inventory", "billing"];
/// For a test that waits until a lock expires. Shorter sessions also expire when a busy machine stalls for a
/// second.
const SHORT_SESSIONS: Duration = Duration::from_secs(3);
const LONG_SESSIONS: Duration = Duration::from_secs(30);

async fn start_shop(db: TestDb, session_ttl: Duration) -> AllInOne {
    AllInOne::start(Some(db), |config| {
        config.session_ttl = session_ttl;
        // With fresh keys, a call that times out on a busy machine would charge again.
        config.gateway_timeout = Some(Duration::from_secs(5));
    })
    .await
}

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

    /// The fault point between the read and the write.
    fn point(&self) -> String {
        format!("{}.critical-section", self.service)
    }

    /// The request to one instance.
    fn request(&self, instance: usize, strategy: &str) -> RequestBuilder {
        let (id, items) = (&self.id, json!([{ "event_id": self.id, "quantity": 1 }]));
        let request = |method, path: &str| self.door.request_on(self.port(instance), method, path);
        match self.service {
            "checkout" => request(Method::POST, "/v1/purchases")
                .header("idempotency-key", id.as_str())
                .header("lock-strategy", "atomic")
                .header("charge-strategy", strategy)
                .json(&json!({ "buyer": "ana", "items": items, "card": "card_ok" })),
            "inventory" => request(Method::PUT, &format!("/v1/holds/{id}-{instance}"))
                .header("lock-strategy", strategy)
                .json(&json!({ "buyer": "ana", "items": items })),
            // With stable keys the gateway would recognise the second charge, and a lock that does nothing
            // would pass.
            _ => request(Method::PUT, &format!("/v1/payments/{id}"))
                .header("payment-key", "fresh")
                .header("charge-strategy", strategy)
                .json(&json!({
                    "buyer": "ana",
                    "amount": { "amount_minor": 500, "currency": "EUR" },
                    "card": "card_ok"
                })),
        }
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
}

/// Which of two holders writes first.
#[derive(Clone, Copy, PartialEq)]
enum First {
    PausedHolder,
    Successor,
}

/// In each service, pauses a holder behind its read until its lock has expired and its successor has read,
/// too. Then lets both write. Returns how often the thing has happened in each service.
async fn paused_holder(door: &Door, strategy: &str, first: First) -> Vec<i64> {
    join_all(SERVICES.map(async |service| {
        let race = Race::new(door, service, strategy).await;
        let watch = StallWatch::start();
        let mut holders = Vec::new();
        for (instance, stop) in [
            Breakpoint::pausing_at(&[on(race.port(0))], &race.point()).await,
            Breakpoint::at(&[on(race.port(1))], &race.point()).await,
        ]
        .into_iter()
        .enumerate()
        {
            let request = tokio::spawn(send_retrying(stop.holds(race.request(instance, strategy))));
            stop.reached_by(1).await;
            holders.push((stop, request));
        }
        if first == First::Successor {
            holders.reverse();
        }
        let mut requests = Vec::new();
        for (stop, request) in holders {
            stop.release().await;
            // A request whose write was refused may wait for the lock of the other one.
            let has_written = async || request.is_finished() || race.refused_writes(strategy).await > 0;
            eventually(DEADLINE, "a write", async || has_written().await.then_some(())).await;
            requests.push(request);
        }
        for request in requests {
            let reply = request.await.unwrap();
            assert!([200, 201, 409].contains(&reply.status), "{service}: {reply:?}");
        }
        let refused = race.refused_writes(strategy).await;
        // A stall ends the session of the successor, too. The first holder can then take the lock again, and
        // the successor's write must be refused as well.
        let both_lost_their_locks = refused == 2 && first == First::PausedHolder && watch.has_seen_a_stall();
        let expected = match strategy {
            "raft" if both_lost_their_locks => 2,
            "raft" => 1,
            _ => 0,
        };
        assert_eq!(refused, expected, "{service}");
        race.times().await
    }))
    .await
}

/// Sends twenty identical requests, with these strategies in turn. The first `inside` of them wait for each
/// other between their read and their write. Returns how often the card was charged.
async fn twenty_at_once(door: &Door, service: &'static str, strategies: &[&str], inside: u64) -> i64 {
    let race = Race::new(door, service, &strategies.join("-")).await;
    let stop = door.breakpoint(&race.point()).await;
    // If a lock did not exclude the other requests, the delay would give them time to enter.
    let request = |at: usize| {
        let request = stop.holds(race.request(at, strategies[at % strategies.len()]));
        tokio::spawn(send_retrying(request.header("fault", format!("{}=delay=100ms", race.point()))))
    };
    let requests: Vec<_> = (0..20).map(request).collect();
    stop.reached_by(inside).await;
    stop.release().await;
    for request in requests {
        let reply = request.await.unwrap();
        assert!(reply.status <= 201 || reply.slug() == "purchase-in-progress", "{reply:?}");
    }
    race.times().await
}

for_each_engine! {
    on_postgres: #[thorough::only];

    async fn twenty_identical_requests_charge_once_only_with_a_protection(db: TestDb) {
        let shop = start_shop(db, LONG_SESSIONS).await;
        for (strategies, inside, expected) in [
            (&["none"][..], 3, 3..=i64::MAX),
            // One mutex in each of the two instances.
            (&["process"], 2, 2..=2),
            (&["raft"], 1, 1..=1),
            (&["raft-unfenced"], 1, 1..=1),
            (&["unique"], 3, 1..=1),
            (&["raft", "raft", "unique"], 3, 1..=1),
        ] {
            let charges = join_all(
                ["checkout", "billing"]
                    .map(|service| twenty_at_once(&shop.door, service, strategies, inside)),
            )
            .await;
            assert!(
                charges.iter().all(|times| expected.contains(times)),
                "{strategies:?} charged {charges:?} times"
            );
        }
        shop.stop().await;
    }

    async fn raft_and_unique_notice_each_other_between_read_and_write(db: TestDb) {
        let shop = start_shop(db, LONG_SESSIONS).await;
        for (slow, fast) in [("raft", "unique"), ("unique", "raft")] {
            join_all(["checkout", "billing"].map(async |service| {
                let race = Race::new(&shop.door, service, slow).await;
                let stop = shop.door.breakpoint(&race.point()).await;
                let slow = tokio::spawn(send_retrying(stop.holds(race.request(0, slow))));
                stop.reached_by(1).await;
                let reply = send_retrying(race.request(1, fast)).await.is(201);
                assert_eq!(
                    reply.body["charge_strategy"].as_str().or(reply.header("charge-strategy")),
                    Some(fast)
                );
                stop.release().await;
                slow.await.unwrap();
                assert_eq!(race.times().await, 1, "{service}, {fast} first");
            }))
            .await;
        }
        shop.stop().await;
    }

    async fn only_the_fence_refuses_a_paused_holder_that_writes_after_its_successor(db: TestDb) {
        let shop = start_shop(db, SHORT_SESSIONS).await;
        assert_eq!(paused_holder(&shop.door, "raft", First::Successor).await, [1; 3]);
        assert_eq!(paused_holder(&shop.door, "raft-unfenced", First::Successor).await, [2; 3]);
        shop.stop().await;
    }

    async fn only_a_checked_write_notices_a_paused_holder_that_writes_before_its_successor(db: TestDb) {
        let shop = start_shop(db, SHORT_SESSIONS).await;
        assert_eq!(paused_holder(&shop.door, "raft", First::PausedHolder).await, [1; 3]);
        assert_eq!(paused_holder(&shop.door, "raft-unfenced", First::PausedHolder).await, [2; 3]);
        shop.stop().await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_audit_counts_the_second_authorization_of_a_payment_request_that_is_delivered_twice() {
    let shop = start_shop(testkit::sqlite(), LONG_SESSIONS).await;
    let door = &shop.door;
    for (strategy, key, inside, too_many) in
        [("none", "fresh", 2, 1), ("raft", "fresh", 1, 0), ("none", "stable", 2, 0)]
    {
        let event = door.event(&format!("{strategy}-{key}"), 5).await;
        let stop = door.breakpoint("billing.critical-section").await;
        let purchase = stop.holds(door.purchase(event.as_str(), &cart("ana", "card_ok", &[event.as_str()])));
        let purchase = purchase.header("fault", "checkout.payment-request=duplicate");
        let purchase = tokio::spawn(send_retrying(
            purchase.header("charge-strategy", strategy).header("payment-key", key),
        ));
        stop.reached_by(inside).await;
        stop.release().await;
        purchase.await.unwrap().is(201);
        let audit = door.at_rest(&event).await;
        assert_eq!(audit.double_charged, too_many, "{strategy}, {key}");
        if too_many == 0 {
            assert_kept(&audit);
        }
    }
    shop.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn without_a_majority_each_service_refuses_new_requests_and_answers_retries() {
    let shop = start_shop(testkit::sqlite(), LONG_SESSIONS).await;
    let door = &shop.door;
    let earlier = join_all(SERVICES.map(|service| Race::new(door, service, "earlier"))).await;
    for race in &earlier {
        send_retrying(race.request(0, "raft")).await.is(201);
    }
    for (port, next) in door.ports().lock_clients.into_iter().zip([2, 3, 1]) {
        let cut = door.request_on(port, Method::PUT, &format!("/v1/faults/raft.peer/{next}"));
        send_retrying(cut.json(&json!({ "effect": "error=503" }))).await.is(200);
    }
    join_all(earlier.iter().map(async |earlier| {
        let race = Race::new(door, earlier.service, "new").await;
        // Shorter than the wait for a lock (30 s), and than ten refusals one after the other (40 s).
        let new = (0..20).map(|at| send(race.request(at, "raft").timeout(Duration::from_secs(25))));
        let (refused, retry) = tokio::join!(join_all(new), send(earlier.request(0, "raft")));
        for reply in refused {
            reply.problem(503, "lock-unavailable");
        }
        assert!(retry.status <= 201, "{retry:?}");
        assert_eq!((race.times().await, earlier.times().await), (0, 1), "{}", race.service);
    }))
    .await;
    shop.stop().await;
}
