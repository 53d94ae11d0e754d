//! Duplicate requests: buyers who click three times, and buyers who retry after the payment gateway's
//! response is lost. The gateway's ledger shows what was charged.

use std::collections::BTreeMap;

use buyers::{Plan, Progress, PurchaseResponse, Record, RunId, StormPlan, storm};
use reqwest::Method;
use testkit::repeat_until;
use ticketing_types::Strategy;

use crate::support::client::{assert_audit_passes, cart, send_retrying};
use crate::support::crowd::{LOCK_UNAVAILABLE, outcomes};
use crate::support::{AllInOne, ApiClient};

fn buyers() -> u32 {
    if testkit::is_thorough() { 20 } else { 5 }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn with_raft_a_duplicate_gets_the_stored_response_and_no_second_charge() {
    let shop = AllInOne::on_sqlite().await;
    assert_charges_once(&shop, StormPlan { triples: buyers(), lost_replies: buyers() }).await;
    shop.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn without_a_lock_each_click_is_charged() {
    let shop = AllInOne::on_sqlite().await;
    assert_charges_each_click(&shop.api, buyers()).await;
    shop.stop().await;
}

/// Sends a storm (a burst of duplicate requests) with `raft`, and expects one purchase and charge per key.
pub(crate) async fn assert_charges_once(shop: &AllInOne, size: StormPlan) {
    let mut attempt = 0;
    let (charges, records) = repeat_until("a storm without a long election", async || {
        attempt += 1;
        let plan =
            Plan { storm: Some(size), ..Plan::new(RunId::named(&format!("raft{attempt}")), Strategy::Raft) };
        shop.api.shop.prepare(&plan).await.expect("the events are created");
        let records = storm::release(&shop.api.shop, &plan, &Progress::default()).await;
        eprintln!("{:?}", outcomes(&records));

        // Even during an election, nothing may happen twice.
        let event = plan.storm_event_id();
        assert_audit_passes(&shop.api.settled_audit(&event).await);
        assert_eq!(storm::wrong_duplicates(&records), 0);
        let charges = shop.api.charges_by_key(&event).await;
        assert!(charges.values().all(|&captures| captures <= 1), "{charges:?}");
        assert_eq!(shop.api.checkout_records(&event).await.purchases.len(), charges.len());
        for (key, responses) in responses_by_key(&records) {
            assert_one_sale_at_most(key, &responses);
        }

        // Repeat the storm if the lock cluster was unavailable: buyers who click three times do not retry.
        let was_rejected = outcomes(&records).contains_key(LOCK_UNAVAILABLE);
        (!was_rejected).then_some((charges, records))
    })
    .await;

    // With the lock cluster available, every buyer got a ticket and paid once.
    assert_eq!(charges.len() as u32, size.triples + size.lost_replies);
    assert!(charges.values().all(|&captures| captures == 1), "{charges:?}");
    for (key, responses) in responses_by_key(&records) {
        let has_ticket = responses.iter().any(|response| response.is_completed());
        assert!(has_ticket, "{key} never learned of its ticket: {responses:#?}");
        let is_pending = |response: &PurchaseResponse| {
            response.label() == "409 purchase-in-progress" || response.is_silent()
        };
        assert!(
            responses.iter().all(|response| response.is_completed() || is_pending(response)),
            "{key}: {responses:#?}"
        );
    }
}

fn responses_by_key(records: &[Record]) -> BTreeMap<&str, Vec<&PurchaseResponse>> {
    let mut by_key: BTreeMap<&str, Vec<&PurchaseResponse>> = BTreeMap::new();
    for record in records {
        by_key.entry(&record.idempotency_key).or_default().push(&record.response);
    }
    by_key
}

fn assert_one_sale_at_most(key: &str, responses: &[&PurchaseResponse]) {
    let sold: Vec<_> = responses.iter().filter(|response| response.is_completed()).collect();
    // There may be only replays, if the buyer timed out before the original response.
    assert!(sold.iter().filter(|response| !response.replayed).count() <= 1, "{key}: {responses:#?}");
    assert!(sold.iter().all(|response| response.tickets == sold[0].tickets), "{key}: {responses:#?}");
}

/// Checks that without a lock, each of a buyer's three clicks is charged. No gateway response is lost here,
/// so only the race in checkout can cause the extra charges.
pub(crate) async fn assert_charges_each_click(api: &ApiClient, buyers: u32) {
    // Each buyer clicks three times, and there is a seat for every click.
    let clicks = 3 * u64::from(buyers);
    let event = api.event("clicks", 3 * buyers).await;
    let breakpoint = api.breakpoint("checkout.critical-section").await;
    let click = |number: u64| {
        let checkout = api.ports().checkout[number as usize % 2];
        let order = cart(&format!("buyer-{}", number / 3), "card_ok", &["clicks"]);
        let purchase = api.request_on(checkout, Method::POST, "/v1/purchases").json(&order);
        let purchase = purchase.header("idempotency-key", "k").header("charge-strategy", "none");
        tokio::spawn(send_retrying(breakpoint.holds(purchase)))
    };

    // Let every click read that its key is unused before any of them writes.
    let requests: Vec<_> = (0..clicks).map(click).collect();
    breakpoint.reached_by(clicks).await;
    breakpoint.release().await;
    for request in requests {
        request.await.unwrap().is(201);
    }

    let audit = api.settled_audit(&event).await;
    let charges = api.charges_by_key(&event).await;
    assert_eq!(charges.into_values().collect::<Vec<_>>(), vec![3; buyers as usize]);
    assert_eq!(api.checkout_records(&event).await.purchases.len() as u64, clicks);
    assert_eq!(audit.double_charged, 2 * i64::from(buyers), "the audit reads the same ledger");
}
