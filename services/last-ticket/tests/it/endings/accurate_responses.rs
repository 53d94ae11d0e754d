//! Each answer that a caller gets is true, whichever write or call fails.
//!
//! A run without faults lists the writes and calls of each story. Then each of them fails in turn, in each
//! way.

use std::collections::BTreeSet;
use std::sync::Mutex;
use std::time::Instant;

use futures::future::join_all;
use reqwest::{Method, RequestBuilder};
use serde_json::{Value, json};
use testkit::{LockCluster, TestDb, eventually};
use ticketing_types::EventId;
use ticketing_types::billing::Card;

use super::harness::{BUDGET, Mishap, Point, Rig};
use super::{ENDS_WITHIN, PROCESSORS, Purchase, says_nothing_was_done};
use crate::support::client::{Door, Reply, send};

const PRICE: i64 = 4900;
/// Shops that run at the same time. Most cases wait for a claim to run out.
const RIGS: usize = if thorough::enabled!() { 10 } else { 5 };

#[derive(Debug, Clone, Copy)]
enum Story {
    Buy(&'static str),
    /// Support has refunded so much at the card gateway, and then the buyer cancels.
    Cancel {
        refunded: i64,
    },
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn each_answer_is_true_whichever_write_or_call_fails_on_sqlite() {
    fail_each_in_turn((0..RIGS).map(|_| testkit::sqlite()).collect(), |_| true).await;
}

/// Only the writes depend on the engine. The other cards make the same ones as these.
#[thorough::only]
#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn each_answer_is_true_whichever_write_fails_on_postgres() {
    let dbs: Option<Vec<_>> = join_all((0..RIGS).map(|_| testkit::postgres())).await.into_iter().collect();
    let Some(dbs) = dbs else { return };
    let is_wanted = |(story, fault): &Case| {
        matches!(
            story,
            Story::Buy("card_ok" | "card_declined" | "card_expiring") | Story::Cancel { refunded: 500 }
        ) && fault.as_ref().is_some_and(|((place, _), _)| place.starts_with("write"))
    };
    fail_each_in_turn(dbs, is_wanted).await;
}

async fn fail_each_in_turn(dbs: Vec<TestDb>, is_wanted: fn(&Case) -> bool) {
    let _turn = PROCESSORS.acquire_many(2).await.unwrap();
    let locks = LockCluster::start(1).await;
    let rigs = join_all(dbs.into_iter().map(|db| Rig::start(db, locks.urls()))).await;
    let purchases = Card::ALL.iter().map(|card| Story::Buy(card.name()));
    let stories = purchases.chain([0, 500, PRICE].map(|refunded| Story::Cancel { refunded }));

    let mut cases = Vec::new();
    for (story, points) in play_all(&rigs, "plain", stories.map(|story| (story, None)).collect()).await {
        for point in points {
            cases.extend(mishaps_of(&point).iter().map(|mishap| (story, Some((point.clone(), *mishap)))));
        }
    }
    let cases = testkit::sample(
        cases.into_iter().filter(is_wanted),
        if thorough::enabled!() { usize::MAX } else { 15 },
    );
    let count = cases.len();
    let failed = play_all(&rigs, "case", cases).await;

    // A run on a busy machine has further retries, which the next one may not reach.
    let places: BTreeSet<_> = failed.iter().flat_map(|(_, points)| points).map(|(place, _)| place).collect();
    eprintln!(
        "{} of {count} faults were reached, at {places:#?}",
        failed.iter().flat_map(|(_, points)| points).count()
    );
    let usual = [
        "write checkout update_all",
        "write billing update",
        "write inventory confirm",
        "write billing copy_refunds",
    ];
    let is_complete = usual.iter().all(|usual| places.iter().any(|place| place == usual));
    assert!(!places.is_empty() && (is_complete || !thorough::enabled!()), "{places:#?}");
    join_all(rigs.into_iter().map(Rig::stop)).await;
}

fn mishaps_of((place, _): &Point) -> &'static [Mishap] {
    use Mishap::*;
    match place.split(' ').collect::<Vec<_>>()[..2] {
        ["write", _] => &[Busy, AnswerLost, AnswerLostThenBusy],
        [_, "inventory"] => &[Busy, BusyLate, RequestLost, AnswerLost],
        _ => &[Busy, RequestLost, AnswerLost],
    }
}

type Case = (Story, Option<(Point, Mishap)>);

/// Returns for each case the points that it has passed. With a fault, that is only the failed one.
async fn play_all(rigs: &[Rig], name: &str, cases: Vec<Case>) -> Vec<(Story, Vec<Point>)> {
    let (cases, played) = (Mutex::new(cases.into_iter().enumerate()), Mutex::new(Vec::new()));
    let next = || cases.lock().unwrap().next();
    join_all(rigs.iter().map(async |rig| {
        while let Some((number, case)) = next() {
            eprintln!("{name}-{number}: {case:?}");
            let mut points = play(rig, &format!("{name}-{number}"), &case).await;
            points.retain(|point| case.1.as_ref().is_none_or(|(failed, _)| failed == point));
            points.sort();
            played.lock().unwrap().push((number, (case.0, points)));
        }
    }))
    .await;
    let mut played = played.into_inner().unwrap();
    played.sort_by_key(|(number, _)| *number);
    played.into_iter().map(|(_, case)| case).collect()
}

