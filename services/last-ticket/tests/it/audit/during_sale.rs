//! The audit raises no false alarm while buyers buy and cancel, although it reads the services one after
//! another and so gets no consistent snapshot.

use std::cell::{Cell, RefCell};

use futures::future::join_all;
use reqwest::Method;
use serde_json::json;
use testkit::TestDb;
use ticketing_types::EventId;
use tokio::sync::Notify;

use crate::support::client::{assert_audit_passes, send_retrying};
use crate::support::{AllInOne, ApiClient};

fn audits() -> usize {
    if testkit::is_thorough() { 200 } else { 30 }
}

/// An audit reads all of its event's purchases, but only in-flight ones matter here. Switching events
/// regularly keeps the audits fast.
const AUDITS_PER_EVENT: usize = 10;
/// Enough seats that no event sells out.
const CAPACITY: u32 = 10_000;

testkit::for_each_engine! {
    #[ignore = "slow"]
    async fn a_correct_shop_never_fails_the_audit_during_a_sale(db: TestDb) {
        let shop = AllInOne::in_database(db).await;
        let api = &shop.api;
        let gala = api.event("gala", CAPACITY).await;
        let sale = Sale {
            api,
            event: RefCell::new(gala.clone()),
            audit_started: Notify::new(),
            audits_left: Cell::new(audits()),
            has_kept: Cell::new(false),
            has_cancelled: Cell::new(false),
        };

        let buyers = join_all([
            sale.run_buyer("ann", &["card_ok"]),
            sale.run_buyer("bob", &["card_declined", "card_ok", "card_flaky"]),
        ]);
        tokio::join!(buyers, sale.run_audits(&gala));

        let audit = api.settled_audit(&gala).await;
        assert_audit_passes(&audit);
        assert!(audit.purchases.completed > 0, "{audit:?}");
        assert!(audit.purchases.other > 0, "{audit:?}");

        // A cart may name an event that does not exist. Its purchase is stored, and is not a stray record.
        assert_eq!(buy(api, &EventId::parse("unknown").unwrap(), "cat", "card_ok").await, None);
        api.assert_shop_passes().await;
        shop.stop().await;
    }
}

/// The state that the buyers share with the audit loop.
struct Sale<'a> {
    api: &'a ApiClient,
    /// The event that is currently on sale.
    event: RefCell<EventId>,
    /// Buyers wait for this before each request, so that audits overlap with the sale however fast the
    /// machine is.
    audit_started: Notify,
    /// Counts down only after one ticket was kept and another was cancelled.
    audits_left: Cell<usize>,
    has_kept: Cell<bool>,
    has_cancelled: Cell<bool>,
}

impl Sale<'_> {
    fn is_running(&self) -> bool {
        self.audits_left.get() > 0
    }

    /// Buys with each card in turn. Cancels each even-numbered purchase that succeeds.
    async fn run_buyer(&self, name: &str, cards: &[&str]) {
        for (number, card) in cards.iter().cycle().enumerate() {
            if !self.is_running() {
                break;
            }
            self.audit_started.notified().await;
            let event = self.event.borrow().clone();
            let Some(id) = buy(self.api, &event, &format!("{name}-{number}"), card).await else { continue };

            if number % 2 == 0 && self.is_running() {
                self.audit_started.notified().await;
                send_retrying(self.api.request(Method::POST, &format!("/v1/purchases/{id}/cancel"))).await;
                self.has_cancelled.set(true);
            } else {
                self.has_kept.set(true);
            }
        }
    }

    /// Runs the audits, none of which may fail. While `first_event` is on sale, they cover the whole shop.
    async fn run_audits(&self, first_event: &EventId) {
        while self.is_running() {
            if self.has_kept.get() && self.has_cancelled.get() {
                self.audits_left.update(|left| left - 1);
            }
            self.audit_started.notify_waiters();

            let event = self.event.borrow().clone();
            let path =
                if event == *first_event { "/v1/audit".to_owned() } else { format!("/v1/audit/{event}") };
            let audit = self.api.get(&path).await.is(200).body;
            assert!(audit["verdict"] == "pass" || audit["verdict"] == "unknown", "{audit:#}");

            let audits_done = audits() - self.audits_left.get();
            if (1..audits()).contains(&audits_done) && audits_done.is_multiple_of(AUDITS_PER_EVENT) {
                let next_event = self.api.event(&format!("gala-{audits_done}"), CAPACITY).await;
                self.event.replace(next_event);
            }
        }
    }
}

/// Buys one ticket, and returns the purchase's id if it is completed.
async fn buy(api: &ApiClient, event: &EventId, buyer: &str, card: &str) -> Option<String> {
    let order = json!({"buyer": buyer, "items": [{"event_id": event, "quantity": 1}], "card": card});
    let reply = send_retrying(api.purchase("key", &order)).await;
    if reply.status != 201 {
        return None;
    }
    reply.body["id"].as_str().map(str::to_owned)
}
