//! Each fault point × each test card × each mishap, with every service as a separate program.

use std::time::Duration;

use futures::future::join_all;
use reqwest::{Method, RequestBuilder};
use testkit::{DEADLINE, TestDb, eventually};
use ticketing_types::EventId;
use ticketing_types::billing::Card;
use ticketing_types::checkout::PurchaseStatus;
use tokio::task::JoinSet;

use super::{PROCESSORS, Purchase};
use crate::support::client::{Door, send_retrying, try_send};
use crate::support::deployment::{Programs, Wiring};

const SERVICES: [&str; 4] = ["checkout", "inventory", "billing", "gateway"];

/// Shorter waits than the defaults. A fault in a header hits each retry, so its request uses up the whole
/// budget.
const IMPATIENT: &[(&str, &str)] = &[
    ("PURCHASE_BUDGET_MS", "1000"),
    ("LOCK_WAIT_MS", "2000"),
    ("RECOVERY_STALE_MS", "1000"),
    ("RECOVERY_EVERY_MS", "100"),
    ("SETTLE_AFTER_MS", "1000"),
];

/// What happens while a purchase is at the fault point. A kill is not among them, because it hits all
/// purchases.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Mishap {
    Nothing,
    LostReply,
    Error,
    Cancel,
}

impl Mishap {
    fn effect(self) -> &'static str {
        match self {
            Self::Nothing | Self::Cancel => "delay=1ms",
            Self::LostReply => "drop-reply",
            Self::Error => "error=503",
        }
    }
}

testkit::for_each_engine! {
    #[thorough::only]
    async fn a_purchase_ends_after_a_lost_reply_an_error_or_a_cancel_at_each_point(db: TestDb) {
        let _turn = PROCESSORS.acquire().await.unwrap();
        let programs = Programs::start_with(Wiring::Any, Some(db), IMPATIENT).await;
        let (door, points) = (&programs.door, points(&programs.door).await);
        let mishaps = [Mishap::Nothing, Mishap::LostReply, Mishap::Error, Mishap::Cancel];
        let cases = points.iter().flat_map(|point| mishaps.map(|mishap| (point, mishap)));
        let cases = testkit::sample(cases, if thorough::enabled!() { usize::MAX } else { 12 });
        // One mishap of a point after the other, so that its counter says whether the mishap has happened.
        let one_by_one = async |point: &String| {
            for &(_, mishap) in cases.iter().filter(|case| case.0 == point) {
                let (before, mut round) = (door.fired(point).await, 0);
                // On a busy machine, the recovery worker may finish all purchases. It does not have their
                // fault.
                eventually(2 * DEADLINE, &format!("a purchase to reach {point}"), async || {
                    round += 1;
                    for card in cards().filter(|&card| thorough::enabled!() || card == "card_ok") {
                        ends_after(door, point, card, mishap, round).await;
                    }
                    (door.fired(point).await > before).then_some(())
                })
                .await;
            }
        };
        join_all(points.iter().map(one_by_one)).await;
    }

    #[thorough::only]
    async fn a_purchase_ends_after_a_kill_at_each_point(db: TestDb) {
        let _turn = PROCESSORS.acquire().await.unwrap();
        let mut programs = Programs::start_with(Wiring::Any, Some(db), IMPATIENT).await;
        for point in
            testkit::sample(points(&programs.door).await, if thorough::enabled!() { usize::MAX } else { 2 })
        {
            all_cards_end_after_a_kill(&mut programs, &point).await;
        }
    }
}

/// Asks the services for their fault points, so that a new one is tested without a change here.
async fn points(door: &Door) -> Vec<String> {
    let mut points = Vec::new();
    for service in SERVICES {
        let faults =
            send_retrying(door.request_on(door.ports_of(service)[0], Method::GET, "/v1/faults")).await.body;
        let names = faults["points"].as_array().unwrap().iter().map(|view| view["point"].as_str().unwrap());
        points.extend(names.map(str::to_owned));
    }
    assert!(points.len() >= 14, "{points:?}");
    points
}

fn cards() -> impl Iterator<Item = &'static str> {
    Card::ALL.iter().map(|card| card.name())
}

