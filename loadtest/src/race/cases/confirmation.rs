//! A gateway can deliver its webhook twice, and at the same moment as the buyer returns to the shop. However
//! often one order is confirmed, it must get one ticket.

use anyhow::Context as _;

use super::Case;
use crate::race::finding::{Cause, Doubt, Fault, Finding, Proof, Skip};
use crate::race::orders::{self, Reply};
use crate::race::plan::{Plan, RoundKind};
use crate::race::responses::Step;
use crate::race::round::{Round, is_only_declined};
use crate::race::sale::{Money, Sale};

#[derive(Default)]
pub(super) struct Confirmation {
    pub(super) replies: Vec<Reply>,
    /// How far the last purchase and its confirmations raised the ticket count.
    pub(super) tickets: i64,
    pub(super) was_counted_earlier: bool,
    pub(super) has_extra_charge: bool,
}

impl Case for Confirmation {
    fn needs(&self, plan: &Plan, _: RoundKind) -> Result<i64, Skip> {
        match () {
            () if !plan.confirms() => Err(Skip::Flag("--confirm")),
            () if plan.tickets.is_none() => Err(Skip::Flag("--count")),
            () => Ok(0),
        }
    }

    fn can_send(&self, round: &Round) -> Result<(), Skip> {
        round.can_spare(1, false)
    }

    fn send(&mut self, round: &mut Round) -> anyhow::Result<()> {
        self.was_counted_earlier = round.counts_unconfirmed;
        let requests = self.confirm_an_order(round, 0)?;
        // A return page first asks the gateway, so a webhook that is sent with it usually finishes too early
        // for a race. Another order therefore begins without the first confirmation.
        if requests > 1 && self.tickets == 1 && self.can_send(round).is_ok() {
            self.confirm_an_order(round, 1)?;
        }
        Ok(())
    }

    fn judge(&self, sale: &Sale) -> Finding {
        let requests = orders::sent(&self.replies);
        let Some(first) = self.replies.iter().find(|reply| reply.is_accepted).or(self.replies.first()) else {
            return Finding::Unknown(Vec::from_iter(sale.doubt.clone()));
        };
        if let (Money::Over { charges, purchases }, ..2, true) =
            (sale.money(), self.tickets, self.has_extra_charge)
        {
            return Finding::Fail(Fault::Overcharged { charges, purchases, cause: Cause::Confirmation });
        }
        match (self.tickets, &sale.mishap) {
            _ if !first.is_accepted && self.tickets < 2 => Finding::unknown(first.rejection()),
            (_, Some(mishap)) => Finding::unknown(mishap.clone()),
            (..1, _) => {
                Finding::unknown(Doubt::NoTicket { request: first.request.clone(), text: first.text.clone() })
            }
            (1, _) => Finding::Pass(Proof::ConfirmedOnce {
                requests,
                was_counted_earlier: self.was_counted_earlier,
            }),
            (tickets, _) => Finding::Fail(Fault::FulfilledTwice {
                tickets,
                requests: requests.into_iter().map(|it| it.request).collect(),
            }),
        }
    }
}

impl Confirmation {
    /// Buys a seat, and sends its confirmations from `first` on together. Then it sends all, one by one.
    /// Returns how many there are.
    fn confirm_an_order(&mut self, round: &mut Round, first: usize) -> anyhow::Result<usize> {
        let before = round.await_tickets()?;
        // If the charge count fails, so will the final one, which reports that.
        let charges = |round: &Round| round.charges.as_ref()?.read().ok();
        let charges_before = charges(round);
        let buyer = round.lone_buyer();
        let buy = |round: &mut Round, buyer| round.client.buy(buyer, Step::FirstBurst, round.retries());
        round.until_accepted(buyer, buy, is_only_declined)?;
        let mut order = round
            .take_orders()
            .pop()
            .context("the shop rejected the purchase that was to be confirmed twice")?;
        let requests = round.client.confirmations(&mut order)?;
        self.replies.extend(round.client.follow_up_together(
            &order,
            requests.get(first..).unwrap_or_default(),
            2,
        )?);
        self.replies.extend(round.client.follow_up_in_turn(&order, &requests)?);

        let counter = round.tickets.as_mut().context("there is no ticket count")?;
        self.tickets = counter.settle(before + 1)? - before;
        // The extra tickets have no seats, so they are not an oversell.
        counter.ignored += (self.tickets - 1).max(0);
        round.taken = before + 1;
        self.has_extra_charge |= charges(round).zip(charges_before).is_some_and(|(now, then)| now > then + 1);
        Ok(requests.len())
    }
}
