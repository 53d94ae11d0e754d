//! The test fixture: a gateway on a free port, and request helpers.

use std::time::Duration;

use card_gateway::{Config, start};
use reqwest::Response;
use serde_json::{Value, json};
use service_kit::ServiceArgs;
use testkit::{Reply, TestDb, http_client, send};
use tokio_util::sync::CancellationToken;

/// The tests' default response delay for `card_slow`.
pub(crate) const LATE: Duration = Duration::from_millis(300);

pub(crate) struct Gateway {
    pub(crate) url: String,
    pub(crate) http: reqwest::Client,
    shutdown: CancellationToken,
    running: service_kit::Running,
}

impl Gateway {
    pub(crate) async fn start(db: &TestDb) -> Self {
        Self::start_with(db, LATE).await
    }

    pub(crate) async fn start_with(db: &TestDb, late: Duration) -> Self {
        let shutdown = CancellationToken::new();
        let service = ServiceArgs { enable_faults: true, ..ServiceArgs::new("gateway-1", db.url()) };
        let config = Config { service, late };
        let running = start(config, shutdown.clone()).await.expect("starts");
        Self { url: format!("http://{}", running.addr), http: http_client(), shutdown, running }
    }

    pub(crate) async fn stop(self) {
        self.shutdown.cancel();
        self.running.join().await.expect("stops well");
    }

    pub(crate) async fn post(&self, path: &str, body: Value) -> reqwest::Result<Response> {
        self.http.post(format!("{}{path}", self.url)).json(&body).send().await
    }

    /// Posts once, and panics unless it gets a JSON response.
    pub(crate) async fn call(&self, path: &str, body: Value) -> Reply {
        send(self.http.post(format!("{}{path}", self.url)).json(&body)).await.has_json()
    }

    pub(crate) async fn authorize(&self, key: &str, reference: &str, card: &str) -> Reply {
        self.call("/v1/authorizations", authorization(key, reference, card)).await
    }

    pub(crate) async fn capture(&self, key: &str, reference: &str, authorization_id: &str) -> Reply {
        self.call("/v1/captures", capture(key, reference, authorization_id)).await
    }

    pub(crate) async fn void(&self, key: &str, reference: &str) -> Reply {
        self.call("/v1/voids", json!({"key": key, "reference": reference})).await
    }

    pub(crate) async fn refund(&self, key: &str, reference: &str, amount_minor: i64) -> Reply {
        let body = json!({"key": key, "reference": reference, "amount": eur(amount_minor)});
        self.call("/v1/refunds", body).await
    }

    /// Returns (authorizations, captures, captured amount, refunded amount), or `None` for an unknown
    /// reference.
    pub(crate) async fn totals(&self, reference: &str) -> Option<(i64, i64, i64, i64)> {
        let ledger = self.call("/v1/ledger/lookup", json!({"references": [reference]})).await;
        let totals = ledger.body["totals"].get(0)?.clone();
        let number = |name: &str| totals[name].as_i64().expect("a number");
        Some((
            number("authorizations"),
            number("captures"),
            number("captured_minor"),
            number("refunded_minor"),
        ))
    }
}

pub(crate) fn eur(amount_minor: i64) -> Value {
    json!({"amount_minor": amount_minor, "currency": "EUR"})
}

pub(crate) fn authorization(key: &str, reference: &str, card: &str) -> Value {
    json!({"key": key, "reference": reference, "card": card, "amount": eur(500)})
}

pub(crate) fn capture(key: &str, reference: &str, authorization_id: &str) -> Value {
    json!({"key": key, "reference": reference, "authorization_id": authorization_id, "amount": eur(500)})
}
