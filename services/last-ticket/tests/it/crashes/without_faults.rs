//! A healthy shop under light load serves each buyer on the first attempt, and keeps its leader.
//!
//! Other tests tolerate a 503 or an election that they may have provoked. This one provokes nothing, so it
//! catches intermittent hangs. Tests start in alphabetical order, so few others run alongside it.

use std::time::Duration;

use futures::StreamExt as _;
use reqwest::Method;
use testkit::{Retries, StallWatch, send, try_send};
use ticketing_types::EventId;

use crate::support::client::{assert_audit_passes, cart};
use crate::support::{AllInOne, ApiClient};

/// The sale is split into short rounds, so that a machine stall invalidates only one of them.
const ROUNDS: u32 = 10;
/// With three locks for each purchase, all rounds together make 360 lock requests.
const BUYERS_PER_ROUND: u32 = 12;
const BUYERS_AT_ONCE: usize = 2;
/// A purchase that takes a hundred times as long as usual has hung, even if it succeeds in the end.
const HANG_TIMEOUT: Duration = Duration::from_secs(15);
/// The total stall time needed to excuse a hung purchase. The shop recovers sooner from a single short stall.
const EXCUSING_STALL_MIN: Duration = Duration::from_secs(4);

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_healthy_shop_under_light_load_gives_no_503_and_holds_no_election() {
    let shop = AllInOne::on_sqlite().await;
    let api = &shop.api;
    let event = api.event("gala", 1000).await;

    let mut before = Counters::read(api).await;
    for _ in 0..ROUNDS {
        let mut retries = Retries::start();
        loop {
            let unserved = run_round(api, &event).await;
            let after = Counters::read(api).await;
            if unserved.is_empty() && after == before {
                break;
            }

            // Repeat the round only if a stall (a pause of the overloaded test machine) explains the failure.
            let failure = format!("unserved buyers: {unserved:?}; before: {before:?}; after: {after:?}");
            assert!(retries.excuses(&failure).await, "{failure}");
            assert_audit_passes(&api.settled_audit(&event).await);
            before = Counters::read(api).await;
        }
    }

    let audit = api.settled_audit(&event).await;
    assert_audit_passes(&audit);
    assert!(audit.sold >= i64::from(ROUNDS * BUYERS_PER_ROUND), "{audit:?}");
    shop.stop().await;
}

/// Sends each of a round's purchases once, and returns the failures.
async fn run_round(api: &ApiClient, event: &EventId) -> Vec<String> {
    let buy = async |_| {
        let buyer = uuid::Uuid::new_v4().to_string();
        let purchase = api.purchase("k", &cart(&buyer, "card_ok", &[event.as_str()]));
        let watch = StallWatch::start();
        match try_send(purchase.header("lock-strategy", "raft").timeout(HANG_TIMEOUT)).await {
            Some(reply) if reply.status == 201 => None,
            Some(reply) => Some(format!("{} {}", reply.status, reply.slug())),
            None => {
                let stalled = watch.stalled_for();
                assert!(
                    stalled >= EXCUSING_STALL_MIN,
                    "a purchase got no response, with {stalled:?} of stalls"
                );
                Some(format!("no response within {HANG_TIMEOUT:?}"))
            }
        }
    };

    let results: Vec<_> =
        futures::stream::iter(0..BUYERS_PER_ROUND).map(buy).buffer_unordered(BUYERS_AT_ONCE).collect().await;
    results.into_iter().flatten().collect()
}

/// What must not change in a healthy shop.
#[derive(Debug, PartialEq)]
struct Counters {
    /// The highest Raft term among the lock cluster's members. Each election raises it.
    term: u64,
    /// The services' 503 responses. Checkout retries its steps, so buyers do not see all of them.
    rejections: u64,
}

impl Counters {
    async fn read(api: &ApiClient) -> Self {
        let get = async |port, path| send(api.request_on(port, Method::GET, path)).await.is(200);
        let mut term = 0;
        for &port in &api.ports().lock_clients {
            let status = get(port, "/v1/cluster").await.body;
            term = term.max(status["term"].as_u64().unwrap());
        }

        let mut rejections = 0;
        for service in ["checkout", "inventory", "billing", "gateway"] {
            for &port in api.ports_of(service) {
                rejections += count_503(&get(port, "/metrics").await.text);
            }
        }
        Self { term, rejections }
    }
}

/// Sums the 503 responses in one instance's `/metrics` text.
fn count_503(metrics: &str) -> u64 {
    let request_counters = metrics.lines().filter(|line| line.starts_with("http_requests_total{"));
    let rejections = request_counters.filter(|line| line.contains(r#"status="503""#));
    rejections.map(|line| line.rsplit(' ').next().unwrap().parse::<u64>().unwrap()).sum()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_counters_detect_a_503_from_an_internal_service() {
    let shop = AllInOne::on_sqlite().await;
    let api = &shop.api;
    api.event("gala", 1).await;
    let before = Counters::read(api).await;

    let hold = api.request_on(api.ports().inventory[0], Method::PUT, "/v1/holds/ana");
    let hold = hold.header("fault", "inventory.critical-section=error=503");
    send(hold.json(&cart("ana", "card_ok", &["gala"]))).await.is(503);

    assert!(Counters::read(api).await.rejections > before.rejections);
    shop.stop().await;
}
