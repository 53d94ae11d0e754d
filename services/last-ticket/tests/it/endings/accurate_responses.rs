//! Every response is accurate, whichever database write or service call fails.
//!
//! A fault-free run records each scenario's writes and calls. Each of them is then failed in turn, in every
//! applicable way.

use std::collections::BTreeSet;
use std::sync::Mutex;
use std::time::Instant;

use futures::future::join_all;
use reqwest::{Method, RequestBuilder};
use serde_json::{Value, json};
use testkit::{LockCluster, TestDb, eventually};
use ticketing_types::EventId;
use ticketing_types::billing::Card;

use super::harness::{BUDGET, FailureMode, Harness, Point};
use super::{COMPLETION_TIMEOUT, CPU_PERMITS, Purchase, says_nothing_was_done};
use crate::support::client::{ApiClient, Reply, send};

const PRICE: i64 = 4900;
/// The number of shops that run concurrently. Most cases spend their time waiting for a lease to expire.
const SHOPS: usize = if thorough::enabled!() { 10 } else { 5 };

#[derive(Debug, Clone, Copy)]
enum Scenario {
    Buy(&'static str),
    /// The buyer cancels after support staff refunded this amount directly at the payment gateway.
    Cancel {
        refunded: i64,
    },
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn responses_are_accurate_whichever_write_or_call_fails_on_sqlite() {
    fail_each_in_turn((0..SHOPS).map(|_| testkit::sqlite()).collect(), |_| true).await;
}

/// Only writes depend on the database engine, and the omitted cards cause no additional ones.
#[thorough::only]
#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn responses_are_accurate_whichever_write_fails_on_postgres() {
    let dbs: Option<Vec<_>> = join_all((0..SHOPS).map(|_| testkit::postgres())).await.into_iter().collect();
    let Some(dbs) = dbs else { return };
    let is_wanted = |(scenario, fault): &Case| {
        matches!(
            scenario,
            Scenario::Buy("card_ok" | "card_declined" | "card_expiring") | Scenario::Cancel { refunded: 500 }
        ) && fault.as_ref().is_some_and(|((site, _), _)| site.starts_with("write"))
    };
    fail_each_in_turn(dbs, is_wanted).await;
}

async fn fail_each_in_turn(dbs: Vec<TestDb>, is_wanted: fn(&Case) -> bool) {
    let _permit = CPU_PERMITS.acquire_many(2).await.unwrap();
    let locks = LockCluster::start(1).await;
    let harnesses = join_all(dbs.into_iter().map(|db| Harness::start(db, locks.urls()))).await;
    let purchases = Card::ALL.iter().map(|card| Scenario::Buy(card.name()));
    let scenarios = purchases.chain([0, 500, PRICE].map(|refunded| Scenario::Cancel { refunded }));

    let mut cases = Vec::new();
    for (scenario, points) in
        run_cases(&harnesses, "plain", scenarios.map(|scenario| (scenario, None)).collect()).await
    {
        for point in points {
            cases.extend(failure_modes(&point).iter().map(|mode| (scenario, Some((point.clone(), *mode)))));
        }
    }
    let cases = testkit::sample(
        cases.into_iter().filter(is_wanted),
        if thorough::enabled!() { usize::MAX } else { 15 },
    );
    let count = cases.len();
    let failed = run_cases(&harnesses, "case", cases).await;

    // On a busy machine, the fault-free run records extra retries, which a later run may not reach.
    let sites: BTreeSet<_> = failed.iter().flat_map(|(_, points)| points).map(|(site, _)| site).collect();
    eprintln!(
        "{} of {count} faults were reached, at {sites:#?}",
        failed.iter().flat_map(|(_, points)| points).count()
    );
    let usual = [
        "write checkout update_all",
        "write billing update",
        "write inventory confirm",
        "write billing copy_refunds",
    ];
    let is_complete = usual.iter().all(|usual| sites.iter().any(|site| site == usual));
    assert!(!sites.is_empty(), "{sites:#?}");
    assert!(is_complete || !thorough::enabled!(), "{sites:#?}");
    join_all(harnesses.into_iter().map(Harness::stop)).await;
}

fn failure_modes((site, _): &Point) -> &'static [FailureMode] {
    use FailureMode::*;
    match site.split(' ').collect::<Vec<_>>()[..2] {
        ["write", _] => &[Busy, ResponseLost, ResponseLostThenBusy],
        [_, "inventory"] => &[Busy, BusyLate, RequestLost, ResponseLost],
        _ => &[Busy, RequestLost, ResponseLost],
    }
}

type Case = (Scenario, Option<(Point, FailureMode)>);

/// Runs all cases, and returns the points that each reached. A case with a fault reports only that point.
async fn run_cases(harnesses: &[Harness], name: &str, cases: Vec<Case>) -> Vec<(Scenario, Vec<Point>)> {
    let (cases, results) = (Mutex::new(cases.into_iter().enumerate()), Mutex::new(Vec::new()));
    let next = || cases.lock().unwrap().next();
    join_all(harnesses.iter().map(async |harness| {
        while let Some((number, case)) = next() {
            eprintln!("{name}-{number}: {case:?}");
            let mut points = run_case(harness, &format!("{name}-{number}"), &case).await;
            points.retain(|point| case.1.as_ref().is_none_or(|(failed, _)| failed == point));
            points.sort();
            results.lock().unwrap().push((number, (case.0, points)));
        }
    }))
    .await;
    let mut results = results.into_inner().unwrap();
    results.sort_by_key(|(number, _)| *number);
    results.into_iter().map(|(_, case)| case).collect()
}

