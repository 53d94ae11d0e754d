//! Checkout, inventory and billing each need their own lock. The tests race requests across both instances of
//! one service, then count the resulting charges or held seats.

use std::time::Duration;

use futures::future::join_all;
use reqwest::{Method, RequestBuilder};
use serde_json::json;
use testkit::{Breakpoint, DEADLINE, StallWatch, TestDb, eventually, for_each_engine};
use ticketing_types::{EventId, PaymentId};

use crate::support::client::{assert_audit_passes, cart, local_url, send, send_retrying};
use crate::support::{AllInOne, ApiClient};

const SERVICES: [&str; 3] = ["checkout", "inventory", "billing"];
/// For a test that waits until a lock expires. Shorter sessions also expire when a busy machine stalls for a
/// second.
const SHORT_TTL: Duration = Duration::from_secs(3);
const LONG_TTL: Duration = Duration::from_secs(30);

async fn start_shop(db: TestDb, session_ttl: Duration) -> AllInOne {
    AllInOne::start(Some(db), |config| {
        config.session_ttl = session_ttl;
        // With fresh keys, a call that times out on a busy machine would charge again.
        config.gateway_timeout = Some(Duration::from_secs(5));
    })
    .await
}

/// An operation that must take effect once: a purchase under one key, a hold on the last seat, or a payment.
struct Race<'a> {
    api: &'a ApiClient,
    service: &'static str,
    id: EventId,
}

impl<'a> Race<'a> {
    async fn new(api: &'a ApiClient, service: &'static str, name: &str) -> Self {
        let seats = if service == "inventory" { 1 } else { 100 };
        Self { api, service, id: api.event(&format!("{service}-{name}"), seats).await }
    }

