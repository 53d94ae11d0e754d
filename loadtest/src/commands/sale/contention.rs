//! Detects whether a sale had enough contention to test for overselling and double charges.
//!
//! A shop with spare seats cannot oversell, and sequential buyers need no lock. So a sale is a real test only
//! if buyers *competed* for an event's last seats: at some moment, more purchases were in flight than seats
//! were left. Likewise, a double click tests the protection only if its two requests overlap.

use std::collections::HashMap;

use buyers::{Burst, Plan, Record, Request};

use crate::drive_goose::purchases::{is_error, is_sale};

/// Counts the events whose last seats were contested.
pub(super) fn contested_events(plan: &Plan, sent: &Burst) -> usize {
    // Ignore replays, and failed requests, which may never have reached inventory.
    let has_competed = |request: &Request| {
        !request.answer.replayed && (request.answer.is_completed() || request.answer.is_sold_out())
    };
    // Requests sent after the last ticket cannot compete. In a long sale, these are the majority.
    let tickets = sent.requests().filter(|request| is_sale(request.answer));
    let last_ticket_ms = tickets.map(|request| request.responded_ms()).fold(0.0, f64::max);

    let mut moments_by_event = vec![Vec::new(); plan.events as usize];
    for request in sent.requests().filter(has_competed).filter(|request| request.sent_ms < last_ticket_ms) {
        // Buyer `n` wants event `n mod events`.
        let moments = &mut moments_by_event[(request.index % plan.events) as usize];
        let tickets = if request.answer.is_completed() { 1 } else { 0 };
        moments.push(Moment { at_ms: request.sent_ms, in_flight_delta: 1, tickets: 0 });
        moments.push(Moment { at_ms: request.responded_ms(), in_flight_delta: -1, tickets });
    }
    for moments in &mut moments_by_event {
        // On a tie, responses sort first, so that back-to-back requests do not overlap.
        moments.sort_by(|a, b| a.at_ms.total_cmp(&b.at_ms).then(a.in_flight_delta.cmp(&b.in_flight_delta)));
    }
    moments_by_event.iter().filter(|moments| is_contested(moments, plan.capacity)).count()
}

/// The start or end of a request for one event.
#[derive(Clone)]
struct Moment {
    at_ms: f64,
    in_flight_delta: i64,
    /// 1 at the end of a request that got a ticket, and otherwise 0.
    tickets: i64,
}

/// Whether in-flight purchases outnumbered the free seats before the sellout. `moments` must be sorted.
fn is_contested(moments: &[Moment], capacity: u32) -> bool {
    let mut in_flight = 0;
    let mut seats_left = i64::from(capacity);
    for moment in moments {
        in_flight += moment.in_flight_delta;
        seats_left -= moment.tickets;
        if seats_left > 0 && in_flight > seats_left {
            return true;
        }
    }
    false
}

/// Counts the buyers who got a ticket and whose two clicks overlapped.
pub(super) fn double_clicks(records: &[Record]) -> usize {
    let mut first_clicks = HashMap::new();
    let mut count = 0;
    // A click that found no seat cannot be charged under any charge strategy.
    for second in records.iter().filter(|click| !is_error(&click.answer) && !click.answer.is_sold_out()) {
        // `insert` returns the same buyer's earlier click, if there was one.
        let Some(first) = first_clicks.insert(second.index, second) else { continue };
        let overlap = first.sent_ms < second.responded_ms() && second.sent_ms < first.responded_ms();
        if overlap && (is_sale(&first.answer) || is_sale(&second.answer)) {
            count += 1;
        }
    }
    count
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use buyers::{PurchaseResponse, RunId};
    use rand::rngs::StdRng;
    use rand::seq::SliceRandom as _;
    use rand::{RngExt as _, SeedableRng as _};
    use ticketing_types::Strategy;

    use super::*;

    /// The latency of every request in these tests.
    const LATENCY_MS: u64 = 10;

    fn record(plan: &Plan, buyer: u32, sent_ms: u64, answer: PurchaseResponse) -> Record {
        let sent = Duration::from_millis(sent_ms);
        Record::new(&plan.burst_order(buyer), 0, sent, Duration::from_millis(LATENCY_MS), answer)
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
            let answer = match pattern {
                _ if buyer < capacity => PurchaseResponse::parse(201, false, None, b"{}"),
                RivalGets503 if buyer == overlapping_buyer => {
                    PurchaseResponse::parse(503, false, Some(1), b"{}")
                }
                RivalIsASecondClick if buyer == overlapping_buyer => {
                    PurchaseResponse::parse(201, true, None, b"{}")
                }
                _ => PurchaseResponse::parse(409, false, None, br#"{"type": "/problems/sold-out"}"#),
            };
            let mut sent_ms = u64::from(buyer) * LATENCY_MS;
            if buyer == overlapping_buyer {
                sent_ms -= rng.random_range(1..=LATENCY_MS);
            }
            records.push(record(plan, buyer * events + event, sent_ms, answer));
        }
        records
    }

    #[test]
    fn a_double_click_counts_only_if_its_clicks_overlap_and_one_gets_a_ticket() {
        let plan = Plan::new(RunId::named("a"), Strategy::Raft);
        let answer = |status, slug| {
            PurchaseResponse::parse(status, false, None, format!(r#"{{"type": "{slug}"}}"#).as_bytes())
        };
        let sale = answer(201, "");
        let sold_out = answer(409, "sold-out");
        let in_progress = answer(409, "purchase-in-progress");
        let busy = answer(503, "busy");

        // Buyer 0 sends the first request at 0 ms.
        let cases = [
            // (both responses, buyer of the second request, when it is sent, expected double clicks)
            ([&sale, &sale], 0, 9, 1),
            ([&in_progress, &sale], 0, 0, 1),
            ([&sale, &sale], 0, 10, 0),
            ([&sale, &sale], 1, 0, 0),
            ([&sale, &busy], 0, 0, 0),
            ([&sale, &sold_out], 0, 0, 0),
            ([&sold_out, &in_progress], 0, 0, 0),
        ];
        for ([first, second], second_buyer, second_sent_ms, expected) in cases {
            let records = [
                record(&plan, 0, 0, first.clone()),
                record(&plan, second_buyer, second_sent_ms, second.clone()),
            ];
            assert_eq!(double_clicks(&records), expected, "{records:?}");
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
            assert_eq!(contested_events(&plan, &Burst::of(records)), expected, "seed {seed}: {patterns:?}");
        }
    }
}
