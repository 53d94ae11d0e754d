//! A purchase finishes under any combination of fault point, test card and fault. Each service instance runs
//! in its own process.
//!
//! A fault point is a hook in a service, where a request's `fault` header can delay or fail it. A test card
//! selects how the simulated payment gateway behaves.

use std::assert_matches;
use std::time::Duration;

use futures::future::join_all;
use reqwest::{Method, RequestBuilder};
use testkit::{DEADLINE, TestDb, eventually};
use ticketing_types::checkout::PurchaseStatus;
use ticketing_types::{Card, EventId};
use tokio::task::JoinSet;

use super::{CPU_PERMITS, Purchase};
use crate::support::client::{ApiClient, send_retrying, try_send};
use crate::support::deployment::{Deployment, Topology};

const SERVICES: [&str; 4] = ["checkout", "inventory", "billing", "gateway"];
/// The services have at least this many fault points. A shorter list would silently shrink the matrix.
const FAULT_POINTS_MIN: usize = 14;

/// Shorter timeouts than the defaults. A fault header also applies to every retry, so its request uses up the
/// whole time budget.
const SHORT_TIMEOUTS: &[(&str, &str)] = &[
    ("PURCHASE_BUDGET_MS", "1000"),
    ("LOCK_WAIT_MS", "2000"),
    ("RECOVERY_STALE_MS", "1000"),
    ("RECOVERY_EVERY_MS", "100"),
    ("SETTLE_AFTER_MS", "1000"),
];

/// What happens while a purchase is at the fault point. Kills affect all purchases, so they have their own
/// test.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Fault {
    Nothing,
    LostReply,
    Error,
    Cancel,
}

impl Fault {
    /// Returns the effect for the `fault` header. The 1 ms delay only makes the point count the request.
    fn effect(self) -> &'static str {
        match self {
            Self::Nothing | Self::Cancel => "delay=1ms",
            Self::LostReply => "drop-reply",
            Self::Error => "error=503",
        }
    }
}

testkit::for_each_engine! {
    #[ignore = "slow"]
    async fn a_purchase_ends_after_a_lost_reply_an_error_or_a_cancel_at_each_point(db: TestDb) {
        let _permit = CPU_PERMITS.acquire().await.unwrap();
        let deployment = Deployment::start_with(Topology::Balanced, Some(db), SHORT_TIMEOUTS).await;
        let api = &deployment.api;
        let points = fault_points(api).await;
        let faults = [Fault::Nothing, Fault::LostReply, Fault::Error, Fault::Cancel];
        let cases = points.iter().flat_map(|point| faults.map(|fault| (point, fault)));
        let cases = testkit::sample(cases, if testkit::is_thorough() { usize::MAX } else { 12 });

        // Run a point's faults sequentially, so that its counter shows whether each one fired.
        let test_point = async |point: &String| {
            for &(_, fault) in cases.iter().filter(|(case_point, _)| *case_point == point) {
                buy_until_fault_fires(api, point, fault).await;
            }
        };
        join_all(points.iter().map(test_point)).await;
    }

    #[ignore = "slow"]
    async fn a_purchase_ends_after_a_kill_at_each_point(db: TestDb) {
        let _permit = CPU_PERMITS.acquire().await.unwrap();
        let mut deployment = Deployment::start_with(Topology::Balanced, Some(db), SHORT_TIMEOUTS).await;
        let points = fault_points(&deployment.api).await;

        for point in testkit::sample(points, if testkit::is_thorough() { usize::MAX } else { 2 }) {
            all_cards_end_after_a_kill(&mut deployment, &point).await;
        }
    }
}

/// Asks the services for their fault points, so that a new one is tested without a change here.
async fn fault_points(api: &ApiClient) -> Vec<String> {
    let mut points = Vec::new();
    for service in SERVICES {
        let faults =
            send_retrying(api.request_on(api.ports_of(service)[0], Method::GET, "/v1/faults")).await.body;
        let names = faults["points"].as_array().unwrap().iter().map(|view| view["point"].as_str().unwrap());
        points.extend(names.map(str::to_owned));
    }
    assert!(points.len() >= FAULT_POINTS_MIN, "{points:?}");
    points
}

fn cards() -> impl Iterator<Item = &'static str> {
    Card::ALL.iter().map(|card| card.name())
}

/// Repeats the purchases until one of them triggers the fault. On a busy machine, the recovery worker may
/// finish every purchase, and it does not see the fault header.
async fn buy_until_fault_fires(api: &ApiClient, point: &str, fault: Fault) {
    let fired_before = api.fired(point).await;
    let mut round = 0;
    eventually(2 * DEADLINE, &format!("a purchase to reach {point}"), async || {
        round += 1;
        for card in cards().filter(|&card| testkit::is_thorough() || card == "card_ok") {
            buy_with_fault(api, point, card, fault, round).await;
        }
        (api.fired(point).await > fired_before).then_some(())
    })
    .await;
}

