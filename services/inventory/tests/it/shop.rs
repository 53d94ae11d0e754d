//! The test fixture: inventory instances on one database, and request helpers.

use std::time::Duration;

use futures::future::join_all;
use inventory::Config;
use reqwest::{Client, Method};
use serde_json::{Value, json};
use service_kit::args::defaults;
use service_kit::{Running, ServiceArgs};
use testkit::{Breakpoint, DEADLINE, Reply, TestDb, http_client, send_retrying};
use ticketing_types::Strategy;
use tokio::task::JoinHandle;
use tokio_util::sync::CancellationToken;

/// The fault point between the read and the write.
pub(crate) const SECTION: &str = "inventory.critical-section";

/// Running instances of inventory.
pub(crate) struct Shop {
    pub(crate) urls: Vec<String>,
    pub(crate) client: Client,
    shutdown: CancellationToken,
    instances: Vec<Running>,
}

impl Shop {
    /// Opens `instances` instances with faults enabled and no lock cluster.
    pub(crate) async fn open(db: &TestDb, instances: usize) -> Self {
        Self::open_with(db, instances, |_| {}).await
    }

    /// Like [`Self::open`], with settings changed by `adjust`.
    pub(crate) async fn open_with(db: &TestDb, instances: usize, adjust: impl Fn(&mut Config)) -> Self {
        let shutdown = CancellationToken::new();
        let mut running = Vec::new();
        for number in 1..=instances {
            let mut config =
                Config { service: ServiceArgs::new(format!("inventory-{number}"), db.url()), ..defaults() };
            config.guard.strategy = Strategy::Atomic;
            config.guard.cluster.lock_urls.clear();
            config.service.enable_faults = true;
            config.expiry_every = Duration::from_millis(50);
            adjust(&mut config);
            running.push(inventory::start(config, shutdown.clone()).await.expect("an instance starts"));
        }
        Self {
            urls: running.iter().map(|instance| format!("http://{}", instance.addr)).collect(),
            client: http_client(),
            shutdown,
            instances: running,
        }
    }

    /// Stops all instances, and panics if one has failed.
    pub(crate) async fn close(self) {
        drop(self.client);
        self.shutdown.cancel();
        for instance in self.instances {
            instance.join().await.expect("an instance stops cleanly");
        }
    }

    /// Sends a request to instance `at` (modulo the instance count), with [`send_retrying`].
    pub(crate) async fn send_retrying(
        &self,
        at: usize,
        method: Method,
        path: &str,
        headers: &[(&str, &str)],
        body: Option<&Value>,
    ) -> Reply {
        let url = format!("{}{path}", self.urls[at % self.urls.len()]);
        let mut request = self.client.request(method, url).timeout(DEADLINE);
        for (name, value) in headers {
            request = request.header(*name, *value);
        }
        if let Some(body) = body {
            request = request.json(body);
        }
        send_retrying(request).await
    }

    /// Creates an event, for 25.00 EUR a ticket.
    pub(crate) async fn event(&self, id: &str, capacity: u32) -> Value {
        self.event_with(json!({ "id": id, "capacity": capacity })).await
    }

    /// Creates an event with these fields, and a default name and price.
    pub(crate) async fn event_with(&self, members: Value) -> Value {
        let mut body = json!({ "name": "A show", "price": { "amount_minor": 2500, "currency": "EUR" } });
        for (name, value) in members.as_object().expect("an object") {
            body[name] = value.clone();
        }
        self.send_retrying(0, Method::POST, "/v1/events", &[], Some(&body)).await.is(201).body
    }

    /// Asks instance `at` for a hold.
    pub(crate) async fn place(&self, at: usize, id: &str, body: &Value, strategy: Strategy) -> Reply {
        let headers = [("lock-strategy", strategy.name())];
        self.send_retrying(at, Method::PUT, &format!("/v1/holds/{id}"), &headers, Some(body)).await
    }

    /// Asks instance `at` for a hold, which waits at this breakpoint.
    pub(crate) fn place_paused(
        &self,
        stop: &Breakpoint,
        at: usize,
        id: &str,
        body: &Value,
        strategy: Strategy,
    ) -> JoinHandle<Reply> {
        let request = self.client.put(format!("{}/v1/holds/{id}", self.urls[at % self.urls.len()]));
        tokio::spawn(send_retrying(stop.holds(request).header("lock-strategy", strategy.name()).json(body)))
    }