    fn port(&self, instance: usize) -> u16 {
        let ports = self.api.ports();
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
        let request = |method, path: &str| self.api.request_on(self.port(instance), method, path);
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
    async fn effect_count(&self) -> i64 {
        match self.service {
            "checkout" => self.api.charges_by_key(&self.id).await.values().sum(),
            "inventory" => {
                self.api.get(&format!("/v1/events/{}", self.id)).await.body["held"].as_i64().unwrap()
            }
            _ => {
                let totals = self.api.ledger(vec![PaymentId::parse(self.id.as_str()).unwrap()]).await;
                totals.iter().map(|totals| totals.authorizations).sum()
            }
        }
    }

    /// Returns the sum of both instances' `refused_writes_total` for `strategy`.
    async fn refused_writes(&self, strategy: &str) -> u64 {
        let mut count = 0;
        for instance in 0..2 {
            let metrics = self.api.request_on(self.port(instance), Method::GET, "/metrics");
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
enum FirstWriter {
    PausedHolder,
    Successor,
}

/// In each service, pauses a holder after its read until its lock has expired and its successor has also
/// read, then lets both write. Returns how often the operation took effect in each service.
async fn paused_holder(api: &ApiClient, strategy: &str, first: FirstWriter) -> Vec<i64> {
    join_all(SERVICES.map(async |service| {
        let race = Race::new(api, service, strategy).await;
        let watch = StallWatch::start();
        let mut holders = Vec::new();
        for (instance, stop) in [
            Breakpoint::pausing_at(&[local_url(race.port(0))], &race.point()).await,
            Breakpoint::at(&[local_url(race.port(1))], &race.point()).await,
        ]
        .into_iter()
        .enumerate()
        {
            let request = tokio::spawn(send_retrying(stop.holds(race.request(instance, strategy))));
            stop.reached_by(1).await;
            holders.push((stop, request));
        }
        if first == FirstWriter::Successor {
            holders.reverse();
        }
        let mut requests = Vec::new();
        for (stop, request) in holders {
            stop.release().await;
            // A request whose write was rejected may not finish yet, because it waits for the other's lock.
            let has_written = async || request.is_finished() || race.refused_writes(strategy).await > 0;
            eventually(DEADLINE, "a write", async || has_written().await.then_some(())).await;
            requests.push(request);
        }
        for request in requests {
            let reply = request.await.unwrap();
            assert!([200, 201, 409].contains(&reply.status), "{service}: {reply:?}");
        }
        let refused = race.refused_writes(strategy).await;
        // A machine stall also expires the successor's session. The first holder can then reacquire the lock,
        // and the successor's write must be rejected too.
        let both_lost_their_locks =
            refused == 2 && first == FirstWriter::PausedHolder && watch.has_seen_a_stall();
        let expected = match strategy {
            "raft" if both_lost_their_locks => 2,
            "raft" => 1,
            _ => 0,
        };
        assert_eq!(refused, expected, "{service}");
        race.effect_count().await
    }))
    .await
}

/// Sends twenty identical requests, with these strategies in turn. The first `inside` of them wait for each
/// other between their read and their write. Returns how often the card was charged.
async fn twenty_at_once(api: &ApiClient, service: &'static str, strategies: &[&str], inside: u64) -> i64 {
    let race = Race::new(api, service, &strategies.join("-")).await;
    let stop = api.breakpoint(&race.point()).await;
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
    race.effect_count().await
}

for_each_engine! {
    on_postgres: #[thorough::only];

    async fn twenty_identical_requests_charge_once_only_with_a_protection(db: TestDb) {
        let shop = start_shop(db, LONG_TTL).await;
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
                    .map(|service| twenty_at_once(&shop.api, service, strategies, inside)),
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
        let shop = start_shop(db, LONG_TTL).await;
        for (slow, fast) in [("raft", "unique"), ("unique", "raft")] {
            join_all(["checkout", "billing"].map(async |service| {
                let race = Race::new(&shop.api, service, slow).await;
                let stop = shop.api.breakpoint(&race.point()).await;
                let slow = tokio::spawn(send_retrying(stop.holds(race.request(0, slow))));
                stop.reached_by(1).await;
                let reply = send_retrying(race.request(1, fast)).await.is(201);
                assert_eq!(
                    reply.body["charge_strategy"].as_str().or(reply.header("charge-strategy")),
                    Some(fast)
                );
                stop.release().await;
                slow.await.unwrap();
                assert_eq!(race.effect_count().await, 1, "{service}, {fast} first");
            }))
            .await;
        }
        shop.stop().await;
    }

    async fn only_the_fence_rejects_a_paused_holder_that_writes_after_its_successor(db: TestDb) {
        let shop = start_shop(db, SHORT_TTL).await;
        assert_eq!(paused_holder(&shop.api, "raft", FirstWriter::Successor).await, [1; 3]);
        assert_eq!(paused_holder(&shop.api, "raft-unfenced", FirstWriter::Successor).await, [2; 3]);
        shop.stop().await;
    }

    async fn only_a_checked_write_notices_a_paused_holder_that_writes_before_its_successor(db: TestDb) {
        let shop = start_shop(db, SHORT_TTL).await;
        assert_eq!(paused_holder(&shop.api, "raft", FirstWriter::PausedHolder).await, [1; 3]);
        assert_eq!(paused_holder(&shop.api, "raft-unfenced", FirstWriter::PausedHolder).await, [2; 3]);
        shop.stop().await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_audit_counts_the_second_authorization_of_a_payment_request_that_is_delivered_twice() {
    let shop = start_shop(testkit::sqlite(), LONG_TTL).await;
    let api = &shop.api;
    for (strategy, key, inside, too_many) in
        [("none", "fresh", 2, 1), ("raft", "fresh", 1, 0), ("none", "stable", 2, 0)]
    {
        let event = api.event(&format!("{strategy}-{key}"), 5).await;
        let stop = api.breakpoint("billing.critical-section").await;
        let purchase = stop.holds(api.purchase(event.as_str(), &cart("ana", "card_ok", &[event.as_str()])));
        let purchase = purchase.header("fault", "checkout.payment-request=duplicate");
        let purchase = tokio::spawn(send_retrying(
            purchase.header("charge-strategy", strategy).header("payment-key", key),
        ));
        stop.reached_by(inside).await;
        stop.release().await;
        purchase.await.unwrap().is(201);
        let audit = api.settled_audit(&event).await;
        assert_eq!(audit.double_charged, too_many, "{strategy}, {key}");
        if too_many == 0 {
            assert_audit_passes(&audit);
        }
    }
    shop.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn without_a_quorum_each_service_rejects_new_requests_but_replays_retries() {
    let shop = start_shop(testkit::sqlite(), LONG_TTL).await;
    let api = &shop.api;
    let earlier = join_all(SERVICES.map(|service| Race::new(api, service, "earlier"))).await;
    for race in &earlier {
        send_retrying(race.request(0, "raft")).await.is(201);
    }
    for (port, next) in api.ports().lock_clients.into_iter().zip([2, 3, 1]) {
        let cut = api.request_on(port, Method::PUT, &format!("/v1/faults/raft.peer/{next}"));
        send_retrying(cut.json(&json!({ "effect": "error=503" }))).await.is(200);
    }
    join_all(earlier.iter().map(async |earlier| {
        let race = Race::new(api, earlier.service, "new").await;
        // Shorter than both the lock wait timeout (30 s) and ten sequential rejections (40 s).
        let new = (0..20).map(|at| send(race.request(at, "raft").timeout(Duration::from_secs(25))));
        let (refused, retry) = tokio::join!(join_all(new), send(earlier.request(0, "raft")));
        for reply in refused {
            reply.problem(503, "lock-unavailable");
        }
        assert!(retry.status <= 201, "{retry:?}");
        assert_eq!((race.effect_count().await, earlier.effect_count().await), (0, 1), "{}", race.service);
    }))
    .await;
    shop.stop().await;
}
