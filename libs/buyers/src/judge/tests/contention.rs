//! Generated arrivals with and without contention.

use rand::rngs::StdRng;
use rand::seq::SliceRandom as _;
use rand::{RngExt as _, SeedableRng as _};
use ticketing_types::{Line, PurchaseId, Quantity};

use super::*;

/// The latency of every request in these tests.
const LATENCY_MS: u64 = 10;

fn record(plan: &Plan, buyer: u32, sent_ms: u64, response: PurchaseResponse) -> Record {
    let sent = Duration::from_millis(sent_ms);
    Record::new(&plan.burst_order(buyer), 0, sent, Duration::from_millis(LATENCY_MS), response)
}

/// How the buyers of one event arrive.
#[derive(Debug, Clone, Copy, PartialEq)]
enum Pattern {
    OneByOne,
    PairWithSeatsForBoth,
    PairAtTheLastSeat,
    PairAfterTheLastSeat,
    RivalGets503,
    RivalIsASecondClick,
}

/// Generates one event's purchases: a buyer for each seat, and two more.
fn records_of_event(plan: &Plan, event: u32, pattern: Pattern, rng: &mut StdRng) -> Vec<Record> {
    use Pattern::*;
    let Plan { events, capacity, .. } = *plan;
    let mut records = Vec::new();
    // Buyers arrive back to back, except for this one, who overlaps with the previous buyer.
    let overlapping_buyer = match pattern {
        OneByOne => u32::MAX,
        PairWithSeatsForBoth => rng.random_range(1..capacity),
        PairAtTheLastSeat | RivalGets503 | RivalIsASecondClick => capacity,
        PairAfterTheLastSeat => capacity + 1,
    };
    for buyer in 0..capacity + 2 {
        let response = match pattern {
            _ if buyer < capacity => PurchaseResponse::parse(201, false, None, b"{}"),
            RivalGets503 if buyer == overlapping_buyer => PurchaseResponse::parse(503, false, Some(1), b"{}"),
            RivalIsASecondClick if buyer == overlapping_buyer => {
                PurchaseResponse::parse(201, true, None, b"{}")
            }
            _ => PurchaseResponse::parse(409, false, None, br#"{"type": "/problems/sold-out"}"#),
        };
        let mut sent_ms = u64::from(buyer) * LATENCY_MS;
        if buyer == overlapping_buyer {
            sent_ms -= rng.random_range(1..=LATENCY_MS);
        }
        records.push(record(plan, buyer * events + event, sent_ms, response));
    }
    records
}

#[test]
fn a_double_click_counts_only_if_its_clicks_overlap_and_one_gets_a_ticket() {
    let plan = Plan::new(RunId::named("a"), Strategy::Raft);
    let response = |status, slug| {
        PurchaseResponse::parse(status, false, None, format!(r#"{{"type": "{slug}"}}"#).as_bytes())
    };
    let sale = response(201, "");
    let sold_out = response(409, "sold-out");
    let in_progress = response(409, "purchase-in-progress");
    let busy = response(503, "busy");
    let replay = PurchaseResponse { replayed: true, ..sale.clone() };

    // Buyer 0 sends the first request at 0 ms.
    let cases = [
        // (both responses, buyer of the second request, when it is sent, expected double clicks)
        ([&sale, &sale], 0, 9, 1),
        ([&in_progress, &sale], 0, 0, 1),
        ([&replay, &sale], 0, 0, 1),
        ([&replay, &replay], 0, 0, 0),
        ([&sale, &sale], 0, 10, 0),
        ([&sale, &sale], 1, 0, 0),
        ([&sale, &busy], 0, 0, 0),
        ([&sale, &sold_out], 0, 0, 0),
        ([&sold_out, &in_progress], 0, 0, 0),
    ];
    for ([first, second], second_buyer, second_sent_ms, expected) in cases {
        let records =
            [record(&plan, 0, 0, first.clone()), record(&plan, second_buyer, second_sent_ms, second.clone())];
        assert_eq!(contention(&plan, records.to_vec()).double_clicks, expected, "{records:?}");
    }
}

#[test]
fn an_event_is_contested_only_if_concurrent_buyers_outnumber_its_remaining_seats() {
    use Pattern::*;
    for seed in 0..300 {
        let mut rng = StdRng::seed_from_u64(seed);
        let events = rng.random_range(1..5);
        let capacity = rng.random_range(2..9);
        let plan = Plan { events, capacity, ..Plan::new(RunId::named("a"), Strategy::Raft) };
        let patterns = [
            OneByOne,
            PairWithSeatsForBoth,
            PairAtTheLastSeat,
            PairAfterTheLastSeat,
            RivalGets503,
            RivalIsASecondClick,
        ];
        let patterns: Vec<_> = (0..events).map(|_| patterns[rng.random_range(0..6)]).collect();

        let mut records = Vec::new();
        // All events sell at the same times, so buyers of different events always overlap.
        for (event, &pattern) in (0..).zip(&patterns) {
            records.extend(records_of_event(&plan, event, pattern, &mut rng));
        }
        records.shuffle(&mut rng);

        let expected = patterns.iter().filter(|pattern| **pattern == PairAtTheLastSeat).count();
        assert_eq!(contention(&plan, records).last_seats, expected, "seed {seed}: {patterns:?}");
    }
}

fn contention(plan: &Plan, records: Vec<Record>) -> Contention {
    let audits = plan.event_ids().into_iter().map(|event_id| AuditReport { event_id, ..audit(plan, 0) });
    Contention::of(&Evidence {
        events: new_events(audits),
        ..Evidence::new(plan, Race::LastSeat, Burst::of(records))
    })
}

#[test]
fn carts_compete_only_if_they_fit_separately_but_not_together() {
    let plan = Plan { capacity: 5, ..Plan::new(RunId::named("a"), Strategy::Raft) };
    // The first of two overlapping carts gets its seats.
    for (quantities, expected) in [([3, 3], 1), ([5, 1], 1), ([3, 2], 0), ([1, 6], 0)] {
        let records = (0..).zip(quantities).map(|(buyer, quantity)| {
            let line = Line { event_id: plan.event_id(0), quantity: Quantity::try_from(quantity).unwrap() };
            let response = if buyer == 0 { response(201, None) } else { response(409, Some("sold-out")) };
            Record { items: [line].into(), ..record(&plan, buyer, buyer.into(), response) }
        });
        assert_eq!(contention(&plan, records.collect()).last_seats, expected, "{quantities:?}");
    }
}

#[test]
fn a_purchase_does_not_compete_with_its_own_repeat() {
    let plan = Plan { capacity: 1, ..Plan::new(RunId::named("a"), Strategy::Raft) };
    for (second_id, expected) in [("p-1", 0), ("p-2", 1)] {
        let sale = |id| PurchaseResponse { purchase_id: PurchaseId::parse(id).ok(), ..response(201, None) };
        let records = vec![record(&plan, 0, 0, sale("p-1")), record(&plan, 0, 1, sale(second_id))];
        assert_eq!(contention(&plan, records).last_seats, expected);
    }
}

#[test]
fn the_last_seats_of_an_earlier_event_are_those_that_it_had_left() {
    for (sold_before, returned, expected) in [(98, 0, 1), (0, 0, 0), (98, 2, 1)] {
        let mut evidence = correct_round(Strategy::Raft);
        evidence.plan.capacity = 100;
        let before = Baseline::Audited(Box::new(audit(&evidence.plan, sold_before)));
        let after = AuditReport { returned, ..audit(&evidence.plan, sold_before + 2) };
        evidence.events = Some(vec![AuditedEvent { before, after }]);
        assert_eq!(Contention::of(&evidence).last_seats, expected);
    }
}

#[test]
fn buyers_compete_only_for_a_seat_that_is_free_and_that_one_of_them_gets() {
    let plan = Plan { capacity: 1, ..Plan::new(RunId::named("a"), Strategy::Raft) };
    // (when each buyer sends and whether it gets the seat, returned seats, expected). A request takes 10 ms.
    let cases: [(&[_], _, _); _] = [
        (&[(0, true), (1, false)], 1, 1),
        (&[(0, true), (20, true), (21, false)], 1, 1),
        (&[(0, true), (20, false), (21, false), (40, true)], 1, 0),
        // Two carts fail for another event's seats.
        (&[(0, false), (1, false), (20, true)], 0, 0),
    ];
    for (buyers, returned, expected) in cases {
        let records = (0..).zip(buyers).map(|(buyer, &(sent_ms, has_seat))| {
            let response = if has_seat { response(201, None) } else { response(409, Some("sold-out")) };
            record(&plan, buyer, sent_ms, response)
        });
        let evidence = Evidence {
            events: new_events([AuditReport { event_id: plan.event_id(0), returned, ..audit(&plan, 0) }]),
            ..Evidence::new(&plan, Race::LastSeat, Burst::of(records.collect()))
        };
        assert_eq!(Contention::of(&evidence).last_seats, expected, "{buyers:?}");
    }
}
