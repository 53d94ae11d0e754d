//! Tests of the verdicts, and the fixtures that the submodules share.
//!
//! Most tests start from [`correct_round`] and change one thing. They name invariants as the audit does: I2
//! forbids overselling, and I3 and I4 forbid double charges. `docs/reference/api.md` lists them all.

mod contention;
mod earlier_sales;
mod election;
mod generated;
mod lock_alone;
mod lock_survival;
mod reasons;
mod retries;
mod run;

use std::time::Duration;

use ticketing_types::audit::InvariantId::{self, *};
use ticketing_types::audit::{AuditReport, Invariant, PurchaseCounts, Verdict as Outcome};
use ticketing_types::checkout::PurchaseTimings;
use ticketing_types::{ChargeStrategy, PaymentKey, Strategy};

use super::checks::AUDITED;
use super::invariants::fail;
use super::*;
use crate::{
    AuditedEvent, Baseline, Burst, Evidence, Kept, LockTimings, LockUse, Plan, PurchaseResponse, Race,
    Record, RoundReport, RunId, SideReport, StormPlan,
};

/// Returns a response with this status and error slug. A 503 has `Retry-After`, as in a correct shop.
fn response(status: u16, slug: Option<&str>) -> PurchaseResponse {
    PurchaseResponse {
        status: Some(status),
        slug: slug.map(str::to_owned),
        retry_after_s: (status == 503).then_some(1),
        ..PurchaseResponse::default()
    }
}

/// Returns an audit of the plan's first event, in which every invariant passes whatever `sold` is.
fn audit(plan: &Plan, sold: i64) -> AuditReport {
    let passed = || Invariant { verdict: Outcome::Pass, detail: "kept".into() };
    AuditReport {
        event_id: plan.event_id(0),
        capacity: i64::from(plan.capacity),
        available: i64::from(plan.capacity) - sold,
        held: 0,
        sold,
        oversold: (sold - i64::from(plan.capacity)).max(0),
        undersold: 0,
        purchases: PurchaseCounts { completed: sold, ..PurchaseCounts::default() },
        charged: sold,
        double_charged: 0,
        charged_by_retries: 0,
        charged_without_ticket: 0,
        ticket_without_charge: 0,
        counted_elsewhere: Default::default(),
        returned: 0,
        stale_tokens_rejected: 0,
        invariants: AUDITED.into_iter().map(|name| (name, passed())).collect(),
        verdict: Outcome::Pass,
    }
}

/// A correct round with 2 seats and 4 buyers: two sales and two rejections. The responses take 1 to 4 ms, and
/// the whole burst 100 ms.
fn correct_round(strategy: Strategy) -> Evidence {
    let plan = Plan { capacity: 2, buyers: 4, storm: None, ..Plan::new(RunId::named("test"), strategy) };
    let records = (0..4)
        .map(|buyer| {
            let response = if buyer < 2 { response(201, None) } else { response(409, Some("sold-out")) };
            let latency = Duration::from_millis(u64::from(buyer) + 1);
            Record::new(&plan.burst_order(buyer), 0, Duration::ZERO, latency, response)
        })
        .collect();
    let mut burst = Burst::of(records);
    burst.wall = Duration::from_millis(100);
    let price = Some(LockTimings { waiting: 3.0, holding: 2.0, releasing: 1.0 });
    Evidence {
        at_rest: true,
        lock_use: LockUse { price, ..LockUse::default() },
        events: new_events([audit(&plan, 2)]),
        kept: Kept { seen: 2, ..Kept::default() },
        ..Evidence::new(&plan, Race::LastSeat, burst)
    }
}

fn new_events(audits: impl IntoIterator<Item = AuditReport>) -> Option<Vec<AuditedEvent>> {
    Some(audits.into_iter().map(|after| AuditedEvent { before: Baseline::New, after }).collect())
}

fn first_audit(evidence: &mut Evidence) -> &mut AuditReport {
    &mut evidence.events.as_mut().expect("an audit")[0].after
}

/// Marks an invariant as failed in the first event's audit.
fn violate_invariant(evidence: &mut Evidence, id: InvariantId) {
    first_audit(evidence).invariants.insert(id, fail("broken".into()));
}

/// Judges a side that has these rounds, and no control.
fn side(rounds: Vec<RoundReport>) -> SideReport {
    let side = Side { setting: "raft", strategy: Strategy::Raft, rounds, unavailable: None };
    sides(vec![side], None).remove(0)
}

/// Returns the exit status of a run that has only these sides, each as a separate part.
fn exit_status(sides: &[SideReport]) -> u8 {
    run(&Run { parts: &Vec::from_iter(sides.iter().cloned().map(own_experiment)), ..Run::default() })
        .exit_status
}

