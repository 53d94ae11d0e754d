//! The test fixture: a payment gateway, two billing instances on one database, and request helpers.

use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::time::Duration;

use billing::Config;
use reqwest::{Method, RequestBuilder};
use serde_json::{Value, json};
use service_kit::args::defaults;
use service_kit::{Running, ServiceArgs};
use testkit::{Reply, TestDb, http_client, send};
use tokio_util::sync::CancellationToken;

pub(crate) struct Fixture {
    pub(crate) gateway_url: String,
    pub(crate) urls: Vec<String>,
    pub(crate) http: reqwest::Client,
    next: AtomicUsize,
    shutdown: CancellationToken,
    running: Vec<Running>,
}

impl Fixture {
    /// Starts the services, with the reconciler effectively disabled.
    pub(crate) async fn start(db: &TestDb) -> Self {
        Self::start_with(db, |_| {}).await
    }

    pub(crate) async fn start_with(db: &TestDb, change: impl Fn(&mut Config)) -> Self {
        let shutdown = CancellationToken::new();
        let service = |name: &str, instance: u8| ServiceArgs {
            enable_faults: true,
            ..ServiceArgs::new(format!("{name}-{instance}"), db.url_for(name))
        };
        let gateway = card_gateway::Config { service: service("gateway", 1), ..defaults() };
        let gateway = card_gateway::start(gateway, shutdown.clone()).await.expect("the gateway starts");
        let gateway_url = format!("http://{}", gateway.addr);
        let (mut urls, mut running) = (Vec::new(), vec![gateway]);
        for instance in 1..=2 {
            let mut config = Config {
                service: service("billing", instance),
                gateway_urls: vec![gateway_url.clone()],
                settle_after: Duration::from_secs(600),
                ..defaults()
            };
            change(&mut config);
            let billing = billing::start(config, shutdown.clone()).await.expect("billing starts");
            urls.push(format!("http://{}", billing.addr));
            running.push(billing);
        }
        Self { gateway_url, urls, http: http_client(), next: AtomicUsize::new(0), shutdown, running }
    }

    pub(crate) async fn stop(self) {
        self.shutdown.cancel();
        for running in self.running {
            running.join().await.expect("stops well");
        }
    }

    /// Builds a request to the next instance, round-robin.
    pub(crate) fn call(&self, method: Method, path: &str) -> RequestBuilder {
        let at = self.next.fetch_add(1, Relaxed);
        self.http.request(method, format!("{}{path}", self.urls[at % self.urls.len()]))
    }

    pub(crate) fn put(&self, id: &str, card: &str) -> RequestBuilder {
        self.call(Method::PUT, &format!("/v1/payments/{id}")).json(&payment(card))
    }

    pub(crate) fn capture(&self, id: &str) -> RequestBuilder {
        self.call(Method::POST, &format!("/v1/payments/{id}/capture"))
    }

    pub(crate) fn void(&self, id: &str) -> RequestBuilder {
        self.call(Method::POST, &format!("/v1/payments/{id}/void"))
    }

    pub(crate) fn refund(&self, id: &str, refund_id: &str, amount_minor: i64) -> RequestBuilder {
        let body = json!({"id": refund_id, "amount": eur(amount_minor)});
        self.call(Method::POST, &format!("/v1/payments/{id}/refunds")).json(&body)
    }

    pub(crate) async fn get(&self, id: &str) -> Reply {
        self.call(Method::GET, &format!("/v1/payments/{id}")).reply().await
    }

    /// Authorizes and captures a payment.
    pub(crate) async fn captured(&self, id: &str) {
        let strategy = "atomic";
        let authorized = self.put(id, "card_ok").header("lock-strategy", strategy).reply().await;
        assert_eq!(authorized.status, 201, "{authorized:?}");
        let captured = self.capture(id).header("lock-strategy", strategy).reply().await;
        assert_eq!(captured.status, 200, "{captured:?}");
    }

    /// Returns a payment's totals from the gateway's ledger, which is the source of truth for charges.
    pub(crate) async fn ledger(&self, id: &str) -> Totals {
        let url = format!("{}/v1/ledger/lookup", self.gateway_url);
        let ledger = self.http.post(url).json(&json!({"references": [id]})).reply().await;
        let totals = &ledger.body["totals"][0];
        let number = |name: &str| totals[name].as_i64().unwrap_or_default();
        Totals {
            authorizations: number("authorizations"),
            captures: number("captures"),
            captured_minor: number("captured_minor"),
            refunded_minor: number("refunded_minor"),
        }
    }

    /// Arms a fault of the gateway for all requests, or disarms it.
    pub(crate) async fn gateway_fault(&self, point: &str, effect: Option<&str>) {
        let url = format!("{}/v1/faults/{point}", self.gateway_url);
        let request = match effect {
            Some(effect) => self.http.put(url).json(&json!({"effect": effect})),
            None => self.http.delete(url),
        };
        let response = request.send().await.expect("an answer");
        assert!(response.status().is_success(), "{response:?}");
    }

    /// Makes the gateway fail with 503 for this payment only, before any money moves.
    pub(crate) async fn fail_gateway_for(&self, payment: &str) {
        let url = format!("{}/v1/faults/gateway.before-charge", self.gateway_url);
        let rule = json!({"effect": "error=503", "scope": payment});
        let response = self.http.put(url).json(&rule).send().await.expect("an answer");
        assert!(response.status().is_success(), "{response:?}");
    }
}

/// A payment's totals in the gateway's ledger.
#[derive(Debug, PartialEq, Eq, Default)]
pub(crate) struct Totals {
    pub(crate) authorizations: i64,
    pub(crate) captures: i64,
    pub(crate) captured_minor: i64,
    pub(crate) refunded_minor: i64,
}

/// One authorization and one capture of the usual amount.
pub(crate) const CHARGED_ONCE: Totals =
    Totals { authorizations: 1, captures: 1, captured_minor: 500, refunded_minor: 0 };

/// Whether this is a 503 with `Retry-After`.
pub(crate) fn is_busy(reply: &Reply) -> bool {
    reply.status == 503 && reply.headers.contains_key("retry-after")
}

pub(crate) trait RequestExt {
    /// Sends the request once, and panics unless it gets a JSON response.
    async fn reply(self) -> Reply;
    /// Retries while another request works on the payment. Any other 503 is retried only after a stall.
    async fn reply_retrying(self) -> Reply;
}

impl RequestExt for RequestBuilder {
    async fn reply(self) -> Reply {
        send(self).await.has_json()
    }

    async fn reply_retrying(self) -> Reply {
        let mut retries = testkit::Retries::start();
        loop {
            let request = self.try_clone().expect("a body that can be sent again");
            let reply = testkit::retry_provoked(request, is_in_progress).await.has_json();
            if !is_busy(&reply) || !retries.excuses(&format!("billing said {}", reply.slug())).await {
                return reply;
            }
        }
    }
}

/// A test provokes this with several requests for one payment.
fn is_in_progress(reply: &Reply) -> bool {
    is_busy(reply) && reply.slug() == "payment-in-progress"
}

pub(crate) fn eur(amount_minor: i64) -> Value {
    json!({"amount_minor": amount_minor, "currency": "EUR"})
}

pub(crate) fn payment(card: &str) -> Value {
    json!({"buyer": "alice", "amount": eur(500), "card": card})
}
