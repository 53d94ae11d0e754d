//! A healthy shop under light load serves each buyer at the first try, and keeps its leader.
//!
//! Other tests accept a refusal or an election that they may have provoked. This one provokes nothing, so it
//! notices a shop that hangs now and then. Tests start in the order of their names, so few others run beside
//! it.

use std::time::Duration;

use futures::StreamExt as _;
use reqwest::Method;
use testkit::{Retries, StallWatch, send, try_send};
use ticketing_types::EventId;

use crate::support::client::{assert_kept, cart};
use crate::support::{AllInOne, Door};

/// A stall excuses only one short round, not the whole sale.
const ROUNDS: u32 = 10;
/// With three locks for each purchase, all rounds together make 360 lock requests.
const BUYERS: u32 = 12;
const BUYERS_AT_ONCE: usize = 2;
/// A purchase that takes a hundred times as long as usual has hung, even if it succeeds in the end.
const HAS_HUNG_AFTER: Duration = Duration::from_secs(15);
/// Only this much of stalls excuses such a purchase. The shop recovers sooner from a single short one.
const STALLS_OF_A_HANG: Duration = Duration::from_secs(4);

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_healthy_shop_under_light_load_gives_no_503_and_holds_no_election() {
    let shop = AllInOne::on_sqlite().await;
    let door = &shop.door;
    let event = door.event("gala", 1000).await;
    let mut before = Counters::read(door).await;
    for _ in 0..ROUNDS {
        let mut retries = Retries::start();
        loop {
            let unserved = sell(door, &event).await;
            let after = Counters::read(door).await;
            if unserved.is_empty() && after == before {
                break;
            }
            let failure = format!("unserved buyers: {unserved:?}; before: {before:?}; after: {after:?}");
            assert!(retries.excuses(&failure).await, "{failure}");
            assert_kept(&door.at_rest(&event).await);
            before = Counters::read(door).await;
        }
    }
    let audit = door.at_rest(&event).await;
    assert_kept(&audit);
    assert!(audit.sold >= i64::from(ROUNDS * BUYERS), "{audit:?}");
    shop.stop().await;
}

/// Sends each purchase of a round once. Returns what the buyers without a ticket got.
async fn sell(door: &Door, event: &EventId) -> Vec<String> {
    let buy = async |_| {
        let buyer = uuid::Uuid::new_v4().to_string();
        let purchase = door.purchase("k", &cart(&buyer, "card_ok", &[event.as_str()]));
        let watch = StallWatch::start();
        match try_send(purchase.header("lock-strategy", "raft").timeout(HAS_HUNG_AFTER)).await {
            Some(reply) if reply.status == 201 => None,
            Some(reply) => Some(format!("{} {}", reply.status, reply.slug())),
            None => {
                let stalled = watch.stalled_for();
                assert!(stalled >= STALLS_OF_A_HANG, "a purchase got no answer, with {stalled:?} of stalls");
                Some(format!("no answer within {HAS_HUNG_AFTER:?}"))
            }
        }
    };
    let results: Vec<_> =
        futures::stream::iter(0..BUYERS).map(buy).buffer_unordered(BUYERS_AT_ONCE).collect().await;
    results.into_iter().flatten().collect()
}

/// What must not change in a healthy shop.
#[derive(Debug, PartialEq)]
struct Counters {
    /// The highest term of a member. Each election raises it.
    term: u64,
    /// The answers 503 of the services. Checkout retries its steps, so a buyer does not see all of them.
    refusals: u64,
}

impl Counters {
    async fn read(door: &Door) -> Self {
        let get = async |port, path| send(door.request_on(port, Method::GET, path)).await.is(200);
        let mut term = 0;
        for &port in &door.ports().lock_clients {
            let status = get(port, "/v1/cluster").await.body;
            term = term.max(status["term"].as_u64().unwrap());
        }
        let mut refusals = 0;
        for service in ["checkout", "inventory", "billing", "gateway"] {
            for &port in door.ports_of(service) {
                refusals += count_503(&get(port, "/metrics").await.text);
            }
        }
        Self { term, refusals }
    }
}

fn count_503(metrics: &str) -> u64 {
    let answers = metrics.lines().filter(|line| line.starts_with("http_requests_total{"));
    let refusals = answers.filter(|line| line.contains(r#"status="503""#));
    refusals.map(|line| line.rsplit(' ').next().unwrap().parse::<u64>().unwrap()).sum()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_counters_show_a_refusal_inside_the_shop() {
    let shop = AllInOne::on_sqlite().await;
    let door = &shop.door;
    door.event("gala", 1).await;
    let before = Counters::read(door).await;
    let hold = door.request_on(door.ports().inventory[0], Method::PUT, "/v1/holds/ana");
    let hold = hold.header("fault", "inventory.critical-section=error=503");
    send(hold.json(&cart("ana", "card_ok", &["gala"]))).await.is(503);
    assert!(Counters::read(door).await.refusals > before.refusals);
    shop.stop().await;
}
