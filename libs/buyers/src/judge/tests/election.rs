//! Generated failover rounds: correct ones, and the same rounds with one defect each.

use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};

use super::*;
use crate::failover::Leader;

const CASES: u64 = 200;

/// Returns a correct round, and the length of its sales pause in milliseconds.
fn sale(seed: u64) -> (Evidence, Failover, f64) {
    let random = &mut StdRng::seed_from_u64(seed);
    let (before, after) = (random.random_range(1..20), random.random_range(1..20));
    let (pause, term) = (random.random_range(100..30_000), random.random_range(1..99));
    let mut evidence = evidence(Strategy::Raft);
    // The first sale is long before the others. That gap must not be taken for the election's pause.
    let sent_ms = |buyer: u32| buyer.min(1) * 60_000 + buyer * 10 + if buyer > before { pause } else { 0 };
    let record = |buyer| {
        let sent = Duration::from_millis(sent_ms(buyer).into());
        Record::new(&evidence.plan.burst_order(buyer), 0, sent, Duration::from_millis(5), answer(201, None))
    };
    evidence.burst = Burst::of((0..=before + after).rev().map(record).collect());
    let cut = Leader { member: random.random_range(1..=3), term, at_ms: f64::from(sent_ms(before) + 6) };
    let elected = Leader {
        member: cut.member % 3 + 1,
        term: term + random.random_range(1..4),
        at_ms: cut.at_ms + f64::from(random.random_range(1..pause)),
    };
    let seen = Failover {
        cut: Some(cut),
        elected: Some(elected),
        seats_left: Some(after.into()),
        ..Failover::default()
    };
    (evidence, seen, f64::from(pause + 10))
}

#[test]
fn a_sale_that_continues_under_a_new_leader_passes_however_long_its_pause_is() {
    for seed in 0..CASES {
        let (evidence, seen, pause_ms) = sale(seed);
        assert_eq!(failover(&evidence, &seen).verdict, StrategyVerdict::Pass, "seed {seed}");
        let pause = seen.with_sales(&evidence.burst.records).longest_pause.unwrap();
        assert_eq!(pause.length_ms.round(), pause_ms, "seed {seed}");
    }
}

#[test]
fn missing_evidence_of_the_election_is_unknown_and_hides_no_damage() {
    type Defect = fn(&mut Vec<Record>, &mut Failover);
    let defects: [(Defect, &str); 9] = [
        (|_, seen| seen.cut = None, "not confirm"),
        (|_, seen| seen.cut.as_mut().unwrap().at_ms = 0.0, "no ticket was sold before"),
        (|_, seen| seen.elected = None, "new leader"),
        (|_, seen| seen.elected.as_mut().unwrap().term = seen.cut.unwrap().term, "new leader"),
        (|_, seen| seen.elected.as_mut().unwrap().member = seen.cut.unwrap().member, "new leader"),
        (|_, seen| seen.seats_left = Some(0), "no free seat"),
        (|_, seen| seen.seats_left = None, "no free seat"),
        (
            |records, seen| {
                let later = records.iter_mut().filter(|it| it.sent_ms > seen.cut.unwrap().at_ms);
                later.for_each(|it| it.answer = answer(503, None));
            },
            "no buyer who arrived after",
        ),
        (
            |records, _| {
                let first_try = |it| Record { sent_ms: 0.0, answer: answer(503, None), ..it };
                records.extend(records.clone().into_iter().map(first_try));
            },
            "no buyer who arrived after",
        ),
    ];
    for seed in 0..CASES {
        for (defect, why) in defects {
            let (mut evidence, mut seen, _) = sale(seed);
            defect(&mut evidence.burst.records, &mut seen);
            let report = failover(&evidence, &seen);
            assert_eq!(report.verdict, StrategyVerdict::Unknown, "seed {seed}: {why}");
            assert!(report.reason.contains(why), "seed {seed}: {}", report.reason);
            violate_invariant(&mut evidence, "I2");
            assert_eq!(failover(&evidence, &seen).verdict, StrategyVerdict::Fail, "seed {seed}: {why}");
        }
    }
}

#[test]
fn an_invariant_violation_during_an_election_fails() {
    for (seed, name) in (0..CASES).zip(AUDITED.iter().cycle()) {
        let (mut evidence, seen, _) = sale(seed);
        violate_invariant(&mut evidence, name);
        assert_eq!(failover(&evidence, &seen).verdict, StrategyVerdict::Fail, "seed {seed}");
    }
}
