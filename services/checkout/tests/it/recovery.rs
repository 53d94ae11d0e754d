//! Purchases whose driver is gone are finished by the worker, wherever their driver stood.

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

use crate::mock::{Call, PaymentState, Trouble, World};
use crate::shop::{LONG_LIMIT, config};
use crate::store::{open, purchase};

async fn instance(db: &TestDb, world: &World) -> Checkout {
    let mut config = config(db, world);
    config.lock_wait = Duration::ZERO;
    config.budget = Duration::from_millis(200);
    config.recovery_stale = Duration::from_millis(1000);
    assemble(&config, &CancellationToken::new()).await.unwrap()
}

async fn worker(db: &TestDb, world: &World) -> Recovery {
    Recovery::new(instance(db, world).await, Duration::from_millis(50), 64)
}

/// A driver that executes this many steps and crashes.
async fn abandon(store: &Store, db: &TestDb, world: &World, key: &str, steps: usize) -> Purchase {
    let mut purchase = purchase("ann", key, Strategy::Optimistic);
    purchase.terms.traceparent = Some("00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01".into());
    let (checkout, context) = (instance(db, world).await, purchase.terms.apply(CallContext::default()));
    assert!(store.insert(&purchase).await.unwrap(), "the key is free");
    for _ in 0..steps {
        let outcome = checkout::domain::steps::call(&checkout, &mut purchase, &context).await;
        purchase.saga.record(outcome);
    }
    purchase
}

/// Lets the worker look until it has recovered purchases: their claims must run out first.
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
    async fn a_purchase_abandoned_anywhere_is_finished_as_it_was_begun(db: TestDb) {
        for steps_taken in 0..=4 {
            let world = World::with_stock(5).await;
            let store = open(&db).await;
            let key = format!("k-{steps_taken}");
            let abandoned = abandon(&store, &db, &world, &key, steps_taken).await;
            let mut worker = worker(&db, &world).await;
            recover(&mut worker, 1).await;
            let found = store.get(&abandoned.id).await.unwrap().unwrap();
            assert_eq!(found.saga.status(), PurchaseStatus::Completed, "{key}");
            assert_eq!((world.sold(), world.captures()), (1, 1), "{key}");
            assert_eq!(found.answer_status, Some(201));
            for seen in world.seen() {
                assert_eq!((seen.strategy.as_str(), seen.payment_key.as_str()), ("optimistic", "stable"));
                assert_eq!(Some(seen.traceparent), abandoned.terms.traceparent);
            }
            assert_eq!(worker.run_once().await.unwrap(), 0);
            world.assert_at_rest();
        }
    }

    async fn two_workers_share_the_work_and_do_none_of_it_twice(db: TestDb) {
        let world = World::with_stock(100).await;
        let store = open(&db).await;
        let mut abandoned = Vec::new();
        for n in 0..20 {
            abandoned.push(abandon(&store, &db, &world, &format!("k-{n}"), n % 4).await);
        }
        let calls = world.seen().len();
        // Nothing renews the claims here. If one ran out, the other worker would be right to repeat its
        // steps.
        let mut patient = config(&db, &world);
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
        assert_eq!((world.captures(), world.sold(), world.seen().len() - calls), (20, 20, 20 * 4));
    }

    #[thorough::only]
    async fn a_purchase_that_cannot_progress_is_tried_once_and_then_left_alone_for_a_while(db: TestDb) {
        let world = World::with_stock(100).await;
        let store = open(&db).await;
        for n in 0..10 {
            abandon(&store, &db, &world, &format!("k-{n}"), 1).await;
        }
        for _ in 0..30 {
            world.next(Call::Authorize, Trouble::Busy);
        }
        let mut worker = worker(&db, &world).await;
        let began = Instant::now();
        testkit::eventually(DEADLINE, "something to recover", async || {
            (worker.run_once().await.unwrap() > 0).then_some(())
        })
        .await;
        // A slow machine may see the end of a pause. The pauses last 400, 800 and 1600 ms.
        let (tries, took) = (world.calls(Call::Authorize), began.elapsed());
        let rounds = match took.as_millis() {
            0..1200 => 2,
            1200..2800 => 3,
            _ => 4,
        };
        assert!(tries <= 10 * rounds, "{tries} tries for 10 purchases in {took:?}");

        testkit::eventually(DEADLINE, "the end of all", async || {
            worker.run_once().await.unwrap();
            (world.captures() == 10).then_some(())
        })
        .await;
        world.assert_at_rest();
    }

    async fn a_cancelled_purchase_found_after_a_crash_is_undone_before_the_pivot_and_refunded_after_it(
        db: TestDb
    ) {
        for steps_taken in 0..=4 {
            let world = World::with_stock(5).await;
            let store = open(&db).await;
            let abandoned = abandon(&store, &db, &world, &format!("k-{steps_taken}"), steps_taken).await;
            store.cancel(&abandoned.id).await.unwrap().expect("it is not over");
            recover(&mut worker(&db, &world).await, 1).await;
            // The third step confirms the hold.
            let (expected, sold) = match steps_taken {
                0..3 => (PurchaseStatus::Rejected, 0),
                _ => (PurchaseStatus::Cancelled, 1),
            };
            assert_eq!((status(&store, &abandoned).await, world.sold()), (expected, sold), "{steps_taken}");
            assert_eq!(
                (world.captures(), world.paid_minor(abandoned.id.as_str())),
                (sold, 0),
                "{steps_taken}"
            );
            world.assert_at_rest();
        }
    }

    async fn a_purchase_whose_hold_ran_out_after_a_crash_is_undone_with_its_payment(db: TestDb) {
        let world = World::with_stock(5).await;
        let store = open(&db).await;
        let abandoned = abandon(&store, &db, &world, "k", 2).await;
        world.next(Call::PlaceHold, Trouble::HoldExpires);
        recover(&mut worker(&db, &world).await, 1).await;
        assert_eq!(status(&store, &abandoned).await, PurchaseStatus::Rejected);
        assert_eq!(world.payment(abandoned.id.as_str()), Some(PaymentState::Voided));
        world.assert_at_rest();
    }
}
