//! [`Sale`]: the totals of a finished round. Each case checks them besides its own evidence.

mod tickets;

use std::collections::{HashMap, HashSet};

use regex::regex;

pub(super) use self::tickets::Tickets;
use super::client::Responses;
use super::finding::{Doubt, Redirected};
use super::payment_proxy::Call;
use super::plan::{Plan, RoundKind};
use super::responses::{Kind, Readings, Step, one_line};

/// What a round has seen, apart from the evidence of its cases.
#[derive(Default)]
pub(super) struct Record {
    pub(super) responses: Responses,
    pub(super) mishaps: Vec<Doubt>,
    pub(super) tickets: Option<TicketCount>,
    pub(super) charges: Option<Result<ChargeCount, String>>,
    pub(super) calls: Vec<Call>,
    pub(super) first_payment: FirstPayment,
    pub(super) has_unpaid_order: bool,
    /// Whether a hold from the final burst may have expired before the last buyer came.
    pub(super) has_outlasted_hold: bool,
}

#[derive(Debug, Clone, Copy, Default)]
pub(super) struct TicketCount {
    pub(super) before: i64,
    pub(super) after: i64,
    /// Without what the cases have set aside, and with the seats of an unconfirmed order.
    pub(super) rise: i64,
    pub(super) before_burst: i64,
    pub(super) second_tickets: i64,
    /// Whether tickets appeared after their responses.
    pub(super) was_late: bool,
}

#[derive(Debug, Clone, Copy)]
pub(super) struct ChargeCount {
    pub(super) rise: i64,
    /// The purchases of a correct shop.
    pub(super) expected: i64,
    /// 1 if an order was left unconfirmed, and should have no charge.
    pub(super) uncharged: i64,
    /// Whether a case has waited for the refund of an extra charge.
    pub(super) has_awaited_refunds: bool,
}

/// What the proxy saw of the first purchase.
#[derive(Default)]
pub(super) struct FirstPayment {
    pub(super) calls: Vec<Call>,
    pub(super) is_charged: bool,
}

/// How the charges compare with the purchases that have tickets.
#[derive(Debug, Clone)]
pub(super) enum Money {
    Right { charges: i64 },
    Over { charges: i64, purchases: i64 },
    Unclear(Doubt),
}

pub(super) struct Sale<'a> {
    pub(super) plan: &'a Plan,
    pub(super) kind: RoundKind,
    pub(super) record: &'a Record,
    pub(super) readings: Readings,
    /// The responses to the first buyer and to those who repeat, without the refusals.
    pub(super) early: Readings,
    pub(super) tickets: Tickets,
    pub(super) has_succeeded: bool,
    pub(super) is_oversold: bool,
    pub(super) is_exact: bool,
    /// The buyers who lost a payment reply and got no ticket, but whose seats stayed held. The shop may be
    /// holding them until it learns the payment's outcome.
    pub(super) held_seats: i64,
    /// Why the round did not go as planned.
    pub(super) mishap: Option<Doubt>,
    /// That, or why the number of tickets is open.
    pub(super) doubt: Option<Doubt>,
}

impl<'a> Sale<'a> {
    pub(super) fn new(plan: &'a Plan, kind: RoundKind, record: &'a Record) -> Self {
        let purchases = Vec::from_iter(record.responses.iter().filter(|it| it.step != Step::Return).cloned());
        let mut readings = Readings::of(&purchases);
        let is_sold_out = readings.is_sold_out();
        doubt_successes(&mut readings, plan);
        let early = readings.at(&[Step::First, Step::Repeat]).only(|it| it.kind != Kind::Refusal);
        let mut tickets = match record.tickets {
            Some(count) => Tickets::by_count(plan, count, &readings, &early),
            None => Tickets::by_responses(plan, &readings, is_sold_out),
        };

        let mut mishap = record.mishaps.first().cloned();
        // Some shops refuse with a 500.
        if let Some(last) = readings.last().filter(|it| it.is_lost() && it.status != 500)
            && readings.any(|it| !it.is_lost())
        {
            mishap = Some(Doubt::StoppedResponding(one_line(&last.text, 140)));
            tickets.disagreement = None;
        }
        let mut is_oversold = tickets.least > plan.seats || tickets.shared_seat.is_some();
        if is_oversold
            && record.has_outlasted_hold
            && readings.any(|it| it.step == Step::LateBuyer && it.kind == Kind::Sale)
        {
            (is_oversold, mishap) = (false, Some(Doubt::HoldTooShort));
        }
        let is_exact = mishap.is_none() && tickets.least == tickets.most;
        let has_succeeded =
            readings.any(|it| it.is_success() && !matches!(it.kind, Kind::Refusal | Kind::Retried));

        let lossy = readings.at(&[Step::LostReply]);
        let unsold = plan.seats - readings.of_kind(&[Kind::Sale, Kind::SecondTicket]).seats();
        let with_ticket = lossy.only(|it| it.is_success() && it.kind != Kind::Refusal);
        let held_seats = (lossy.buyers() - with_ticket.buyers()).min(unsold).max(0);

        // A reset check has no burst that a redirect could spread out.
        let moved = readings.iter().find_map(|it| it.moved.clone()).filter(|_| kind != RoundKind::ResetCheck);
        let doubt = mishap.clone().or(moved.map(|to| Doubt::Redirected(Redirected::Purchases, to))).or_else(
            || match () {
                () if is_oversold => (!is_exact).then_some(Doubt::OversoldInexactly),
                () if !has_succeeded => Some(why_no_success(&readings)),
                () if held_seats > 0 && tickets.doubt.is_some() && tickets.least < plan.seats => {
                    Some(Doubt::HeldSeats { purchases: held_seats })
                }
                () => tickets.doubt.clone(),
            },
        );
        Self {
            plan,
            kind,
            record,
            readings,
            early,
            tickets,
            has_succeeded,
            is_oversold,
            is_exact,
            held_seats,
            mishap,
            doubt,
        }
    }

