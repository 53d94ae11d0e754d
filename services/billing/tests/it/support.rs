//! The test fixture: a payment gateway, two billing instances on one database, and request helpers.

use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::time::Duration;

use billing::Config;
use reqwest::{Method, RequestBuilder};
use serde_json::{Value, json};
use service_kit::args::ServiceArgs;
use service_kit::args::defaults;
use service_kit::server::Running;
use testkit::{Reply, TestDb, http_client, send};
use tokio_util::sync::CancellationToken;

pub(crate) struct Fixture {
    pub(crate) gateway_url: String,
    /// The base URLs of the billing instances.
    pub(crate) urls: Vec<String>,
    pub(crate) http: reqwest::Client,
    /// Selects the instance for the next request.
    request_count: AtomicUsize,
    shutdown: CancellationToken,
    running: Vec<Running>,
}

impl Fixture {
    /// Starts the services, with the reconciler effectively disabled.
    pub(crate) async fn start(db: &TestDb) -> Self {
        Self::start_with(db, |_| {}).await
    }

    /// Like [`Self::start`], but `configure` changes each billing instance's settings.
    pub(crate) async fn start_with(db: &TestDb, configure: impl Fn(&mut Config)) -> Self {
        let shutdown = CancellationToken::new();
        let service = |name: &str, instance: u8| ServiceArgs {
            enable_faults: true,
            ..ServiceArgs::new(format!("{name}-{instance}"), db.url_for(name))
        };

        let gateway = card_gateway::Config { service: service("gateway", 1), ..defaults() };
        let gateway = card_gateway::start(gateway, shutdown.clone()).await.expect("the gateway starts");
        let gateway_url = format!("http://{}", gateway.addr);

        let mut urls = Vec::new();
        let mut running = vec![gateway];
        for instance in 1..=2 {
            let mut config = Config {
                service: service("billing", instance),
                gateway_urls: vec![gateway_url.clone()],
                settle_after: Duration::from_secs(600),
                ..defaults()
            };
            configure(&mut config);
            let billing = billing::start(config, shutdown.clone()).await.expect("billing starts");
            urls.push(format!("http://{}", billing.addr));
            running.push(billing);
        }

        Self { gateway_url, urls, http: http_client(), request_count: AtomicUsize::new(0), shutdown, running }
    }

    /// Stops all services, and panics if one has failed.
    pub(crate) async fn stop(self) {
        self.shutdown.cancel();
        for running in self.running {
            running.join().await.expect("the service stops cleanly");
        }
    }

    /// Builds a request to the next instance, round-robin.
    pub(crate) fn request(&self, method: Method, path: &str) -> RequestBuilder {
        let instance = self.request_count.fetch_add(1, Relaxed) % self.urls.len();
        self.http.request(method, format!("{}{path}", self.urls[instance]))
    }

    pub(crate) fn authorize(&self, id: &str, card: &str) -> RequestBuilder {
        self.request(Method::PUT, &format!("/v1/payments/{id}")).json(&payment_body(card))
    }

    pub(crate) fn capture(&self, id: &str) -> RequestBuilder {
        self.request(Method::POST, &format!("/v1/payments/{id}/capture"))
    }

    pub(crate) fn void(&self, id: &str) -> RequestBuilder {
        self.request(Method::POST, &format!("/v1/payments/{id}/void"))
    }

    pub(crate) fn refund(&self, id: &str, refund_id: &str, amount_minor: i64) -> RequestBuilder {
        let body = json!({"id": refund_id, "amount": eur(amount_minor)});
        self.request(Method::POST, &format!("/v1/payments/{id}/refunds")).json(&body)
    }

    pub(crate) async fn get(&self, id: &str) -> Reply {
        self.request(Method::GET, &format!("/v1/payments/{id}")).reply().await
    }

    /// Authorizes and captures a payment of 500 cents.
    pub(crate) async fn authorize_and_capture(&self, id: &str) {
        let strategy = "atomic";
        let authorized = self.authorize(id, "card_ok").strategy(strategy).reply().await;
        assert_eq!(authorized.status, 201, "{authorized:?}");
        let captured = self.capture(id).strategy(strategy).reply().await;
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

    /// Injects a fault into all gateway requests that reach `point`.
    pub(crate) async fn inject_gateway_fault(&self, point: &str, effect: &str) {
        let url = format!("{}/v1/faults/{point}", self.gateway_url);
        let response = self.http.put(url).json(&json!({"effect": effect})).send().await.expect("a response");
        assert!(response.status().is_success(), "{response:?}");
    }

    pub(crate) async fn clear_gateway_fault(&self, point: &str) {
        let url = format!("{}/v1/faults/{point}", self.gateway_url);
        let response = self.http.delete(url).send().await.expect("a response");
        assert!(response.status().is_success(), "{response:?}");
    }

    /// Makes the gateway fail with 503 for this payment only, before any money moves.
    pub(crate) async fn fail_gateway_for(&self, payment: &str) {
        let url = format!("{}/v1/faults/gateway.before-charge", self.gateway_url);
        let rule = json!({"effect": "error=503", "scope": payment});
        let response = self.http.put(url).json(&rule).send().await.expect("a response");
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

/// One authorization and one capture of the amount in [`payment_body`].
pub(crate) const CHARGED_ONCE: Totals =
    Totals { authorizations: 1, captures: 1, captured_minor: 500, refunded_minor: 0 };

pub(crate) fn is_retryable_503(reply: &Reply) -> bool {
    reply.status == 503 && reply.headers.contains_key("retry-after")
}

/// Shorthands for building and sending requests.
pub(crate) trait RequestExt {
    /// Selects the locking strategy of this request.
    fn strategy(self, name: &str) -> Self;
    /// Sends the request once, and panics unless it gets a JSON response.
    async fn reply(self) -> Reply;
    /// Retries while another request works on the payment. Other retryable 503s are retried only if the
    /// test machine has stalled.
    async fn reply_retrying(self) -> Reply;
}

impl RequestExt for RequestBuilder {
    fn strategy(self, name: &str) -> Self {
        self.header("lock-strategy", name)
    }

    async fn reply(self) -> Reply {
        send(self).await.has_json()
    }

    async fn reply_retrying(self) -> Reply {
        let mut stall_retries = testkit::Retries::start();
        loop {
            let request = self.try_clone().expect("a body that can be sent again");
            let reply = testkit::retry_provoked(request, is_in_progress).await.has_json();
            if !is_retryable_503(&reply)
                || !stall_retries.excuses(&format!("billing said {}", reply.slug())).await
            {
                return reply;
            }
        }
    }
}

/// Whether another request is working on the payment, which tests provoke by sending duplicates.
fn is_in_progress(reply: &Reply) -> bool {
    is_retryable_503(reply) && reply.slug() == "payment-in-progress"
}

pub(crate) fn eur(amount_minor: i64) -> Value {
    json!({"amount_minor": amount_minor, "currency": "EUR"})
}

/// Builds the body of an authorization: Alice pays 500 cents with this test card.
pub(crate) fn payment_body(card: &str) -> Value {
    json!({"buyer": "alice", "amount": eur(500), "card": card})
}
