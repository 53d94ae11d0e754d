//! Every response is accurate, whichever database write or service call fails.
//!
//! A fault-free run records each scenario's writes and calls. The thorough test run then fails each of them
//! in turn, in every applicable way. The quick run tries a sample.

use std::collections::BTreeSet;
use std::sync::Mutex;
use std::time::Instant;

use futures::future::join_all;
use reqwest::{Method, RequestBuilder};
use serde_json::{Value, json};
use testkit::{LockCluster, TestDb, eventually};
use ticketing_types::{Card, EventId};

use super::harness::{FailureMode, Fault, Harness, Point, RESPONSE_BUDGET};
use super::{COMPLETION_TIMEOUT, CPU_PERMITS, PRICE, Purchase, says_nothing_was_done};
use crate::support::client::{ApiClient, Reply, send};

/// An amount below [`PRICE`], in cents.
const PARTIAL_REFUND: i64 = 500;
/// How many of the faults are tried.
fn faults_max() -> usize {
    if testkit::is_thorough() { usize::MAX } else { 15 }
}

/// The number of shops that run concurrently. Most cases spend their time waiting for a lease to expire. But
/// the shops share one runtime, so too many make each other's one-second leases expire on a slow machine.
fn shops() -> usize {
    if testkit::is_thorough() { 10 } else { 2 }
}

