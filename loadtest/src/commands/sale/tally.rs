//! [`Tally`]: running counts of a sale's tickets, double charges and errors, based on its responses.

use std::collections::HashSet;

use buyers::{Plan, Record};

use crate::drive_goose::purchases::{is_error, is_sale};

pub(super) struct Tally {
    /// The number of responses added. Callers may skip "sold out", which affects no other count.
    pub(super) answers: usize,
    pub(super) tickets: u64,
    /// Tickets beyond their event's capacity. This can be positive while other events still have seats.
    pub(super) oversold: u64,
    /// Buyers whose second click became a second purchase.
    pub(super) double_charged: u64,
    pub(super) errors: u64,
    pub(super) last_error: Option<String>,
    capacity: u64,
    tickets_per_event: Vec<u64>,
    buyers_with_ticket: HashSet<u32>,
}

impl Tally {
    pub(super) fn new(plan: &Plan) -> Self {
        Self {
            answers: 0,
            tickets: 0,
            oversold: 0,
            double_charged: 0,
            errors: 0,
            last_error: None,
            capacity: plan.capacity.into(),
            tickets_per_event: vec![0; plan.events as usize],
            buyers_with_ticket: HashSet::new(),
        }
    }

    pub(super) fn add(&mut self, Record { index, answer, .. }: &Record) {
        self.answers += 1;
        if is_sale(answer) {
            // `index` is the buyer's number, and buyer `n` wants event `n mod events`.
            let event = *index as usize % self.tickets_per_event.len();
            self.tickets_per_event[event] += 1;
            self.tickets += 1;
            if self.tickets_per_event[event] > self.capacity {
                self.oversold += 1;
            }
            let is_first_ticket = self.buyers_with_ticket.insert(*index);
            if !is_first_ticket {
                self.double_charged += 1;
            }
        } else if is_error(answer) {
            self.errors += 1;
            self.last_error = Some(answer.label());
        }
    }

    pub(super) fn seats(&self) -> u64 {
        self.capacity * self.tickets_per_event.len() as u64
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use buyers::{Answer, RunId};
    use ticketing_types::Strategy;

    use super::*;

    #[test]
    fn a_second_click_is_a_double_charge_only_if_it_became_a_purchase() {
        let plan = Plan::new(RunId::named("a"), Strategy::Raft);
        let sale = Answer::parse(201, false, None, b"{}");
        for (second_click, counts) in [
            (sale.clone(), (2, 1, 0)),
            (Answer::parse(201, true, None, b"{}"), (1, 0, 0)),
            (Answer::parse(409, false, Some(1), br#"{"type": "/problems/purchase-in-progress"}"#), (1, 0, 0)),
            (Answer::parse(503, false, Some(1), b"{}"), (1, 0, 1)),
        ] {
            let mut tally = Tally::new(&plan);
            for answer in [second_click, sale.clone()] {
                tally.add(&Record::new(&plan.burst_order(7), 0, Duration::ZERO, Duration::ZERO, answer));
            }
            assert_eq!((tally.tickets, tally.double_charged, tally.errors), counts);
        }
    }
}
