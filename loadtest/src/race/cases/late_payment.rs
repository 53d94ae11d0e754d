//! An order has expired or was cancelled, and its seat is sold again. Its confirmation then arrives after
//! all, and must not get a ticket.

use std::mem;

use super::Case;
use super::resale::{self, Released, Resale};
use crate::race::finding::{Doubt, Fault, Finding, Proof, Release, Skip};
use crate::race::orders::{self, Reply};
use crate::race::plan::{Plan, RoundKind};
use crate::race::round::Round;
use crate::race::sale::Sale;

#[derive(Default)]
pub(super) struct LatePayment {
    attempts: Vec<LateConfirmations>,
}

/// The confirmations of the orders that were released before one resale.
pub(in crate::race) struct LateConfirmations {
    /// It shows that no seat was free.
    resale: Resale,
    replies: Vec<Reply>,
    has_first_payment: bool,
    /// How far they raised the ticket count.
    tickets: i64,
}

impl Case for LatePayment {
    fn needs(&self, plan: &Plan, _: RoundKind) -> Result<i64, Skip> {
        match () {
            () if !plan.confirms() => Err(Skip::Flag("--confirm")),
            () if !plan.cancels() && plan.hold.is_none() => Err(Skip::Flag("--hold-seconds")),
            () if plan.tickets.is_none() => Err(Skip::Flag("--count")),
            () => resale::needs(plan),
        }
    }

    fn send(&mut self, round: &mut Round) -> anyhow::Result<()> {
        // The order that was cancelled repeatedly had been paid, so its webhook would only be a duplicate.
        if let Some(order) = round.unpaid.take().filter(|_| round.plan.cancels()) {
            let mut released = Released::new(round, order)?;
            let order = &mut released.order;
            let is_cancelled = resale::can_send(round).is_ok() && {
                let requests = round.client.cancellations(order)?;
                round.client.follow_up_in_turn(order, &requests)?.iter().any(|reply| reply.is_accepted)
            };
            if is_cancelled {
                Resale::run(round, released, Release::Cancellation, false)?;
            } else {
                // Its hold must not expire, and free a seat for the others.
                let requests = round.client.confirmations(order)?;
                round.client.follow_up_in_turn(order, &requests[..1])?;
            }
        }
        confirm_released(round)?;
        self.attempts = mem::take(&mut round.late_confirmations);
        Ok(())
    }

    fn judge(&self, sale: &Sale) -> Finding {
        let sent = Vec::from_iter(self.attempts.iter().filter(|it| !it.replies.is_empty()));
        let doubt = |it: &LateConfirmations| {
            // A seat that came back after the resale may rightly have gone to this order.
            let may_have_seat = (1..=it.resale.missing).contains(&it.tickets);
            it.resale.sold(sale).1.or(may_have_seat.then_some(Doubt::LateRelease))
        };
        let tickets = sent.iter().filter(|it| doubt(it).is_none()).map(|it| it.tickets.max(0)).sum();
        match sent.iter().find_map(|it| doubt(it)) {
            _ if tickets > 0 => Finding::Fail(Fault::LateTicket { tickets }),
            Some(doubt) => Finding::unknown(doubt),
            None if self.attempts.is_empty() => Finding::Skipped(Skip::NothingResold),
            None if sent.is_empty() => Finding::Skipped(Skip::CannotPayLate),
            None => Finding::Pass(Proof::NoLateTicket {
                requests: orders::sent(&Vec::from_iter(sent.iter().flat_map(|it| it.replies.clone()))),
                was_paid_before: !sent.iter().any(|it| it.has_first_payment),
            }),
        }
    }
}

/// Confirms the orders whose seats have been sold again.
pub(super) fn confirm_released(round: &mut Round) -> anyhow::Result<()> {
    let orders = mem::take(&mut round.released);
    let Some(counter) = round.tickets.as_ref().filter(|_| !orders.is_empty()) else { return Ok(()) };
    let before = counter.settle(i64::MIN)?;
    let (mut replies, mut has_first_payment) = (Vec::new(), false);
    for mut order in orders {
        let is_unpaid = !order.was_confirmed();
        // A script's payment fails if the shop has also cancelled it at the gateway.
        let Ok(requests) = round.client.confirmations(&mut order) else { continue };
        has_first_payment |= is_unpaid;
        replies.extend(round.client.follow_up_in_turn(&order, &requests)?);
    }
    // A shop that has issued tickets in the background gets as long for this one.
    let tickets = counter.settle(if counter.was_late.get() { before + 1 } else { i64::MIN })? - before;
    let resale = round.last_resale.clone();
    round.late_confirmations.push(LateConfirmations { resale, replies, has_first_payment, tickets });
    Ok(())
}