    pub(crate) async fn confirm(&self, at: usize, id: &str) -> Reply {
        self.send_retrying(at, Method::POST, &format!("/v1/holds/{id}/confirm"), &[], None).await
    }

    pub(crate) async fn cancel(&self, at: usize, id: &str) -> Reply {
        self.send_retrying(at, Method::POST, &format!("/v1/holds/{id}/cancel"), &[], None).await
    }

    pub(crate) async fn release(&self, at: usize, id: &str) -> Reply {
        self.send_retrying(at, Method::DELETE, &format!("/v1/holds/{id}"), &[], None).await
    }

    /// Returns the event's current seat counts.
    pub(crate) async fn stock(&self, event: &str) -> Stock {
        let reply = self.send_retrying(0, Method::GET, &format!("/v1/events/{event}"), &[], None).await;
        let body = reply.is(200).body;
        let number = |name: &str| body[name].as_i64().expect("a number");
        Stock {
            capacity: number("capacity"),
            available: number("available"),
            held: number("held"),
            sold: number("sold"),
            oversold: number("oversold"),
        }
    }

    /// Returns how many requests all instances are working on.
    pub(crate) async fn open_requests(&self) -> u64 {
        let mut requests = 0;
        for url in &self.urls {
            let metrics = self.client.get(format!("{url}/metrics")).send().await.expect("an answer");
            let metrics = metrics.text().await.expect("a text");
            let line = metrics.lines().find(|line| line.starts_with("http_requests_in_flight"));
            requests += line.and_then(|line| line.rsplit(' ').next()?.parse::<u64>().ok()).expect("a gauge");
        }
        requests
    }

    /// Returns the event's audit records.
    pub(crate) async fn records(&self, event: &str) -> Value {
        let reply =
            self.send_retrying(0, Method::GET, &format!("/v1/audit-records/{event}"), &[], None).await;
        reply.is(200).body
    }

    /// Sends `buyers` concurrent one-seat holds across the instances, and confirms the successful ones.
    /// Returns the responses to the hold requests.
    pub(crate) async fn burst(&self, event: &str, buyers: usize, strategy: Strategy) -> Vec<Reply> {
        join_all((0..buyers).map(|number| async move {
            let id = format!("{event}-{number}");
            let reply =
                self.place(number, &id, &cart(&format!("buyer-{number}"), &[(event, 1)]), strategy).await;
            if reply.status == 201 {
                self.confirm(number + 1, &id).await.is(200);
            }
            reply
        }))
        .await
    }
}

/// An event's seat counts.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Stock {
    pub(crate) capacity: i64,
    pub(crate) available: i64,
    pub(crate) held: i64,
    pub(crate) sold: i64,
    pub(crate) oversold: i64,
}

impl Stock {
    /// Asserts that the counts add up to the capacity (invariant I1), and that nothing is oversold.
    #[track_caller]
    pub(crate) fn assert_consistent(&self) {
        assert_eq!(self.capacity, self.available + self.held + self.sold, "{self:?}");
        assert!(self.available >= 0, "{self:?}");
        assert_eq!(self.oversold, 0, "{self:?}");
    }
}

/// Builds the body of a hold request.
pub(crate) fn cart(buyer: &str, items: &[(&str, u32)]) -> Value {
    let items: Vec<_> = items
        .iter()
        .map(|(event_id, quantity)| json!({ "event_id": event_id, "quantity": quantity }))
        .collect();
    json!({ "buyer": buyer, "items": items })
}

/// Like [`cart`], for a hold that lasts `ttl_ms`.
pub(crate) fn cart_with_ttl(ttl_ms: u32, buyer: &str, items: &[(&str, u32)]) -> Value {
    let mut body = cart(buyer, items);
    body["ttl_ms"] = ttl_ms.into();
    body
}

/// How many replies had each outcome: "201", "409 sold-out".
pub(crate) fn outcomes(replies: &[Reply]) -> std::collections::BTreeMap<String, usize> {
    let mut counts = std::collections::BTreeMap::new();
    for reply in replies {
        *counts.entry(format!("{} {}", reply.status, reply.slug()).trim().to_owned()).or_insert(0) += 1;
    }
    counts
}
