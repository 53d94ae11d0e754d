//! The recovery worker finishes a purchase whose driver crashed at any step.

use std::time::{Duration, Instant};

use checkout::assemble;
use checkout::domain::Checkout;
use checkout::domain::purchase::Purchase;
use checkout::store::Store;
use checkout::workers::recovery::Recovery;
use testkit::{DEADLINE, TestDb, for_each_engine};
use ticketing_types::checkout::PurchaseStatus;
use ticketing_types::{CallContext, Strategy};
use tokio_util::sync::CancellationToken;

use crate::mock::{Call, Fault, MockServices, PaymentState};
use crate::shop::{LONG_LIMIT, config};
use crate::store::{open, purchase};

async fn instance(db: &TestDb, mock: &MockServices) -> Checkout {
    let mut config = config(db, mock);
    config.lock_wait = Duration::ZERO;
    config.budget = Duration::from_millis(200);
    config.recovery_stale = Duration::from_millis(1000);
    assemble(&config, &CancellationToken::new()).await.unwrap()
}

async fn worker(db: &TestDb, mock: &MockServices) -> Recovery {
    Recovery::new(instance(db, mock).await, Duration::from_millis(50), 64)
}

/// Simulates a driver that executes this many steps and then crashes.
async fn abandon(store: &Store, db: &TestDb, mock: &MockServices, key: &str, steps: usize) -> Purchase {
    let mut purchase = purchase("ann", key, Strategy::Optimistic);
    purchase.terms.traceparent = Some("00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01".into());
    let (checkout, context) = (instance(db, mock).await, purchase.terms.apply(CallContext::default()));
    assert!(store.insert(&purchase).await.unwrap(), "the key is free");
    for _ in 0..steps {
        let outcome = checkout::domain::steps::call(&checkout, &mut purchase, &context).await;
        purchase.saga.record(outcome);
    }
    purchase
}

/// Runs the worker until it recovers this many purchases. Their leases must expire first.
async fn recover(worker: &mut Recovery, purchases: usize) {
    testkit::eventually(DEADLINE, "something to recover", async || {
        (worker.run_once().await.unwrap() == purchases).then_some(())
    })
    .await;
}

async fn status(store: &Store, purchase: &Purchase) -> PurchaseStatus {
    store.get(&purchase.id).await.unwrap().unwrap().saga.status()
}

