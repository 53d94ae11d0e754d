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

const AUDITS: usize = if thorough::enabled!() { 200 } else { 30 };
/// An audit reads all of its event's purchases, but only in-flight ones matter here. Switching events
/// regularly keeps the audits fast.
const AUDITS_PER_EVENT: usize = 10;

testkit::for_each_engine! {
    #[thorough::only]
    async fn a_correct_shop_never_fails_the_audit_during_a_sale(db: TestDb) {
        let shop = AllInOne::in_database(db).await;
        let api = &shop.api;
        let gala = shop.api.event("gala", 10_000).await;
        let on_sale = RefCell::new(gala.clone());
        // Each audit starts a request, so that all of them overlap with the sale however fast the machine is.
        let (audit_begins, audits_left) = (Notify::new(), Cell::new(AUDITS));
        // The audits count only after one ticket was kept and another was cancelled.
        let (has_kept, has_cancelled) = (Cell::new(false), Cell::new(false));
        let buyer = async |name: &str, cards: &[&str]| {
            for (number, card) in cards.iter().cycle().enumerate().take_while(|_| audits_left.get() > 0) {
                audit_begins.notified().await;
                let event = on_sale.borrow().clone();
                let Some(id) = buy(api, &event, &format!("{name}-{number}"), card).await else { continue };
                if number % 2 == 0 && audits_left.get() > 0 {
                    audit_begins.notified().await;
                    send_retrying(api.request(Method::POST, &format!("/v1/purchases/{id}/cancel"))).await;
                    has_cancelled.set(true);
                } else {
                    has_kept.set(true);
                }
            }
        };
        let audits = async {
            while audits_left.get() > 0 {
                audits_left.set(audits_left.get() - usize::from(has_kept.get() && has_cancelled.get()));
                audit_begins.notify_waiters();
                // The first event is audited as a part of the whole shop.
                let event = on_sale.borrow().clone();
                let path = if event == gala { "/v1/audit".to_owned() } else { format!("/v1/audit/{event}") };
                let audit = api.get(&path).await.is(200).body;
                assert!(audit["verdict"] == "pass" || audit["verdict"] == "unknown", "{audit:#}");
                let done = AUDITS - audits_left.get();
                if (1..AUDITS).contains(&done) && done.is_multiple_of(AUDITS_PER_EVENT) {
                    on_sale.replace(api.event(&format!("gala-{done}"), 10_000).await);
                }
            }
        };
        let buyers =
            join_all([buyer("ann", &["card_ok"]), buyer("bob", &["card_declined", "card_ok", "card_flaky"])]);
        tokio::join!(buyers, audits);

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

/// Returns the id of the purchase if it is completed.
async fn buy(api: &ApiClient, event: &EventId, buyer: &str, card: &str) -> Option<String> {
    let order = json!({"buyer": buyer, "items": [{"event_id": event, "quantity": 1}], "card": card});
    let answer = send_retrying(api.purchase("key", &order)).await;
    answer.body["id"].as_str().filter(|_| answer.status == 201).map(str::to_owned)
}
