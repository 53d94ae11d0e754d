//! Inventory with a real, in-process lock cluster.

use std::time::Duration;

use futures::future::{join, join_all};
use reqwest::Method;
use serde_json::{Value, json};
use testkit::{Breakpoint, DEADLINE, LockCluster, Reply, TestDb, eventually, http_client};
use ticketing_types::Strategy;

use crate::shop::{SECTION, Shop, cart, cart_with_ttl, outcomes};

/// Outlasts a stall of the machine and the election after it.
const SESSION_TTL: Duration = Duration::from_secs(60);
/// For tests that pause a holder, so that its session expires quickly.
const SESSION_TTL_SHORT: Duration = Duration::from_secs(1);
/// After 60 seconds, a hold with the default time to live would end by itself.
const BEFORE_HOLDS_EXPIRE: Duration = Duration::from_secs(50);

/// Makes the cluster grant tokens that no new cluster reaches during a test.
async fn raise_tokens(cluster: &LockCluster) {
    let session = format!("{}/v1/sessions/{}", cluster.url(0), uuid::Uuid::new_v4());
    let open = json!({ "ttl_ms": 500, "token_floor": 1_000_000 });
    let opened = http_client().put(session).json(&open).send().await.expect("an answer");
    assert_eq!(opened.status(), 201);
}

/// Opens two instances that use this cluster.
async fn open_shop(cluster: &LockCluster, db: &TestDb) -> Shop {
    open_shop_with(cluster, db, SESSION_TTL).await
}

async fn open_shop_with(cluster: &LockCluster, db: &TestDb, session_ttl: Duration) -> Shop {
    Shop::open_with(db, 2, |config| {
        config.guard.strategy = Strategy::Raft;
        config.guard.cluster.lock_urls = cluster.urls();
        config.guard.session_ttl = session_ttl;
    })
    .await
}

fn tokens(records: &Value) -> Vec<i64> {
    let tokens = records["accepted_tokens"].as_array().expect("a list");
    tokens.iter().map(|token| token.as_i64().expect("a number")).collect()
}

/// Pauses instance 0 between its read and its write until its session expires, while instance 1 sells the
/// only ticket. Returns the paused request's response.
async fn a_holder_is_paused(shop: &Shop, event: &str, strategy: Strategy) -> Reply {
    shop.event(event, 1).await;
    let stop = Breakpoint::pausing_at(&shop.urls[..1], SECTION).await;
    let paused =
        shop.place_paused(&stop, 0, &format!("{event}-paused"), &cart("ann", &[(event, 1)]), strategy);
    stop.reached_by(1).await;
    let id = format!("{event}-other");
    shop.place(1, &id, &cart("bob", &[(event, 1)]), strategy).await.is(201);
    shop.confirm(1, &id).await.is(200);
    stop.release().await;
    paused.await.expect("no panic")
}

