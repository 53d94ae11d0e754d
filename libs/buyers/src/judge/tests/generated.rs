//! Rounds with random sizes, settings and flaws. The injected flaw determines the expected verdict.

use rand::rngs::StdRng;
use rand::seq::{IndexedRandom as _, SliceRandom as _};
use rand::{RngExt as _, SeedableRng as _};

use super::*;
use crate::StrategyVerdict::{Fail, Pass, RaceNotReproduced, RaceReproduced, Unknown};
use crate::judge::checks::unknown;

const CASES: u64 = 4000;

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Flaw {
    None,
    /// What the experiment tries to cause.
    Damage,
    /// An invariant that only a newer audit checks is violated.
    NewInvariantViolated,
    NothingSold,
    /// The requests that should compete came one after the other, while others overlapped.
    NoOverlap,
    AuditMissing,
    InvariantUnknown,
    NotAtRest,
}

const FLAWS: [Flaw; 8] = [
    Flaw::None,
    Flaw::Damage,
    Flaw::NewInvariantViolated,
    Flaw::NothingSold,
    Flaw::NoOverlap,
    Flaw::AuditMissing,
    Flaw::InvariantUnknown,
    Flaw::NotAtRest,
];

fn plan(random: &mut StdRng, race: Race, side: &str) -> Plan {
    let events = if race == Race::Buyers { random.random_range(1..4) } else { 1 };
    let plan = Plan {
        events,
        buyers: events * random.random_range(2..6),
        charge_strategy: Some(ChargeStrategy::Raft),
        ..evidence(Strategy::Raft).plan
    };
    match race {
        Race::Buyers | Race::PausedHolder { .. } => {
            Plan { strategy: side.parse().expect("a strategy"), ..plan }
        }
        Race::Clicks => Plan { clicks: 2, charge_strategy: side.parse().ok(), ..plan },
        Race::Repeats => Plan {
            charge_strategy: side.parse().ok(),
            payment_key: Some(PaymentKey::Fresh),
            fault: "checkout.payment-request=duplicate".parse().ok(),
            ..plan
        },
    }
}

/// Returns the requests in random order. Competitors begin 10 ms apart; the first request of each event or
/// key gets a ticket.
fn records(random: &mut StdRng, plan: &Plan, flaw: Flaw) -> Vec<Record> {
    let mut records = Vec::new();
    for (at, order) in (0..).zip(plan.burst_orders()) {
        let turn = if plan.clicks > 1 { at % plan.clicks } else { at / plan.events };
        let mut answer = match turn {
            _ if flaw == Flaw::NothingSold => answer(409, Some("sold-out")),
            0 => answer(201, None),
            _ if plan.clicks > 1 => answer(409, Some("purchase-in-progress")),
            _ => answer(409, Some("sold-out")),
        };
        if flaw == Flaw::NothingSold && random.random() {
            answer = super::answer(503, Some("lock-unavailable"));
        }
        answer.replayed = plan.clicks > 1 && turn > 0;
        answer.charge_strategy = plan.charge_strategy;
        let latency =
            if flaw == Flaw::NoOverlap { random.random_range(1..10) } else { random.random_range(11..50) };
        let [sent, latency] = [u64::from(turn) * 10, latency].map(Duration::from_millis);
        records.push(Record::new(&order, 0, sent, latency, answer));
    }
    records.shuffle(random);
    records
}