async fn run_case(harness: &Harness, name: &str, (scenario, fault): &Case) -> Vec<Point> {
    let api = &harness.api;
    let card = if let Scenario::Buy(card) = scenario { card } else { "card_ok" };
    let purchase = Purchase::prepare(api, name, card).await;
    let mut buyer = Buyer { api, purchase: &purchase, urls: Vec::new(), has_timed_out: false };
    if let Scenario::Buy(_) = scenario {
        harness.begin(fault.clone());
    }
    let answer = buyer.buy().await;
    let mut ended = purchase.end(api).await;
    if let Scenario::Cancel { refunded } = scenario {
        refund_at_gateway(api, &ended["id"], *refunded).await;
        harness.begin(fault.clone());
        buyer.cancel(&answer.id()).await;
        ended = purchase.end(api).await;
    }
    let recording = harness.end();
    assert_eq!(recording.false_claims, [""; 0], "{name}");

    let (status, kept) = match scenario {
        Scenario::Buy("card_declined") => ("rejected", 0),
        Scenario::Buy("card_expiring") | Scenario::Cancel { .. } => ("cancelled", 0),
        Scenario::Buy(_) => ("completed", PRICE),
    };
    assert_eq!(ended["status"], status, "{name}");
    assert_eq!(buyer.net_charged(&answer.id()).await, kept, "{name}");
    assert_eq!(ended["id"], answer.id(), "{name}");
    assert_eq!(answer.body["tickets"][0]["id"], ended["tickets"][0]["id"], "{name}");
    assert_eq!(buyer.buy().await.text, answer.text, "{name}: a retry gets the same answer");
    for url in buyer.urls {
        assert_eq!(api.get(&url).await.body["id"], ended["id"], "{name}: {url} was handed out");
    }
    recording.points
}

async fn refund_at_gateway(api: &ApiClient, id: &Value, amount_minor: i64) {
    if amount_minor > 0 {
        let amount = json!({ "amount_minor": amount_minor, "currency": "EUR" });
        let refund =
            json!({ "key": format!("support-{}", id.as_str().unwrap()), "reference": id, "amount": amount });
        send(api.request_on(api.ports().gateway, Method::POST, "/v1/refunds").json(&refund)).await.is(201);
    }
}

/// A client that follows each response's retry advice, and immediately verifies what the response claims.
struct Buyer<'a> {
    api: &'a ApiClient,
    purchase: &'a Purchase,
    /// The purchase URLs received so far.
    urls: Vec<String>,
    /// Whether an attempt timed out. It may still be running, and could buy at any moment.
    has_timed_out: bool,
}

impl Buyer<'_> {
    /// Retries the purchase until the response is final.
    async fn buy(&mut self) -> Reply {
        let (api, name) = (self.api, &self.purchase.name);
        loop {
            let reply = self.send(self.purchase.request(api)).await;
            if says_nothing_was_done(&reply) && !self.has_timed_out {
                let audit = api.shop.audit(&EventId::parse(name).unwrap()).await.unwrap();
                let found = (api.purchase_of(name).await, audit.available, audit.charged);
                assert_eq!(found, (None, 1, 0), "{name}: {}", reply.text);
            } else if reply.status == 202 || reply.slug() == "purchase-in-progress" {
                let has_answer = async || {
                    (api.get(&self.urls[self.urls.len() - 1]).await.state() != "pending").then_some(())
                };
                eventually(COMPLETION_TIMEOUT, name, has_answer).await;
            } else if reply.status < 500 {
                return reply;
            }
        }
    }

    async fn cancel(&mut self, id: &str) {
        let (api, name, path) = (self.api, &self.purchase.name, format!("/v1/purchases/{id}"));
        loop {
            let reply = self.send(api.request(Method::POST, &format!("{path}/cancel"))).await;
            match reply.status {
                200 => {
                    return assert_eq!(
                        (reply.state(), self.net_charged(id).await),
                        ("cancelled", 0),
                        "{name}"
                    );
                }
                // The shop must finish it without a further request.
                202 => {
                    let is_cancelled = async || (api.get(&path).await.state() == "cancelled").then_some(());
                    return eventually(COMPLETION_TIMEOUT, name, is_cancelled).await;
                }
                _ if says_nothing_was_done(&reply) => {
                    assert_eq!(api.get(&path).await.body["tickets"][0]["invalid"].as_bool(), None, "{name}");
                }
                status => assert!(status >= 500, "{name}: {}", reply.text),
            }
        }
    }

    /// Sends a request, and records any purchase URL in the response.
    async fn send(&mut self, request: RequestBuilder) -> Reply {
        let (began, mut reply) = (Instant::now(), send(request.try_clone().unwrap()).await);
        // This response comes from the test's proxy, not from the shop.
        while reply.slug() == "checkout-relay-busy" {
            reply = send(request.try_clone().unwrap()).await;
        }
        self.has_timed_out |=
            reply.status >= 500 && !says_nothing_was_done(&reply) && began.elapsed() >= BUDGET;
        self.urls.extend(reply.header("location").map(str::to_owned));
        self.urls.extend(reply.body["purchase_id"].as_str().map(|id| format!("/v1/purchases/{id}")));
        reply
    }

    /// Returns the amount that the payment gateway captured, minus refunds.
    async fn net_charged(&self, id: &str) -> i64 {
        let totals = self.api.ledger(vec![ticketing_types::PaymentId::parse(id).unwrap()]).await;
        totals.iter().map(|totals| totals.captured_minor - totals.refunded_minor).sum()
    }
}