    /// Whether the responses show when no seat is free. A queue may accept more orders than it has seats.
    pub(super) fn says_sold_out(&self) -> bool {
        self.readings.is_sold_out()
            && self.readings.of_kind(&[Kind::Order]).seats_of_buyers() <= self.plan.seats
    }

    pub(super) fn money(&self) -> Money {
        let unclear = |doubt: Option<&Doubt>| Money::Unclear(doubt.cloned().unwrap_or(Doubt::NoResponse));
        let count = match &self.record.charges {
            // After a timeout or a failed step, a purchase can still be on its way to a ticket or a refund.
            Some(Ok(count)) if self.mishap.is_none() => count,
            Some(Err(error)) if self.mishap.is_none() => {
                return Money::Unclear(Doubt::ChargesNotCounted(error.clone()));
            }
            _ => return unclear(self.doubt.as_ref()),
        };
        // Only a script certainly pays in the confirmation. Another shop may charge late, but for each order.
        let unpaid = if self.plan.script.confirm { count.uncharged } else { 0 };
        let (charges, least, most) = (
            count.rise,
            self.tickets.purchases_least - count.uncharged,
            self.tickets.purchases_most + self.held_seats - unpaid,
        );
        // If the responses leave the purchases open, a correct shop's number is the lowest that sells all
        // seats.
        let purchases = if least == most { most } else { count.expected };
        match () {
            // Only an excess for which the round has waited counts, because the shop may still refund it.
            () if charges > most && (charges > count.expected || count.has_awaited_refunds) => {
                Money::Over { charges, purchases: most }
            }
            () if self.doubt.is_some() => unclear(self.doubt.as_ref()),
            () if charges == purchases => Money::Right { charges },
            () => {
                Money::Unclear(Doubt::ChargesDiffer { charges, least, most, is_too_low: charges < purchases })
            }
        }
    }

    /// Whether the proxy saw a call after this moment that could be a refund: one more on its route than the
    /// later purchases needed.
    pub(super) fn may_have_refunded(&self, since: Moment) -> bool {
        let later = self.readings.only(|it| it.index >= since.responses);
        let purchases = later.of_kind(&[Kind::Sale, Kind::Order, Kind::SecondTicket]).len();
        let usual = by_route(&self.record.first_payment.calls);
        let calls = by_route(&self.record.calls[since.calls..]);
        calls.iter().any(|(route, &calls)| calls > purchases * usual.get(route).copied().unwrap_or_default())
    }
}

/// A point in a round: the number of responses and of payment calls before it.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Moment {
    pub(super) responses: usize,
    pub(super) calls: usize,
}

/// Counts the successful calls of each route. Calls with one key count once.
fn by_route(calls: &[Call]) -> HashMap<&str, usize> {
    let mut seen = HashSet::new();
    let mut counts = HashMap::new();
    for call in calls.iter().filter(|it| it.is_success() && !it.is_read && !it.is_lost) {
        *counts.entry(call.route.as_str()).or_default() +=
            usize::from(call.key.is_none() || seen.insert(call.identity));
    }
    counts
}

/// A success proves no ticket if the shop decides later, or has given the last buyer the same response.
fn doubt_successes(readings: &mut Readings, plan: &Plan) {
    let never_refuses = readings.last_buyer().is_some_and(|last| last.kind == Kind::Sale);
    let kinds = [Kind::Sale, Kind::SecondTicket, Kind::UnclearRepeat, Kind::Unknown];
    for reading in readings.0.iter_mut().filter(|it| it.is_success() && kinds.contains(&it.kind)) {
        if plan.is_queued || (reading.status == 202 && !reading.is_named) {
            reading.kind = Kind::Order;
        } else if never_refuses && !reading.is_named {
            reading.kind = Kind::Unknown;
        }
    }
}

fn why_no_success(readings: &Readings) -> Doubt {
    let lost = readings.only(|it| it.is_lost());
    let Some(first) = lost.first().or(readings.first()) else { return Doubt::NoResponse };
    if let Some(found) = regex!(r"^no response \(the body has more than ([0-9]+ MiB)").captures(&first.text) {
        return Doubt::TooLarge { limit: found[1].to_owned() };
    }
    if !readings.any(|it| it.status != 0) {
        return Doubt::NoResponse;
    }
    let lost_buyers = first.is_lost().then(|| lost.buyers());
    Doubt::NoSuccess {
        buyer: first.order.buyer,
        status: first.status,
        text: one_line(&first.text, 500),
        reason: first.reason,
        lost_buyers,
    }
}
