//! The shop whose databases the audit's tests corrupt. It has one purchase of each kind, for the events
//! `gala` and `ball`.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::Duration;

use guard::{ChargeArgs, GuardArgs};
use reqwest::Method;
use serde::Deserialize;
use serde_json::json;
use service_kit::args::defaults;
use service_kit::args::{LockArgs, ServiceArgs};
use service_kit::server::Running;
use testkit::{Breakpoint, DEADLINE, LockCluster, TestDb, eventually, wait_ready};
use ticketing_types::HoldTtlMs;
use ticketing_types::audit::{Invariant, Verdict};
use tokio_util::sync::CancellationToken;

use super::tables::Database;
use crate::support::client::{assert_audit_passes, cart, local_url, send_retrying};
use crate::support::{ApiClient, free_ports};

const HOUR: Duration = Duration::from_secs(3600);
/// Findings abbreviate a purchase's 36-character UUID to the part from this offset on.
const SHORT_ID_START: usize = 30;
pub(super) const SERVICES: [&str; 4] = ["checkout", "inventory", "billing", "gateway"];

pub(super) type Databases = BTreeMap<&'static str, Database>;

/// What is audited: the two events one after the other, or the whole shop.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Scope {
    Events,
    Shop,
}

/// The fields shared by per-event and shop-wide audit reports.
#[derive(Deserialize)]
struct Report {
    verdict: Verdict,
    invariants: BTreeMap<String, Invariant>,
}

/// A shop whose background workers run only once an hour, so that they do not repair a test's edits.
pub(super) struct QuietShop<'a> {
    /// Purchase ids by buyer. Each buyer is named after the purchase's outcome.
    pub(super) purchases: BTreeMap<&'static str, String>,
    db: &'a TestDb,
    pub(super) api: ApiClient,
    services: Vec<Running>,
    shutdown: CancellationToken,
    lock_cluster: LockCluster,
}

impl<'a> QuietShop<'a> {
    /// Starts the shop, makes the purchases, and checks that both events pass the audit.
    pub(super) async fn after_sale(db: &'a TestDb) -> Self {
        let mut shop = Self::start(db).await;
        let gala = shop.api.event_with("gala", json!({"max_per_buyer": 2})).await;
        let price = json!({"amount_minor": 700, "currency": "EUR"});
        let ball = shop.api.event_with("ball", json!({"price": price, "resell_cancelled": true})).await;

        shop.buy("completed", "card_ok", &[("gala", 2)], None).await;
        shop.buy("two-events", "card_flaky", &[("gala", 1), ("ball", 1)], None).await;
        shop.buy("declined", "card_declined", &[("gala", 1)], None).await;
        shop.buy("refunded", "card_ok", &[("gala", 1), ("ball", 2)], None).await;
        shop.cancel("refunded", "cancelled").await;
        // This card's capture is rejected. Any fault header makes the request itself capture the payment, so
        // the cancellation needs no background worker.
        shop.buy("revoked", "card_expiring", &[("gala", 1)], Some("checkout.after-hold=delay=1ms")).await;
        shop.cancel_after_its_authorization("voided").await;

        let audit = shop.api.settled_audit(&gala).await;
        assert_audit_passes(&audit);
        assert_eq!(audit.purchases.completed, 2);
        assert_eq!(audit.purchases.declined, 1);
        assert_eq!(audit.purchases.other, 3, "refunded, revoked and voided");
        assert_audit_passes(&shop.api.settled_audit(&ball).await);
        shop
    }

    pub(super) async fn database(&self, service: &str) -> Database {
        Database::open(&self.db.url_for(service)).await
    }

    /// Opens all databases. Each can be restored to this moment.
    pub(super) async fn databases(&self) -> Databases {
        let mut databases = Databases::new();
        for service in SERVICES {
            databases.insert(service, self.database(service).await);
        }
        databases
    }

    /// Returns the verdict and findings of the first audit that does not pass, or else `Pass`.
    pub(super) async fn verdict(&self, scope: Scope) -> (Verdict, String) {
        let paths: &[&str] = match scope {
            Scope::Events => &["/v1/audit/gala", "/v1/audit/ball"],
            Scope::Shop => &["/v1/audit"],
        };
        for path in paths {
            let audit: Report = serde_json::from_value(self.api.get(path).await.is(200).body).unwrap();
            if audit.verdict != Verdict::Pass {
                let invariants =
                    audit.invariants.values().filter(|invariant| invariant.verdict == audit.verdict);
                let findings: Vec<_> = invariants.map(|invariant| invariant.detail.as_str()).collect();
                return (audit.verdict, findings.join("; "));
            }
        }
        (Verdict::Pass, String::new())
    }

    /// Returns the short id by which findings refer to the row's purchase, if it has one. Omits the last
    /// character, which an edit may have changed.
    pub(super) fn purchase_id_in(&self, row: &str) -> Option<&str> {
        let id = self.purchases.values().find(|id| row.contains(*id))?;
        Some(&id[SHORT_ID_START..id.len() - 1])
    }

    pub(super) async fn stop(self) {
        self.shutdown.cancel();
        for service in self.services {
            service.join().await.unwrap();
        }
        self.lock_cluster.shutdown().await;
    }

