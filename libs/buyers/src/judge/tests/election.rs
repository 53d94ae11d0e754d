//! Generated failover rounds: correct ones, and the same rounds with one defect each.

use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};

use super::*;
use crate::failover::{Failover, Leader};

const SEEDS: u64 = 200;
/// The gap after the first sale. It is the longest, but must not be taken for the election's pause.
const FIRST_GAP_MS: u32 = 60_000;
const ARRIVAL_INTERVAL_MS: u32 = 10;
const LATENCY_MS: u32 = 5;

/// A sale during which the lock cluster's leader was replaced.
struct Sale {
    evidence: Evidence,
    timeline: Failover,
    /// The gap between the last sale before the partition and the first one after it.
    pause_ms: f64,
}

/// Generates a correct round, in which every buyer gets a ticket.
fn correct_sale(seed: u64) -> Sale {
    let rng = &mut StdRng::seed_from_u64(seed);
    let last_buyer_before: u32 = rng.random_range(1..20);
    let buyers_after: u32 = rng.random_range(1..20);
    let outage_ms: u32 = rng.random_range(100..30_000);
    let term: u64 = rng.random_range(1..99);

    let sent_ms = |buyer: u32| {
        let first_gap_ms = if buyer > 0 { FIRST_GAP_MS } else { 0 };
        let delay_ms = if buyer > last_buyer_before { outage_ms } else { 0 };
        first_gap_ms + buyer * ARRIVAL_INTERVAL_MS + delay_ms
    };
    let mut evidence = correct_round(Strategy::Raft);
    evidence.plan.capacity = 100;
    let record = |buyer| {
        let sent = Duration::from_millis(sent_ms(buyer).into());
        let latency = Duration::from_millis(LATENCY_MS.into());
        Record::new(&evidence.plan.burst_order(buyer), 0, sent, latency, response(201, None))
    };
    // Reversed, because the judge must not rely on the order of the records.
    evidence.burst = Burst::of((0..=last_buyer_before + buyers_after).rev().map(record).collect());

    // The partition begins just after a response. The next of the three members is elected during the outage.
    let partition_ms = f64::from(sent_ms(last_buyer_before) + LATENCY_MS + 1);
    let old_leader = Leader { member: rng.random_range(1..=3), term, at_ms: partition_ms };
    let new_leader = Leader {
        member: old_leader.member % 3 + 1,
        term: term + rng.random_range(1..4),
        at_ms: partition_ms + f64::from(rng.random_range(1..outage_ms)),
    };
    let timeline = Failover {
        cut: Some(old_leader),
        elected: Some(new_leader),
        seats_left: Some(buyers_after.into()),
        ..Failover::default()
    };
    Sale { evidence, timeline, pause_ms: f64::from(outage_ms + ARRIVAL_INTERVAL_MS) }
}

fn failover(evidence: &Evidence, timeline: &Failover) -> RoundReport {
    round(&Evidence { race: Race::Election(timeline.clone()), ..evidence.clone() })
}

fn fail_requests_after_partition(records: &mut [Record], timeline: &Failover) {
    let partition_ms = timeline.cut.unwrap().at_ms;
    for record in records.iter_mut().filter(|record| record.sent_ms > partition_ms) {
        record.response = response(503, None);
    }
}

fn add_attempts_before_election(records: &mut Vec<Record>) {
    let failed_attempt = |record| Record { sent_ms: 0.0, response: response(503, None), ..record };
    records.extend(records.clone().into_iter().map(failed_attempt));
}

#[test]
fn a_sale_that_continues_under_a_new_leader_passes_however_long_its_pause_is() {
    for seed in 0..SEEDS {
        let Sale { evidence, timeline, pause_ms } = correct_sale(seed);
        assert_eq!(failover(&evidence, &timeline).verdict, Verdict::Pass, "seed {seed}");

        let pause = timeline.with_sales(&evidence.burst.records).longest_pause.unwrap();
        assert_eq!(pause.length_ms.round(), pause_ms, "seed {seed}");
    }
}

#[test]
fn missing_evidence_of_the_election_is_unknown_and_hides_no_damage() {
    type Defect = fn(&mut Vec<Record>, &mut Failover);
    // Each row has a defect, and a part of the reason that the verdict must give.
    let defects: [(Defect, &str); 9] = [
        (|_, timeline| timeline.cut = None, "not confirm"),
        (|_, timeline| timeline.cut.as_mut().unwrap().at_ms = 0.0, "no ticket was sold before"),
        (|_, timeline| timeline.elected = None, "new leader"),
        (|_, timeline| timeline.elected.as_mut().unwrap().term = timeline.cut.unwrap().term, "new leader"),
        (
            |_, timeline| timeline.elected.as_mut().unwrap().member = timeline.cut.unwrap().member,
            "new leader",
        ),
        (|_, timeline| timeline.seats_left = Some(0), "no free seat"),
        (|_, timeline| timeline.seats_left = None, "no free seat"),
        (|records, timeline| fail_requests_after_partition(records, timeline), "no buyer who arrived after"),
        (|records, _| add_attempts_before_election(records), "no buyer who arrived after"),
    ];

    for seed in 0..SEEDS {
        for (defect, expected) in defects {
            let Sale { mut evidence, mut timeline, .. } = correct_sale(seed);
            defect(&mut evidence.burst.records, &mut timeline);
            let report = failover(&evidence, &timeline);
            assert_eq!(report.verdict, Verdict::Unknown, "seed {seed}: {expected}");
            assert!(report.reason.contains(expected), "seed {seed}: {}", report.reason);

            // Overselling (I2) still fails the round.
            violate_invariant(&mut evidence, I2);
            assert_eq!(failover(&evidence, &timeline).verdict, Verdict::Fail, "seed {seed}: {expected}");
        }
    }
}

#[test]
fn an_invariant_violation_during_an_election_fails() {
    for (seed, name) in (0..SEEDS).zip(AUDITED.iter().cycle()) {
        let Sale { mut evidence, timeline, .. } = correct_sale(seed);
        violate_invariant(&mut evidence, *name);
        assert_eq!(failover(&evidence, &timeline).verdict, Verdict::Fail, "seed {seed}");
    }
}
