//! Inventory with a real, in-process lock cluster.
//!
//! A fencing token grows with each grant of a lock. So the tokens of an event's accepted writes must never
//! decrease. The first argument of a request helper, such as `shop.place`, selects the inventory instance.

use std::assert_matches;
use std::time::Duration;

use futures::future::{join, join_all};
use serde_json::{Value, json};
use testkit::{Breakpoint, DEADLINE, LockCluster, Reply, TestDb, eventually, http_client};
use ticketing_types::Strategy;

use crate::shop::{SECTION, Shop, cart, cart_with_ttl, count_outcomes};

/// Long enough for a session to survive a stalled test machine, and the election that follows.
const SESSION_TTL: Duration = Duration::from_secs(60);
/// For tests that pause a holder, so that its session expires quickly.
const SESSION_TTL_SHORT: Duration = Duration::from_secs(1);
/// How long to wait for holds to end. It is below the default TTL of 60 seconds, which would end any hold.
const HOLD_END_TIMEOUT: Duration = Duration::from_secs(50);

/// Raises the cluster's fencing tokens so high that it cannot catch up by chance after a data loss.
async fn raise_tokens(cluster: &LockCluster) {
    let session_url = format!("{}/v1/sessions/{}", cluster.url(0), uuid::Uuid::new_v4());
    let body = json!({ "ttl_ms": 500, "token_floor": 1_000_000 });
    let response = http_client().put(session_url).json(&body).send().await.expect("a response");
    assert_eq!(response.status(), 201);
}

/// Restarts a one-member cluster with an empty disk, so that it forgets its tokens.
async fn restart_without_data(cluster: &mut LockCluster) {
    cluster.stop_all().await;
    cluster.lose_disk(0);
    cluster.start_all().await;
}

/// Polls the readiness check. On a busy machine, a single check can time out although the cluster runs.
async fn wait_until_ready(shop: &Shop, instance: usize) {
    let is_ready = async || (shop.get(instance, "/readyz").await.status == 200).then_some(());
    eventually(DEADLINE, "a ready instance", is_ready).await;
}

/// Opens two instances that use this cluster.
async fn open_shop(cluster: &LockCluster, db: &TestDb) -> Shop {
    open_shop_with_ttl(cluster, db, SESSION_TTL).await
}

async fn open_shop_with_ttl(cluster: &LockCluster, db: &TestDb, session_ttl: Duration) -> Shop {
    Shop::open_with(db, 2, |config| {
        config.guard.strategy = Strategy::Raft;
        config.guard.cluster.lock_urls = cluster.urls();
        config.guard.session_ttl = session_ttl;
    })
    .await
}

/// Returns the fencing tokens of an event's accepted writes, oldest first, from its audit records.
fn accepted_tokens(records: &Value) -> Vec<i64> {
    let tokens = records["accepted_tokens"].as_array().expect("a list");
    tokens.iter().map(|token| token.as_i64().expect("a number")).collect()
}

/// Pauses instance 0 between its read and its write until its session expires, while instance 1 sells the
/// only ticket. Returns the paused request's response.
async fn sell_while_holder_is_paused(shop: &Shop, event: &str, strategy: Strategy) -> Reply {
    shop.create_event(event, 1).await;

    let breakpoint = Breakpoint::pausing_at(&shop.urls[..1], SECTION).await;
    let paused =
        shop.place_paused(&breakpoint, 0, &format!("{event}-paused"), &cart("ann", &[(event, 1)]), strategy);
    breakpoint.reached_by(1).await;
    let id = format!("{event}-other");
    shop.place(1, &id, &cart("bob", &[(event, 1)]), strategy).await.is(201);
    shop.confirm(1, &id).await.is(200);
    breakpoint.release().await;
    paused.await.expect("no panic")
}

