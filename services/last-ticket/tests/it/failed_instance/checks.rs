//! Compares the shop with the buyers' receipts. The audit cannot do that: it would miss a purchase that all
//! services have lost.

use std::collections::{BTreeMap, BTreeSet};

use reqwest::Method;
use testkit::{DEADLINE, eventually};
use ticketing_types::EventId;
use ticketing_types::checkout::{PurchaseStatus, PurchaseView};
use ticketing_types::inventory::{InventoryRecords, Ticket};

use super::buyer::{EVENTS, Receipt};
use crate::support::ApiClient;
use crate::support::client::{assert_audit_passes, try_send};

/// Checks that each purchase acknowledged with 201 still has its tickets, valid unless the buyer cancelled.
pub(super) async fn assert_purchases_match(api: &ApiClient, receipts: &[Receipt]) {
    let sales = receipts.iter().filter(|receipt| receipt.response.is_completed());
    for Receipt { response, is_cancelled, .. } in sales {
        let id = response.purchase_id.as_ref().unwrap();
        let status = if *is_cancelled { PurchaseStatus::Cancelled } else { PurchaseStatus::Completed };
        let purchase = eventually(DEADLINE, &format!("purchase {id} to be {status:?}"), async || {
            let body = api.get(&format!("/v1/purchases/{id}")).await.body;
            serde_json::from_value::<PurchaseView>(body).ok().filter(|purchase| purchase.status == status)
        })
        .await;

        let expected =
            response.tickets.iter().map(|ticket| Ticket { invalid: *is_cancelled, ..ticket.clone() });
        assert_eq!(BTreeSet::from_iter(purchase.tickets), expected.collect(), "purchase {id}");
    }
}

/// Checks that inventory has exactly the buyers' uncancelled tickets, and the gateway exactly one charge per
/// sale.
pub(super) async fn assert_tickets_and_charges_match(api: &ApiClient, receipts: &[Receipt]) {
    for event in EVENTS.map(|event| EventId::parse(event).unwrap()) {
        assert_audit_passes(&api.settled_audit(&event).await);

        let mut expected_tickets = BTreeSet::new();
        let mut expected_charges = BTreeMap::new();
        for Receipt { order, response, is_cancelled } in receipts {
            for ticket in response.tickets.iter().filter(|ticket| ticket.event_id == event) {
                expected_charges.insert((order.buyer.to_string(), order.idempotency_key.clone()), 1);
                if !is_cancelled {
                    assert!(expected_tickets.insert(ticket.id.to_string()), "two buyers have {ticket:?}");
                }
            }
        }
        assert_eq!(valid_tickets(api, &event).await, expected_tickets, "the tickets of {event}");

        let mut charges = api.charges_by_key(&event).await;
        charges.retain(|_, captures| *captures > 0);
        assert_eq!(charges, expected_charges, "the charges of {event}");
    }
}

/// Returns the ids of the event's uncancelled tickets, according to inventory.
async fn valid_tickets(api: &ApiClient, event: &EventId) -> BTreeSet<String> {
    let path = format!("/v1/audit-records/{event}");
    let records: InventoryRecords = eventually(DEADLINE, "inventory's records", async || {
        let reply = try_send(api.request_on(api.ports().inventory[0], Method::GET, &path)).await?;
        serde_json::from_value(reply.body).ok()
    })
    .await;

    let holds = records.holds.into_iter().map(|hold| hold.details);
    holds.filter(|hold| !hold.is_cancelled).flat_map(|hold| hold.ticket_ids).collect()
}
