//! Rounds with random sizes, settings and flaws. The injected flaw determines the expected verdict.

use std::collections::BTreeSet;

use rand::rngs::StdRng;
use rand::seq::{IndexedRandom as _, SliceRandom as _};
use rand::{RngExt as _, SeedableRng as _};

use super::*;
use crate::LockCounters;
use crate::Verdict::{Damage, Fail, Pass, Unknown, Untested};
use crate::judge::invariants::unknown;

const SEEDS: u64 = 4000;
/// The protections that an experiment compares. Each is the name of a strategy and of a charge strategy.
const SIDES: [&str; 4] = ["none", "process", "raft-unfenced", "raft"];
/// The time between the starts of two competing requests.
const STAGGER_MS: u64 = 10;

/// What is wrong with a generated round.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Flaw {
    None,
    /// The anomaly that the race causes: an oversold seat or a double charge.
    Damage,
    /// An invariant that a round does not need from its audit is violated.
    OtherInvariantViolated,
    NothingSold,
    /// The requests that should compete came one after the other, while others overlapped.
    NoOverlap,
    AuditMissing,
    InvariantUnknown,
    StillPending,
}

const FLAWS: [Flaw; 8] = [
    Flaw::None,
    Flaw::Damage,
    Flaw::OtherInvariantViolated,
    Flaw::NothingSold,
    Flaw::NoOverlap,
    Flaw::AuditMissing,
    Flaw::InvariantUnknown,
    Flaw::StillPending,
];

/// Returns a plan that provokes the race, and protects against it with the strategy named `side`.
fn random_plan(rng: &mut StdRng, race: &Race, side: &str) -> Plan {
    let events = if matches!(race, Race::LastSeat) { rng.random_range(1..4) } else { 1 };
    let plan = Plan {
        events,
        capacity: 1,
        buyers: events * rng.random_range(2..6),
        charge_strategy: Some(ChargeStrategy::Raft),
        ..correct_round(Strategy::Raft).plan
    };
    match race {
        Race::LastSeat | Race::PausedHolder { .. } => {
            Plan { strategy: side.parse().expect("a strategy"), ..plan }
        }
        Race::DoubleClick => Plan { clicks: 2, charge_strategy: side.parse().ok(), ..plan },
        _ => Plan { charge_strategy: side.parse().ok(), payment_key: Some(PaymentKey::Fresh), ..plan },
    }
}

/// Returns the requests in random order. Unless the flaw is `NothingSold`, the first request for each event
/// or idempotency key gets a ticket.
fn random_records(rng: &mut StdRng, plan: &Plan, flaw: Flaw) -> Vec<Record> {
    let has_double_clicks = plan.clicks > 1;
    let mut records = Vec::new();
    for (index, order) in (0..).zip(plan.burst_orders()) {
        // The request's position among those that compete for the same key or event.
        let position: u32 = if has_double_clicks { index % plan.clicks } else { index / plan.events };

        let mut response = if flaw == Flaw::NothingSold {
            if rng.random() {
                response(503, Some("lock-unavailable"))
            } else {
                response(409, Some("sold-out"))
            }
        } else if position == 0 {
            response(201, None)
        } else if has_double_clicks {
            response(409, Some("purchase-in-progress"))
        } else {
            response(409, Some("sold-out"))
        };
        response.replayed = has_double_clicks && position > 0;
        response.charge_strategy = plan.charge_strategy;

        let latency_range_ms = if flaw == Flaw::NoOverlap { 1..STAGGER_MS } else { STAGGER_MS + 1..50 };
        let latency = Duration::from_millis(rng.random_range(latency_range_ms));
        let sent = Duration::from_millis(u64::from(position) * STAGGER_MS);
        records.push(Record::new(&order, 0, sent, latency, response));
    }
    records.shuffle(rng);
    records
}

/// Returns an audit for each event. A flaw that concerns an invariant appears in a random one of them.
fn random_audits(rng: &mut StdRng, plan: &Plan, race: &Race, flaw: Flaw) -> Vec<AuditReport> {
    // The rejected token is the evidence that a paused holder wrote late.
    let passing =
        |event| AuditReport { event_id: plan.event_id(event), stale_tokens_rejected: 1, ..audit(plan, 1) };
    let mut audits: Vec<_> = (0..plan.events).map(passing).collect();
    let flawed_event = rng.random_range(0..audits.len());

    // I4 forbids double charges, and I2 overselling.
    let raced_invariant = if matches!(race, Race::DoubleClick | Race::DuplicatePayment) { I4 } else { I2 };
    let (name, result) = match flaw {
        Flaw::Damage => (raced_invariant, fail("broken".into())),
        Flaw::OtherInvariantViolated => (I12, fail("broken".into())),
        Flaw::InvariantUnknown => (*AUDITED.choose(rng).expect("a name"), unknown("moving".into())),
        _ => return audits,
    };
    audits[flawed_event].invariants.insert(name, result);
    audits
}

