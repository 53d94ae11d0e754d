//! A single purchase from request to response, with and without faults.
//!
//! The *pivot* is the step that commits a sale: inventory confirms the hold. The payment is authorized before
//! it, and captured after it.

use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use serde_json::json;
use service_db::interception::{Decide, WriteFault, intercept_writes};
use testkit::{DEADLINE, TestDb, for_each_engine, send};

use crate::mock::{Call, Fault, HoldState, PRICE_MINOR, PaymentState};
use crate::shop::{LONG_TIMEOUT, Shop, order};

for_each_engine! {
    on_postgres: #[ignore = "slow"];

    async fn a_purchase_ends_with_tickets_and_one_charge(db: TestDb) {
        let shop = Shop::open(db, 10).await;
        let bought = shop.buy_retrying("k-1", &order("ann", 2)).await;
        assert_eq!(bought.status, 201, "{}", bought.text);
        let id = bought.id();
        let body = bought.body.clone();
        assert_eq!(bought.header("location"), Some(format!("/v1/purchases/{id}").as_str()));
        assert_eq!(body["status"], "completed");
        assert_eq!(body["tickets"].as_array().unwrap().len(), 2);
        assert_eq!(body["amount"], json!({ "amount_minor": 2 * PRICE_MINOR, "currency": "EUR" }));
        assert_eq!(body["timings"]["lock_wait_ms"], 2.0, "the mock inventory reports 2 ms: {body}");
        assert!(body["timings"]["payment_ms"].as_f64().unwrap() > 0.0);
        assert!(body["timings"]["total_ms"].as_f64().unwrap() > 0.0);

        let mut fetched = shop.get(&format!("/v1/purchases/{id}")).await.body;
        let created_at = fetched.as_object_mut().unwrap().remove("created_at").expect("a time");
        assert_eq!(fetched, body, "only `created_at` may differ from the stored response");
        let records = shop.get("/v1/audit-records/gala").await.body;
        assert_eq!(created_at, records["purchases"][0]["created_at"]);

        shop.wait_until_idle().await;
        assert_eq!(shop.mock.sold(), 2);
        assert_eq!(shop.mock.captures(), 1);
        let list = shop.get("/v1/purchases?buyer=ann&limit=5").await.body;
        assert_eq!(list["purchases"], json!([body]));
        shop.mock.assert_consistent();
        shop.close().await;
    }

    async fn a_steady_sale_captures_at_most_ten_times_a_second(db: TestDb) {
        let shop = Shop::open(db, 30).await;
        let started = std::time::Instant::now();
        for key in 0..30 {
            assert_eq!(shop.buy_retrying(&key.to_string(), &order("ann", 1)).await.status, 201);
        }
        shop.wait_until_idle().await;
        assert_eq!(shop.mock.captures(), 30);

        // The first call can start at once, and each further one at least 100 ms later.
        let calls = shop.mock.batch_capture_calls();
        let elapsed = started.elapsed();
        assert!((1..=elapsed.as_millis() / 100 + 1).contains(&calls), "{calls} calls in {elapsed:?}");
    }

    async fn a_payment_that_its_batch_has_not_captured_does_not_count_as_captured(db: TestDb) {
        let shop = Shop::open_with(db, 10, 1, |config| config.call_timeout = LONG_TIMEOUT).await;
        // While the first batch is stuck, the next two purchases queue up for the second batch.
        shop.mock.inject(Call::Capture, Fault::Stuck);
        shop.buy_retrying("first", &order("ann", 1)).await.is(201);
        shop.mock.wait_for_first_call(Call::Capture).await;

        let paid = shop.buy_retrying("paid", &order("ann", 1)).await.is(201).id();
        let unpaid = shop.buy_retrying("unpaid", &order("ann", 1)).await.is(201).id();
        shop.mock.expire_payment(&unpaid);
        shop.mock.unblock();

        shop.wait_until_idle().await;
        assert_eq!(shop.status(&paid).await, "completed");
        assert_eq!(shop.status(&unpaid).await, "cancelled");
    }

    async fn an_insert_without_a_response_is_reported_as_unknown_and_its_retry_buys_once(db: TestDb) {
        // The faults are popped from the end: the first insert commits without a response, and its retry
        // fails before it begins.
        let faults = Mutex::new(vec![WriteFault::Before, WriteFault::After]);
        // `writer` is the writing function's path. Purchases are inserted by `service_db::ConditionalWrite`.
        let is_insert = |writer: &str| writer.contains("ConditionalWrite");
        let decide: Arc<Decide> =
            Arc::new(move |writer| if is_insert(writer) { faults.lock().pop() } else { None });
        intercept_writes(db.url(), &decide);
        let shop = Shop::open(db, 10).await;

        assert_eq!(shop.buy_retrying("k-1", &order("ann", 1)).await.outcome(), (503, "outcome-unknown"));

        shop.wait_until_idle().await;
        assert!(shop.buy_retrying("k-1", &order("ann", 1)).await.is(201).replayed());
        assert_eq!(shop.mock.sold(), 1);
        assert_eq!(shop.mock.captures(), 1);
    }

    async fn a_declined_card_gives_the_seats_back(db: TestDb) {
        let shop = Shop::open(db, 10).await;
        let mut body = order("ann", 2);
        body["card"] = "card_declined".into();

        let declined = shop.buy_retrying("k-1", &body).await;
        assert_eq!(declined.outcome(), (402, "payment-declined"));
        assert_eq!(declined.header("content-type"), Some("application/problem+json"));
        assert_eq!(shop.mock.hold(&declined.id()), Some(HoldState::Released));
        assert_eq!(shop.status(&declined.id()).await, "rejected");
        shop.mock.assert_consistent();
    }

    async fn sold_out_says_which_lines_were_short(db: TestDb) {
        let shop = Shop::open(db, 1).await;

        let rejected = shop.buy_retrying("k-1", &order("ann", 2)).await;
        assert_eq!(rejected.outcome(), (409, "sold-out"));
        let lines = rejected.body["lines"].clone();
        assert_eq!(lines[0]["requested"], json!(2));
        assert_eq!(lines[0]["available"], json!(1));
        assert_eq!(shop.mock.calls(Call::Authorize), 0);
    }

    async fn an_event_that_is_sold_out_for_good_needs_no_more_calls_and_no_writes(db: TestDb) {
        let shop = Shop::open(db, 1).await;
        let bought = shop.buy_retrying("first", &order("ann", 1)).await;
        assert_eq!(bought.status, 201);
        shop.wait_until_idle().await;

        // The sold-out cache entry lasts a second, so it may expire during a machine stall.
        let mut attempt = 0;
        let (uncached, cached, retry) =
            testkit::repeat_until("refusals without a call", async || {
                attempt += 1;
                let uncached = shop.buy_retrying(&format!("uncached-{attempt}"), &order("ann", 1)).await;
                let key = format!("cached-{attempt}");
                let calls_before = shop.mock.recorded_calls().len();
                let cached = shop.buy_retrying(&key, &order("ann", 1)).await;
                // A ticket holder's retry still gets the stored response.
                let retry = shop.buy_retrying("first", &order("ann", 1)).await;
                (shop.mock.recorded_calls().len() == calls_before).then_some((uncached, cached, retry))
            })
            .await;

        assert_eq!(cached.outcome(), uncached.outcome());
        assert_eq!(cached.body["lines"], uncached.body["lines"]);
        assert!(retry.replayed());
        assert_eq!(retry.text, bought.text);

        // At most the sale and one uncached rejection per attempt are saved.
        let records = shop.get("/v1/audit-records/gala").await.body;
        assert!(
            records["purchases"].as_array().unwrap().len() <= 1 + attempt,
            "the cached rejection is not saved"
        );
    }

    async fn calls_with_lost_replies_are_retried_and_take_effect_once(db: TestDb) {
        let shop = Shop::open(db, 10).await;
        for call in [Call::PlaceHold, Call::Authorize, Call::ConfirmHold, Call::Capture] {
            shop.mock.inject(call, Fault::LostReply).inject(call, Fault::Busy);
        }

        let bought = shop.buy_retrying("k-1", &order("ann", 1)).await;
        assert_eq!(bought.status, 201, "{}", bought.text);
        shop.wait_until_idle().await;
        assert_eq!(shop.mock.calls(Call::Capture), 3, "one lost reply, one busy and one success");
        assert_eq!(shop.mock.sold(), 1);
        assert_eq!(shop.mock.captures(), 1);
        shop.mock.assert_consistent();
    }

    async fn a_busy_inventory_is_503_and_the_same_key_may_start_again(db: TestDb) {
        let shop = Shop::open_two_instances(db, 10).await;
        shop.mock.inject(Call::PlaceHold, Fault::Busy);
        let busy = shop.buy_retrying("k-1", &order("ann", 1)).await;
        assert_eq!(busy.outcome(), (503, "lock-wait-timeout"), "inventory's error is passed on");
        assert!(busy.header("retry-after").is_some());

        let bought = shop.buy_retrying("k-1", &order("ann", 1)).await;
        assert_eq!(bought.status, 201);
        assert!(!bought.replayed());
        assert!(shop.buy_retrying("k-1", &order("ann", 1)).await.replayed());
        shop.wait_until_idle().await;
        let records = shop.get("/v1/audit-records/gala").await.body;
        assert_eq!(records["purchases"].as_array().unwrap().len(), 1);
        assert_eq!(records["purchases"][0]["status"], "completed");
    }

    async fn a_lock_lost_in_inventory_is_taken_again(db: TestDb) {
        let shop = Shop::open(db, 10).await;

        // Checkout retries a lost lock twice.
        shop.mock.inject(Call::PlaceHold, Fault::StaleToken).inject(Call::PlaceHold, Fault::StaleToken);
        assert_eq!(shop.buy_retrying("k-1", &order("ann", 1)).await.status, 201);

        // After the third loss, it gives up.
        for _ in 0..3 {
            shop.mock.inject(Call::PlaceHold, Fault::StaleToken);
        }
        let rejected = shop.buy_retrying("k-2", &order("ann", 1)).await;
        assert_eq!(rejected.outcome(), (503, "lock-unavailable"));
    }

    async fn a_hold_that_ran_out_before_the_pivot_voids_the_payment(db: TestDb) {
        let shop = Shop::open(db, 10).await;
        shop.mock.inject(Call::ConfirmHold, Fault::HoldExpires);

        let rejected = shop.buy_retrying("k-1", &order("ann", 1)).await;
        assert_eq!(rejected.outcome(), (409, "hold-expired"));
        assert_eq!(shop.mock.payment(&rejected.id()), Some(PaymentState::Voided));
        shop.mock.assert_consistent();
    }

    async fn the_id_of_a_purchase_that_was_listed_while_it_waited_stays_valid(db: TestDb) {
        let shop = Shop::open_with(db, 10, 1, |config| config.call_timeout = LONG_TIMEOUT).await;
        shop.mock.inject(Call::PlaceHold, Fault::StuckThenBusy);
        let buyer = tokio::spawn(send(shop.buy_request("k-1", &order("ann", 1))));
        shop.mock.wait_for_first_call(Call::PlaceHold).await;

        let listed_id = shop.get("/v1/purchases").await.body["purchases"][0]["id"].take();
        shop.mock.unblock();

        assert_ne!(buyer.await.unwrap().status, 503, "a 503 would imply that no purchase exists");
        shop.wait_for_status(listed_id.as_str().unwrap(), "completed").await;
    }

    async fn a_list_fails_rather_than_leave_out_a_purchase_that_waits(db: TestDb) {
        // Listing an unfinished purchase needs a write, `announce`, which protects it from deletion.
        let fail_announce: Arc<Decide> =
            Arc::new(|writer| writer.contains("::announce").then_some(WriteFault::Before));
        intercept_writes(db.url(), &fail_announce);
        let shop = Shop::open_with(db, 10, 1, |config| {
            config.call_timeout = LONG_TIMEOUT;
            config.recovery_stale = LONG_TIMEOUT;
        })
        .await;
        shop.mock.inject(Call::PlaceHold, Fault::StuckThenBusy);
        let buyer = tokio::spawn(send(shop.buy_request("k-1", &order("ann", 1))));
        shop.mock.wait_for_first_call(Call::PlaceHold).await;

        assert_eq!(shop.get("/v1/purchases").await.outcome(), (503, "database-busy"));

        drop(fail_announce);
        assert_eq!(shop.get("/v1/purchases").await.body["purchases"][0]["status"], "pending");
        shop.mock.unblock();
        buyer.await.unwrap();
    }

    async fn a_misrouted_call_does_not_reject_the_purchase(db: TestDb) {
        let shop = Shop::open(db, 10).await;
        shop.mock.inject(Call::PlaceHold, Fault::Misrouted).inject(Call::Authorize, Fault::Misrouted);

        // A misrouted hold leaves the key free.
        let rejected = shop.buy_retrying("k-1", &order("ann", 1)).await;
        assert_eq!(rejected.outcome(), (503, "inventory-unavailable"));

        // Checkout itself retries the misrouted authorization.
        assert_eq!(shop.buy_retrying("k-1", &order("ann", 1)).await.status, 201);
        assert_eq!(shop.mock.calls(Call::Authorize), 2);
    }

    async fn an_unrelated_error_at_the_pivot_does_not_void_the_payment(db: TestDb) {
        let shop = Shop::open(db, 10).await;
        for (key, fault) in [("k-1", Fault::Misrouted), ("k-2", Fault::InvalidRequest)] {
            // The hold is confirmed, but the response is lost. The retry's error does not reveal that.
            shop.mock.inject(Call::ConfirmHold, Fault::LostReply).inject(Call::ConfirmHold, fault);
            let bought = shop.buy_retrying(key, &order("ann", 1)).await;
            assert_eq!(bought.status, 201, "{fault:?}: {}", bought.text);
        }

        shop.wait_until_idle().await;
        assert_eq!(shop.mock.calls(Call::Void), 0);
        assert_eq!(shop.mock.sold(), 2);
        assert_eq!(shop.mock.captures(), 2);
        shop.mock.assert_consistent();
        shop.close().await;
    }

    async fn a_hold_that_was_closed_before_the_pivot_voids_the_payment(db: TestDb) {
        let shop = Shop::open(db, 10).await;
        shop.mock.inject(Call::ConfirmHold, Fault::HoldCloses);

        let rejected = shop.buy_retrying("k-1", &order("ann", 1)).await;
        assert_eq!(rejected.outcome(), (422, "purchase-refused"));
        assert_eq!(shop.mock.payment(&rejected.id()), Some(PaymentState::Voided));
        shop.mock.assert_consistent();
    }

    async fn a_purchase_over_its_budget_gets_202_and_continues_in_the_background(db: TestDb) {
        let shop = Shop::open_with(db, 10, 2, |config| {
            config.lock_wait = Duration::ZERO;
            config.budget = Duration::from_secs(3);
            config.call_timeout = LONG_TIMEOUT;
        })
        .await;
        shop.mock.inject(Call::Authorize, Fault::Stuck);

        let pending = shop.buy_retrying("k-1", &order("ann", 1)).await;
        assert_eq!(pending.status, 202);
        assert_eq!(pending.state(), "pending");
        let id = pending.id();
        let location = pending.header("location").unwrap().to_owned();
        assert_eq!(location, format!("/v1/purchases/{id}"));
        assert!(pending.header("retry-after").is_some());

        let retry = shop.buy_retrying("k-1", &order("ann", 1)).await;
        assert_eq!(retry.outcome(), (409, "purchase-in-progress"));
        assert!(retry.header("retry-after").is_some());

        shop.mock.unblock();
        shop.wait_for_status(&id, "completed").await;
        let replay = shop.buy_retrying("k-1", &order("ann", 1)).await;
        assert_eq!(replay.status, 201);
        assert!(replay.replayed());
        assert_eq!(replay.id(), id);
        shop.wait_until_idle().await;
        assert_eq!(shop.mock.captures(), 1);
    }

    async fn every_call_carries_the_terms_of_the_request(db: TestDb) {
        let shop = Shop::open(db, 10).await;
        let trace = "00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01";
        let request = shop.buy_request("k-1", &order("ann", 1)).header("traceparent", trace);
        let request = request.header("lock-strategy", "optimistic").header("payment-key", "fresh");
        assert_eq!(send(request).await.status, 201);
        assert_eq!(shop.buy_retrying("k-2", &order("ann", 1)).await.status, 201);

        // Exclude the captures, which are sent later in batches.
        let mut calls = shop.mock.recorded_calls();
        calls.retain(|recorded| recorded.call != Call::Capture);
        // Each purchase places a hold, authorizes the payment and confirms the hold.
        let (with_headers, with_defaults) = calls.split_at(3);
        for call in with_headers {
            assert_eq!(call.strategy, "optimistic");
            assert_eq!(call.payment_key, "fresh");
            assert_eq!(call.traceparent, trace);
        }
        for call in with_defaults {
            assert_eq!(call.strategy, "atomic");
            assert_eq!(call.payment_key, "stable");
            assert_eq!(call.traceparent.len(), trace.len());
        }
    }

    async fn the_audit_is_shown_every_purchase_of_the_event(db: TestDb) {
        let shop = Shop::open(db, 3).await;
        let mut two_lines = order("ann", 1);
        two_lines["items"] = json!([
            { "event_id": "gala", "quantity": 1 }, { "event_id": "other", "quantity": 1 },
            { "event_id": "gala", "quantity": 1 },
        ]);
        assert_eq!(shop.buy_retrying("k-1", &two_lines).await.status, 201);
        assert_eq!(shop.buy_retrying("k-2", &order("bob", 1)).await.slug(), "sold-out");

        let records = shop.get("/v1/audit-records/gala").await.body;
        let purchases = records["purchases"].as_array().unwrap();
        assert_eq!(purchases.len(), 2);
        assert_eq!(purchases[0]["quantity"], json!(2));
        assert_eq!(purchases[0]["quantity_all"], json!(3));
        assert_eq!(purchases[0]["amount_minor"], 3 * PRICE_MINOR);
        assert_eq!(purchases[1]["status"], json!("rejected"));
        assert_eq!(purchases[1]["reason"], json!("sold-out"));

        let no_records = shop.get("/v1/audit-records/nothing").await.body;
        assert_eq!(no_records["purchases"], json!([]));
    }
}

