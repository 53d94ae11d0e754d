//! Tests the verdict with random events, baselines and damage. The generator knows what caused the damage, so
//! it knows the expected verdict.

use buyers::StrategyVerdict::{Fail, Pass, RaceNotReproduced, RaceReproduced, Unknown};
use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};
use serde_json::json;

use super::*;

const CASES: u64 = 3000;

fn audit(Added { sold, oversold, double_charged }: Added, is_moving: bool) -> AuditReport {
    let result = |damage: i64| if damage > 0 { "fail" } else { "pass" };
    let whole = if is_moving && oversold + double_charged == 0 {
        "unknown"
    } else {
        result(oversold + double_charged)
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
        }, "charged": sold,
        "double_charged": double_charged, "charged_without_ticket": 0,
        "ticket_without_charge": 0, "stale_tokens_rejected": 0,
        "invariants": {
            "I2": check(result(oversold)),
            "I4": check(result(double_charged)),
            "I99": check(whole)
        },
        "verdict": whole,
    });
    serde_json::from_value(report).expect("an audit")
}

fn sale(random: &mut StdRng) -> Added {
    let mut damage = || if random.random_ratio(1, 6) { random.random_range(1..30) } else { 0 };
    Added { oversold: damage(), double_charged: damage(), sold: random.random_range(30..60) }
}

fn plus(a: Added, b: Added) -> Added {
    Added {
        sold: a.sold + b.sold,
        oversold: a.oversold + b.oversold,
        double_charged: a.double_charged + b.double_charged,
    }
}

#[test]
fn only_new_damage_is_attributed_to_a_run_and_earlier_damage_is_reported() {
    let mut seen = std::collections::BTreeSet::new();
    for seed in 0..CASES {
        let random = &mut StdRng::seed_from_u64(seed);
        let (seats, money, is_in_doubt) = (random.random(), random.random(), random.random_ratio(1, 8));
        let (mut events, mut added) = (Vec::new(), Added::default());
        let (mut breaks_seats, mut breaks_money, mut is_unclear, mut had_damage) =
            (false, false, is_in_doubt, false);
        for _ in 0..random.random_range(1..4) {
            let (kind, run, is_moving) =
                (random.random_range(0..10), sale(random), random.random_ratio(1, 12));
            let past = if kind < 5 { sale(random) } else { Added::default() };
            let before = match kind {
                0..5 => Baseline::Audited(Box::new(audit(past, false))),
                5..7 => Baseline::New,
                7..9 => Baseline::Absent,
                _ => Baseline::Unknown,
            };
            let is_known = kind < 9;
            breaks_seats |= is_known && past.oversold == 0 && run.oversold > 0;
            breaks_money |= is_known && run.double_charged > 0;
            had_damage |= past.oversold + past.double_charged > 0;
            is_unclear |= !is_known || is_moving || had_damage;
            added = plus(added, run);
            events.push(Audited { before, after: audit(plus(past, run), is_moving) });
        }
        let expected = match () {
            () if (breaks_seats && seats) || (breaks_money && money) => Fail,
            () if breaks_seats || breaks_money => RaceReproduced,
            () if is_unclear => Unknown,
            () if seats && money => Pass,
            () => RaceNotReproduced,
        };
        let (verdict, notes) =
            judge(&events, Promises { seats, purchases: money, charges: money }, is_in_doubt);
        assert_eq!(verdict, expected, "seed {seed}");
        assert_eq!(Added::to(&events), added, "seed {seed}");
        let is_named =
            notes.iter().any(|note| note.starts_with("before this run") || note.contains("left out"));
        assert!(is_named || !had_damage, "seed {seed}: {notes:?}");
        seen.insert(verdict);
    }
    assert_eq!(seen.len(), 5);
}

#[test]
fn a_run_without_an_audit_is_unknown() {
    assert_eq!(judge(&[], Promises { seats: true, purchases: true, charges: true }, false).0, Unknown);
}

#[test]
fn a_ticket_whose_seat_has_returned_counts_as_sold() {
    let after = AuditReport { returned: 10, ..audit(Added::default(), false) };
    assert_eq!(Added::to(&[Audited { before: Baseline::New, after }]).sold, 10);
}