#[test]
fn a_round_of_an_experiment_passes_only_if_it_has_tested_a_protection_that_held() {
    let mut seen = std::collections::BTreeSet::new();
    for seed in 0..CASES {
        let random = &mut StdRng::seed_from_u64(seed);
        let flaw = *FLAWS.choose(random).expect("a flaw");
        let paused = Race::PausedHolder { was_overtaken: flaw != Flaw::NoOverlap };
        let race = *[Race::Buyers, Race::Clicks, Race::Repeats, paused].choose(random).expect("a race");
        let side = *["none", "process", "raft-unfenced", "raft"].choose(random).expect("a side");
        let plan = plan(random, race, side);

        let mut audits =
            vec![AuditReport { stale_tokens_rejected: 1, ..audit(&plan, 1) }; plan.events as usize];
        let event = random.random_range(0..audits.len());
        let damage = if matches!(race, Race::Clicks | Race::Repeats) { "I4" } else { "I2" };
        let changed = match flaw {
            Flaw::Damage => Some((damage, fail("broken".into()))),
            Flaw::NewInvariantViolated => Some(("I99", fail("broken".into()))),
            Flaw::InvariantUnknown => {
                Some((*AUDITED.choose(random).expect("a name"), unknown("moving".into())))
            }
            _ => None,
        };
        audits[event].invariants.extend(changed.map(|(name, result)| (name.to_owned(), result)));
        let evidence = Evidence {
            burst: Burst::of(records(random, &plan, flaw)),
            audits: Some(audits).filter(|_| flaw != Flaw::AuditMissing),
            at_rest: flaw != Flaw::NotAtRest,
            plan,
            ..evidence(Strategy::Raft)
        };

        let is_promised = side == "raft" || (side == "raft-unfenced" && race != paused);
        let expected = match flaw {
            Flaw::Damage | Flaw::NewInvariantViolated if is_promised => Fail,
            Flaw::Damage | Flaw::NewInvariantViolated => RaceReproduced,
            Flaw::NoOverlap if race != Race::Repeats => Unknown,
            Flaw::None | Flaw::NoOverlap if is_promised => Pass,
            Flaw::None | Flaw::NoOverlap => RaceNotReproduced,
            _ => Unknown,
        };
        let report = experiment(&evidence, race);
        assert_eq!(report.verdict, expected, "seed {seed}: {race:?}, {side}, {flaw:?}: {}", report.reason);
        seen.insert((format!("{race:?}"), side, flaw));
    }
    assert_eq!(seen.len(), 4 * 4 * FLAWS.len(), "each race has had each side with each flaw");
}

#[test]
fn a_round_that_has_served_no_buyer_is_unknown_unless_it_has_done_damage() {
    let mut seen = std::collections::BTreeSet::new();
    for seed in 0..CASES / 10 {
        let random = &mut StdRng::seed_from_u64(seed);
        let (is_promised, is_damaged, served) = (random.random(), random.random(), random.random_range(0..3));
        let plan = plan(random, Race::Buyers, if is_promised { "raft" } else { "none" });
        let mut records = records(random, &plan, Flaw::None);
        let open = [(503, "lock-unavailable"), (503, "outcome-unknown"), (409, "purchase-in-progress")];
        for record in &mut records[served..] {
            let &(status, slug) = open.choose(random).expect("an answer");
            record.answer = answer(status, Some(slug));
        }
        let mut evidence = Evidence { burst: Burst::of(records), plan, ..evidence(Strategy::Raft) };
        if is_damaged {
            violate_invariant(&mut evidence, "I2");
        }

        let expected = match (is_damaged, is_promised) {
            (true, true) => Fail,
            (true, false) => RaceReproduced,
            (false, _) if served == 0 => Unknown,
            (false, true) => Pass,
            (false, false) => RaceNotReproduced,
        };
        let report = round(&evidence);
        assert_eq!(report.verdict, expected, "seed {seed}: {}", report.reason);
        assert_eq!(report.reason.contains("nothing was tested"), expected == Unknown, "seed {seed}");
        let status = exit_status(&[strategy(report.strategy, vec![report])], false);
        assert_eq!(status == 2, expected == Unknown, "seed {seed}");
        seen.insert(expected);
    }
    assert_eq!(seen.len(), 5, "each verdict has had a case");
}

#[test]
fn a_paused_holder_that_never_wrote_has_not_tested_the_check() {
    let report = experiment(&evidence(Strategy::Raft), Race::PausedHolder { was_overtaken: true });
    assert_eq!(report.verdict, Unknown);
}
