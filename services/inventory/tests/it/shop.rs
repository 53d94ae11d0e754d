//! The test fixture: inventory instances on one database, and request helpers.
//!
//! A *hold* reserves seats until it is confirmed (which issues tickets), is released, or expires.

use std::collections::BTreeMap;
use std::str::FromStr;
use std::time::Duration;

use futures::future::join_all;
use inventory::Config;
use reqwest::{Client, Method};
use serde_json::{Value, json};
use service_kit::args::ServiceArgs;
use service_kit::args::defaults;
use service_kit::server::Running;
use testkit::{Breakpoint, DEADLINE, Reply, TestDb, http_client, send_retrying};
use ticketing_types::Strategy;
use tokio::task::JoinHandle;
use tokio_util::sync::CancellationToken;

/// The fault point between the read and the write.
pub(crate) const SECTION: &str = "inventory.critical-section";

/// Running instances of inventory. A method's `instance` argument is an index into them, and wraps around.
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

    /// Like [`Self::open`], with settings changed by `configure`.
    pub(crate) async fn open_with(db: &TestDb, instances: usize, configure: impl Fn(&mut Config)) -> Self {
        let shutdown = CancellationToken::new();
        let mut running = Vec::new();
        for number in 1..=instances {
            let mut config =
                Config { service: ServiceArgs::new(format!("inventory-{number}"), db.url()), ..defaults() };
            config.guard.strategy = Strategy::Atomic;
            config.guard.cluster.lock_urls.clear();
            config.service.enable_faults = true;
            config.expiry_every = Duration::from_millis(50);
            configure(&mut config);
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

    /// Sends a request to `instance` with [`testkit::send_retrying`].
    pub(crate) async fn send_retrying(
        &self,
        instance: usize,
        method: Method,
        path: &str,
        headers: &[(&str, &str)],
        body: Option<&Value>,
    ) -> Reply {
        let url = format!("{}{path}", self.urls[instance % self.urls.len()]);
        let mut request = self.client.request(method, url).timeout(DEADLINE);
        for (name, value) in headers {
            request = request.header(*name, *value);
        }
        if let Some(body) = body {
            request = request.json(body);
        }
        send_retrying(request).await
    }

    pub(crate) async fn get(&self, instance: usize, path: &str) -> Reply {
        self.send_retrying(instance, Method::GET, path, &[], None).await
    }

    /// Asks `instance` to create an event, without checking the response.
    pub(crate) async fn post_event(&self, instance: usize, body: &Value) -> Reply {
        self.send_retrying(instance, Method::POST, "/v1/events", &[], Some(body)).await
    }

    /// Creates an event, for 25.00 EUR a ticket.
    pub(crate) async fn create_event(&self, id: &str, capacity: u32) -> Value {
        self.create_event_with(json!({ "id": id, "capacity": capacity })).await
    }

    /// Creates an event with these fields, and a default name and price.
    pub(crate) async fn create_event_with(&self, fields: Value) -> Value {
        let mut body = json!({ "name": "A show", "price": { "amount_minor": 2500, "currency": "EUR" } });
        for (name, value) in fields.as_object().expect("an object") {
            body[name] = value.clone();
        }
        self.post_event(0, &body).await.is(201).body
    }

    /// Asks `instance` for a hold.
    pub(crate) async fn place(&self, instance: usize, id: &str, body: &Value, strategy: Strategy) -> Reply {
        let headers = [("lock-strategy", strategy.name())];
        self.send_retrying(instance, Method::PUT, &format!("/v1/holds/{id}"), &headers, Some(body)).await
    }

    /// Asks `instance` for a hold in a background task. The request waits at `breakpoint`.
    pub(crate) fn place_paused(
        &self,
        breakpoint: &Breakpoint,
        instance: usize,
        id: &str,
        body: &Value,
        strategy: Strategy,
    ) -> JoinHandle<Reply> {
        let request = self.client.put(format!("{}/v1/holds/{id}", self.urls[instance % self.urls.len()]));
        let request = breakpoint.holds(request).header("lock-strategy", strategy.name()).json(body);
        tokio::spawn(send_retrying(request))
    }

    pub(crate) async fn confirm(&self, instance: usize, id: &str) -> Reply {
        self.send_retrying(instance, Method::POST, &format!("/v1/holds/{id}/confirm"), &[], None).await
    }

    pub(crate) async fn cancel(&self, instance: usize, id: &str) -> Reply {
        self.send_retrying(instance, Method::POST, &format!("/v1/holds/{id}/cancel"), &[], None).await
    }

    pub(crate) async fn release(&self, instance: usize, id: &str) -> Reply {
        self.send_retrying(instance, Method::DELETE, &format!("/v1/holds/{id}"), &[], None).await
    }

    pub(crate) async fn stock(&self, event: &str) -> Stock {
        let reply = self.get(0, &format!("/v1/events/{event}")).await;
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
    pub(crate) async fn requests_in_flight(&self) -> u64 {
        let mut requests = 0;
        for url in &self.urls {
            let gauge = self.metric::<u64>(url, |line| line.starts_with("http_requests_in_flight")).await;
            requests += gauge.expect("a gauge");
        }
        requests
    }

    /// Scrapes the instance at `url`, and returns the value of the first line that matches.
    pub(crate) async fn metric<T: FromStr>(&self, url: &str, is_match: impl Fn(&str) -> bool) -> Option<T> {
        let response = self.client.get(format!("{url}/metrics")).send().await.expect("a response");
        let metrics = response.text().await.expect("a text");
        let line = metrics.lines().find(|&line| is_match(line))?;
        let (_name, value) = line.rsplit_once(' ')?;
        value.parse().ok()
    }

    /// Returns the event's audit records.
    pub(crate) async fn records(&self, event: &str) -> Value {
        let reply = self.get(0, &format!("/v1/audit-records/{event}")).await;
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
    /// Asserts that the counts add up to the capacity, and that nothing is oversold.
    #[track_caller]
    pub(crate) fn assert_consistent(&self) {
        assert_eq!(self.capacity, self.available + self.held + self.sold, "{self:?}");
        assert!(self.available >= 0, "{self:?}");
        assert_eq!(self.oversold, 0, "{self:?}");
    }
}

/// Builds the body of a hold request. Each item is an event id and a quantity.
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
pub(crate) fn count_outcomes(replies: &[Reply]) -> BTreeMap<String, usize> {
    let mut counts = BTreeMap::new();
    for reply in replies {
        // A success has no error slug, which leaves a trailing space.
        let outcome = format!("{} {}", reply.status, reply.slug());
        *counts.entry(outcome.trim().to_owned()).or_insert(0) += 1;
    }
    counts
}
