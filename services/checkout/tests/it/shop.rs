//! Checkout instances over one database, and a buyer in front of them.

use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::time::{Duration, Instant};

use checkout::{Config, start};
use reqwest::{Method, RequestBuilder};
use serde_json::{Value, json};
use service_kit::args::defaults;
use service_kit::{Running, ServiceArgs};
use testkit::{Breakpoint, DEADLINE, Reply, TestDb, http_client, send};
use ticketing_types::Strategy;
use tokio_util::sync::CancellationToken;

use crate::mock::{Call, World};

/// A limit in the settings of checkout that no test reaches. It is the longest timeout that a call may have.
pub(crate) const LONG_LIMIT: Duration = Duration::from_secs(60);

/// How long checkout waits for a new connection.
const CONNECT_MAX: Duration = Duration::from_secs(1);

/// Instances of checkout, and whom they ask.
pub(crate) struct Shop {
    pub(crate) world: World,
    _db: TestDb,
    instances: Vec<Running>,
    http: reqwest::Client,
    next: AtomicUsize,
    shutdown: CancellationToken,
}

/// As the tests want it: no lock cluster, and no patience.
pub(crate) fn config(db: &TestDb, world: &World) -> Config {
    let mut config = Config {
        service: ServiceArgs { enable_faults: true, ..ServiceArgs::new("checkout-1", db.url()) },
        inventory_urls: vec![world.url.clone()],
        billing_urls: vec![world.url.clone()],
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
    /// One instance and this many seats.
    pub(crate) async fn open(db: TestDb, stock: i64) -> Self {
        Self::open_with(db, stock, 1, |_| {}).await
    }

    /// Several instances, configured as the test needs it.
    pub(crate) async fn open_with(
        db: TestDb,
        stock: i64,
        instances: usize,
        adjust: impl Fn(&mut Config),
    ) -> Self {
        let world = World::with_stock(stock).await;
        let shutdown = CancellationToken::new();
        let mut running = Vec::new();
        for n in 1..=instances {
            let mut config = config(&db, &world);
            config.service.instance = format!("checkout-{n}");
            adjust(&mut config);
            running.push(start(config, shutdown.clone()).await.expect("checkout starts"));
        }
        Self { world, _db: db, instances: running, http: http_client(), next: AtomicUsize::new(0), shutdown }
    }

    /// A request to one of the instances, in turn.
    pub(crate) fn request(&self, method: Method, path: &str) -> RequestBuilder {
        let turn = self.next.fetch_add(1, Relaxed) % self.instances.len();
        self.http.request(method, format!("http://{}{path}", self.instances[turn].addr))
    }

    /// Sets a breakpoint between the read and the write of the critical section, in all instances.
    pub(crate) async fn breakpoint(&self) -> Breakpoint {
        let urls: Vec<_> =
            self.instances.iter().map(|instance| format!("http://{}", instance.addr)).collect();
        Breakpoint::at(&urls, "checkout.critical-section").await
    }

    /// `POST /v1/purchases`, to be adorned and sent.
    pub(crate) fn buying(&self, key: &str, order: &Value) -> RequestBuilder {
        let request = self.request(Method::POST, "/v1/purchases").json(order);
        request.header("idempotency-key", key)
    }

    pub(crate) async fn buy_retrying(&self, key: &str, order: &Value) -> Reply {
        let calls = self.world.calls(Call::PlaceHold);
        let watch = testkit::StallWatch::start();
        let sent = Instant::now();
        let reply = send(self.buying(key, order)).await;
        // If the machine stalls while checkout connects to inventory, nothing is done, and a buyer retries.
        if reply.outcome() == (503, "inventory-unavailable")
            && sent.elapsed() >= CONNECT_MAX
            && self.world.calls(Call::PlaceHold) == calls
            && watch.excuses("checkout could not connect to inventory")
        {
            return send(self.buying(key, order)).await;
        }
        reply
    }

    pub(crate) async fn get(&self, path: &str) -> Reply {
        send(self.request(Method::GET, path)).await
    }

    pub(crate) async fn cancel(&self, id: &str) -> Reply {
        send(self.request(Method::POST, &format!("/v1/purchases/{id}/cancel"))).await
    }

    pub(crate) async fn status(&self, id: &str) -> String {
        let answer = self.get(&format!("/v1/purchases/{id}")).await;
        answer.state().to_owned()
    }

    /// Waits until the purchase stands like this.
    pub(crate) async fn wait_for_status(&self, id: &str, status: &str) {
        testkit::eventually(DEADLINE, status, async || (self.status(id).await == status).then_some(())).await;
    }

    /// Waits until no purchase of the gala is in progress: their money is captured after the answer.
    pub(crate) async fn rest(&self) {
        testkit::eventually(DEADLINE, "the end of all purchases", async || {
            let records = self.get("/v1/audit-records/gala").await.body;
            let ended = |purchase: &Value| purchase["status"] != "pending";
            records["purchases"].as_array()?.iter().all(ended).then_some(())
        })
        .await;
    }

    /// Stops all instances.
    pub(crate) async fn close(self) {
        self.shutdown.cancel();
        for instance in self.instances {
            instance.join().await.expect("no part of it panicked");
        }
    }
}
