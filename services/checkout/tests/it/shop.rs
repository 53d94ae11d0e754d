//! The test fixture: checkout instances on one database, and request helpers.

use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::time::{Duration, Instant};

use checkout::{Config, start};
use reqwest::{Method, RequestBuilder};
use serde_json::{Value, json};
use service_kit::args::ServiceArgs;
use service_kit::args::defaults;
use service_kit::server::Running;
use testkit::{Breakpoint, DEADLINE, Reply, TestDb, http_client, send};
use ticketing_types::Strategy;
use tokio_util::sync::CancellationToken;

use crate::mock::{Call, MockServices};

/// A timeout that no test reaches. It is the maximum for `--call-timeout-ms`.
pub(crate) const LONG_TIMEOUT: Duration = Duration::from_secs(60);

const CHECKOUT_CONNECT_TIMEOUT: Duration = Duration::from_secs(1);

/// Running checkout instances, and the mock services that they call.
pub(crate) struct Shop {
    pub(crate) mock: MockServices,
    _db: TestDb,
    instances: Vec<Running>,
    http: reqwest::Client,
    next_instance: AtomicUsize,
    shutdown: CancellationToken,
}

/// Returns the test settings: no lock cluster, a short lock wait timeout, and frequent recovery scans.
pub(crate) fn config(db: &TestDb, mock: &MockServices) -> Config {
    let mut config = Config {
        service: ServiceArgs { enable_faults: true, ..ServiceArgs::new("checkout-1", db.url()) },
        inventory_urls: vec![mock.url.clone()],
        billing_urls: vec![mock.url.clone()],
        ..defaults()
    };
    config.strategy = Strategy::Atomic;
    config.lock_wait = Duration::from_secs(5);
    config.recovery_every = Duration::from_millis(50);
    config
}

/// A cart of tickets for the gala.
pub(crate) fn order(buyer: &str, quantity: i64) -> Value {
    json!({ "buyer": buyer, "card": "card_ok", "items": [{ "event_id": "gala", "quantity": quantity }] })
}

impl Shop {
    /// Starts one instance, with `stock` seats.
    pub(crate) async fn open(db: TestDb, stock: i64) -> Self {
        Self::open_with(db, stock, 1, |_| {}).await
    }

    /// Starts two instances on one database, with `stock` seats.
    pub(crate) async fn open_two_instances(db: TestDb, stock: i64) -> Self {
        Self::open_with(db, stock, 2, |_| {}).await
    }

    /// Starts this many `instances` with `stock` seats, after `adjust` has changed their settings.
    pub(crate) async fn open_with(
        db: TestDb,
        stock: i64,
        instances: usize,
        adjust: impl Fn(&mut Config),
    ) -> Self {
        let mock = MockServices::with_stock(stock).await;
        let shutdown = CancellationToken::new();
        let mut running = Vec::new();
        for n in 1..=instances {
            let mut config = config(&db, &mock);
            config.service.instance = format!("checkout-{n}");
            adjust(&mut config);
            running.push(start(config, shutdown.clone()).await.expect("checkout starts"));
        }
        Self {
            mock,
            _db: db,
            instances: running,
            http: http_client(),
            next_instance: AtomicUsize::new(0),
            shutdown,
        }
    }

    /// Builds a request to the next instance, round-robin.
    pub(crate) fn request(&self, method: Method, path: &str) -> RequestBuilder {
        let index = self.next_instance.fetch_add(1, Relaxed) % self.instances.len();
        self.http.request(method, format!("http://{}{path}", self.instances[index].addr))
    }

    /// Sets a breakpoint between the read and the write of the critical section, in all instances.
    pub(crate) async fn breakpoint(&self) -> Breakpoint {
        let urls: Vec<_> =
            self.instances.iter().map(|instance| format!("http://{}", instance.addr)).collect();
        Breakpoint::at(&urls, "checkout.critical-section").await
    }

    /// Builds a `POST /v1/purchases` request without sending it.
    pub(crate) fn buy_request(&self, key: &str, order: &Value) -> RequestBuilder {
        let request = self.request(Method::POST, "/v1/purchases").json(order);
        request.header("idempotency-key", key)
    }

    /// Sends a purchase request. Retries once if the machine stalled while checkout was connecting to
    /// inventory, in which case nothing was done.
    pub(crate) async fn buy_retrying(&self, key: &str, order: &Value) -> Reply {
        let holds_before = self.mock.calls(Call::PlaceHold);
        let stall_watch = testkit::StallWatch::start();
        let sent_at = Instant::now();
        let reply = send(self.buy_request(key, order)).await;

        let connect_timed_out = reply.outcome() == (503, "inventory-unavailable")
            && sent_at.elapsed() >= CHECKOUT_CONNECT_TIMEOUT
            && self.mock.calls(Call::PlaceHold) == holds_before;
        if connect_timed_out && stall_watch.excuses("checkout could not connect to inventory") {
            return send(self.buy_request(key, order)).await;
        }
        reply
    }

    pub(crate) async fn get(&self, path: &str) -> Reply {
        send(self.request(Method::GET, path)).await
    }

    pub(crate) async fn cancel(&self, id: &str) -> Reply {
        send(self.request(Method::POST, &format!("/v1/purchases/{id}/cancel"))).await
    }

    /// Returns a purchase's status, such as `completed`.
    pub(crate) async fn status(&self, id: &str) -> String {
        let reply = self.get(&format!("/v1/purchases/{id}")).await;
        reply.state().to_owned()
    }

    pub(crate) async fn wait_for_status(&self, id: &str, status: &str) {
        testkit::eventually(DEADLINE, status, async || (self.status(id).await == status).then_some(())).await;
    }

    /// Waits until no purchase of the gala is pending. A sale stays pending until its capture.
    pub(crate) async fn wait_until_idle(&self) {
        testkit::eventually(DEADLINE, "the end of all purchases", async || {
            let records = self.get("/v1/audit-records/gala").await.body;
            let has_ended = |purchase: &Value| purchase["status"] != "pending";
            records["purchases"].as_array()?.iter().all(has_ended).then_some(())
        })
        .await;
    }

    /// Stops all instances.
    pub(crate) async fn close(self) {
        self.shutdown.cancel();
        for instance in self.instances {
            instance.join().await.expect("no checkout task panicked");
        }
    }
}
