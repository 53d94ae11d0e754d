//! Some buyers send their purchase twice, with one idempotency key. None may get a second ticket.

use super::Case;
use crate::race::client::{Buyer, Responses, Retries};
use crate::race::finding::{Doubt, Fault, Finding, Proof, Skip};
use crate::race::plan::{Plan, RoundKind};
use crate::race::responses::{Kind, Readings, Step};
use crate::race::round::{Round, is_only_declined};
use crate::race::sale::Sale;

/// Its evidence is its buyers' responses, and the ticket count after them.
pub(super) struct Repeats;

impl Case for Repeats {
    fn needs(&self, plan: &Plan, _: RoundKind) -> Result<i64, Skip> {
        if plan.twice == 0 { Err(Skip::NoRepeats) } else { Ok(0) }
    }

    fn send(&mut self, round: &mut Round) -> anyhow::Result<()> {
        // The case `second_click` takes the last turn.
        for turn in 1..round.plan.repeaters {
            if round.may_repeat {
                take_turn(round, turn, 0)?;
            }
        }
        Ok(())
    }

    fn judge(&self, sale: &Sale) -> Finding {
        let Sale { readings, early, .. } = sale;
        let has_count = sale.record.tickets.is_some();
        if sale.tickets.second_tickets > 0 {
            let shows_one_id = has_count
                && !readings.any(|it| it.kind == Kind::SecondTicket)
                && readings.any(|it| it.repeats_id);
            return Finding::Fail(Fault::SecondTicket { shows_one_id, was_in_flight: false });
        }

        // An oversell leaves the total open, but the responses to the repeats may still be clear.
        let own = readings.at(&[Step::First, Step::Repeat, Step::CartRepeat]);
        let is_clear = !has_count
            && !own.any(|it| {
                matches!(it.kind, Kind::Unknown | Kind::Order | Kind::UnclearRepeat | Kind::Retried)
            });
        let was_repeated =
            early.any(|first| own.any(|it| it.order.buyer == first.order.buyer && it.index != first.index));
        match sale.doubt.clone().filter(|doubt| !(*doubt == Doubt::OversoldInexactly && is_clear)) {
            Some(doubt) => Finding::unknown(doubt),
            // A second order may hold a seat, and never reach the count.
            None if sale.plan.confirms() && own.any(|it| it.kind == Kind::SecondTicket) => {
                Finding::unknown(Doubt::SecondOrder)
            }
            None if was_repeated => Finding::Pass(Proof::NoSecondTicket { may_charge_twice: false }),
            None => Finding::unknown(Doubt::NotRepeated),
        }
    }
}

/// Returns the repeats that may have taken a seat.
pub(super) fn suspects(readings: &Readings) -> Readings {
    readings.of_kind(&[Kind::SecondTicket, Kind::UnclearRepeat])
}

/// One buyer repeats its purchase, and spreads this many more copies. If a repeat seems to take a seat, no
/// further buyer follows.
pub(super) fn take_turn(round: &mut Round, turn: i64, copies: i64) -> anyhow::Result<()> {
    let Plan { repeaters, seats, .. } = *round.plan;
    round.may_repeat = false;
    let buyer = round.early_buyer();
    let responses = round.until_accepted(
        buyer,
        |round, buyer| buy_twice(round, buyer, turn, copies),
        is_only_declined,
    )?;
    round.examples.extend(responses);
    round.confirm_orders()?;
    let readings = round.read_with(&Vec::new());
    if !readings.any(|it| it.is_success()) {
        return Ok(());
    }
    round.has_keys = readings.any(|it| it.repeats_id);

    let buyers = round.early_buyers;
    let is_done = if let Some(counter) = &round.tickets {
        // To save time, only two turns wait. The last one sees each ticket that a queue has delayed.
        if turn == 1 || turn == repeaters || counter.read()? > buyers {
            round.count_second_tickets(buyers)?;
        }
        round.second_tickets > 0
    } else {
        let suspects = suspects(&readings);
        // An id shows only beside that of another buyer.
        if buyers > 1 {
            round.second_tickets = suspects.only(|it| !it.repeats_id).count();
        }
        // If one id is equal and another differs, only the refusals will explain why. That is worth one more
        // turn.
        let can_spare_seats = suspects.len() == 1 && buyers + 3 < seats;
        suspects.any(|it| !it.repeats_id || !can_spare_seats)
    };
    round.may_repeat = !is_done;
    round.taken = readings.only(|it| it.is_success()).buyers() + round.second_tickets;
    Ok(())
}

fn buy_twice(round: &mut Round, buyer: Buyer, turn: i64, spread: i64) -> anyhow::Result<Responses> {
    let Plan { repeaters, seats, .. } = *round.plan;
    let retries = Retries::usual(false);
    let purchase = round.client.prepare(buyer.clone())?;
    // The first of several buyers waits for its response, as in a retry. The others click twice.
    let clicks = vec![&purchase; if turn == 1 && repeaters > 1 { 1 } else { 2 }];
    let meeting_point = (clicks.len() > 1).then_some("the same purchase twice");

    // A first burst of one buyer could show no lost update, so that buyer comes now.
    let mut copies =
        if turn == repeaters && seats - round.early_buyers == 2 && round.kind != RoundKind::AllSeats {
            let other = round.early_buyer();
            let other = round.client.prepare(other)?;
            let mut copies =
                round.client.send(&[&clicks[..], &[&other]].concat(), Step::First, meeting_point)?;
            let of_other = round.client.retry(&other, copies.split_off(clicks.len()), retries)?;
            round.examples.extend(of_other);
            Some(copies).filter(|copies| copies.iter().any(|it| it.is_success())).unwrap_or_default()
        } else if spread > 0 {
            round.client.send_spread(&purchase, spread as u32, meeting_point)?
        } else {
            Vec::new()
        };
    if copies.is_empty() {
        copies = round.client.send(&clicks, Step::First, meeting_point)?;
    }
    let first_retries = if round.early_buyers == 1 { Retries { max: 1, ..retries } } else { retries };
    let mut responses = round.client.retry(&purchase, copies, first_retries)?;

    let forms = Vec::from_iter(responses.iter().filter(|it| it.is_success()).map(|it| it.form.clone()));
    // Also after a double click: the shop may have refused one copy only because the other was in progress.
    if forms.first() != forms.get(1) {
        responses.extend(round.client.send_retrying(&purchase, Step::Repeat, retries)?);
    }
    if !forms.is_empty() {
        round.repeater.get_or_insert(buyer);
    }
    Ok(responses)
}