/// Makes one purchase with the fault, and checks its terminal state.
async fn buy_with_fault(api: &ApiClient, point: &str, card: &'static str, fault: Fault, round: u32) {
    let purchase = Purchase::prepare(api, &format!("{fault:?}{round}-{point}"), card).await;
    let request = purchase.request(api).header("fault", format!("{point}={}", fault.effect()));
    let is_cancelled = match fault {
        Fault::Cancel => cancel_at(api, point, &purchase, request).await,
        _ => {
            try_send(request).await;
            false
        }
    };
    assert_ends(api, &purchase, if is_cancelled { Intent::Cancel } else { Intent::Buy }).await;
}

/// Cancels the purchase while it waits at the point. Returns whether there was a purchase to cancel.
async fn cancel_at(api: &ApiClient, point: &str, purchase: &Purchase, request: RequestBuilder) -> bool {
    let cancel = async || {
        let Some(stored) = api.purchase_of(&purchase.name).await else { return false };
        let reply = api.cancel(&stored["id"]).await;
        assert_matches!(reply.status, 200 | 202, "{}: {}", purchase.name, reply.body);
        true
    };

    let breakpoint = api.breakpoint(point).await;
    let request = tokio::spawn(try_send(breakpoint.holds(request)));
    // A declined card does not reach the later points.
    let is_paused_or_done = async || (breakpoint.is_reached() || request.is_finished()).then_some(());
    eventually(DEADLINE, &purchase.name, is_paused_or_done).await;

    let is_cancelled = cancel().await;
    breakpoint.release().await;
    request.await.unwrap();
    // Checkout's first point comes before the purchase is saved, so it can be cancelled only now.
    is_cancelled || cancel().await
}

/// Pauses one purchase per card at the point, kills and restarts that service, and checks how each ends.
async fn all_cards_end_after_a_kill(deployment: &mut Deployment, point: &str) {
    let api = &deployment.api.clone();
    let name = format!("kill-{point}");
    let purchases = join_all(cards().map(|card| Purchase::prepare(api, &name, card))).await;

    api.arm(point, "delay=300s").await;
    let mut buyers = JoinSet::new();
    for purchase in &purchases {
        let mut request = purchase.request(api);
        // The batch capture worker bypasses this point. Any fault header makes the request capture inline.
        if point == "checkout.after-capture" {
            request = request.header("fault", "checkout.after-hold=delay=1ms");
        }
        buyers.spawn(keep_buying(api.clone(), purchase.name.clone(), request));
    }
    eventually(DEADLINE, &format!("all cards to reach {point}, or to end before it"), async || {
        let paused = api.fired(point).await;
        let ended = join_all(purchases.iter().map(|purchase| has_ended(api, purchase))).await;
        let unfinished = ended.iter().filter(|&&has_ended| !has_ended).count() as u64;
        (paused > 0 && paused >= unfinished).then_some(())
    })
    .await;

    let service = SERVICES.into_iter().find(|service| point.starts_with(service)).unwrap();
    let instances = 1..=api.ports_of(service).len();
    for instance in instances.clone() {
        deployment.kill((service, instance)).await;
    }
    buyers.abort_all();
    for instance in instances {
        deployment.restart((service, instance)).await;
    }

    join_all(purchases.iter().map(|purchase| assert_ends(api, purchase, Intent::Buy))).await;
}

/// Sends the request again whenever its purchase does not exist. A purchase that does not get its seats in
/// time is deleted.
async fn keep_buying(api: ApiClient, buyer: String, request: RequestBuilder) {
    loop {
        if api.purchase_of(&buyer).await.is_none() {
            try_send(request.try_clone().unwrap()).await;
        }
        tokio::time::sleep(Duration::from_millis(250)).await;
    }
}

async fn has_ended(api: &ApiClient, purchase: &Purchase) -> bool {
    let records = api.checkout_records(&EventId::parse(&purchase.name).unwrap()).await;
    records.purchases.first().is_some_and(|record| record.status != PurchaseStatus::Pending)
}

/// What the buyer last asked the shop to do.
#[derive(Clone, Copy, PartialEq)]
enum Intent {
    Buy,
    Cancel,
}

/// Checks that the purchase ends in a state that its card and any cancellation allow.
async fn assert_ends(api: &ApiClient, purchase: &Purchase, intent: Intent) {
    let allowed: &[&str] = match purchase.card {
        "card_declined" => &["rejected"],
        _ if intent == Intent::Cancel => &["rejected", "cancelled"],
        "card_expiring" => &["cancelled"],
        _ => &["completed"],
    };
    let ended = purchase.finish(api).await;
    assert!(allowed.contains(&ended["status"].as_str().unwrap()), "{}: {ended}", purchase.name);
}
