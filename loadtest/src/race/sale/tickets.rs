//! [`Tickets`]: adds up what a round has sold. The responses give a lowest and a highest number: "Oversold"
//! must be true of the lowest, and "No oversell" of the highest. With a count, they must agree with it.

use std::collections::BTreeMap;

use super::TicketCount;
use crate::race::finding::{Disagreement, Doubt};
use crate::race::plan::{Plan, SeatFields};
use crate::race::responses::seats::{self, SharedSeat};
use crate::race::responses::{Kind, Reading, Readings, Step};

pub(in crate::race) struct Tickets {
    pub(in crate::race) least: i64,
    pub(in crate::race) most: i64,
    /// The purchases that have tickets.
    pub(super) purchases_least: i64,
    pub(super) purchases_most: i64,
    /// The seats that repeats took.
    pub(in crate::race) second_tickets: i64,
    /// A seat that was certainly sold to several buyers.
    pub(in crate::race) shared_seat: Option<SharedSeat>,
    pub(in crate::race) disagreement: Option<Disagreement>,
    pub(in crate::race) doubt: Option<Doubt>,
}

impl Tickets {
    pub(super) fn by_count(plan: &Plan, count: TicketCount, readings: &Readings, early: &Readings) -> Self {
        let TicketCount { rise: tickets, second_tickets, was_late, .. } = count;
        let sales = readings.of_kind(&[Kind::Sale]);
        let sure = sales.seats() + second_tickets;
        let later = readings.only(|it| match it.step {
            Step::First | Step::Repeat | Step::CartRepeat => false,
            Step::LateRetry if it.kind == Kind::SameTicket => false,
            // After a lost payment reply, a shop may reject the buyer for now, and issue the ticket later.
            Step::LostReply => true,
            _ => it.kind != Kind::Refusal,
        });
        let possible = early.buyers() + second_tickets + later.seats();

        // The count must show that all unclear responses have a ticket, or none. An error that the last buyer
        // also gets is ignored.
        let last = readings.last_buyer().map(|it| it.order.buyer);
        let errors = readings.only(|it| it.is_lost() && Some(it.order.buyer) == last);
        let is_unclear =
            |it: &Reading| it.kind == Kind::Unknown && !errors.any(|error| error.shape == it.shape);
        let unclear = readings.only(is_unclear);
        let with_unclear =
            readings.only(|it| it.kind == Kind::Sale || is_unclear(it)).seats_of_buyers() + second_tickets;
        // A shop may fill the last cart in part. More missing seats could hide an oversell.
        let is_last_cart_short =
            tickets == sure - 1 && unclear.is_empty() && sales.last().is_some_and(|it| it.is_cart());
        let agrees = tickets == sure || is_last_cart_short || (with_unclear..=possible).contains(&tickets);
        let disagreement = Disagreement {
            tickets,
            sales: sales.count(),
            seats_wanted: sales.seats(),
            unclear_buyers: unclear.buyers(),
        };

        let is_too_high = tickets > possible;
        let doubt = match () {
            () if is_too_high => Some(Doubt::CountTooHigh(disagreement)),
            () if tickets < 0 => Some(Doubt::CountFell),
            () if tickets < plan.seats => Some(Doubt::CountTooLow {
                rise: tickets,
                misses_sales: sure > tickets,
                may_be_queued: was_late || readings.any(|it| it.kind == Kind::Order),
                declined: declined(readings),
            }),
            () if agrees => None,
            () => Some(Doubt::CountDiffers {
                disagreement,
                was_late,
                unclear: about_unknown(&unclear).map(Box::new),
            }),
        };
        Self {
            least: if is_too_high { sales.count() } else { tickets },
            most: if is_too_high || is_last_cart_short { tickets } else { tickets.max(sure) },
            purchases_least: sales.count() + second_tickets,
            purchases_most: (early.buyers() + second_tickets + purchases(&later)).min(tickets.max(sure)),
            second_tickets: if is_too_high { 0 } else { second_tickets },
            shared_seat: shared_seat(plan, &sales).filter(|_| agrees && !is_too_high),
            disagreement: (!agrees).then_some(disagreement),
            doubt,
        }
    }

    pub(super) fn by_responses(plan: &Plan, readings: &Readings, is_sold_out: bool) -> Self {
        let sure = readings.of_kind(&[Kind::Sale, Kind::SecondTicket]);
        let possible =
            readings.only(|it| !matches!(it.kind, Kind::Refusal | Kind::Retried | Kind::SameTicket));
        let most = possible.seats();
        let may_oversell = most > plan.seats || chosen_twice(plan, &possible).is_some();
        let unknown = readings.of_kind(&[Kind::Unknown]);
        let doubt = match () {
            () if unknown.any(|it| it.is_lost()) => about_unknown(&unknown),
            () if may_oversell && readings.any(|it| it.kind == Kind::Order) => Some(Doubt::DecidesLater),
            () if !is_sold_out => Some(Doubt::NeverSoldOut),
            () if most < plan.seats => {
                Some(Doubt::TooFewSales { tickets: most, declined: declined(readings) })
            }
            () if !may_oversell => None,
            () if !unknown.is_empty() => about_unknown(&unknown),
            () if sure.seats() > plan.seats => Some(Doubt::CartTooLarge { seats_wanted: sure.seats() }),
            () => Some(Doubt::NoId),
        };

        // If the shop is sold out with fewer buyers than seats, the repeats have taken the others.
        let (unclear_repeats, second_tickets) = match doubt {
            None => (readings.of_kind(&[Kind::UnclearRepeat]).count(), most - possible.seats_of_buyers()),
            Some(_) => (0, readings.of_kind(&[Kind::SecondTicket]).seats()),
        };
        // A shop may fill a cart in part, so a sale proves only one seat.
        let least = sure.count() + unclear_repeats;
        Self {
            least,
            most,
            purchases_least: least,
            purchases_most: purchases(&possible),
            second_tickets,
            shared_seat: shared_seat(plan, &sure),
            disagreement: None,
            doubt,
        }
    }
}

/// An error or a rejection after a lost payment reply counts only as a held seat.
fn purchases(readings: &Readings) -> i64 {
    readings.only(|it| it.step != Step::LostReply || !(it.is_lost() || it.kind == Kind::Refusal)).count()
}

fn declined(readings: &Readings) -> i64 {
    readings.only(|it| it.is_declined()).buyers()
}

fn about_unknown(unknown: &Readings) -> Option<Doubt> {
    match unknown.only(|it| it.is_lost()).buyers() {
        0 => unknown.first().map(|_| Doubt::Unclassified),
        buyers => Some(Doubt::UnknownOutcomes { buyers }),
    }
}

fn shared_seat(plan: &Plan, sales: &Readings) -> Option<SharedSeat> {
    let is_named = matches!(plan.seat_fields, SeatFields::Named(_));
    is_named.then(|| seats::most_shared(sales)).flatten().or_else(|| chosen_twice(plan, sales))
}

/// Returns a seat that the buyers of several of these responses have chosen.
fn chosen_twice(plan: &Plan, sales: &Readings) -> Option<SharedSeat> {
    let mut choices = BTreeMap::<i64, usize>::new();
    sales
        .iter()
        .filter(|_| plan.has_named_seats)
        .for_each(|sale| *choices.entry(sale.order.seat).or_default() += 1);
    let (seat, buyers) = choices.into_iter().find(|(_, buyers)| *buyers > 1)?;
    Some(SharedSeat { field: String::new(), seat: seat.to_string(), buyers })
}