fn own_experiment(side: SideReport) -> Part {
    Part { experiment: Some(String::new()), sides: vec![side], ..Part::default() }
}

#[test]
fn a_round_in_which_everything_holds_passes() {
    let report = round(&correct_round(Strategy::Raft));
    assert_eq!(report.verdict, Verdict::Pass, "{}", report.reason);
    assert_eq!(report.sold, 2);
    assert_eq!(report.oversold, 0);
    assert_eq!(report.undersold, 0);
    assert_eq!(report.outcomes["409 sold-out"], 2);
    assert_eq!(report.purchases_per_s, 40.0, "4 buyers in 100 ms");
    assert_eq!(report.latency_ms.max, 4.0);
}

#[test]
fn a_strategy_without_guarantees_never_passes() {
    for strategy in [Strategy::None, Strategy::Process, Strategy::RaftEarly, Strategy::Redis] {
        assert_eq!(round(&correct_round(strategy)).verdict, Verdict::Untested);
    }
}

#[test]
fn a_violated_invariant_fails_only_strategies_that_guarantee_it() {
    for name in AUDITED {
        let mut guarded = correct_round(Strategy::Raft);
        violate_invariant(&mut guarded, name);
        let report = round(&guarded);
        assert_eq!(report.verdict, Verdict::Fail, "{name}");
        assert!(report.reason.contains(&name.to_string()), "{}", report.reason);

        let mut unguarded = correct_round(Strategy::None);
        violate_invariant(&mut unguarded, name);
        assert_eq!(round(&unguarded).verdict, Verdict::Damage, "{name}");
    }
}

#[test]
fn with_fresh_payment_keys_a_lock_guarantees_the_stock_but_not_the_charges() {
    let verdict_if_violated = |name: Option<InvariantId>| {
        let mut evidence = correct_round(Strategy::Raft);
        evidence.plan.payment_key = Some(PaymentKey::Fresh);
        if let Some(name) = name {
            violate_invariant(&mut evidence, name);
        }
        round(&evidence).verdict
    };

    assert_eq!(verdict_if_violated(None), Verdict::Untested);
    assert_eq!(verdict_if_violated(Some(I3)), Verdict::Damage);
    assert_eq!(verdict_if_violated(Some(I2)), Verdict::Fail);
}

#[test]
fn the_events_of_a_round_are_judged_together() {
    let mut evidence = correct_round(Strategy::Raft);
    evidence.plan.events = 2;
    let second =
        AuditReport { event_id: evidence.plan.event_id(1), undersold: 1, ..audit(&evidence.plan, 1) };
    evidence.events.as_mut().expect("an audit").extend(new_events([second]).unwrap());

    let report = round(&evidence);
    assert_eq!(report.sold, 3);
    assert_eq!(report.capacity, 4);
    assert_eq!(report.undersold, 1);
    assert_eq!(report.verdict, Verdict::Pass);

    // A violation in the second event alone fails the round.
    let events = evidence.events.as_mut().expect("two audits");
    events[1].after.invariants.insert(I10, fail("a seat left".into()));
    assert_eq!(round(&evidence).verdict, Verdict::Fail);
}

#[test]
fn what_cannot_be_read_is_unknown() {
    let mut no_audit = correct_round(Strategy::Raft);
    no_audit.events = None;
    assert_eq!(round(&no_audit).verdict, Verdict::Unknown);

    let mut still_pending = correct_round(Strategy::Raft);
    still_pending.at_rest = false;

    let report = round(&still_pending);
    assert_eq!(report.verdict, Verdict::Unknown);
    assert_eq!(report.checks[&I6.into()].verdict, Outcome::Unknown);

    let mut unreadable_purchase = correct_round(Strategy::Raft);
    unreadable_purchase.kept.unreadable = 1;
    assert_eq!(round(&unreadable_purchase).verdict, Verdict::Unknown);
}

#[test]
fn a_completed_purchase_that_disappears_fails() {
    let mut evidence = correct_round(Strategy::Raft);
    evidence.kept.lost.push("p-1 is unknown".into());

    let report = round(&evidence);
    assert_eq!(report.verdict, Verdict::Fail);
    assert!(report.reason.contains("p-1"), "{}", report.reason);
}

