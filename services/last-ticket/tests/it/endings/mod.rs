//! Despite faults and restarts, a purchase reaches a terminal state with a complete stored response, or asks
//! for an operator. This file has the shared [`Purchase`] helper.
//!
//! | file | what it tests |
//! |---|---|
//! | [`accurate_responses`] | responses when one write or call fails, using [`harness`] |
//! | [`manual_intervention`] | purchases that need an operator to finish |
//! | [`fault_matrix`] | every combination of fault point, test card and fault |
//! | [`restarts`] | a restart with other flags, with another clock, or with the data of an earlier release |

mod accurate_responses;
mod fault_matrix;
mod harness;
mod manual_intervention;
mod restarts;

use std::time::Duration;

use serde_json::{Value, json};
use testkit::{DEADLINE, eventually};
use ticketing_types::EventId;
use tokio::sync::Semaphore;

use crate::support::client::{ApiClient, Reply, assert_audit_passes, cart, try_send};

/// How long a purchase may take to finish once its fault is over, as ARCHITECTURE.md guarantees.
const COMPLETION_TIMEOUT: Duration = Duration::from_secs(30);

/// The ticket price that [`ApiClient::event`] sets, in cents.
const PRICE: i64 = 4900;

/// Limits CPU-heavy tests: each [`fault_matrix`] test takes one permit, and each [`accurate_responses`] test
/// takes both. Running them all at once would starve this and other tests' shops until their lock sessions
/// expire.
static CPU_PERMITS: Semaphore = Semaphore::const_new(2);

/// Whether the response guarantees that its request had no effect.
fn says_nothing_was_done(reply: &Reply) -> bool {
    let is_unknown = reply.slug().ends_with("-unknown") || reply.body["outcome"] == "unknown";
    reply.status == 503 && reply.header("retry-after").is_some() && !is_unknown
}

/// A purchase of an event's only seat. `name` serves as its buyer, idempotency key and event id.
struct Purchase {
    name: String,
    card: &'static str,
}

impl Purchase {
    /// Creates the event, but does not buy yet.
    async fn prepare(api: &ApiClient, name: &str, card: &'static str) -> Self {
        let name = format!("{name}-{card}").replace(['.', '_'], "-").to_lowercase();
        api.event(&name, 1).await;
        Self { name, card }
    }

    fn request(&self, api: &ApiClient) -> reqwest::RequestBuilder {
        api.purchase(&self.name, &cart(&self.name, self.card, &[&self.name]))
    }

    /// Retries until the response is final, and waits for a terminal state. Checks the response and the
    /// audit, and returns the purchase.
    async fn finish(&self, api: &ApiClient) -> Value {
        let name = &self.name;
        let event = EventId::parse(name).unwrap();
        let is_final = |reply: &Reply| {
            reply.status < 500 && reply.status != 202 && reply.slug() != "purchase-in-progress"
        };

        let completion = async {
            let try_purchase = async || try_send(self.request(api)).await.filter(is_final);
            let reply = eventually(DEADLINE, name, try_purchase).await;
            // Let the box office wait: it polls less often than the test would, which matters with many
            // concurrent purchases.
            api.get(&format!("/v1/audit/{name}?wait=30s")).await;
            // The audit counts a purchase as completed until its cancellation has saved the first step.
            let has_ended = async || api.purchase_of(name).await.filter(|view| view["status"] != "pending");
            eventually(DEADLINE, name, has_ended).await;
            (reply, api.settled_audit_within(&event, COMPLETION_TIMEOUT).await)
        };
        let (reply, audit) = tokio::time::timeout(COMPLETION_TIMEOUT, completion)
            .await
            .unwrap_or_else(|_| panic!("{name} has not ended"));
        assert_audit_passes(&audit);

        let purchase = api.purchase_of(name).await.unwrap();
        if purchase["status"] == "rejected" {
            assert_eq!(reply.body["purchase_id"], purchase["id"], "{name}: {}", reply.body);
            assert_eq!(audit.available, 1, "{name}");
            assert_eq!(audit.charged, 0, "{name}");
        } else {
            let price = json!({ "amount_minor": PRICE, "currency": "EUR" });
            assert_eq!(reply.status, 201, "{name}");
            assert_eq!(reply.body["amount"], price, "{name}");
            assert_eq!(purchase["amount"], price, "{name}");
            assert_eq!(reply.body["tickets"].as_array().unwrap().len(), 1, "{name}");
            assert!(reply.body["timings"]["total_ms"].as_f64().unwrap() >= 0.0, "{name}");
        }
        purchase
    }
}
