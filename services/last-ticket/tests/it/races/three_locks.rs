//! Checkout, inventory and billing each need their own lock. The tests race requests across both instances of
//! one service, then count the resulting charges or held seats.
//!
//! A request selects its strategy: `raft` (the distributed lock and a fenced write), `raft-unfenced` (that
//! lock alone), `process` (a mutex per instance), `unique` (a unique key in the database) or `none`.

use std::fmt;
use std::time::Duration;

use futures::future::join_all;
use reqwest::{Method, RequestBuilder};
use serde_json::json;
use testkit::{Breakpoint, DEADLINE, StallWatch, TestDb, eventually, for_each_engine};
use ticketing_types::{EventId, PaymentId};

use crate::support::client::{assert_audit_passes, cart, local_url, send, send_retrying};
use crate::support::{AllInOne, ApiClient};

const SERVICES: [Service; 3] = [Service::Checkout, Service::Inventory, Service::Billing];
/// The services whose race can charge a card twice.
const CHARGING_SERVICES: [Service; 2] = [Service::Checkout, Service::Billing];
/// For a test that waits until a lock expires. Shorter sessions also expire when a busy machine stalls for a
/// second.
const SHORT_TTL: Duration = Duration::from_secs(3);
const LONG_TTL: Duration = Duration::from_secs(30);

#[derive(Clone, Copy, PartialEq)]
enum Service {
    Checkout,
    Inventory,
    Billing,
}

impl fmt::Display for Service {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Checkout => "checkout",
            Self::Inventory => "inventory",
            Self::Billing => "billing",
        })
    }
}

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
    service: Service,
    /// The event's id, which also serves as the idempotency key and the payment id.
    id: EventId,
}

impl<'a> Race<'a> {
    async fn new(api: &'a ApiClient, service: Service, name: &str) -> Self {
        let seats = if service == Service::Inventory { 1 } else { 100 };
        Self { api, service, id: api.event(&format!("{service}-{name}"), seats).await }
    }

    /// Returns an instance's port. Consecutive numbers alternate between the service's two instances.
    fn port(&self, instance: usize) -> u16 {
        let ports = self.api.ports();
        match self.service {
            Service::Checkout => ports.checkout[instance % 2],
            Service::Inventory => ports.inventory[instance % 2],
            Service::Billing => ports.billing[instance % 2],
        }
    }

    /// The fault point between the read and the write.
    fn point(&self) -> String {
        format!("{}.critical-section", self.service)
    }

