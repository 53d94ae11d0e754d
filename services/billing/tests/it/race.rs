//! Many requests for one payment at the same time.

use std::time::Duration;

use futures::future::join_all;
use reqwest::RequestBuilder;
use testkit::{Breakpoint, Reply, TestDb};

use crate::support::{Ask, ONCE, World};

/// The fault point between the read and the write.
const SECTION: &str = "billing.critical-section";

/// 30 parallel authorizations of one payment over both instances, then 30 parallel captures; every caller
/// retries while the payment is in progress.
///
/// With *fresh* keys: with stable ones the gateway would recognise every second charge by its key, and a
/// guard that guards nothing would pass. The window between look and write is widened for the same reason.
async fn thirty_of_each(world: &World, id: &str, strategies: &[&str]) {
    let call = |at: usize, call: RequestBuilder| {
        let strategy = strategies[at % strategies.len()];
        let call = call.header("lock-strategy", strategy).header("payment-key", "fresh");
        call.header("fault", "billing.critical-section=delay=30ms").answer_retrying()
    };
    let puts = join_all((0..30).map(|at| call(at, world.put(id, "card_ok")))).await;
    let created = puts.iter().filter(|answer| answer.status == 201).count();
    assert_eq!(created, 1, "{strategies:?}: one of them authorized it");
    assert!(puts.iter().all(|answer| answer.is_success()), "{strategies:?}: {puts:?}");
    let captures = join_all((0..30).map(|at| call(at, world.capture(id)))).await;
    assert!(captures.iter().all(|answer| answer.state() == "captured"), "{strategies:?}: {captures:?}");
    assert_eq!(world.ledger(id).await, ONCE, "{strategies:?}");
}

testkit::for_each_engine! {
    async fn thirty_at_once_are_one_charge_under_every_guarded_strategy(db: TestDb) {
        // With fresh keys, a call that times out on a busy machine would charge again.
        let world =
            World::start_with(&db, |config| config.gateway_timeout = Some(Duration::from_secs(5))).await;
        for strategy in ["raft", "raft-unfenced", "atomic", "optimistic"] {
            thirty_of_each(&world, &format!("p-{strategy}"), &[strategy]).await;
        }
        for round in 0..if thorough::enabled!() { 5 } else { 1 } {
            thirty_of_each(&world, &format!("p-mixed-{round}"), &["raft", "atomic", "optimistic"]).await;
        }
        world.stop().await;
    }

    async fn thirty_at_once_charge_more_than_once_without_a_guard(db: TestDb) {
        let world =
            World::start_with(&db, |config| config.gateway_timeout = Some(Duration::from_secs(5))).await;
        for strategy in ["none", "process"] {
            // Fresh keys, so that the gateway does not recognise the second charge.
            let call =
                |call: RequestBuilder| call.header("lock-strategy", strategy).header("payment-key", "fresh");
            let puts = thirty_with_two_inside(&world, || call(world.put(strategy, "card_ok"))).await;
            assert!(puts.iter().all(|answer| answer.is_success()), "{puts:?}");
            let captures = thirty_with_two_inside(&world, || call(world.capture(strategy))).await;
            assert!(captures.iter().all(|answer| answer.is_success()), "{captures:?}");
            let totals = world.ledger(strategy).await;
            assert!(totals.authorizations > 1 && totals.captures == 1, "{strategy}: {totals:?}");
        }
        world.stop().await;
    }

    async fn without_a_lock_cluster_the_answer_says_that_unique_was_used(db: TestDb) {
        let world = World::start(&db).await;
        let answer = world.put("p-1", "card_ok").header("charge-strategy", "raft").answer().await;
        assert_eq!(answer.status, 201, "{answer:?}");
        assert_eq!(answer.headers["charge-strategy"], "unique");
        let unknown = world.put("p-2", "card_ok").header("charge-strategy", "etcd").answer().await;
        assert_eq!(unknown.outcome(), (400, "unknown-strategy"));
        world.stop().await;
    }

    async fn a_void_and_a_payment_at_once_never_leave_money_taken(db: TestDb) {
        let world = World::start(&db).await;
        for round in 0..8 {
            for strategy in ["atomic", "optimistic"] {
                let id = format!("p-{strategy}-{round}");
                let call = |call: RequestBuilder| call.header("lock-strategy", strategy).answer_retrying();
                let (authorized, voided) =
                    futures::join!(call(world.put(&id, "card_ok")), call(world.void(&id)));
                assert_eq!(voided.status, 200, "{voided:?}");
                assert!([201, 409].contains(&authorized.status), "{authorized:?}");
                assert_eq!(call(world.capture(&id)).await.outcome(), (409, "payment-voided"));
                assert_eq!(world.ledger(&id).await.captures, 0);
            }
        }
        world.stop().await;
    }

    async fn a_capture_is_not_overwritten_by_a_void_that_read_before_it(db: TestDb) {
        let world = World::start(&db).await;
        let raft = |call: RequestBuilder| call.header("lock-strategy", "raft");
        let authorized = world.put("p-1", "card_ok").header("lock-strategy", "atomic").answer().await;
        assert_eq!(authorized.status, 201, "{authorized:?}");
        // The void reads first and writes while the capture is at the gateway.
        let voids_stop = Breakpoint::at(&world.urls, SECTION).await;
        let void = tokio::spawn(voids_stop.holds(raft(world.void("p-1"))).answer());
        voids_stop.reached_by(1).await;
        let captures_stop = Breakpoint::at(&world.urls, "billing.after-capture").await;
        let capture = tokio::spawn(captures_stop.holds(raft(world.capture("p-1"))).answer());
        captures_stop.reached_by(1).await;
        voids_stop.release().await;
        // The pause only gives a wrong instance time to write the void.
        tokio::time::sleep(Duration::from_millis(200)).await;
        captures_stop.release().await;
        let (void, capture) = (void.await.expect("no panic"), capture.await.expect("no panic"));
        assert_eq!(capture.state(), "captured", "{capture:?}");
        assert_eq!(void.outcome(), (409, "payment-captured"));
        assert_eq!(world.get("p-1").await.state(), "captured");
        assert_eq!(world.ledger("p-1").await, ONCE);
        world.stop().await;
    }
}

/// Sends a request thirty times. The first two wait for each other between their read and their write.
async fn thirty_with_two_inside(world: &World, request: impl Fn() -> RequestBuilder) -> Vec<Reply> {
    let stop = Breakpoint::at(&world.urls, SECTION).await;
    let answers: Vec<_> = (0..30).map(|_| stop.holds(request()).answer_retrying()).collect();
    let both_write = async {
        stop.reached_by(2).await;
        stop.release().await;
    };
    futures::join!(join_all(answers), both_write).0
}
