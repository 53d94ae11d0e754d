//! Placing holds, which reserve seats while the buyer pays: atomicity, retries, the per-buyer limit and
//! faults.
//!
//! The first argument of a request helper, such as `shop.place`, selects the inventory instance.

use std::time::{Duration, Instant};

use futures::future::join_all;
use reqwest::Method;
use serde_json::json;
use testkit::{Breakpoint, TestDb};
use ticketing_types::Strategy;

use crate::shop::{SECTION, Shop, cart, cart_with_ttl, count_outcomes};

/// Strategies that need nothing but this service.
const LOCAL_STRATEGIES: [Strategy; 4] =
    [Strategy::None, Strategy::Process, Strategy::Atomic, Strategy::Optimistic];

testkit::for_each_engine! {
    async fn a_cart_is_held_whole_or_not_at_all(db: TestDb) {
        let shop = Shop::open(&db, 1).await;
        for strategy in LOCAL_STRATEGIES {
            let a = format!("a-{strategy}");
            let b = format!("b-{strategy}");
            shop.create_event(&a, 5).await;
            shop.create_event(&b, 1).await;

            let hold_id = |name: &str| format!("{name}-{strategy}");

            let sold_out = shop.place(0, &hold_id("h1"), &cart("ann", &[(&a, 1), (&b, 2)]), strategy).await;
            let sold_out = sold_out.problem(409, "sold-out");
            let expected = json!([{ "event_id": b, "requested": 2, "available": 1, "may_return": false }]);
            assert_eq!(sold_out.body["lines"], expected, "{strategy}");
            assert_eq!(shop.stock(&a).await.available, 5, "{strategy}: nothing of the cart is held");

            // Four seats at 25.00 EUR each.
            let placed =
                shop.place(0, &hold_id("h2"), &cart("ann", &[(&a, 2), (&b, 1), (&a, 1)]), strategy).await;
            let body = placed.is(201).body;
            assert_eq!(body["amount"], json!({ "amount_minor": 10_000, "currency": "EUR" }));
            assert_eq!(body["items"].as_array().map(Vec::len), Some(3), "the lines as they were sent");
            assert!(body["timings"]["section_ms"].as_f64().is_some_and(|ms| ms > 0.0));

            // The quantities of two lines for the same event are added up.
            let summed = shop.place(0, &hold_id("h3"), &cart("bob", &[(&a, 1), (&a, 2)]), strategy).await;
            let summed = summed.problem(409, "sold-out");
            let expected = json!([{ "event_id": a, "requested": 3, "available": 2, "may_return": true }]);
            assert_eq!(summed.body["lines"], expected, "{strategy}");

            for event in [&a, &b] {
                shop.stock(event).await.assert_consistent();
            }
            let shown = shop.get(0, &format!("/v1/events/{b}")).await;
            assert_eq!(shown.body["availability"], "reserved", "the seat is held, not sold");
        }
        shop.close().await;
    }

    async fn a_retried_hold_gets_the_same_response(db: TestDb) {
        let shop = Shop::open(&db, 2).await;
        for strategy in LOCAL_STRATEGIES {
            let event = format!("e-{strategy}");
            let id = format!("h-{strategy}");
            shop.create_event(&event, 2).await;
            let order = cart("ann", &[(&event, 2)]);

            let first = shop.place(0, &id, &order, strategy).await;
            let first = first.is(201).body;

            // A retry reports the same read. Only what the section measured after its insert may differ.
            let mut retry = shop.place(1, &id, &order, strategy).await.is(200).body;
            assert!(retry["timings"]["read_at"].is_string(), "{retry}");
            for measured_later in ["section_ms", "written_at"] {
                retry["timings"][measured_later] = first["timings"][measured_later].clone();
            }
            assert_eq!(retry, first, "{strategy}");

            // The same id with another buyer, quantity or TTL is not a retry.
            for different_order in [
                cart("bob", &[(&event, 2)]),
                cart("ann", &[(&event, 1)]),
                cart_with_ttl(500, "ann", &[(&event, 2)]),
            ] {
                shop.place(0, &id, &different_order, strategy).await.problem(409, "hold-mismatch");
            }

            // A retry also succeeds after the confirmation.
            shop.confirm(0, &id).await.is(200);
            shop.place(0, &id, &order, strategy).await.is(200);
            let stock = shop.stock(&event).await;
            assert_eq!(stock.available, 0, "{strategy}: held and sold once");
            assert_eq!(stock.held, 0, "{strategy}: held and sold once");
            assert_eq!(stock.sold, 2, "{strategy}: held and sold once");
        }
        shop.close().await;
    }

    async fn concurrent_duplicates_for_the_last_ticket_place_one_hold(db: TestDb) {
        let shop = Shop::open(&db, 2).await;
        for strategy in LOCAL_STRATEGIES {
            let event = format!("e-{strategy}");
            let id = format!("h-{strategy}");
            shop.create_event(&event, 1).await;
            let order = cart("ann", &[(&event, 1)]);

            let replies = join_all((0..20).map(|instance| shop.place(instance, &id, &order, strategy))).await;
            let counts = count_outcomes(&replies);
            assert_eq!(counts.get("201"), Some(&1), "{strategy}: {counts:?}");
            assert_eq!(counts.get("200"), Some(&19), "{strategy}: {counts:?}");
            let stock = shop.stock(&event).await;
            assert_eq!(stock.available, 0, "{strategy}");
            assert_eq!(stock.held, 1, "{strategy}");
        }
        shop.close().await;
    }

    async fn a_hold_between_the_read_and_the_write_counts_against_the_limit(db: TestDb) {
        let shop = Shop::open(&db, 1).await;
        shop.create_event_with(json!({ "id": "gala", "capacity": 100, "max_per_buyer": 1 })).await;

        let breakpoint = Breakpoint::at(&shop.urls, SECTION).await;
        let order = cart("ann", &[("gala", 1)]);
        let slow = shop.place_paused(&breakpoint, 0, "slow", &order, Strategy::Atomic);
        breakpoint.reached_by(1).await;
        shop.place(0, "fast", &order, Strategy::Atomic).await.is(201);
        breakpoint.release().await;

        slow.await.expect("no panic").problem(422, "limit-reached");
        shop.close().await;
    }

    async fn a_cart_gets_nothing_if_any_of_its_events_sells_out_after_the_read(db: TestDb) {
        let shop = Shop::open(&db, 1).await;
        let cases = [(Strategy::Atomic, 0), (Strategy::Atomic, 1), (Strategy::Optimistic, 1)];
        for (case, (strategy, contested)) in cases.into_iter().enumerate() {
            let events = ["first", "second"].map(|name| format!("{name}-{case}"));
            for event in &events {
                shop.create_event(event, 1).await;
            }

            let breakpoint = Breakpoint::at(&shop.urls, SECTION).await;
            let both = cart("ann", &[(&events[0], 1), (&events[1], 1)]);
            let slow = shop.place_paused(&breakpoint, 0, &format!("slow-{case}"), &both, strategy);
            breakpoint.reached_by(1).await;
            let one = cart("ben", &[(&events[contested], 1)]);
            shop.place(0, &format!("fast-{case}"), &one, strategy).await.is(201);
            breakpoint.release().await;

            slow.await.expect("no panic").problem(409, "sold-out");
            for (index, event) in events.iter().enumerate() {
                let stock = shop.stock(event).await;
                stock.assert_consistent();
                assert_eq!(stock.held, i64::from(index == contested), "{strategy}, {event}");
            }
        }
        shop.close().await;
    }

    async fn a_buyer_gets_no_more_than_the_limit(db: TestDb) {
        let shop = Shop::open(&db, 2).await;
        for strategy in [Strategy::Atomic, Strategy::Optimistic] {
            let event = format!("e-{strategy}");
            shop.create_event_with(json!({ "id": event, "capacity": 100, "max_per_buyer": 2 })).await;

            let ids: Vec<_> = (0..30).map(|n| format!("h-{strategy}-{n}")).collect();
            let order = cart("ann", &[(&event, 1)]);
            let replies = join_all(
                ids.iter().enumerate().map(|(instance, id)| shop.place(instance, id, &order, strategy)),
            )
            .await;
            let counts = count_outcomes(&replies);
            assert_eq!(counts.get("201"), Some(&2), "{strategy}: {counts:?}");
            assert_eq!(counts.get("422 limit-reached"), Some(&28), "{strategy}: {counts:?}");

            let rejection = replies.iter().find(|reply| reply.status == 422).expect("a refusal");
            assert_eq!(rejection.body["limit"], 2);
            assert_eq!(rejection.body["held_or_owned"], 2);
            assert_eq!(rejection.body["requested"], 1);

            // Tickets count against the limit as holds do, and each buyer is counted separately.
            let (hold_id, _) =
                ids.iter().zip(&replies).find(|(_, reply)| reply.status == 201).expect("a hold");
            shop.confirm(0, hold_id).await.is(200);
            shop.place(0, &format!("more-{strategy}"), &order, strategy).await.problem(422, "limit-reached");
            shop.place(0, &format!("bob-{strategy}"), &cart("bob", &[(&event, 2)]), strategy).await.is(201);
        }

        // Within one instance, the mutex protects the limit too, because the same section checks it.
        shop.create_event_with(json!({ "id": "e-process", "capacity": 100, "max_per_buyer": 2 })).await;
        let order = cart("ann", &[("e-process", 1)]);
        let ids: Vec<_> = (0..30).map(|n| format!("h-process-{n}")).collect();
        let replies = join_all(ids.iter().map(|id| shop.place(0, id, &order, Strategy::Process))).await;
        assert_eq!(count_outcomes(&replies).get("201"), Some(&2));
        shop.close().await;
    }

    async fn a_critical_section_finishes_after_its_client_disconnects(db: TestDb) {
        let shop = Shop::open(&db, 1).await;
        shop.create_event("e", 1).await;
        let order = cart("ann", &[("e", 1)]);
        let breakpoint = Breakpoint::at(&shop.urls, SECTION).await;

        // Ann disconnects between her read and her write.
        let anns_request = shop.place_paused(&breakpoint, 0, "h1", &order, Strategy::Process);
        breakpoint.reached_by(1).await;
        anns_request.abort();
        assert!(anns_request.await.is_err());

        // Her lock is not free until her write is done.
        let bobs_order = cart("bob", &[("e", 1)]);
        let resume_ann = async {
            // Give a faulty implementation time to abort the section, or to let Bob in.
            tokio::time::sleep(Duration::from_millis(200)).await;
            breakpoint.release().await;
        };
        let (bobs_reply, ()) = tokio::join!(shop.place(0, "h2", &bobs_order, Strategy::Process), resume_ann);

        bobs_reply.problem(409, "sold-out");
        shop.place(0, "h1", &order, Strategy::Process).await.is(200);
        let stock = shop.stock("e").await;
        assert_eq!(stock.available, 0);
        assert_eq!(stock.held, 1);
        shop.close().await;
    }

    async fn a_fault_in_the_section_leaves_nothing_and_one_after_it_loses_only_the_response(db: TestDb) {
        let shop = Shop::open(&db, 1).await;
        shop.create_event("e", 5).await;
        let order = cart("ann", &[("e", 1)]);

        // A fault before the write holds no seat.
        let fault_in_section = [("fault", "inventory.critical-section=error=503")];
        let reply = shop.send_retrying(0, Method::PUT, "/v1/holds/h1", &fault_in_section, Some(&order)).await;
        reply.problem(503, "injected-fault");
        assert_eq!(shop.stock("e").await.available, 5);

        // After the write, the hold or the sale stays, and a retry finds it.
        let fault_after_hold = [("fault", "inventory.after-hold=error=500")];
        shop.send_retrying(0, Method::PUT, "/v1/holds/h1", &fault_after_hold, Some(&order))
            .await
            .problem(500, "injected-fault");
        assert_eq!(shop.stock("e").await.held, 1);
        shop.place(0, "h1", &order, Strategy::Atomic).await.is(200);

        let lost = shop
            .client
            .post(format!("{}/v1/holds/h1/confirm", shop.urls[0]))
            .header("fault", "inventory.after-confirm=drop-reply")
            .send()
            .await;
        assert!(lost.is_err(), "the response was lost");
        assert_eq!(shop.stock("e").await.sold, 1);
        assert_eq!(shop.confirm(0, "h1").await.is(200).body["tickets"].as_array().map(Vec::len), Some(1));
        shop.close().await;
    }
}