#[derive(Debug, Clone, Copy)]
enum Scenario {
    /// The buyer pays with this test card.
    Buy(&'static str),
    /// The buyer cancels after support staff refunded this amount directly at the payment gateway.
    Cancel { refunded: i64 },
}

/// One run of a scenario, with at most one fault.
#[derive(Debug)]
struct Case {
    scenario: Scenario,
    fault: Option<Fault>,
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn responses_are_accurate_whichever_write_or_call_fails_on_sqlite() {
    fail_each_in_turn((0..shops()).map(|_| testkit::sqlite()).collect(), |_| true).await;
}

/// Fails only writes, because calls do not depend on the engine. The other scenarios add no new writes.
#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
#[ignore = "slow"]
async fn responses_are_accurate_whichever_write_fails_on_postgres() {
    let dbs: Option<Vec<_>> = join_all((0..shops()).map(|_| testkit::postgres())).await.into_iter().collect();
    let Some(dbs) = dbs else { return };
    let is_selected = |case: &Case| {
        let is_selected_scenario = matches!(
            case.scenario,
            Scenario::Buy("card_ok" | "card_declined" | "card_expiring")
                | Scenario::Cancel { refunded: PARTIAL_REFUND }
        );
        let fails_a_write = case.fault.as_ref().is_some_and(|fault| fault.point.site.starts_with("write"));
        is_selected_scenario && fails_a_write
    };
    fail_each_in_turn(dbs, is_selected).await;
}

/// Starts a shop on each database, and spreads the selected cases over those shops.
async fn fail_each_in_turn(dbs: Vec<TestDb>, is_selected: fn(&Case) -> bool) {
    let _permit = CPU_PERMITS.acquire_many(2).await.unwrap();
    let locks = LockCluster::start(1).await;
    let harnesses = join_all(dbs.into_iter().map(|db| Harness::start(db, locks.urls()))).await;
    let purchases = Card::ALL.iter().map(|card| Scenario::Buy(card.name()));
    let scenarios = purchases.chain([0, PARTIAL_REFUND, PRICE].map(|refunded| Scenario::Cancel { refunded }));

    // Run each scenario without a fault, to find its writes and calls.
    let fault_free = scenarios.map(|scenario| Case { scenario, fault: None }).collect();
    let mut cases = Vec::new();
    for (scenario, points) in run_cases(&harnesses, "plain", fault_free).await {
        for point in points {
            for &mode in failure_modes(&point) {
                let fault = Fault { point: point.clone(), mode };
                cases.push(Case { scenario, fault: Some(fault) });
            }
        }
    }

    // Fail them one at a time.
    let cases = testkit::sample(cases.into_iter().filter(is_selected), faults_max());
    let count = cases.len();
    let results = run_cases(&harnesses, "case", cases).await;

    // On a busy machine, the fault-free run records extra retries, which a later run may not reach.
    let reached: Vec<_> = results.iter().flat_map(|(_, points)| points).collect();
    let sites: BTreeSet<_> = reached.iter().map(|point| point.site.as_str()).collect();
    eprintln!("{} of {count} faults were reached, at {sites:#?}", reached.len());
    // A write's site is named after its service and the store function that makes it.
    let required_sites = [
        "write checkout update_all",
        "write billing update",
        "write inventory confirm",
        "write billing copy_refunds",
    ];
    let is_complete = required_sites.iter().all(|site| sites.contains(site));
    assert!(!sites.is_empty(), "{sites:#?}");
    assert!(is_complete || !testkit::is_thorough(), "{sites:#?}");
    join_all(harnesses.into_iter().map(Harness::stop)).await;
}

/// Returns the ways in which this write or call is made to fail.
fn failure_modes(point: &Point) -> &'static [FailureMode] {
    use FailureMode::*;
    if point.site.starts_with("write ") {
        &[Busy, ResponseLost, ResponseLostThenBusy]
    } else if point.site.starts_with("call inventory ") {
        &[Busy, BusyLate, RequestLost, ResponseLost]
    } else {
        &[Busy, RequestLost, ResponseLost]
    }
}

/// Runs all cases, and returns the points that each reached. A case with a fault reports only that point.
async fn run_cases(harnesses: &[Harness], name: &str, cases: Vec<Case>) -> Vec<(Scenario, Vec<Point>)> {
    let queue = Mutex::new(cases.into_iter().enumerate());
    let results = Mutex::new(Vec::new());
    let next_case = || queue.lock().unwrap().next();

    join_all(harnesses.iter().map(async |harness| {
        while let Some((number, case)) = next_case() {
            eprintln!("{name}-{number}: {case:?}");
            let mut points = run_case(harness, &format!("{name}-{number}"), &case).await;
            if let Some(fault) = &case.fault {
                points.retain(|point| *point == fault.point);
            }
            points.sort();
            results.lock().unwrap().push((number, (case.scenario, points)));
        }
    }))
    .await;

    let mut results = results.into_inner().unwrap();
    results.sort_by_key(|(number, _)| *number);
    results.into_iter().map(|(_, case)| case).collect()
}

/// Runs one case, checks its responses, and returns the recorded writes and calls.
async fn run_case(harness: &Harness, name: &str, case: &Case) -> Vec<Point> {
    let Case { scenario, fault } = case;
    let api = &harness.api;
    let card = if let Scenario::Buy(card) = scenario { card } else { "card_ok" };
    let purchase = Purchase::prepare(api, name, card).await;
    let mut buyer = Buyer { api, purchase: &purchase, urls: Vec::new(), has_timed_out: false };

    // In a `Cancel` scenario, the purchase is only setup, so the recording starts after it.
    if let Scenario::Buy(_) = scenario {
        harness.start_recording(fault.clone());
    }
    let reply = buyer.buy().await;
    let mut finished = purchase.finish(api).await;
    if let Scenario::Cancel { refunded } = scenario {
        refund_at_gateway(api, &finished["id"], *refunded).await;
        harness.start_recording(fault.clone());
        buyer.cancel(&reply.id()).await;
        finished = purchase.finish(api).await;
    }
    let recording = harness.take_recording();
    assert!(recording.false_claims.is_empty(), "{name}: {:?}", recording.false_claims);

    let (expected_status, expected_charge) = match scenario {
        Scenario::Buy("card_declined") => ("rejected", 0),
        Scenario::Buy("card_expiring") | Scenario::Cancel { .. } => ("cancelled", 0),
        Scenario::Buy(_) => ("completed", PRICE),
    };
    assert_eq!(finished["status"], expected_status, "{name}");
    assert_eq!(buyer.net_charged(&reply.id()).await, expected_charge, "{name}");
    assert_eq!(finished["id"], reply.id(), "{name}");
    assert_eq!(reply.body["tickets"][0]["id"], finished["tickets"][0]["id"], "{name}");
    assert_eq!(buyer.buy().await.text, reply.text, "{name}: a retry gets the same response");
    for url in buyer.urls {
        assert_eq!(api.get(&url).await.body["id"], finished["id"], "{name}: {url} was handed out");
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
        let api = self.api;
        let name = &self.purchase.name;
        loop {
            let reply = self.send(self.purchase.request(api)).await;
            if says_nothing_was_done(&reply) && !self.has_timed_out {
                let audit = api.shop.audit(&EventId::parse(name).unwrap()).await.unwrap();
                assert_eq!(api.purchase_of(name).await, None, "{name}: {}", reply.text);
                assert_eq!(audit.available, 1, "{name}: {}", reply.text);
                assert_eq!(audit.charged, 0, "{name}: {}", reply.text);
            } else if reply.status == 202 || reply.slug() == "purchase-in-progress" {
                let url = self.urls.last().unwrap();
                let has_finished = async || (api.get(url).await.state() != "pending").then_some(());
                eventually(COMPLETION_TIMEOUT, name, has_finished).await;
            } else if reply.status < 500 {
                return reply;
            }
        }
    }

    /// Retries the cancellation until the shop accepts it, and waits for it to finish.
    async fn cancel(&mut self, id: &str) {
        let api = self.api;
        let name = &self.purchase.name;
        let path = format!("/v1/purchases/{id}");
        loop {
            let reply = self.send(api.request(Method::POST, &format!("{path}/cancel"))).await;
            match reply.status {
                200 => {
                    assert_eq!(reply.state(), "cancelled", "{name}");
                    assert_eq!(self.net_charged(id).await, 0, "{name}");
                    return;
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
        let sent_at = Instant::now();
        let mut reply = send(request.try_clone().unwrap()).await;
        // This response comes from the test's proxy, not from the shop.
        while reply.slug() == "checkout-relay-busy" {
            reply = send(request.try_clone().unwrap()).await;
        }

        let is_outcome_unknown = reply.status >= 500 && !says_nothing_was_done(&reply);
        if is_outcome_unknown && sent_at.elapsed() >= RESPONSE_BUDGET {
            self.has_timed_out = true;
        }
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