async fn play(rig: &Rig, name: &str, (story, fault): &Case) -> Vec<Point> {
    let door = &rig.door;
    let card = if let Story::Buy(card) = story { card } else { "card_ok" };
    let purchase = Purchase::prepare(door, name, card).await;
    let mut buyer = Buyer { door, purchase: &purchase, addresses: Vec::new(), has_late_try: false };
    if let Story::Buy(_) = story {
        rig.begin(fault.clone());
    }
    let answer = buyer.buy().await;
    let mut ended = purchase.end(door).await;
    if let Story::Cancel { refunded } = story {
        refund_at_gateway(door, &ended["id"], *refunded).await;
        rig.begin(fault.clone());
        buyer.cancel(&answer.id()).await;
        ended = purchase.end(door).await;
    }
    let script = rig.end();
    assert_eq!(script.lies, [""; 0], "{name}");

    let (status, kept) = match story {
        Story::Buy("card_declined") => ("rejected", 0),
        Story::Buy("card_expiring") | Story::Cancel { .. } => ("cancelled", 0),
        Story::Buy(_) => ("completed", PRICE),
    };
    assert_eq!(
        (ended["status"].as_str(), buyer.money_kept(&answer.id()).await),
        (Some(status), kept),
        "{name}"
    );
    assert_eq!(ended["id"], answer.id(), "{name}");
    assert_eq!(answer.body["tickets"][0]["id"], ended["tickets"][0]["id"], "{name}");
    assert_eq!(buyer.buy().await.text, answer.text, "{name}: a retry gets the same answer");
    for address in buyer.addresses {
        assert_eq!(door.get(&address).await.body["id"], ended["id"], "{name}: {address} was handed out");
    }
    script.points
}

async fn refund_at_gateway(door: &Door, id: &Value, amount_minor: i64) {
    if amount_minor > 0 {
        let amount = json!({ "amount_minor": amount_minor, "currency": "EUR" });
        let refund =
            json!({ "key": format!("support-{}", id.as_str().unwrap()), "reference": id, "amount": amount });
        send(door.request_on(door.ports().gateway, Method::POST, "/v1/refunds").json(&refund)).await.is(201);
    }
}

/// Follows the advice in each answer, and checks what the answer says at that moment.
struct Buyer<'a> {
    door: &'a Door,
    purchase: &'a Purchase,
    /// Those that it has got so far.
    addresses: Vec<String>,
    /// Whether a try has ended because its time was over. It may still run, and buy at any moment.
    has_late_try: bool,
}

impl Buyer<'_> {
    /// Returns the final answer.
    async fn buy(&mut self) -> Reply {
        let (door, name) = (self.door, &self.purchase.name);
        loop {
            let reply = self.send(self.purchase.request(door)).await;
            if says_nothing_was_done(&reply) && !self.has_late_try {
                let audit = door.shop.audit(&EventId::parse(name).unwrap()).await.unwrap();
                let found = (door.purchase_of(name).await, audit.available, audit.charged);
                assert_eq!(found, (None, 1, 0), "{name}: {}", reply.text);
            } else if reply.status == 202 || reply.slug() == "purchase-in-progress" {
                let has_answer = async || {
                    (door.get(&self.addresses[self.addresses.len() - 1]).await.state() != "pending")
                        .then_some(())
                };
                eventually(ENDS_WITHIN, name, has_answer).await;
            } else if reply.status < 500 {
                return reply;
            }
        }
    }

    async fn cancel(&mut self, id: &str) {
        let (door, name, path) = (self.door, &self.purchase.name, format!("/v1/purchases/{id}"));
        loop {
            let reply = self.send(door.request(Method::POST, &format!("{path}/cancel"))).await;
            match reply.status {
                200 => {
                    return assert_eq!(
                        (reply.state(), self.money_kept(id).await),
                        ("cancelled", 0),
                        "{name}"
                    );
                }
                // The shop must finish it without a further request.
                202 => {
                    let is_cancelled = async || (door.get(&path).await.state() == "cancelled").then_some(());
                    return eventually(ENDS_WITHIN, name, is_cancelled).await;
                }
                _ if says_nothing_was_done(&reply) => {
                    assert_eq!(door.get(&path).await.body["tickets"][0]["invalid"].as_bool(), None, "{name}");
                }
                status => assert!(status >= 500, "{name}: {}", reply.text),
            }
        }
    }

    /// Sends a request, and keeps the address in its answer.
    async fn send(&mut self, request: RequestBuilder) -> Reply {
        let (began, mut reply) = (Instant::now(), send(request.try_clone().unwrap()).await);
        // That is the test's own answer, and not one of the shop.
        while reply.slug() == "checkout-relay-busy" {
            reply = send(request.try_clone().unwrap()).await;
        }
        self.has_late_try |=
            reply.status >= 500 && !says_nothing_was_done(&reply) && began.elapsed() >= BUDGET;
        self.addresses.extend(reply.header("location").map(str::to_owned));
        self.addresses.extend(reply.body["purchase_id"].as_str().map(|id| format!("/v1/purchases/{id}")));
        reply
    }

    /// Returns what the card gateway has charged and not refunded.
    async fn money_kept(&self, id: &str) -> i64 {
        let totals = self.door.ledger(vec![ticketing_types::PaymentId::parse(id).unwrap()]).await;
        totals.iter().map(|totals| totals.captured_minor - totals.refunded_minor).sum()
    }
}