for_each_engine! {
    async fn a_purchase_abandoned_at_any_step_is_finished_with_its_original_terms(db: TestDb) {
        for steps_taken in 0..=4 {
            let mock = MockServices::with_stock(5).await;
            let store = open(&db).await;
            let key = format!("k-{steps_taken}");
            let abandoned = abandon(&store, &db, &mock, &key, steps_taken).await;
            let mut worker = worker(&db, &mock).await;
            recover(&mut worker, 1).await;
            let found = store.get(&abandoned.id).await.unwrap().unwrap();
            assert_eq!(found.saga.status(), PurchaseStatus::Completed, "{key}");
            assert_eq!(mock.sold(), 1, "{key}");
            assert_eq!(mock.captures(), 1, "{key}");
            assert_eq!(found.answer_status, Some(201));
            for seen in mock.seen() {
                assert_eq!((seen.strategy.as_str(), seen.payment_key.as_str()), ("optimistic", "stable"));
                assert_eq!(Some(seen.traceparent), abandoned.terms.traceparent);
            }
            assert_eq!(worker.run_once().await.unwrap(), 0);
            mock.assert_consistent();
        }
    }

    async fn two_workers_share_the_work_and_do_none_of_it_twice(db: TestDb) {
        let mock = MockServices::with_stock(100).await;
        let store = open(&db).await;
        let mut abandoned = Vec::new();
        for n in 0..20 {
            abandoned.push(abandon(&store, &db, &mock, &format!("k-{n}"), n % 4).await);
        }
        let calls = mock.seen().len();
        // Nothing renews the leases here, so make them long. If one expired, the other worker would repeat
        // its steps.
        let mut patient = config(&db, &mock);
        patient.recovery_stale = LONG_LIMIT;
        let shutdown = CancellationToken::new();
        let mut one = Recovery::new(assemble(&patient, &shutdown).await.unwrap(), LONG_LIMIT, 64);
        let mut two = Recovery::new(assemble(&patient, &shutdown).await.unwrap(), LONG_LIMIT, 64);
        let finished = testkit::eventually(DEADLINE, "something to recover", async || {
            let (one, two) = tokio::join!(one.run_once(), two.run_once());
            let finished = one.unwrap() + two.unwrap();
            (finished > 0).then_some(finished)
        })
        .await;
        assert_eq!(finished, 20);
        for purchase in &abandoned {
            assert_eq!(status(&store, purchase).await, PurchaseStatus::Completed);
        }
        assert_eq!(mock.captures(), 20);
        assert_eq!(mock.sold(), 20);
        assert_eq!(mock.seen().len() - calls, 20 * 4);
    }

    #[thorough::only]
    async fn a_stuck_purchase_is_retried_with_backoff(db: TestDb) {
        let mock = MockServices::with_stock(100).await;
        let store = open(&db).await;
        for n in 0..10 {
            abandon(&store, &db, &mock, &format!("k-{n}"), 1).await;
        }
        for _ in 0..30 {
            mock.inject(Call::Authorize, Fault::Busy);
        }
        let mut worker = worker(&db, &mock).await;
        let began = Instant::now();
        testkit::eventually(DEADLINE, "something to recover", async || {
            (worker.run_once().await.unwrap() > 0).then_some(())
        })
        .await;
        // On a slow machine, a backoff may already have ended. They last 400, 800 and 1600 ms.
        let (tries, took) = (mock.calls(Call::Authorize), began.elapsed());
        let rounds = match took.as_millis() {
            0..1200 => 2,
            1200..2800 => 3,
            _ => 4,
        };
        assert!(tries <= 10 * rounds, "{tries} tries for 10 purchases in {took:?}");

        testkit::eventually(DEADLINE, "the end of all", async || {
            worker.run_once().await.unwrap();
            (mock.captures() == 10).then_some(())
        })
        .await;
        mock.assert_consistent();
    }

    async fn a_cancelled_purchase_found_after_a_crash_is_undone_before_the_pivot_and_refunded_after_it(
        db: TestDb
    ) {
        for steps_taken in 0..=4 {
            let mock = MockServices::with_stock(5).await;
            let store = open(&db).await;
            let abandoned = abandon(&store, &db, &mock, &format!("k-{steps_taken}"), steps_taken).await;
            store.cancel(&abandoned.id).await.unwrap().expect("it is not over");
            recover(&mut worker(&db, &mock).await, 1).await;
            // The third step confirms the hold.
            let (expected, sold) = match steps_taken {
                0..3 => (PurchaseStatus::Rejected, 0),
                _ => (PurchaseStatus::Cancelled, 1),
            };
            assert_eq!(status(&store, &abandoned).await, expected, "{steps_taken}");
            assert_eq!(mock.sold(), sold, "{steps_taken}");
            assert_eq!(mock.captures(), sold, "{steps_taken}");
            assert_eq!(mock.paid_minor(abandoned.id.as_str()), 0, "{steps_taken}");
            mock.assert_consistent();
        }
    }

    async fn a_purchase_whose_hold_ran_out_after_a_crash_is_undone_with_its_payment(db: TestDb) {
        let mock = MockServices::with_stock(5).await;
        let store = open(&db).await;
        let abandoned = abandon(&store, &db, &mock, "k", 2).await;
        mock.inject(Call::PlaceHold, Fault::HoldExpires);
        recover(&mut worker(&db, &mock).await, 1).await;
        assert_eq!(status(&store, &abandoned).await, PurchaseStatus::Rejected);
        assert_eq!(mock.payment(abandoned.id.as_str()), Some(PaymentState::Voided));
        mock.assert_consistent();
    }
}
