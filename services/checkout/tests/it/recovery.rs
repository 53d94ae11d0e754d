//! The recovery worker finishes a purchase whose driver crashed at any step.
//!
//! A *driver* runs a purchase's saga. Its third step, the *pivot*, confirms the hold and so commits the sale.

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
use crate::shop::{LONG_TIMEOUT, config};
use crate::store::{open, purchase};

/// The steps of a sale: place the hold, authorize the payment, confirm the hold and capture the payment.
const SALE_STEPS: usize = 4;
/// The most purchases that one worker recovers at once.
const DRIVERS_MAX: usize = 64;

/// Builds an instance with short timeouts, and without an HTTP server or workers.
async fn assemble_instance(db: &TestDb, mock: &MockServices) -> Checkout {
    let mut config = config(db, mock);
    config.lock_wait = Duration::ZERO;
    config.budget = Duration::from_millis(200);
    config.recovery_stale = Duration::from_millis(1000);
    assemble(&config, &CancellationToken::new()).await.unwrap()
}

async fn new_worker(db: &TestDb, mock: &MockServices) -> Recovery {
    Recovery::new(assemble_instance(db, mock).await, Duration::from_millis(50), DRIVERS_MAX)
}

/// Simulates a driver that executes this many steps and then crashes.
async fn abandon(store: &Store, db: &TestDb, mock: &MockServices, key: &str, steps: usize) -> Purchase {
    let mut purchase = purchase("ann", key, Strategy::Optimistic);
    purchase.terms.traceparent = Some("00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01".into());
    let checkout = assemble_instance(db, mock).await;
    let context = purchase.terms.apply(CallContext::default());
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
        for steps_taken in 0..=SALE_STEPS {
            let mock = MockServices::with_stock(5).await;
            let store = open(&db).await;
            let key = format!("k-{steps_taken}");
            let abandoned = abandon(&store, &db, &mock, &key, steps_taken).await;

            let mut worker = new_worker(&db, &mock).await;
            recover(&mut worker, 1).await;

            let recovered = store.get(&abandoned.id).await.unwrap().unwrap();
            assert_eq!(recovered.saga.status(), PurchaseStatus::Completed, "{key}");
            assert_eq!(mock.sold(), 1, "{key}");
            assert_eq!(mock.captures(), 1, "{key}");
            assert_eq!(recovered.answer_status, Some(201));
            for call in mock.recorded_calls() {
                assert_eq!(call.strategy, "optimistic");
                assert_eq!(call.payment_key, "stable");
                assert_eq!(Some(call.traceparent), abandoned.terms.traceparent);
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
            abandoned.push(abandon(&store, &db, &mock, &format!("k-{n}"), n % SALE_STEPS).await);
        }
        let calls_before = mock.recorded_calls().len();

        // Nothing renews the leases here, so make them long. If one expired, the other worker would repeat
        // its steps.
        let mut long_leases = config(&db, &mock);
        long_leases.recovery_stale = LONG_TIMEOUT;
        let shutdown = CancellationToken::new();
        let build_worker = async || {
            let checkout = assemble(&long_leases, &shutdown).await.unwrap();
            Recovery::new(checkout, LONG_TIMEOUT, DRIVERS_MAX)
        };
        let mut first = build_worker().await;
        let mut second = build_worker().await;
        let finished = testkit::eventually(DEADLINE, "something to recover", async || {
            let (first, second) = tokio::join!(first.run_once(), second.run_once());
            let finished = first.unwrap() + second.unwrap();
            (finished > 0).then_some(finished)
        })
        .await;

        assert_eq!(finished, 20);
        for purchase in &abandoned {
            assert_eq!(status(&store, purchase).await, PurchaseStatus::Completed);
        }
        assert_eq!(mock.captures(), 20);
        assert_eq!(mock.sold(), 20);

        // No step was saved before the crash, so each purchase runs all its steps once more.
        assert_eq!(mock.recorded_calls().len() - calls_before, 20 * SALE_STEPS);
    }

    #[ignore = "slow"]
    async fn a_stuck_purchase_is_retried_with_backoff(db: TestDb) {
        let mock = MockServices::with_stock(100).await;
        let store = open(&db).await;
        for n in 0..10 {
            abandon(&store, &db, &mock, &format!("k-{n}"), 1).await;
        }

        // On average, each of the 10 purchases fails three times.
        for _ in 0..30 {
            mock.inject(Call::Authorize, Fault::Busy);
        }

        let mut worker = new_worker(&db, &mock).await;
        let started = Instant::now();
        testkit::eventually(DEADLINE, "something to recover", async || {
            (worker.run_once().await.unwrap() > 0).then_some(())
        })
        .await;

        // The backoffs last 400, 800 and 1600 ms, so they end after 400, 1200 and 2800 ms. On a slow machine,
        // some have already ended, and each allows one more attempt.
        let attempts = mock.calls(Call::Authorize);
        let elapsed = started.elapsed();
        let attempts_each_max = match elapsed.as_millis() {
            0..1200 => 2,
            1200..2800 => 3,
            _ => 4,
        };
        assert!(attempts <= 10 * attempts_each_max, "{attempts} attempts for 10 purchases in {elapsed:?}");

        testkit::eventually(DEADLINE, "all purchases to finish", async || {
            worker.run_once().await.unwrap();
            (mock.captures() == 10).then_some(())
        })
        .await;
        mock.assert_consistent();
    }

    async fn a_cancelled_purchase_found_after_a_crash_is_undone_before_the_pivot_and_refunded_after_it(
        db: TestDb
    ) {
        for steps_taken in 0..=SALE_STEPS {
            let mock = MockServices::with_stock(5).await;
            let store = open(&db).await;
            let abandoned = abandon(&store, &db, &mock, &format!("k-{steps_taken}"), steps_taken).await;

            store.cancel(&abandoned.id).await.unwrap().expect("the purchase can still be cancelled");
            recover(&mut new_worker(&db, &mock).await, 1).await;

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

        // The driver crashes after the hold and the authorization.
        let abandoned = abandon(&store, &db, &mock, "k", 2).await;
        mock.inject(Call::PlaceHold, Fault::HoldExpires);

        recover(&mut new_worker(&db, &mock).await, 1).await;

        assert_eq!(status(&store, &abandoned).await, PurchaseStatus::Rejected);
        assert_eq!(mock.payment(abandoned.id.as_str()), Some(PaymentState::Voided));
        mock.assert_consistent();
    }
}
