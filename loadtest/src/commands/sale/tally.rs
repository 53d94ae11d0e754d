//! [`Tally`]: running counts of a sale's tickets, double charges and errors, based on its responses.

use std::collections::HashSet;

use buyers::{Plan, Record};

use crate::send::purchases::{is_error, is_sale};

pub(super) struct Tally {
    /// The number of responses added. Callers may skip "sold out", which affects no other count.
    pub(super) responses: usize,
    pub(super) tickets: u64,
    /// Tickets beyond their event's capacity. This can be positive while other events still have seats.
    pub(super) oversold: u64,
    /// Buyers whose second click became a second purchase.
    pub(super) double_charged: u64,
    pub(super) errors: u64,
    pub(super) last_error: Option<String>,
    /// Seats per event.
    capacity: u64,
    tickets_per_event: Vec<u64>,
    buyers_with_ticket: HashSet<u32>,
}

impl Tally {
    pub(super) fn new(plan: &Plan) -> Self {
        Self {
            responses: 0,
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

    pub(super) fn add(&mut self, record: &Record) {
        let Record { index: buyer, items, response, .. } = record;
        self.responses += 1;
        if is_sale(response) {
            // Buyer `n` wants event `n mod events`.
            let event = *buyer as usize % self.tickets_per_event.len();
            let seats = u64::from(items[0].quantity.get());
            self.tickets_per_event[event] += seats;
            self.tickets += seats;
            self.oversold += self.tickets_per_event[event].saturating_sub(self.capacity).min(seats);
            let is_first_ticket = self.buyers_with_ticket.insert(*buyer);
            if !is_first_ticket {
                self.double_charged += 1;
            }
        } else if is_error(response) {
            self.errors += 1;
            self.last_error = Some(response.label());
        }
    }

    /// Returns the total capacity of all events.
    pub(super) fn seats(&self) -> u64 {
        self.capacity * self.tickets_per_event.len() as u64
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use buyers::{PurchaseResponse, RunId};
    use ticketing_types::Strategy;

    use super::*;

    #[test]
    fn a_second_click_is_a_double_charge_only_if_it_became_a_purchase() {
        let plan = Plan::new(RunId::named("a"), Strategy::Raft);
        let sale = PurchaseResponse::parse(201, false, None, b"{}");
        let replay = PurchaseResponse { replayed: true, ..sale.clone() };
        let in_progress =
            PurchaseResponse::parse(409, false, Some(1), br#"{"type": "/problems/purchase-in-progress"}"#);
        let unavailable = PurchaseResponse::parse(503, false, Some(1), b"{}");
        let cases = [
            // (response to the second click, tickets, double charges, errors)
            (sale.clone(), 2, 1, 0),
            (replay, 1, 0, 0),
            (in_progress, 1, 0, 0),
            (unavailable, 1, 0, 1),
        ];

        for (second_click, tickets, double_charged, errors) in cases {
            let mut tally = Tally::new(&plan);
            for response in [second_click.clone(), sale.clone()] {
                tally.add(&Record::new(&plan.burst_order(7), 0, Duration::ZERO, Duration::ZERO, response));
            }

            assert_eq!(tally.tickets, tickets, "{second_click:?}");
            assert_eq!(tally.double_charged, double_charged, "{second_click:?}");
            assert_eq!(tally.errors, errors, "{second_click:?}");
        }
    }
}
