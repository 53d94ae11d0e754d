//! The tests' HTTP client. It sends arbitrary requests to the box office, and reads the services' records
//! directly, so that tests need not trust the shop's own audit.
//!
//! Shorthands such as [`ApiClient::get`] use [`send_retrying`]. To send a request exactly once, use [`send`].

use std::collections::BTreeMap;
use std::time::Duration;

use buyers::Shop;
use last_ticket::Ports;
use reqwest::{Method, RequestBuilder};
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use testkit::{Breakpoint, DEADLINE, eventually, http_client, repeat_until};
pub(crate) use testkit::{Reply, send, send_retrying, try_send};
use ticketing_types::audit::{AuditReport, Verdict};
use ticketing_types::checkout::{CheckoutRecords, PurchaseStatus};
use ticketing_types::gateway::{Ledger, LedgerLookup, LedgerTotals};
use ticketing_types::{EventId, PaymentId};

/// A timeout below the 60-second hold TTL, so that expiry cannot hide a leaked hold.
pub(crate) const BEFORE_HOLDS_EXPIRE: Duration = Duration::from_secs(40);
/// The lock wait timeout for a test's own lock client. The lock cluster caps this value.
pub(crate) const LOCK_WAIT: Duration = Duration::from_secs(60);
/// A lock session TTL that outlasts a machine stall and the resulting election.
pub(crate) const LONG_SESSION_TTL: Duration = Duration::from_secs(60);

/// An HTTP client for one shop's box office and internal ports.
#[derive(Debug, Clone)]
pub(crate) struct ApiClient {
    /// The typed client that the load test also uses.
    pub(crate) shop: Shop,
    http: reqwest::Client,
    ports: Ports,
}

impl ApiClient {
    pub(crate) fn at(ports: &Ports) -> Self {
        Self {
            shop: Shop::new(&local_url(ports.box_office)).unwrap(),
            http: http_client(),
            ports: ports.clone(),
        }
    }

    pub(crate) fn ports(&self) -> &Ports {
        &self.ports
    }

    /// Builds a request to the box office.
    pub(crate) fn request(&self, method: Method, path: &str) -> RequestBuilder {
        self.request_on(self.ports.box_office, method, path)
    }

    /// Builds a request to the component on `port`.
    pub(crate) fn request_on(&self, port: u16, method: Method, path: &str) -> RequestBuilder {
        self.http.request(method, format!("{}{path}", local_url(port))).timeout(DEADLINE)
    }

    /// Builds a purchase request with this idempotency key.
    pub(crate) fn purchase(&self, key: &str, body: &Value) -> RequestBuilder {
        self.request(Method::POST, "/v1/purchases").header("idempotency-key", key).json(body)
    }

    pub(crate) async fn post(&self, path: &str, body: &Value) -> Reply {
        send_retrying(self.request(Method::POST, path).json(body)).await
    }

    pub(crate) async fn get(&self, path: &str) -> Reply {
        send_retrying(self.request(Method::GET, path)).await
    }

    /// Creates an event; tickets cost 49.00 EUR.
    pub(crate) async fn event(&self, id: &str, capacity: u32) -> EventId {
        let id = EventId::parse(id).unwrap();
        self.shop.create_event(&id, "A show", capacity).await.unwrap();
        id
    }

    /// Creates an event with 10 seats at 50.00 EUR, unless `fields` overrides that.
    pub(crate) async fn event_with(&self, id: &str, fields: Value) -> EventId {
        let mut event = json!({
            "id": id, "name": "A show", "capacity": 10, "price": { "amount_minor": 5000, "currency": "EUR" }
        });
        for (name, value) in fields.as_object().unwrap() {
            event[name] = value.clone();
        }
        self.post("/v1/events", &event).await.is(201);
        EventId::parse(id).unwrap()
    }

    /// Waits until the event has no pending purchases or held seats, and returns its audit.
    ///
    /// The shop guarantees that within a minute. Waiting longer could hide a leaked hold, which expires.
    pub(crate) async fn settled_audit(&self, event: &EventId) -> AuditReport {
        self.settled_audit_within(event, Duration::from_secs(60)).await
    }

