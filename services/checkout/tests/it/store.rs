//! Tests of the store's individual statements.
//!
//! A *driver* runs a purchase's steps. It holds a lease on the purchase, which the store calls a *claim*.

use std::assert_matches;
use std::pin::pin;
use std::time::Duration;

use checkout::domain::purchase::{Order, Purchase, Terms, now};
use checkout::domain::rejection::Rejection;
use checkout::domain::saga::Outcome;
use checkout::store::PurchaseWrite::{Done, Rejected};
use checkout::store::{Driving, Selection, Store};
use futures::future::join_all;
use service_db::with_writer;
use testkit::{
    DEADLINE, EXPLAIN_PREPARED, TestDb, break_commits, for_each_engine, looks_up_by, mend_commits,
};
use ticketing_types::{CallContext, Currency, IdempotencyKey, Money, Strategy};
use tokio::time::timeout;

use crate::shop;

/// Opens a store whose leases expire immediately.
pub(crate) async fn open(db: &TestDb) -> Store {
    let lease_settings = Driving {
        claimed_by: "test".to_owned(),
        claim_ttl: Duration::ZERO,
        silence_max: Duration::from_secs(60),
    };
    Store::open(db.url(), lease_settings).await.unwrap()
}

/// Builds an unsaved purchase of one ticket.
pub(crate) fn purchase(buyer: &str, key: &str, strategy: Strategy) -> Purchase {
    let request = serde_json::from_value(shop::order(buyer, 1)).unwrap();
    let order = Order::new(request, &IdempotencyKey::parse(key).unwrap());
    Purchase::new(order, Terms::of(&CallContext::with_strategy(strategy), strategy))
}

fn busy() -> Outcome {
    Outcome::Busy(Rejection::new("contended", ""))
}

for_each_engine! {
    async fn a_purchase_reads_back_as_it_was_written(db: TestDb) {
        let store = open(&db).await;
        let mut written = purchase("ann", "k", Strategy::Raft);
        written.terms.traceparent = Some("00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01".into());
        assert!(store.insert(&written).await.unwrap());
        assert_eq!(store.find(&written.order).await.unwrap(), Some(written.clone()));

        let amount = Money::new(1250, Currency::parse("EUR").unwrap()).unwrap();
        written.saga.record(Outcome::Done { amount: Some(amount), tickets: vec![] });
        written.timings.lock_wait_ms = 0.125;
        written.answer_status = Some(409);
        written.answer_body = Some("sorry".into());
        assert_eq!(store.update(&written, now()).await.unwrap(), Done);
        assert_eq!(store.get(&written.id).await.unwrap(), Some(written));
    }

    async fn the_fence_allows_one_purchase_per_key_except_under_none_and_process(db: TestDb) {
        let store = open(&db).await;
        for &strategy in Strategy::ALL {
            let first = purchase("ann", strategy.name(), strategy);
            assert!(store.insert(&first).await.unwrap());

            let mut second = purchase("ann", strategy.name(), strategy);
            second.created_at = first.created_at + Duration::from_millis(1);
            let is_inserted = store.insert(&second).await.unwrap();
            let allows_duplicates = matches!(strategy, Strategy::None | Strategy::Process);
            assert_eq!(is_inserted, allows_duplicates, "{strategy}");
            let found = store.find(&first.order).await.unwrap().unwrap();
            assert_eq!(found.id, first.id, "the first one is found");
        }
    }

    async fn inserting_the_same_purchase_again_succeeds(db: TestDb) {
        let store = open(&db).await;
        for strategy in [Strategy::None, Strategy::Raft, Strategy::Atomic] {
            let repeated = purchase("ann", strategy.name(), strategy);
            assert!(store.insert(&repeated).await.unwrap());
            assert!(store.insert(&repeated).await.unwrap());
        }
    }

    async fn a_purchase_that_ended_as_busy_is_deleted_and_its_key_is_free(db: TestDb) {
        let store = open(&db).await;
        let mut ended = purchase("ann", "k", Strategy::Raft);
        assert!(store.insert(&ended).await.unwrap());

        ended.saga.record(busy());
        assert_eq!(store.delete(&ended).await.unwrap(), Done);
        assert_eq!(store.find(&ended.order).await.unwrap(), None);

        assert!(store.insert(&purchase("ann", "k", Strategy::Raft)).await.unwrap());
        let event_id = &ended.order.items.lines()[0].event_id;
        assert_eq!(store.records(event_id, Selection::All).await.unwrap().purchases.len(), 1);
    }

    async fn a_replaced_driver_cannot_write(db: TestDb) {
        let store = open(&db).await;
        let mut replaced = purchase("ann", "k", Strategy::Atomic);
        assert!(store.insert(&replaced).await.unwrap());
        let successor = store.claim(&replaced.id).await.unwrap().expect("the first claim has expired");
        assert!(successor.claim_no > replaced.claim_no);

        // Both drivers save at the same moment.
        let results = futures::join!(store.update(&replaced, now()), store.update(&successor, now()));
        assert_matches!(results, (Ok(Rejected), Ok(Done)));

        replaced.saga.record(busy());
        assert_eq!(store.delete(&replaced).await.unwrap(), Rejected);
        let stored = store.get(&replaced.id).await.unwrap().unwrap();
        assert_eq!(stored.saga.resume(), successor.saga);
    }

    async fn a_claim_that_is_renewed_cannot_be_taken(db: TestDb) {
        let mut lease_settings = Driving {
            claimed_by: "alive".to_owned(),
            claim_ttl: Duration::from_secs(60),
            silence_max: Duration::from_secs(60),
        };
        let owner = Store::open(db.url(), lease_settings.clone()).await.unwrap();
        let other = open(&db).await;

        let held = purchase("ann", "k", Strategy::Atomic);
        assert!(other.insert(&held).await.unwrap());
        assert_eq!(other.stale(10).await.unwrap(), vec![held.id.clone()]);

        // The new owner takes over the expired claim, and renews it.
        owner.claim(&held.id).await.unwrap().unwrap();
        assert_eq!(other.stale(10).await.unwrap(), vec![]);
        assert_eq!(owner.renew().await.unwrap(), 1);
        assert!(other.claim(&held.id).await.unwrap().is_none());

        // The replaced driver cannot release the new owner's claim.
        other.give_up(&held).await;
        assert!(other.claim(&held.id).await.unwrap().is_none());

        // A lease is not renewed if its driver has not written for `silence_max`.
        lease_settings.silence_max = Duration::ZERO;
        let silent_owner = Store::open(db.url(), lease_settings).await.unwrap();
        testkit::eventually(DEADLINE, "the renewals to stop", async || {
            (silent_owner.renew().await.unwrap() == 0).then_some(())
        })
        .await;
    }
}

