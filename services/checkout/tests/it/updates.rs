//! The columns that an update of a purchase writes.
//!
//! Most of them are not fields of `Purchase`, so these tests read them with SQL.

use std::time::Duration;

use checkout::domain::purchase::{Purchase, now};
use checkout::domain::rejection::Rejection;
use checkout::domain::saga::Outcome;
use checkout::store::{Driving, PurchaseWrite, Store};
use service_db::with_reader;
use testkit::{TestDb, for_each_engine};
use ticketing_types::{Currency, Money, Strategy};
use timestamp::Timestamp;

/// The duration of a claim, which is a driver's lease on its purchase.
const CLAIM_TTL: Duration = Duration::from_secs(50);

#[derive(Debug, Clone, PartialEq, sqlx::FromRow)]
struct Columns {
    status: String,
    reason: Option<String>,
    amount_minor: Option<i64>,
    currency: Option<String>,
    cancel_requested: bool,
    claimed_by: Option<String>,
    claimed_until: Timestamp,
    updated_at: Timestamp,
    changed_at: Option<Timestamp>,
}

/// Returns a store with one purchase, and that purchase after `steps` successful steps.
async fn purchase_after_steps(db: &TestDb, steps: usize) -> (Store, Purchase) {
    let lease_settings =
        Driving { claimed_by: "me".to_owned(), claim_ttl: CLAIM_TTL, silence_max: CLAIM_TTL };
    let store = Store::open(db.url(), lease_settings).await.unwrap();
    let mut purchase = crate::store::purchase("ann", "k", Strategy::Atomic);
    assert!(store.insert(&purchase).await.unwrap());
    for _ in 0..steps {
        purchase.saga.record(done());
    }
    (store, purchase)
}

fn done() -> Outcome {
    let amount = Money::new(1250, Currency::parse("EUR").unwrap()).unwrap();
    Outcome::Done { amount: Some(amount), tickets: vec![] }
}

async fn read_columns(store: &Store) -> Columns {
    with_reader!(store.db, c => sqlx::query_as("select * from purchase").fetch_one(c).await).unwrap()
}

/// Saves the purchase, and reads its columns back.
async fn update(store: &Store, purchase: &Purchase, saved_at: Timestamp) -> Columns {
    assert_eq!(store.update(purchase, saved_at).await.unwrap(), PurchaseWrite::Done);
    read_columns(store).await
}

for_each_engine! {
    async fn a_purchase_stays_claimed_until_nothing_is_left_to_do(db: TestDb) {
        // After three steps, the tickets are sold, but the payment is not captured yet.
        let (store, mut purchase) = purchase_after_steps(&db, 3).await;
        let saved_at = now() + Duration::from_secs(1);
        let sold = Columns {
            status: "pending".into(),
            reason: None,
            amount_minor: Some(1250),
            currency: Some("EUR".into()),
            cancel_requested: false,
            claimed_by: Some("me".into()),
            claimed_until: saved_at + CLAIM_TTL,
            updated_at: saved_at,
            changed_at: Some(saved_at),
        };
        assert_eq!(update(&store, &purchase, saved_at).await, sold);

        // The capture completes the purchase, and ends the claim.
        purchase.saga.record(done());
        let captured =
            Columns { status: "completed".into(), claimed_by: None, claimed_until: saved_at, ..sold.clone() };
        assert_eq!(update(&store, &purchase, saved_at).await, captured);

        // A cancellation keeps the purchase claimed until it is refunded.
        purchase.cancel_requested = true;
        let to_refund = Columns { status: "completed".into(), cancel_requested: true, ..sold };
        assert_eq!(update(&store, &purchase, saved_at).await, to_refund);

        assert!(purchase.saga.cancel());
        purchase.saga.record(done());
        let refunded = Columns { status: "cancelled".into(), ..captured };
        assert_eq!(update(&store, &purchase, saved_at).await, refunded);
    }

    async fn giving_up_ends_the_claim_and_is_progress_only_at_the_end(db: TestDb) {
        let (store, mut purchase) = purchase_after_steps(&db, 1).await;
        purchase.saga.record(Outcome::Rejected(Rejection::new("payment-declined", "")));
        let saved = update(&store, &purchase, now() - Duration::from_secs(3600)).await;
        assert_eq!(saved.reason.as_deref(), Some("payment-declined"));

        // Giving up during the compensation keeps `changed_at`. The first backoff is a fifth of the TTL.
        store.give_up(&purchase).await;
        let released = read_columns(&store).await;
        let updated_at = released.updated_at;
        let claimed_until = released.updated_at + CLAIM_TTL / 5;
        assert!(updated_at > saved.updated_at);
        assert_eq!(released, Columns { claimed_by: None, claimed_until, updated_at, ..saved });

        // Releasing the hold ends the saga, which counts as progress.
        purchase.saga.record(done());
        store.give_up(&purchase).await;
        let ended = read_columns(&store).await;
        assert_eq!(ended.status.as_str(), "rejected");
        assert_eq!(ended.changed_at, Some(ended.updated_at));
    }
}
