//! Scripts with random events, baselines and damage. The generator knows what caused the damage, so it knows
//! the expected verdict.

use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};

use super::*;
use crate::Verdict::{Damage, Fail, Pass, Unknown, Untested};

const CASES: u64 = 3000;

/// What a sale adds to its event's audit.
#[derive(Debug, Clone, Copy, Default, PartialEq)]
struct Sale {
    sold: i64,
    oversold: i64,
    double_charged: i64,
}

/// Builds an audit with these counts. Invariant I2 is about seats, I4 about money, and I12 about
/// both. An *unsettled* event has purchases in progress, so without damage its verdict is "unknown".
fn audit_of(Sale { sold, oversold, double_charged }: Sale, is_unsettled: bool) -> AuditReport {
    let outcome = |damage: i64| if damage > 0 { Outcome::Fail } else { Outcome::Pass };
    let verdict =
        outcome(oversold + double_charged).max(if is_unsettled { Outcome::Unknown } else { Outcome::Pass });
    let plan = correct_round(Strategy::Raft).plan;
    let mut audit = AuditReport { sold, oversold, double_charged, verdict, ..audit(&plan, 0) };
    for (id, verdict) in [(I2, outcome(oversold)), (I4, outcome(double_charged)), (I12, verdict)] {
        audit.invariants.insert(id, Invariant { verdict, detail: String::new() });
    }
    audit
}

fn random_sale(rng: &mut StdRng) -> Sale {
    let mut damage = || if rng.random_ratio(1, 6) { rng.random_range(1..30) } else { 0 };
    Sale { oversold: damage(), double_charged: damage(), sold: rng.random_range(30..60) }
}

fn add(a: Sale, b: Sale) -> Sale {
    Sale {
        sold: a.sold + b.sold,
        oversold: a.oversold + b.oversold,
        double_charged: a.double_charged + b.double_charged,
    }
}

/// The events of a generated run, and the truth about them.
#[derive(Default)]
struct GeneratedRun {
    events: Vec<AuditedEvent>,
    added: Sale,
    /// Whether the run oversold an event that is known to have had no oversold seats.
    has_oversold: bool,
    /// Whether the run charged twice for an event whose baseline is known.
    has_charged_twice: bool,
    has_earlier_damage: bool,
    /// Whether an event has an unknown baseline, or is unsettled after the run.
    has_unclear_audit: bool,
}

fn random_run(rng: &mut StdRng) -> GeneratedRun {
    let mut run = GeneratedRun::default();
    for _ in 0..rng.random_range(1..4) {
        let baseline_roll = rng.random_range(0..10);
        let sale = random_sale(rng);
        let is_unsettled = rng.random_ratio(1, 12);
        let mut earlier_sale = Sale::default();
        let before = match baseline_roll {
            0..5 => {
                earlier_sale = random_sale(rng);
                Baseline::Audited(Box::new(audit_of(earlier_sale, false)))
            }
            5..9 => Baseline::New,
            _ => Baseline::Unknown,
        };
        let after = audit_of(add(earlier_sale, sale), is_unsettled);

        let is_baseline_known = !matches!(before, Baseline::Unknown);
        run.has_oversold |= is_baseline_known && earlier_sale.oversold == 0 && sale.oversold > 0;
        run.has_charged_twice |= is_baseline_known && sale.double_charged > 0;
        run.has_earlier_damage |= earlier_sale.oversold + earlier_sale.double_charged > 0;
        run.has_unclear_audit |= !is_baseline_known || is_unsettled;
        run.added = add(run.added, sale);
        run.events.push(AuditedEvent { before, after });
    }
    run
}

/// Returns the evidence of a script whose buyers competed for the last seats of these events.
fn script(strategy: Strategy, events: Vec<AuditedEvent>) -> Evidence {
    Evidence { race: Race::Scripted, events: Some(events), ..correct_round(strategy) }
}

#[test]
fn only_new_damage_is_attributed_to_a_run_and_earlier_damage_is_reported() {
    let mut verdicts_seen = std::collections::BTreeSet::new();
    for seed in 0..CASES {
        let rng = &mut StdRng::seed_from_u64(seed);
        let protects_seats = rng.random();
        let protects_money: bool = rng.random();
        let lacks_evidence = rng.random_ratio(1, 8);
        let run = random_run(rng);
        let mut evidence = script(if protects_seats { Strategy::Raft } else { Strategy::None }, run.events);
        evidence.plan.charge_strategy = Some(ChargeStrategy::Unique);
        evidence.plan.payment_key = (!protects_money).then_some(PaymentKey::Fresh);
        evidence.gaps.extend(lacks_evidence.then(|| "an iteration did not finish".to_owned()));

        let report = round(&evidence);

        let expected = if (run.has_oversold && protects_seats) || (run.has_charged_twice && protects_money) {
            Fail
        } else if run.has_oversold || run.has_charged_twice {
            Damage
        } else if lacks_evidence || run.has_unclear_audit || run.has_earlier_damage {
            Unknown
        } else if protects_seats && protects_money {
            Pass
        } else {
            Untested
        };
        assert_eq!(report.verdict, expected, "seed {seed}: {}", report.reason);
        let RoundReport { sold, oversold, double_charged, .. } = report;
        assert_eq!(Sale { sold, oversold, double_charged }, run.added, "seed {seed}");
        let mut notes = evidence.events.iter().flatten().filter_map(super::super::earlier_sales);
        assert_eq!(
            notes.any(|note| note.starts_with("before this run")),
            run.has_earlier_damage,
            "seed {seed}"
        );
        verdicts_seen.insert(report.verdict);
    }
    assert_eq!(verdicts_seen.len(), 5, "the cases must cover every verdict of a round");
}

#[test]
fn a_run_without_an_audit_is_unknown() {
    assert_eq!(round(&script(Strategy::Raft, Vec::new())).verdict, Unknown);
}

#[test]
fn a_ticket_whose_seat_has_returned_counts_as_sold() {
    let after = AuditReport { returned: 10, ..audit_of(Sale::default(), false) };
    assert_eq!(round(&script(Strategy::Raft, new_events([after]).unwrap())).sold, 10);
}

#[test]
fn the_script_is_blamed_only_if_the_responses_and_the_audit_are_known() {
    // (response status, new tickets in the audit, expected gaps)
    let cases = [
        (Some(201), None, ""),
        (Some(201), Some(0), "the audit counts no new ticket: are the keys those of earlier purchases?"),
        (Some(202), Some(0), "the purchases that returned 202 got no ticket"),
        (Some(503), None, "1 of 1 purchases were rejected: 1 × 503; no response had a ticket"),
        (Some(400), None, "1 of 1 purchases were rejected: 1 × 400; the script bought nothing"),
        (None, None, "1 of 1 purchases got no response"),
    ];
    for (status, sold, expected) in cases {
        let mut evidence = script(Strategy::Raft, Vec::new());
        evidence.events = sold.and_then(|sold| new_events([audit(&evidence.plan, sold)]));
        evidence.burst.records.truncate(1);
        evidence.burst.records[0].response = PurchaseResponse { status, ..PurchaseResponse::default() };
        assert_eq!(script::gaps(&evidence).join("; "), expected);
    }
}
