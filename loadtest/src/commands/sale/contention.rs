//! Detects whether a sale had enough contention to test for overselling and double charges.
//!
//! A shop with spare seats cannot oversell, and sequential buyers need no lock. So a sale is a real test only
//! if buyers *competed* for an event's last seats: at some moment, more purchases were in flight than seats
//! were left. Likewise, a double click tests the protection only if its two requests overlap.

use std::collections::HashMap;

use buyers::{Burst, Plan, Record, Request};

use crate::drive_goose::purchases::{is_error, is_sale};

/// Counts the events whose last seats were contested.
pub(super) fn contested(plan: &Plan, sent: &Burst) -> usize {
    let mut events = vec![Vec::new(); plan.events as usize];
    // Ignore replays, and failed requests, which may never have reached inventory.
    let has_competed =
        |it: &Request| !it.answer.replayed && (it.answer.is_completed() || it.answer.is_sold_out());
    // Requests sent after the last ticket cannot compete. In a long sale, these are the majority.
    let tickets = sent.requests().filter(|it| is_sale(it.answer));
    let last_ticket_ms = tickets.map(|it| it.answered_ms()).fold(0.0, f64::max);
    for record in sent.requests().filter(has_competed).filter(|it| it.sent_ms < last_ticket_ms) {
        let moments = &mut events[(record.index % plan.events) as usize];
        let tickets = if record.answer.is_completed() { 1 } else { 0 };
        moments.push(Moment { at_ms: record.sent_ms, in_flight_delta: 1, tickets: 0 });
        moments.push(Moment { at_ms: record.answered_ms(), in_flight_delta: -1, tickets });
    }
    for moments in &mut events {
        // On a tie, responses sort first, so that back-to-back requests do not overlap.
        moments.sort_by(|a, b| a.at_ms.total_cmp(&b.at_ms).then(a.in_flight_delta.cmp(&b.in_flight_delta)));
    }
    events.iter().filter(|moments| is_contested(moments, plan.capacity)).count()
}

/// The start or end of a request for one event.
#[derive(Clone)]
struct Moment {
    at_ms: f64,
    in_flight_delta: i64,
    tickets: i64,
}

/// Whether in-flight purchases ever outnumbered the remaining seats. `moments` must be sorted by time.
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
    for second in records.iter().filter(|it| !is_error(&it.answer) && !it.answer.is_sold_out()) {
        let Some(first) = first_clicks.insert(second.index, second) else { continue };
        let overlap = first.sent_ms < second.answered_ms() && second.sent_ms < first.answered_ms();
        if overlap && (is_sale(&first.answer) || is_sale(&second.answer)) {
            count += 1;
        }
    }
    count
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use buyers::{Answer, RunId};
    use rand::rngs::StdRng;
    use rand::seq::SliceRandom as _;
    use rand::{RngExt as _, SeedableRng as _};
    use ticketing_types::Strategy;

    use super::*;

    /// How the buyers of one event arrive.
    #[derive(Debug, Clone, Copy, PartialEq)]
    enum Pattern {
        OneByOne,
        PairWithSeatsForBoth,
        PairAtTheLastSeat,
        PairAfterTheLastSeat,
        RivalIsTurnedAway,
        RivalIsASecondClick,
    }

    #[test]
    fn a_double_click_counts_only_if_its_clicks_overlap_and_one_gets_a_ticket() {
        let plan = Plan::new(RunId::named("a"), Strategy::Raft);
        let answer =
            |status, slug| Answer::parse(status, false, None, format!(r#"{{"type": "{slug}"}}"#).as_bytes());
        let [sale, sold_out, waits, busy] = [
            answer(201, ""),
            answer(409, "sold-out"),
            answer(409, "purchase-in-progress"),
            answer(503, "busy"),
        ];
        for (answers, second_buyer, second_sent_ms, tested) in [
            ([&sale, &sale], 0, 9, 1),
            ([&waits, &sale], 0, 0, 1),
            ([&sale, &sale], 0, 10, 0),
            ([&sale, &sale], 1, 0, 0),
            ([&sale, &busy], 0, 0, 0),
            ([&sale, &sold_out], 0, 0, 0),
            ([&sold_out, &waits], 0, 0, 0),
        ] {
            let record = |buyer, sent_ms, answer: &Answer| {
                let [sent, latency] = [sent_ms, 10].map(Duration::from_millis);
                Record::new(&plan.burst_order(buyer), 0, sent, latency, answer.clone())
            };
            let records = [record(0, 0, answers[0]), record(second_buyer, second_sent_ms, answers[1])];
            assert_eq!(double_clicks(&records), tested, "{records:?}");
        }
    }

    #[test]
    fn an_event_is_contested_only_if_concurrent_buyers_outnumber_its_remaining_seats() {
        use Pattern::*;
        for seed in 0..300 {
            let mut random = StdRng::seed_from_u64(seed);
            let (events, capacity) = (random.random_range(1..5), random.random_range(2..9));
            let plan = Plan { events, capacity, ..Plan::new(RunId::named("a"), Strategy::Raft) };
            let patterns = [
                OneByOne,
                PairWithSeatsForBoth,
                PairAtTheLastSeat,
                PairAfterTheLastSeat,
                RivalIsTurnedAway,
                RivalIsASecondClick,
            ];
            let patterns: Vec<_> = (0..events).map(|_| patterns[random.random_range(0..6)]).collect();
            let mut records = Vec::new();
            // All events sell at the same times, so buyers of different events always overlap.
            for (event, &pattern) in (0..).zip(&patterns) {
                let early = match pattern {
                    OneByOne => u32::MAX,
                    PairWithSeatsForBoth => random.random_range(1..capacity),
                    PairAtTheLastSeat | RivalIsTurnedAway | RivalIsASecondClick => capacity,
                    PairAfterTheLastSeat => capacity + 1,
                };
                for n in 0..capacity + 2 {
                    let answer = match pattern {
                        _ if n < capacity => Answer::parse(201, false, None, b"{}"),
                        RivalIsTurnedAway if n == early => Answer::parse(503, false, Some(1), b"{}"),
                        RivalIsASecondClick if n == early => Answer::parse(201, true, None, b"{}"),
                        _ => Answer::parse(409, false, None, br#"{"type": "/problems/sold-out"}"#),
                    };
                    let sent = u64::from(n) * 10 - if n == early { random.random_range(1..=10) } else { 0 };
                    let [sent, latency] = [sent, 10].map(Duration::from_millis);
                    records.push(Record::new(
                        &plan.burst_order(n * events + event),
                        0,
                        sent,
                        latency,
                        answer,
                    ));
                }
            }
            records.shuffle(&mut random);
            let expected = patterns.iter().filter(|pattern| **pattern == PairAtTheLastSeat).count();
            assert_eq!(contested(&plan, &Burst::of(records)), expected, "seed {seed}: {patterns:?}");
        }
    }
}