#[test]
fn a_round_of_an_experiment_passes_only_if_it_has_tested_a_protection_that_held() {
    let mut covered = BTreeSet::new();
    for seed in 0..SEEDS {
        let rng = &mut StdRng::seed_from_u64(seed);
        let flaw = *FLAWS.choose(rng).expect("a flaw");
        let paused = Race::PausedHolder { was_overtaken: flaw != Flaw::NoOverlap };
        let races = [Race::LastSeat, Race::DoubleClick, Race::DuplicatePayment, paused];
        let race = races.choose(rng).expect("a race");
        let is_paused = matches!(race, Race::PausedHolder { .. });
        let side = *SIDES.choose(rng).expect("a side");
        let plan = random_plan(rng, race, side);

        let audits = random_audits(rng, &plan, race, flaw);
        let evidence = Evidence {
            burst: Burst::of(random_records(rng, &plan, flaw)),
            events: new_events(audits).filter(|_| flaw != Flaw::AuditMissing),
            race: race.clone(),
            lost_locks: LockCounters::SERVICES.map(|service| (service, 0)).into(),
            at_rest: flaw != Flaw::StillPending,
            plan,
            ..correct_round(Strategy::Raft)
        };

        let is_guaranteed = side == "raft" || (side == "raft-unfenced" && !is_paused);
        let expected = match flaw {
            Flaw::Damage | Flaw::OtherInvariantViolated if is_guaranteed => Fail,
            Flaw::Damage | Flaw::OtherInvariantViolated => Damage,
            Flaw::NoOverlap if is_paused => Unknown,
            // The shop's own repeats need no overlap between buyers.
            Flaw::NoOverlap if !matches!(race, Race::DuplicatePayment) => Untested,
            Flaw::None | Flaw::NoOverlap if is_guaranteed => Pass,
            Flaw::None | Flaw::NoOverlap => Untested,
            Flaw::NothingSold | Flaw::AuditMissing | Flaw::InvariantUnknown | Flaw::StillPending => Unknown,
        };
        let report = round(&evidence);
        assert_eq!(report.verdict, expected, "seed {seed}: {race:?}, {side}, {flaw:?}: {}", report.reason);
        covered.insert((format!("{race:?}"), side, flaw));
    }

    let races = 4;
    assert_eq!(
        covered.len(),
        races * SIDES.len() * FLAWS.len(),
        "the cases must cover every combination of race, side and flaw"
    );
}

#[test]
fn a_round_that_has_served_no_buyer_is_unknown_unless_it_has_done_damage() {
    let mut covered = BTreeSet::new();
    for seed in 0..SEEDS / 10 {
        let rng = &mut StdRng::seed_from_u64(seed);
        let is_guaranteed: bool = rng.random();
        let is_damaged: bool = rng.random();
        let is_served: bool = rng.random();

        let plan = random_plan(rng, &Race::LastSeat, if is_guaranteed { "raft" } else { "none" });
        let mut records = random_records(rng, &plan, Flaw::None);
        let non_final_responses =
            [(503, "lock-unavailable"), (503, "outcome-unknown"), (409, "purchase-in-progress")];
        for record in records.iter_mut().filter(|_| !is_served) {
            let &(status, slug) = non_final_responses.choose(rng).expect("a response");
            record.response = response(status, Some(slug));
        }
        let events = new_events(random_audits(rng, &plan, &Race::LastSeat, Flaw::None));
        let mut evidence =
            Evidence { burst: Burst::of(records), events, plan, ..correct_round(Strategy::Raft) };
        if is_damaged {
            violate_invariant(&mut evidence, I2);
        }

        let expected = if is_damaged {
            if is_guaranteed { Fail } else { Damage }
        } else if !is_served {
            Unknown
        } else if is_guaranteed {
            Pass
        } else {
            Untested
        };

        let report = round(&evidence);
        assert_eq!(report.verdict, expected, "seed {seed}: {}", report.reason);
        assert_eq!(report.reason.contains("nothing was tested"), expected == Unknown, "seed {seed}");
        let status = exit_status(&[super::side(vec![report])]);
        assert_eq!(status == 2, matches!(expected, Unknown | Untested), "seed {seed}");
        covered.insert(expected);
    }
    assert_eq!(covered.len(), 5, "the cases must cover every verdict except skipped");
}

#[test]
fn a_paused_holder_that_never_wrote_has_not_tested_the_check() {
    let race = Race::PausedHolder { was_overtaken: true };
    let report = round(&Evidence { race, ..correct_round(Strategy::Raft) });
    assert_eq!(report.verdict, Unknown);
}

#[test]
fn an_oversold_seat_shows_that_a_paused_holder_wrote() {
    let mut evidence = correct_round(Strategy::RaftUnfenced);
    evidence.events = new_events([audit(&evidence.plan, 3)]);
    evidence.race = Race::PausedHolder { was_overtaken: true };

    assert_eq!(round(&evidence).checks[&CheckId::Race].verdict, Outcome::Pass);
}

#[test]
fn a_round_is_unknown_if_the_buyers_beyond_its_seats_were_not_served() {
    let mut evidence = correct_round(Strategy::Raft);
    for record in &mut evidence.burst.records[2..] {
        record.response = response(503, Some("overloaded"));
    }
    assert_eq!(round(&evidence).verdict, Unknown);

    evidence.plan.capacity = 4;
    assert_eq!(round(&evidence).verdict, Untested, "all buyers would have had a seat");
}