async fn ends_after(door: &Door, point: &str, card: &'static str, mishap: Mishap, round: u32) {
    let purchase = Purchase::prepare(door, &format!("{mishap:?}{round}-{point}"), card).await;
    let request = purchase.request(door).header("fault", format!("{point}={}", mishap.effect()));
    let is_cancelled = match mishap {
        Mishap::Cancel => cancel_at(door, point, &purchase, request).await,
        _ => {
            try_send(request).await;
            false
        }
    };
    assert_ends(door, &purchase, is_cancelled).await;
}

/// Cancels the purchase while it waits at the point. Returns whether there was a purchase to cancel.
async fn cancel_at(door: &Door, point: &str, purchase: &Purchase, request: RequestBuilder) -> bool {
    let cancel = async || {
        let Some(found) = door.purchase_of(&purchase.name).await else { return false };
        let answer = door.cancel(&found["id"]).await;
        assert!(matches!(answer.status, 200 | 202), "{}: {}", purchase.name, answer.body);
        true
    };
    let stop = door.breakpoint(point).await;
    let request = tokio::spawn(try_send(stop.holds(request)));
    // A declined card does not reach the later points.
    let is_there = async || (stop.is_reached() || request.is_finished()).then_some(());
    eventually(DEADLINE, &purchase.name, is_there).await;
    let is_cancelled = cancel().await;
    stop.release().await;
    request.await.unwrap();
    // At the first point, the purchase did not exist yet.
    is_cancelled || cancel().await
}

/// Holds a purchase with each card at the point, and kills all instances of its service.
async fn all_cards_end_after_a_kill(programs: &mut Programs, point: &str) {
    let (door, name) = (&programs.door.clone(), format!("kill-{point}"));
    let purchases = join_all(cards().map(|card| Purchase::prepare(door, &name, card))).await;
    door.arm(point, "delay=300s").await;
    let mut buyers = JoinSet::new();
    for purchase in &purchases {
        let mut request = purchase.request(door);
        // The worker that captures many payments at once does not pass this point. With a fault, the request
        // captures.
        if point == "checkout.after-capture" {
            request = request.header("fault", "checkout.after-hold=delay=1ms");
        }
        buyers.spawn(keep_buying(door.clone(), purchase.name.clone(), request));
    }
    eventually(DEADLINE, &format!("all cards to reach {point}, or to end before it"), async || {
        let (there, ended) = (
            door.fired(point).await,
            join_all(purchases.iter().map(|purchase| has_ended(door, purchase))).await,
        );
        let missing = ended.iter().filter(|&&has_ended| !has_ended).count() as u64;
        (there >= missing.max(1)).then_some(())
    })
    .await;

    let service = SERVICES.into_iter().find(|service| point.starts_with(service)).unwrap();
    let instances = 1..=door.ports_of(service).len();
    for instance in instances.clone() {
        programs.kill((service, instance)).await;
    }
    buyers.abort_all();
    for instance in instances {
        programs.restart((service, instance)).await;
    }
    join_all(purchases.iter().map(|purchase| assert_ends(door, purchase, false))).await;
}

/// Sends the request again whenever its purchase does not exist. A purchase that does not get its seats in
/// time is deleted.
async fn keep_buying(door: Door, buyer: String, request: RequestBuilder) {
    loop {
        if door.purchase_of(&buyer).await.is_none() {
            try_send(request.try_clone().unwrap()).await;
        }
        tokio::time::sleep(Duration::from_millis(250)).await;
    }
}

async fn has_ended(door: &Door, purchase: &Purchase) -> bool {
    let records = door.checkout_book(&EventId::parse(&purchase.name).unwrap()).await;
    records.purchases.first().is_some_and(|record| record.status != PurchaseStatus::Pending)
}

async fn assert_ends(door: &Door, purchase: &Purchase, is_cancelled: bool) {
    let right: &[&str] = match purchase.card {
        "card_declined" => &["rejected"],
        _ if is_cancelled => &["rejected", "cancelled"],
        "card_expiring" => &["cancelled"],
        _ => &["completed"],
    };
    let ended = purchase.end(door).await;
    assert!(right.contains(&ended["status"].as_str().unwrap()), "{}: {ended}", purchase.name);
}