    /// Like [`Self::settled_audit`], with a custom timeout.
    pub(crate) async fn settled_audit_within(&self, event: &EventId, timeout: Duration) -> AuditReport {
        let mut last_audit = None;
        let polling = eventually(2 * timeout, "the audit to settle", async || {
            let audit = self.shop.audit(event).await.ok()?;
            let has_verdict = audit.verdict != Verdict::Unknown;
            let is_settled = has_verdict && audit.purchases.pending == 0 && audit.held == 0;
            last_audit = Some(audit.clone());
            is_settled.then_some(audit)
        });

        // Time out before `eventually` does, so that the panic can show the last audit.
        let result = tokio::time::timeout(timeout, polling).await;
        result
            .unwrap_or_else(|_| panic!("{event} still had open purchases after {timeout:?}: {last_audit:#?}"))
    }

    /// Waits until the audit of the whole shop has a verdict, which must be `pass`.
    pub(crate) async fn assert_shop_passes(&self) {
        let audit = self.get("/v1/audit?wait=1m").await.is(200).body;
        assert_eq!(audit["verdict"], "pass", "{audit:#}");
    }

    /// Fails if the event has any held seat, sold ticket or charge.
    pub(crate) async fn assert_untouched(&self, event: &EventId) {
        let audit = self.settled_audit(event).await;
        assert_audit_passes(&audit);
        assert_eq!(audit.available, audit.capacity, "{audit:?}");
        assert_eq!(audit.held, 0, "{audit:?}");
        assert_eq!(audit.sold, 0, "{audit:?}");
        assert_eq!(audit.charged, 0, "{audit:?}");

        let charges = self.charges_by_key(event).await;
        assert!(charges.values().all(|&captures| captures == 0), "{event}: {charges:?}");
    }

    /// Returns checkout's records of an event.
    pub(crate) async fn checkout_records(&self, event: &EventId) -> CheckoutRecords {
        let path = format!("/v1/audit-records/{event}");
        let request = self.request_on(self.ports.checkout[0], Method::GET, &path);
        parse_body(send_retrying(request).await.is(200))
    }

    /// Returns the gateway's ledger totals for these payments.
    pub(crate) async fn ledger(&self, references: Vec<PaymentId>) -> Vec<LedgerTotals> {
        let lookup = self.request_on(self.ports.gateway, Method::POST, "/v1/ledger/lookup");
        let lookup = lookup.json(&LedgerLookup { references });
        let ledger: Ledger = parse_body(send_retrying(lookup).await.is(200));
        ledger.totals
    }

    /// Waits until a purchase for this event reaches the payment gateway. It needs no lock after that.
    pub(crate) async fn wait_for_a_charge(&self, event: &EventId) {
        eventually(DEADLINE, "a purchase at the card gateway", async || {
            let purchase = self.checkout_records(event).await.purchases.pop()?;
            self.ledger(vec![purchase.id.payment()]).await.pop()
        })
        .await;
    }

    /// Counts the charges per buyer and key, from checkout's records and the gateway's ledger. First waits
    /// for all purchases to finish, because capture follows the response.
    pub(crate) async fn charges_by_key(&self, event: &EventId) -> BTreeMap<(String, String), i64> {
        let records = eventually(DEADLINE, "the end of all purchases", async || {
            let records = self.checkout_records(event).await;
            let all_finished =
                records.purchases.iter().all(|purchase| purchase.status != PurchaseStatus::Pending);
            all_finished.then_some(records)
        })
        .await;

        let payment_ids = records.purchases.iter().map(|purchase| purchase.id.payment()).collect();
        let ledger = self.ledger(payment_ids).await;

        let mut charges = BTreeMap::new();
        for purchase in records.purchases {
            let totals = ledger.iter().find(|totals| totals.reference == purchase.id.payment());
            let buyer_and_key = (purchase.buyer.to_string(), purchase.idempotency_key);
            *charges.entry(buyer_and_key).or_insert(0) += totals.map_or(0, |totals| totals.captures);
        }
        charges
    }

    /// Returns the newest purchase of a buyer, as the buyer sees it.
    pub(crate) async fn purchase_of(&self, buyer: &str) -> Option<Value> {
        let path = format!("/v1/purchases?buyer={buyer}");
        let request = self.request_on(self.ports.checkout[0], Method::GET, &path);
        try_send(request).await?.body["purchases"].get(0).cloned()
    }