#[test]
fn contention_may_cause_503_but_not_500() {
    let round_with_response = |strategy, response| {
        let mut evidence = correct_round(strategy);
        evidence.burst.records[3].response = response;
        round(&evidence)
    };

    let busy = round_with_response(Strategy::Raft, response(503, Some("lock-wait-timeout")));
    assert_eq!(busy.verdict, Verdict::Pass, "{}", busy.reason);
    assert_eq!(round_with_response(Strategy::Raft, response(500, None)).verdict, Verdict::Fail);
    assert_eq!(round_with_response(Strategy::None, response(500, None)).verdict, Verdict::Unknown);
    let no_response = PurchaseResponse::default();
    assert_eq!(round_with_response(Strategy::Raft, no_response).verdict, Verdict::Unknown);
}

#[test]
fn the_audit_of_the_storm_alone_can_fail_a_round_or_leave_it_unknown() {
    let mut evidence = correct_round(Strategy::Raft);
    evidence.plan.storm = Some(StormPlan { triples: 1, lost_replies: 0 });
    let order = evidence.plan.triple_order(0);
    evidence.storm = vec![Record::new(&order, 0, Duration::ZERO, Duration::ZERO, response(201, None))];
    assert_eq!(round(&evidence).checks[&I3.into()].verdict, Outcome::Unknown, "the storm has no audit");

    let mut storm_audit = audit(&evidence.plan, 1);
    storm_audit.invariants.insert(I3, fail("charged twice".into()));
    evidence.storm_audit = Some(storm_audit);

    let report = round(&evidence);
    assert_eq!(report.checks[&I3.into()].detail, "retry storm: charged twice");
    assert_eq!(report.verdict, Verdict::Fail);
}

#[test]
fn the_storm_is_judged_with_the_burst() {
    let mut evidence = correct_round(Strategy::Raft);
    evidence.plan.storm = Some(StormPlan { triples: 1, lost_replies: 0 });
    let order = evidence.plan.triple_order(0);
    evidence.storm = vec![Record::new(&order, 0, Duration::ZERO, Duration::ZERO, response(201, None))];
    let mut storm_audit = audit(&evidence.plan, 1);
    evidence.storm_audit = Some(storm_audit.clone());
    assert_eq!(round(&evidence).verdict, Verdict::Pass);

    // The same idempotency key yields a second purchase and a second charge.
    let mut second = response(201, None);
    second.purchase_id = ticketing_types::PurchaseId::parse("p-2").ok();
    evidence.storm.push(Record::new(&order, 1, Duration::ZERO, Duration::ZERO, second));
    storm_audit.double_charged = 1;
    evidence.storm_audit = Some(storm_audit);

    let report = round(&evidence);
    assert_eq!(report.double_charged, 0, "the burst's count excludes the storm");
    let storm = report.storm.as_ref().expect("a storm");
    assert_eq!(storm.double_charged, 1);
    assert_eq!(storm.wrong_duplicates, 1);
    assert_eq!(report.checks[&CheckId::OneAnswerPerKey].verdict, Outcome::Fail);
    assert_eq!(report.verdict, Verdict::Fail);
}

#[test]
fn a_second_result_for_a_double_click_fails_although_the_audit_is_clean() {
    let mut evidence = correct_round(Strategy::Raft);
    evidence.plan.clicks = 2;
    assert_eq!(round(&evidence).verdict, Verdict::Pass);

    let second_result = evidence.burst.records[0].clone();
    evidence.burst.records.push(second_result);
    assert_eq!(round(&evidence).verdict, Verdict::Fail);
}

#[test]
fn a_strategy_is_as_good_as_its_worst_round() {
    let passing_round = || round(&correct_round(Strategy::Raft));
    let mut no_audit = correct_round(Strategy::Raft);
    no_audit.events = None;

    let report = side(vec![passing_round(), round(&no_audit), passing_round()]);
    assert_eq!(report.verdict, Verdict::Unknown);
    assert_eq!(report.medians.purchases_per_s, 40.0);
    assert_eq!(report.medians.lock_price.map(|price| price.waiting), Some(3.0));
    assert_eq!(side(vec![passing_round(), passing_round()]).verdict, Verdict::Pass);
    assert_eq!(side(vec![]).verdict, Verdict::Skipped);
}

#[test]
fn the_admission_wait_is_the_mean_of_the_tickets_and_unknown_for_an_older_shop() {
    let mut queued = correct_round(Strategy::Raft);
    assert_eq!(side(vec![round(&queued)]).medians.admission_wait_ms, None);

    for (record, ms) in queued.burst.records.iter_mut().zip([100.0, 300.0]) {
        record.response.timings = Some(PurchaseTimings { admission_wait_ms: Some(ms), ..Default::default() });
        record.response.purchase_id = ticketing_types::PurchaseId::parse(format!("p-{ms}")).ok();
    }
    // One buyer sees only a replay, and the other sees both responses.
    queued.burst.records[1].response.replayed = true;
    let mut replay = queued.burst.records[0].clone();
    replay.response.replayed = true;
    queued.burst.add(replay);

    let report = side(vec![round(&queued)]);
    assert_eq!(report.medians.admission_wait_ms, Some(200.0));
    assert_eq!(report.rounds[0].lock_wait_ms.max, 0.0);
}

