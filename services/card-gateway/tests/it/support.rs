//! The test fixture: a gateway on a free port, and request helpers.

use std::time::Duration;

use card_gateway::{Config, start};
use reqwest::Response;
use serde_json::{Value, json};
use service_kit::args::ServiceArgs;
use testkit::{Reply, TestDb, http_client, send};
use tokio_util::sync::CancellationToken;

/// The tests' default response delay for `card_slow`.
pub(crate) const SLOW_CARD_DELAY: Duration = Duration::from_millis(300);

/// The amount of every authorization and capture, in cents.
const PRICE_MINOR: i64 = 500;

/// What the ledger has recorded for one reference (payment id).
#[derive(Debug, PartialEq)]
pub(crate) struct Totals {
    pub(crate) authorizations: i64,
    pub(crate) captures: i64,
    pub(crate) captured_minor: i64,
    pub(crate) refunded_minor: i64,
}

pub(crate) const NOT_CHARGED: Totals =
    Totals { authorizations: 0, captures: 0, captured_minor: 0, refunded_minor: 0 };
pub(crate) const AUTHORIZED_ONCE: Totals = Totals { authorizations: 1, ..NOT_CHARGED };
pub(crate) const CAPTURED_ONCE: Totals =
    Totals { captures: 1, captured_minor: PRICE_MINOR, ..AUTHORIZED_ONCE };

/// A running payment gateway with fault injection enabled, and an HTTP client.
pub(crate) struct Gateway {
    pub(crate) url: String,
    pub(crate) http: reqwest::Client,
    shutdown: CancellationToken,
    running: service_kit::server::Running,
}

impl Gateway {
    pub(crate) async fn start(db: &TestDb) -> Self {
        Self::start_with_delay(db, SLOW_CARD_DELAY).await
    }

    pub(crate) async fn start_with_delay(db: &TestDb, slow_card_delay: Duration) -> Self {
        let shutdown = CancellationToken::new();
        let service = ServiceArgs { enable_faults: true, ..ServiceArgs::new("gateway-1", db.url()) };
        let config = Config { service, late: slow_card_delay };
        let running = start(config, shutdown.clone()).await.expect("the gateway starts");
        Self { url: format!("http://{}", running.addr), http: http_client(), shutdown, running }
    }

    pub(crate) async fn stop(self) {
        self.shutdown.cancel();
        self.running.join().await.expect("the gateway stops cleanly");
    }

    /// Posts once, and returns an error if the response is lost.
    pub(crate) async fn try_call(&self, path: &str, body: Value) -> reqwest::Result<Response> {
        self.http.post(format!("{}{path}", self.url)).json(&body).send().await
    }

    /// Posts once, and panics unless it gets a JSON response.
    pub(crate) async fn call(&self, path: &str, body: Value) -> Reply {
        send(self.http.post(format!("{}{path}", self.url)).json(&body)).await.has_json()
    }

    pub(crate) async fn authorize(&self, key: &str, reference: &str, card: &str) -> Reply {
        self.call("/v1/authorizations", authorize_body(key, reference, card)).await
    }

    pub(crate) async fn capture(&self, key: &str, reference: &str, authorization_id: &str) -> Reply {
        self.call("/v1/captures", capture_body(key, reference, authorization_id)).await
    }

    pub(crate) async fn void(&self, key: &str, reference: &str) -> Reply {
        self.call("/v1/voids", json!({"key": key, "reference": reference})).await
    }

    pub(crate) async fn refund(&self, key: &str, reference: &str, amount_minor: i64) -> Reply {
        let body = json!({"key": key, "reference": reference, "amount": eur(amount_minor)});
        self.call("/v1/refunds", body).await
    }

    /// Looks up a reference in the ledger. Returns `None` if it has no entries.
    pub(crate) async fn totals(&self, reference: &str) -> Option<Totals> {
        let ledger = self.call("/v1/ledger/lookup", json!({"references": [reference]})).await;
        let totals = ledger.body["totals"].get(0)?.clone();
        let number = |name: &str| totals[name].as_i64().expect("a number");
        Some(Totals {
            authorizations: number("authorizations"),
            captures: number("captures"),
            captured_minor: number("captured_minor"),
            refunded_minor: number("refunded_minor"),
        })
    }
}

pub(crate) fn eur(amount_minor: i64) -> Value {
    json!({"amount_minor": amount_minor, "currency": "EUR"})
}

pub(crate) fn authorize_body(key: &str, reference: &str, card: &str) -> Value {
    json!({"key": key, "reference": reference, "card": card, "amount": eur(PRICE_MINOR)})
}

pub(crate) fn capture_body(key: &str, reference: &str, authorization_id: &str) -> Value {
    let amount = eur(PRICE_MINOR);
    json!({"key": key, "reference": reference, "authorization_id": authorization_id, "amount": amount})
}
