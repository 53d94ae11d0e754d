//! Finds what can hide a race, and what else a user should know beside the findings.

use std::collections::{BTreeSet, HashMap, HashSet};

use buyers::Verdict;

use super::finding::{Doubt, Name, Outcome, Remark};
use super::plan::RoundKind;
use super::responses::{Kind, Readings, SoldOut, Step, one_line, seats};
use super::sale::Sale;

pub(super) fn about(sale: &Sale, outcome: &Outcome) -> Vec<Remark> {
    let Sale { plan, readings, .. } = sale;
    let (is_round, is_pass) = (sale.kind != RoundKind::ResetCheck, outcome.verdict() == Verdict::Pass);
    let doubts = outcome.finding(Name::Overselling).doubts();
    let sold_out = SoldOut::in_round(readings);
    let mut remarks = Vec::new();
    let mut add = |applies: bool, remark| remarks.extend(applies.then_some(remark));

    if let Some(count) = sale.record.tickets {
        add(
            is_round,
            Remark::TicketCount {
                before: count.before,
                after: count.after,
                has_unpaid_order: sale.record.has_unpaid_order,
            },
        );
    }
    let has_responded = readings.any(|it| it.status != 0);
    let lacks_sold_text = !plan.sold_text.is_empty() && !readings.any(|it| it.has_sold_text);
    let lacks_refused_text = !plan.refused_text.is_empty() && !readings.any(|it| it.has_refused_text);
    add(has_responded && lacks_sold_text, Remark::MissingText { flag: "--sold-text" });
    add(has_responded && lacks_refused_text, Remark::MissingText { flag: "--refused-text" });
    if let Some(disagreement) = sale.tickets.disagreement {
        let is_told =
            doubts.iter().any(|it| matches!(it, Doubt::CountTooHigh(_) | Doubt::CountDiffers { .. }));
        add(!is_told, Remark::Disagreement(disagreement));
    }

    // The user's text may also match a rejection, such as "booked on the waiting list".
    let matches = readings.of_kind(&[Kind::Sale, Kind::Order]).only(|it| it.is_named && !it.is_cart());
    let has_sold_out = readings.any(|it| it.kind == Kind::Refusal && sold_out.matches(it));
    let has_several_shapes = matches.any(|it| it.shape != matches[0].shape);
    add(!plan.sold_text.is_empty() && has_several_shapes && !has_sold_out, Remark::SoldTextMatchesShapes);

    // nginx's rate limiter responds with 503 by default.
    let throttled = readings
        .only(|it| !it.is_named && (it.status == 429 || (it.status == 503 && it.step != Step::LostReply)));
    let is_told = sale.is_oversold || matches!(doubts, [Doubt::RateLimited { .. }, ..]);
    let statuses = Vec::from_iter(BTreeSet::from_iter(throttled.iter().map(|it| it.status)));
    add(
        is_round && !throttled.is_empty() && !is_told,
        Remark::Throttled { requests: throttled.len(), statuses },
    );

    // In an oversold shop, a lost update explains why a seat came back.
    if is_round && !sale.is_oversold && sale.tickets.doubt.is_none() {
        let buyers = refused_before_sale(readings, &sold_out, plan.has_named_seats);
        add(buyers > 0, Remark::SoldOutTooEarly { buyers });
    }

    let sales = readings.of_kind(&[Kind::Sale]);
    let field = seats::comparable(&sales).first().map(|(_, seat)| one_line(&seat.field, 48));
    add(is_round && is_pass && !plan.has_named_seats, Remark::ComparedSeats { field });
    add(is_round && plan.tickets.is_none() && sale.has_succeeded, Remark::CountedResponses);
    add(is_round && is_pass && plan.seats < plan.twice + 3, Remark::FewSeats);
    remarks
}

/// Counts the buyers who got "sold out", although a purchase that was sent afterwards got the seat.
fn refused_before_sale(readings: &Readings, sold_out: &SoldOut, has_named_seats: bool) -> i64 {
    // With named seats, only a later sale of the same seat shows that it was free.
    let seat = |seat: i64| if has_named_seats { seat } else { 0 };
    let sales = readings.of_kind(&[Kind::Sale]);
    let last_sales = HashMap::<_, _>::from_iter(sales.iter().map(|sale| (seat(sale.order.seat), sale)));
    // The other copy of a double click may have got the ticket.
    let holders = HashSet::<i64>::from_iter(sales.iter().map(|sale| sale.order.buyer));
    let refused = readings.only(|it| {
        let is_before_sale = last_sales
            .get(&seat(it.order.seat))
            .is_some_and(|sale| sale.index > it.index && sale.batch != it.batch);
        // A cart may not fit where a later buyer does, and a lost reply is another reason for a rejection.
        let has_own_reason = it.is_cart() || it.step == Step::LostReply;
        it.kind == Kind::Refusal
            && is_before_sale
            && !has_own_reason
            && !holders.contains(&it.order.buyer)
            && sold_out.matches(it)
    });
    refused.buyers()
}