#[test]
fn one_round_without_damage_does_not_hide_a_race() {
    let mut oversold = correct_round(Strategy::None);
    violate_invariant(&mut oversold, I2);

    let report = side(vec![round(&oversold), round(&correct_round(Strategy::None))]);
    assert_eq!(report.verdict, Verdict::Damage);
    assert_eq!(serde_json::to_value(report).expect("JSON")["verdict"], "race reproduced");
}

#[test]
fn the_verdict_on_rounds_without_a_retry_storm_does_not_name_one() {
    let mut unguarded = correct_round(Strategy::None);
    violate_invariant(&mut unguarded, I2);
    first_audit(&mut unguarded).oversold = 2;

    let report = side(vec![round(&unguarded)]);
    assert_eq!(report.reason, "sold 2 of 2, 2 oversold");
}

#[test]
fn one_double_charge_is_singular() {
    for (count, expected_suffix) in [(1, ", 1 extra charge"), (2, ", 2 extra charges")] {
        let mut unguarded = correct_round(Strategy::None);
        violate_invariant(&mut unguarded, I3);
        first_audit(&mut unguarded).double_charged = count;
        let reason = round(&unguarded).reason;
        assert!(reason.ends_with(expected_suffix), "{reason}");
    }
}

#[test]
fn a_buyer_is_served_by_a_ticket_or_a_refusal_and_not_by_a_503() {
    let mut evidence = correct_round(Strategy::Raft);
    evidence.burst.records[3].response = response(503, Some("lock-unavailable"));

    let report = round(&evidence);
    assert_eq!(report.sold_out, 1);
    assert_eq!(report.unavailable, 1);
    assert_eq!(report.unserved, 1);
    assert_eq!(report.purchases_per_s, 30.0, "3 buyers in 100 ms");
    assert_eq!(report.latency_ms.max, 3.0);
}

#[test]
fn a_retry_resolves_a_lost_response_and_counts_as_the_same_buyer() {
    let mut evidence = correct_round(Strategy::Raft);
    let retry = Record { attempt: 1, sent_ms: 50.0, ..evidence.burst.records[3].clone() };
    evidence.burst.records[3].response = PurchaseResponse::default();
    evidence.burst.records.push(retry);

    let report = round(&evidence);
    assert_eq!(report.verdict, Verdict::Pass);
    assert_eq!(report.buyers, 4);
    assert_eq!(report.latency_ms.max, 54.0, "the retry is sent after 50 ms, and takes 4 ms");
}

#[test]
fn the_strategy_guarantees_the_seats_and_the_charge_strategy_the_charges() {
    use Verdict::{Damage, Fail};

    // The strategy, the charge strategy, the violated invariant, and the expected verdict.
    let cases = [
        (Strategy::None, ChargeStrategy::Raft, I2, Damage),
        (Strategy::None, ChargeStrategy::Raft, I4, Fail),
        (Strategy::None, ChargeStrategy::Raft, I11, Fail),
        (Strategy::Raft, ChargeStrategy::None, I2, Fail),
        (Strategy::Raft, ChargeStrategy::None, I4, Damage),
    ];
    for (strategy, charge_strategy, violated, expected) in cases {
        let mut evidence = correct_round(strategy);
        // The judge takes the charge strategy from the sales, not from the plan.
        evidence.burst.records[0].response.charge_strategy = Some(charge_strategy);
        violate_invariant(&mut evidence, violated);
        assert_eq!(round(&evidence).verdict, expected, "{strategy}, {charge_strategy}, {violated}");
    }
}

#[test]
fn the_lock_must_stop_a_duplicate_request_unless_billing_restarted() {
    let mut evidence = correct_round(Strategy::Raft);
    evidence.plan.payment_key = Some(PaymentKey::Fresh);
    evidence.race = Race::DuplicatePayment;
    violate_invariant(&mut evidence, I4);
    assert_eq!(round(&evidence).verdict, Verdict::Fail);

    // A restart loses the payment gateway's responses, and no lock prevents the resulting charges.
    evidence.lock_use.billing_restarted = true;
    assert_eq!(round(&evidence).verdict, Verdict::Damage);
}