    /// Cancels a purchase. `id` is the JSON string from the purchase's response.
    pub(crate) async fn cancel(&self, id: &Value) -> Reply {
        let path = format!("/v1/purchases/{}/cancel", id.as_str().unwrap());
        send_retrying(self.request(Method::POST, &path)).await
    }

    /// Makes all instances inject `effect`, such as `delay=1s`, at a fault point (a fault injection hook).
    pub(crate) async fn arm(&self, point: &str, effect: &str) {
        self.shop.without_retries().arm(point, effect).await.unwrap();
    }

    /// Returns how often the instances have injected a fault at this point.
    pub(crate) async fn fired(&self, point: &str) -> u64 {
        let mut fired = 0;
        for port in self.ports_of(point) {
            let faults = send_retrying(self.request_on(*port, Method::GET, "/v1/faults")).await.is(200).body;
            let view = faults["points"].as_array().unwrap().iter().find(|view| view["point"] == point);
            fired += view.unwrap()["fired"].as_u64().unwrap();
        }
        fired
    }

    /// Sets a breakpoint at this fault point, in all instances of its service.
    pub(crate) async fn breakpoint(&self, point: &str) -> Breakpoint {
        let urls: Vec<_> = self.ports_of(point).iter().copied().map(local_url).collect();
        Breakpoint::at(&urls, point).await
    }

    /// Returns a service's ports, given its name or one of its fault points, such as `billing.after-capture`.
    pub(crate) fn ports_of(&self, service_or_point: &str) -> &[u16] {
        match service_or_point.split('.').next().unwrap() {
            "checkout" => &self.ports.checkout,
            "inventory" => &self.ports.inventory,
            "billing" => &self.ports.billing,
            _gateway => std::slice::from_ref(&self.ports.gateway),
        }
    }

    /// Sends a request to the leader of the lock cluster, and again if a stall has caused an election.
    /// `customize` adds a body or headers.
    pub(crate) async fn retry_at_lock_leader(
        &self,
        method: Method,
        path: &str,
        customize: impl Fn(RequestBuilder) -> RequestBuilder,
    ) -> Reply {
        repeat_until(&format!("the lock cluster's leader responds to {method} {path}"), async || {
            // Try all members, the leader first: just after a start, the box office may still name an earlier
            // leader.
            let mut ports = self.ports.lock_clients.to_vec();
            let leader_index = self.lock_leader().await as usize - 1;
            ports.rotate_left(leader_index);

            for port in ports {
                let reply = send(customize(self.request_on(port, method.clone(), path))).await;
                match reply.slug() {
                    "not-leader" | "no-leader" => {}
                    "outcome-unknown" => return None,
                    _ => return Some(reply),
                }
            }
            None
        })
        .await
    }

    /// Waits for a leader of the lock cluster, and returns its id.
    pub(crate) async fn lock_leader(&self) -> u64 {
        eventually(DEADLINE, "the lock cluster to have a leader", async || self.shop.leader().await.unwrap())
            .await
    }
}

/// Returns the body of a purchase of one ticket for each of these events.
pub(crate) fn cart(buyer: &str, card: &str, events: &[&str]) -> Value {
    let items: Vec<_> = events.iter().map(|event| json!({ "event_id": event, "quantity": 1 })).collect();
    json!({ "buyer": buyer, "items": items, "card": card })
}

pub(crate) fn local_url(port: u16) -> String {
    format!("http://127.0.0.1:{port}")
}

fn parse_body<T: DeserializeOwned>(reply: Reply) -> T {
    serde_json::from_value(reply.body).expect("the body has the expected type")
}

/// Fails unless the audit could read all records, and every invariant holds.
#[track_caller]
pub(crate) fn assert_audit_passes(audit: &AuditReport) {
    let violated: Vec<_> =
        audit.invariants.iter().filter(|(_, invariant)| invariant.verdict != Verdict::Pass).collect();
    assert!(violated.is_empty(), "{violated:#?}\n{audit:?}");
    assert_eq!(audit.verdict, Verdict::Pass, "{violated:#?}\n{audit:?}");

    assert_eq!(audit.oversold, 0, "{audit:?}");
    assert_eq!(audit.undersold, 0, "{audit:?}");
    assert_eq!(audit.double_charged, 0, "{audit:?}");
    assert_eq!(audit.charged_without_ticket, 0, "{audit:?}");
    assert_eq!(audit.ticket_without_charge, 0, "{audit:?}");
}