for_each_engine! {
    #[ignore = "slow"]
    async fn a_slow_driver_keeps_its_lease(db: TestDb) {
        let shop = Shop::open_with(db, 10, 2, |config| {
            // A shorter lease would expire if the machine stalled for two seconds.
            config.recovery_stale = Duration::from_millis(4500);
            config.recovery_every = Duration::from_millis(20);
        })
        .await;

        // The delay outlasts the lease, so only its renewal prevents a takeover.
        let request =
            shop.buy_request("k-1", &order("ann", 1)).header("fault", "checkout.after-hold=delay=5500ms");
        let bought = send(request).await;
        assert_eq!(bought.status, 201, "{}", bought.text);
        assert_eq!(shop.mock.calls(Call::PlaceHold), 1);
        assert_eq!(shop.mock.calls(Call::Authorize), 1);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn all_connections_for_writes_are_open_before_the_first_buyer() {
    const COUNT_OTHER_CONNECTIONS: &str = "select count(*) from pg_stat_activity \
        where datname = current_database() and pid <> pg_backend_pid()";
    let Some(db) = testkit::postgres().await else { return };
    let url = db.url().to_owned();
    let shop = Shop::open(db, 1).await;
    let mut observer = <sqlx_postgres::PgConnection as sqlx::Connection>::connect(&url).await.unwrap();
    // Four for writes, and one for the reads of the workers.
    testkit::eventually(DEADLINE, "five connections", async || {
        let connections: i64 =
            sqlx::query_scalar(COUNT_OTHER_CONNECTIONS).fetch_one(&mut observer).await.unwrap();
        (connections >= 5).then_some(())
    })
    .await;
    drop(observer);
    shop.close().await;
}
