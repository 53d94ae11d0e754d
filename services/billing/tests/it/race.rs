//! Concurrent requests for one payment: duplicates, and voids that race with an authorization or a capture. A
//! strategy is *guarded* if it protects billing's critical section across instances.

use std::time::Duration;

use futures::future::join_all;
use reqwest::RequestBuilder;
use testkit::{Breakpoint, Reply, TestDb};

use crate::support::{CHARGED_ONCE, Fixture, RequestExt};

/// The fault point between the read and the write.
const SECTION: &str = "billing.critical-section";
/// How many copies of a request are sent at once.
const DUPLICATES: usize = 30;

/// Keeps a gateway call from timing out on a busy machine. With a fresh key, its retry would charge again.
fn use_long_gateway_timeout(config: &mut billing::Config) {
    config.gateway_timeout = Some(Duration::from_secs(5));
}

/// Sends concurrent authorizations of one payment to both instances, then concurrent captures. Every caller
/// retries while the payment is in progress.
///
/// Each gateway call gets a fresh idempotency key. Otherwise the gateway would deduplicate the charges, and a
/// broken guard would pass. For the same reason, a delay widens the race window between read and write.
async fn assert_duplicates_charge_once(fixture: &Fixture, id: &str, strategies: &[&str]) {
    let send = |index: usize, request: RequestBuilder| {
        let strategy = strategies[index % strategies.len()];
        let request = request.strategy(strategy).header("payment-key", "fresh");
        request.header("fault", "billing.critical-section=delay=30ms").reply_retrying()
    };

    let replies = join_all((0..DUPLICATES).map(|index| send(index, fixture.authorize(id, "card_ok")))).await;
    let created = replies.iter().filter(|reply| reply.status == 201).count();
    assert_eq!(created, 1, "{strategies:?}: exactly one duplicate creates the payment");
    assert!(replies.iter().all(|reply| reply.is_success()), "{strategies:?}: {replies:?}");

    let captures = join_all((0..DUPLICATES).map(|index| send(index, fixture.capture(id)))).await;
    assert!(captures.iter().all(|reply| reply.state() == "captured"), "{strategies:?}: {captures:?}");
    assert_eq!(fixture.ledger(id).await, CHARGED_ONCE, "{strategies:?}");
}

testkit::for_each_engine! {
    async fn concurrent_duplicates_charge_once_under_every_guarded_strategy(db: TestDb) {
        let fixture = Fixture::start_with(&db, use_long_gateway_timeout).await;
        for strategy in ["raft", "raft-unfenced", "atomic", "optimistic"] {
            assert_duplicates_charge_once(&fixture, &format!("p-{strategy}"), &[strategy]).await;
        }

        // The duplicates of one payment may also use different strategies.
        let rounds = if testkit::is_thorough() { 5 } else { 1 };
        for round in 0..rounds {
            let id = format!("p-mixed-{round}");
            assert_duplicates_charge_once(&fixture, &id, &["raft", "atomic", "optimistic"]).await;
        }
        fixture.stop().await;
    }

    async fn concurrent_duplicates_authorize_more_than_once_without_a_guard(db: TestDb) {
        let fixture = Fixture::start_with(&db, use_long_gateway_timeout).await;
        for strategy in ["none", "process"] {
            let id = strategy;
            // Fresh keys, so that the gateway does not recognize the second charge.
            let with_headers =
                |request: RequestBuilder| request.strategy(strategy).header("payment-key", "fresh");

            let replies =
                send_racing_duplicates(&fixture, || with_headers(fixture.authorize(id, "card_ok"))).await;
            assert!(replies.iter().all(|reply| reply.is_success()), "{replies:?}");
            let captures = send_racing_duplicates(&fixture, || with_headers(fixture.capture(id))).await;
            assert!(captures.iter().all(|reply| reply.is_success()), "{captures:?}");

            let totals = fixture.ledger(id).await;
            assert!(totals.authorizations > 1, "{strategy}: {totals:?}");
            assert_eq!(totals.captures, 1, "{strategy}: {totals:?}");
        }
        fixture.stop().await;
    }

    async fn without_a_lock_cluster_the_response_reports_the_fallback_to_unique(db: TestDb) {
        let fixture = Fixture::start(&db).await;

        let reply = fixture.authorize("p-1", "card_ok").header("charge-strategy", "raft").reply().await;
        assert_eq!(reply.status, 201, "{reply:?}");
        assert_eq!(reply.headers["charge-strategy"], "unique");

        let unknown = fixture.authorize("p-2", "card_ok").header("charge-strategy", "etcd").reply().await;
        assert_eq!(unknown.outcome(), (400, "unknown-strategy"));
        fixture.stop().await;
    }

    async fn a_void_and_a_payment_at_once_never_leave_money_taken(db: TestDb) {
        let fixture = Fixture::start(&db).await;

        for round in 0..8 {
            for strategy in ["atomic", "optimistic"] {
                let id = format!("p-{strategy}-{round}");
                let send = |request: RequestBuilder| request.strategy(strategy).reply_retrying();
                let (authorized, voided) =
                    futures::join!(send(fixture.authorize(&id, "card_ok")), send(fixture.void(&id)));

                assert_eq!(voided.status, 200, "{voided:?}");
                assert!([201, 409].contains(&authorized.status), "{authorized:?}");
                assert_eq!(send(fixture.capture(&id)).await.outcome(), (409, "payment-voided"));
                assert_eq!(fixture.ledger(&id).await.captures, 0);
            }
        }
        fixture.stop().await;
    }

    async fn a_capture_is_not_overwritten_by_a_void_that_read_before_it(db: TestDb) {
        let fixture = Fixture::start(&db).await;

        let authorized = fixture.authorize("p-1", "card_ok").strategy("atomic").reply().await;
        assert_eq!(authorized.status, 201, "{authorized:?}");

        // The void reads first. It writes after the capture's gateway call, before that call is recorded.
        let void_breakpoint = Breakpoint::at(&fixture.urls, SECTION).await;
        let void = tokio::spawn(void_breakpoint.holds(fixture.void("p-1").strategy("raft")).reply());
        void_breakpoint.reached_by(1).await;
        let capture_breakpoint = Breakpoint::at(&fixture.urls, "billing.after-capture").await;
        let capture = tokio::spawn(capture_breakpoint.holds(fixture.capture("p-1").strategy("raft")).reply());
        capture_breakpoint.reached_by(1).await;

        void_breakpoint.release().await;
        // Give a faulty implementation time to write the void. A correct one passes without this sleep.
        tokio::time::sleep(Duration::from_millis(200)).await;
        capture_breakpoint.release().await;

        let void = void.await.expect("no panic");
        let capture = capture.await.expect("no panic");
        assert_eq!(capture.state(), "captured", "{capture:?}");
        assert_eq!(void.outcome(), (409, "payment-captured"));
        assert_eq!(fixture.get("p-1").await.state(), "captured");
        assert_eq!(fixture.ledger("p-1").await, CHARGED_ONCE);
        fixture.stop().await;
    }
}

/// Sends concurrent copies of a request. They pause before their write until two have got that far.
async fn send_racing_duplicates(fixture: &Fixture, request: impl Fn() -> RequestBuilder) -> Vec<Reply> {
    let breakpoint = Breakpoint::at(&fixture.urls, SECTION).await;
    let requests: Vec<_> = (0..DUPLICATES).map(|_| breakpoint.holds(request()).reply_retrying()).collect();
    let release_when_two_wait = async {
        breakpoint.reached_by(2).await;
        breakpoint.release().await;
    };
    let (replies, ()) = futures::join!(join_all(requests), release_when_two_wait);
    replies
}