    /// Starts one instance of each service in this process, with a lock cluster of one member.
    async fn start(db: &'a TestDb) -> Self {
        let ports = free_ports();
        let shutdown = CancellationToken::new();
        let lock_cluster = LockCluster::start(1).await;
        let cluster = LockArgs { lock_urls: lock_cluster.urls(), lock_token: None };
        let locks = ChargeArgs { cluster: cluster.clone(), ..defaults() };
        let address = |port: u16| SocketAddr::from(([127, 0, 0, 1], port));
        let service = |name: &str, port| ServiceArgs {
            listen: address(port),
            enable_faults: true,
            ..ServiceArgs::new(name.to_owned(), db.url_for(name))
        };

        let gateway = card_gateway::Config { service: service("gateway", ports.gateway), ..defaults() };
        let inventory = inventory::Config {
            service: service("inventory", ports.inventory[0]),
            guard: GuardArgs { cluster: cluster.clone(), ..defaults() },
            expiry_every: HOUR,
            ..defaults()
        };
        let billing = billing::Config {
            service: service("billing", ports.billing[0]),
            locks: locks.clone(),
            gateway_urls: vec![local_url(ports.gateway)],
            settle_every: HOUR,
            ..defaults()
        };
        let checkout = checkout::Config {
            service: service("checkout", ports.checkout[0]),
            locks,
            inventory_urls: vec![local_url(ports.inventory[0])],
            billing_urls: vec![local_url(ports.billing[0])],
            // The audit's verdict on a placed hold depends on whether it has expired.
            hold_ttl: HoldTtlMs::try_from(u64::from(HoldTtlMs::MAX)).unwrap(),
            recovery_every: HOUR,
            ..defaults()
        };
        let box_office = boxoffice::Config {
            listen: address(ports.box_office),
            checkout_urls: vec![local_url(ports.checkout[0])],
            inventory_urls: vec![local_url(ports.inventory[0])],
            billing_urls: vec![local_url(ports.billing[0])],
            gateway_url: local_url(ports.gateway),
            cluster,
            ..defaults()
        };

        let services = vec![
            card_gateway::start(gateway, shutdown.clone()).await.unwrap(),
            inventory::start(inventory, shutdown.clone()).await.unwrap(),
            billing::start(billing, shutdown.clone()).await.unwrap(),
            checkout::start(checkout, shutdown.clone()).await.unwrap(),
            boxoffice::start(box_office, shutdown.clone()).await.unwrap(),
        ];
        for port in [ports.inventory[0], ports.billing[0], ports.checkout[0], ports.box_office] {
            wait_ready(DEADLINE, &local_url(port)).await;
        }
        Self { purchases: BTreeMap::new(), db, api: ApiClient::at(&ports), services, shutdown, lock_cluster }
    }

    /// Buys, and waits until no checkout task holds a claim (a lease) on the purchase.
    pub(super) async fn buy(
        &mut self,
        buyer: &'static str,
        card: &str,
        items: &[(&str, u32)],
        fault: Option<&str>,
    ) {
        let items: Vec<_> =
            items.iter().map(|(event, seats)| json!({"event_id": event, "quantity": seats})).collect();
        let mut request = self.api.purchase(buyer, &json!({"buyer": buyer, "items": items, "card": card}));
        if let Some(fault) = fault {
            request = request.header("fault", fault);
        }
        let reply = send_retrying(request).await;

        // An error response has the id in `purchase_id`.
        let id = reply.body["id"].as_str().or(reply.body["purchase_id"].as_str());
        self.purchases.insert(buyer, id.unwrap_or_else(|| panic!("{buyer}: {}", reply.body)).to_owned());
        self.wait_for(buyer, "claimed_by is null").await;
    }

    async fn cancel_after_its_authorization(&mut self, buyer: &'static str) {
        let checkout_url = local_url(self.api.ports().checkout[0]);
        let breakpoint = Breakpoint::at(&[checkout_url], "checkout.after-authorize").await;
        let request = self.api.purchase(buyer, &cart(buyer, "card_ok", &["gala"]));
        let buyer_task = tokio::spawn(send_retrying(breakpoint.holds(request)));
        breakpoint.reached_by(1).await;

        let purchase = self.api.purchase_of(buyer).await.unwrap();
        self.purchases.insert(buyer, purchase["id"].as_str().unwrap().to_owned());
        self.cancel(buyer, "rejected").await;

        breakpoint.release().await;
        buyer_task.await.unwrap();
    }

    /// Cancels the buyer's purchase, and waits until it has this status.
    pub(super) async fn cancel(&self, buyer: &str, status: &str) {
        let path = format!("/v1/purchases/{}/cancel", self.purchases[buyer]);
        send_retrying(self.api.request(Method::POST, &path)).await;
        self.wait_for(buyer, &format!("status = '{status}'")).await;
    }

    /// Waits until the row of the buyer's purchase meets an SQL condition.
    async fn wait_for(&self, buyer: &str, condition: &str) {
        let sql = format!("select purchase_id from purchase where buyer = '{buyer}' and {condition}");
        let mut connection = super::tables::Connection::open(&self.db.url_for("checkout")).await;
        eventually(DEADLINE, &sql, async || connection.query_text(&sql).await.pop()).await;
    }
}

/// Returns the abbreviation by which findings refer to a purchase.
pub(super) fn short_id(id: &str) -> &str {
    &id[SHORT_ID_START..]
}