/// The web page and the load test use these timings to visualize the race.
#[tokio::test]
async fn a_hold_says_what_its_section_has_read_and_how_many_milliseconds_it_took() {
    let db = testkit::sqlite();
    let shop = Shop::open(&db, 1).await;
    shop.create_event("e", 5).await;
    let order = cart("ann", &[("e", 1)]);
    let delay = format!("{SECTION}=delay=20ms");
    let headers = [("lock-strategy", "process"), ("fault", &delay)];

    let sent_at = Instant::now();
    let placed = shop.send_retrying(0, Method::PUT, "/v1/holds/h1", &headers, Some(&order)).await.is(201);
    let request_ms = sent_at.elapsed().as_secs_f64() * 1000.0;

    let timings = &placed.body["timings"];
    assert_eq!(timings["available_read"], 5);
    let section_ms = timings["section_ms"].as_f64().expect("a number");
    assert!((20.0..=request_ms).contains(&section_ms), "{timings}");

    // The metrics report the lock wait in seconds. The response rounds it to a microsecond.
    let counter = shop.metric::<f64>(&shop.urls[0], |line| line.contains("phase=\"waiting\"")).await;
    let seconds = counter.expect("a counter");
    let lock_wait_ms = timings["lock_wait_ms"].as_f64().expect("a number");
    let tolerance_ms = 0.000_501; // Just over half a microsecond.
    assert!((lock_wait_ms - seconds * 1000.0).abs() < tolerance_ms, "{timings}, {seconds} s");

    let atomic = shop.place(0, "h2", &order, Strategy::Atomic).await.is(201);
    assert!(atomic.body["timings"]["available_read"].is_null(), "`atomic` reports no stock read");
    shop.close().await;
}