testkit::for_each_engine! {
    on_postgres: #[thorough::only];

    async fn sales_continue_when_the_lock_cluster_has_lost_its_data(db: TestDb) {
        let mut cluster = LockCluster::start(1).await;
        raise_tokens(&cluster).await;
        let shop = open_shop(&cluster, &db).await;
        shop.event("e", 10).await;
        let order = |buyer: &str| cart(buyer, &[("e", 1)]);
        for (at, buyer) in [(0, "ann"), (1, "bob"), (1, "cid")] {
            shop.place(at, buyer, &order(buyer), Strategy::Raft).await.is(201);
        }
        // Running instances open their next session with the highest token they have seen as its floor.
        cluster.stop_all().await;
        cluster.lose_disk(0);
        cluster.start_all().await;
        for at in 0..2 {
            eventually(DEADLINE, "an instance that gets locks again", async || {
                (shop.send_retrying(at, Method::GET, "/readyz", &[], None).await.status == 200).then_some(())
            })
            .await;
        }
        shop.place(0, "dan", &order("dan"), Strategy::Raft).await.is(201);
        shop.close().await;

        // New instances get that floor from the database.
        cluster.stop_all().await;
        cluster.lose_disk(0);
        cluster.start_all().await;
        let shop = open_shop(&cluster, &db).await;
        shop.place(0, "eve", &order("eve"), Strategy::Raft).await.is(201);
        assert!(tokens(&shop.records("e").await).is_sorted(), "I8");
        shop.close().await;
        cluster.stop_all().await;
    }

    async fn an_instance_that_never_saw_the_newest_token_sells_after_the_lock_data_is_lost(db: TestDb) {
        let mut cluster = LockCluster::start(1).await;
        raise_tokens(&cluster).await;
        let (survivor, other) = (open_shop(&cluster, &db).await, open_shop(&cluster, &db).await);
        other.event("e", 10).await;
        other.place(0, "ann", &cart("ann", &[("e", 1)]), Strategy::Raft).await.is(201);
        other.close().await;
        cluster.stop_all().await;
        cluster.lose_disk(0);
        cluster.start_all().await;
        assert_eq!(outcomes(&survivor.burst("e", 9, Strategy::Raft).await).get("201"), Some(&9));
        assert!(tokens(&survivor.records("e").await).is_sorted(), "I8");
        survivor.close().await;
        cluster.stop_all().await;
    }

    async fn waiters_leave_the_queue_when_the_event_is_sold_out(db: TestDb) {
        let mut cluster = LockCluster::start(1).await;
        let shop = open_shop(&cluster, &db).await;
        shop.event("e", 1).await;
        let (stop, order) = (Breakpoint::at(&shop.urls, SECTION).await, cart("ann", &[("e", 1)]));
        let first = shop.place_paused(&stop, 0, "ann", &order, Strategy::Raft);
        stop.reached_by(1).await;
        let others = join(shop.burst("e", 60, Strategy::Raft), shop.place(0, "ann", &order, Strategy::Raft));
        let sells = async {
            eventually(DEADLINE, "all requests to wait", async || {
                (shop.open_requests().await >= 62).then_some(())
            })
            .await;
            stop.release().await;
            first.await.expect("no panic")
        };
        let (first, (others, retry)) = join(sells, others).await;
        assert_eq!((first.status, retry.status), (201, 200));
        assert_eq!(outcomes(&others).get("409 sold-out"), Some(&60));
        let mut sections = Vec::new();
        for url in &shop.urls {
            let metrics = shop.client.get(format!("{url}/metrics")).send().await.expect("an answer");
            let metrics = metrics.text().await.expect("a text");
            let line = metrics.lines().find(|line| line.contains("critical_sections_total{"));
            // An instance whose waiters have all left has no such line.
            sections.push(line.and_then(|line| line.rsplit(' ').next()?.parse::<u32>().ok()).unwrap_or(0));
        }
        assert!(matches!(sections[..], [1..=4, 0..=4]), "{sections:?} of 30 waiters each took the lock");
        shop.close().await;
        cluster.stop_all().await;
    }

    async fn an_instance_that_gets_no_locks_is_not_ready_and_says_why(db: TestDb) {
        let mut cluster = LockCluster::start(1).await;
        let shop = open_shop(&cluster, &db).await;
        let ready = async || shop.send_retrying(0, Method::GET, "/readyz", &[], None).await;
        // On a busy machine, a check can time out although the cluster runs.
        eventually(DEADLINE, "a ready instance", async || (ready().await.status == 200).then_some(())).await;
        cluster.stop_all().await;
        let refused = ready().await;
        let refused = refused.problem(503, "not-ready");
        let why = refused.body["checks"]["locks"]["detail"].as_str().expect("a reason");
        assert!(why.contains("the lock cluster did not respond"), "{why}");
        assert_eq!(refused.body["checks"]["database"]["ok"], true);
        cluster.start_all().await;
        eventually(DEADLINE, "a ready instance", async || (ready().await.status == 200).then_some(())).await;
        shop.close().await;
        cluster.stop_all().await;
    }

    async fn a_burst_over_two_instances_sells_every_ticket_once(db: TestDb) {
        let mut cluster = LockCluster::start(3).await;
        let shop = open_shop(&cluster, &db).await;
        for strategy in [Strategy::Raft, Strategy::RaftUnfenced] {
            let event = format!("e-{strategy}");
            shop.event(&event, 20).await;
            let replies = shop.burst(&event, 120, strategy).await;
            let counts = outcomes(&replies);
            assert_eq!(counts.get("201"), Some(&20), "{strategy}: {counts:?}");
            assert_eq!(counts.get("409 sold-out"), Some(&100), "{strategy}: {counts:?}");
            let stock = shop.stock(&event).await;
            stock.assert_consistent();
            assert_eq!(stock.sold, 20, "{strategy}");
            let waited = |reply: &&Reply| reply.body["timings"]["lock_wait_ms"].as_f64() > Some(0.0);
            assert!(
                replies.iter().filter(|reply| reply.status == 201).all(|reply| waited(&reply)),
                "{strategy}"
            );
        }
        let tokens = tokens(&shop.records("e-raft").await);
        assert_eq!(tokens.len(), 20);
        assert!(tokens.is_sorted(), "I8: {tokens:?}");
        shop.close().await;
        cluster.stop_all().await;
    }

    async fn a_paused_holder_oversells_unless_its_write_is_fenced(db: TestDb) {
        let mut cluster = LockCluster::start(3).await;
        let shop = open_shop_with(&cluster, &db, SESSION_TTL_SHORT).await;

        a_holder_is_paused(&shop, "fenced", Strategy::Raft).await.problem(409, "stale-fencing-token");
        let stock = shop.stock("fenced").await;
        stock.assert_consistent();
        assert_eq!((stock.sold, stock.held), (1, 0));
        let records = shop.records("fenced").await;
        assert_eq!(records["stale_tokens_rejected"], 1);
        // The rejected write had no effect, so the hold's id can be reused.
        let again = shop.place(0, "fenced-paused", &cart("ann", &[("fenced", 1)]), Strategy::Raft).await;
        again.problem(409, "sold-out");

        a_holder_is_paused(&shop, "unfenced", Strategy::RaftUnfenced).await.is(201);
        shop.confirm(0, "unfenced-paused").await.is(200);
        assert_eq!(shop.stock("unfenced").await.oversold, 1, "a lock without a fence is not enough");
        shop.close().await;
        cluster.stop_all().await;
    }

    async fn a_holder_whose_read_is_outdated_by_an_older_one_reads_again(db: TestDb) {
        let mut cluster = LockCluster::start(3).await;
        let shop = open_shop_with(&cluster, &db, SESSION_TTL_SHORT).await;
        let patient = open_shop(&cluster, &db).await;
        shop.event("e", 1).await;
        // Ann reads 1 and is paused until her session has expired.
        let anns_stop = Breakpoint::pausing_at(&shop.urls[..1], SECTION).await;
        let ann = shop.place_paused(&anns_stop, 0, "ann", &cart("ann", &[("e", 1)]), Strategy::Raft);
        anns_stop.reached_by(1).await;
        // Bob gets the lock and reads 1. He is slow, but his session stays alive. Ann writes before he does.
        let bobs_stop = Breakpoint::at(&patient.urls[..1], SECTION).await;
        let bob = patient.place_paused(&bobs_stop, 0, "bob", &cart("bob", &[("e", 1)]), Strategy::Raft);
        bobs_stop.reached_by(1).await;
        anns_stop.release().await;
        ann.await.expect("no panic").is(201);
        bobs_stop.release().await;
        bob.await.expect("no panic").problem(409, "sold-out");
        patient.close().await;
        let stock = shop.stock("e").await;
        stock.assert_consistent();
        assert_eq!((stock.available, stock.held), (0, 1));
        shop.close().await;
        cluster.stop_all().await;
    }

    async fn safe_strategies_can_sell_the_same_event_concurrently(db: TestDb) {
        let mut cluster = LockCluster::start(3).await;
        let shop = open_shop(&cluster, &db).await;
        let mixed =
            |at: usize| [Strategy::Raft, Strategy::Atomic, Strategy::Optimistic][(at / 3 + at % 2) % 3];
        for round in 0..if thorough::enabled!() { 3 } else { 1 } {
            // Every fourth hold is released, and every buyer sends three requests against a limit of two.
            let event = format!("e{round}");
            shop.event_with(json!({ "id": event, "capacity": 90, "max_per_buyer": 2 })).await;
            let sold = join_all((0..150).map(|at| {
                let (shop, event) = (&shop, &event);
                async move {
                    let (id, buyer) = (format!("{event}-{at}"), format!("buyer-{}", at / 3));
                    if shop.place(at, &id, &cart(&buyer, &[(event, 1)]), mixed(at)).await.status != 201 {
                        return 0;
                    }
                    if at % 4 == 0 {
                        shop.release(at + 1, &id).await.is(204);
                        return 0;
                    }
                    shop.confirm(at + 1, &id).await.is(200);
                    1
                }
            }))
            .await;
            assert!(sold.chunks(3).all(|of_one_buyer| of_one_buyer.iter().sum::<i64>() <= 2), "{sold:?}");
            let stock = shop.stock(&event).await;
            stock.assert_consistent();
            assert_eq!((stock.sold, stock.held), (sold.iter().sum(), 0));
        }
        shop.close().await;
        cluster.stop_all().await;
    }

    async fn carts_over_the_same_events_in_another_order_all_get_their_tickets(db: TestDb) {
        let mut cluster = LockCluster::start(3).await;
        let shop = open_shop(&cluster, &db).await;
        shop.event_with(json!({ "id": "a", "capacity": 1000, "max_per_buyer": 2 })).await;
        shop.event("b", 1000).await;
        let replies = join_all((0..60).map(|at| {
            let shop = &shop;
            let items = if at % 2 == 0 { [("a", 1), ("b", 1)] } else { [("b", 1), ("a", 1)] };
            async move {
                shop.place(at, &format!("h{at}"), &cart(&format!("buyer-{at}"), &items), Strategy::Raft).await
            }
        }))
        .await;
        assert_eq!(outcomes(&replies).get("201"), Some(&60));

        // The same lock also protects the per-buyer limit.
        let order = cart("ann", &[("a", 1)]);
        let ids: Vec<_> = (0..30).map(|at| format!("limit-{at}")).collect();
        let replies =
            join_all(ids.iter().enumerate().map(|(at, id)| shop.place(at, id, &order, Strategy::Raft))).await;
        let counts = outcomes(&replies);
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
        shop.event("e", 60).await;
        // A third of the holds are released, a third expire, and a third are confirmed.
        let confirmed: usize = join_all((0..60).map(|at| {
            let shop = &shop;
            async move {
                let id = format!("h{at}");
                let order = cart_with_ttl(1_000, &format!("buyer-{at}"), &[("e", 1)]);
                shop.place(at, &id, &order, Strategy::Raft).await.is(201);
                match at % 3 {
                    0 => shop.release(at + 1, &id).await.is(204),
                    1 => return 0,
                    _ => {
                        let confirmed = shop.confirm(at + 1, &id).await;
                        return usize::from(confirmed.status == 200);
                    }
                };
                0
            }
        }))
        .await
        .into_iter()
        .sum();
        let stock = eventually(BEFORE_HOLDS_EXPIRE, "no hold is left", async || {
            let stock = shop.stock("e").await;
            (stock.held == 0).then_some(stock)
        })
        .await;
        stock.assert_consistent();
        assert_eq!(stock.sold, i64::try_from(confirmed).expect("small"));
        let records = shop.records("e").await;
        assert!(tokens(&records).is_sorted(), "I8");
        shop.close().await;
        cluster.stop_all().await;
    }

    async fn release_and_expiry_need_no_lock_cluster(db: TestDb) {
        let mut cluster = LockCluster::start(1).await;
        let shop = open_shop(&cluster, &db).await;
        shop.event("e", 5).await;
        shop.place(0, "released", &cart("ann", &[("e", 2)]), Strategy::Raft).await.is(201);
        shop.place(0, "expires", &cart_with_ttl(1_000, "ann", &[("e", 1)]), Strategy::Raft).await.is(201);
        cluster.stop_all().await;

        shop.release(0, "released").await.is(204);
        eventually(BEFORE_HOLDS_EXPIRE, "the other hold expires", async || {
            let stock = shop.stock("e").await;
            (stock.available == 5 && stock.held == 0).then_some(())
        })
        .await;
        shop.close().await;
    }
}
