//! Tests the verdict with random events, baselines and damage. The generator knows what caused the damage, so
//! it knows the expected verdict.

use buyers::StrategyVerdict::{Fail, Pass, RaceNotReproduced, RaceReproduced, Unknown};
use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};
use serde_json::json;

use super::*;

const CASES: u64 = 3000;

/// Builds an audit with these counts. Invariant I2 is about seats, I4 about money, and the made-up I99 about
/// both. An *unsettled* event has purchases in progress, so without damage its verdict is "unknown".
fn audit(AuditDelta { sold, oversold, double_charged }: AuditDelta, is_unsettled: bool) -> AuditReport {
    let verdict_for = |damage: i64| if damage > 0 { "fail" } else { "pass" };
    let overall = if is_unsettled && oversold + double_charged == 0 {
        "unknown"
    } else {
        verdict_for(oversold + double_charged)
    };
    let check = |verdict| json!({ "verdict": verdict, "detail": "" });
    let report = json!({
        "event_id": "gala", "capacity": 5, "available": 0, "held": 0, "sold": sold,
        "oversold": oversold, "undersold": 0,
        "purchases": {
            "completed": sold,
            "declined": 0,
            "sold_out": 0,
            "pending": 0,
            "other": 0
        },
        "charged": sold, "returned": 0, "charged_by_retries": 0,
        "double_charged": double_charged, "charged_without_ticket": 0,
        "ticket_without_charge": 0, "stale_tokens_rejected": 0,
        "invariants": {
            "I2": check(verdict_for(oversold)),
            "I4": check(verdict_for(double_charged)),
            "I99": check(overall)
        },
        "verdict": overall,
    });
    serde_json::from_value(report).expect("an audit")
}

fn random_sale(rng: &mut StdRng) -> AuditDelta {
    let mut damage = || if rng.random_ratio(1, 6) { rng.random_range(1..30) } else { 0 };
    AuditDelta { oversold: damage(), double_charged: damage(), sold: rng.random_range(30..60) }
}

fn add(a: AuditDelta, b: AuditDelta) -> AuditDelta {
    AuditDelta {
        sold: a.sold + b.sold,
        oversold: a.oversold + b.oversold,
        double_charged: a.double_charged + b.double_charged,
    }
}

/// The events of a generated run, and the truth about them.
#[derive(Default)]
struct GeneratedRun {
    events: Vec<AuditedEvent>,
    added: AuditDelta,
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
        let mut earlier_sale = AuditDelta::default();
        let before = match baseline_roll {
            0..5 => {
                earlier_sale = random_sale(rng);
                Baseline::Audited(Box::new(audit(earlier_sale, false)))
            }
            5..7 => Baseline::New,
            7..9 => Baseline::Absent,
            _ => Baseline::Unknown,
        };
        let after = audit(add(earlier_sale, sale), is_unsettled);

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

#[test]
fn only_new_damage_is_attributed_to_a_run_and_earlier_damage_is_reported() {
    let mut verdicts_seen = std::collections::BTreeSet::new();
    for seed in 0..CASES {
        let rng = &mut StdRng::seed_from_u64(seed);
        let protects_seats = rng.random();
        let protects_money = rng.random();
        let lacks_evidence = rng.random_ratio(1, 8);
        let run = random_run(rng);
        let promises = Promises { seats: protects_seats, purchases: protects_money, charges: protects_money };

        let (verdict, notes) = judge(&run.events, promises, lacks_evidence);

        let expected = if (run.has_oversold && protects_seats) || (run.has_charged_twice && protects_money) {
            Fail
        } else if run.has_oversold || run.has_charged_twice {
            RaceReproduced
        } else if lacks_evidence || run.has_unclear_audit || run.has_earlier_damage {
            Unknown
        } else if protects_seats && protects_money {
            Pass
        } else {
            RaceNotReproduced
        };
        assert_eq!(verdict, expected, "seed {seed}");
        assert_eq!(AuditDelta::sum_over(&run.events), run.added, "seed {seed}");
        if run.has_earlier_damage {
            let is_reported =
                notes.iter().any(|note| note.starts_with("before this run") || note.contains("left out"));
            assert!(is_reported, "seed {seed}: {notes:?}");
        }
        verdicts_seen.insert(verdict);
    }
    assert_eq!(verdicts_seen.len(), 5, "the cases must cover every verdict except `Skipped`");
}

#[test]
fn a_run_without_an_audit_is_unknown() {
    let promises = Promises { seats: true, purchases: true, charges: true };
    let lacks_evidence = false;

    let (verdict, _) = judge(&[], promises, lacks_evidence);

    assert_eq!(verdict, Unknown);
}

#[test]
fn a_ticket_whose_seat_has_returned_counts_as_sold() {
    let after = AuditReport { returned: 10, ..audit(AuditDelta::default(), false) };
    let event = AuditedEvent { before: Baseline::New, after };

    assert_eq!(AuditDelta::sum_over(&[event]).sold, 10);
}

#[test]
fn each_invariant_that_the_run_violated_has_one_finding() {
    let damaged = |oversold, double_charged| {
        let mut after = audit(AuditDelta { sold: 5, oversold, double_charged }, false);
        after.invariants.remove("I99");
        for result in after.invariants.values_mut() {
            result.detail = format!("{oversold} and {double_charged}");
        }
        AuditedEvent { before: Baseline::New, after }
    };
    let events = [damaged(0, 0), damaged(3, 0), damaged(4, 2)];
    assert_eq!(findings(&events), ["gala: I2: 3 and 0", "gala: I4: 4 and 2"]);

    let before = Baseline::Audited(Box::new(damaged(1, 0).after));
    assert_eq!(findings(&[AuditedEvent { before, ..damaged(1, 0) }]), [""; 0], "the damage is old");
}

#[test]
fn each_kind_of_damage_is_named_once() {
    use crate::commands::compare::scripted::damage::describe;

    let damaged = |oversold, double_charged| {
        let mut after = audit(AuditDelta { sold: 5 + oversold, oversold, double_charged }, false);
        let overall = after.invariants.remove("I99").expect("an invariant");
        after.invariants.insert(if oversold > 0 { "I1" } else { "I3" }.to_owned(), overall);
        AuditedEvent { before: Baseline::New, after }
    };
    assert_eq!(describe(&[&[damaged(0, 0)]], false), [""; 0]);
    assert_eq!(describe(&[&[damaged(0, 1)]], true), ["1 extra charge"]);
    let both = [damaged(2, 1), damaged(1, 2)];
    assert_eq!(describe(&[&both], false), ["3 oversold seats", "3 extra charges"]);
    assert_eq!(describe(&[&both, &both], true), ["6 oversold seats", "at least 4 extra charges"]);

    let mut event = damaged(2, 0);
    event.after.available = 1;
    event.after.invariants.insert("I8".to_owned(), event.after.invariants["I2"].clone());
    let expected = ["2 oversold seats", "1 sold seat still on offer", "a violation of invariant I8"];
    assert_eq!(describe(&[&[event]], false), expected);

    let mut event = damaged(2, 0);
    event.after.invariants.remove("I2");
    event.after.oversold = 0;
    event.after.sold = 0;
    event.after.available = event.after.capacity + 7;
    assert_eq!(describe(&[&[event]], false), ["7 nonexistent seats on offer"]);

    let before = Baseline::Audited(Box::new(damaged(1, 1).after));
    let event = AuditedEvent { before, ..damaged(4, 2) };
    assert_eq!(describe(&[&[event]], false), ["1 extra charge"], "the stock was already wrong");
}