/// A batch of saves and the renewal lock the same rows in different orders, so waiting could deadlock.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn renewing_claims_does_not_wait_for_a_purchase_that_is_being_saved() {
    let Some(db) = testkit::postgres().await else { return };
    let store = open(&db).await;
    for key in ["1", "2"] {
        assert!(store.insert(&purchase("ann", key, Strategy::Raft)).await.unwrap());
    }

    // Lock one of the two rows, so that only the other can be renewed.
    let lock = "begin; set local idle_in_transaction_session_timeout = 0; \
        select 1 from purchase where idempotency_key = '1' for update";
    let transaction = store.db.begin_with(lock).await.unwrap();
    assert_eq!(store.renew().await.unwrap(), 1);
    drop(transaction);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_driver_that_gives_up_retries_until_the_database_responds() {
    let Some(db) = testkit::postgres().await else { return };
    let store = open(&db).await;
    let pending = purchase("ann", "k", Strategy::Raft);
    assert!(store.insert(&pending).await.unwrap());

    break_commits(db.url(), "purchase").await;
    let mut giving_up = pin!(store.give_up(&pending));
    assert!(timeout(Duration::from_millis(300), &mut giving_up).await.is_err(), "no commit can succeed");

    mend_commits(db.url(), "purchase").await;
    giving_up.await;
}

#[tokio::test]
async fn a_batch_update_uses_the_index_even_if_planned_for_a_small_table() {
    let Some(db) = testkit::postgres().await else { return };
    let store = open(&db).await;
    let purchases: Vec<_> = (0..20).map(|key| purchase("ann", &key.to_string(), Strategy::Raft)).collect();
    for purchase in &purchases {
        assert!(store.insert(purchase).await.unwrap());
    }

    // Tell the planner how small the table is, and then run a batch update.
    with_writer!(store.db, c => sqlx::query("analyze purchase").execute(c).await.map(drop)).unwrap();
    let saved =
        join_all(purchases.iter().map(async |purchase| store.update(purchase, now()).await.unwrap())).await;
    assert_eq!(saved, [Done; 20]);

    // Get the plan of that prepared statement, whose SQL starts with "with saved".
    let plan: Vec<String> = with_writer!(store.db, c => {
        let explain: String =
            sqlx::query_scalar(EXPLAIN_PREPARED).bind("with saved").fetch_one(&mut *c).await?;
        sqlx::query_scalar(sqlx::AssertSqlSafe(explain)).fetch_all(c).await
    })
    .unwrap();
    assert!(looks_up_by(&plan, "purchase_id"), "{plan:#?}");
}