testkit::for_each_engine! {
    on_postgres: #[ignore = "slow"];

    async fn sales_continue_when_the_lock_cluster_has_lost_its_data(db: TestDb) {
        let mut cluster = LockCluster::start(1).await;
        raise_tokens(&cluster).await;
        let shop = open_shop(&cluster, &db).await;
        shop.create_event("e", 10).await;
        let order = |buyer: &str| cart(buyer, &[("e", 1)]);
        for (instance, buyer) in [(0, "ann"), (1, "bob"), (1, "cid")] {
            shop.place(instance, buyer, &order(buyer), Strategy::Raft).await.is(201);
        }

        // Running instances open their next session with the highest token they have seen as its floor.
        restart_without_data(&mut cluster).await;
        for instance in 0..2 {
            wait_until_ready(&shop, instance).await;
        }
        shop.place(0, "dan", &order("dan"), Strategy::Raft).await.is(201);
        shop.close().await;

        // New instances get that floor from the database.
        restart_without_data(&mut cluster).await;
        let shop = open_shop(&cluster, &db).await;
        shop.place(0, "eve", &order("eve"), Strategy::Raft).await.is(201);
        assert!(accepted_tokens(&shop.records("e").await).is_sorted(), "a token decreased");
        shop.close().await;
        cluster.stop_all().await;
    }

    async fn an_instance_that_never_saw_the_newest_token_sells_after_the_lock_data_is_lost(db: TestDb) {
        let mut cluster = LockCluster::start(1).await;
        raise_tokens(&cluster).await;
        let survivor = open_shop(&cluster, &db).await;
        let other = open_shop(&cluster, &db).await;
        other.create_event("e", 10).await;

        other.place(0, "ann", &cart("ann", &[("e", 1)]), Strategy::Raft).await.is(201);
        other.close().await;
        restart_without_data(&mut cluster).await;

        assert_eq!(count_outcomes(&survivor.burst("e", 9, Strategy::Raft).await).get("201"), Some(&9));
        assert!(accepted_tokens(&survivor.records("e").await).is_sorted(), "a token decreased");
        survivor.close().await;
        cluster.stop_all().await;
    }

    async fn waiters_leave_the_queue_when_the_event_is_sold_out(db: TestDb) {
        let mut cluster = LockCluster::start(1).await;
        let shop = open_shop(&cluster, &db).await;
        shop.create_event("e", 1).await;

        let breakpoint = Breakpoint::at(&shop.urls, SECTION).await;
        let order = cart("ann", &[("e", 1)]);

        // Ann holds the lock, while 60 other buyers and her own retry queue up.
        let ann = shop.place_paused(&breakpoint, 0, "ann", &order, Strategy::Raft);
        breakpoint.reached_by(1).await;
        let waiters = join(shop.burst("e", 60, Strategy::Raft), shop.place(0, "ann", &order, Strategy::Raft));
        let resume_ann = async {
            eventually(DEADLINE, "all requests to wait", async || {
                (shop.requests_in_flight().await >= 60 + 2).then_some(())
            })
            .await;
            breakpoint.release().await;
            ann.await.expect("no panic")
        };
        let (anns_reply, (burst_replies, retry)) = join(resume_ann, waiters).await;

        assert_eq!(anns_reply.status, 201);
        assert_eq!(retry.status, 200);
        assert_eq!(count_outcomes(&burst_replies).get("409 sold-out"), Some(&60));

        // Most waiters were rejected without entering the critical section.
        let mut section_counts = Vec::new();
        for url in &shop.urls {
            let count = shop.metric::<u32>(url, |line| line.contains("critical_sections_total{")).await;
            // An instance whose waiters have all left has no such line.
            section_counts.push(count.unwrap_or(0));
        }
        assert_matches!(section_counts[..], [1..=4, 0..=4],
            "critical sections per instance, each with 30 waiters: {section_counts:?}"
        );
        shop.close().await;
        cluster.stop_all().await;
    }

    async fn an_instance_that_gets_no_locks_is_not_ready_and_says_why(db: TestDb) {
        let mut cluster = LockCluster::start(1).await;
        let shop = open_shop(&cluster, &db).await;
        wait_until_ready(&shop, 0).await;

        cluster.stop_all().await;
        let reply = shop.get(0, "/readyz").await;
        let reply = reply.problem(503, "not-ready");
        let detail = reply.body["checks"]["locks"]["detail"].as_str().expect("a reason");
        assert!(detail.contains("the lock cluster did not respond"), "{detail}");
        assert_eq!(reply.body["checks"]["database"]["ok"], true);
        cluster.start_all().await;
        wait_until_ready(&shop, 0).await;

        shop.close().await;
        cluster.stop_all().await;
    }

    async fn a_burst_over_two_instances_sells_every_ticket_once(db: TestDb) {
        let mut cluster = LockCluster::start(3).await;
        let shop = open_shop(&cluster, &db).await;
        for strategy in [Strategy::Raft, Strategy::RaftUnfenced] {
            let event = format!("e-{strategy}");
            shop.create_event(&event, 20).await;

            let replies = shop.burst(&event, 120, strategy).await;
            let counts = count_outcomes(&replies);
            assert_eq!(counts.get("201"), Some(&20), "{strategy}: {counts:?}");
            assert_eq!(counts.get("409 sold-out"), Some(&100), "{strategy}: {counts:?}");
            let stock = shop.stock(&event).await;
            stock.assert_consistent();
            assert_eq!(stock.sold, 20, "{strategy}");
            for reply in replies.iter().filter(|reply| reply.status == 201) {
                let lock_wait_ms = reply.body["timings"]["lock_wait_ms"].as_f64().expect("a number");
                assert!(lock_wait_ms > 0.0, "{strategy}");
            }
        }

        let tokens = accepted_tokens(&shop.records("e-raft").await);
        assert_eq!(tokens.len(), 20);
        assert!(tokens.is_sorted(), "a token decreased: {tokens:?}");
        shop.close().await;
        cluster.stop_all().await;
    }

    async fn a_paused_holder_oversells_unless_its_write_is_fenced(db: TestDb) {
        let mut cluster = LockCluster::start(3).await;
        let shop = open_shop_with_ttl(&cluster, &db, SESSION_TTL_SHORT).await;

        sell_while_holder_is_paused(&shop, "fenced", Strategy::Raft)
            .await
            .problem(409, "stale-fencing-token");
        let stock = shop.stock("fenced").await;
        stock.assert_consistent();
        assert_eq!(stock.sold, 1);
        assert_eq!(stock.held, 0);
        let records = shop.records("fenced").await;
        assert_eq!(records["stale_tokens_rejected"], 1);
        // The rejected write had no effect, so the hold's id can be reused.
        let retry = shop.place(0, "fenced-paused", &cart("ann", &[("fenced", 1)]), Strategy::Raft).await;
        retry.problem(409, "sold-out");

        sell_while_holder_is_paused(&shop, "unfenced", Strategy::RaftUnfenced).await.is(201);
        shop.confirm(0, "unfenced-paused").await.is(200);
        assert_eq!(shop.stock("unfenced").await.oversold, 1, "a lock without a fence is not enough");
        shop.close().await;
        cluster.stop_all().await;
    }

    async fn a_holder_whose_read_is_outdated_by_an_older_one_reads_again(db: TestDb) {
        let mut cluster = LockCluster::start(3).await;
        let shop = open_shop_with_ttl(&cluster, &db, SESSION_TTL_SHORT).await;
        let long_ttl_shop = open_shop(&cluster, &db).await;
        shop.create_event("e", 1).await;

        // Ann sees one free seat, and is paused until her session has expired.
        let anns_breakpoint = Breakpoint::pausing_at(&shop.urls[..1], SECTION).await;
        let ann = shop.place_paused(&anns_breakpoint, 0, "ann", &cart("ann", &[("e", 1)]), Strategy::Raft);
        anns_breakpoint.reached_by(1).await;

        // Bob gets the lock, and sees the same seat. He also waits, but his session stays alive.
        let bobs_breakpoint = Breakpoint::at(&long_ttl_shop.urls[..1], SECTION).await;
        let bob =
            long_ttl_shop.place_paused(&bobs_breakpoint, 0, "bob", &cart("bob", &[("e", 1)]), Strategy::Raft);
        bobs_breakpoint.reached_by(1).await;

        // Ann writes first, so her old token still passes. The version check makes Bob read again.
        anns_breakpoint.release().await;
        ann.await.expect("no panic").is(201);
        bobs_breakpoint.release().await;
        bob.await.expect("no panic").problem(409, "sold-out");
        long_ttl_shop.close().await;
        let stock = shop.stock("e").await;
        stock.assert_consistent();
        assert_eq!(stock.available, 0);
        assert_eq!(stock.held, 1);
        shop.close().await;
        cluster.stop_all().await;
    }

    async fn safe_strategies_can_sell_the_same_event_concurrently(db: TestDb) {
        let mut cluster = LockCluster::start(3).await;
        let shop = open_shop(&cluster, &db).await;
        let strategies = [Strategy::Raft, Strategy::Atomic, Strategy::Optimistic];
        let rounds = if testkit::is_thorough() { 3 } else { 1 };

        for round in 0..rounds {
            // Each buyer sends three requests against a limit of two. Every fourth request releases its hold.
            let event = format!("e{round}");
            shop.create_event_with(json!({ "id": event, "capacity": 90, "max_per_buyer": 2 })).await;

            // Each request yields the number of tickets that it bought.
            let sold = join_all((0..150).map(|index: usize| {
                let shop = &shop;
                let event = &event;
                async move {
                    let id = format!("{event}-{index}");
                    let buyer = format!("buyer-{}", index / 3);
                    // The strategy varies between buyers, and between one buyer's requests.
                    let strategy = strategies[(index / 3 + index % 2) % strategies.len()];
                    let reply = shop.place(index, &id, &cart(&buyer, &[(event, 1)]), strategy).await;
                    if reply.status != 201 {
                        return 0;
                    }
                    if index.is_multiple_of(4) {
                        shop.release(index + 1, &id).await.is(204);
                        return 0;
                    }
                    shop.confirm(index + 1, &id).await.is(200);
                    1
                }
            }))
            .await;

            assert!(sold.chunks(3).all(|of_one_buyer| of_one_buyer.iter().sum::<i64>() <= 2), "{sold:?}");
            let stock = shop.stock(&event).await;
            stock.assert_consistent();
            assert_eq!(stock.sold, sold.iter().sum::<i64>());
            assert_eq!(stock.held, 0);
        }
        shop.close().await;
        cluster.stop_all().await;
    }

    async fn carts_over_the_same_events_in_another_order_all_get_their_tickets(db: TestDb) {
        let mut cluster = LockCluster::start(3).await;
        let shop = open_shop(&cluster, &db).await;
        shop.create_event_with(json!({ "id": "a", "capacity": 1000, "max_per_buyer": 2 })).await;
        shop.create_event("b", 1000).await;

        let replies = join_all((0..60).map(|index| {
            let shop = &shop;
            let items = if index % 2 == 0 { [("a", 1), ("b", 1)] } else { [("b", 1), ("a", 1)] };
            async move {
                let order = cart(&format!("buyer-{index}"), &items);
                shop.place(index, &format!("h{index}"), &order, Strategy::Raft).await
            }
        }))
        .await;
        assert_eq!(count_outcomes(&replies).get("201"), Some(&60));

        // The same lock also protects the per-buyer limit.
        let order = cart("ann", &[("a", 1)]);
        let ids: Vec<_> = (0..30).map(|index| format!("limit-{index}")).collect();
        let replies =
            join_all(ids.iter().enumerate().map(|(index, id)| shop.place(index, id, &order, Strategy::Raft)))
                .await;
        let counts = count_outcomes(&replies);
        assert_eq!(counts.get("201"), Some(&2), "{counts:?}");
        assert_eq!(counts.get("422 limit-reached"), Some(&28), "{counts:?}");
        for event in ["a", "b"] {
            shop.stock(event).await.assert_consistent();
        }
        shop.close().await;
        cluster.stop_all().await;
    }

    async fn stock_that_comes_back_during_a_burst_is_not_lost(db: TestDb) {
        let mut cluster = LockCluster::start(3).await;
        let shop = open_shop(&cluster, &db).await;
        shop.create_event("e", 60).await;

        // A third of the holds are released, a third expire, and a third are confirmed.
        let confirmations = join_all((0..60).map(|index| {
            let shop = &shop;
            async move {
                let id = format!("h{index}");
                let order = cart_with_ttl(1_000, &format!("buyer-{index}"), &[("e", 1)]);
                shop.place(index, &id, &order, Strategy::Raft).await.is(201);
                match index % 3 {
                    0 => {
                        shop.release(index + 1, &id).await.is(204);
                        None
                    }
                    1 => None,
                    _ => Some(shop.confirm(index + 1, &id).await),
                }
            }
        }))
        .await;
        // A confirmation fails if its hold has expired first.
        let confirmed = confirmations.iter().flatten().filter(|reply| reply.status == 200).count();

        let stock = eventually(HOLD_END_TIMEOUT, "no hold is left", async || {
            let stock = shop.stock("e").await;
            (stock.held == 0).then_some(stock)
        })
        .await;
        stock.assert_consistent();
        assert_eq!(stock.sold, i64::try_from(confirmed).expect("small"));
        let records = shop.records("e").await;
        assert!(accepted_tokens(&records).is_sorted(), "a token decreased");
        shop.close().await;
        cluster.stop_all().await;
    }

    async fn release_and_expiry_need_no_lock_cluster(db: TestDb) {
        let mut cluster = LockCluster::start(1).await;
        let shop = open_shop(&cluster, &db).await;
        shop.create_event("e", 5).await;

        shop.place(0, "released", &cart("ann", &[("e", 2)]), Strategy::Raft).await.is(201);
        shop.place(0, "expires", &cart_with_ttl(1_000, "ann", &[("e", 1)]), Strategy::Raft).await.is(201);
        cluster.stop_all().await;

        shop.release(0, "released").await.is(204);
        eventually(HOLD_END_TIMEOUT, "the other hold expires", async || {
            let stock = shop.stock("e").await;
            (stock.available == 5 && stock.held == 0).then_some(())
        })
        .await;
        shop.close().await;
    }
}
