//! Correct locking strategies sell each seat once in a burst of buyers (a round). Without a lock, or with one
//! mutex per instance, buyers who race for the last seat oversell it.

use buyers::judge::CheckId;
use buyers::{Plan, Progress, RoundReport, RunId, Verdict, round};
use testkit::{StallWatch, repeat_until};
use ticketing_types::Strategy;
use ticketing_types::audit;

use crate::support::client::{cart, send_retrying};
use crate::support::crowd::CONTENDED;
use crate::support::{AllInOne, ApiClient};

fn capacity() -> u32 {
    if testkit::is_thorough() { 20 } else { 10 }
}

fn buyers() -> u32 {
    if testkit::is_thorough() { 150 } else { 50 }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn raft_atomic_and_optimistic_sell_every_seat_once() {
    let shop = AllInOne::on_sqlite().await;
    for strategy in [Strategy::Raft, Strategy::Atomic, Strategy::Optimistic] {
        assert_sells_every_seat_once(&shop, strategy, capacity(), buyers()).await;
    }
    shop.stop().await;
}

/// Two buyers paused after their read always oversell. The burst has no pauses, so its anomalies depend on
/// the machine, but the report must always agree with the buyers' responses.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn without_a_lock_concurrent_buyers_oversell_and_the_report_counts_it() {
    let shop = AllInOne::on_sqlite().await;
    assert_oversells(&shop.api, Strategy::None).await;

    let report = run_retrying(&shop, Strategy::None, capacity(), buyers()).await;
    assert_eq!(report.fault, None, "no fault was injected");
    let oversold = report.outcomes["201"] as i64 - i64::from(capacity());
    assert_eq!(report.oversold, oversold, "{report:#?}");
    let expected_verdict = if oversold > 0 { Verdict::Damage } else { Verdict::Untested };
    assert_eq!(report.verdict, expected_verdict, "{}", report.reason);
    shop.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_mutex_per_instance_oversells_with_two_instances() {
    let shop = AllInOne::on_sqlite().await;
    assert_oversells(&shop.api, Strategy::Process).await;
    shop.stop().await;
}

/// Runs a round that must sell out without violating any invariant.
pub(crate) async fn assert_sells_every_seat_once(
    shop: &AllInOne,
    strategy: Strategy,
    capacity: u32,
    buyers: u32,
) {
    let report = run_retrying(shop, strategy, capacity, buyers).await;
    assert_eq!(report.verdict, Verdict::Pass, "{strategy}: {}\n{report:#?}", report.reason);
    assert_eq!(report.sold, i64::from(capacity), "{strategy}");
    assert_eq!(report.undersold, 0, "{strategy}: {report:#?}");
}

/// Pauses the buyers of the last seat until two have read that it is free, then lets them write.
pub(crate) async fn assert_oversells(api: &ApiClient, strategy: Strategy) {
    let event = api.event(&format!("oversold-{strategy}"), 1).await;
    let breakpoint = api.breakpoint("inventory.critical-section").await;

    // Enough buyers to reach both inventory instances.
    let buyers = ["ana", "ben", "cem", "dan", "eva", "fay"].map(|buyer| {
        let purchase = api.purchase(event.as_str(), &cart(buyer, "card_ok", &[event.as_str()]));
        tokio::spawn(send_retrying(breakpoint.holds(purchase).header("lock-strategy", strategy.name())))
    });
    breakpoint.reached_by(2).await;
    breakpoint.release().await;

    let mut tickets = 0;
    for buyer in buyers {
        let reply = buyer.await.unwrap();
        if reply.status == 201 {
            tickets += 1;
        }
    }
    assert!(tickets >= 2, "{strategy} sold {tickets} tickets");
    assert_eq!(api.settled_audit(&event).await.oversold, tickets - 1, "{strategy}");
}

/// Runs a round. Its buyers do not retry, so it is repeated if a stall leaves too few of them to sell out.
async fn run_retrying(shop: &AllInOne, strategy: Strategy, capacity: u32, buyers: u32) -> RoundReport {
    let mut seed = 0;
    repeat_until("a round with a buyer for each seat", async || {
        seed += 1;
        let plan = Plan {
            seed,
            capacity,
            buyers,
            storm: None,
            ..Plan::new(RunId::named(strategy.name()), strategy)
        };
        let watch = StallWatch::start();
        let report = round::run(&shop.api.shop, &plan, &Progress::default()).await.expect("a round");
        assert_invariants_hold(&report);

        let rejected = unexpected_503s(&report);
        if rejected > 0 {
            assert!(watch.has_seen_a_stall(), "{strategy}: refusals without a stall: {:?}", report.outcomes);
        }
        let spare_buyers = u64::from(buyers - capacity);
        if rejected <= spare_buyers {
            return Some(report);
        }
        if strategy.never_oversells() {
            shop.api.assert_shop_passes().await;
        }
        None
    })
    .await
}

/// Checks the invariants, which must hold however many buyers were served.
fn assert_invariants_hold(report: &RoundReport) {
    assert_ne!(report.verdict, Verdict::Fail, "{report:#?}");
    assert_eq!(report.lost_201, 0, "{report:#?}");
    if !report.strategy.never_oversells() {
        return;
    }

    assert_eq!(report.oversold, 0, "{report:#?}");
    assert_eq!(report.double_charged, 0, "{report:#?}");
    assert_eq!(report.charged_without_ticket, 0, "{report:#?}");
    assert_eq!(report.ticket_without_charge, 0, "{report:#?}");

    for (name, check) in report.checks.iter().filter(|(id, _)| matches!(id, CheckId::Invariant(_))) {
        assert_eq!(check.verdict, audit::Verdict::Pass, "{name}: {report:#?}");
    }

    // Any 503 is acceptable here, because invariant I9 has checked that it has a `Retry-After` header.
    let is_expected = |label: &str| matches!(label, "201" | "409 sold-out") || label.starts_with("503 ");
    assert!(report.outcomes.keys().all(|label| is_expected(label)), "{report:#?}");
}

/// Counts the 503 responses, except those expected from write conflicts.
fn unexpected_503s(report: &RoundReport) -> u64 {
    let may_contend = matches!(report.strategy, Strategy::Optimistic | Strategy::Serializable);
    let is_unexpected = |label: &str| label.starts_with("503 ") && !(may_contend && label == CONTENDED);
    let rejections = report.outcomes.iter().filter(|(label, _)| is_unexpected(label));
    rejections.map(|(_, count)| count).sum()
}