    /// The request to one instance.
    fn request(&self, instance: usize, strategy: &str) -> RequestBuilder {
        let id = &self.id;
        let items = json!([{ "event_id": id, "quantity": 1 }]);
        let request = |method, path: &str| self.api.request_on(self.port(instance), method, path);
        match self.service {
            Service::Checkout => request(Method::POST, "/v1/purchases")
                .header("idempotency-key", id.as_str())
                .header("lock-strategy", "atomic")
                .header("charge-strategy", strategy)
                .json(&json!({ "buyer": "ana", "items": items, "card": "card_ok" })),
            Service::Inventory => request(Method::PUT, &format!("/v1/holds/{id}-{instance}"))
                .header("lock-strategy", strategy)
                .json(&json!({ "buyer": "ana", "items": items })),
            // With stable keys the gateway would recognise the second charge, and a lock that does nothing
            // would pass.
            Service::Billing => request(Method::PUT, &format!("/v1/payments/{id}"))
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
            Service::Checkout => self.api.charges_by_key(&self.id).await.values().sum(),
            Service::Inventory => {
                self.api.get(&format!("/v1/events/{}", self.id)).await.body["held"].as_i64().unwrap()
            }
            Service::Billing => {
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
            let is_counter = |line: &&str| {
                line.starts_with("refused_writes_total") && line.contains(&format!("=\"{strategy}\""))
            };
            if let Some(line) = metrics.lines().find(is_counter) {
                let value = line.rsplit(' ').next().unwrap();
                count += value.parse::<u64>().unwrap();
            }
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

/// Runs [`paused_holder_in`] in all services at once. Returns how often each one's operation took effect.
async fn paused_holder(api: &ApiClient, strategy: &str, first: FirstWriter) -> Vec<i64> {
    join_all(SERVICES.map(|service| paused_holder_in(api, service, strategy, first))).await
}

/// Pauses a lock holder after its read until its lock has expired and its successor has also read, then lets
/// both write. Returns how often the operation took effect.
async fn paused_holder_in(api: &ApiClient, service: Service, strategy: &str, first: FirstWriter) -> i64 {
    let race = Race::new(api, service, strategy).await;
    let watch = StallWatch::start();

    // `pausing_at` also stops the holder's keep-alives. The successor arrives once that lock has expired.
    let breakpoints = [
        Breakpoint::pausing_at(&[local_url(race.port(0))], &race.point()).await,
        Breakpoint::at(&[local_url(race.port(1))], &race.point()).await,
    ];
    let mut holders = Vec::new();
    for (instance, breakpoint) in breakpoints.into_iter().enumerate() {
        let request = tokio::spawn(send_retrying(breakpoint.holds(race.request(instance, strategy))));
        breakpoint.reached_by(1).await;
        holders.push((breakpoint, request));
    }

    // Let them write, one after the other.
    if first == FirstWriter::Successor {
        holders.reverse();
    }
    let mut requests = Vec::new();
    for (breakpoint, request) in holders {
        breakpoint.release().await;
        // A request whose write was rejected may not finish yet, because it waits for the other's lock.
        let has_written = async || request.is_finished() || race.refused_writes(strategy).await > 0;
        eventually(DEADLINE, "a write", async || has_written().await.then_some(())).await;
        requests.push(request);
    }
    for request in requests {
        let reply = request.await.unwrap();
        assert!([200, 201, 409].contains(&reply.status), "{service}: {reply:?}");
    }

    let refused_writes = race.refused_writes(strategy).await;
    // A machine stall also expires the successor's session. The first holder can then reacquire the lock,
    // and the successor's write must be rejected too.
    let both_lost_their_locks =
        refused_writes == 2 && first == FirstWriter::PausedHolder && watch.has_seen_a_stall();
    let expected = match strategy {
        "raft" if both_lost_their_locks => 2,
        "raft" => 1,
        _ => 0,
    };
    assert_eq!(refused_writes, expected, "{service}");
    race.effect_count().await
}

/// Sends twenty identical requests, with these strategies in turn. The first `racers` of them wait for each
/// other between their read and their write. Returns how often the card was charged.
async fn twenty_at_once(api: &ApiClient, service: Service, strategies: &[&str], racers: u64) -> i64 {
    let race = Race::new(api, service, &strategies.join("-")).await;
    let breakpoint = api.breakpoint(&race.point()).await;
    // If a lock did not exclude the other requests, the delay would give them time to enter.
    let request = |index: usize| {
        let request = breakpoint.holds(race.request(index, strategies[index % strategies.len()]));
        tokio::spawn(send_retrying(request.header("fault", format!("{}=delay=100ms", race.point()))))
    };

    let requests: Vec<_> = (0..20).map(request).collect();
    breakpoint.reached_by(racers).await;
    breakpoint.release().await;
    for request in requests {
        let reply = request.await.unwrap();
        assert!(reply.status <= 201 || reply.slug() == "purchase-in-progress", "{reply:?}");
    }
    race.effect_count().await
}

for_each_engine! {
    on_postgres: #[ignore = "slow"];

    async fn twenty_identical_requests_charge_once_only_with_a_protection(db: TestDb) {
        let shop = start_shop(db, LONG_TTL).await;

        // Columns: strategies, requests inside the critical section at once, and expected charges.
        for (strategies, racers, expected) in [
            (&["none"][..], 3, 3..=i64::MAX),
            // One mutex in each of the two instances.
            (&["process"], 2, 2..=2),
            (&["raft"], 1, 1..=1),
            (&["raft-unfenced"], 1, 1..=1),
            (&["unique"], 3, 1..=1),
            (&["raft", "raft", "unique"], 3, 1..=1),
        ] {
            let races =
                CHARGING_SERVICES.map(|service| twenty_at_once(&shop.api, service, strategies, racers));
            let charges = join_all(races).await;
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
            join_all(CHARGING_SERVICES.map(async |service| {
                let race = Race::new(&shop.api, service, slow).await;
                let breakpoint = shop.api.breakpoint(&race.point()).await;
                let slow_request = breakpoint.holds(race.request(0, slow));
                let slow_task = tokio::spawn(send_retrying(slow_request));
                breakpoint.reached_by(1).await;

                // The fast request overtakes the slow one, which has read but not yet written.
                let reply = send_retrying(race.request(1, fast)).await.is(201);
                let strategy = reply.body["charge_strategy"].as_str().or(reply.header("charge-strategy"));
                assert_eq!(strategy, Some(fast));

                breakpoint.release().await;
                slow_task.await.unwrap();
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

    // Columns: charge strategy, payment key mode, requests that race, and expected double charges.
    for (strategy, key, racers, double_charges) in
        [("none", "fresh", 2, 1), ("raft", "fresh", 1, 0), ("none", "stable", 2, 0)]
    {
        let event = api.event(&format!("{strategy}-{key}"), 5).await;
        let breakpoint = api.breakpoint("billing.critical-section").await;
        let purchase =
            breakpoint.holds(api.purchase(event.as_str(), &cart("ana", "card_ok", &[event.as_str()])));
        let purchase = purchase.header("fault", "checkout.payment-request=duplicate");
        let purchase = tokio::spawn(send_retrying(
            purchase.header("charge-strategy", strategy).header("payment-key", key),
        ));
        breakpoint.reached_by(racers).await;
        breakpoint.release().await;
        purchase.await.unwrap().is(201);

        let audit = api.settled_audit(&event).await;
        assert_eq!(audit.double_charged, double_charges, "{strategy}, {key}");
        if double_charges == 0 {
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

    // Cut each member's link to the next one, so that no quorum remains.
    for (port, next_member) in api.ports().lock_clients.into_iter().zip([2, 3, 1]) {
        let partition = api.request_on(port, Method::PUT, &format!("/v1/faults/raft.peer/{next_member}"));
        send_retrying(partition.json(&json!({ "effect": "error=503" }))).await.is(200);
    }

    join_all(earlier.iter().map(async |earlier| {
        let race = Race::new(api, earlier.service, "new").await;
        // Shorter than both the lock wait timeout (30 s) and ten sequential rejections (40 s).
        let new_requests =
            (0..20).map(|index| send(race.request(index, "raft").timeout(Duration::from_secs(25))));
        let (rejections, retry) = tokio::join!(join_all(new_requests), send(earlier.request(0, "raft")));
        for reply in rejections {
            reply.problem(503, "lock-unavailable");
        }
        assert!(retry.status <= 201, "{retry:?}");
        assert_eq!(race.effect_count().await, 0, "{}", race.service);
        assert_eq!(earlier.effect_count().await, 1, "{}", race.service);
    }))
    .await;
    shop.stop().await;
}
