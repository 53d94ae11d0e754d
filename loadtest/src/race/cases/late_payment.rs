//! An order has expired or was cancelled, and its seat is sold again. Its confirmation then arrives after
//! all, and must not get a ticket.

use anyhow::Context as _;

use super::Case;
use super::resale::{self, Resale};
use crate::race::finding::{Fault, Finding, Proof, Skip};
use crate::race::plan::{Plan, RoundKind};
use crate::race::round::Round;
use crate::race::sale::Sale;

#[derive(Default)]
pub(super) struct LatePayment {
    /// The last resale, which shows that no seat was free.
    pub(super) resale: Resale,
    /// The orders that were confirmed late, and how many of them for the first time.
    pub(super) orders: usize,
    pub(super) unpaid: usize,
    /// How far that raised the ticket count.
    pub(super) tickets: i64,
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
        if let Some(mut order) = round.unpaid.take().filter(|_| round.plan.cancels()) {
            let is_cancelled = resale::can_send(round).is_ok() && {
                let requests = round.client.cancellations(&order)?;
                round.client.follow_up_in_turn(&order, &requests)?.iter().any(|reply| reply.is_accepted)
            };
            if is_cancelled {
                Resale::run(round, order, 0, false)?;
            } else {
                // Its hold must not expire, and free a seat for the others.
                let requests = round.client.confirmations(&mut order)?;
                round.client.follow_up_in_turn(&order, &requests[..1])?;
            }
        }
        if round.released.is_empty() {
            return Ok(());
        }

        let counter = round.tickets.as_ref().context("there is no ticket count")?;
        let before = counter.settle(i64::MIN)?;
        for order in &mut round.released {
            let is_unpaid = !order.was_confirmed();
            // A script's payment fails if the shop has also cancelled it at the gateway.
            let Ok(requests) = round.client.confirmations(order) else { continue };
            self.orders += 1;
            self.unpaid += usize::from(is_unpaid);
            round.client.follow_up_in_turn(order, &requests)?;
        }
        self.tickets = counter.settle(i64::MIN)? - before;
        self.resale = round.last_resale.clone();
        Ok(())
    }

    fn judge(&self, sale: &Sale) -> Finding {
        match self.resale.freed(sale) {
            _ if self.orders == 0 => Finding::Skipped(Skip::NothingResold),
            (_, Some(doubt)) => Finding::unknown(doubt),
            _ if self.tickets > 0 => Finding::Fail(Fault::LateTicket { tickets: self.tickets }),
            _ => Finding::Pass(Proof::NoLateTicket { was_paid_before: self.unpaid == 0 }),
        }
    }
}
